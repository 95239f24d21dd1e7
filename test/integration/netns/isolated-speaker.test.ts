// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('a speaker that cannot reach its peers avoids a split brain', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'isolated-speaker-cases.ts')])
})
