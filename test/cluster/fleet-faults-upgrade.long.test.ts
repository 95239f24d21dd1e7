// SPDX-License-Identifier: Apache-2.0
/** Three clusters with routers, DNS servers and balancers: API servers are upgraded, and clusters removed and lost. */
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from '../lab/failover-sandbox.ts'

test('faults during maintenance (fleet-faults-upgrade-cases.ts, in a sandbox)', async () => {
  await runScript([join(import.meta.dirname, 'fleet-faults-upgrade-cases.ts')])
})
