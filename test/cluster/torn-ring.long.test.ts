// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from '../lab/failover-sandbox.ts'

test('port 7946 is closed between two of three nodes (torn-ring-cases.ts, in a sandbox)', async () => {
  await runScript([join(import.meta.dirname, 'torn-ring-cases.ts')])
})
