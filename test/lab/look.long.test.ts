// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from './failover-sandbox.ts'

test('L2 probes diagnose two nodes that announce the same address', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'look-rings-cases.ts')])
})
