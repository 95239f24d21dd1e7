// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('speakers send replies through the gateway of a pool on an interface without an address', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'return-path-speaker-cases.ts')])
})
