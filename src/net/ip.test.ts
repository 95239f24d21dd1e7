// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { isIPv6 } from 'node:net'
import { test } from 'node:test'
import { array, bigInt, assert as check, constant, constantFrom, nat, oneof, property, tuple } from 'fast-check'
import ipaddr from 'ipaddr.js'
import { ADDRESS_BITS, compareIp, formatIp, type Ip, type IpFamily, parseIp } from './ip.ts'
import { convertCidrToRange, findWidestPrefixLength, formatCidr, maskIp, parseCidr } from './prefix.ts'

const v4 = (bits: bigint): Ip => ({ family: 'ipv4', bits })
const v6 = (bits: bigint): Ip => ({ family: 'ipv6', bits })

const ADDRESS_CASES: Readonly<{ name: string; text: string; ip: Ip | undefined; canonical?: string }>[] = [
  { name: 'dotted decimal', text: '192.0.2.1', ip: v4(0xc000_0201n), canonical: '192.0.2.1' },
  { name: 'the lowest IPv4 address', text: '0.0.0.0', ip: v4(0n), canonical: '0.0.0.0' },
  { name: 'the highest IPv4 address', text: '255.255.255.255', ip: v4(0xffff_ffffn), canonical: '255.255.255.255' },
  { name: 'an octet above 255', text: '192.0.2.256', ip: undefined },
  { name: 'an octet with a leading zero', text: '192.0.2.010', ip: undefined },
  { name: 'three octets', text: '192.0.2', ip: undefined },
  { name: 'five octets', text: '192.0.2.1.1', ip: undefined },
  { name: 'an empty octet', text: '192..2.1', ip: undefined },
  { name: 'a trailing dot', text: '192.0.2.1.', ip: undefined },
  { name: 'a leading dot', text: '.192.0.2', ip: undefined },
  { name: 'hexadecimal', text: '0xc0.0.2.1', ip: undefined },
  { name: 'a plus sign', text: '+1.2.3.4', ip: undefined },
  { name: 'a leading space', text: ' 192.0.2.1', ip: undefined },
  { name: 'nothing', text: '', ip: undefined },
  { name: 'a host name', text: 'localhost', ip: undefined },
  { name: 'non-ASCII digits', text: '１.2.3.4', ip: undefined },
  { name: 'the unspecified IPv6 address', text: '::', ip: v6(0n), canonical: '::' },
  { name: 'loopback', text: '::1', ip: v6(1n), canonical: '::1' },
  {
    name: 'uppercase hexadecimal digits',
    text: '2001:DB8::A',
    ip: v6((0x2001_0db8n << 96n) | 0xan),
    canonical: '2001:db8::a',
  },
  {
    name: 'leading zeros in a group',
    text: '2001:0db8:0:0:0:0:0:1',
    ip: v6((0x2001_0db8n << 96n) | 1n),
    canonical: '2001:db8::1',
  },
  {
    name: 'a single zero group, which is not compressed (RFC 5952 §4.2.2)',
    text: '1:0:2:3:4:5:6:7',
    ip: v6(0x1_0000_0002_0003_0004_0005_0006_0007n),
    canonical: '1:0:2:3:4:5:6:7',
  },
  {
    name: 'two equal zero runs, of which the first is compressed (RFC 5952 §4.2.3)',
    text: '1:0:0:2:0:0:3:4',
    ip: v6(0x1_0000_0000_0002_0000_0000_0003_0004n),
    canonical: '1::2:0:0:3:4',
  },
  {
    name: 'two zero runs, of which the longer is compressed (RFC 5952 §4.2.3)',
    text: '1:0:0:2:0:0:0:3',
    ip: v6(0x1_0000_0000_0002_0000_0000_0000_0003n),
    canonical: '1:0:0:2::3',
  },
  { name: 'a trailing zero run', text: '1:2::', ip: v6(0x1_0002n << 96n), canonical: '1:2::' },
  {
    name: 'a :: that replaces one group',
    text: '1:2:3:4:5:6:7::',
    ip: v6(0x1_0002_0003_0004_0005_0006_0007_0000n),
    canonical: '1:2:3:4:5:6:7:0',
  },
  {
    name: 'an embedded dotted-decimal suffix',
    text: '64:ff9b::192.0.2.1',
    ip: v6((0x64_ff9bn << 96n) | 0xc000_0201n),
    canonical: '64:ff9b::c000:201',
  },
  {
    name: 'an IPv4-mapped address, which is IPv4 as in Go',
    text: '::ffff:192.0.2.1',
    ip: v4(0xc000_0201n),
    canonical: '192.0.2.1',
  },
  {
    name: 'an IPv4-mapped address in hexadecimal',
    text: '::ffff:c000:0201',
    ip: v4(0xc000_0201n),
    canonical: '192.0.2.1',
  },
  {
    name: 'an IPv4-compatible address, which stays IPv6',
    text: '::192.0.2.1',
    ip: v6(0xc000_0201n),
    canonical: '::c000:201',
  },
  { name: 'a :: that replaces no group', text: '1:2:3:4::5:6:7:8', ip: undefined },
  { name: 'two occurrences of ::', text: '1::2::3', ip: undefined },
  { name: 'three colons', text: ':::', ip: undefined },
  { name: 'a single colon', text: ':', ip: undefined },
  { name: 'nine groups', text: '1:2:3:4:5:6:7:8:9', ip: undefined },
  { name: 'seven groups', text: '1:2:3:4:5:6:7', ip: undefined },
  { name: 'a five-digit group', text: '12345::', ip: undefined },
  { name: 'a non-hexadecimal letter', text: '2001:db8::g', ip: undefined },
  { name: 'a zone suffix', text: 'fe80::1%eth0', ip: undefined },
  { name: 'brackets', text: '[::1]', ip: undefined },
  { name: 'dotted decimal in the middle', text: '1:192.0.2.1::', ip: undefined },
  { name: 'dotted decimal before ::', text: '192.0.2.1::', ip: undefined },
  { name: 'a trailing colon', text: '1:2:3:4:5:6:7:', ip: undefined },
  { name: 'a leading colon', text: ':1:2:3:4:5:6:7', ip: undefined },
  { name: 'an overlong string', text: `${'0'.repeat(1000)}:`, ip: undefined },
]
for (const { name, text, ip, canonical } of ADDRESS_CASES) {
  test(`parseIp accepts valid and rejects invalid addresses: ${name}`, () => {
    assert.deepEqual(parseIp(text), ip)
    if (ip) assert.equal(formatIp(ip), canonical)
  })
}

