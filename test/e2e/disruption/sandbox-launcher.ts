// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { buildNativePrograms } from '../../framework/netns/network-namespace.ts'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'
import type { ScenarioMeasurement } from './results-table.ts'
import type { ScenarioResult } from './scenario-runner.ts'

export const RESULTS_DOC_PATH = join(import.meta.dirname, '../../../docs/dev/benchmarks.md')

/**
 * Runs the failure scenarios in a sandbox and returns their measurements. `apiOutageSeconds` is the duration of the API
 * server outage, and `filters` select scenarios by title (default: all). Throws if a scenario fails.
 */
export async function measureFailureScenarios(
  apiOutageSeconds: number,
  filters: readonly string[] = [],
): Promise<readonly ScenarioMeasurement[]> {
  buildNativePrograms()
  process.env['FAILURES_AWAY_SECONDS'] = String(apiOutageSeconds)
  const output = await runScriptInSandbox(
    [join(import.meta.dirname, 'scenario-runner.ts'), ...filters],
    (apiOutageSeconds + 400) * 1000,
  )
  const results: readonly ScenarioResult[] = JSON.parse(output)
  return results.map((item) => {
    if ('failure' in item) throw new Error(`${item.title}: ${item.failure}`)
    return item
  })
}
