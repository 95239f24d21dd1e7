// SPDX-License-Identifier: Apache-2.0
import { execFileSync } from 'node:child_process'
import { cpus, release } from 'node:os'
import { join } from 'node:path'
import type { BenchRun } from './report.ts'

const ROOT = join(import.meta.dirname, '../..')

/** Returns the date, the commit and the machine of a run that began at the load average `initialLoad`. */
export function describeRun(initialLoad: number): Omit<BenchRun, 'measurements'> {
  const commit =
    runGit('rev-parse', '--short', 'HEAD') + (runGit('status', '--porcelain', 'src') === '' ? '' : ' with changes')
  return { date: new Date().toISOString().slice(0, 10), commit, machine: describeMachine(initialLoad) }
}

/** Describes the machine type and its load, for comparing runs. The result does not identify the machine. */
function describeMachine(load: number): string {
  const model = cpus()[0]?.model.trim() ?? 'unknown processor'
  const linux = `Linux ${release().split('.').slice(0, 2).join('.')}`
  return `${cpus().length} × ${model}, ${linux}, Node ${process.versions.node}; load ${load.toFixed(1)} when it began.`
}

function runGit(...args: readonly string[]): string {
  return execFileSync('git', args, { cwd: ROOT, encoding: 'utf8' }).trim()
}
