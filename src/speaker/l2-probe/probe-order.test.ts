// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MAX_CONSECUTIVE_NEW_TARGETS, NextProbeTargetSelector } from './probe-order.ts'

test("the order of ARP/NDP probes does not let one namespace's new addresses starve other namespaces or periodic probes", () => {
  const probeOrder = new NextProbeTargetSelector()
  probeOrder.add('198.51.100.1', 'healthy', 0)
  for (let at = 0; at < 100; at++) probeOrder.addNew(`192.0.2.${at}`, 'tenant')
  probeOrder.addNew('198.51.100.2', 'bank')
  const order = Array.from({ length: 102 }, () => probeOrder.take(60_000, true))
  assert.deepEqual([order.indexOf('198.51.100.2'), order.indexOf('198.51.100.1')], [1, MAX_CONSECUTIVE_NEW_TARGETS])
  assert.deepEqual([new Set(order).size, probeOrder.take(60_000, true), probeOrder.dueMs], [102, null, Infinity])
})
