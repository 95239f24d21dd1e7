// SPDX-License-Identifier: Apache-2.0
/**
 * Worker process of the failover benchmarks, which runs in a sandbox. Repeatedly kills, freezes or terminates the
 * speaker that owns all addresses. Its argument is a `FailoverRoundsOptions` and it prints a `Rounds`, both as JSON.
 */
import { availableParallelism } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { monotonicMs } from '../framework/netns/arp-claim-log.ts'
import { withCpuLoad } from './cpu-load.ts'
import { FailoverTestbed, OWNER_NODE, sleepAndGetSpan, type TakeoverTimes } from './failover-testbed.ts'

export type FailoverRoundsOptions = Readonly<{
  /** Path of the `metallb` launcher. */
  launcher: string
  crashes?: number
  linkLosses?: number
  sigterms?: number
  /** How long to check for spurious takeovers, first while idle and then under CPU load. */
  idleMs?: number
  busyMs?: number
  /** Command prefix per node that applies resource limits to its speaker. */
  wrapperCommands?: readonly (readonly string[])[]
}>

export type FailoverRoundsResult = Readonly<{
  /** Milliseconds until another node replied, per round and per probed address. */
  crashes: readonly (readonly number[])[]
  linkLosses: readonly (readonly number[])[]
  /** Milliseconds from the first announcement by another node until all addresses were announced, per crash. */
  moves: readonly number[]
  /** Longest time in milliseconds without an ARP reply around each SIGTERM. */
  sigterms: readonly number[]
  /** Number of addresses that other nodes announced while the owner was healthy. */
  takeoversWhileIdle: number
  takeoversUnderLoad: number
  /** Longest time without an ARP reply under CPU load. */
  longestOutageUnderLoadMs: number
}>

async function measureCrash(testbed: FailoverTestbed): Promise<TakeoverTimes> {
  const startedMs = monotonicMs()
  testbed.fixture.speaker(OWNER_NODE).signal('SIGKILL')
  const takeover = await testbed.measureTakeover(startedMs)
  await testbed.restart()
  await testbed.waitUntilStable()
  return takeover
}

async function measureLinkLoss(testbed: FailoverTestbed): Promise<readonly number[]> {
  const startedMs = monotonicMs()
  await testbed.fixture.setLinkState(OWNER_NODE, 'down')
  const { replyMs } = await testbed.measureTakeover(startedMs)
  await testbed.fixture.setLinkState(OWNER_NODE, 'up')
  await testbed.waitUntilStable()
  return replyMs
}

async function measureSigterm(testbed: FailoverTestbed): Promise<number> {
  const startedMs = monotonicMs()
  testbed.fixture.speaker(OWNER_NODE).signal('SIGTERM')
  await testbed.fixture.speaker(OWNER_NODE).waitForExit()
  await sleep(500)
  const longestMs = await testbed.measureLongestOutageMs({ fromMs: startedMs, toMs: monotonicMs() })
  await testbed.restart()
  await testbed.waitUntilStable()
  return longestMs
}

async function repeat<T>(count: number, round: () => Promise<T>): Promise<readonly T[]> {
  const results: T[] = []
  while (results.length < count) results.push(await round())
  return results
}

async function runRounds({
  launcher,
  crashes = 0,
  linkLosses = 0,
  sigterms = 0,
  idleMs = 0,
  busyMs = 0,
  wrapperCommands = [],
}: FailoverRoundsOptions) {
  const testbed = await FailoverTestbed.build(
    launcher,
    wrapperCommands.map((command) => ({ wrapperCommand: command })),
  )
  const idle = await sleepAndGetSpan(idleMs)
  const takeoversWhileIdle = await testbed.countTakeovers(idle.fromMs)
  const busy = await withCpuLoad(busyMs === 0 ? 0 : 2 * availableParallelism(), () => sleepAndGetSpan(busyMs))
  const takeoversUnderLoad = await testbed.countTakeovers(busy.fromMs)
  const longestOutageUnderLoadMs = await testbed.measureLongestOutageMs(busy)
  const crashed = await repeat(crashes, () => measureCrash(testbed))
  const rounds: FailoverRoundsResult = {
    crashes: crashed.map(({ replyMs }) => replyMs),
    moves: crashed.map(({ movedMs }) => movedMs),
    linkLosses: await repeat(linkLosses, () => measureLinkLoss(testbed)),
    sigterms: await repeat(sigterms, () => measureSigterm(testbed)),
    takeoversWhileIdle,
    takeoversUnderLoad,
    longestOutageUnderLoadMs,
  }
  await testbed.close()
  process.stdout.write(JSON.stringify(rounds))
}

await runRounds(JSON.parse(process.argv[2] ?? ''))
