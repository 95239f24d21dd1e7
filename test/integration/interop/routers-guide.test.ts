// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('the FRR and BIRD configurations in docs/guides/routers.md behave as documented', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'routers-guide-cases.ts')])
})
