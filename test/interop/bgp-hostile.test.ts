// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from '../lab/failover-sandbox.ts'

test('the speaker handles malformed BGP messages as RFC 4271 and RFC 7606 require', async () => {
  await runScript([join(import.meta.dirname, 'bgp-hostile-cases.ts')])
})
