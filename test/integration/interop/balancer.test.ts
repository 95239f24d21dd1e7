// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('HAProxy routes clients to clusters as the fleet controller configures it', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'balancer-cases.ts')])
})
