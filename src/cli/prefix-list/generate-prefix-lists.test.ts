// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildPoolObject,
  loadTestConfig,
} from '../../../test/framework/builders/model/kube-objects.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { parseIp } from '../../net/ip.ts'
import { convertCidrToRange, formatCidr, parseCidr } from '../../net/prefix.ts'
import { formatPrefixLists, type RouterSyntax, rangeToCidrs } from './generate-prefix-lists.ts'

function formatLines(objects: readonly KubeObject[], syntax: RouterSyntax): readonly string[] {
  const { model, problems } = loadTestConfig(...objects)
  assert.ok(model, problems.map(({ message }) => message).join())
  const hasAdvertisements = objects.some(({ kind }) => kind === 'BGPAdvertisement')
  return formatPrefixLists(model, hasAdvertisements, syntax).trimEnd().split('\n')
}

/**
 * Test cases: name, objects, and the text expected after `ip prefix-list metallb-ipv4 seq N permit` or its IPv6
 * equivalent.
 */
const CASES: readonly Readonly<{ name: string; objects: readonly KubeObject[]; expected: readonly string[] }>[] = [
  {
    name: 'formatPrefixLists permits the host routes within a CIDR pool',
    objects: [buildPoolObject('a', ['192.0.2.0/28'])],
    expected: ['192.0.2.0/28 ge 32'],
  },
  {
    name: 'formatPrefixLists permits a single address without a length range',
    objects: [buildPoolObject('a', ['192.0.2.7/32'])],
    expected: ['192.0.2.7/32'],
  },
  {
    name: 'formatPrefixLists splits an address range into CIDRs',
    objects: [buildPoolObject('a', ['192.168.1.240-192.168.1.250'])],
    expected: ['192.168.1.240/29 ge 32', '192.168.1.248/31 ge 32', '192.168.1.250/32'],
  },
  {
    name: 'formatPrefixLists merges adjacent ranges, including those of different pools',
    objects: [buildPoolObject('a', ['192.0.2.0/29', '192.0.2.12-192.0.2.15']), buildPoolObject('b', ['192.0.2.8/30'])],
    expected: ['192.0.2.0/28 ge 32'],
  },
  {
    name: 'formatPrefixLists emits entries for IPv4 and IPv6',
    objects: [buildPoolObject('a', ['2001:db8::/64', '192.0.2.0/28'])],
    expected: ['192.0.2.0/28 ge 32', '2001:db8::/64 ge 128'],
  },
  {
    name: 'formatPrefixLists handles a pool of the entire IPv4 address space',
    objects: [buildPoolObject('a', ['0.0.0.0/0'])],
    expected: ['0.0.0.0/0 ge 32'],
  },
  {
    name: 'formatPrefixLists omits a pool that no BGPAdvertisement selects when another pool is advertised',
    objects: [
      buildPoolObject('a', ['192.0.2.0/28']),
      buildPoolObject('b', ['198.51.100.0/28']),
      buildBgpAdvertisement('b', { ipAddressPools: ['b'] }),
    ],
    expected: ['198.51.100.0/28 ge 32'],
  },
  {
    name: "formatPrefixLists permits one route when aggregationLength equals the pool's prefix length",
    objects: [buildPoolObject('a', ['192.0.2.0/24']), buildBgpAdvertisement('a', { aggregationLength: 24 })],
    expected: ['192.0.2.0/24'],
  },
  {
    name: 'formatPrefixLists permits aggregates that are smaller than the pool',
    objects: [buildPoolObject('a', ['192.0.2.0/24']), buildBgpAdvertisement('a', { aggregationLength: 26 })],
    expected: ['192.0.2.0/24 ge 26 le 26'],
  },
  {
    name: 'formatPrefixLists permits aggregates that extend beyond the ends of a range',
    objects: [buildPoolObject('a', ['192.0.2.3-192.0.2.17']), buildBgpAdvertisement('a', { aggregationLength: 29 })],
    expected: ['192.0.2.0/28 ge 29 le 29', '192.0.2.16/29'],
  },
  {
    name: 'formatPrefixLists permits both prefix lengths when two advertisements select a pool',
    objects: [
      buildPoolObject('a', ['192.0.2.0/24']),
      buildBgpAdvertisement('a', { aggregationLength: 24 }),
      buildBgpAdvertisement('b'),
    ],
    expected: ['192.0.2.0/24', '192.0.2.0/24 ge 32'],
  },
  {
    name: 'formatPrefixLists applies aggregationLengthV6 to IPv6 pools',
    objects: [buildPoolObject('a', ['2001:db8::/48']), buildBgpAdvertisement('a', { aggregationLengthV6: 64 })],
    expected: ['2001:db8::/48 ge 64 le 64'],
  },
]
for (const { name, objects, expected } of CASES) {
  test(name, () => {
    const lines = formatLines(objects, 'frr')
    assert.deepEqual(
      lines.map((line) => line.replace(/^.* permit /, '')),
      expected,
    )
    assert.deepEqual(formatLines(objects, 'cisco'), lines)
  })
}

const DUAL = [
  buildPoolObject('a', ['192.0.2.0/29', '192.0.2.9/32', '2001:db8::/64']),
  buildBgpAdvertisement('a', { aggregationLengthV6: 64 }),
]

test('formatPrefixLists numbers FRR entries and names each list after its IP family', () => {
  assert.deepEqual(formatLines(DUAL, 'frr'), [
    'ip prefix-list metallb-ipv4 seq 5 permit 192.0.2.0/29 ge 32',
    'ip prefix-list metallb-ipv4 seq 10 permit 192.0.2.9/32',
    'ipv6 prefix-list metallb-ipv6 seq 5 permit 2001:db8::/64',
  ])
})

test('formatPrefixLists emits one BIRD prefix set per IP family', () => {
  assert.deepEqual(formatLines(DUAL, 'bird'), [
    'define metallb_ipv4 = [',
    '  192.0.2.0/29{32,32},',
    '  192.0.2.9/32',
    '];',
    'define metallb_ipv6 = [',
    '  2001:db8::/64',
    '];',
  ])
})

test('rangeToCidrs covers every address of a range exactly once and no other address', () => {
  const base = parseIp('192.0.2.0')?.bits ?? 0n
  for (let first = 0n; first < 20n; first++) {
    for (let last = first; last < 40n; last++) {
      const range = { family: 'ipv4', first: base + first, last: base + last } as const
      let next = range.first
      for (const prefix of rangeToCidrs(range)) {
        assert.deepEqual(parseCidr(formatCidr(prefix)), prefix, 'the prefix must have no host bits set')
        assert.equal(prefix.first, next)
        next = convertCidrToRange(prefix).last + 1n
      }
      assert.equal(next, range.last + 1n)
    }
  }
})
