// SPDX-License-Identifier: Apache-2.0
/**
 * Worker process of thousand.bench.ts, which runs in a sandbox. One real speaker has 10,000 Services and 999 simulated
 * members. Two others have no Services, and 999 and two simulated members respectively. This process simulates the
 * members and the API servers. Its argument is the path of the `metallb` launcher, and it prints `Costs` as JSON.
 */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { run } from '../../lab/command.ts'
import { objectsOf } from '../../lab/failover-objects.ts'
import type { Host } from '../../lab/host.ts'
import { buildNetwork } from '../../lab/network.ts'
import { Program } from '../../lab/program.ts'
import { sandboxDirectory, settleIn } from '../../lab/sandbox.ts'
import { until } from '../../lab/wait.ts'
import { estimateWorkingSetMb } from '../../lab/working-set.ts'
import { ringKey } from '../../src/gossip/crypto.ts'
import { parseCidr } from '../../src/lib/prefix.ts'
import { forExtent } from './extent.ts'
import { PLAIN_SPEAKER } from './failover-metadata.ts'
import { median } from './figure.ts'
import { service, slice } from './kube-objects.ts'
import { processorMs } from './processor-time.ts'
import { PlayedApi } from './thousand-api.ts'
import { PlayedRing } from './thousand-members.ts'

/** CPU milliseconds of the speaker in the large cluster and of the process that it is compared with. */
export type Beside = Readonly<{ ms: number; besideMs: number }>
export type Costs = Readonly<
  Record<'rest' | 'service' | 'slice' | 'replaced', Beside> & Record<'workingSetMb' | 'writtenMs', number>
>

type Cluster = Readonly<{ api: PlayedApi; ring: PlayedRing; speaker: Program; url: string }>

const SERVICES = 10_000
const HERE = '192.168.1.1'
const SECRET = 'the secret of the bench'
/** Events are spaced out so that each one has to wake the process. */
const EVENT_MS = 20
/** Startup work is considered finished when a speaker uses less CPU time than this in two seconds. */
const CALM_MS = 100
/**
 * Each round takes four seconds. The median is used, because a push/pull of all members occasionally falls into a
 * round.
 */
const REPLACED = forExtent({ test: 3, bench: 5, record: 11 })
const [, , LAUNCHER = ''] = process.argv
const DIRECTORY = sandboxDirectory() ?? assert.fail('this script must run in a sandbox')

function hostPlan(nth: number) {
  const routes = [{ to: '172.16.0.0/12', via: HERE }]
  const own = { name: `real-${nth}`, address: `192.168.1.1${nth}`, mac: `02:00:00:00:00:0${nth}` }
  return { ...own, ownAddresses: [], routes, settings: {} }
}

async function openCluster(host: Host, nth: number, size: Readonly<{ nodes: number; services: number }>) {
  const others = Array.from({ length: size.nodes - 1 }, (_, at) => {
    return { name: `worker-node-${at}.example.com`, address: `172.${16 + nth}.${at >> 7}.${1 + (at & 127)}` }
  })
  const nodes = [host.plan, ...others]
  const items: { kind: string }[] = JSON.parse(objectsOf({ nodes, addresses: [] })).items
  const of = (kind: string) => items.filter((item) => item.kind === kind)
  const many = (make: (index: number) => unknown) => Array.from({ length: size.services }, (_, at) => make(at))
  const api = new PlayedApi({
    nodes: of('Node'),
    pods: nodes.map(({ name, address }) => ({ spec: { nodeName: name }, status: { podIP: address } })),
    ipaddresspools: of('IPAddressPool'),
    l2advertisements: of('L2Advertisement'),
    services: many(service),
    endpointslices: many(slice),
  })
  const [home, port, watchPort] = [join(DIRECTORY, host.name), 7900 + nth, 7800 + nth]
  mkdirSync(home)
  writeFileSync(join(home, 'kubeconfig'), await api.listen(HERE, 6440 + nth))
  writeFileSync(join(home, 'secretkey'), SECRET)
  const ring = new PlayedRing({ real: host.plan, others, port, key: ringKey(Buffer.from(SECRET)) })
  // Members in the pool's subnet would win all addresses, so they advertise that subnet only in a cluster without
  // Services.
  const networks = size.nodes > 3 && size.services === 0 ? [parseCidr('198.18.0.0/15') ?? assert.fail()] : []
  await ring.open({ ...PLAIN_SPEAKER, watchPort, networks })
  const flags = Object.entries({
    kubeconfig: join(home, 'kubeconfig'),
    'node-name': host.name,
    'run-dir': join(home, 'run'),
    'ml-bindaddr': host.plan.address,
    'ml-bindport': port,
    'ml-labels': 'component=speaker',
    'ml-secret-key-path': home,
    'l2-watch-port': watchPort,
  }).map(([flag, value]) => `--${flag}=${value}`)
  const speaker = new Program({ name: host.name, host, command: [LAUNCHER, 'speaker', ...flags] }, DIRECTORY)
  await speaker.said('"msg":"ready"', 120_000)
  await ring.begin()
  await until(
    () => ring.isWatched || undefined,
    () => `Not all BFD sessions are up. ${speaker.describe()}`,
  )
  return { api, ring, speaker, url: `https://${HERE}:${6440 + nth}` }
}

