// SPDX-License-Identifier: Apache-2.0
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { buildNestedTestRun } from '../../framework/netns/nested-test-run.ts'
import { buildNativeTestTool } from '../../framework/netns/network-namespace.ts'

const MOUNT_PRIVATE_RUN = 'mount -t tmpfs lab /run && mkdir /run/netns && exec "$@"'
const TIMEOUT_MS = 200_000

/**
 * Runs a test file from this directory in new network and mount namespaces, with a private /run in which it can create
 * named network namespaces as hosts. Throws an error with the file's output if a test fails.
 */
export async function runTestsWithHosts(file: string): Promise<void> {
  buildNativeTestTool('test/integration/netns/tap.c')
  const flags = [process.getuid?.() === 0 ? '-nm' : '-Urnm', '--kill-child', '--fork']
  const cases = join(import.meta.dirname, file)
  const { flags: testFlags, env } = buildNestedTestRun()
  const tests = [process.execPath, '--test', ...testFlags, '--test-reporter=spec', '--test-force-exit', cases]
  const options = { env, timeout: TIMEOUT_MS, maxBuffer: 1 << 24 }
  try {
    await promisify(execFile)('unshare', [...flags, 'sh', '-c', MOUNT_PRIVATE_RUN, 'sh', ...tests], options)
  } catch (error) {
    const output = ['stdout', 'stderr'].map((stream) => String(Reflect.get(Object(error), stream)))
    throw new Error(`tests in namespaces failed:\n${output.join('\n')}`, { cause: error })
  }
}
