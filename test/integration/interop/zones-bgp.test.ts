// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('the BGP zones example fails over between zones with real FRR routers', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'zones-bgp-cases.ts')])
})
