// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('the speaker peers with emulated routers of many vendors and survives a node address change', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'router-quirks-cases.ts')])
})
