// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from './failover-sandbox.ts'

test('routers choose between two clusters that announce one address by rank, and fail over', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'clusters-cases.ts')])
})
