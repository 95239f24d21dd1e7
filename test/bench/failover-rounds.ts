// SPDX-License-Identifier: Apache-2.0
/**
 * Worker process of the failover benchmarks, which runs in a sandbox. Repeatedly kills, freezes or terminates the
 * speaker that owns all addresses. Its argument is a `RoundsPlan` and it prints a `Rounds`, both as JSON.
 */
import { availableParallelism } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { monotonicMs } from '../../lab/failover-record.ts'
import { freeze } from '../lab/wire-namespace.ts'
import { occupied } from './failover-busy.ts'
import { OWNER, passed, Stage, type TakenOver } from './failover-stage.ts'

export type RoundsPlan = Readonly<{
  /** Path of the `metallb` launcher. */
  launcher: string
  crashes?: number
  hangs?: number
  terms?: number
  /** How long to check for spurious takeovers, first while idle and then under CPU load. */
  restMs?: number
  busyMs?: number
  /** Command prefix per node that applies resource limits to its speaker. */
  within?: readonly (readonly string[])[]
}>

export type Rounds = Readonly<{
  /** Milliseconds until another node replied, per round and per probed address. */
  crashes: readonly (readonly number[])[]
  hangs: readonly (readonly number[])[]
  /** Milliseconds from the first announcement by another node until all addresses were announced, per crash. */
  moves: readonly number[]
  /** Longest time in milliseconds without an ARP reply around each SIGTERM. */
  terms: readonly number[]
  /** Number of addresses that other nodes announced while the owner was healthy. */
  usurpedAtRest: number
  usurpedBesideBusy: number
  /** Longest time without an ARP reply under CPU load. */
  silenceBesideBusyMs: number
}>

async function crash(stage: Stage): Promise<TakenOver> {
  const startedMs = monotonicMs()
  stage.scene.speaker(OWNER).signal('SIGKILL')
  const taken = await stage.takenOver(startedMs)
  await stage.restart()
  await stage.settled()
  return taken
}

async function hang(stage: Stage): Promise<readonly number[]> {
  const startedMs = monotonicMs()
  await freeze(stage.scene.speaker(OWNER).pid)
  const { answeredMs } = await stage.takenOver(startedMs)
  stage.scene.speaker(OWNER).signal('SIGCONT')
  await stage.settled()
  return answeredMs
}

async function term(stage: Stage): Promise<number> {
  const startedMs = monotonicMs()
  stage.scene.speaker(OWNER).signal('SIGTERM')
  await stage.scene.speaker(OWNER).ended()
  await sleep(500)
  const longestMs = await stage.longestSilenceMs({ fromMs: startedMs, toMs: monotonicMs() })
  await stage.restart()
  await stage.settled()
  return longestMs
}

async function times<T>(count: number, round: () => Promise<T>): Promise<readonly T[]> {
  const results: T[] = []
  while (results.length < count) results.push(await round())
  return results
}

async function play({ launcher, crashes = 0, hangs = 0, terms = 0, restMs = 0, busyMs = 0, within = [] }: RoundsPlan) {
  const stage = await Stage.build(
    launcher,
    within.map((command) => ({ within: command })),
  )
  const rest = await passed(restMs)
  const usurpedAtRest = await stage.usurped(rest.fromMs)
  const busy = await occupied(busyMs === 0 ? 0 : 2 * availableParallelism(), () => passed(busyMs))
  const usurpedBesideBusy = await stage.usurped(busy.fromMs)
  const silenceBesideBusyMs = await stage.longestSilenceMs(busy)
  const crashed = await times(crashes, () => crash(stage))
  const rounds: Rounds = {
    crashes: crashed.map(({ answeredMs }) => answeredMs),
    moves: crashed.map(({ movedMs }) => movedMs),
    hangs: await times(hangs, () => hang(stage)),
    terms: await times(terms, () => term(stage)),
    usurpedAtRest,
    usurpedBesideBusy,
    silenceBesideBusyMs,
  }
  await stage.close()
  process.stdout.write(JSON.stringify(rounds))
}

await play(JSON.parse(process.argv[2] ?? ''))
