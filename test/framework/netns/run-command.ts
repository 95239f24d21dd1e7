// SPDX-License-Identifier: Apache-2.0
/** Runs external commands to completion. */
import { spawn } from 'node:child_process'
import { OperationalError } from '../../../src/lib/errors.ts'

/** PATH plus the sbin directories, because Debian installs `ip` and `nft` outside a non-root user's PATH. */
export const SEARCH_PATH = `${process.env['PATH'] ?? ''}:/usr/sbin:/sbin`

/** Runs a command and returns its stdout. Throws an `OperationalError` with its stderr if it fails or is not installed. */
export async function run(command: readonly string[], input = ''): Promise<string> {
  const [executable = '', ...args] = command
  const child = spawn(executable, args, { env: { ...process.env, PATH: SEARCH_PATH } })

  const outputs = { stdout: '', stderr: '' }
  for (const stream of ['stdout', 'stderr'] as const) {
    child[stream].setEncoding('utf8').on('data', (text: string) => {
      outputs[stream] += text
    })
  }
  child.stdin.on('error', () => {}) // Ignore EPIPE: a command that exits early reports the cause on stderr.
  child.stdin.end(input)

  // The promise resolves to the reason of the failure, or to an empty string on success.
  const { promise, resolve } = Promise.withResolvers<string>()
  child.on('error', (error) => resolve(error.message))
  child.on('close', (code, signal) => {
    if (code === 0) resolve('')
    else resolve(outputs.stderr.trim() || `exited with ${signal ?? code}\n${outputs.stdout}`.trim())
  })

  const failure = await promise
  if (failure !== '') throw new OperationalError({ code: 'commandFailed' }, `${command.join(' ')}: ${failure}`)
  return outputs.stdout
}
