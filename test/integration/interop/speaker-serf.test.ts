// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('a speaker shares a memberlist and the layer 2 election with a serf agent', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'speaker-serf-cases.ts')])
})
