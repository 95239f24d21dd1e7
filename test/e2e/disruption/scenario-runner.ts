// SPDX-License-Identifier: Apache-2.0
/**
 * Runs all failure scenarios sequentially in a sandbox, and prints the client impact as JSON. It stops at the first
 * scenario that fails, because the remaining state is unknown. Command-line arguments select scenarios by title.
 */
import { getErrorMessage } from '../../../src/lib/errors.ts'
import { StallMonitor } from '../../framework/netns/stall-monitor.ts'
import { FailureFixture } from './failure-fixture.ts'
import type { ScenarioMeasurement } from './results-table.ts'
import { FAILURE_SCENARIOS, type FailureScenario, runScenario } from './scenarios.ts'

export type ScenarioResult = ScenarioMeasurement | Readonly<{ title: string; failure: string }>

async function tryScenario(fixture: FailureFixture, scenario: FailureScenario): Promise<ScenarioResult> {
  const { title } = scenario
  const stalls = await StallMonitor.start(fixture.client)
  const startMs = performance.now()
  try {
    const impact = await runScenario(fixture, scenario).finally(() => stalls.stop())
    return { title, seconds: (performance.now() - startMs) / 1000, impact, conditions: stalls.describe() }
  } catch (error) {
    const logs = fixture.processes.map((component) => component.formatLogTail()).join('\n')
    return { title, failure: `${getErrorMessage(error)}\n${stalls.describe()}\n${logs}` }
  }
}

const filters = process.argv.slice(2)
const fixture = await FailureFixture.create()
const results: ScenarioResult[] = []
for (const scenario of FAILURE_SCENARIOS) {
  if (filters.length > 0 && !filters.some((filter) => scenario.title.includes(filter))) continue
  const latest = await tryScenario(fixture, scenario)
  results.push(latest)
  if ('failure' in latest) break
}
process.stdout.write(JSON.stringify(results), () => process.exit()) // Exiting also ends the sandbox.
