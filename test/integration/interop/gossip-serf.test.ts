// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

// The network cases mostly wait, for about a minute, so the CPU-bound cases run at the same time.
await suite('gossip interoperability with serf (hashicorp/memberlist)', { concurrency: 2 }, () => {
  for (const topic of ['network', 'joining', 'failing']) {
    const file = `gossip-${topic}-cases.ts`
    test(`the memberlist implementation interoperates with serf (${file})`, async () => {
      await runScriptInSandbox([join(import.meta.dirname, file)])
    })
  }
})
