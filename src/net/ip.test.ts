// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { isIPv6 } from 'node:net'
import { test } from 'node:test'
import { array, bigInt, assert as check, constant, constantFrom, nat, oneof, property, tuple } from 'fast-check'
import ipaddr from 'ipaddr.js'
import { ADDRESS_BITS, compareIp, formatIp, type Ip, type IpFamily, parseIp } from './ip.ts'
import { cidrToRange, findWidestPrefixLength, formatCidr, maskIp, parseCidr } from './prefix.ts'

const v4 = (bits: bigint): Ip => ({ family: 'ipv4', bits })
const v6 = (bits: bigint): Ip => ({ family: 'ipv6', bits })

const ADDRESS_CASES: [name: string, text: string, ip: Ip | undefined, canonical?: string][] = [
  ['dotted decimal', '192.0.2.1', v4(0xc000_0201n), '192.0.2.1'],
  ['the lowest IPv4 address', '0.0.0.0', v4(0n), '0.0.0.0'],
  ['the highest IPv4 address', '255.255.255.255', v4(0xffff_ffffn), '255.255.255.255'],
  ['an octet above 255', '192.0.2.256', undefined],
  ['an octet with a leading zero', '192.0.2.010', undefined],
  ['three octets', '192.0.2', undefined],
  ['five octets', '192.0.2.1.1', undefined],
  ['an empty octet', '192..2.1', undefined],
  ['a trailing dot', '192.0.2.1.', undefined],
  ['a leading dot', '.192.0.2', undefined],
  ['hexadecimal', '0xc0.0.2.1', undefined],
  ['a plus sign', '+1.2.3.4', undefined],
  ['a leading space', ' 192.0.2.1', undefined],
  ['nothing', '', undefined],
  ['a host name', 'localhost', undefined],
  ['non-ASCII digits', '１.2.3.4', undefined],
  ['the unspecified IPv6 address', '::', v6(0n), '::'],
  ['loopback', '::1', v6(1n), '::1'],
  ['uppercase hexadecimal digits', '2001:DB8::A', v6((0x2001_0db8n << 96n) | 0xan), '2001:db8::a'],
  ['leading zeros in a group', '2001:0db8:0:0:0:0:0:1', v6((0x2001_0db8n << 96n) | 1n), '2001:db8::1'],
  [
    'a single zero group, which is not compressed (RFC 5952 §4.2.2)',
    '1:0:2:3:4:5:6:7',
    v6(0x1_0000_0002_0003_0004_0005_0006_0007n),
    '1:0:2:3:4:5:6:7',
  ],
  [
    'two equal zero runs, of which the first is compressed (RFC 5952 §4.2.3)',
    '1:0:0:2:0:0:3:4',
    v6(0x1_0000_0000_0002_0000_0000_0003_0004n),
    '1::2:0:0:3:4',
  ],
  [
    'two zero runs, of which the longer is compressed (RFC 5952 §4.2.3)',
    '1:0:0:2:0:0:0:3',
    v6(0x1_0000_0000_0002_0000_0000_0000_0003n),
    '1:0:0:2::3',
  ],
  ['a trailing zero run', '1:2::', v6(0x1_0002n << 96n), '1:2::'],
  ['a :: that replaces one group', '1:2:3:4:5:6:7::', v6(0x1_0002_0003_0004_0005_0006_0007_0000n), '1:2:3:4:5:6:7:0'],
  [
    'an embedded dotted-decimal suffix',
    '64:ff9b::192.0.2.1',
    v6((0x64_ff9bn << 96n) | 0xc000_0201n),
    '64:ff9b::c000:201',
  ],
  ['an IPv4-mapped address, which is IPv4 as in Go', '::ffff:192.0.2.1', v4(0xc000_0201n), '192.0.2.1'],
  ['an IPv4-mapped address in hexadecimal', '::ffff:c000:0201', v4(0xc000_0201n), '192.0.2.1'],
  ['an IPv4-compatible address, which stays IPv6', '::192.0.2.1', v6(0xc000_0201n), '::c000:201'],
  ['a :: that replaces no group', '1:2:3:4::5:6:7:8', undefined],
  ['two occurrences of ::', '1::2::3', undefined],
  ['three colons', ':::', undefined],
  ['a single colon', ':', undefined],
  ['nine groups', '1:2:3:4:5:6:7:8:9', undefined],
  ['seven groups', '1:2:3:4:5:6:7', undefined],
  ['a five-digit group', '12345::', undefined],
  ['a non-hexadecimal letter', '2001:db8::g', undefined],
  ['a zone suffix', 'fe80::1%eth0', undefined],
  ['brackets', '[::1]', undefined],
  ['dotted decimal in the middle', '1:192.0.2.1::', undefined],
  ['dotted decimal before ::', '192.0.2.1::', undefined],
  ['a trailing colon', '1:2:3:4:5:6:7:', undefined],
  ['a leading colon', ':1:2:3:4:5:6:7', undefined],
  ['an overlong string', `${'0'.repeat(1000)}:`, undefined],
]
for (const [name, text, ip, canonical] of ADDRESS_CASES) {
  test(`parseIp accepts valid and rejects invalid addresses: ${name}`, () => {
    assert.deepEqual(parseIp(text), ip)
    if (ip) assert.equal(formatIp(ip), canonical)
  })
}