const CIDR_CASES: Readonly<{ name: string; text: string; canonical: string | undefined }>[] = [
  { name: 'clears the host bits', text: '198.51.100.10/24', canonical: '198.51.100.0/24' },
  { name: 'accepts a /32', text: '192.0.2.1/32', canonical: '192.0.2.1/32' },
  { name: 'accepts an IPv4 /0', text: '192.0.2.1/0', canonical: '0.0.0.0/0' },
  { name: 'accepts an IPv6 /0', text: '2001:db8::1/0', canonical: '::/0' },
  { name: 'IPv6', text: '2001:db8:1::1/48', canonical: '2001:db8:1::/48' },
  { name: 'rejects an IPv4 prefix length above 32', text: '192.0.2.0/33', canonical: undefined },
  { name: 'rejects an IPv6 prefix length above 128', text: '::/129', canonical: undefined },
  { name: 'rejects an empty prefix length', text: '192.0.2.0/', canonical: undefined },
  { name: 'rejects an address without a slash', text: '192.0.2.0', canonical: undefined },
  { name: 'rejects a signed prefix length', text: '192.0.2.0/+8', canonical: undefined },
  { name: 'rejects a netmask', text: '192.0.2.0/255.255.255.0', canonical: undefined },
  { name: 'rejects two slashes', text: '192.0.2.0/24/24', canonical: undefined },
  { name: 'rejects a space before the prefix length', text: '192.0.2.0/ 24', canonical: undefined },
  { name: 'rejects an IPv4-mapped address with an ambiguous /24', text: '::ffff:192.0.2.0/24', canonical: undefined },
  { name: 'rejects an IPv4-mapped address with /120', text: '::ffff:192.0.2.0/120', canonical: undefined },
]
for (const { name, text, canonical } of CIDR_CASES) {
  test(`when parsing a prefix in CIDR notation, parseCidr ${name}`, () => {
    const cidr = parseCidr(text)
    assert.equal(cidr && formatCidr(cidr), canonical)
  })
}

