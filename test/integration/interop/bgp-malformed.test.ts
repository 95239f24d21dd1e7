// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('the speaker handles malformed BGP messages as RFC 4271 and RFC 7606 require', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'bgp-malformed-cases.ts')])
})
