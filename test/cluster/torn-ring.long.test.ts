// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from '../lab/failover-sandbox.ts'

test('speakers avoid a split brain and report the problem when port 7946 is blocked between two of three nodes', async () => {
  await runScript([join(import.meta.dirname, 'torn-ring-cases.ts')])
})
