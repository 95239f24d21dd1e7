// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

await suite('BFD interoperability with third-party routers', { concurrency: 1 }, () => {
  for (const kind of ['frr', 'bird']) {
    test(`single-hop BFD sessions with ${kind} detect failures and recover`, async () => {
      await runScriptInSandbox([join(import.meta.dirname, 'bfd-sessions-cases.ts'), kind])
    })
  }
})
