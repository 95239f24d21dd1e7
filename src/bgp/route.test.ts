// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { parseCidr } from '../net/prefix.ts'
import { areRoutesEqual, type BgpRoute, mergeRoutes } from './route.ts'

const prefix = parseCidr('192.0.2.0/24') ?? assert.fail()
const BASE_ROUTE: BgpRoute = { prefix, localPref: null, communities: [], largeCommunities: [], med: null, prepend: [] }

type Fields = Partial<BgpRoute>
const MERGE_CASES: Readonly<{ name: string; first: Fields; second: Fields; merged: Fields }>[] = [
  { name: 'leaves unset attributes unset', first: {}, second: {}, merged: {} },
  {
    name: 'sorts and deduplicates communities',
    first: { communities: [3, 20] },
    second: { communities: [3, 10] },
    merged: { communities: [3, 10, 20] },
  },
  {
    name: 'sorts large communities numerically',
    first: { largeCommunities: ['9:0:0', '64500:1:2'] },
    second: { largeCommunities: ['64500:1:10', '64500:1:2', '10:0:0'] },
    merged: { largeCommunities: ['9:0:0', '10:0:0', '64500:1:2', '64500:1:10'] },
  },
  {
    name: 'selects the highest localPref',
    first: { localPref: 100 },
    second: { localPref: 200 },
    merged: { localPref: 200 },
  },
  {
    name: 'ignores an unset localPref',
    first: { localPref: null },
    second: { localPref: 50 },
    merged: { localPref: 50 },
  },
  { name: 'selects the lowest MED', first: { med: 10 }, second: { med: 20 }, merged: { med: 10 } },
  { name: 'ignores an unset MED', first: { med: null }, second: { med: 20 }, merged: { med: 20 } },
  { name: 'treats a MED of 0 as set', first: { med: 0 }, second: { med: 20 }, merged: { med: 0 } },
  {
    name: 'selects the longest prepend',
    first: { prepend: [1, 1] },
    second: { prepend: [9] },
    merged: { prepend: [1, 1] },
  },
  {
    name: 'selects the numerically lower of two equally long prepends',
    first: { prepend: [5, 9] },
    second: { prepend: [5, 7] },
    merged: { prepend: [5, 7] },
  },
]
for (const { name, first, second, merged } of MERGE_CASES) {
  test(`when merging two BGP routes for the same prefix, mergeRoutes ${name}`, () => {
    assert.deepEqual(mergeRoutes({ ...BASE_ROUTE, ...first }, { ...BASE_ROUTE, ...second }), {
      ...BASE_ROUTE,
      ...merged,
    })
    assert.deepEqual(mergeRoutes({ ...BASE_ROUTE, ...second }, { ...BASE_ROUTE, ...first }), {
      ...BASE_ROUTE,
      ...merged,
    })
  })
}

test('mergeRoutes refuses to merge BGP routes with different prefixes', () => {
  const other = parseCidr('192.0.2.0/25') ?? assert.fail()
  assert.throws(() => mergeRoutes(BASE_ROUTE, { ...BASE_ROUTE, prefix: other }), assert.AssertionError)
})

const CHANGES: Readonly<{ name: string; change: Fields }>[] = [
  { name: 'prefix length', change: { prefix: parseCidr('192.0.2.0/25') ?? assert.fail() } },
  { name: 'prefix', change: { prefix: parseCidr('192.0.3.0/24') ?? assert.fail() } },
  { name: 'family', change: { prefix: { family: 'ipv6', first: prefix.first, prefixBits: 24 } } },
  { name: 'localPref', change: { localPref: 100 } },
  { name: 'communities', change: { communities: [1] } },
  { name: 'large communities', change: { largeCommunities: ['1:2:3'] } },
  { name: 'MED', change: { med: 0 } },
  { name: 'prepend', change: { prepend: [64_500] } },
]
for (const { name, change } of CHANGES) {
  test(`areRoutesEqual detects that two BGP routes differ in ${name}`, () => {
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
test('merging BGP routes for the same prefix is commutative, associative and idempotent', async () => {
  await fc.assert(
    fc.property(routes, routes, routes, (a, b, c) => {
      assert.deepEqual(mergeRoutes(a, b), mergeRoutes(b, a))
      assert.deepEqual(mergeRoutes(mergeRoutes(a, b), c), mergeRoutes(a, mergeRoutes(b, c)))
      assert.ok(areRoutesEqual(mergeRoutes(a, a), a))
    }),
  )
})
