// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from './failover-sandbox.ts'

test('the BFD mesh resists packet replay by a host without the key', async () => {
  await runScript([join(import.meta.dirname, 'attacks-watch-cases.ts')])
})

test('speakers withstand SYN and UDP floods of the memberlist port', async () => {
  await runScript([join(import.meta.dirname, 'attacks-further-cases.ts')])
})
