// SPDX-License-Identifier: Apache-2.0
/**
 * Removes the installation while controllers are running, in the orders that users and their tools use. No Service may
 * lose its address as a result. Deliberately deleting a pool still releases its addresses.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, afterEach, before, beforeEach, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import {
  applyCrds,
  applyManifests,
  readInstallManifests,
  removeCrds,
} from '../../../framework/apiserver/apply-manifests.ts'
import {
  buildRbacManifests,
  getIngressIp,
  listAssignedAddresses,
  SERVICES_PATH,
  startController,
  startLeader,
  waitForAllAssigned,
} from '../../../framework/apiserver/controller-fixture.ts'
import type { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { buildNamespace, buildPool, buildService } from '../../../framework/apiserver/object-builders.ts'
import { waitForObject } from '../../../framework/apiserver/wait-for-objects.ts'
import { run } from '../../../framework/netns/run-command.ts'

const MANIFESTS = join(import.meta.dirname, '../../../../deploy/manifests')
const NAMESPACE_PATH = '/api/v1/namespaces/metallb-system'
const POOLS = '/apis/metallb.io/v1beta1/namespaces/metallb-system/ipaddresspools'
const NAMES = ['a', 'b', 'c', 'd', 'e', 'f']
const pools = NAMES.map((name, index) => buildPool(name, `192.0.2.${16 * index}/28`))
/** Longer than the controller's first check of a deletion plus a write. */
const QUIET_MS = 1500

let server: ApiServer
const running: MetallbProcess[] = []

before(async () => {
  server = await startApiServer()
})
beforeEach(async () => {
  await applyCrds(server.client)
  await applyManifests(server.client, [buildNamespace(), ...buildRbacManifests('metallb-system'), ...pools])
})
afterEach(async () => {
  for (const controller of running.splice(0)) await controller.kill()
  for (const name of (await listAssignedAddresses(server)).keys()) await server.client.delete(buildService(name))
})
after(async () => await server.stop())

/** Starts a leader and a standby, and creates two Services per pool. Returns the addresses by Service name. */
async function startWithServices(): Promise<Map<string, string>> {
  running.push(await startLeader(server.createKubeconfig('controller')))
  const standby = startController(server.createKubeconfig('controller'))
  running.push(standby)
  await standby.waitForLog('ready')
  for (const name of NAMES.flatMap((each) => [each, `${each}-too`])) {
    const annotations = { 'metallb.io/address-pool': name.charAt(0) }
    await server.client.create(buildService(name, {}, { annotations }))
  }
  return await waitForAllAssigned(server, NAMES.length * 2)
}

/** Runs `work` and returns every address loss or change that was observed during it and shortly afterwards. */
async function recordAddressLosses(work: () => Promise<void>): Promise<string[]> {
  const addresses = await listAssignedAddresses(server)
  const { metadata } = await server.client.list(SERVICES_PATH)
  const stopWatch = new AbortController()
  const losses: string[] = []
  const watching = (async () => {
    for await (const { type, object } of server.client.watch(
      SERVICES_PATH,
      metadata.resourceVersion,
      stopWatch.signal,
    )) {
      const previous = addresses.get(object.metadata.name)
      if (type === 'MODIFIED' && getIngressIp(object) !== previous) {
        losses.push(`${object.metadata.name}: ${previous} → ${getIngressIp(object)}`)
      }
    }
  })()
  await work()
  await sleep(QUIET_MS)
  stopWatch.abort()
  await watching
  return losses
}

/**
 * Runs `kubectl delete -k`. The namespace stays in Terminating until it has been emptied, which this function also
 * does.
 */
async function deleteManifests(): Promise<void> {
  const flags = ['--kubeconfig', server.kubeconfig, '--ignore-not-found', '--wait=false']
  await run([server.kubectl, ...flags, 'delete', '-k', MANIFESTS])
  await emptyNamespace([])
  await removeCrds(server.client)
}

