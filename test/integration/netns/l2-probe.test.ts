// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('ARP/NDP probes on a real link identify which host replies for each address', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'l2-probe-cases.ts')])
})
