// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('routers choose between two clusters that announce one address by rank, and fail over', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'multi-cluster-bgp-cases.ts')])
})
