// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildNamespaceObject,
  buildPoolObject,
  loadTestConfig,
  summarizeProblem,
} from '../../test/framework/builders/model/kube-objects.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { formatIp } from '../net/ip.ts'
import { MATCH_ALL_SELECTOR } from './label-selector.ts'

const lan = ['192.0.2.0/28']
const buildSelector = (key: string, ...values: string[]) => ({ matchExpressions: [{ key, operator: 'In', values }] })
const buildPinnedPool = (serviceAllocation: object) => [buildPoolObject('a', lan, { serviceAllocation })]

/** Each case has the objects to load and the expected problems. */
const CASES: readonly (readonly [string, readonly KubeObject[], readonly string[]])[] = [
  ['loadConfig accepts a pool with a CIDR', [buildPoolObject('a', lan)], []],
  [
    'loadConfig accepts an address range with spaces around the dash',
    [buildPoolObject('a', ['192.0.2.1 - 192.0.2.9'])],
    [],
  ],
  ['loadConfig accepts a pool with both IP families', [buildPoolObject('a', ['192.0.2.0/28', '2001:db8::/64'])], []],
  ['loadConfig accepts a range of one address', [buildPoolObject('a', ['192.0.2.1-192.0.2.1'])], []],
  [
    'loadConfig rejects a pool without addresses',
    [buildPoolObject('a', [])],
    ['IPAddressPool/a spec.addresses noAddresses'],
  ],
  [
    'loadConfig rejects a pool address without a prefix length',
    [buildPoolObject('a', ['192.0.2.1'])],
    ['IPAddressPool/a spec.addresses[0] invalidAddress'],
  ],
  [
    'loadConfig rejects an IPv4 prefix length above 32',
    [buildPoolObject('a', ['192.0.2.0/33'])],
    ['IPAddressPool/a spec.addresses[0] invalidAddress'],
  ],
  [
    'loadConfig rejects a range with a malformed end',
    [buildPoolObject('a', [...lan, '192.0.2.32-192.0.2.x'])],
    ['IPAddressPool/a spec.addresses[1] invalidAddress'],
  ],
  [
    'loadConfig rejects a reversed range',
    [buildPoolObject('a', ['192.0.2.9-192.0.2.1'])],
    ['IPAddressPool/a spec.addresses[0] reversedRange'],
  ],
  [
    'loadConfig rejects a range from IPv4 to IPv6',
    [buildPoolObject('a', ['192.0.2.1-2001:db8::1'])],
    ['IPAddressPool/a spec.addresses[0] mixedRange'],
  ],
  [
    'loadConfig reports every invalid address entry',
    [buildPoolObject('a', ['x', '192.0.2.0/28', 'y'])],
    ['IPAddressPool/a spec.addresses[0] invalidAddress', 'IPAddressPool/a spec.addresses[2] invalidAddress'],
  ],
  [
    'loadConfig accepts adjacent ranges',
    [buildPoolObject('a', ['192.0.2.0/28', '192.0.2.16/28']), buildPoolObject('b', ['192.0.2.32-192.0.2.40'])],
    [],
  ],
  [
    'loadConfig rejects an overlap within one pool',
    [buildPoolObject('a', ['192.0.2.0/28', '192.0.2.15-192.0.2.20'])],
    ['IPAddressPool/a spec.addresses[1] poolOverlap'],
  ],
  [
    'loadConfig reports an overlap of two pools on the later pool by name',
    [buildPoolObject('b', ['192.0.2.0/24']), buildPoolObject('a', ['192.0.2.9/32'])],
    ['IPAddressPool/b spec.addresses[0] poolOverlap'],
  ],
  [
    'loadConfig counts invalid entries in the field index of an overlap',
    [buildPoolObject('a', ['x', '192.0.2.0/28', '192.0.2.0/30'])],
    ['IPAddressPool/a spec.addresses[0] invalidAddress', 'IPAddressPool/a spec.addresses[2] poolOverlap'],
  ],
  [
    'loadConfig reports two overlaps with one wide entry',
    [buildPoolObject('a', ['192.0.2.0/24']), buildPoolObject('b', ['192.0.2.1/32', '192.0.3.0/24', '192.0.2.9/32'])],
    ['IPAddressPool/b spec.addresses[0] poolOverlap', 'IPAddressPool/b spec.addresses[2] poolOverlap'],
  ],
  [
    'loadConfig rejects overlapping IPv6 entries',
    [buildPoolObject('a', ['2001:db8::/64']), buildPoolObject('b', ['2001:db8::ffff/128'])],
    ['IPAddressPool/b spec.addresses[0] poolOverlap'],
  ],
  [
    'loadConfig accepts numerically equal IPv4 and IPv6 addresses',
    [buildPoolObject('a', ['0.0.0.1/32', '::1/128'])],
    [],
  ],
  [
    'loadConfig rejects a duplicate namespace in serviceAllocation',
    buildPinnedPool({ namespaces: ['x', 'y', 'x'] }),
    ['IPAddressPool/a spec.serviceAllocation.namespaces[2] duplicateEntry'],
  ],
  [
    'loadConfig rejects a duplicate service selector with reordered values',
    buildPinnedPool({ serviceSelectors: [buildSelector('a', 'x', 'y'), buildSelector('a', 'y', 'x')] }),
    ['IPAddressPool/a spec.serviceAllocation.serviceSelectors[1] duplicateEntry'],
  ],
  [
    'loadConfig rejects a duplicate namespace selector',
    buildPinnedPool({ namespaceSelectors: [{ matchLabels: { a: '1', b: '2' } }, { matchLabels: { b: '2', a: '1' } }] }),
    ['IPAddressPool/a spec.serviceAllocation.namespaceSelectors[1] duplicateEntry'],
  ],
  [
    'loadConfig accepts different service selectors in serviceAllocation',
    buildPinnedPool({ serviceSelectors: [buildSelector('a', 'x'), buildSelector('a', 'y')] }),
    [],
  ],
]
for (const [name, objects, expected] of CASES) {
  test(name, () => {
    const { model, problems } = loadTestConfig(...objects)
    assert.deepEqual(problems.map(summarizeProblem), expected)
    assert.equal(model === null, expected.length > 0)
  })
}

