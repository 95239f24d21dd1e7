// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'

test('GlobalService health checks work against an nginx Ingress over HTTP and HTTPS', async () => {
  await runScriptInSandbox([join(import.meta.dirname, 'ingress-cases.ts')])
})
