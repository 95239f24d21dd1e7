// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ConnectionRecord, countOutcomes, formatTimeSeries, parsePath } from './connections.ts'

const OUTCOME_CASES = [
  { latencyMs: 900, expected: 'fast' },
  { latencyMs: 901, expected: 'slow' },
  { latencyMs: 5000, expected: 'slow' },
  { latencyMs: 5001, expected: 'failed' },
  { latencyMs: null, expected: 'failed' },
]

for (const { latencyMs, expected } of OUTCOME_CASES) {
  test(`countOutcomes counts a connection with latencyMs ${latencyMs} as ${expected}`, () =>
    assert.deepEqual(countOutcomes([{ latencyMs }]), { fast: 0, slow: 0, failed: 0, [expected]: 1 }))
}

test("parsePath finds the ingress node by the source address, and otherwise takes the Pod's node", () => {
  const nodes = { '192.168.1.11': 'node-1' }
  assert.deepEqual(parsePath('node-2 192.168.1.11\n', nodes), { ingressNode: 'node-1', podNode: 'node-2' })
  assert.deepEqual(parsePath('node-2 203.0.113.20\n', nodes), { ingressNode: 'node-2', podNode: 'node-2' })
})

const SERIES_CASES: readonly { name: string; connections: Omit<ConnectionRecord, 'closedMs'>[]; expected: string[] }[] =
  [
    {
      name: 'counts a connection in the second in which it was opened, also before the event',
      connections: [
        { series: 'a', openedMs: -1, latencyMs: 2000 },
        { series: 'a', openedMs: 0, latencyMs: 1 },
        { series: 'a', openedMs: 999, latencyMs: null },
      ],
      expected: ['v,a,-1,0,1,0,0', 'v,a,0,1,0,1,0'],
    },
    {
      name: 'counts a reset when it arrives, and leaves out no second',
      connections: [{ series: 'a', openedMs: 0, latencyMs: 1, broken: { kind: 'reset', atMs: 2500 } }],
      expected: ['v,a,0,1,0,0,0', 'v,a,1,0,0,0,0', 'v,a,2,0,0,0,1'],
    },
    {
      name: 'keeps series apart',
      connections: [
        { series: 'a', openedMs: 0, latencyMs: 1 },
        { series: 'b', openedMs: 0, latencyMs: null },
      ],
      expected: ['v,a,0,1,0,0,0', 'v,b,0,0,0,1,0'],
    },
  ]

for (const { name, connections, expected } of SERIES_CASES) {
  test(`formatTimeSeries ${name}`, () => {
    const lines = formatTimeSeries([{ variant: 'v', connections }]).split('\n')
    assert.deepEqual(lines, ['variant,series,second,fast,slow,failed,reset', ...expected, ''])
  })
}
