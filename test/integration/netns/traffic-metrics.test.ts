// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('the traffic metrics count each packet once, and survive changes of the rules', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'traffic-metrics-cases.ts')])
})