test('loadConfig names all overlapping entries in a poolOverlap message', () => {
  const { problems } = loadTestConfig(
    buildPoolObject('a', ['192.0.2.0/28', '192.0.2.128/28']),
    buildPoolObject('b', ['192.0.2.0/24']),
  )
  assert.equal(
    problems[0]?.message,
    '"192.0.2.0/24" of pool b overlaps "192.0.2.0/28" of pool a and "192.0.2.128/28" of pool a; ' +
      'every address may be in one pool only once; if one replaces the other, give the new one the annotation metallb.io/replaces: OLD-NAME',
  )
})

test('loadConfig masks the host bits of a CIDR and warns with the resulting range', () => {
  const { model, problems } = loadTestConfig(
    buildPoolObject('a', ['192.0.2.192/28', '192.0.2.72/29', '192.0.2.10/30', '2001:db8::1/127']),
  )
  assert.deepEqual(
    problems.map(({ severity, code, field, message }) => [severity, code, field, message]),
    [
      [
        'warning',
        'hostBits',
        'spec.addresses[2]',
        '"192.0.2.10/30" is 192.0.2.8 to 192.0.2.11; write 192.0.2.8/30, or a range if you mean other addresses',
      ],
      [
        'warning',
        'hostBits',
        'spec.addresses[3]',
        '"2001:db8::1/127" is 2001:db8:: to 2001:db8::1; write 2001:db8::/127, or a range if you mean other addresses',
      ],
    ],
  )
  assert.equal(model?.pools.length, 1)
})

