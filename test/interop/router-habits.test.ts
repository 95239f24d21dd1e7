// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from '../lab/failover-sandbox.ts'

test('routers of many makers, and a node whose address changes (router-habits-cases.ts, in a sandbox)', async () => {
  await runScript([join(import.meta.dirname, 'router-habits-cases.ts')])
})
