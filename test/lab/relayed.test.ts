// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from './failover-sandbox.ts'

test('speakers tolerate a blocked gossip port between two of three nodes', async () => {
  await runScript([join(import.meta.dirname, 'relayed-cases.ts')])
})
