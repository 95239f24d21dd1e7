// SPDX-License-Identifier: Apache-2.0
/** Measures allocation latency, API requests and memory usage with 2,000 and 10,000 Services in a cluster. */
import { setTimeout as sleep } from 'node:timers/promises'
import { type AuditEvent } from '../../framework/apiserver/audit-log.ts'
import type { MetallbProcess } from '../../framework/apiserver/metallb-process.ts'
import { buildService } from '../../framework/apiserver/object-builders.ts'
import { waitForObjects } from '../../framework/apiserver/wait-for-objects.ts'
import { buildRatio, type Measurement } from '../measurement.ts'
import { AllocationWatcher } from './allocation-watcher.ts'
import {
  type BenchClusterFixture,
  createBenchCluster,
  L2_STATUSES,
  restartController,
  startController,
  startSpeaker,
  startStandby,
} from './cluster-fixture.ts'
import {
  type ChurnResult,
  createEndpoints,
  createServices,
  quantile,
  runChurn,
  waitForAllAssigned,
} from './service-churn.ts'

const BASE_SERVICE_COUNT = 2000
const LARGE_SERVICE_COUNT = 10_000
const CHURN_MS = 30_000
const IDLE_MS = 10_000
const LEASE_DURATION_MS = 15_000
/** Number of Services that get a label change that is irrelevant to MetalLB. */
const RELABELLED_COUNT = 200
const WRITE_VERBS = new Set(['create', 'update', 'patch', 'delete'])

/**
 * Returns times in milliseconds and memory in megabytes (10^6 bytes). Writes are counted in the API server's audit log.
 */
export async function bench(): Promise<readonly Measurement[]> {
  const fixture = await createBenchCluster()
  const assignments = new AllocationWatcher()
  try {
    // Create the endpoints and a speaker first, because Services that no node can announce would get an extra
    // condition.
    await createEndpoints(fixture.server.client, 0, BASE_SERVICE_COUNT)
    const controller = await startController(fixture)
    const speaker = await startSpeaker(fixture)
    await assignments.start(fixture.server.client)
    const burst = await measureBurst(fixture, assignments)
    const idle = await measureIdle(fixture)
    const programs = { controller, speaker }
    const baseChurn = await measureChurn(fixture, assignments, {
      programs,
      count: BASE_SERVICE_COUNT,
      workingSetBoundsMb: [65, 65],
    })
    await createEndpoints(fixture.server.client, BASE_SERVICE_COUNT, LARGE_SERVICE_COUNT)
    await createServices(fixture.server.client, BASE_SERVICE_COUNT, LARGE_SERVICE_COUNT)
    await waitForAllAssigned(assignments, BASE_SERVICE_COUNT, LARGE_SERVICE_COUNT)
    const largeChurn = await measureChurn(fixture, assignments, {
      programs,
      count: LARGE_SERVICE_COUNT,
      workingSetBoundsMb: [120, 120],
    })
    const starts = await measureRestarts(fixture, assignments, controller)
    await speaker.stop()
    return [...burst, ...idle, ...baseChurn, ...largeChurn, ...starts]
  } finally {
    assignments.stop()
    await fixture.server.stop()
  }
}

async function measureBurst({ server }: BenchClusterFixture, assignments: AllocationWatcher): Promise<Measurement[]> {
  const startMs = performance.now()
  const lastCreate = await createServices(server.client, 0, BASE_SERVICE_COUNT)
  const lastAddress = await waitForAllAssigned(assignments, 0, BASE_SERVICE_COUNT)
  // The speaker's writes are rate-limited. Until it has caught up, the controller looks up why Services are unannounced.
  await waitForObjects(server.client, L2_STATUSES, {
    holds: ({ size }) => size === BASE_SERVICE_COUNT,
    what: 'all Services are announced',
    deadlineMs: 120_000,
  })
  await sleep(1500) // Wait for the events and the pool status to be written.
  const writes = filterControllerWrites(server.readAuditEvents())
  const perService =
    writes.filter(({ objectRef }) => PER_SERVICE.has(objectRef?.resource ?? '')).length / BASE_SERVICE_COUNT
  const pools = writes.filter(({ objectRef }) => objectRef?.resource === 'ipaddresspools')
  const name = `${BASE_SERVICE_COUNT.toLocaleString('en-US')} Services by 8 clients`
  return [
    buildRatio(
      `${name}: last address after last create, against creating them`,
      { ms: lastAddress - lastCreate, baselineMs: lastCreate - startMs },
      0.1,
    ),
    { name: `${name}: API writes for each, by the controller`, value: perService, unit: '', threshold: 2 },
    {
      name: `${name}: writes of the pool's counters`,
      value: computeRatePerSecond(pools),
      unit: '/s',
      threshold: 1,
      timer: 'minimum interval between writes of the pool status',
    },
  ]
}

/** Returns the average rate of the audit events per second. */
function computeRatePerSecond(events: readonly AuditEvent[]): number {
  const timesMs = events.map(({ requestReceivedTimestamp }) => Date.parse(requestReceivedTimestamp))
  return (1000 * (timesMs.length - 1)) / (Math.max(...timesMs) - Math.min(...timesMs))
}

const PER_SERVICE = new Set(['services', 'events'])

/**
 * Counts the controller's API requests while idle, and its writes after irrelevant changes. Lease renewals and the
 * permission reviews (docs/dev/design/api-client.md#access-checks) have a fixed rate and are
 * excluded. The report for the CLI costs up to 39 requests every five minutes
 * (docs/dev/design/diagnostics.md#the-controllers-report). This measurement ends before the second report is due, so it
 * checks that nothing else has caused one.
 */
