// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('the nftables agent copes with firewalls, floods and malformed input', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'conn-forwarding-stress-cases.ts')])
})

test('speakers forward established connections between nodes that have two networks', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'conn-forwarding-speaker-cases.ts')])
})

for (const role of ['transit', 'asymmetric']) {
  test(`speakers forward established connections over a network interface whose forwarding role is ${role}`, async () => {
    await runScriptInSandbox([join(import.meta.dirname, 'conn-forwarding-speaker-cases.ts'), role])
  })
}

test('connection forwarding rejects forged packets', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'conn-forwarding-attack-cases.ts')])
})