const CIDR_CASES: [name: string, text: string, canonical: string | undefined][] = [
  ['clears the host bits', '198.51.100.10/24', '198.51.100.0/24'],
  ['accepts a /32', '192.0.2.1/32', '192.0.2.1/32'],
  ['accepts an IPv4 /0', '192.0.2.1/0', '0.0.0.0/0'],
  ['accepts an IPv6 /0', '2001:db8::1/0', '::/0'],
  ['IPv6', '2001:db8:1::1/48', '2001:db8:1::/48'],
  ['rejects an IPv4 prefix length above 32', '192.0.2.0/33', undefined],
  ['rejects an IPv6 prefix length above 128', '::/129', undefined],
  ['rejects an empty prefix length', '192.0.2.0/', undefined],
  ['rejects an address without a slash', '192.0.2.0', undefined],
  ['rejects a signed prefix length', '192.0.2.0/+8', undefined],
  ['rejects a netmask', '192.0.2.0/255.255.255.0', undefined],
  ['rejects two slashes', '192.0.2.0/24/24', undefined],
  ['rejects a space before the prefix length', '192.0.2.0/ 24', undefined],
  ['rejects an IPv4-mapped address with an ambiguous /24', '::ffff:192.0.2.0/24', undefined],
  ['rejects an IPv4-mapped address with /120', '::ffff:192.0.2.0/120', undefined],
]
for (const [name, text, canonical] of CIDR_CASES) {
  test(`parseCidr: ${name}`, () => {
    const cidr = parseCidr(text)
    assert.equal(cidr && formatCidr(cidr), canonical)
  })
}

const RANGE_CASES: [name: string, first: string, last: string, widest: number][] = [
  ['a single address', '192.0.2.7', '192.0.2.7', 32],
  ['a range that equals a prefix', '192.0.2.0', '192.0.2.255', 24],
  ['a range with unaligned ends', '192.0.2.10', '192.0.2.20', 30],
  ['two addresses across a /25 boundary', '192.0.2.127', '192.0.2.128', 32],
  ['all of IPv4', '0.0.0.0', '255.255.255.255', 0],
  ['all of IPv6', '::', 'ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff', 0],
  ['a range that ends at the highest address', '255.255.255.254', '255.255.255.255', 31],
]
for (const [name, first, last, widest] of RANGE_CASES) {
  test(`findWidestPrefixLength finds the largest CIDR within ${name}`, () => {
    const [from, to] = [parseIp(first), parseIp(last)]
    assert.ok(from && to)
    assert.equal(findWidestPrefixLength({ family: from.family, first: from.bits, last: to.bits }), widest)
  })
}

test('compareIp sorts IPv4 before IPv6, then numerically', () => {
  const sorted = ['::1', '10.0.0.2', '9.0.0.1', '::', '10.0.0.2']
    .map((text) => parseIp(text) ?? v4(0n))
    .toSorted(compareIp)
  assert.deepEqual(sorted.map(formatIp), ['9.0.0.1', '10.0.0.2', '10.0.0.2', '::', '::1'])
})

const toOctets = (bits: bigint, count: number) =>
  Array.from({ length: count }, (_, i) => Number((bits >> BigInt(8 * (count - 1 - i))) & 255n))
