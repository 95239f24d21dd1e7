// SPDX-License-Identifier: Apache-2.0
/** Two data centres with `strict: true`, and a third API server: routers, DNS servers and balancers never lead to both. */
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from '../lab/failover-sandbox.ts'

test('at most one data centre serves (fleet-strict-cases.ts, in a sandbox)', async () => {
  await runScript([join(import.meta.dirname, 'fleet-strict-cases.ts')])
})
