// SPDX-License-Identifier: Apache-2.0
/**
 * Measures how fast routes reach a real router: for all Services when they are first advertised, and for one new
 * Service among many.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { forEachConcurrently } from '../../framework/apiserver/apply-manifests.ts'
import { ResourceCgroup } from '../../framework/apiserver/cgroup-limits.ts'
import type { MetallbProcess } from '../../framework/apiserver/metallb-process.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildService,
  createNode,
} from '../../framework/apiserver/object-builders.ts'
import { run } from '../../framework/netns/run-command.ts'
import type { Measurement } from '../measurement.ts'
import { AllocationWatcher } from './allocation-watcher.ts'
import { BirdRouter, LOCAL_ASN, ROUTER_ASN } from './bird-router.ts'
import { type BenchClusterFixture, createBenchCluster, startController, startSpeaker } from './cluster-fixture.ts'
import { createEndpoints, createServices, NODE, quantile, waitForAllAssigned } from './service-churn.ts'

const BASE_SERVICE_COUNT = 2000
const LARGE_SERVICE_COUNT = 10_000
const NEW_SERVICE_COUNT = 60
const RELABELLED_COUNT = 500
const CREATE_INTERVAL_MS = 100
/** Poll interval for operations that take seconds. */
const SLOW_POLL_INTERVAL_MS = 20
/** BIRD recomputes the start time of a session for each query, so the value varies slightly. */
const START_TIME_TOLERANCE_MS = 100
const SMALL_NODE = 'small'
const NODE_NAMES = [NODE, 'node-2', 'node-3', SMALL_NODE] as const
const PEERS = [0, 1, 2, 3]
const SMALL_POD_LIMITS = { cores: 0.2, memoryBytes: 128 * 2 ** 20 }

/** Returns latencies in milliseconds, from just before the triggering request until the router has all routes. */
export async function bench(): Promise<readonly Measurement[]> {
  const nodes = Object.fromEntries(NODE_NAMES.slice(0, 3).map((name) => [name, getNodeAddress(name, 0)]))
  const fixture = await createBenchCluster({ nodes, protocol: null })
  const assignments = new AllocationWatcher()
  const sessions = NODE_NAMES.flatMap((name) =>
    PEERS.map((at) => ({ router: getRouterAddress(at), node: getNodeAddress(name, at) })),
  )
  const router = await BirdRouter.start(sessions)
  try {
    for (const { node } of sessions) {
      if (node !== INITIAL_ADDRESS) await run(['ip', 'address', 'add', `${node}/24`, 'dev', 'node0'])
    }
    return await measure(fixture, assignments, router)
  } finally {
    assignments.stop()
    await router.stop()
    await fixture.server.stop()
  }
}

async function measure(
  fixture: BenchClusterFixture,
  assignments: AllocationWatcher,
  router: BirdRouter,
): Promise<readonly Measurement[]> {
  const { client } = fixture.server
  await createEndpoints(client, 0, BASE_SERVICE_COUNT)
  await startController(fixture)
  await assignments.start(client)
  await createServices(client, 0, BASE_SERVICE_COUNT)
  await waitForAllAssigned(assignments, 0, BASE_SERVICE_COUNT)
  for (const node of NODE_NAMES) await client.create(buildPeer(node, 0))
  const speakers: MetallbProcess[] = []
  for (const [at, node] of NODE_NAMES.slice(0, 3).entries())
    speakers.push(await startSpeaker(fixture, [], { node, address: getNodeAddress(node, 0), port: 7473 + at }))
  await router.waitUntil(async () => (await router.countSessions()) === 3, 'three sessions')
  const baseMs = await measureAdvertisement(fixture, router, BASE_SERVICE_COUNT)
  const newServiceMeasurements = await measureNewServices(fixture, router)
  const memory = await measureFourPeers(fixture, router, speakers)
  const small = await measureSmallPod(fixture, router)
  await withdrawAll(fixture, router)
  await createEndpoints(client, BASE_SERVICE_COUNT, LARGE_SERVICE_COUNT)
  await createServices(client, BASE_SERVICE_COUNT, LARGE_SERVICE_COUNT)
  await waitForAllAssigned(assignments, BASE_SERVICE_COUNT, LARGE_SERVICE_COUNT)
  const largeMs = await measureAdvertisement(fixture, router, LARGE_SERVICE_COUNT)
  await Promise.all(speakers.map((speaker) => speaker.stop()))
  const [first, all] = [BASE_SERVICE_COUNT, LARGE_SERVICE_COUNT].map(
    (count) => `${count.toLocaleString('en-US')} Services, three nodes`,
  )
  return [
    {
      name: `${first}: advertised to all at the router`,
      value: baseMs,
      unit: 'ms',
      threshold: null,
      note: 'MetalLB: 42 to 48 s',
    },
    ...newServiceMeasurements,
    ...memory,
    ...small,
    { name: `${all}: advertised to all at the router`, value: largeMs, unit: 'ms', threshold: null },
  ]
}

