// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('announced addresses answer ping', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'ping-cases.ts')])
})