/** Returns the CPU time that each process uses during `work`, and the elapsed time. */
async function during(programs: readonly Program[], work: () => Promise<void>) {
  const [before, startMs] = [programs.map(({ pid }) => processorMs(pid)), performance.now()]
  await work()
  const usedMs = programs.map(({ pid }, at) => processorMs(pid) - (before[at] ?? 0))
  return { usedMs, passedMs: performance.now() - startMs }
}

/**
 * Waits up to 30 s for the speaker's startup work to finish. A speaker that never becomes idle shows up in the
 * measurements.
 */
async function calm(speaker: Program): Promise<void> {
  for (let looks = 0; looks < 15; looks++) {
    const { usedMs } = await during([speaker], () => sleep(2000))
    if (usedMs.every((ms) => ms < CALM_MS)) return
  }
}

/**
 * Returns idle CPU milliseconds per second. It uses the median of several seconds, because some still include garbage
 * collection from startup.
 */
async function atRest(large: Program, small: Program): Promise<Beside> {
  const seconds = []
  while (seconds.length < 7) seconds.push(await during([large, small], () => sleep(1000)))
  const shares = seconds.map(({ usedMs, passedMs }) => usedMs.map((ms) => (1000 * ms) / passedMs))
  return { ms: median(shares.map(([ms = 0]) => ms)), besideMs: median(shares.map(([, ms = 0]) => ms)) }
}

async function comesAndGoes(api: PlayedApi, index: number): Promise<void> {
  const steps = [
    () => api.service('ADDED', { ...service(index), status: { loadBalancer: {} } }),
    () => api.slice('ADDED', slice(index)),
    () => api.service('MODIFIED', service(index)),
    () => api.service('DELETED', service(index)),
    () => api.slice('DELETED', slice(index)),
  ]
  for (const step of steps) await sleep(EVENT_MS).then(step)
}

/** Sends an EndpointSlice update for one of 50 Services that are not of type LoadBalancer. */
async function podMoves(api: PlayedApi, nth: number): Promise<void> {
  await sleep(EVENT_MS)
  api.slice('MODIFIED', { ...slice(2 * SERVICES + (nth % 50)), endpoints: slice(nth).endpoints })
}

/**
 * Returns the milliseconds until the speaker has written the status objects and events for its third of 300 new
 * Services.
 */
async function writing({ api, speaker }: Cluster): Promise<number> {
  const [startMs, before] = [performance.now(), api.writes]
  for (let index = 0; index < 300; index++) api.service('ADDED', service(index))
  for (let index = 0; index < 300; index++) api.slice('ADDED', slice(index))
  // Each status object takes two requests, and events add more.
  const isDone = () => api.writes - before > 180 && performance.now() - api.writtenMs > 500
  await until(
    () => isDone() || undefined,
    () => `There were ${api.writes} writes. ${speaker.describe()}`,
    120_000,
  )
  return api.writtenMs - startMs
}

async function measure({ api, ring, speaker, url }: Cluster, empty: Cluster, small: Cluster): Promise<Costs> {
  const command = [process.execPath, join(import.meta.dirname, 'thousand-reader.ts'), url]
  const reader = new Program({ name: 'reader', command }, DIRECTORY)
  await reader.said('ready')
  await calm(speaker)
  const rest = await atRest(speaker, small.speaker)
  /** Returns the CPU time per step, minus the speaker's idle usage. */
  const each = async (count: number, step: (nth: number) => Promise<unknown>, other = reader): Promise<Beside> => {
    const { usedMs, passedMs } = await during([speaker, other], async () => {
      for (let nth = 0; nth < count; nth++) await step(nth)
      await sleep(1100) // Wait for deferred work to finish.
    })
    const [ms = 0, besideMs = 0] = usedMs
    const restMs = (rest.ms * passedMs) / 1000
    return { ms: (ms - restMs) / count, besideMs: (besideMs - (other === reader ? 0 : restMs)) / count }
  }
  const costs = {
    rest,
    service: await each(40, (nth) => comesAndGoes(api, SERVICES + nth)),
    slice: await each(200, (nth) => podMoves(api, nth)),
  }
  const written = writing(small)
  const all: Beside[] = []
  const replace = () => Promise.all([ring, empty.ring].map((one) => one.replace(all.length)))
  while (all.length < REPLACED) all.push(await each(1, replace, empty.speaker))
  const replaced = { ms: median(all.map(({ ms }) => ms)), besideMs: median(all.map(({ besideMs }) => besideMs)) }
  const writtenMs = await written
  assert(ring.isWatched && !speaker.hasEnded, speaker.describe())
  const workingSetMb = estimateWorkingSetMb(speaker.pid)
  for (const program of [speaker, empty.speaker, small.speaker, reader]) program.signal('SIGKILL')
  return { ...costs, replaced, writtenMs, workingSetMb }
}

await settleIn()
const [one, two, three] = await buildNetwork([1, 2, 3].map(hostPlan))
assert(one && two && three)
const own = ['link set lo up', `address add ${HERE}/24 dev switch`, 'route add local 172.16.0.0/12 dev lo']
await run(['ip', '-batch', '-'], own.join('\n'))
const [large, empty, small] = await Promise.all([
  openCluster(one, 1, { nodes: 1000, services: SERVICES }),
  openCluster(two, 2, { nodes: 1000, services: 0 }),
  openCluster(three, 3, { nodes: 3, services: 0 }),
])
process.stdout.write(JSON.stringify(await measure(large, empty, small)), () => process.exit())
