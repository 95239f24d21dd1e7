// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from './failover-sandbox.ts'

test('speakers ask a real link who answers (look-cases.ts, in a sandbox)', async () => {
  await runScript([join(import.meta.dirname, 'look-cases.ts')])
})
