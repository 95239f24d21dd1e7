// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('node health checks determine which speaker announces an address', async () => {
  // The fixture's processes run until the sandbox ends, so the test runner must be forced to exit.
  await runScriptInSandbox(['--test-force-exit', join(import.meta.dirname, 'health-cases.ts')])
})
