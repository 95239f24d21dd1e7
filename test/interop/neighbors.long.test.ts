// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScript } from '../lab/failover-sandbox.ts'

test('unsolicited packets harm neither dhcpcd, systemd-networkd, keepalived nor the kernel (neighbors-cases.ts, in a sandbox)', async (context) => {
  const output = await runScript([join(import.meta.dirname, 'neighbors-cases.ts')])
  for (const figure of output.match(/captured .*/g) ?? []) context.diagnostic(figure)
})
