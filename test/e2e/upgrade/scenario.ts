// SPDX-License-Identifier: Apache-2.0
/** Takes a cluster with kubelets from the released version to the current one and back, under traffic. */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { getNestedList, getNestedString } from '../../../src/lib/unstructured.ts'
import { IMAGE_NAMES, VERSION } from '../../../tools/build/images.ts'
import type { Manifest } from '../../framework/apiserver/api-client.ts'
import { runKubectl } from '../../framework/apiserver/kubectl.ts'
import { getNestedField } from '../../framework/apiserver/nested-field.ts'
import { buildService } from '../../framework/apiserver/object-builders.ts'
import type { E2eCluster } from '../../framework/cluster/e2e-cluster.ts'
import { METALLB_NAMESPACE_ARGS, waitForLoadBalancerIp } from '../../framework/cluster/e2e-fixture.ts'
import {
  type ConnectionForwardingFixture,
  createConnectionForwardingFixture,
} from '../../framework/connections/connections-fixture.ts'
import { CURRENT_COMMIT } from '../../framework/current-build.ts'
import { eventually } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import { getReleasedPath } from '../../framework/released-version.ts'
import { type Installer, RELEASED_TAG, waitForRollout } from './installers.ts'
import {
  assertContains,
  createService,
  DRAINED_NODE,
  FROM_KEPT_POOL,
  readStoredState,
  storeEachFormat,
  storeIncident,
} from './stored-state.ts'

const CONNECTIONS_PER_ADDRESS = 100
const ROOT = join(import.meta.dirname, '../../..')
const CURRENT_CLI = join(ROOT, 'bin/metallb')
const SERVICES_PATH = '/api/v1/services'
const V1BETA1_PEER_PATH = '/apis/metallb.io/v1beta1/namespaces/metallb-system/bgppeers/spare'
const V1BETA2_PEER_PATH = V1BETA1_PEER_PATH.replace('v1beta1', 'v1beta2')

export type UpgradeFixture = ConnectionForwardingFixture &
  Awaited<ReturnType<typeof storeEachFormat>> &
  Readonly<{ installer: Installer }>

/** Creates a cluster in which the released version runs, and has stored each of its formats. */
export async function createUpgradeFixture(installer: Installer): Promise<UpgradeFixture> {
  const install = async (cluster: E2eCluster) => {
    for (const name of IMAGE_NAMES) {
      await Promise.all(cluster.nodes.map((node) => node.loadImage(getReleasedPath(`build/image/${name}.tar`))))
    }

    await installer.installReleased(cluster)
    await waitForRollout(cluster, installer)
  }
  const fixture = await createConnectionForwardingFixture(install, { hasSelfSignedCa: true })

  return { ...fixture, ...(await storeEachFormat(fixture)), installer }
}

/** Upgrades, and lets the current version use and change what is stored. Each step is a subtest. */
export async function runUpgradeSteps(t: TestContext, fixture: UpgradeFixture): Promise<void> {
  const { client } = fixture.server
  const oldPeer = await client.get(V1BETA1_PEER_PATH)

  await t.test('the upgrade loses nothing stored, changes no address and breaks no connection', async (step) => {
    await assertHarmlessRollout(step, fixture, { tag: VERSION, start: () => fixture.installer.upgrade(fixture) })

    const [current, released] = await eventually(() => readVersionsWithBothClis(fixture))
    assert.equal(getNestedField(current, 'controllerCommit'), CURRENT_COMMIT)
    assert.equal(getNestedField(released, 'controllerVersion'), getNestedField(current, 'controllerVersion'))
  })

  await t.test('the current version keeps a retained address for its Service', async () => {
    assert.notEqual(await createService(fixture, 'newcomer', FROM_KEPT_POOL), fixture.retainedIp)
    assert.equal(await createService(fixture, 'gone', FROM_KEPT_POOL), fixture.retainedIp)
  })

  await t.test('the current version completes an unfinished move', async () => {
    await createService(fixture, 'target', FROM_KEPT_POOL)

    await eventually(async () => assert.equal(await waitForLoadBalancerIp(fixture, 'target'), fixture.movingIp))
  })

  await t.test('the current version restores the fields of a BGPPeer that was exported as v1beta1', async () => {
    const { spec } = await client.get(V1BETA2_PEER_PATH)

    const { resourceVersion } = (await client.get(V1BETA1_PEER_PATH)).metadata
    await client.request('PUT', V1BETA1_PEER_PATH, {
      body: { ...oldPeer, metadata: { ...oldPeer.metadata, resourceVersion } },
    })

    assert.deepEqual((await client.get(V1BETA2_PEER_PATH))['spec'], spec)
  })
}

