// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test("layer 2 addresses fail over when a speaker's main thread hangs", async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'event-loop-hang-cases.ts')])
})
