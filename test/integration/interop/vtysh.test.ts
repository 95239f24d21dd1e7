// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('the JSON output of the vtysh shim matches that of FRR', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'vtysh-cases.ts')])
})
