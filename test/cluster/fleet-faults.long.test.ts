// SPDX-License-Identifier: Apache-2.0
/** Three clusters with routers, DNS servers and balancers: one lacks a GlobalService, and one is cut off and fails. */
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from '../lab/failover-sandbox.ts'

test('faults of three clusters (fleet-faults-cases.ts, in a sandbox)', async () => {
  await runScript([join(import.meta.dirname, 'fleet-faults-cases.ts')])
})
