// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('speakers coexist with keepalived and fail over when a secondary interface loses carrier', async (context) => {
  const output = await runScriptInSandbox([join(import.meta.dirname, 'multi-interface-cases.ts')])
  for (const measurement of output.match(/taken over after .*/g) ?? []) context.diagnostic(measurement)
})
