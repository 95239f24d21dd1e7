// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildUpdateFromHex,
  FOUR_OCTET_AS_OPTIONS,
  IBGP_OPTIONS,
} from '../../../test/framework/builders/bgp/bgp-vectors.ts'
import { type Ip, parseIp } from '../../net/ip.ts'
import { encodeHex } from '../../net/mac-and-hex.ts'
import { type Cidr, formatCidr, parseCidr } from '../../net/prefix.ts'
import { decodeBgpMessage, encodeBgpMessage } from './codec.ts'
import type { CodecOptions, PathAttributes, ReachableNlri, UpdateMessage } from './message-types.ts'
import { getEncodedPrefixSize } from './nlri.ts'
import { canAttributesFitInUpdate, packAnnouncements, packWithdrawals } from './update-encode.ts'

function ip(text: string): Ip {
  const parsed = parseIp(text)
  assert(parsed)
  return parsed
}

function cidr(text: string): Cidr {
  const parsed = parseCidr(text)
  assert(parsed)
  return parsed
}

const EXTENDED: CodecOptions = { ...FOUR_OCTET_AS_OPTIONS, maxBytes: 65_535 }
const LOCAL_ATTRIBUTES: PathAttributes = { origin: 'igp', asPath: [{ type: 'sequence', asns: [64502] }] }
const HOP6 = '20010db8000900000000000000000002'
const LINK6 = 'fe800000000000000000000000000002'

test('UPDATE encoder writes MP_REACH_NLRI first and the other attributes in type code order (RFC 7606 §5.1)', () => {
  const attributes: PathAttributes = {
    unknown: [
      { flags: 0xc0, code: 16, value: new Uint8Array(8) },
      { flags: 0xf0, code: 99, value: Uint8Array.of(1) },
    ],
    largeCommunities: ['1:2:3', '4294967295:0:1'],
    clusterList: [7],
    originatorId: 8,
    communities: [0xffff_ff01],
    aggregator: { asn: 64502, address: 9 },
    atomicAggregate: true,
    localPref: 100,
    med: 5,
    asPath: [],
    origin: 'incomplete',
  }

  const reach: ReachableNlri = { family: 'ipv4', nextHops: [ip('10.9.0.2')], prefixes: [cidr('192.0.2.0/24')] }
  const before = '40010102 400200'
  const after =
    '80040400000005 40050400000064 400600 c007080000fbf600000009 c00804ffffff01 80090400000008 800a0400000007 c010080000000000000000 c02018000000010000000200000003ffffffff0000000000000001 e0630101'
  assert.deepEqual(
    [...packAnnouncements(reach, attributes, IBGP_OPTIONS)],
    [buildUpdateFromHex(`${before} 400304 0a090002 ${after}`, '18 c00002')],
  )

  const reach6: ReachableNlri = { family: 'ipv6', nextHops: [ip('2001:db8:9::2')], prefixes: [cidr('2001:db8:c::/48')] }
  assert.deepEqual(
    [...packAnnouncements(reach6, attributes, IBGP_OPTIONS)],
    [buildUpdateFromHex(`800e1c 0002 01 10 ${HOP6} 00 30 20010db8000c ${before} ${after}`)],
  )
})

