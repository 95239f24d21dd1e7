// SPDX-License-Identifier: Apache-2.0
/**
 * Moves the test file that imports this module into a sandbox (sandbox.ts). It must be the file's first import: it
 * replaces the process before any other module is evaluated, so no fixture runs on the host's network. The file then
 * starts again in the sandbox, with the same Node flags and stdout, and reports to the test runner as any other file.
 *
 * The sandbox has no network access. sandbox-requirements.ts lists what is built before it is entered.
 */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { SEARCH_PATH } from './run-command.ts'
import { getSandboxDirectory, initSandbox } from './sandbox.ts'

const [, testFile = ''] = process.argv

if (getSandboxDirectory() === undefined) {
  if (process.execve === undefined || process.execArgv.includes('--test')) {
    throw new Error('a test in a sandbox needs Linux and a process of its own; run it without --test-isolation=none')
  }

  const launcher = join(import.meta.dirname, 'run-test-in-sandbox.ts')
  const command = [process.execPath, launcher, testFile, ...process.execArgv]
  process.execve(process.execPath, command, { ...process.env, PATH: SEARCH_PATH })
}

initSandbox()
process.channel?.unref() // The IPC channel to the launcher must not keep this process alive.

// --test-force-exit ends the process when the tests declared so far have finished. Tests that are declared after a
// top-level await would then be lost silently.
let isEvaluated = false
const markEvaluated = () => {
  isEvaluated = true
}
import(pathToFileURL(testFile).href).then(markEvaluated, markEvaluated)

process.on('exit', (code) => {
  if (isEvaluated || code !== 0) return

  process.stderr.write(`${testFile} ended during a top-level await; move each one before the first test\n`)
  process.exitCode = 1
})
