// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('routers forward traffic by ECMP and accept multihop, VRF and unnumbered BGP sessions', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'bgp-forwarding-cases.ts')])
})
