// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from '../lab/failover-sandbox.ts'

test('the speaker does not displace the BGP session of another daemon on the node', async () => {
  await runScript([join(import.meta.dirname, 'bgp-conflict-cases.ts')])
})
