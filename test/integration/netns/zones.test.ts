// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('the layer 2 zones example fails over within and between zones', async (context) => {
  const output = await runScriptInSandbox([join(import.meta.dirname, 'zones-cases.ts')])
  for (const line of output.matchAll(/\S+ answered after \d+ ms/g)) context.diagnostic(line[0])
})
