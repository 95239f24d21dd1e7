// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from './failover-sandbox.ts'

test('speakers coexist with keepalived and fail over when a secondary interface loses carrier', async (context) => {
  const said = await runScript([join(import.meta.dirname, 'beside-cases.ts')])
  for (const figure of said.match(/taken over after .*/g) ?? []) context.diagnostic(figure)
})
