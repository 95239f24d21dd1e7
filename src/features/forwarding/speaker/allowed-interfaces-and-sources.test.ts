// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ADDRESS_BITS } from '../../../net/ip.ts'
import { convertCidrToRange, formatCidr, isIpInCidrPrefix, parseCidr } from '../../../net/prefix.ts'
import { SOURCE_PREFIX_LENGTH_STEP_BITS } from '../../../nftables-agent/agent-protocol.ts'
import {
  listAllowedIngressLinks,
  listAllowedSourceRanges,
  MAX_SOURCE_RANGE_ENTRIES_PER_ADDRESS,
} from './allowed-interfaces-and-sources.ts'

type LinkCase = Readonly<{
  title: string
  ingress: string[]
  internalIpLink: string
  egress: string[]
  isAsymmetric: boolean
  expected: string
}>
const LINK_CASES: readonly LinkCase[] = [
  {
    title: 'admits no transit interface on a single network',
    ingress: ['eth0'],
    internalIpLink: 'eth0',
    egress: ['eth0'],
    isAsymmetric: false,
    expected: 'ingress eth0',
  },
  {
    title: 'adds a transit interface when forwarding falls back to the InternalIP',
    ingress: ['ext'],
    internalIpLink: 'mgmt',
    egress: ['mgmt'],
    isAsymmetric: false,
    expected: 'ingress ext,transit mgmt',
  },
  {
    title: 'admits no transit interface if a copy would leave its network',
    ingress: ['ext'],
    internalIpLink: 'mgmt',
    egress: ['mgmt', 'ext'],
    isAsymmetric: false,
    expected: 'ingress ext',
  },
  {
    title: 'allows asymmetric routing within one network',
    ingress: ['ext'],
    internalIpLink: 'ext',
    egress: ['ext'],
    isAsymmetric: true,
    expected: 'asymmetric ext',
  },
  {
    title: 'requires the strict reverse-path check to forward into another network',
    ingress: ['ext'],
    internalIpLink: 'ext',
    egress: ['ext', 'mgmt'],
    isAsymmetric: true,
    expected: 'ingress ext',
  },
  {
    title: 'omits interface names that nft cannot print',
    ingress: ['a"b', 'eth*', 'x'.repeat(16)],
    internalIpLink: 'mgmt',
    egress: ['ext'],
    isAsymmetric: false,
    expected: '',
  },
]
for (const { title, ingress, internalIpLink, egress, isAsymmetric, expected } of LINK_CASES) {
  test(`when choosing the interfaces that accept forwarded connections, listAllowedIngressLinks ${title}`, () => {
    const links = listAllowedIngressLinks({ ingress, internalIpLink, egress, isAsymmetric: () => isAsymmetric })
    assert.equal(links.map(({ role, name }) => `${role} ${name}`).join(), expected)
  })
}

test('connection forwarding relaxes the reverse-path check on an interface only if every forwarded packet stays in that network', () => {
  const names = ['a', 'b', 'c']
  const subsets = Array.from({ length: 8 }, (_, bits) => names.filter((__, at) => bits & (1 << at)))
  for (const [ingress, egress] of subsets.flatMap((one) => subsets.map((other) => [one, other] as const))) {
    for (const { name, role } of listAllowedIngressLinks({
      ingress,
      internalIpLink: 'a',
      egress,
      isAsymmetric: () => true,
    })) {
      assert.ok(ingress.includes(name) || (role === 'transit' && name === 'a'))
      assert.ok(role === 'ingress' || egress.every((link) => link === name))
    }
  }
})

test('listAllowedSourceRanges allows exactly the addresses of a loadBalancerSourceRanges entry, for every prefix length', () => {
  for (const address of ['203.0.113.77', 'a5a5:a5a5:a5a5:a5a5:a5a5:a5a5:a5a5:a5a5']) {
    const family = address.includes(':') ? 'ipv6' : 'ipv4'
    for (let length = 1; length <= ADDRESS_BITS[family]; length++) {
      const original = parseCidr(`${address}/${length}`) ?? assert.fail()
      const ranges =
        listAllowedSourceRanges({ sourceRanges: [` ${address}/${length} `] }, family, 1).ranges ?? assert.fail()
      const parts = ranges.map(convertCidrToRange)
      assert.ok(ranges.every(({ prefixBits }) => prefixBits % SOURCE_PREFIX_LENGTH_STEP_BITS === 0))
      assert.ok(
        parts.every(
          ({ last }, at) => isIpInCidrPrefix(original, { family, bits: last }) && last !== parts[at - 1]?.last,
        ),
      )
      const size = parts.reduce((sum, { first, last }) => sum + last - first + 1n, 0n)
      assert.equal(size, 1n << BigInt(ADDRESS_BITS[family] - length))
    }
  }
})

const SOURCE_CASES: readonly Readonly<{ title: string; sourceRanges: string[]; expected: string[] | undefined }>[] = [
  { title: 'allows any source if there are no ranges', sourceRanges: [], expected: undefined },
  {
    title: 'allows any source if a range is 0.0.0.0/0',
    sourceRanges: ['10.0.0.0/8', '0.0.0.0/0'],
    expected: undefined,
  },
  {
    title: 'allows any source if all ranges are of the other IP family',
    sourceRanges: ['fd00::/8'],
    expected: undefined,
  },
  {
    title: 'allows no source if all ranges are malformed',
    sourceRanges: ['', '10.0.0.0', '10.0.0.0/33'],
    expected: [],
  },
  { title: 'removes duplicate ranges', sourceRanges: ['10.0.0.0/8', '10.1.0.0/8'], expected: ['10.0.0.0/8'] },
]
for (const { title, sourceRanges, expected } of SOURCE_CASES) {
  test(`when applying loadBalancerSourceRanges to forwarded connections, listAllowedSourceRanges ${title}`, () => {
    assert.deepEqual(listAllowedSourceRanges({ sourceRanges }, 'ipv4', 1).ranges?.map(formatCidr), expected)
  })
}

test('connection forwarding limits the number of source range entries per Service and reports truncation', () => {
  const sourceRanges = Array.from({ length: 64 }, (_, at) => `10.${at}.0.0/17`)
  for (const ports of [1, 3, 100]) {
    const { ranges = [], isTruncated } = listAllowedSourceRanges({ sourceRanges }, 'ipv4', ports)
    assert.deepEqual([ranges.length, isTruncated], [Math.floor(MAX_SOURCE_RANGE_ENTRIES_PER_ADDRESS / ports), true])
  }
})

test("listAllowedIngressLinks exempts only the gateway's interface from the strict reverse-path check", () => {
  const input = { ingress: ['eth1', 'eth2'], internalIpLink: 'eth0', egress: ['eth0'], isAsymmetric: () => false }
  assert.deepEqual(
    listAllowedIngressLinks({ ...input, gatewayLink: 'eth1' }).map(({ role, name }) => `${role} ${name}`),
    ['asymmetric eth1', 'ingress eth2', 'transit eth0'],
  )
})
