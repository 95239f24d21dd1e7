// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from './failover-sandbox.ts'

test('the layer 2 zones example fails over within and between zones', async (context) => {
  const said = await runScript([join(import.meta.dirname, 'zones-cases.ts')])
  for (const line of said.matchAll(/\S+ answered after \d+ ms/g)) context.diagnostic(line[0])
})
