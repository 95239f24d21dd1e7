// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from './failover-sandbox.ts'

for (const what of ['crash', 'network', 'ring']) {
  const file = `failover-${what}-cases.ts`
  test(`layer 2 addresses fail over between real speakers (${file})`, async () => {
    await runScript([join(import.meta.dirname, file)])
  })
}
