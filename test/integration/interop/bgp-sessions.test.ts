// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

await suite('BGP interoperability with third-party routers', { concurrency: 3 }, () => {
  for (const kind of ['frr', 'bird', 'gobgp', 'exabgp', 'openbgpd']) {
    test(`the speaker establishes BGP sessions with ${kind} and advertises the expected routes`, async () => {
      await runScriptInSandbox([join(import.meta.dirname, 'bgp-sessions-cases.ts'), kind])
    })
  }
})
