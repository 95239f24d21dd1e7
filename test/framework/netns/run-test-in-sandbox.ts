// SPDX-License-Identifier: Apache-2.0
/**
 * Prepares what a test file needs, and runs it in a sandbox. enter-sandbox.ts starts this launcher with the arguments
 * `FILE [NODE_FLAG...]`.
 */
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { runAfterExit } from '../apiserver/cleanup-after-exit.ts'
import { removeCgroupsAfterExit } from '../cluster/host-isolation.ts'
import { buildNativePrograms } from './network-namespace.ts'
import { getRunId } from './run-directory.ts'
import { runInSandbox } from './sandbox.ts'
import { findSandboxRequirements } from './sandbox-requirements.ts'

async function runTestFile(testFile: string, flags: readonly string[]): Promise<number> {
  const requirements = findSandboxRequirements(testFile)
  buildNativePrograms()
  for (const { prepare } of requirements) await prepare?.()

  const runId = getRunId()
  removeCgroupsAfterExit(runId)
  runAfterExit('rm -rf "$1"', join(tmpdir(), runId))
  const wrapper = requirements.flatMap((requirement) => requirement.wrapper ?? [])
  // The processes of a fixture run until the sandbox ends, so they would keep the test process alive.
  return await runInSandbox(['--test-force-exit', ...flags, testFile], wrapper)
}

try {
  process.exitCode = await runTestFile(process.argv[2] ?? '', process.argv.slice(3))
} catch (error) {
  process.stderr.write(`cannot start the test: ${error instanceof Error ? error.message : String(error)}\n`)
  process.exitCode = 1
}
