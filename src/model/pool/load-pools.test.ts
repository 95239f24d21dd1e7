// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildNamespaceObject,
  buildPoolObject,
  loadTestConfig,
  summarizeProblem,
} from '../../../test/framework/builders/model/kube-objects.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { formatIp } from '../../net/ip.ts'

const lan = ['192.0.2.0/28']
const buildSelector = (key: string, ...values: string[]) => ({ matchExpressions: [{ key, operator: 'In', values }] })
const buildPinnedPool = (serviceAllocation: object) => [buildPoolObject('a', lan, { serviceAllocation })]

/** Each case has the objects to load and the expected problems. */
const CASES: readonly Readonly<{ name: string; objects: readonly KubeObject[]; expected: readonly string[] }>[] = [
  { name: 'loadConfig accepts a pool with a CIDR', objects: [buildPoolObject('a', lan)], expected: [] },
  {
    name: 'loadConfig accepts an address range with spaces around the dash',
    objects: [buildPoolObject('a', ['192.0.2.1 - 192.0.2.9'])],
    expected: [],
  },
  {
    name: 'loadConfig accepts a pool with both IP families',
    objects: [buildPoolObject('a', ['192.0.2.0/28', '2001:db8::/64'])],
    expected: [],
  },
  {
    name: 'loadConfig accepts a range of one address',
    objects: [buildPoolObject('a', ['192.0.2.1-192.0.2.1'])],
    expected: [],
  },
  {
    name: 'loadConfig rejects a pool without addresses',
    objects: [buildPoolObject('a', [])],
    expected: ['IPAddressPool/a spec.addresses noAddresses'],
  },
  {
    name: 'loadConfig rejects a pool address without a prefix length',
    objects: [buildPoolObject('a', ['192.0.2.1'])],
    expected: ['IPAddressPool/a spec.addresses[0] invalidAddress'],
  },
  {
    name: 'loadConfig rejects an IPv4 prefix length above 32',
    objects: [buildPoolObject('a', ['192.0.2.0/33'])],
    expected: ['IPAddressPool/a spec.addresses[0] invalidAddress'],
  },
  {
    name: 'loadConfig rejects a range with a malformed end',
    objects: [buildPoolObject('a', [...lan, '192.0.2.32-192.0.2.x'])],
    expected: ['IPAddressPool/a spec.addresses[1] invalidAddress'],
  },
  {
    name: 'loadConfig rejects a reversed range',
    objects: [buildPoolObject('a', ['192.0.2.9-192.0.2.1'])],
    expected: ['IPAddressPool/a spec.addresses[0] reversedRange'],
  },
  {
    name: 'loadConfig rejects a range from IPv4 to IPv6',
    objects: [buildPoolObject('a', ['192.0.2.1-2001:db8::1'])],
    expected: ['IPAddressPool/a spec.addresses[0] mixedRange'],
  },
  {
    name: 'loadConfig reports every invalid address entry',
    objects: [buildPoolObject('a', ['x', '192.0.2.0/28', 'y'])],
    expected: ['IPAddressPool/a spec.addresses[0] invalidAddress', 'IPAddressPool/a spec.addresses[2] invalidAddress'],
  },
  {
    name: 'loadConfig accepts adjacent ranges',
    objects: [buildPoolObject('a', ['192.0.2.0/28', '192.0.2.16/28']), buildPoolObject('b', ['192.0.2.32-192.0.2.40'])],
    expected: [],
  },
  {
    name: 'loadConfig rejects an overlap within one pool',
    objects: [buildPoolObject('a', ['192.0.2.0/28', '192.0.2.15-192.0.2.20'])],
    expected: ['IPAddressPool/a spec.addresses[1] poolOverlap'],
  },
  {
    name: 'loadConfig reports an overlap of two pools on the later pool by name',
    objects: [buildPoolObject('b', ['192.0.2.0/24']), buildPoolObject('a', ['192.0.2.9/32'])],
    expected: ['IPAddressPool/b spec.addresses[0] poolOverlap'],
  },
  {
    name: 'loadConfig counts invalid entries in the field index of an overlap',
    objects: [buildPoolObject('a', ['x', '192.0.2.0/28', '192.0.2.0/30'])],
    expected: ['IPAddressPool/a spec.addresses[0] invalidAddress', 'IPAddressPool/a spec.addresses[2] poolOverlap'],
  },
  {
    name: 'loadConfig reports two overlaps with one wide entry',
    objects: [
      buildPoolObject('a', ['192.0.2.0/24']),
      buildPoolObject('b', ['192.0.2.1/32', '192.0.3.0/24', '192.0.2.9/32']),
    ],
    expected: ['IPAddressPool/b spec.addresses[0] poolOverlap', 'IPAddressPool/b spec.addresses[2] poolOverlap'],
  },
  {
    name: 'loadConfig rejects overlapping IPv6 entries',
    objects: [buildPoolObject('a', ['2001:db8::/64']), buildPoolObject('b', ['2001:db8::ffff/128'])],
    expected: ['IPAddressPool/b spec.addresses[0] poolOverlap'],
  },
  {
    name: 'loadConfig accepts numerically equal IPv4 and IPv6 addresses',
    objects: [buildPoolObject('a', ['0.0.0.1/32', '::1/128'])],
    expected: [],
  },
  {
    name: 'loadConfig rejects a duplicate namespace in serviceAllocation',
    objects: buildPinnedPool({ namespaces: ['x', 'y', 'x'] }),
    expected: ['IPAddressPool/a spec.serviceAllocation.namespaces[2] duplicateEntry'],
  },
  {
    name: 'loadConfig rejects a duplicate service selector with reordered values',
    objects: buildPinnedPool({ serviceSelectors: [buildSelector('a', 'x', 'y'), buildSelector('a', 'y', 'x')] }),
    expected: ['IPAddressPool/a spec.serviceAllocation.serviceSelectors[1] duplicateEntry'],
  },
  {
    name: 'loadConfig rejects a duplicate namespace selector',
    objects: buildPinnedPool({
      namespaceSelectors: [{ matchLabels: { a: '1', b: '2' } }, { matchLabels: { b: '2', a: '1' } }],
    }),
    expected: ['IPAddressPool/a spec.serviceAllocation.namespaceSelectors[1] duplicateEntry'],
  },
  {
    name: 'loadConfig accepts different service selectors in serviceAllocation',
    objects: buildPinnedPool({ serviceSelectors: [buildSelector('a', 'x'), buildSelector('a', 'y')] }),
    expected: [],
  },
]
for (const { name, objects, expected } of CASES) {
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
    '"192.0.2.0/24" of pool b overlaps "192.0.2.0/28" of pool a and "192.0.2.128/28" of pool a. ' +
      'Change the ranges so that each address is listed only once. If one of these objects replaces the other, give the new object the annotation "metallb.io/replaces: OLD-NAME".',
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
        '"192.0.2.10/30" does not name the first address of its CIDR block. The block covers 192.0.2.8 to 192.0.2.11. Write 192.0.2.8/30 if you mean the whole block. Otherwise, write a range.',
      ],
      [
        'warning',
        'hostBits',
        'spec.addresses[3]',
        '"2001:db8::1/127" does not name the first address of its CIDR block. The block covers 2001:db8:: to 2001:db8::1. Write 2001:db8::/127 if you mean the whole block. Otherwise, write a range.',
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

/** Each case resolves a serviceAllocation against the namespaces web (team=a), db (team=b) and bare. */
const ALLOCATIONS: readonly Readonly<{
  name: string
  serviceAllocation: object
  namespaces: readonly string[] | null
  serviceSelectors: readonly object[]
}>[] = [
  {
    name: 'namespace names only',
    serviceAllocation: { namespaces: ['web'] },
    namespaces: ['web'],
    serviceSelectors: [],
  },
  {
    name: 'a named namespace need not exist',
    serviceAllocation: { namespaces: ['ghost'] },
    namespaces: ['ghost'],
    serviceSelectors: [],
  },
  {
    name: 'names and selectors form a union',
    serviceAllocation: { namespaces: ['bare'], namespaceSelectors: [{ matchLabels: { team: 'b' } }] },
    namespaces: ['bare', 'db'],
    serviceSelectors: [],
  },
  {
    name: 'an empty selector matches every namespace',
    serviceAllocation: { namespaceSelectors: [{}] },
    namespaces: ['bare', 'db', 'web'],
    serviceSelectors: [],
  },
  {
    name: 'selectors that match nothing select no namespace',
    serviceAllocation: { namespaceSelectors: [{ matchLabels: { team: 'c' } }] },
    namespaces: [],
    serviceSelectors: [],
  },
  {
    name: 'no conditions select every Service',
    serviceAllocation: { priority: 7 },
    namespaces: null,
    serviceSelectors: [],
  },
  {
    name: 'service selectors are preserved',
    serviceAllocation: { serviceSelectors: [{ matchLabels: { a: 'b' } }] },
    namespaces: null,
    serviceSelectors: [{ requirements: [{ key: 'a', operator: 'In', values: ['b'] }] }],
  },
]
for (const { name, serviceAllocation, namespaces, serviceSelectors } of ALLOCATIONS) {
  test(`loadConfig resolves the namespaces and selectors in a pool's serviceAllocation: ${name}`, () => {
    const namespaceObjects = [
      buildNamespaceObject('web', { team: 'a' }),
      buildNamespaceObject('db', { team: 'b' }),
      buildNamespaceObject('bare'),
    ]
    const allocation = loadTestConfig(...buildPinnedPool(serviceAllocation), ...namespaceObjects).model?.pools[0]
      ?.allocation
    assert.deepEqual(allocation?.namespaces, namespaces && new Set(namespaces))
    assert.deepEqual(allocation?.serviceSelectors, serviceSelectors)
  })
}

test('loadConfig defaults a pool to autoAssign on, avoidBuggyIPs off and no serviceAllocation', () => {
  const loaded = loadTestConfig(buildPoolObject('a', lan)).model?.pools[0]
  assert.deepEqual([loaded?.autoAssign, loaded?.avoidBuggyIps, loaded?.allocation], [true, false, null])
})
