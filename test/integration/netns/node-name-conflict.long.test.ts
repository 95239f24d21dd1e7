// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('speakers resolve a conflict between two members with the same node name', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'node-name-conflict-cases.ts')])
})
