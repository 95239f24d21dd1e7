// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('routers choose by route preference between two clusters that announce the same address, and fail over', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'multi-cluster-bgp-cases.ts')])
})
