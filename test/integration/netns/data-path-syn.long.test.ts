// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('SYN probes with real packets tell a working data path from a blocked one, and open no connection', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'data-path-syn-cases.ts')])
})
