// SPDX-License-Identifier: Apache-2.0
/** Runs the bundled daemons on a shape, and measures what their start and single changes cost them. */
import { readFileSync, writeFileSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ApiClient } from '../../framework/apiserver/api-client.ts'
import { forEachConcurrently } from '../../framework/apiserver/apply-manifests.ts'
import { MetallbProcess } from '../../framework/apiserver/metallb-process.ts'
import { createScratchDirectory } from '../../framework/apiserver/scratch-directory.ts'
import { readMemoryKib } from '../../framework/netns/working-set.ts'
import { createBenchCluster, startController, startSpeaker } from '../cluster/cluster-fixture.ts'
import { NODE } from '../cluster/service-churn.ts'
import { readSchedulerCpuMs } from '../cpu-time.ts'
import { median, type TimeComparison } from '../measurement.ts'
import {
  buildNamespace,
  formatAddress,
  formatPoolCidr,
  METALLB_NAMESPACE,
  repeat,
  type ShapeObject,
} from './objects.ts'
import { SHAPES, type ShapeName } from './shapes.ts'
import { writeManifests } from './write-manifests.ts'

export const DAEMONS = ['controller', 'speaker'] as const
export type ByDaemon<T> = Readonly<Record<(typeof DAEMONS)[number], T>>

/** The CPU times of one change of each kind, in milliseconds. */
export type ChangeCosts = Readonly<{
  namespace: number
  nodeLabel: ByDaemon<number>
  reload: ByDaemon<number>
  webhook: number
}>

/** How long a daemon runs without yielding while it handles a change, and the peak of its anonymous memory in MiB. */
export type ChangeProfile = Readonly<{
  /** The longest time without yielding, against that of the whole change. */
  pause: TimeComparison
  /** The longest time without yielding, less garbage collection. */
  ownPauseMs: number
  memoryMib: number
}>

type Daemons = ByDaemon<MetallbProcess>

const READY_TIMEOUT_MS = 120_000
/** A daemon counts as idle if it uses less than `IDLE_CPU_MS` in one interval. */
const IDLE_INTERVAL_MS = 300
const IDLE_CPU_MS = 15
/** The controller writes the counters of its pools and the last valid configuration up to a second after a change. */
const WRITE_DELAY_MS = 1100
/** A change is measured in several batches, because background work can cost more than a whole batch. */
const BATCHES = 5
const CHEAP_BATCH_SIZE = 20
const PROFILED_CHANGES = 3
const CLIENTS = 8
const POOL_PATH = `/apis/metallb.io/v1beta1/namespaces/${METALLB_NAMESPACE}/ipaddresspools/pool-0`

/** Returns the CPU time that each daemon needs to become ready on a directory of manifests. */
export async function measureStarts(launcher: string, shape: ShapeName, size: number): Promise<ByDaemon<number>> {
  const directory = dirname(writeManifests(SHAPES[shape].build(size), 'json'))
  const measure = async (args: readonly string[]) => {
    const flags = ['--manifests', directory, '--run-dir', createScratchDirectory('run')]
    const daemon = new MetallbProcess([...args, ...flags], { launcher })
    try {
      await daemon.waitForLog('ready', READY_TIMEOUT_MS)
      return readSchedulerCpuMs(daemon.pid)
    } finally {
      await daemon.kill()
    }
  }

  // The speaker reads the addresses that the controller has written.
  const controller = await measure(['controller'])
  return { controller, speaker: await measure(['speaker', '--node-name', NODE]) }
}

/**
 * Measures single changes among `tenants` tenants on a real API server. The Services are created last, because their
 * rate-limited status writes would go on for minutes and blur the cost of a change.
 */
export async function measureTenants(
  launcher: string,
  tenants: number,
): Promise<Readonly<{ costs: ChangeCosts; profiles: ByDaemon<ChangeProfile>; webhookProfile: ChangeProfile }>> {
  const objects = SHAPES.tenants.build(tenants).filter(({ metadata }) => metadata.name !== NODE)
  const configuration = objects.filter((object) => !isWorkload(object))

  const fixture = await createBenchCluster({ launcher, protocol: null, objects: configuration })
  const { client } = fixture.server
  const started: MetallbProcess[] = []
  try {
    const withProbe = ['env', `NODE_OPTIONS=--import=${writeProbe()}`]
    const controller = await startController(fixture, withProbe)
    started.push(controller)
    const daemons = { controller, speaker: await startSpeaker(fixture, withProbe) }
    started.push(daemons.speaker)

    const costs = await measureChanges(client, daemons)
    await createWorkloads(client, objects.filter(isWorkload))
    const profiles = await profileChange(daemons, (round) => setLabel(client, POOL_PATH, round))
    const { controller: webhookProfile } = await profileChange(daemons, () => reviewSmallerPool(client))
    return { costs, profiles, webhookProfile }
  } finally {
    await Promise.all(started.map((daemon) => daemon.kill()))
    await fixture.server.stop()
  }
}

function isWorkload({ kind }: ShapeObject): boolean {
  return kind === 'Service' || kind === 'EndpointSlice'
}

/** Writes the event loop probe as JavaScript, because the TypeScript loader would add to a daemon's memory. */
function writeProbe(): string {
  const source = readFileSync(join(import.meta.dirname, 'event-loop-probe.ts'), 'utf8')
  const path = join(createScratchDirectory('probe'), 'probe.mjs')
  writeFileSync(path, stripTypeScriptTypes(source))
  return path
}

