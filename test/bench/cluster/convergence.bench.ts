// SPDX-License-Identifier: Apache-2.0
/**
 * Checks whether status writes delay announcements and allocation. A BGPAdvertisement is created for 2,000 Services on
 * three nodes, and new Services are created while the speakers write their status objects. Rounds alternate with a
 * control, in which those writes are replaced with a fixed load of 80 writes a second. If METALLB_BASELINE names the
 * launcher of another build (`dist/metallb`), that build runs in separate rounds against the same API server.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { MetallbProcess } from '../../framework/apiserver/metallb-process.ts'
import { buildMetallbObject, buildService } from '../../framework/apiserver/object-builders.ts'
import { waitUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import { buildRatio, type Measurement, median } from '../measurement.ts'
import { AllocationWatcher } from './allocation-watcher.ts'
import {
  type BenchClusterFixture,
  createBenchCluster,
  restartController,
  startController,
  startSpeaker,
} from './cluster-fixture.ts'
import { readProcessCpuMs } from './cpu-time.ts'
import { FrrRouter, LOCAL_ASN, ROUTER_ASN } from './frr-router.ts'
import { REFERENCE_WRITES_PER_SECOND, stallStatusWrites, writeReferenceLoad } from './reference-writes.ts'
import { createEndpoints, createServices, NODE, quantile, waitForAllAssigned } from './service-churn.ts'

const SERVICES = 2000
const NEW_SERVICES = 60
const NEW_SERVICE_INTERVAL_MS = 50
const ROUNDS = Number(process.env['METALLB_ROUNDS'] ?? 5)
const BASELINE = process.env['METALLB_BASELINE']
/** Daemons turn off V8's optimising compilers 5 s after startup, so this is the state to measure. */
const WARM_UP_MS = 6000
const MAX_RATIO = 1.25
const NODES = { [NODE]: '192.168.1.11', 'node-2': '192.168.1.12', 'node-3': '192.168.1.13' }
const SESSIONS = Object.keys(NODES).length
const ROUTER = '192.168.1.1'
const ADVERTISEMENT = buildMetallbObject('BGPAdvertisement', 'benchmark', {})
const STATUSES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/servicebgpstatuses'
const ROUTER_POLLING = { timeoutMs: 60_000, intervalMs: 10 }

type Testbed = Readonly<{ fixture: BenchClusterFixture; assignments: AllocationWatcher; router: FrrRouter }>
type Variant = Readonly<{ launcher: string; isControl: boolean; rounds: Round[] }>
type Round = Readonly<{
  /** Time from the request that creates the BGPAdvertisement until the router has all routes. */
  convergenceMs: number
  /** CPU time of all speakers during convergence. */
  speakerCpuMs: number
  /** Time from the create request until address assignment, for each new Service. */
  allocationsMs: readonly number[]
  /**
   * Write rate of status objects and events, from creating the BGPAdvertisement until the last new Service has its
   * address.
   */
  writesPerSecond: number
  /** CPU time of the API server over the same period as `writesPerSecond`. */
  apiServerCpuMs: number
}>

const METRICS = [
  {
    name: 'all routes at the router',
    read: (rounds: readonly Round[]) => medianBy(rounds, 'convergenceMs'),
  },
  {
    name: 'a new Service has its address, p50',
    read: (rounds: readonly Round[]) => computeAllocationQuantileMs(rounds, 0.5),
  },
  {
    name: 'a new Service has its address, p95',
    read: (rounds: readonly Round[]) => computeAllocationQuantileMs(rounds, 0.95),
  },
]

export async function bench(): Promise<readonly Measurement[]> {
  const fixture = await createBenchCluster({ nodes: NODES, protocol: null })
  const router = await FrrRouter.start(Object.values(NODES).map((node) => ({ router: ROUTER, node })))
  const testbed = { fixture, assignments: new AllocationWatcher(), router }
  const current: Variant = { launcher: fixture.launcher, isControl: false, rounds: [] }
  const control: Variant = { launcher: fixture.launcher, isControl: true, rounds: [] }
  const baseline: Variant | null = BASELINE ? { launcher: BASELINE, isControl: false, rounds: [] } : null
  try {
    await populate(testbed)
    for (let round = 0; round < ROUNDS; round++) {
      for (const variant of [current, control, ...(baseline ? [baseline] : [])]) {
        variant.rounds.push(await runRound(testbed, variant))
      }
    }
  } finally {
    testbed.assignments.stop()
    await router.stop()
    await fixture.server.stop()
  }
  return [
    ...compare(current, control, `${REFERENCE_WRITES_PER_SECOND} writes a second`),
    ...(baseline ? compare(current, baseline, 'the baseline') : []),
  ]
}

/** Creates the Services, BGPPeers and Pods, and leaves no process running. */
async function populate({ fixture, assignments }: Testbed): Promise<void> {
  const { client } = fixture.server
  await createEndpoints(client, 0, SERVICES + NEW_SERVICES)
  const controller = await startController(fixture)
  await assignments.start(client)
  await createServices(client, 0, SERVICES)
  await waitForAllAssigned(assignments, 0, SERVICES)
  for (const [node, sourceAddress] of Object.entries(NODES)) {
    if (node !== NODE) await run(['ip', 'address', 'add', `${sourceAddress}/24`, 'dev', 'node0'])
    const nodeSelectors = [{ matchLabels: { 'kubernetes.io/hostname': node } }]
    const spec = { myASN: LOCAL_ASN, peerASN: ROUTER_ASN, peerAddress: ROUTER, sourceAddress, nodeSelectors }
    await client.create(buildMetallbObject('BGPPeer', node, spec, 'v1beta2'))
  }
  await stopAll([controller, ...(await startSpeakers(fixture, { hasPod: false }))])
}

