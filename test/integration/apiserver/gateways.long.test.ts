// SPDX-License-Identifier: Apache-2.0
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../../framework/netns/network-namespace.ts'

test('Gateway API controllers get their addresses allocated and announced as the Gateway guide describes', async () => {
  // Fetch the CRDs here, because nothing can be downloaded inside the network namespace.
  const definitions = execFileSync(join(import.meta.dirname, '../../../tools/build-gateway-api'), { encoding: 'utf8' })
  process.env['GATEWAY_API_DEFINITIONS'] = definitions.trim()
  await runTestsInNamespace(join(import.meta.dirname, 'gateways-cases.ts'))
})