const RANGE_CASES: Readonly<{ name: string; first: string; last: string; widest: number }>[] = [
  { name: 'a single address', first: '192.0.2.7', last: '192.0.2.7', widest: 32 },
  { name: 'a range that equals a prefix', first: '192.0.2.0', last: '192.0.2.255', widest: 24 },
  { name: 'a range with unaligned ends', first: '192.0.2.10', last: '192.0.2.20', widest: 30 },
  { name: 'two addresses across a /25 boundary', first: '192.0.2.127', last: '192.0.2.128', widest: 32 },
  { name: 'all of IPv4', first: '0.0.0.0', last: '255.255.255.255', widest: 0 },
  { name: 'all of IPv6', first: '::', last: 'ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff', widest: 0 },
  { name: 'a range that ends at the highest address', first: '255.255.255.254', last: '255.255.255.255', widest: 31 },
]
for (const { name, first, last, widest } of RANGE_CASES) {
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

test('parseIp and formatIp agree with ipaddr.js for random addresses in every notation', async () => {
  await check(
    property(ipv4Arbitrary, (ip) => {
      assert.equal(formatIp(ip), new ipaddr.IPv4(toOctets(ip.bits, 4)).toString())
      assert.deepEqual(parseIp(formatIp(ip)), ip)
    }),
  )
  await check(
    property(ipv6Arbitrary, (ip) => {
      const oracle = new ipaddr.IPv6(toOctets(ip.bits, 16))
      const texts = [oracle.toNormalizedString(), oracle.toRFC5952String(), oracle.toString().toUpperCase()]
      for (const text of texts) assert.deepEqual(parseIp(text), ip)
      // ipaddr.js does not always compress the first of several equally long runs (RFC 5952 §4.2.3), but URL does.
      assert.equal(`[${formatIp(ip)}]`, new URL(`http://[${oracle.toNormalizedString()}]/`).hostname)
    }),
  )
})

test('parseIp agrees with inet_pton on which random strings are valid IPv6 addresses', async () => {
  const piece = constantFrom('', '0', '1', 'ab', 'FFFF', '12345', ':', '::', '1.2.3.4', '1.2.3.04', 'g')
  await check(
    property(array(piece, { minLength: 1, maxLength: 10 }), constantFrom('', ':'), (pieces, separator) => {
      const text = pieces.join(separator)
      if (!text.includes(':')) return
      assert.equal(parseIp(text) !== undefined, isIPv6(text), text)
    }),
    { numRuns: 5000 },
  )
})

test('parseCidr and convertCidrToRange agree with ipaddr.js for random prefixes', async () => {
  const prefixArbitrary = oneof(
    tuple(ipv4Arbitrary, nat(32), constant(ipaddr.IPv4)),
    tuple(ipv6Arbitrary, nat(128), constant(ipaddr.IPv6)),
  )

  await check(
    property(prefixArbitrary, ([ip, prefixBits, oracle]) => {
      const text = `${formatIp(ip)}/${prefixBits}`
      const cidr = parseCidr(text)
      assert.ok(cidr)

      const { family, first, last } = convertCidrToRange(cidr)
      assert.deepEqual(maskIp(ip, prefixBits), { family, bits: first })
      assert.deepEqual(
        toOctets(first, ip.family === 'ipv4' ? 4 : 16),
        oracle.networkAddressFromCIDR(text).toByteArray(),
      )
      if (ip.family === 'ipv4') {
        assert.deepEqual(toOctets(last, 4), ipaddr.IPv4.broadcastAddressFromCIDR(text).toByteArray())
      }
    }),
  )
})

/** Generates the two ends of an address range, in either order. */
const createRangeArbitrary = (family: IpFamily, max: bigint) =>
  tuple(constant(family), bigInt({ min: 0n, max }), bigInt({ min: 0n, max }))

test('findWidestPrefixLength returns a prefix that fits a random range while no wider one does', async () => {
  await check(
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