/** Each case has a name, a prefix, its next hops and the expected MP_REACH_NLRI in hex. */
const HOPS: Readonly<{ name: string; prefix: string; nextHops: string[]; attribute: string }>[] = [
  {
    name: 'IPv6 with global and link-local next hops',
    prefix: '2001:db8:c::/48',
    nextHops: ['2001:db8:9::2', 'fe80::2'],
    attribute: `800e2c 0002 01 20 ${HOP6} ${LINK6} 00 30 20010db8000c`,
  },
  {
    name: 'IPv4 with an IPv6 next hop',
    prefix: '192.0.2.0/24',
    nextHops: ['2001:db8:9::2'],
    attribute: `800e19 0001 01 10 ${HOP6} 00 18 c00002`,
  },
  {
    name: 'IPv4 with global and link-local IPv6 next hops',
    prefix: '192.0.2.0/24',
    nextHops: ['2001:db8:9::2', 'fe80::2'],
    attribute: `800e29 0001 01 20 ${HOP6} ${LINK6} 00 18 c00002`,
  },
  {
    name: 'IPv6 with an IPv4 next hop as ::ffff:10.9.0.2',
    prefix: '2001:db8:c::/48',
    nextHops: ['10.9.0.2'],
    attribute: `800e1c 0002 01 10 00000000000000000000ffff0a090002 00 30 20010db8000c`,
  },
]
for (const { name, prefix, nextHops, attribute } of HOPS) {
  test(`packAnnouncements and encodeBgpMessage produce the same MP_REACH_NLRI for ${name}`, () => {
    const prefixes = [cidr(prefix)]
    const reach: ReachableNlri = { family: prefixes[0]?.family ?? 'ipv4', nextHops: nextHops.map(ip), prefixes }
    const [bytes = new Uint8Array(0), ...more] = packAnnouncements(reach, LOCAL_ATTRIBUTES, FOUR_OCTET_AS_OPTIONS)
    assert.equal(encodeHex(bytes), encodeHex(buildUpdateFromHex(`${attribute} 40010100 40020602010000fbf6`)))
    assert.equal(more.length, 0)
    const update: UpdateMessage = {
      type: 'update',
      reach: [reach],
      unreach: [],
      attributes: LOCAL_ATTRIBUTES,
      endOfRib: null,
      updateError: null,
    }
    assert.deepEqual(encodeBgpMessage(update, FOUR_OCTET_AS_OPTIONS), bytes)
  })
}

/** Generates prefixes of varying lengths, so that no message is exactly full by coincidence. */
function generatePrefixes(family: 'ipv4' | 'ipv6', count: number): Cidr[] {
  return Array.from({ length: count }, (_, index) =>
    family === 'ipv4'
      ? cidr(`${1 + (index >> 16)}.${(index >> 8) & 255}.${index & 255}.0/${24 + (index % 9)}`)
      : cidr(`2001:db8:${index.toString(16)}::/${index % 3 === 0 ? 48 : 128 - (index % 70)}`),
  )
}

const ENCODING_CASES: Readonly<{ name: string; family: ReachableNlri['family']; nextHops: string[] }>[] = [
  { name: 'IPv4', family: 'ipv4', nextHops: ['10.9.0.2'] },
  { name: 'IPv4 over IPv6', family: 'ipv4', nextHops: ['2001:db8:9::2', 'fe80::2'] },
  { name: 'IPv6', family: 'ipv6', nextHops: ['2001:db8:9::2'] },
]
for (const { name, family, nextHops } of ENCODING_CASES) {
  for (const codecOptions of [FOUR_OCTET_AS_OPTIONS, EXTENDED]) {
    const prefixes = generatePrefixes(family, 20_000)

    test(`packAnnouncements packs 20,000 ${name} prefixes in order into full messages of ${codecOptions.maxBytes} bytes`, () => {
      const reach: ReachableNlri = { family, nextHops: nextHops.map(ip), prefixes }
      assertFullyPacked([...packAnnouncements(reach, LOCAL_ATTRIBUTES, codecOptions)], prefixes, codecOptions)
    })

    test(`packWithdrawals packs 20,000 ${name} prefixes in order into full messages of ${codecOptions.maxBytes} bytes`, () => {
      assertFullyPacked([...packWithdrawals({ family, prefixes }, codecOptions)], prefixes, codecOptions)
    })
  }
}

