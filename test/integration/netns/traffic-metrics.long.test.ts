// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('the nftables agent reads traffic counters without memory errors', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'traffic-metrics-cases.ts'), 'sanitized'])
})
