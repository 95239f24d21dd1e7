// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from '../lab/failover-sandbox.ts'

test('the JSON output of the vtysh shim matches that of FRR', async () => {
  await runScript([join(import.meta.dirname, 'vtysh-cases.ts')])
})
