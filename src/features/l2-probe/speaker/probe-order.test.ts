// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MAX_CONSECUTIVE_NEW_TARGETS, NextProbeTargetSelector } from './probe-order.ts'

test('NextProbeTargetSelector probes new addresses in order, without starving the periodic probes', () => {
  const probeOrder = new NextProbeTargetSelector()
  probeOrder.add('198.51.100.1', 'healthy', 0)
  const added = Array.from({ length: 101 }, (_, at) => `192.0.2.${at}`)
  for (const ip of added) probeOrder.addNew(ip)
  const order = Array.from({ length: 102 }, () => probeOrder.take(60_000, true))
  assert.deepEqual(order, added.toSpliced(MAX_CONSECUTIVE_NEW_TARGETS, 0, '198.51.100.1'))
  assert.deepEqual([probeOrder.take(60_000, true), probeOrder.dueMs], [null, Infinity])
})
