// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from '../lab/failover-sandbox.ts'

test('the FRR and BIRD configurations in docs/guides/routers.md behave as documented', async () => {
  await runScript([join(import.meta.dirname, 'routers-guide-cases.ts')])
})