/** Asserts that every message decodes without an error and has no space for the first prefix of the next message. */
function assertFullyPacked(
  messages: readonly Uint8Array[],
  prefixes: readonly Cidr[],
  codecOptions: CodecOptions,
): void {
  let at = 0
  for (const bytes of messages) {
    const result = decodeBgpMessage(bytes, codecOptions)
    assert(!('malformed' in result) && result.type === 'update')
    assert.equal(result.updateError, null)
    assert.equal(result.reach.length + result.unreach.length, 1, 'an UPDATE must carry only one kind of prefixes')
    const found = result.reach[0]?.prefixes ?? result.unreach[0]?.prefixes ?? []
    assert.deepEqual(found.map(formatCidr), prefixes.slice(at, at + found.length).map(formatCidr))
    at += found.length
    const next = prefixes[at]
    assert(bytes.length <= codecOptions.maxBytes)
    assert(
      next === undefined || bytes.length + getEncodedPrefixSize(next) > codecOptions.maxBytes,
      'the next prefix would have fit in this message',
    )
  }
  assert.equal(at, prefixes.length)
}

test('UPDATE packing produces no message for an empty prefix list', () => {
  assert.deepEqual(
    [
      ...packAnnouncements(
        { family: 'ipv4', nextHops: [ip('10.9.0.2')], prefixes: [] },
        LOCAL_ATTRIBUTES,
        FOUR_OCTET_AS_OPTIONS,
      ),
    ],
    [],
  )
  assert.deepEqual([...packWithdrawals({ family: 'ipv6', prefixes: [] }, FOUR_OCTET_AS_OPTIONS)], [])
})

for (const { length, header } of [
  { length: 255, header: 'c063ff' },
  { length: 256, header: 'd0630100' },
] as const) {
  test(`UPDATE encoder gives an attribute of ${length} bytes a length field of ${length < 256 ? 'one byte' : 'two bytes'}`, () => {
    const unknown = [{ flags: 0xc0, code: 99, value: new Uint8Array(length).fill(7) }]
    const reach: ReachableNlri = { family: 'ipv4', nextHops: [ip('10.9.0.2')], prefixes: [cidr('192.0.2.0/24')] }
    const [bytes = new Uint8Array(0)] = packAnnouncements(
      reach,
      { ...LOCAL_ATTRIBUTES, unknown },
      FOUR_OCTET_AS_OPTIONS,
    )
    assert.ok(encodeHex(bytes).includes(`0a090002${header}07`))
    const result = decodeBgpMessage(bytes, FOUR_OCTET_AS_OPTIONS)
    assert(!('malformed' in result) && result.type === 'update')
    assert.deepEqual(result.attributes.unknown?.[0]?.value, unknown[0]?.value)
  })
}

for (const { name, family, nextHops } of ENCODING_CASES) {
  test(`canAttributesFitInUpdate predicts exactly whether a BGP UPDATE can hold the attributes and the longest ${name} prefix`, () => {
    const longest = cidr(family === 'ipv4' ? '192.0.2.1/32' : '2001:db8::1/128')
    const reach: ReachableNlri = { family, nextHops: nextHops.map(ip), prefixes: [longest, longest] }
    let fitted = 0
    // Grow an unknown attribute byte by byte across the size limit.
    for (let length = 3900; length < 4100; length++) {
      const attributes = { ...LOCAL_ATTRIBUTES, unknown: [{ flags: 0xc0, code: 99, value: new Uint8Array(length) }] }
      if (canAttributesFitInUpdate(reach, attributes, FOUR_OCTET_AS_OPTIONS)) {
        fitted++
        for (const bytes of packAnnouncements(reach, attributes, FOUR_OCTET_AS_OPTIONS)) assert(bytes.length <= 4096)
      } else {
        assert.throws(() => [...packAnnouncements(reach, attributes, FOUR_OCTET_AS_OPTIONS)], assert.AssertionError)
      }
    }
    assert(fitted > 50 && fitted < 200)
  })
}

test('encodeBgpMessage throws on an UPDATE that would need two MP_REACH_NLRI attributes', () => {
  const reach: ReachableNlri = { family: 'ipv6', nextHops: [ip('2001:db8:9::2')], prefixes: [cidr('2001:db8:c::/48')] }
  const update: UpdateMessage = {
    type: 'update',
    reach: [reach, reach],
    unreach: [],
    attributes: LOCAL_ATTRIBUTES,
    endOfRib: null,
    updateError: null,
  }
  assert.throws(() => encodeBgpMessage(update, FOUR_OCTET_AS_OPTIONS), assert.AssertionError)
})
