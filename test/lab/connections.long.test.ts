// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from './failover-sandbox.ts'

test('the program connections, beside firewalls, floods and liars (connections-hard-cases.ts, in a sandbox)', async () => {
  await runScript([join(import.meta.dirname, 'connections-hard-cases.ts')])
})

test('connection forwarding with real speakers on two networks (connections-speaker-cases.ts, in a sandbox)', async () => {
  await runScript([join(import.meta.dirname, 'connections-speaker-cases.ts')])
})

for (const role of ['transit', 'asymmetric']) {
  test(`connection forwarding with real speakers and the interface role ${role} (connections-speaker-cases.ts)`, async () => {
    await runScript([join(import.meta.dirname, 'connections-speaker-cases.ts'), role])
  })
}

test('connection forwarding against forged packets (connections-attack-cases.ts, in a sandbox)', async () => {
  await runScript([join(import.meta.dirname, 'connections-attack-cases.ts')])
})
