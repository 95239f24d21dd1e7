// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

for (const topic of ['crash', 'network', 'memberlist']) {
  const file = `failover-${topic}-cases.ts`
  test(`layer 2 addresses fail over between real speakers (${file})`, async () => {
    await runScriptInSandbox([join(import.meta.dirname, file)])
  })
}
