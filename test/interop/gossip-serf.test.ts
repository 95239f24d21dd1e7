// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { runScript } from '../lab/failover-sandbox.ts'

// The network cases mostly wait, for about a minute, so the CPU-bound cases run at the same time.
await suite('gossip interoperability with serf (hashicorp/memberlist)', { concurrency: 2 }, () => {
  for (const what of ['network', 'joining', 'failing']) {
    const file = `gossip-${what}-cases.ts`
    test(`the memberlist implementation interoperates with serf (${file})`, async () => {
      await runScript([join(import.meta.dirname, file)])
    })
  }
})
