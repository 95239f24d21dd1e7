// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test("the speaker detects another daemon's BGP session in both directions, both IP families and on custom ports", async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'bgp-conflict-cases.ts'), 'all'])
})
