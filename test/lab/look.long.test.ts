// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from './failover-sandbox.ts'

test('what speakers hear of other nodes (look-rings-cases.ts, in a sandbox)', async () => {
  await runScript([join(import.meta.dirname, 'look-rings-cases.ts')])
})
