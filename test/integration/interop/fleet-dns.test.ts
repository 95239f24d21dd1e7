// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('GlobalService hostnames resolve through PowerDNS, unbound, dig and drill', async () => {
  await runScriptInSandbox(['--test-force-exit', join(import.meta.dirname, 'fleet-dns-cases.ts')])
})
