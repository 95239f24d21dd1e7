// SPDX-License-Identifier: Apache-2.0
/**
 * Removes the installation while controllers are running, in the orders that users and their tools use. No Service may
 * lose its address as a result. Deliberately deleting a pool still releases its addresses.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, afterEach, before, beforeEach, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type ApiServer, startApiServer } from '../../lab/cluster/api-server.ts'
import { apply, applyCrds, installation, removeCrds } from '../../lab/cluster/apply.ts'
import { namespace, pool, service } from '../../lab/cluster/objects.ts'
import { observed } from '../../lab/cluster/observe.ts'
import type { ClusterProgram } from '../../lab/cluster/program.ts'
import { run } from '../../lab/command.ts'
import { allServed, holdings, ipOf, rightsIn, SERVICES, startController, startLeader } from './controller-stage.ts'

const MANIFESTS = join(import.meta.dirname, '../../deploy/manifests')
const HOME = '/api/v1/namespaces/metallb-system'
const POOLS = '/apis/metallb.io/v1beta1/namespaces/metallb-system/ipaddresspools'
const NAMES = ['a', 'b', 'c', 'd', 'e', 'f']
const pools = NAMES.map((name, index) => pool(name, `192.0.2.${16 * index}/28`))
/** Longer than the controller's first check of a deletion plus a write. */
const QUIET_MS = 1500

let server: ApiServer
const running: ClusterProgram[] = []

before(async () => {
  server = await startApiServer()
})
beforeEach(async () => {
  await applyCrds(server.client)
  await apply(server.client, [namespace(), ...rightsIn('metallb-system'), ...pools])
})
afterEach(async () => {
  for (const controller of running.splice(0)) await controller.kill()
  for (const name of (await holdings(server)).keys()) await server.client.delete(service(name))
})
after(async () => await server.stop())

/** Starts a leader and a standby, and creates two Services per pool. Returns the addresses by Service name. */
async function begin(): Promise<Map<string, string>> {
  running.push(await startLeader(server.kubeconfigFor('controller')))
  const standby = startController(server.kubeconfigFor('controller'))
  running.push(standby)
  await standby.said('ready')
  for (const name of NAMES.flatMap((each) => [each, `${each}-too`])) {
    const annotations = { 'metallb.io/address-pool': name.charAt(0) }
    await server.client.create(service(name, {}, { annotations }))
  }
  return await allServed(server, NAMES.length * 2)
}

/** Runs `work` and returns every address loss or change that was observed during it and shortly afterwards. */
async function lossesDuring(work: () => Promise<void>): Promise<string[]> {
  const held = await holdings(server)
  const { metadata } = await server.client.list(SERVICES)
  const leaving = new AbortController()
  const losses: string[] = []
  const watching = (async () => {
    for await (const { type, object } of server.client.watch(SERVICES, metadata.resourceVersion, leaving.signal)) {
      const had = held.get(object.metadata.name)
      if (type === 'MODIFIED' && ipOf(object) !== had) losses.push(`${object.metadata.name}: ${had} → ${ipOf(object)}`)
    }
  })()
  await work()
  await sleep(QUIET_MS)
  leaving.abort()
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
  await server.client.send('DELETE', HOME)
  const rbac = `/apis/rbac.authorization.k8s.io/v1/namespaces/metallb-system`
  const rest = [`${HOME}/secrets`, `${rbac}/rolebindings`, `${rbac}/roles`, ...NAMES.map((name) => `${POOLS}/${name}`)]
  for (const path of [...first, ...rest]) await server.client.send('DELETE', path)
  await sleep(QUIET_MS)
  const object = await server.client.get(HOME)
  await server.client.request('PUT', `${HOME}/finalize`, { body: { ...object, spec: { finalizers: [] } } })
  await observed(
    server.client,
    { path: '/api/v1/namespaces', name: 'metallb-system' },
    (one) => !one,
    'the namespace is deleted',
  )
}

async function deleteClusterRights(): Promise<void> {
  const rights = installation('rights').filter(({ kind }) => kind.startsWith('ClusterRole'))
  for (const object of rights) await server.client.delete(object)
}

const WAYS: readonly [name: string, work: () => Promise<void>][] = [
  ['kubectl delete -k removes the manifests (run 1)', deleteManifests],
  ['kubectl delete -k removes the manifests (run 2)', deleteManifests],
  ['kubectl delete -k removes the manifests (run 3)', deleteManifests],
  ['only the CRDs are deleted, as in the upgrade of an old chart', () => removeCrds(server.client)],
  [
    'the RBAC objects are deleted before the CRDs',
    async () => {
      await deleteClusterRights()
      await removeCrds(server.client)
    },
  ],
  ['the namespace is deleted with its pools first', () => emptyNamespace(NAMES.map((name) => `${POOLS}/${name}`))],
  ['the namespace is deleted with its pools last', () => emptyNamespace([])],
]
for (const [name, work] of WAYS) {
  test(`no Service loses its address when ${name}`, async () => {
    const held = await begin()
    assert.deepEqual(await lossesDuring(work), [])
    assert.deepEqual(await holdings(server), held)
  })
}

test('no Service loses its address when the CRDs and then the pools are recreated one by one under a newly started controller', async () => {
  const held = await begin()
  const losses = await lossesDuring(async () => {
    await removeCrds(server.client)
    await running[0]?.kill()
    await applyCrds(server.client)
    running.push(startController(server.kubeconfigFor('controller')))
    await sleep(QUIET_MS)
    await running[1]?.stop()
    await running[2]?.said('leading')
    for (const each of pools) {
      await server.client.apply(each)
      await sleep(200)
    }
  })
  assert.deepEqual(losses, [])
  assert.deepEqual(await holdings(server), held)
})

test('deleting a pool immediately releases the addresses of its Services', async () => {
  await begin()
  await server.client.delete(pool('b'))
  const gone = (name: string) =>
    observed(server.client, { path: SERVICES, name }, (one) => ipOf(one) === '', `${name} has no address`)
  await Promise.all([gone('b'), gone('b-too')])
  const held = await holdings(server)
  assert.equal([...held.values()].filter((ip) => ip === '').length, 2)
})
