// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { bundle } from '../../tools/bundle.ts'
import { runScript } from '../lab/failover-sandbox.ts'
import type { Rounds, RoundsPlan } from './failover-rounds.ts'

/** Builds the bundle in a private directory that exists until this process exits. Returns the path of its launcher. */
export async function bundledLauncher(): Promise<string> {
  const directory = scratchDirectory('dist')
  await bundle(directory)
  process.env['METALLB_NODE'] = process.execPath // The launcher cannot find the Node.js in node_modules from there.
  return join(directory, 'metallb')
}

/** Runs failover-rounds.ts in a new sandbox and returns its results. */
export async function playRounds(plan: RoundsPlan, timeoutMs: number): Promise<Rounds> {
  const output = await runScript([join(import.meta.dirname, 'failover-rounds.ts'), JSON.stringify(plan)], timeoutMs)
  return JSON.parse(output)
}

/** Returns the failover time of the slowest address in each run. */
export function slowestOf(runs: readonly (readonly number[])[]): readonly number[] {
  return runs.map((times) => Math.max(...times))
}

/** Formats run times as whole milliseconds, in the order in which they were measured. */
export function allOf(times: readonly number[]): string {
  return `${times.length} runs: ${times.map((ms) => ms.toFixed(0)).join(', ')} ms`
}
