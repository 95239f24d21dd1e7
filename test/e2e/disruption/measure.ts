// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the scenarios of failures.test.ts with a ten-minute API server outage, as part of `make soak`. It exits with
 * status 1 if the client impact exceeds a documented limit. `--record` writes the table in
 * docs/dev/benchmarks.md.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { findLimitViolations, formatTableRows, replaceResultsTable } from './results-table.ts'
import { measureFailureScenarios, RESULTS_DOC_PATH } from './sandbox-launcher.ts'
import { FAILURE_SCENARIOS } from './scenarios.ts'

const API_OUTAGE_SECONDS = 600

const all = await measureFailureScenarios(API_OUTAGE_SECONDS)
const rows = formatTableRows(FAILURE_SCENARIOS, all)
const violations = findLimitViolations(FAILURE_SCENARIOS, all)
process.stdout.write(`${[...rows, ...violations].join('\n')}\n`)
if (violations.length > 0) process.exitCode = 1
if (process.argv.includes('--record')) {
  writeFileSync(RESULTS_DOC_PATH, replaceResultsTable(readFileSync(RESULTS_DOC_PATH, 'utf8'), rows))
}