async function measureIdle({ server }: BenchClusterFixture): Promise<Measurement[]> {
  const before = filterControllerRequests(server.readAuditEvents()).length
  await sleep(IDLE_MS)
  const requestCount = filterControllerRequests(server.readAuditEvents()).length - before
  const writesBefore = filterControllerWrites(server.readAuditEvents()).length
  for (let index = 0; index < RELABELLED_COUNT; index++) {
    const body = { metadata: { labels: { touched: 'yes' } } }
    const path = `/api/v1/namespaces/default/services/service-${index}`
    await server.client.request('PATCH', path, { body, type: 'application/merge-patch+json' })
  }
  await sleep(1500)
  const written = filterControllerWrites(server.readAuditEvents()).length - writesBefore
  return [
    {
      name: `controller: API requests at rest in ${IDLE_MS / 1000} s, without the Lease`,
      value: requestCount,
      unit: '',
      threshold: 0,
    },
    {
      name: 'controller: writes of its report from its start until rest; it repeats every 5 minutes',
      value: filterControllerWrites(server.readAuditEvents()).filter(
        ({ objectRef }) => objectRef?.name === 'metallb-controller-report',
      ).length,
      unit: '',
      // A new installation reports once before its webhook certificate exists, and once after.
      threshold: 2,
    },
    {
      name: `controller: API writes for ${RELABELLED_COUNT} Services that only get a label`,
      value: written,
      unit: '',
      threshold: 0,
    },
  ]
}

type ChurnOptions = Readonly<{
  programs: Readonly<{ controller: MetallbProcess; speaker: MetallbProcess }>
  count: number
  workingSetBoundsMb: readonly [controller: number, speaker: number]
}>

async function measureChurn(
  { server }: BenchClusterFixture,
  assignments: AllocationWatcher,
  options: ChurnOptions,
): Promise<Measurement[]> {
  const { controller, speaker } = options.programs
  const result = await runChurn(server.client, { assignments, programs: [controller, speaker] }, CHURN_MS)
  const present = `${options.count.toLocaleString('en-US')} Services present, others come and go`
  const note = `${result.latenciesMs.length} Services`
  const { latenciesMs, createsMs } = result
  return [
    buildRatio(
      `${present}: create to address against the API server's response to the create, p50`,
      { ms: quantile(latenciesMs, 0.5), baselineMs: quantile(createsMs, 0.5) },
      2.5,
    ),
    {
      name: `${present}: create to address, p99`,
      value: quantile(latenciesMs, 0.99),
      unit: 'ms',
      threshold: null,
      note,
    },
    ...buildMemoryMeasurements(`${present}: controller`, workingSet(result, controller), options.workingSetBoundsMb[0]),
    ...buildMemoryMeasurements(`${present}: speaker`, workingSet(result, speaker), options.workingSetBoundsMb[1]),
  ]
}

/**
 * Measures the time until a controller assigns its first address: after a clean stop, after a crash, and on leader
 * failover.
 */
async function measureRestarts(
  fixture: BenchClusterFixture,
  assignments: AllocationWatcher,
  running: MetallbProcess,
): Promise<Measurement[]> {
  const measureRestart = async (name: string) => {
    await fixture.server.client.create(buildService(name))
    const startMs = performance.now()
    const controller = await restartController(fixture)
    return { controller, tookMs: (await assignments.waitForAddress(name, 60_000)) - startMs }
  }
  await running.stop()
  const stopped = await measureRestart('after-stop')
  await sleep(1500) // Let the controller finish its remaining writes.
  await stopped.controller.kill()
  const crashed = await measureRestart('after-crash')
  const standby = await startStandby(fixture)
  await sleep(2500) // Let the leader renew the Lease.
  await crashed.controller.kill()
  const killed = performance.now()
  await fixture.server.client.create(buildService('after-take-over'))
  const takeOverMs = (await assignments.waitForAddress('after-take-over', 60_000)) - killed
  await standby.stop()
  const name = `${LARGE_SERVICE_COUNT.toLocaleString('en-US')} Services present: start of a controller to its first address`
  return [
    { name: `${name}, after a stop`, value: stopped.tookMs, unit: 'ms', threshold: null },
    { name: `${name}, after a crash`, value: crashed.tookMs, unit: 'ms', threshold: null },
    {
      name: `${LARGE_SERVICE_COUNT.toLocaleString('en-US')} Services present: crash of the leader to the first address of another replica`,
      value: takeOverMs,
      unit: 'ms',
      // The first reconcile depends on the machine's speed, but a standby must not need longer than a cold start.
      threshold: LEASE_DURATION_MS + crashed.tookMs,
      timer: 'Lease duration',
    },
  ]
}

const workingSet = ({ workingSetMb }: ChurnResult, program: MetallbProcess) => workingSetMb.get(program) ?? []

function buildMemoryMeasurements(name: string, samples: readonly number[], threshold: number): Measurement[] {
  const half = Math.floor(samples.length / 2)
  const growth = mean(samples.slice(half)) - mean(samples.slice(0, half))
  return [
    {
      name: `${name}, working set after ${CHURN_MS / 1000} s`,
      value: samples.at(-1) ?? Number.NaN,
      unit: 'MB',
      threshold,
    },
    { name: `${name}, working set of the second half above the first`, value: growth, unit: 'MB', threshold: null },
  ]
}

const mean = (values: readonly number[]) => values.reduce((sum, value) => sum + value, 0) / values.length

const CONTROLLER = 'system:serviceaccount:metallb-system:controller'

function filterControllerRequests(events: readonly AuditEvent[]): AuditEvent[] {
  return events.filter((event) => event.user.username === CONTROLLER && event.objectRef?.resource !== 'leases')
}

function filterControllerWrites(events: readonly AuditEvent[]): AuditEvent[] {
  return filterControllerRequests(events).filter(({ verb }) => WRITE_VERBS.has(verb))
}
