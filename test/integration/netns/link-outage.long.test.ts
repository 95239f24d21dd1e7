// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

/** Number of outages of each length. `make test-matrix` sets it to 10. */
const COUNT = Number(process.env['LINK_OUTAGES'] ?? 1)
const TIMEOUT_MS = 230_000 + COUNT * 60_000

test("a node's link outage breaks no connection that another node serves", {
  timeout: TIMEOUT_MS + 10_000,
}, async (t) => {
  const output = await runScriptInSandbox(
    [join(import.meta.dirname, 'link-outage-cases.ts'), String(COUNT)],
    TIMEOUT_MS,
  )
  for (const [line] of output.matchAll(/\d+ outages of .*/g)) t.diagnostic(line)
})
