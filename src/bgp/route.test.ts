// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { parseCidr } from '../net/prefix.ts'
import { areRoutesEqual, type BgpRoute, mergeRoutes } from './route.ts'

const prefix = parseCidr('192.0.2.0/24') ?? assert.fail()
const BASE_ROUTE: BgpRoute = { prefix, localPref: null, communities: [], largeCommunities: [], med: null, prepend: [] }

type Fields = Partial<BgpRoute>
const MERGE_CASES: [string, Fields, Fields, Fields][] = [
  ['leaves unset attributes unset', {}, {}, {}],
  [
    'sorts and deduplicates communities',
    { communities: [3, 20] },
    { communities: [3, 10] },
    { communities: [3, 10, 20] },
  ],
  [
    'sorts large communities numerically',
    { largeCommunities: ['9:0:0', '64500:1:2'] },
    { largeCommunities: ['64500:1:10', '64500:1:2', '10:0:0'] },
    { largeCommunities: ['9:0:0', '10:0:0', '64500:1:2', '64500:1:10'] },
  ],
  ['selects the highest localPref', { localPref: 100 }, { localPref: 200 }, { localPref: 200 }],
  ['ignores an unset localPref', { localPref: null }, { localPref: 50 }, { localPref: 50 }],
  ['selects the lowest MED', { med: 10 }, { med: 20 }, { med: 10 }],
  ['ignores an unset MED', { med: null }, { med: 20 }, { med: 20 }],
  ['treats a MED of 0 as set', { med: 0 }, { med: 20 }, { med: 0 }],
  ['selects the longest prepend', { prepend: [1, 1] }, { prepend: [9] }, { prepend: [1, 1] }],
  [
    'selects the numerically lower of two equally long prepends',
    { prepend: [5, 9] },
    { prepend: [5, 7] },
    { prepend: [5, 7] },
  ],
]
for (const [name, a, b, merged] of MERGE_CASES) {
  test(`mergeRoutes ${name}`, () => {
    assert.deepEqual(mergeRoutes({ ...BASE_ROUTE, ...a }, { ...BASE_ROUTE, ...b }), { ...BASE_ROUTE, ...merged })
    assert.deepEqual(mergeRoutes({ ...BASE_ROUTE, ...b }, { ...BASE_ROUTE, ...a }), { ...BASE_ROUTE, ...merged })
  })
}

test('mergeRoutes rejects routes with different prefixes', () => {
  const other = parseCidr('192.0.2.0/25') ?? assert.fail()
  assert.throws(() => mergeRoutes(BASE_ROUTE, { ...BASE_ROUTE, prefix: other }), assert.AssertionError)
})

const CHANGES: [string, Fields][] = [
  ['prefix length', { prefix: parseCidr('192.0.2.0/25') ?? assert.fail() }],
  ['prefix', { prefix: parseCidr('192.0.3.0/24') ?? assert.fail() }],
  ['family', { prefix: { family: 'ipv6', first: prefix.first, prefixBits: 24 } }],
  ['localPref', { localPref: 100 }],
  ['communities', { communities: [1] }],
  ['large communities', { largeCommunities: ['1:2:3'] }],
  ['MED', { med: 0 }],
  ['prepend', { prepend: [64_500] }],
]
for (const [name, change] of CHANGES) {
  test(`areRoutesEqual detects a difference in ${name}`, () => {
    assert.equal(areRoutesEqual(BASE_ROUTE, { ...BASE_ROUTE, ...change }), false)
    assert.equal(areRoutesEqual({ ...BASE_ROUTE, ...change }, structuredClone({ ...BASE_ROUTE, ...change })), true)
  })
}

const small = fc.integer({ min: 0, max: 3 })
const routes: fc.Arbitrary<BgpRoute> = fc.record({
  prefix: fc.constant(prefix),
  localPref: fc.option(small),
  communities: fc.uniqueArray(small).map((values) => values.toSorted((a, b) => a - b)),
  largeCommunities: fc
    .uniqueArray(fc.tuple(small, small, small).map((parts) => parts.join(':')))
    .map((texts) => texts.toSorted()),
  med: fc.option(small),
  prepend: fc.array(small, { maxLength: 3 }),
})
test('mergeRoutes is commutative, associative and idempotent', () => {
  fc.assert(
    fc.property(routes, routes, routes, (a, b, c) => {
      assert.deepEqual(mergeRoutes(a, b), mergeRoutes(b, a))
      assert.deepEqual(mergeRoutes(mergeRoutes(a, b), c), mergeRoutes(a, mergeRoutes(b, c)))
      assert.ok(areRoutesEqual(mergeRoutes(a, a), a))
    }),
  )
})
