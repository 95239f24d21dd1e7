// SPDX-License-Identifier: Apache-2.0
/**
 * Defines and plays histories. A history is the setup of a simulated cluster and a list of faults, which may overlap.
 * It is plain data, and determines the run completely. See README.md.
 */
import assert from 'node:assert/strict'
import { sleep } from '../../../src/lib/clock.ts'
import { SimClock } from '../../framework/fake/clock.ts'

/** One occurrence of a fault. */
export type FaultEvent = Readonly<{
  /** The name of a row in the table of faults. */
  fault: string
  /** Time since the previous fault began. */
  afterMs: number
  durationMs: number
  /** Selects what the fault hits, such as a node. See `pick`. */
  target: number
  /** Selects among the fault's other choices, such as a rate of packet loss. See `pick`. */
  variant: number
}>

export type History<Setup> = Readonly<{
  /** Seeds the jitter of the timers and the packet loss. */
  seed: number
  setup: Setup
  events: readonly FaultEvent[]
}>

/** Begins a fault, and resolves when it has ended in simulated time. It does nothing if it cannot apply now. */
export type Fault<Cluster> = (cluster: Cluster, event: FaultEvent) => Promise<void>

/** What `playHistory` provides to a cluster. */
export type HistoryContext = Readonly<{
  clock: SimClock
  seed: number
  /** Adds a sentence, such as "node1 loses power", to the journal that a failure prints. */
  note(sentence: string): void
  /** Records that an invariant is relaxed for this history. README.md explains each exception under its name. */
  recordException(name: string): void
}>

/** One kind of simulated cluster, with its faults and invariants. */
export type Simulation<Setup, Cluster> = Readonly<{
  describeSetup(setup: Setup): string
  /** Resolves when the cluster is running and healthy. */
  start(setup: Setup, context: HistoryContext): Promise<Cluster>
  faults: Readonly<Record<string, Fault<Cluster>>>
  /** Watches the cluster after the last fault has ended. Throws an AssertionError if an invariant does not hold. */
  checkInvariants(cluster: Cluster, context: HistoryContext): Promise<void>
}>

/** A fault that lasts longer than this is stuck, for example on a speaker that never finishes its shutdown. */
const ALL_FAULTS_TIMEOUT_MS = 3_600_000

// Speakers measure their time slices in real time. On a busy machine, they would interleave differently, and a history
// would not replay exactly.
performance.now = () => 0

/** Returns the choice that the `target` or `variant` of an event selects. */
export function pick<Choice>(choices: readonly Choice[], selector: number): Choice {
  const choice = choices[selector % choices.length]
  assert.ok(choice !== undefined, 'there must be at least one choice')
  return choice
}

/**
 * Plays a history, and adds the names of the exceptions that it needs to `exceptions`. If an invariant does not hold, it
 * throws an error that tells the history in plain words.
 */
export async function playHistory<Setup, Cluster>(
  simulation: Simulation<Setup, Cluster>,
  { seed, setup, events }: History<Setup>,
  exceptions = new Set<string>(),
): Promise<void> {
  const clock = new SimClock()
  const journal = [simulation.describeSetup(setup)]
  const note = (sentence: string): void => {
    const seconds = (clock.monotonicMs() / 1000).toFixed(1)
    journal.push(`${seconds.padStart(7)} s  ${sentence}`)
  }
  const context = { clock, seed, note, recordException: (name: string) => void exceptions.add(name) }

  try {
    const cluster = await simulation.start(setup, context)

    await playFaults(simulation, cluster, { clock, events })
    note('all faults have ended')

    await simulation.checkInvariants(cluster, context)
  } catch (cause) {
    note(`FAILED: ${cause instanceof Error ? cause.message : String(cause)}`)
    throw new Error(journal.join('\n'), { cause })
  }
}

/** Begins each fault at its time, and advances the clock until all have ended. */
async function playFaults<Setup, Cluster>(
  { faults }: Simulation<Setup, Cluster>,
  cluster: Cluster,
  { clock, events }: Readonly<{ clock: SimClock; events: readonly FaultEvent[] }>,
): Promise<void> {
  const running: Promise<void>[] = []
  let beginMs = 0
  for (const event of events) {
    const fault = faults[event.fault]
    assert.ok(fault, `the table of faults has no row "${event.fault}"`)

    beginMs += event.afterMs
    running.push(sleep(clock, beginMs).then(() => fault(cluster, event)))
  }

  let isOver = false
  const markOver = () => {
    isOver = true
  }
  const allFaults = Promise.all(running)
  allFaults.then(markOver, markOver)

  assert.ok(await clock.runUntil(() => isOver, ALL_FAULTS_TIMEOUT_MS), 'a fault did not end')
  await allFaults
}
