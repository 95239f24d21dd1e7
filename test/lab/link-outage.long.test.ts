// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from './failover-sandbox.ts'

/** Outages of each length. `make test-matrix` sets 10. */
const COUNT = Number(process.env['LINK_OUTAGES'] ?? 1)
const TIMEOUT_MS = 230_000 + COUNT * 60_000

test('link outages break no connection of another node (link-outage-cases.ts, in a sandbox)', {
  timeout: TIMEOUT_MS + 10_000,
}, async (t) => {
  const output = await runScript([join(import.meta.dirname, 'link-outage-cases.ts'), String(COUNT)], TIMEOUT_MS)
  for (const [line] of output.matchAll(/\d+ outages of .*/g)) t.diagnostic(line)
})
