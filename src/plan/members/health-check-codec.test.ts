// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { decodeHex, encodeHex } from '../../net/mac-and-hex.ts'
import { formatHealthCheckKey, type HealthCheckKey } from '../health-check.ts'
import {
  decodeHealthCheckResults,
  encodeHealthCheckResults,
  type HealthCheckResult,
  type HealthCheckResults,
  selectHealthChecksThatFit,
} from './health-check-codec.ts'
import { MAX_HEALTH_CHECK_METADATA_BYTES } from './node-meta.ts'

const VECTORS: Readonly<{ name: string; checks: [HealthCheckKey, HealthCheckResult][]; hex: string }>[] = [
  { name: 'none', checks: [], hex: '' },
  { name: 'the lowest port', checks: [['1/', 'passing']], hex: '04' },
  {
    name: 'neighbors',
    checks: [
      ['2/', 'passing'],
      ['2/healthz', 'failing'],
      ['34/', 'passing'],
    ],
    hex: '08 03 7e',
  },
  { name: 'the highest port', checks: [['65535/healthz', 'failing']], hex: 'ffff0f' },
]
for (const { name, checks, hex } of VECTORS) {
  test(`the health check codec encodes and decodes a test vector: ${name}`, () => {
    assert.equal(
      encodeHex(Uint8Array.from(encodeHealthCheckResults(new Map(checks.toReversed())))),
      hex.replaceAll(' ', ''),
    )
    assert.deepEqual(decodeHealthCheckResults(decodeHex(hex)), new Map(checks))
  })
}

test('encodeHealthCheckResults omits health checks that have no result yet from the memberlist metadata', () => {
  const checks: [HealthCheckKey, HealthCheckResult][] = [
    ['1/', 'pending'],
    ['2/', 'passing'],
  ]
  assert.deepEqual(
    decodeHealthCheckResults(Uint8Array.from(encodeHealthCheckResults(new Map(checks)))),
    new Map(checks.slice(1)),
  )
})

const MALFORMED: Readonly<{ name: string; hex: string }>[] = [
  { name: 'an unterminated varint', hex: '04 80' },
  { name: 'an overlong varint', hex: '04 80808001 04' },
  { name: 'a port above 65535', hex: '04 ffff0f 04' },
]
for (const { name, hex } of MALFORMED) {
  test(`the decoder of health check results in memberlist metadata stops at ${name}`, () =>
    assert.deepEqual(decodeHealthCheckResults(decodeHex(hex)), new Map([['1/', 'passing']])))
}

const arbitraryResults: fc.Arbitrary<HealthCheckResults> = fc
  .array(
    fc.tuple(
      fc.record({
        port: fc.integer({ min: 1, max: 65_535 }),
        path: fc.constantFrom('/' as const, '/healthz' as const),
      }),
      fc.constantFrom<HealthCheckResult>('passing', 'failing'),
    ),
    { maxLength: 600 },
  )
  .map((entries) => new Map(entries.map(([check, state]) => [formatHealthCheckKey(check), state])))

test('health check results survive an encode and decode round trip', async () => {
  await fc.assert(
    fc.property(arbitraryResults, (checks) =>
      assert.deepEqual(decodeHealthCheckResults(Uint8Array.from(encodeHealthCheckResults(checks))), checks),
    ),
  )
})

const measureEncodedBytes = (checks: readonly HealthCheckKey[], state: HealthCheckResult) =>
  encodeHealthCheckResults(new Map(checks.map((check) => [check, state]))).length

test('selectHealthChecksThatFit returns as many leading health checks as fit the memberlist metadata, regardless of their results', async () => {
  await fc.assert(
    fc.property(arbitraryResults, fc.integer({ min: -5, max: 500 }), (states, maxBytes) => {
      const checks = [...states.keys()]
      const fitting = selectHealthChecksThatFit(checks, maxBytes)
      assert.deepEqual(fitting, checks.slice(0, fitting.length))
      assert.ok(fitting.length === 0 || measureEncodedBytes(fitting, 'failing') <= maxBytes)
      if (fitting.length < checks.length) {
        assert.ok(measureEncodedBytes(checks.slice(0, fitting.length + 1), 'passing') > maxBytes)
      }
    }),
  )
})

for (const { spacing, minCount } of [
  { spacing: 163, minCount: 190 },
  { spacing: 30, minCount: 380 },
] as const) {
  test(`the memberlist metadata holds at least ${minCount} health checks whose ports are ${spacing} apart`, () => {
    const checks = Array.from({ length: 400 }, (_, at) => formatHealthCheckKey({ port: 1 + at * spacing, path: '/' }))
    assert.ok(selectHealthChecksThatFit(checks, MAX_HEALTH_CHECK_METADATA_BYTES).length >= minCount)
  })
}
