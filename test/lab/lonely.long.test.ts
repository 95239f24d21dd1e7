// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from './failover-sandbox.ts'

test('speakers resolve a conflict between two members with the same node name', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'namesake-cases.ts')])
})
