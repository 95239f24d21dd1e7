// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the scenarios of failures.test.ts with a ten-minute API server outage, as part of `make soak`. It exits with
 * status 1 if the client impact exceeds a documented limit. `--record` writes the table in
 * docs/dev/failures-measured.md.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { availableParallelism, loadavg } from 'node:os'
import { broken, tableRows, withTable } from './page.ts'
import { measured, PAGE } from './run.ts'
import { SCENARIOS } from './scenarios.ts'

const AWAY_S = 600

const load = (loadavg()[0] ?? 0).toFixed(0)
const all = await measured(AWAY_S)
const rows = tableRows(SCENARIOS, all)
const complaints = broken(SCENARIOS, all)
process.stdout.write(`${[...rows, ...complaints].join('\n')}\n`)
if (complaints.length > 0) process.exitCode = 1
if (process.argv.includes('--record')) {
  const date = new Date().toISOString().slice(0, 10)
  const head = `Measured on ${date}, on ${availableParallelism()} processors with a load of ${load}.`
  writeFileSync(PAGE, withTable(readFileSync(PAGE, 'utf8'), head, rows))
}