test('loadConfig keeps address blocks in spec order and masks host bits', () => {
  const { model } = loadTestConfig(buildPoolObject('a', ['198.51.100.10/24', '192.0.2.1-192.0.2.4']))
  assert.deepEqual(
    model?.pools[0]?.blocks.map(({ range: { family, first, last } }) =>
      [first, last].map((bits) => formatIp({ family, bits })),
    ),
    [
      ['198.51.100.0', '198.51.100.255'],
      ['192.0.2.1', '192.0.2.4'],
    ],
  )
})

test('loadConfig handles thousands of ranges that span many prefixes quickly, because any webhook client can send them', () => {
  const before = process.cpuUsage()
  loadTestConfig(buildPoolObject('a', Array<string>(2000).fill('::1-ffff:ffff:ffff:ffff:ffff:ffff:ffff:fffe')))
  const { user, system } = process.cpuUsage(before)
  assert.ok(user + system < 1_000_000, `${user + system} µs`)
})

/** Each case resolves a serviceAllocation against the namespaces web (team=a), db (team=b) and bare. */
const ALLOCATIONS: readonly (readonly [string, object, readonly string[], readonly object[]])[] = [
  ['namespace names only', { namespaces: ['web'] }, ['web'], []],
  ['a named namespace need not exist', { namespaces: ['ghost'] }, ['ghost'], []],
  [
    'names and selectors form a union',
    { namespaces: ['bare'], namespaceSelectors: [{ matchLabels: { team: 'b' } }] },
    ['bare', 'db'],
    [],
  ],
  ['an empty selector matches every namespace', { namespaceSelectors: [{}] }, ['bare', 'db', 'web'], []],
  [
    'selectors that match nothing select no namespace',
    { namespaceSelectors: [{ matchLabels: { team: 'c' } }] },
    [],
    [],
  ],
  ['no conditions select every Service', { priority: 7 }, [], [MATCH_ALL_SELECTOR]],
  [
    'service selectors are preserved',
    { serviceSelectors: [{ matchLabels: { a: 'b' } }] },
    [],
    [{ requirements: [{ key: 'a', operator: 'In', values: ['b'] }] }],
  ],
]
for (const [name, serviceAllocation, namespaces, serviceSelectors] of ALLOCATIONS) {
  test(`loadConfig resolves serviceAllocation: ${name}`, () => {
    const namespaceObjects = [
      buildNamespaceObject('web', { team: 'a' }),
      buildNamespaceObject('db', { team: 'b' }),
      buildNamespaceObject('bare'),
    ]
    const allocation = loadTestConfig(...buildPinnedPool(serviceAllocation), ...namespaceObjects).model?.pools[0]
      ?.allocation
    assert.deepEqual([...(allocation?.namespaces ?? [])].toSorted(), namespaces)
    assert.deepEqual(allocation?.serviceSelectors, serviceSelectors)
  })
}

test('loadConfig defaults a pool to autoAssign on, avoidBuggyIPs off and no serviceAllocation', () => {
  const loaded = loadTestConfig(buildPoolObject('a', lan)).model?.pools[0]
  assert.deepEqual([loaded?.autoAssign, loaded?.avoidBuggyIps, loaded?.allocation], [true, false, null])
})

test('loadConfig checks 100,000 identical or disjoint pool entries for overlaps within 10 s', () => {
  const identical = Array.from({ length: 100_000 }, () => '192.0.2.0/24')
  const disjoint = Array.from({ length: 100_000 }, (_, i) => `${(i >> 16) & 255}.${(i >> 8) & 255}.${i & 255}.0/24`)
  const started = performance.now()
  assert.equal(loadTestConfig(buildPoolObject('a', identical)).problems.length, identical.length - 1)
  assert.equal(loadTestConfig(buildPoolObject('a', disjoint)).problems.length, 0)
  assert.ok(performance.now() - started < 10_000)
})
