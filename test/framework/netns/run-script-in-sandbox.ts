// SPDX-License-Identifier: Apache-2.0
/**
 * Runs a script in a network sandbox. Usage: `node run-script-in-sandbox.ts SCRIPT [ARGUMENT...]`. The launcher is a
 * separate process, because a sandbox and its files are named after the process that owns them. Test files use
 * enter-sandbox.ts instead.
 */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { removeCgroupsAfterExit } from '../cluster/host-isolation.ts'
import { getRunId } from './run-directory.ts'
import { runInSandbox } from './sandbox.ts'

const DEFAULT_TIMEOUT_MS = 290_000

/**
 * Runs a Node script in a new sandbox and returns its stdout. Throws with the script's output if it fails or times out.
 * The sandbox is destroyed when this process exits.
 */
export async function runScriptInSandbox(command: readonly string[], timeoutMs = DEFAULT_TIMEOUT_MS): Promise<string> {
  const options = { timeout: timeoutMs, maxBuffer: 1 << 26 }
  try {
    const launcher = ['--pdeathsig', 'TERM', process.execPath, import.meta.filename, ...command]
    const { stdout } = await promisify(execFile)('setpriv', launcher, options)
    return stdout
  } catch (error) {
    const output = ['stdout', 'stderr'].map((stream) => String(Reflect.get(Object(error), stream)))
    const failure = Reflect.get(Object(error), 'killed') === true ? `timed out after ${timeoutMs / 1000} s` : 'failed'
    // oxlint-disable-next-line preserve-caught-error -- the cause has all of the output once more
    throw new Error(`${command.join(' ')} ${failure} in its sandbox:\n${output.join('\n')}`)
  }
}

if (import.meta.main) {
  removeCgroupsAfterExit(getRunId())
  process.exitCode = await runInSandbox(process.argv.slice(2))
}
