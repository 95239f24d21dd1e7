// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseDefaultGateways } from './next-hop.ts'

test('parseDefaultGateways does not take 0.0.0.0/1 for a default route', () => {
  const head = 'Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n'
  assert.deepEqual(parseDefaultGateways(`${head}tun0\t00000000\t0100080A\t0003\t0\t0\t0\t00000080\t0\t0\t0\n`), [])
})
