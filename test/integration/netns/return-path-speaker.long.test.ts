// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

const CASES = [
  { name: 'on an interface with an address', args: ['addressed'] },
  { name: 'on an interface with an address and a strict rp_filter', args: ['addressed', 'strict'] },
  { name: 'without an address and with a strict rp_filter, and notice its failure', args: ['strict', 'failures'] },
]
for (const { name, args } of CASES) {
  test(`speakers send replies through the gateway of a pool ${name}`, async () => {
    await runScriptInSandbox([join(import.meta.dirname, 'return-path-speaker-cases.ts'), ...args])
  })
}
