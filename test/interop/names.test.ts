// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from '../lab/failover-sandbox.ts'

test('GlobalService hostnames resolve through PowerDNS, unbound, dig and drill', async () => {
  await runScript(['--test-force-exit', join(import.meta.dirname, 'names-cases.ts')])
})
