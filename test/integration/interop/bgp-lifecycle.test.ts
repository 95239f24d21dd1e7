// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('BGP sessions with FRR, BIRD, GoBGP and ExaBGP handle route changes, restarts and shutdowns', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'bgp-lifecycle-cases.ts')])
})
