// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { buildBundle } from '../../tools/build/bundle.ts'
import { createScratchDirectory } from '../framework/apiserver/scratch-directory.ts'
import { runScriptInSandbox } from '../framework/netns/run-script-in-sandbox.ts'
import type { FailoverRoundsOptions, FailoverRoundsResult } from './failover-worker.ts'

/** Builds the bundle in a private directory that exists until this process exits. Returns the path of its launcher. */
export async function buildTemporaryBundle(): Promise<string> {
  const directory = createScratchDirectory('dist')
  await buildBundle(directory)
  process.env['METALLB_NODE'] = process.execPath // The launcher cannot find the Node.js in node_modules from there.
  return join(directory, 'metallb')
}

/** Runs failover-worker.ts in a new sandbox and returns its results. */
export async function runFailoverRounds(
  options: FailoverRoundsOptions,
  timeoutMs: number,
): Promise<FailoverRoundsResult> {
  const output = await runScriptInSandbox(
    [join(import.meta.dirname, 'failover-worker.ts'), JSON.stringify(options)],
    timeoutMs,
  )
  return JSON.parse(output)
}

/** Returns the failover time of the slowest address in each run. */
export function findSlowestPerRun(runs: readonly (readonly number[])[]): readonly number[] {
  return runs.map((times) => Math.max(...times))
}

/** Formats run times as whole milliseconds, in the order in which they were measured. */
export function formatRunTimes(times: readonly number[]): string {
  return `${times.length} runs: ${times.map((ms) => ms.toFixed(0)).join(', ')} ms`
}
