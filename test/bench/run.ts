// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `make bench`. Runs every *.bench.ts in this directory and exits with status 1 if a measurement exceeds its
 * threshold or a benchmark crashes. `--brief` shortens the measurements, and `--record` updates
 * docs/dev/benchmarks.md and its CSV file. Positional arguments select benchmarks by name, and `--folder` selects another
 * directory under test/. `--rows` selects figures by a regular expression, in a benchmark that can measure them
 * separately. `--once` reports a miss without repeating the measurement.
 */
import { fork } from 'node:child_process'
import { globSync, readFileSync, writeFileSync } from 'node:fs'
import { loadavg } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { buildBenchEnv } from './bench-scale.ts'
import { describeRun } from './describe-run.ts'
import type { Measurement } from './measurement.ts'
import {
  exceedsThreshold,
  formatReport,
  mergeRuns,
  shouldRerun,
  updateResultsCsv,
  updateResultsPage,
} from './report.ts'

const ROOT = join(import.meta.dirname, '../..')
const RESULTS_PAGE = join(ROOT, 'docs/dev/benchmarks.md')
const RESULTS_CSV = join(ROOT, 'docs/dev/benchmarks.csv')

const { values: flags, positionals: names } = parseArgs({
  options: {
    brief: { type: 'boolean', default: false },
    record: { type: 'boolean', default: false },
    once: { type: 'boolean', default: false },
    rows: { type: 'string' },
    folder: { type: 'string', default: 'bench' },
    // A program that runs the command in its arguments. Each run of a benchmark goes through it.
    wrapper: { type: 'string' },
  },
  allowPositionals: true,
})

const FOLDER = join(ROOT, 'test', flags.folder)

async function measure(file: string, rows = flags.rows): Promise<readonly Measurement[]> {
  const env = buildBenchEnv(flags.record ? 'record' : flags.brief ? 'test' : 'bench', rows)
  const launch = flags.wrapper === undefined ? {} : { execPath: flags.wrapper, execArgv: [process.execPath] }
  // JSON, the default serialization, would turn the NaN of a failed measurement into null.
  const options = { env, serialization: 'advanced', ...launch } as const
  const child = fork(join(import.meta.dirname, 'bench-subprocess.ts'), [join(FOLDER, file)], options)

  return await new Promise((resolve, reject) => {
    let measurements: readonly Measurement[] | undefined
    child.on('message', (message: readonly Measurement[]) => (measurements = message))
    child.on('exit', (code, signal) => {
      if (measurements !== undefined && code === 0) {
        resolve(measurements)
        return
      }

      const cause = signal ?? `status ${code}`
      const when = measurements === undefined ? 'before' : 'after'
      reject(new Error(`${file} failed with ${cause} ${when} it reported its figures`))
    })
  })
}

/** Runs a benchmark. After a miss that other load could have caused, it merges three runs. */
async function measureWithRetries(file: string): Promise<readonly Measurement[]> {
  const first = await measure(file)
  const missed = first.filter(shouldRerun)
  if (missed.length === 0 || flags.once) return first

  process.stderr.write(`${file}, running twice more for:\n${formatReport(missed)}`)
  const rows = missed.map(({ name }) => `^${RegExp.escape(name)}$`).join('|')
  try {
    return mergeRuns([first, await measure(file, rows), await measure(file, rows)])
  } catch (error) {
    // These figures are not returned, because only the median of three runs may be recorded after a miss.
    process.stdout.write(`${file}, first run only:\n${formatReport(first)}`)
    throw error
  }
}

function record(name: string, measurements: readonly Measurement[]): void {
  const command = `make ${flags.folder.replace('/', '-')} BENCH=${name}`
  const run = { ...describeRun(initialLoad), measurements }

  writeFileSync(RESULTS_CSV, updateResultsCsv(readFileSync(RESULTS_CSV, 'utf8'), run, command))
  writeFileSync(RESULTS_PAGE, updateResultsPage(readFileSync(RESULTS_PAGE, 'utf8'), measurements))
}

const initialLoad = loadavg()[0] ?? 0
const measurements: Measurement[] = []
const crashes: string[] = []
for (const file of globSync('*.bench.ts', { cwd: FOLDER }).toSorted()) {
  const name = file.replace('.bench.ts', '')
  if (names.length > 0 && !names.includes(name)) continue

  try {
    const figures = await measureWithRetries(file)
    measurements.push(...figures)
    if (flags.record) record(name, figures)
  } catch (error) {
    crashes.push(error instanceof Error ? error.message : String(error))
  }
}

process.stdout.write(formatReport(measurements))
for (const crash of crashes) process.stderr.write(`✖ ${crash}\n`)
if (crashes.length > 0 || measurements.length === 0 || measurements.some(exceedsThreshold)) process.exitCode = 1
