// SPDX-License-Identifier: Apache-2.0
/**
 * Worker process of arp.bench.ts, which runs in a separate network namespace. The near end of a veth pair has three
 * addresses, served by the kernel, the ARP fast path and arp-control.c. Prints its measurements as JSON.
 */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { promisify } from 'node:util'
import { startLinkMonitor } from '../../src/os/link-monitor.ts'
import { startNeighborFastPath } from '../../src/os/neighbor-fast-path.ts'
import { buildNativeTestTool, createVethPairWithoutIpv6, runIp } from '../framework/netns/network-namespace.ts'
import { median } from './measurement.ts'

const execute = promisify(execFile)
const KERNEL_IP = '198.51.100.10'
const FAST_PATH_IP = '198.51.100.1'
const CONTROL_IP = '198.51.100.2'
const ROUNDS = 5
const REQUESTS = 2000
/** Only the median of these rounds is used, which needs fewer samples than p99. */
const PINNED_REQUESTS = 500

/**
 * ARP latencies in nanoseconds, as medians over the rounds: until the client process has the reply, and until the reply
 * arrives at its interface.
 */
export type ArpLatency = Readonly<{ p50: number; p99: number; p50Arrival: number; p99Arrival: number }>
export type ArpResponderComparison = Readonly<Record<'kernel' | 'control' | 'ours', ArpLatency>>
export type ArpBenchResult = Readonly<{
  /** The scheduler chooses the CPUs. */
  unpinned: ArpResponderComparison
  whileBusy: ArpResponderComparison
  /** The client and the responders share one CPU, so no request has to wake another CPU. */
  sameCpu: ArpResponderComparison
  /** Each request wakes the responder on another CPU, as the scheduler prefers on an idle machine. */
  otherCpu: ArpResponderComparison
  unansweredShare: number
  noiseShareOfCore: number
  noisePerSecond: number
  updateMs: number
}>

const client = buildNativeTestTool('test/bench/arp-client.c')
createVethPairWithoutIpv6('near', 'far')
runIp('address', 'add', `${KERNEL_IP}/24`, 'dev', 'near')
const links = startLinkMonitor()
const near = links.list().find(({ name }) => name === 'near')
if (!near) throw new Error('the near end of the veth pair is missing')
const fastPath = startNeighborFastPath({ pauseMs: 1000 })
fastPath.listen({ onSuspended: () => fastPath.confirm(), onConflict: () => undefined })
fastPath.attach('arp', near)
fastPath.update([{ ip: FAST_PATH_IP, links: 'all' }])
const control = spawn(buildNativeTestTool('test/bench/arp-control.c'), ['near', CONTROL_IP], {
  stdio: ['ignore', 'pipe', 'inherit'],
})
await once(control.stdout, 'data')

async function runClient(...args: string[]): Promise<number[]> {
  const { stdout } = await execute(client, ['far', ...args])
  return stdout.trim().split(' ').map(Number)
}

/** Measures the three responders in alternating rounds, so that noise on the machine affects all of them equally. */
async function compare(requests = REQUESTS): Promise<ArpResponderComparison> {
  const rounds: Record<keyof ArpResponderComparison, number[][]> = { kernel: [], control: [], ours: [] }
  for (let round = 0; round < ROUNDS; round++) {
    rounds.kernel.push(await runClient(KERNEL_IP, 'latency', String(requests)))
    rounds.control.push(await runClient(CONTROL_IP, 'latency', String(requests)))
    rounds.ours.push(await runClient(FAST_PATH_IP, 'latency', String(requests)))
  }
  return {
    kernel: computeMedians(rounds.kernel),
    control: computeMedians(rounds.control),
    ours: computeMedians(rounds.ours),
  }
}

/**
 * Compares the responders with both pinned to `responderCpu` and the clients pinned to `clientCpu`. The threads stay
 * pinned afterwards.
 */
async function comparePinned(responderCpu: string, clientCpu: string): Promise<ArpResponderComparison> {
  for (const id of [findResponderThread(), control.pid]) await execute('taskset', ['-pc', responderCpu, String(id)])
  await execute('taskset', ['-pc', clientCpu, String(process.pid)]) // The clients inherit the main thread's affinity.
  return await compare(PINNED_REQUESTS)
}

function listAllowedCpus(): readonly string[] {
  return /^Cpus_allowed_list:(.*)$/m.exec(readFileSync('/proc/self/status', 'utf8'))?.[1]?.match(/\d+/g) ?? []
}

function computeMedians(rounds: readonly number[][]): ArpLatency {
  const column = (index: number) => median(rounds.map((round) => round[index] ?? Number.NaN))
  return { p50: column(0), p99: column(1), p50Arrival: column(2), p99Arrival: column(3) }
}

/** Keeps this thread busy by repeatedly parsing 10 MB of JSON until `work` settles. */
async function runWhileBusy<T>(work: Promise<T>): Promise<T> {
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
    (id) => readFileSync(`/proc/self/task/${id}/comm`, 'utf8').trim() === 'l2-fast-path',
  )
}

/** Returns the CPU time that the responder thread has used so far, in nanoseconds. */
function readResponderCpuNs(): number {
  return Number(readFileSync(`/proc/self/task/${findResponderThread()}/schedstat`, 'utf8').split(' ')[0])
}

async function measureBackgroundTraffic(): Promise<[share: number, perSecond: number]> {
  const before = readResponderCpuNs()
  const [sent = 0, elapsedMs = 0] = await runClient(FAST_PATH_IP, 'noise', '100000', '3')
  return [(readResponderCpuNs() - before) / (elapsedMs * 1e6), sent / (elapsedMs / 1000)]
}

const formatTestIp = (number: number) => `10.0.${number >> 8}.${number & 255}`

/** Returns the median milliseconds to change one claim among 10,000, including the table and socket filter updates. */
function measureUpdateMs(): number {
  fastPath.update(Array.from({ length: 10_000 }, (_, i) => ({ ip: formatTestIp(3 * i), links: 'all' })))
  const times = Array.from({ length: 100 }, (_, i) => {
    const started = performance.now()
    fastPath.update([{ ip: formatTestIp(300 * i + 1), links: 'all' }])
    return performance.now() - started
  })
  return median(times)
}

const unpinned = await compare()
const busy = await runWhileBusy(compare())
const [sent = 0, replied = 0] = await runClient(FAST_PATH_IP, 'rate', '20000', '3')
const [noiseShareOfCore, noisePerSecond] = await measureBackgroundTraffic()
const updateMs = measureUpdateMs()
const [firstCpu = '0', secondCpu = firstCpu] = listAllowedCpus()
const sameCpu = await comparePinned(firstCpu, firstCpu)
const otherCpu = await comparePinned(firstCpu, secondCpu)
const benchResult: ArpBenchResult = {
  unpinned,
  whileBusy: busy,
  sameCpu,
  otherCpu,
  unansweredShare: 1 - replied / sent,
  noiseShareOfCore,
  noisePerSecond,
  updateMs,
}
process.stdout.write(JSON.stringify(benchResult))
control.kill()
fastPath.close()
links.close()
