// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { runScript } from '../lab/failover-sandbox.ts'

await suite('our speaker and routers of others', { concurrency: 3 }, () => {
  for (const kind of ['frr', 'bird', 'gobgp', 'exabgp', 'openbgpd']) {
    test(`bgp-sessions-cases.ts with ${kind}, in a sandbox`, async () => {
      await runScript([join(import.meta.dirname, 'bgp-sessions-cases.ts'), kind])
    })
  }
})
