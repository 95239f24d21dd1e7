// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from '../lab/failover-sandbox.ts'

test('routers forward traffic by ECMP and accept multihop, VRF and unnumbered BGP sessions', async () => {
  await runScript([join(import.meta.dirname, 'bgp-paths-cases.ts')])
})
