// SPDX-License-Identifier: Apache-2.0
/** Searches for histories that break an invariant. fast-check draws them, and shrinks one that fails. See README.md. */
import assert from 'node:assert/strict'
import { relative } from 'node:path'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { type FaultEvent, type History, pick, playHistory, type Simulation } from './history.ts'

export type SearchOptions<Setup, Cluster> = Readonly<{
  /** The beginning of the tests' titles. */
  title: string
  /** Absolute path of the test file, for the command that replays a failure. */
  file: string
  simulation: Simulation<Setup, Cluster>
  setups: fc.Arbitrary<Setup>
  /** Typical durations of a fault. The most telling ones are close to a timeout of the system. */
  durationsMs: readonly number[]
  /** The number of seeds that run unless FAULT_SEEDS selects others. */
  defaultSeedCount: number
}>

const SEEDS_PER_TEST = 50
/** The most faults of a short and of a long history. */
const MAX_FAULTS = [3, 10]
const MAX_FAULT_KINDS = 6
/** Gaps between the beginnings of two faults. Most are shorter than a fault, so that faults overlap. */
const MAX_GAPS_MS = [500, 3000, 6000, 12_000]
/** `target` and `variant` are below this number, which every count of choices up to 7 divides. */
const SELECTOR_COUNT = 420
const SHRINK_TIME_LIMIT_MS = 60_000

/**
 * Registers the tests of a search. `FAULT_SEEDS=FIRST-LAST` selects the seeds, each of which draws one history.
 * `FAULT_HISTORY=JSON` plays the given history instead.
 */
export function testRandomHistories<Setup, Cluster>(options: SearchOptions<Setup, Cluster>): void {
  const { title, simulation, defaultSeedCount } = options

  const replayed = process.env['FAULT_HISTORY']
  if (replayed) {
    test(`${title}: the history in FAULT_HISTORY`, () => playHistory(simulation, JSON.parse(replayed)))
    return
  }

  const seeds = parseSeedRange(process.env['FAULT_SEEDS'] || `1-${defaultSeedCount}`)
  for (let first = seeds.first; first <= seeds.last; first += SEEDS_PER_TEST) {
    const last = Math.min(first + SEEDS_PER_TEST - 1, seeds.last)

    test(`${title}: seeds ${first} to ${last}`, async (t) => {
      const byHistory: string[][] = []
      for (let seed = first; seed <= last; seed++) byHistory.push([...(await checkSeed(options, seed))])

      const exceptions = byHistory.flat()
      t.diagnostic(`histories with an exception: ${byHistory.filter(({ length }) => length > 0).length}`)
      for (const [name, uses] of Map.groupBy(exceptions, String)) t.diagnostic(`exception "${name}": ${uses.length}`)
    })
  }
}

function parseSeedRange(text: string): Readonly<{ first: number; last: number }> {
  const match = /^(\d+)(?:-(\d+))?$/.exec(text)
  const first = Number(match?.[1])
  const last = Number(match?.[2] ?? first)

  assert.ok(first <= last, `FAULT_SEEDS is "${text}"; expected one seed, such as 7, or a range, such as 1-500`)
  return { first, last }
}

/**
 * Plays the history of a seed, and returns the exceptions that it has needed. If it fails, throws an error with the
 * shrunk history and the command that replays it.
 */
async function checkSeed<Setup, Cluster>(options: SearchOptions<Setup, Cluster>, seed: number): Promise<Set<string>> {
  const exceptions = new Set<string>()
  const property = fc.property(buildHistoryArbitrary(options), (history) =>
    playHistory(options.simulation, history, exceptions),
  )
  const details = Promise.withResolvers<fc.RunDetails<[History<Setup>]>>()
  await fc.assert(property, {
    seed,
    numRuns: 1,
    // The default plugins would report a failure, which this function does itself.
    noDefaultPlugins: true,
    plugins: [
      // Otherwise fast-check prefers the smallest and the largest values in its first run, which is the only one here.
      fc.unbiased(),
      fc.interruptAfterTimeLimit(SHRINK_TIME_LIMIT_MS, { failOnInterrupt: true }),
      () => ({ onAllRunsComplete: details.resolve }),
    ],
  })

  const result = await details.promise
  if (!result.failed) return exceptions

  const { counterexample, errorInstance: error } = result
  assert.ok(counterexample && error instanceof Error, `seed ${seed} did not end within ${SHRINK_TIME_LIMIT_MS} ms`)

  const file = relative(process.cwd(), options.file)
  const command = `FAULT_HISTORY='${JSON.stringify(counterexample[0])}' npm test -- ${file}`
  throw new Error(`Seed ${seed} fails. Its shrunk history is:\n\n${error.message}\n\nTo replay it, run:\n${command}`, {
    cause: error.cause,
  })
}

function buildHistoryArbitrary<Setup, Cluster>({
  simulation,
  setups,
  durationsMs,
}: SearchOptions<Setup, Cluster>): fc.Arbitrary<History<Setup>> {
  // A shrunk selector or time only changes the history, without making it easier to understand.
  const selectors = fc.noShrink(fc.nat(SELECTOR_COUNT - 1))
  const gaps = fc.oneof(...MAX_GAPS_MS.map((maxMs) => fc.noShrink(fc.nat(maxMs))))
  const durations = fc.oneof(
    ...durationsMs.map((ms) => fc.noShrink(fc.integer({ min: Math.round(ms * 0.9), max: Math.round(ms * 1.1) }))),
  )
  const events = fc.record({
    row: selectors,
    afterMs: gaps,
    durationMs: durations,
    target: selectors,
    variant: selectors,
  })

  // Each history uses only a few kinds of fault, so that it often repeats and combines them (swarm testing).
  const names = Object.keys(simulation.faults)
  const kinds = fc.noShrink(fc.shuffledSubarray(names, { minLength: 2, maxLength: MAX_FAULT_KINDS }))

  // The invariants apply after the last fault, so a long history can hide what its first faults have broken.
  const lists = fc.oneof(...MAX_FAULTS.map((maxLength) => fc.array(events, { minLength: 1, maxLength, size: 'max' })))
  const eventLists = fc
    .tuple(kinds, lists)
    .map(([faults, list]) => list.map(({ row, ...event }): FaultEvent => ({ fault: pick(faults, row), ...event })))

  return fc.record({ events: eventLists, setup: setups, seed: fc.noShrink(fc.nat(9999)) })
}