async function measureChanges(client: ApiClient, daemons: Daemons): Promise<ChangeCosts> {
  const createNamespace = (round: number) => client.create(buildNamespace(`preview-${round}`))
  const labelNode = (round: number) => setLabel(client, '/api/v1/nodes/node-0', round)
  const labelPool = async (round: number) => {
    await setLabel(client, POOL_PATH, round)
    await sleep(WRITE_DELAY_MS)
  }

  // Each daemon first finishes the writes of its start.
  await sleep(WRITE_DELAY_MS)
  return {
    namespace: (await measureChange(daemons, CHEAP_BATCH_SIZE, createNamespace)).controller,
    nodeLabel: await measureChange(daemons, CHEAP_BATCH_SIZE, labelNode),
    reload: await measureChange(daemons, 1, labelPool),
    webhook: (await measureChange(daemons, 1, () => reviewSmallerPool(client))).controller,
  }
}

/** Makes a change in batches, and returns each daemon's CPU time for one change in its median batch. */
async function measureChange(
  daemons: Daemons,
  batchSize: number,
  change: (round: number) => Promise<unknown>,
): Promise<ByDaemon<number>> {
  await waitUntilIdle(daemons)

  const costs: ByDaemon<number>[] = []
  for (let batch = 0; batch < BATCHES; batch++) {
    const before = readCpuMs(daemons)
    for (let index = 0; index < batchSize; index++) await change(batch * batchSize + index)
    await waitUntilIdle(daemons)

    const after = readCpuMs(daemons)
    costs.push(mapDaemons((name) => (after[name] - before[name]) / batchSize))
  }
  return mapDaemons((name) => median(costs.map((cost) => cost[name])))
}

async function createWorkloads(client: ApiClient, objects: readonly ShapeObject[]): Promise<void> {
  // The API server takes much longer to choose a cluster IP than to accept one.
  await forEachConcurrently(objects.entries(), CLIENTS, async ([index, object]) => {
    const clusterIP = formatAddress('10.97.0.1', index)
    await client.create(object.kind === 'Service' ? { ...object, spec: { ...object.spec, clusterIP } } : object)
  })
}

/** Makes a change several times, and returns the median of the probe's results, with the memory after the changes. */
async function profileChange(
  daemons: Daemons,
  change: (round: number) => Promise<void>,
): Promise<ByDaemon<ChangeProfile>> {
  const toggleProbes = () => {
    for (const name of DAEMONS) process.kill(daemons[name].pid, 'SIGUSR2')
  }

  const earlierLines = mapDaemons((name) => daemons[name].lines.length)
  const memoryKib: ByDaemon<number>[] = []
  for (const round of repeat(PROFILED_CHANGES, (index) => -index)) {
    await sleep(WRITE_DELAY_MS)
    toggleProbes()
    await change(round)
    await sleep(2 * WRITE_DELAY_MS)
    toggleProbes()
    memoryKib.push(
      mapDaemons((name) => readMemoryKib(daemons[name].pid, 'VmHWM') - readMemoryKib(daemons[name].pid, 'RssFile')),
    )
  }
  await sleep(WRITE_DELAY_MS)

  return mapDaemons((name) => {
    const results = daemons[name].lines.slice(earlierLines[name]).filter(({ msg }) => msg === 'event loop probe')
    if (results.length !== PROFILED_CHANGES) {
      throw new Error(`a probe did not report: ${daemons[name].formatLogTail()}`)
    }

    const readMedian = (field: string) => median(results.map((result) => Number(result[field])))
    const memoryMib = Math.max(...memoryKib.map((sample) => sample[name])) / 1024
    const pause = { ms: readMedian('longestMs'), baselineMs: readMedian('totalMs') }
    return { pause, ownPauseMs: readMedian('longestOwnMs'), memoryMib }
  })
}

async function waitUntilIdle(daemons: Daemons): Promise<void> {
  const deadlineMs = performance.now() + READY_TIMEOUT_MS
  while (performance.now() < deadlineMs) {
    const before = readCpuMs(daemons)
    await sleep(IDLE_INTERVAL_MS)
    const after = readCpuMs(daemons)
    if (DAEMONS.every((name) => after[name] - before[name] < IDLE_CPU_MS)) return
  }
  throw new Error(`the daemons stay busy: ${daemons.controller.formatLogTail()}`)
}

function readCpuMs(daemons: Daemons): ByDaemon<number> {
  return mapDaemons((name) => readSchedulerCpuMs(daemons[name].pid))
}

function mapDaemons<T>(read: (name: keyof Daemons) => T): ByDaemon<T> {
  return { controller: read('controller'), speaker: read('speaker') }
}

/** Sets a label that no selector reads to a value that is new in each round. */
async function setLabel(client: ApiClient, path: string, round: number): Promise<void> {
  await patch(client, path, { metadata: { labels: { revision: `round${round}` } } })
}

/** Shrinks a pool in a dry run, which calls the webhooks but causes no reload. */
async function reviewSmallerPool(client: ApiClient): Promise<void> {
  await patch(client, `${POOL_PATH}?dryRun=All`, { spec: { addresses: [formatPoolCidr(0, 29)] } })
}

async function patch(client: ApiClient, path: string, body: object): Promise<void> {
  await client.request('PATCH', path, { body, type: 'application/merge-patch+json' })
}
