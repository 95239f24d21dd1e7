// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from './failover-sandbox.ts'

test('packets of the watch are sent again by a stranger (attacks-watch-cases.ts, in a sandbox)', async () => {
  await runScript([join(import.meta.dirname, 'attacks-watch-cases.ts')])
})

test('speakers whose port is flooded, with real packets (attacks-further-cases.ts, in a sandbox)', async () => {
  await runScript([join(import.meta.dirname, 'attacks-further-cases.ts')])
})
