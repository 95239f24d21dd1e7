// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from './failover-sandbox.ts'

test('the program connections, with real packets (connections-cases.ts, in a sandbox)', async () => {
  await runScript([join(import.meta.dirname, 'connections-cases.ts')])
})
