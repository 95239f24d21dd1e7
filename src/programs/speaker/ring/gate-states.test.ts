// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { fromHex, toHex } from '../../../lib/bytes.ts'
import { type GateKey, gateKey } from '../../../plan/gate.ts'
import { decodeGates, encodeGates, type GateState, type GateStates, gatesThatFit } from './gate-states.ts'
import { GATE_BYTES } from './ring-metadata.ts'

const VECTORS: [string, [GateKey, GateState][], string][] = [
  ['none', [], ''],
  ['the lowest port', [['1/', 'passing']], '04'],
  [
    'neighbours',
    [
      ['2/', 'passing'],
      ['2/healthz', 'failing'],
      ['34/', 'passing'],
    ],
    '08 03 7e',
  ],
  ['the highest port', [['65535/healthz', 'failing']], 'ffff0f'],
]
for (const [name, gates, hex] of VECTORS) {
  test(`the health check codec encodes and decodes a test vector: ${name}`, () => {
    assert.equal(toHex(Uint8Array.from(encodeGates(new Map(gates.toReversed())))), hex.replaceAll(' ', ''))
    assert.deepEqual(decodeGates(fromHex(hex)), new Map(gates))
  })
}

test('encodeHealthCheckResults omits pending checks', () => {
  const gates: [GateKey, GateState][] = [
    ['1/', 'pending'],
    ['2/', 'passing'],
  ]
  assert.deepEqual(decodeGates(Uint8Array.from(encodeGates(new Map(gates)))), new Map(gates.slice(1)))
})

const HOSTILE: [string, string][] = [
  ['an unterminated varint', '04 80'],
  ['an overlong varint', '04 80808001 04'],
  ['a port above 65535', '04 ffff0f 04'],
]
for (const [name, hex] of HOSTILE) {
  test(`decodeHealthCheckResults stops at ${name}`, () =>
    assert.deepEqual(decodeGates(fromHex(hex)), new Map([['1/', 'passing']])))
}

const allGates: fc.Arbitrary<GateStates> = fc
  .array(
    fc.tuple(
      fc.record({
        port: fc.integer({ min: 1, max: 65_535 }),
        path: fc.constantFrom('/' as const, '/healthz' as const),
      }),
      fc.constantFrom<GateState>('passing', 'failing'),
    ),
    { maxLength: 600 },
  )
  .map((entries) => new Map(entries.map(([gate, state]) => [gateKey(gate), state])))

test('health check results survive an encode and decode round trip', () => {
  fc.assert(fc.property(allGates, (gates) => assert.deepEqual(decodeGates(Uint8Array.from(encodeGates(gates))), gates)))
})

const bytesOf = (gates: readonly GateKey[], state: GateState) =>
  encodeGates(new Map(gates.map((gate) => [gate, state]))).length

test('selectHealthChecksThatFit returns the longest prefix that fits, regardless of the results', () => {
  fc.assert(
    fc.property(allGates, fc.integer({ min: -5, max: 500 }), (states, room) => {
      const gates = [...states.keys()]
      const fitting = gatesThatFit(gates, room)
      assert.deepEqual(fitting, gates.slice(0, fitting.length))
      assert.ok(fitting.length === 0 || bytesOf(fitting, 'failing') <= room)
      if (fitting.length < gates.length) assert.ok(bytesOf(gates.slice(0, fitting.length + 1), 'passing') > room)
    }),
  )
})

for (const [apart, least] of [
  [163, 190],
  [30, 380],
] as const) {
  test(`the memberlist metadata holds at least ${least} health checks whose ports are ${apart} apart`, () => {
    const gates = Array.from({ length: 400 }, (_, at) => gateKey({ port: 1 + at * apart, path: '/' }))
    assert.ok(gatesThatFit(gates, GATE_BYTES).length >= least)
  })
}
