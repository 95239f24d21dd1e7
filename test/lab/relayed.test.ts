// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from './failover-sandbox.ts'

test('a closed port between two of three speakers, with real packets (relayed-cases.ts, in a sandbox)', async () => {
  await runScript([join(import.meta.dirname, 'relayed-cases.ts')])
})
