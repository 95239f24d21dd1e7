// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `make bench`. Runs every *.bench.ts in this directory and exits with status 1 if a measurement exceeds its
 * threshold. `--tolerance 2` allows twice the threshold, `--brief` shortens the measurements, and `--record` adds the
 * run to docs/dev/benchmarks.md. Positional arguments select benchmarks by name, and `--folder` selects another
 * directory under test/.
 */
import { execFileSync, fork } from 'node:child_process'
import { existsSync, globSync, readFileSync, writeFileSync } from 'node:fs'
import { cpus, loadavg, release } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { measuring } from './extent.ts'
import type { Figure } from './figure.ts'
import { bestOf, isBeyond, isWorthAnotherRun, report, withRun } from './report.ts'

const ROOT = join(import.meta.dirname, '../..')
const RUNS = 3
const PAGE = join(ROOT, 'docs/dev/benchmarks.md')

const { values: flags, positionals: names } = parseArgs({
  options: {
    tolerance: { type: 'string', default: '1' },
    brief: { type: 'boolean', default: false },
    record: { type: 'boolean', default: false },
    folder: { type: 'string', default: 'bench' },
  },
  allowPositionals: true,
})

const FOLDER = join(ROOT, 'test', flags.folder)

async function measure(file: string): Promise<readonly Figure[]> {
  const env = measuring(flags.record ? 'record' : flags.brief ? 'test' : 'bench')
  const child = fork(join(import.meta.dirname, 'child.ts'), [join(FOLDER, file)], { env })
  return await new Promise((resolve, reject) => {
    let figures: readonly Figure[] | undefined
    child.on('message', (message: readonly Figure[]) => (figures = message))
    child.on('exit', (code) => {
      if (figures !== undefined && code === 0) resolve(figures)
      else reject(new Error(`${file} exited with status ${code} and ${figures ? 'figures' : 'no figures'}`))
    })
  })
}

/** Describes the machine type and its load, for comparing runs. The result does not identify the machine. */
function machine(load: number): string {
  const model = cpus()[0]?.model.trim() ?? 'unknown processor'
  const linux = `Linux ${release().split('.').slice(0, 2).join('.')}`
  return `${cpus().length} × ${model}, ${linux}, Node ${process.versions.node}; load ${load.toFixed(1)} when it began.`
}

/**
 * Runs a benchmark, and repeats it up to two times while a measurement exceeds its threshold. Other load on the machine
 * can only increase a time, so each measurement is the best of its runs, as its note states. Measurements with a
 * threshold of 0 are the exception: they never cause a repeat, and the worst value is kept.
 */
async function measureFairly(file: string, allowed: number): Promise<readonly Figure[]> {
  let best = await measure(file)
  for (let runs = 2; runs <= RUNS; runs++) {
    const beyond = best.filter((figure) => isWorthAnotherRun(figure, allowed))
    if (beyond.length === 0) break
    process.stderr.write(`${file}, repeating for:\n${report(beyond, allowed)}`)
    best = bestOf(best, await measure(file), runs)
  }
  return best
}

function git(...args: readonly string[]): string {
  return execFileSync('git', args, { cwd: ROOT, encoding: 'utf8' }).trim()
}

function record(figures: readonly Figure[]): void {
  const commit =
    git('rev-parse', '--short', 'HEAD') + (git('status', '--porcelain', 'src') === '' ? '' : ' with changes')
  const page = existsSync(PAGE) ? readFileSync(PAGE, 'utf8') : ''
  const date = new Date().toISOString().slice(0, 10)
  writeFileSync(PAGE, withRun(page, { date, commit, machine: machine(busy), figures }))
}

const busy = loadavg()[0] ?? 0
const tolerance = Number(flags.tolerance)
const figures: Figure[] = []
for (const file of globSync('*.bench.ts', { cwd: FOLDER }).toSorted()) {
  if (names.length === 0 || names.includes(file.replace('.bench.ts', '')))
    figures.push(...(await measureFairly(file, tolerance)))
}
process.stdout.write(report(figures, tolerance))
if (figures.length === 0 || figures.some((figure) => isBeyond(figure, tolerance))) process.exitCode = 1
if (flags.record) record(figures)
