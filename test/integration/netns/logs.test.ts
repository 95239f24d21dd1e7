// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('the documented commands trace one address through the controller and speaker logs', async () => {
  await runScriptInSandbox(['--test-force-exit', join(import.meta.dirname, 'logs-cases.ts')])
})
