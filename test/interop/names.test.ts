// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../lab/failover-sandbox.ts'

test('GlobalService hostnames resolve through PowerDNS, unbound, dig and drill', async () => {
  await runScriptInSandbox(['--test-force-exit', join(import.meta.dirname, 'names-cases.ts')])
})
