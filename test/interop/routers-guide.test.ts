// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../lab/failover-sandbox.ts'

test('the FRR and BIRD configurations in docs/guides/routers.md behave as documented', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'routers-guide-cases.ts')])
})
