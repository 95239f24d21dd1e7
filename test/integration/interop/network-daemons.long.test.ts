// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test("the speaker's unsolicited packets do not disrupt dhcpcd, systemd-networkd, keepalived or the kernel", async (context) => {
  const output = await runScriptInSandbox([join(import.meta.dirname, 'network-daemons-cases.ts')])
  for (const summary of output.match(/captured .*/g) ?? []) context.diagnostic(summary)
})
