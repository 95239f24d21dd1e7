// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('ARP/NDP probes diagnose two nodes that announce the same address', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'l2-probe-split-brain-cases.ts')])
})
