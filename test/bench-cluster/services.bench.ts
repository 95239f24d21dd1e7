// SPDX-License-Identifier: Apache-2.0
/** Measures allocation latency, API requests and memory usage with 2,000 and 10,000 Services in a cluster. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { AuditEvent } from '../../lab/cluster/audit.ts'
import { service } from '../../lab/cluster/objects.ts'
import type { ClusterProgram } from '../../lab/cluster/program.ts'
import type { Figure } from '../bench/figure.ts'
import { Assignments } from './assignments.ts'
import { allAssigned, type Churn, churn, createEndpoints, createServices, quantile } from './churn.ts'
import { makeScene, restartController, type Scene, startController, startSpeaker, startStandby } from './scene.ts'

const MANY = 2000
const MORE = 10_000
const CHURN_MS = 30_000
const REST_MS = 10_000
/** Number of Services that get a label change that is irrelevant to MetalLB. */
const RELABELLED = 200
const WRITES = new Set(['create', 'update', 'patch', 'delete'])

/**
 * Returns times in milliseconds and memory in megabytes (10^6 bytes). Writes are counted in the API server's audit log.
 */
export async function bench(): Promise<readonly Figure[]> {
  const scene = await makeScene()
  const assignments = new Assignments()
  try {
    // Create the endpoints and a speaker first, because Services that no node can announce would get an extra
    // condition.
    await createEndpoints(scene.server.client, 0, MANY)
    const controller = await startController(scene)
    const speaker = await startSpeaker(scene)
    await assignments.start(scene.server.client)
    const burst = await burstFigures(scene, assignments)
    const rest = await restFigures(scene)
    const programs = { controller, speaker }
    const few = await churnFigures(scene, assignments, { programs, count: MANY, workingSetBoundsMb: [90, 90] })
    await createEndpoints(scene.server.client, MANY, MORE)
    await createServices(scene.server.client, MANY, MORE)
    await allAssigned(assignments, MANY, MORE)
    const lots = await churnFigures(scene, assignments, { programs, count: MORE, workingSetBoundsMb: [150, 150] })
    const starts = await startFigures(scene, assignments, controller)
    await speaker.stop()
    return [...burst, ...rest, ...few, ...lots, ...starts]
  } finally {
    assignments.stop()
    await scene.server.stop()
  }
}

async function burstFigures({ server }: Scene, assignments: Assignments): Promise<Figure[]> {
  const began = performance.now()
  const lastCreate = await createServices(server.client, 0, MANY)
  const lastAddress = await allAssigned(assignments, 0, MANY)
  await sleep(1500) // Wait for the events and the pool status to be written.
  const writes = writesOf(server.auditEvents())
  const perService = writes.filter(({ objectRef }) => PER_SERVICE.has(objectRef?.resource ?? '')).length / MANY
  const pools = writes.filter(({ objectRef }) => objectRef?.resource === 'ipaddresspools')
  const name = `${MANY.toLocaleString('en-US')} Services by 8 clients`
  return [
    { name: `${name}: last address after last create`, value: lastAddress - lastCreate, unit: 'ms', bound: 2000 },
    { name: `${name}: creating them`, value: lastCreate - began, unit: 'ms', bound: null },
    { name: `${name}: API writes for each, by the controller`, value: perService, unit: '', bound: 2 },
    { name: `${name}: writes of the pool's counters a second`, value: perSecond(pools), unit: '', bound: 1 },
  ]
}

/** Returns the average rate of the audit events per second. */
function perSecond(events: readonly AuditEvent[]): number {
  const timesMs = events.map(({ requestReceivedTimestamp }) => Date.parse(requestReceivedTimestamp))
  return (1000 * (timesMs.length - 1)) / (Math.max(...timesMs) - Math.min(...timesMs))
}

const PER_SERVICE = new Set(['services', 'events'])

/**
 * Counts the controller's API requests while idle, and its writes after irrelevant changes. Lease renewals are
 * excluded.
 */
async function restFigures({ server }: Scene): Promise<Figure[]> {
  const before = ownEvents(server.auditEvents()).length
  await sleep(REST_MS)
  const asked = ownEvents(server.auditEvents()).length - before
  const writesBefore = writesOf(server.auditEvents()).length
  for (let index = 0; index < RELABELLED; index++) {
    const body = { metadata: { labels: { touched: 'yes' } } }
    const path = `/api/v1/namespaces/default/services/service-${index}`
    await server.client.request('PATCH', path, { body, type: 'application/merge-patch+json' })
  }
  await sleep(1500)
  const written = writesOf(server.auditEvents()).length - writesBefore
  return [
    {
      name: `controller: API requests at rest in ${REST_MS / 1000} s, without the Lease`,
      value: asked,
      unit: '',
      bound: 0,
    },
    {
      name: `controller: API writes for ${RELABELLED} Services that only get a label`,
      value: written,
      unit: '',
      bound: 0,
    },
  ]
}

