// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from '../lab/failover-sandbox.ts'

test('session conflicts in both directions and families, and on other ports (bgp-conflict-cases.ts)', async () => {
  await runScript([join(import.meta.dirname, 'bgp-conflict-cases.ts'), 'all'])
})
