// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('health checks of one namespace do not affect those of another', async () => {
  await runScriptInSandbox(['--test-force-exit', join(import.meta.dirname, 'health-tenants-cases.ts')])
})