/** The address that the namespace's interface already has. */
const INITIAL_ADDRESS = '192.168.1.11'

function getNodeAddress(node: (typeof NODE_NAMES)[number], at: number): string {
  return `192.168.1.${11 + 10 * at + NODE_NAMES.indexOf(node)}`
}

function getRouterAddress(at: number): string {
  return `192.168.1.${1 + at}`
}

/** Returns the BGPPeer for one session of the node. */
function buildPeer(node: (typeof NODE_NAMES)[number], at: number) {
  const nodeSelectors = [{ matchLabels: { 'kubernetes.io/hostname': node } }]
  const addresses = { peerAddress: getRouterAddress(at), sourceAddress: getNodeAddress(node, at) }
  const spec = { myASN: LOCAL_ASN, peerASN: ROUTER_ASN, ...addresses, nodeSelectors }
  return buildMetallbObject('BGPPeer', `${node}-${at}`, spec, 'v1beta2')
}

const ADVERTISEMENT = buildMetallbObject('BGPAdvertisement', 'benchmark', { communities: ['64500:100'] })

/**
 * Advertises all existing Services to established sessions without routes. Returns the milliseconds until the router
 * has all routes.
 */
async function measureAdvertisement(
  { server }: BenchClusterFixture,
  router: BirdRouter,
  count: number,
): Promise<number> {
  const sessions = await router.countSessions()
  const startMs = performance.now()
  await server.client.create(ADVERTISEMENT)
  const hasAllRoutes = async () => (await router.countRoutes()).routes >= count * sessions
  return (
    (await router.waitUntil(hasAllRoutes, `${count} routes of ${sessions} sessions`, {
      pollIntervalMs: SLOW_POLL_INTERVAL_MS,
    })) - startMs
  )
}

async function withdrawAll({ server }: BenchClusterFixture, router: BirdRouter): Promise<void> {
  await server.client.delete(ADVERTISEMENT)
  await router.waitUntil(async () => (await router.countRoutes()).routes === 0, 'no route')
}

/** Measures the latency from creating a Service to its routes. Each new Service replaces one that is deleted. */
async function measureNewServices(
  { server: { client } }: BenchClusterFixture,
  router: BirdRouter,
): Promise<Measurement[]> {
  const latenciesMs: number[] = []
  for (let at = 0; at < NEW_SERVICE_COUNT; at++) {
    const [deleted, name] = [`service-${at}`, `new-${at}`]
    await client.delete(buildService(deleted))
    await router.waitUntil(
      async () => (await router.countRoutes()).routes === (BASE_SERVICE_COUNT - 1) * 3,
      `${deleted} is gone`,
    )
    await client.create(buildEndpointSlice(name, [NODE]))
    const startMs = performance.now()
    await client.create(buildService(name))
    const hasAllRoutes = async () => (await router.countRoutes()).routes === BASE_SERVICE_COUNT * 3
    latenciesMs.push((await router.waitUntil(hasAllRoutes, `${name} from three nodes`)) - startMs)
    await sleep(CREATE_INTERVAL_MS)
  }
  const sorted = latenciesMs.toSorted((a, b) => a - b)
  const name = `${BASE_SERVICE_COUNT.toLocaleString('en-US')} Services present: create to route from all three nodes`
  return [
    { name: `${name}, p50`, value: quantile(sorted, 0.5), unit: 'ms', threshold: null, note: 'MetalLB: 3.4 s' },
    { name: `${name}, p99`, value: quantile(sorted, 0.99), unit: 'ms', threshold: null },
  ]
}