/**
 * Empties and finalizes the namespace like the namespace controller, which deletes in no fixed order. `first` is
 * deleted first.
 */
async function emptyNamespace(first: readonly string[]): Promise<void> {
  await server.client.send('DELETE', NAMESPACE_PATH)
  const rbac = `/apis/rbac.authorization.k8s.io/v1/namespaces/metallb-system`
  const rest = [
    `${NAMESPACE_PATH}/secrets`,
    `${rbac}/rolebindings`,
    `${rbac}/roles`,
    ...NAMES.map((name) => `${POOLS}/${name}`),
  ]
  for (const path of [...first, ...rest]) await server.client.send('DELETE', path)
  await sleep(QUIET_MS)
  const object = await server.client.get(NAMESPACE_PATH)
  await server.client.request('PUT', `${NAMESPACE_PATH}/finalize`, { body: { ...object, spec: { finalizers: [] } } })
  await waitForObject(
    server.client,
    { path: '/api/v1/namespaces', name: 'metallb-system' },
    (one) => !one,
    'the namespace is deleted',
  )
}

async function deleteClusterRbac(): Promise<void> {
  const rbacObjects = readInstallManifests('rbac').filter(({ kind }) => kind.startsWith('ClusterRole'))
  for (const object of rbacObjects) await server.client.delete(object)
}

const UNINSTALL_METHODS: readonly Readonly<{ name: string; uninstall: () => Promise<void> }>[] = [
  { name: 'kubectl delete -k removes the manifests (run 1)', uninstall: deleteManifests },
  { name: 'kubectl delete -k removes the manifests (run 2)', uninstall: deleteManifests },
  { name: 'kubectl delete -k removes the manifests (run 3)', uninstall: deleteManifests },
  { name: 'only the CRDs are deleted, as in the upgrade of an old chart', uninstall: () => removeCrds(server.client) },
  {
    name: 'the RBAC objects are deleted before the CRDs',
    uninstall: async () => {
      await deleteClusterRbac()
      await removeCrds(server.client)
    },
  },
  {
    name: 'the namespace is deleted with its pools first',
    uninstall: () => emptyNamespace(NAMES.map((name) => `${POOLS}/${name}`)),
  },
  { name: 'the namespace is deleted with its pools last', uninstall: () => emptyNamespace([]) },
]
for (const { name, uninstall } of UNINSTALL_METHODS) {
  test(`during an uninstall, no Service loses its address when ${name}`, async () => {
    const addresses = await startWithServices()
    assert.deepEqual(await recordAddressLosses(uninstall), [])
    assert.deepEqual(await listAssignedAddresses(server), addresses)
  })
}

test('no Service loses its address when the CRDs and then the pools are recreated one by one under a newly started controller', async () => {
  const addresses = await startWithServices()
  const losses = await recordAddressLosses(async () => {
    await removeCrds(server.client)
    await running[0]?.kill()
    await applyCrds(server.client)
    running.push(startController(server.createKubeconfig('controller')))
    await sleep(QUIET_MS)
    await running[1]?.stop()
    await running[2]?.waitForLog('leading')
    for (const each of pools) {
      await server.client.apply(each)
      await sleep(200)
    }
  })
  assert.deepEqual(losses, [])
  assert.deepEqual(await listAssignedAddresses(server), addresses)
})

test('deleting a pool releases the addresses of its Services', async () => {
  await startWithServices()
  await server.client.delete(buildPool('b'))
  const waitForNoAddress = (name: string) =>
    waitForObject(
      server.client,
      { path: SERVICES_PATH, name },
      (one) => getIngressIp(one) === '',
      `${name} has no address`,
    )
  await Promise.all([waitForNoAddress('b'), waitForNoAddress('b-too')])
  const addresses = await listAssignedAddresses(server)
  assert.equal([...addresses.values()].filter((ip) => ip === '').length, 2)
})
