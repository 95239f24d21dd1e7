// SPDX-License-Identifier: Apache-2.0
/**
 * Worker process of arp.bench.ts, which runs in a separate network namespace. The near end of a veth pair has three
 * addresses, served by the kernel, the ARP fast path and arp-control.c. Prints its measurements as JSON.
 */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { promisify } from 'node:util'
import { openLinks } from '../../src/os/links.ts'
import { openNeighborReflex } from '../../src/os/neighbor-reflex.ts'
import { buildTool, ip, makeWire } from '../lab/wire-namespace.ts'
import { median } from './figure.ts'

const execute = promisify(execFile)
const KERNEL = '198.51.100.10'
const OURS = '198.51.100.1'
const CONTROL = '198.51.100.2'
const ROUNDS = 5
const REQUESTS = 2000
/** Only the median of these rounds is used, which needs fewer samples than p99. */
const PINNED_REQUESTS = 500

/**
 * ARP latencies in nanoseconds, as medians over the rounds: until the client process has the reply, and until the reply
 * arrives at its interface.
 */
export type Latency = Readonly<{ p50: number; p99: number; p50Arrival: number; p99Arrival: number }>
export type Comparison = Readonly<Record<'kernel' | 'control' | 'ours', Latency>>
export type Measured = Readonly<{
  /** The scheduler chooses the CPUs. */
  unpinned: Comparison
  whileBusy: Comparison
  /** The client and the responders share one CPU, so no request has to wake another CPU. */
  sameCpu: Comparison
  /** Each request wakes the responder on another CPU, as the scheduler prefers on an idle machine. */
  otherCpu: Comparison
  unansweredShare: number
  noiseShareOfCore: number
  noisePerSecond: number
  updateMs: number
}>

const client = buildTool('test/bench/arp-client.c')
makeWire('near', 'far')
ip('address', 'add', `${KERNEL}/24`, 'dev', 'near')
const links = openLinks()
const near = links.list().find(({ name }) => name === 'near')
if (!near) throw new Error('the near end of the veth pair is missing')
const reflex = openNeighborReflex({ pauseMs: 1000 })
reflex.listen({ onSuspended: () => reflex.confirm(), onConflict: () => undefined })
reflex.attach('arp', near)
reflex.update([{ ip: OURS, reach: 'all' }])
const control = spawn(buildTool('test/bench/arp-control.c'), ['near', CONTROL], {
  stdio: ['ignore', 'pipe', 'inherit'],
})
await once(control.stdout, 'data')

async function run(...args: string[]): Promise<number[]> {
  const { stdout } = await execute(client, ['far', ...args])
  return stdout.trim().split(' ').map(Number)
}

/** Measures the three responders in alternating rounds, so that noise on the machine affects all of them equally. */
async function compare(requests = REQUESTS): Promise<Comparison> {
  const rounds: Record<keyof Comparison, number[][]> = { kernel: [], control: [], ours: [] }
  for (let round = 0; round < ROUNDS; round++) {
    rounds.kernel.push(await run(KERNEL, 'latency', String(requests)))
    rounds.control.push(await run(CONTROL, 'latency', String(requests)))
    rounds.ours.push(await run(OURS, 'latency', String(requests)))
  }
  return { kernel: middle(rounds.kernel), control: middle(rounds.control), ours: middle(rounds.ours) }
}

/**
 * Compares the responders with both pinned to `responderCpu` and the clients pinned to `clientCpu`. The threads stay
 * pinned afterwards.
 */
async function comparePinned(responderCpu: string, clientCpu: string): Promise<Comparison> {
  for (const id of [findResponderThread(), control.pid]) await execute('taskset', ['-pc', responderCpu, String(id)])
  await execute('taskset', ['-pc', clientCpu, String(process.pid)]) // The clients inherit the main thread's affinity.
  return await compare(PINNED_REQUESTS)
}

function listAllowedCpus(): readonly string[] {
  return /^Cpus_allowed_list:(.*)$/m.exec(readFileSync('/proc/self/status', 'utf8'))?.[1]?.match(/\d+/g) ?? []
}

function middle(rounds: readonly number[][]): Latency {
  const column = (at: number) => median(rounds.map((round) => round[at] ?? Number.NaN))
  return { p50: column(0), p99: column(1), p50Arrival: column(2), p99Arrival: column(3) }
}

/** Keeps this thread busy by repeatedly parsing 10 MB of JSON until `work` settles. */
async function whileBusy<T>(work: Promise<T>): Promise<T> {
  const item = { name: 'service', labels: { app: 'web', tier: 'front', note: 'x'.repeat(40) } }
  const text = JSON.stringify(Array.from({ length: 100_000 }, () => item))
  const state = { done: false }
  const result = work.finally(() => (state.done = true))
  while (!state.done) {
    JSON.parse(text)
    await new Promise((resolve) => {
      setImmediate(resolve)
    })
  }
  return result
}

function findResponderThread(): string | undefined {
  return readdirSync('/proc/self/task').find(
    (id) => readFileSync(`/proc/self/task/${id}/comm`, 'utf8').trim() === 'neighbor-reflex',
  )
}

/** Returns the CPU time that the responder thread has used so far, in nanoseconds. */
function threadNs(): number {
  return Number(readFileSync(`/proc/self/task/${findResponderThread()}/schedstat`, 'utf8').split(' ')[0])
}

async function underNoise(): Promise<[share: number, perSecond: number]> {
  const before = threadNs()
  const [sent = 0, tookMs = 0] = await run(OURS, 'noise', '100000', '3')
  return [(threadNs() - before) / (tookMs * 1e6), sent / (tookMs / 1000)]
}

const tenth = (number: number) => `10.0.${number >> 8}.${number & 255}`

/** Returns the median milliseconds to change one claim among 10,000, including the table and socket filter updates. */
function update(): number {
  reflex.update(Array.from({ length: 10_000 }, (_, i) => ({ ip: tenth(3 * i), reach: 'all' })))
  const times = Array.from({ length: 100 }, (_, i) => {
    const started = performance.now()
    reflex.update([{ ip: tenth(300 * i + 1), reach: 'all' }])
    return performance.now() - started
  })
  return median(times)
}

const unpinned = await compare()
const busy = await whileBusy(compare())
const [sent = 0, answered = 0] = await run(OURS, 'rate', '20000', '3')
const [noiseShareOfCore, noisePerSecond] = await underNoise()
const updateMs = update()
const [firstCpu = '0', secondCpu = firstCpu] = listAllowedCpus()
const sameCpu = await comparePinned(firstCpu, firstCpu)
const otherCpu = await comparePinned(firstCpu, secondCpu)
const measured: Measured = {
  unpinned,
  whileBusy: busy,
  sameCpu,
  otherCpu,
  unansweredShare: 1 - answered / sent,
  noiseShareOfCore,
  noisePerSecond,
  updateMs,
}
process.stdout.write(JSON.stringify(measured))
control.kill()
reflex.close()
links.close()
