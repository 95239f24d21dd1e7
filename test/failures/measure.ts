// SPDX-License-Identifier: Apache-2.0
/**
 * A part of `make soak`: the scenarios of failures.test.ts, with the API server away for ten minutes. Exit status 1 if
 * clients notice more than is promised. `--record` writes the table of docs/dev/failures-measured.md.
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
