// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

await suite('BFD interoperability with third-party routers', { concurrency: 1 }, () => {
  for (const script of ['bfd-profiles-cases.ts', 'bfd-multihop-unnumbered-cases.ts']) {
    test(`BFD profile options and multihop or unnumbered sessions work with FRR and BIRD (${script})`, async () => {
      await runScriptInSandbox([join(import.meta.dirname, script)])
    })
  }
})
