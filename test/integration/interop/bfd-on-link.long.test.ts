// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('the speaker selects single-hop or multihop BFD from the routing table', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'bfd-on-link-cases.ts')])
})