/** Rolls back after `runUpgradeSteps`, as a subtest. */
export async function runRollbackStep(t: TestContext, fixture: UpgradeFixture): Promise<void> {
  await t.test('the rollback loses nothing stored, changes no address and breaks no connection', async (step) => {
    // The current version leaves a history, a retained address and a completed move to the released one.
    await storeIncident(fixture)
    await fixture.server.client.delete(buildService('newcomer'))
    await eventually(async () =>
      assertContains(await readStoredState(fixture), {
        'addressreservations/service.default.newcomer': { status: { state: 'Retained' } },
        'addressreservations/move': { status: { movedTo: 'default/target' } },
        'servicel2statuses/newcomer': undefined,
        'servicel2statuses/source': {},
        'servicel2statuses/target': {},
      }),
    )

    await assertHarmlessRollout(step, fixture, { tag: RELEASED_TAG, start: () => fixture.installer.rollBack(fixture) })

    const [current] = await eventually(() => readVersionsWithBothClis(fixture))
    assert.notEqual(getNestedField(current, 'controllerCommit'), CURRENT_COMMIT)
  })
}

/** `start` begins a rollout, after which all containers must have images with this `tag`. */
type Rollout = Readonly<{ tag: string; start(): Promise<unknown> }>

async function assertHarmlessRollout(t: TestContext, fixture: UpgradeFixture, { tag, start }: Rollout): Promise<void> {
  t.after(() => saveLogs(fixture, `upgrade-${fixture.installer.name}-${tag}.log`))

  await eventually(() => assertRoutes(fixture))
  const ips = [...fixture.ips.lan, ...fixture.ips.routed]
  await fixture.sendCommand({ type: 'hold', ips, each: CONNECTIONS_PER_ADDRESS })
  const before = await readStoredState(fixture)

  const changedAddresses = await listAddressChangesDuring(fixture, async () => {
    await start()
    await waitForRollout(fixture, fixture.installer)
    await eventually(async () => assert.deepEqual(await listImageTags(fixture), new Set([tag])))
    await eventually(async () => assertContains(await readStoredState(fixture), before))
    await eventually(() => assertRoutes(fixture))
  })

  const { answered, broken } = await fixture.sendCommand({ type: 'settle' })
  await fixture.sendCommand({ type: 'hold', ips: [], each: 0 })
  t.diagnostic(`${Object.keys(before).length} stored objects, ${answered} answers, ${broken.length} broken connections`)

  assert.deepEqual(changedAddresses, [])
  assert.deepEqual(broken, [])
}

/** Saves the logs of the daemons in build/test/, because the next rollout deletes them. */
async function saveLogs(fixture: UpgradeFixture, file: string): Promise<void> {
  const selection = ['--selector=component in (controller,speaker,fleet)', '--all-containers', '--prefix', '--tail=-1']
  const logs = await runKubectl(fixture, ...METALLB_NAMESPACE_ARGS, 'logs', ...selection).catch(String)

  mkdirSync(join(ROOT, 'build/test'), { recursive: true })
  writeFileSync(join(ROOT, 'build/test', file), logs)
}

/** Asserts that the router has a route to the GlobalService from each node but the drained one, with its community. */
async function assertRoutes({ router, nodes }: UpgradeFixture): Promise<void> {
  const routes = (await router.listRoutes()).filter(({ prefix }) => prefix === '203.0.113.10/32')
  const serving = nodes.filter(({ name }) => name !== DRAINED_NODE)

  assert.deepEqual(
    routes.map(({ peer, communities }) => `${peer} ${communities.join()}`).toSorted(),
    serving.map(({ address }) => `${address} 64500:100`),
  )
}