async function startSpeakers(
  fixture: BenchClusterFixture,
  { hasPod }: Readonly<{ hasPod: boolean }>,
): Promise<MetallbProcess[]> {
  const speakers: MetallbProcess[] = []
  for (const [index, [node, address]] of Object.entries(NODES).entries()) {
    speakers.push(await startSpeaker(fixture, [], { node, address, port: 7473 + index, hasPod }))
  }
  return speakers
}

async function stopAll(programs: readonly MetallbProcess[]): Promise<void> {
  await Promise.all(programs.map((program) => program.stop()))
}

/**
 * Starts the variant's controller and speakers, measures one round, and restores the objects that `populate` created.
 */
async function runRound(testbed: Testbed, { launcher, isControl }: Variant): Promise<Round> {
  const { router } = testbed
  const fixture = { ...testbed.fixture, launcher }
  const { client } = fixture.server
  const controller = await restartController(fixture)
  await controller.waitForLog('leading')
  const speakers = await startSpeakers(fixture, { hasPod: true })
  const resumeWrites = isControl ? await stallStatusWrites(client) : null
  await waitUntil(async () => (await router.countSessions()) === SESSIONS, 'all sessions', ROUTER_POLLING)
  await sleep(WARM_UP_MS)
  const round = await measure(testbed, speakers, isControl)
  await client.delete(ADVERTISEMENT)
  await waitUntil(async () => (await router.countRoutes()) === 0, 'no route', ROUTER_POLLING)
  await stopAll([controller, ...speakers])
  await resumeWrites?.()
  for (let index = 0; index < NEW_SERVICES; index++) await client.delete(buildService(`service-${SERVICES + index}`))
  await client.request('DELETE', STATUSES)
  return round
}

async function measure(
  { fixture: { server }, assignments, router }: Testbed,
  speakers: readonly MetallbProcess[],
  isControl: boolean,
): Promise<Round> {
  const readSpeakerCpuMs = () => speakers.reduce((sum, { pid }) => sum + readProcessCpuMs(pid), 0)
  const before = { speakerCpuMs: readSpeakerCpuMs(), apiServerCpuMs: readProcessCpuMs(server.pid), wallMs: Date.now() }
  const startMs = performance.now()
  await server.client.create(ADVERTISEMENT)
  const hasAllRoutes = async () => (await router.countRoutes()) >= SERVICES * SESSIONS
  await waitUntil(hasAllRoutes, 'all routes', ROUTER_POLLING)
  const convergenceMs = performance.now() - startMs
  const speakerCpuMs = readSpeakerCpuMs() - before.speakerCpuMs
  const stopLoad = new AbortController()
  const load = isControl ? writeReferenceLoad(server.client, stopLoad.signal) : null
  const allocationsMs: number[] = []
  for (let index = 0; index < NEW_SERVICES; index++) {
    const [name, createdMs] = [`service-${SERVICES + index}`, performance.now()]
    await server.client.create(buildService(name))
    allocationsMs.push((await assignments.waitForAddress(name, 60_000)) - createdMs)
    await sleep(NEW_SERVICE_INTERVAL_MS)
  }
  const apiServerCpuMs = readProcessCpuMs(server.pid) - before.apiServerCpuMs
  const seconds = (performance.now() - startMs) / 1000
  stopLoad.abort()
  await load
  const writes = server.readAuditEvents().filter(({ verb, objectRef, requestReceivedTimestamp }) => {
    const offsetMs = Date.parse(requestReceivedTimestamp) - before.wallMs
    return (
      ['servicebgpstatuses', 'events'].includes(objectRef?.resource ?? '') &&
      ['create', 'patch', 'delete'].includes(verb) &&
      offsetMs >= 0 &&
      offsetMs <= 1000 * seconds
    )
  })
  return { convergenceMs, speakerCpuMs, allocationsMs, writesPerSecond: writes.length / seconds, apiServerCpuMs }
}

function medianBy(rounds: readonly Round[], field: Exclude<keyof Round, 'allocationsMs'>): number {
  return median(rounds.map((round) => round[field]))
}

/**
 * Returns the median of the per-round allocation latency quantiles, so that one noisy round does not determine the
 * result.
 */
function computeAllocationQuantileMs(rounds: readonly Round[], fraction: number): number {
  return median(
    rounds.map(({ allocationsMs }) =>
      quantile(
        allocationsMs.toSorted((a, b) => a - b),
        fraction,
      ),
    ),
  )
}

function compare(current: Variant, other: Variant, otherName: string): Measurement[] {
  const prefix = `${SERVICES.toLocaleString('en-US')} Services are advertised, against ${otherName}`
  const toMeasurement = (
    name: string,
    read: (rounds: readonly Round[]) => number,
    threshold: number | null,
  ): Measurement =>
    buildRatio(`${prefix}: ${name}`, { ms: read(current.rounds), baselineMs: read(other.rounds) }, threshold)
  const otherWrites = `against ${medianBy(other.rounds, 'writesPerSecond').toFixed(0)}`
  return [
    ...METRICS.map(({ name, read }) => toMeasurement(name, read, MAX_RATIO)),
    toMeasurement('CPU time of the speakers', (rounds) => medianBy(rounds, 'speakerCpuMs'), null),
    toMeasurement('CPU time of the API server', (rounds) => medianBy(rounds, 'apiServerCpuMs'), null),
    {
      name: `${prefix}: writes of status objects and events`,
      value: medianBy(current.rounds, 'writesPerSecond'),
      unit: '/s',
      threshold: null,
      note: otherWrites,
    },
  ]
}
