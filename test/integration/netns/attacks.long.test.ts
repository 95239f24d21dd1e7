// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('the BFD mesh resists packet replay by a host without the key', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'attacks-bfd-replay-cases.ts')])
})

test('speakers withstand SYN and UDP floods of the memberlist port', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'attacks-gossip-flood-cases.ts')])
})