async function listImageTags({ server }: UpgradeFixture): Promise<ReadonlySet<string | undefined>> {
  const { items } = await server.client.list('/api/v1/namespaces/metallb-system/pods')
  const containers = items.flatMap((pod) => getNestedList(pod, 'spec', 'containers'))

  return new Set(containers.map((container) => getNestedString(container, 'image').split(':').at(-1)))
}

/** Runs `work`, and describes each change of a Service's addresses meanwhile, even one that was soon undone. */
async function listAddressChangesDuring({ server }: UpgradeFixture, work: () => Promise<void>): Promise<string[]> {
  const { items, metadata } = await server.client.list(SERVICES_PATH)
  const before = new Map(items.map((service) => [service.metadata.uid, listAddresses(service)]))
  const changes: string[] = []
  const stop = new AbortController()

  const watch = async () => {
    for await (const { type, object } of server.client.watch(SERVICES_PATH, metadata.resourceVersion, stop.signal)) {
      const addresses = listAddresses(object)
      if (type !== 'MODIFIED' || isDeepStrictEqual(addresses, before.get(object.metadata.uid))) continue

      changes.push(`${object.metadata.name}: ${addresses.join() || 'none'}`)
    }
    assert.ok(stop.signal.aborted, 'the watch of the Services has ended early')
  }
  await Promise.all([watch(), work().finally(() => stop.abort())])

  return changes
}

function listAddresses(service: Manifest): readonly string[] {
  return getNestedList(service, 'status', 'loadBalancer', 'ingress').map((entry) => getNestedString(entry, 'ip'))
}

/** Runs `version` with the current and the released CLI. It fails unless they can read the leader's report. */
async function readVersionsWithBothClis({ server }: UpgradeFixture): Promise<readonly unknown[]> {
  const readVersions = async (cli: string): Promise<unknown> =>
    JSON.parse(await run([cli, 'version', '--output=json', '--kubeconfig', server.kubeconfig]))

  return [await readVersions(CURRENT_CLI), await readVersions(getReleasedPath('dist/metallb'))]
}

/**
 * Runs `work` while the pool `lan` is invalid, so that each new daemon must read the ConfigMap with the last valid
 * configuration.
 */
export async function withInvalidPool(fixture: UpgradeFixture, work: () => Promise<void>): Promise<void> {
  const kubectl = (...args: readonly string[]) => runKubectl(fixture, ...METALLB_NAMESPACE_ARGS, ...args)
  const setRange = (range: string) =>
    kubectl(
      'patch',
      'ipaddresspool',
      'lan',
      '--type=merge',
      '--patch',
      JSON.stringify({ spec: { addresses: [range] } }),
    )

  const controller = `deployment/${fixture.installer.namePrefix}controller`
  const replicas = await kubectl('get', controller, '-o', 'jsonpath={.spec.replicas}')
  const validRange = await kubectl('get', 'ipaddresspool', 'lan', '-o', 'jsonpath={.spec.addresses[0]}')

  // The webhook would reject the overlap with the pool `routed`.
  await kubectl('scale', controller, '--replicas=0')
  await kubectl('wait', '--for=delete', 'pod', '-l', 'component=controller', '--timeout=1m')
  await setRange('198.51.100.0/24')
  await kubectl('scale', controller, `--replicas=${replicas}`)
  await waitForRollout(fixture, fixture.installer)
  await waitForConfigurationResult(fixture, 'Invalid')

  await work()

  await setRange(validRange)
  await waitForConfigurationResult(fixture, 'Valid')
}

async function waitForConfigurationResult(fixture: UpgradeFixture, result: 'Valid' | 'Invalid'): Promise<void> {
  const names = ['controller', ...fixture.nodes.map(({ name }) => `speaker-${name}`)]
  const expected = Object.fromEntries(names.map((name) => [`configurationstates/${name}`, { result }]))

  await eventually(async () => assertContains(await readStoredState(fixture), expected))
}