type ChurnPlan = Readonly<{
  programs: Readonly<{ controller: ClusterProgram; speaker: ClusterProgram }>
  count: number
  workingSetBoundsMb: readonly [controller: number, speaker: number]
}>

async function churnFigures({ server }: Scene, assignments: Assignments, plan: ChurnPlan): Promise<Figure[]> {
  const { controller, speaker } = plan.programs
  const result = await churn(server.client, { assignments, programs: [controller, speaker] }, CHURN_MS)
  const present = `${plan.count.toLocaleString('en-US')} Services present, others come and go`
  const note = `${result.latenciesMs.length} Services`
  const { latenciesMs, createsMs } = result
  return [
    {
      name: `${present}: the API server's response to the create, p50`,
      value: quantile(createsMs, 0.5),
      unit: 'ms',
      bound: null,
    },
    { name: `${present}: create to address, p50`, value: quantile(latenciesMs, 0.5), unit: 'ms', bound: 50, note },
    { name: `${present}: create to address, p99`, value: quantile(latenciesMs, 0.99), unit: 'ms', bound: 250, note },
    ...memoryFigures(`${present}: controller`, workingSet(result, controller), plan.workingSetBoundsMb[0]),
    ...memoryFigures(`${present}: speaker`, workingSet(result, speaker), plan.workingSetBoundsMb[1]),
  ]
}

/**
 * Measures the time until a controller assigns its first address: after a clean stop, after a crash, and on leader
 * failover.
 */
async function startFigures(scene: Scene, assignments: Assignments, running: ClusterProgram): Promise<Figure[]> {
  const restarted = async (name: string) => {
    await scene.server.client.create(service(name))
    const began = performance.now()
    const controller = await restartController(scene)
    return { controller, tookMs: (await assignments.of(name, 60_000)) - began }
  }
  await running.stop()
  const stopped = await restarted('after-stop')
  await sleep(1500) // Let the controller finish its remaining writes.
  await stopped.controller.kill()
  const crashed = await restarted('after-crash')
  const standby = await startStandby(scene)
  await sleep(1500) // Let the leader renew the Lease.
  await crashed.controller.kill()
  const killed = performance.now()
  await scene.server.client.create(service('after-take-over'))
  const takeOverMs = (await assignments.of('after-take-over', 60_000)) - killed
  await standby.stop()
  const name = `${MORE.toLocaleString('en-US')} Services present: start of a controller to its first address`
  return [
    { name: `${name}, after a stop`, value: stopped.tookMs, unit: 'ms', bound: null },
    { name: `${name}, after a crash`, value: crashed.tookMs, unit: 'ms', bound: 2000 },
    {
      name: `${MORE.toLocaleString('en-US')} Services present: crash of the leader to the first address of another replica`,
      value: takeOverMs,
      unit: 'ms',
      bound: 5000,
    },
  ]
}

const workingSet = ({ workingSetMb }: Churn, program: ClusterProgram) => workingSetMb.get(program) ?? []

function memoryFigures(name: string, samples: readonly number[], bound: number): Figure[] {
  const half = Math.floor(samples.length / 2)
  const growth = mean(samples.slice(half)) - mean(samples.slice(0, half))
  return [
    { name: `${name}, working set after ${CHURN_MS / 1000} s`, value: samples.at(-1) ?? Number.NaN, unit: 'MB', bound },
    { name: `${name}, working set of the second half above the first`, value: growth, unit: 'MB', bound: null },
  ]
}

const mean = (values: readonly number[]) => values.reduce((sum, value) => sum + value, 0) / values.length

const CONTROLLER = 'system:serviceaccount:metallb-system:controller'

function ownEvents(events: readonly AuditEvent[]): AuditEvent[] {
  return events.filter(({ user, objectRef }) => user.username === CONTROLLER && objectRef?.resource !== 'leases')
}

function writesOf(events: readonly AuditEvent[]): AuditEvent[] {
  return ownEvents(events).filter(({ verb }) => WRITES.has(verb))
}
