// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from './failover-sandbox.ts'

test('speakers resolve a conflict between two members with the same node name', async () => {
  await runScript([join(import.meta.dirname, 'namesake-cases.ts')])
})
