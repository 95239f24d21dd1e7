// SPDX-License-Identifier: Apache-2.0
/** Implements `make bench-fleet` (docs/dev/benchmarks.md). Exits with status 1 if a figure exceeds its bound. */
import { randomInt } from 'node:crypto'
import { loadavg } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { runDemo } from '../../../demo/run-demo.ts'
import { createDemoLogger } from '../../../demo/run-steps.ts'
import { createExpectationError } from '../../framework/netns/poll.ts'
import { describeRun } from '../describe-run.ts'
import type { Measurement } from '../measurement.ts'
import { exceedsThreshold, formatReport } from '../report.ts'
import { PATHS, recordRequests } from './client.ts'
import { buildFigures } from './figures.ts'
import { createFleet, type Fleet, isReported, waitForHealthyFleet } from './fleet.ts'
import { type Fault, SCENARIOS } from './scenarios.ts'

/** Exceeds every bound, and the time after which a wrong decision reaches a client: three checks and the TTL. */
const OBSERVATION_MS = 32_000
/** One TTL. Without a random delay, each fault would hit the timers in the phase in which the fleet became healthy. */
const MAX_DELAY_MS = 10_000
const USAGE = `usage: make bench-fleet BENCH="[SCENARIO...]"
  SCENARIO  ${SCENARIOS.map(({ name }) => name).join(', ')} (default: all)`

const log = createDemoLogger()

function parseOptions(): typeof SCENARIOS | undefined {
  const names = new Set(process.argv.slice(2))
  if (names.size === 0) return SCENARIOS
  const selected = SCENARIOS.filter(({ name }) => names.has(name))
  return selected.length === names.size ? selected : undefined
}

async function measureFault(fleet: Fleet, fault: Fault): Promise<Measurement[]> {
  const samples = await recordRequests(fleet.client, OBSERVATION_MS, () => fault.inject(fleet))
  const figures = PATHS.flatMap((path) => buildFigures(fault, path, samples))
  log(`${fault.name}, load ${loadavg()[0]?.toFixed(1)}\n${formatReport(figures)}`)
  if (await isReported(fleet, fault.evidence)) return figures
  const expected = JSON.stringify(fault.evidence)
  throw createExpectationError(`${fault.name}: status.members lacks ${expected}, so the fault may not have happened.`)
}

async function runBenchmark(directory: string, scenarios: typeof SCENARIOS): Promise<number> {
  const { date, commit, machine } = describeRun(loadavg()[0] ?? 0)
  log(`${date}, ${commit}, on ${machine}`)
  const fleet = await createFleet(directory)
  const figures: Measurement[] = []
  for (const { faults, repair } of scenarios) {
    await waitForHealthyFleet(fleet)
    await sleep(randomInt(MAX_DELAY_MS))
    for (const fault of faults) figures.push(...(await measureFault(fleet, fault)))
    await repair?.(fleet)
  }
  log(`all figures with a bound\n${formatReport(figures.filter(({ threshold }) => threshold !== null))}`)
  return figures.some(exceedsThreshold) ? 1 : 0
}

await runDemo({ script: import.meta.filename, usage: USAGE, parseOptions, run: runBenchmark })