async function measureFourPeers(
  { server }: BenchClusterFixture,
  router: BirdRouter,
  [first]: readonly MetallbProcess[],
): Promise<Measurement[]> {
  for (const at of [1, 2, 3]) await server.client.create(buildPeer(NODE, at))
  const hasAllRoutes = async () => (await router.countRoutes()).routes >= BASE_SERVICE_COUNT * 6
  await router.waitUntil(hasAllRoutes, 'all routes by six sessions')
  const before = await router.readSessionStats(6)
  await relabel(server.client, 'once')
  await sleep(5000)
  const after = await router.readSessionStats(6)
  const isSame = after.sinceMs.every(
    (startTimeMs, at) => Math.abs(startTimeMs - (before.sinceMs[at] ?? 0)) < START_TIME_TOLERANCE_MS,
  )
  if (!isSame) throw new Error(`a session ended: ${before.sinceMs.join()}, then ${after.sinceMs.join()}`)
  const name = `${BASE_SERVICE_COUNT.toLocaleString('en-US')} Services by 4 peers: speaker, working set`
  return [
    { name, value: first?.workingSetMb() ?? Number.NaN, unit: 'MB', threshold: 100 },
    {
      name: `${RELABELLED_COUNT} Services relabelled: redundant prefixes in UPDATEs`,
      value: after.prefixes - before.prefixes,
      unit: '',
      threshold: 0,
      note: `${before.prefixes} prefixes before, in six sessions`,
    },
  ]
}

/** Sets a label on Services, which must not change their routes. `touched` must differ from the previous value. */
async function relabel(client: BenchClusterFixture['server']['client'], touched: string): Promise<void> {
  const names = Array.from({ length: RELABELLED_COUNT }, (_, index) => `service-${NEW_SERVICE_COUNT + index}`)
  await forEachConcurrently(names, 8, async (name) => {
    const body = { metadata: { labels: { touched } } }
    const path = `/api/v1/namespaces/default/services/${name}`
    await client.request('PATCH', path, { body, type: 'application/merge-patch+json' })
  })
}

/** Measures a speaker that is limited to 0.2 cores and 128 MiB and has four sessions. */
async function measureSmallPod(fixture: BenchClusterFixture, router: BirdRouter): Promise<Measurement[]> {
  const { client } = fixture.server
  const before = (await router.countRoutes()).routes
  await createNode(client, SMALL_NODE, { address: getNodeAddress(SMALL_NODE, 0) })
  for (const at of [1, 2, 3]) await client.create(buildPeer(SMALL_NODE, at))
  const quota = new ResourceCgroup(SMALL_POD_LIMITS)
  const startMs = performance.now()
  const speaker = await startSpeaker(fixture, quota.wrapperCommand, {
    node: SMALL_NODE,
    address: getNodeAddress(SMALL_NODE, 0),
    port: 7480,
  })
  const hasAllRoutes = async () => (await router.countRoutes()).routes >= before + BASE_SERVICE_COUNT * 4
  const endMs = await router.waitUntil(hasAllRoutes, 'all routes of the small Pod by four sessions', {
    deadlineMs: 120_000,
  })
  await relabel(client, 'twice') // Puts the process under load before its memory is measured.
  await sleep(3000)
  const lost = before + BASE_SERVICE_COUNT * 4 - (await router.countRoutes()).routes
  const workingSet = speaker.workingSetMb()
  await speaker.stop()
  for (const at of PEERS) await client.delete(buildPeer(SMALL_NODE, at))
  const name = `a small Pod, ${BASE_SERVICE_COUNT.toLocaleString('en-US')} Services by 4 peers`
  return [
    { name: `${name}: start to all at the router`, value: endMs - startMs, unit: 'ms', threshold: null },
    { name: `${name}: processes killed for their memory`, value: quota.countOomKills(), unit: '', threshold: 0 },
    { name: `${name}: routes lost`, value: lost, unit: '', threshold: 0 },
    { name: `${name}: speaker, working set`, value: workingSet, unit: 'MB', threshold: null },
  ]
}