const ipv4Arbitrary = bigInt({ min: 0n, max: 0xffff_ffffn }).map(v4)
/** Generates IPv6 addresses with many zero groups, which determine the compressed form. None is IPv4-mapped. */
const ipv6Arbitrary = array(oneof(constant(0n), bigInt({ min: 0n, max: 0xffffn })), { minLength: 8, maxLength: 8 })
  .map((groups) => v6(groups.reduce((bits, group) => (bits << 16n) | group, 0n)))
  .filter(({ bits }) => bits >> 32n !== 0xffffn)

test('parseIp and formatIp agree with ipaddr.js for random addresses in every notation', () => {
  check(
    property(ipv4Arbitrary, (ip) => {
      assert.equal(formatIp(ip), new ipaddr.IPv4(toOctets(ip.bits, 4)).toString())
      assert.deepEqual(parseIp(formatIp(ip)), ip)
    }),
  )
  check(
    property(ipv6Arbitrary, (ip) => {
      const oracle = new ipaddr.IPv6(toOctets(ip.bits, 16))
      const texts = [oracle.toNormalizedString(), oracle.toRFC5952String(), oracle.toString().toUpperCase()]
      for (const text of texts) assert.deepEqual(parseIp(text), ip)
      // ipaddr.js does not always compress the first of several equally long runs (RFC 5952 §4.2.3), but URL does.
      assert.equal(`[${formatIp(ip)}]`, new URL(`http://[${oracle.toNormalizedString()}]/`).hostname)
    }),
  )
})

test('parseIp agrees with inet_pton on which random strings are valid IPv6 addresses', () => {
  const piece = constantFrom('', '0', '1', 'ab', 'FFFF', '12345', ':', '::', '1.2.3.4', '1.2.3.04', 'g')
  check(
    property(array(piece, { minLength: 1, maxLength: 10 }), constantFrom('', ':'), (pieces, separator) => {
      const text = pieces.join(separator)
      if (!text.includes(':')) return
      assert.equal(parseIp(text) !== undefined, isIPv6(text), text)
    }),
    { numRuns: 5000 },
  )
})

test('parseCidr and cidrToRange agree with ipaddr.js for random prefixes', () => {
  const prefixArbitrary = oneof(
    tuple(ipv4Arbitrary, nat(32), constant(ipaddr.IPv4)),
    tuple(ipv6Arbitrary, nat(128), constant(ipaddr.IPv6)),
  )
  check(
    property(prefixArbitrary, ([ip, prefixBits, oracle]) => {
      const text = `${formatIp(ip)}/${prefixBits}`
      const cidr = parseCidr(text)
      assert.ok(cidr)
      const { family, first, last } = cidrToRange(cidr)
      assert.deepEqual(maskIp(ip, prefixBits), { family, bits: first })
      assert.deepEqual(
        toOctets(first, ip.family === 'ipv4' ? 4 : 16),
        oracle.networkAddressFromCIDR(text).toByteArray(),
      )
      if (ip.family === 'ipv4')
        assert.deepEqual(toOctets(last, 4), ipaddr.IPv4.broadcastAddressFromCIDR(text).toByteArray())
    }),
  )
})

/** Generates the two ends of an address range, in either order. */
const createRangeArbitrary = (family: IpFamily, max: bigint) =>
  tuple(constant(family), bigInt({ min: 0n, max }), bigInt({ min: 0n, max }))

test('findWidestPrefixLength returns a prefix that fits a random range while no wider one does', () => {
  check(
    property(
      oneof(createRangeArbitrary('ipv4', 0xffff_ffffn), createRangeArbitrary('ipv6', (1n << 128n) - 1n)),
      ([family, a, b]) => {
        const [low, high] = a < b ? [a, b] : [b, a]
        const fitsInRange = (prefixBits: number) => {
          const size = 1n << BigInt(ADDRESS_BITS[family] - prefixBits)
          const { bits } = maskIp({ family, bits: low + size - 1n }, prefixBits)
          return bits + size - 1n <= high
        }
        const widest = findWidestPrefixLength({ family, first: low, last: high })
        assert.ok(fitsInRange(widest))
        assert.ok(widest === 0 || !fitsInRange(widest - 1))
      },
    ),
  )
})
