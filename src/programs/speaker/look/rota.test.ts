// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MAX_FRESH_IN_A_ROW, Rota } from './rota.ts'

test("ProbeOrder does not let one namespace's new addresses starve other namespaces or periodic probes", () => {
  const rota = new Rota()
  rota.add('198.51.100.1', 'healthy', 0)
  for (let at = 0; at < 100; at++) rota.addFresh(`192.0.2.${at}`, 'tenant')
  rota.addFresh('198.51.100.2', 'bank')
  const order = Array.from({ length: 102 }, () => rota.take(60_000, true))
  assert.deepEqual([order.indexOf('198.51.100.2'), order.indexOf('198.51.100.1')], [1, MAX_FRESH_IN_A_ROW])
  assert.deepEqual([new Set(order).size, rota.take(60_000, true), rota.dueMs], [102, null, Infinity])
})
