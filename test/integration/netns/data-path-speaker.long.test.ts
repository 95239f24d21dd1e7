// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('speakers report a node that blocks the Services that it announces, on Layer 2 and with BGP', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'data-path-speaker-cases.ts')])
})
