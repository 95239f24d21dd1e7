// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('a drained node hands over its addresses without losing a request', async (context) => {
  const output = await runScriptInSandbox(['--test-force-exit', join(import.meta.dirname, 'drain-cases.ts')])
  for (const line of output.matchAll(/\d+ requests, .*/g)) context.diagnostic(line[0])
})
