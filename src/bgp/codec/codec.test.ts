// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  BGP_TEST_VECTORS,
  buildUpdateFromHex,
  FOUR_OCTET_AS_OPTIONS,
  frameBgpMessage,
  prependBgpMarker,
  TWO_OCTET_AS_OPTIONS,
} from '../../../test/framework/builders/bgp/bgp-vectors.ts'
import { type Ip, parseIp } from '../../net/ip.ts'
import { decodeHex, encodeHex } from '../../net/mac-and-hex.ts'
import { type Cidr, parseCidr } from '../../net/prefix.ts'
import { decodeBgpMessage, encodeBgpMessage } from './codec.ts'
import type {
  AddressFamily,
  AsPathSegment,
  BgpCapability,
  BgpMessage,
  PathAttributes,
  ReachableNlri,
  UpdateMessage,
} from './message-types.ts'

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

const routerId = (last: number): number => 0x0a09_0000 + last
const path = (...asns: number[]): AsPathSegment[] => [{ type: 'sequence', asns }]
const multiprotocol = (family: AddressFamily): BgpCapability => ({ type: 'multiprotocol', family })
const both = [multiprotocol('ipv4'), multiprotocol('ipv6')]
const update: UpdateMessage = {
  type: 'update',
  reach: [],
  unreach: [],
  attributes: {},
  endOfRib: null,
  updateError: null,
}

function makeReach(nextHops: string[], ...prefixes: string[]): ReachableNlri {
  const cidrs = prefixes.map(cidr)
  return { family: cidrs[0]?.family ?? 'ipv4', nextHops: nextHops.map(ip), prefixes: cidrs }
}

function makeAnnouncement(at: ReachableNlri, attributes: PathAttributes): UpdateMessage {
  return { ...update, reach: [at], attributes: { origin: 'igp', ...attributes } }
}

function makeWithdrawal(prefix: string): UpdateMessage {
  return { ...update, unreach: [{ family: cidr(prefix).family, prefixes: [cidr(prefix)] }] }
}

function makeRestartCapability(restartSeconds: number, flags: string): BgpCapability {
  const families = (['ipv4', 'ipv6'] as const).map((family) => ({ family, preserved: flags.includes('F') }))
  const [restarting, notification] = [flags.includes('R'), flags.includes('N')]
  return { type: 'gracefulRestart', restarting, notification, restartSeconds, families }
}

const empty = new Uint8Array(0)
const unknown = (code: number, value = ''): BgpCapability => ({ type: 'unknown', code, value: decodeHex(value) })
const BIRD_LINK = 'fe80::cc50:4ff:fed8:988d'
const BIRD_CAPABILITIES: readonly BgpCapability[] = [
  ...both,
  { type: 'routeRefresh' },
  { type: 'extendedNextHop', family: 'ipv4' },
  { type: 'extendedMessage' },
  makeRestartCapability(60, ''),
]
const FRR_HOP = { origin: 'igp', asPath: path(64502), med: 0 } as const

function makeNotification(code: number, subcode: number, data: Uint8Array, reason = ''): BgpMessage {
  return { type: 'notification', code, subcode, data, reason }
}

const refresh = { type: 'routeRefresh', safi: 1 } as const

/** Expected decoded messages, by test vector name. */
const EXPECTED_MESSAGES: Readonly<Record<string, BgpMessage>> = {
  'open of ExaBGP, AS numbers of two octets': {
    type: 'open',
    asn: 64505,
    holdSeconds: 90,
    routerId: routerId(5),
    capabilities: [
      multiprotocol('ipv4'),
      { type: 'routeRefresh' },
      { type: 'enhancedRouteRefresh' },
      { type: 'extendedMessage' },
    ],
  },
  'open of BIRD, AS numbers of two octets': {
    type: 'open',
    asn: 23456,
    holdSeconds: 240,
    routerId: routerId(1),
    capabilities: [...BIRD_CAPABILITIES, { type: 'enhancedRouteRefresh' }, unknown(71)],
  },
  'open of ExaBGP, a parameter for each capability': {
    type: 'open',
    asn: 64504,
    holdSeconds: 90,
    routerId: routerId(4),
    capabilities: [
      ...both,
      { type: 'fourOctetAs', asn: 64504 },
      makeRestartCapability(60, 'RF'),
      { type: 'routeRefresh' },
      { type: 'enhancedRouteRefresh' },
      { type: 'extendedMessage' },
    ],
  },
  'open of BIRD, AS_TRANS': {
    type: 'open',
    asn: 23456,
    holdSeconds: 240,
    routerId: routerId(1),
    capabilities: [
      ...BIRD_CAPABILITIES,
      { type: 'fourOctetAs', asn: 4_200_000_001 },
      { type: 'enhancedRouteRefresh' },
      unknown(71),
    ],
  },
  'open of FRR over IPv6, extended next hop': {
    type: 'open',
    asn: 64502,
    holdSeconds: 180,
    routerId: routerId(2),
    capabilities: [
      multiprotocol('ipv4'),
      { type: 'extendedNextHop', family: 'ipv4' },
      multiprotocol('ipv6'),
      unknown(128),
      { type: 'routeRefresh' },
      { type: 'enhancedRouteRefresh' },
      { type: 'fourOctetAs', asn: 64502 },
      { type: 'extendedMessage' },
      unknown(69, '00010101 00020101'),
      { type: 'hostname', host: 'frr-a', domain: '' },
      makeRestartCapability(120, 'RN'),
      unknown(71, '00010180 000000 00020180 000000'),
    ],
  },
  'open of GoBGP': {
    type: 'open',
    asn: 64503,
    holdSeconds: 90,
    routerId: routerId(3),
    capabilities: [
      { type: 'routeRefresh' },
      { type: 'hostname', host: 'vm', domain: '' },
      ...both,
      { type: 'fourOctetAs', asn: 64503 },
      makeRestartCapability(120, 'N'),
      { type: 'extendedNextHop', family: 'ipv4' },
    ],
  },
  keepalive: { type: 'keepalive' },
  'ExaBGP, AS numbers of two octets': makeAnnouncement(makeReach(['10.9.0.5'], '192.0.2.4/32'), {
    asPath: path(64505),
    communities: [0xfbf9_0001],
  }),
  'BIRD, AS4_PATH': makeAnnouncement(makeReach(['10.9.0.1'], '0.0.0.0/0', '203.0.113.128/25'), {
    asPath: path(4_200_000_001),
  }),
  'BIRD, AS4_PATH between communities': makeAnnouncement(makeReach(['10.9.0.1'], '198.51.100.0/24'), {
    asPath: path(4_200_000_001),
    communities: [0xfbf4_0001],
    largeCommunities: ['64500:2:3'],
  }),
  'ExaBGP, all that a route can have': makeAnnouncement(makeReach(['10.9.0.4'], '192.0.2.0/25'), {
    asPath: path(64504, 4_200_000_777),
    med: 100,
    communities: [0xfbf8_0009],
    largeCommunities: ['64504:1:1'],
  }),
  'ExaBGP, IPv6 prefixes behind other attributes': makeAnnouncement(makeReach(['2001:db8:9::4'], '2001:db8:e::/48'), {
    asPath: path(64504),
  }),
  'BIRD, default route': makeAnnouncement(makeReach(['10.9.0.1'], '0.0.0.0/0', '203.0.113.128/25'), {
    asPath: path(4_200_000_001),
  }),
  'BIRD, communities': makeAnnouncement(makeReach(['10.9.0.1'], '198.51.100.0/24'), {
    asPath: path(4_200_000_001),
    communities: [0xfbf4_0001],
    largeCommunities: ['64500:2:3'],
  }),
  'BIRD, IPv6 with two next hops': makeAnnouncement(
    makeReach(['2001:db8:9::1', BIRD_LINK], '2001:db8:a::/48', '2001:db8:b::1/128'),
    { asPath: path(4_200_000_001) },
  ),
  'BIRD, IPv4 over IPv6 next hops': makeAnnouncement(
    makeReach(['2001:db8:9::1', BIRD_LINK], '0.0.0.0/0', '203.0.113.128/25'),
    {
      asPath: path(4_200_000_001),
    },
  ),
  'BIRD, IPv4 in MP_REACH_NLRI': makeAnnouncement(makeReach(['10.9.0.1'], '0.0.0.0/0', '203.0.113.128/25'), {
    asPath: path(4_200_000_001),
  }),
  'GoBGP, NEXT_HOP as the last attribute': makeAnnouncement(makeReach(['10.9.0.3'], '192.0.2.64/26'), {
    origin: 'incomplete',
    asPath: path(64503, 4_200_000_888),
    med: 9,
    communities: [0xfbf7_0001],
    largeCommunities: ['64503:1:2'],
  }),
  'GoBGP, IPv6': makeAnnouncement(makeReach(['2001:db8:9::3'], '2001:db8:d::/48'), {
    origin: 'incomplete',
    asPath: path(64503),
  }),
  'FRR, aggregate': makeAnnouncement(makeReach(['10.9.0.2'], '192.0.0.0/16'), {
    ...FRR_HOP,
    atomicAggregate: true,
    aggregator: { asn: 64502, address: routerId(2) },
  }),
  // An IPv4-mapped IPv6 address must remain an IPv6 address.
  'FRR, IPv6 with an IPv4 next hop': makeAnnouncement(
    { family: 'ipv6', nextHops: [{ family: 'ipv6', bits: 0xffff_0a09_0002n }], prefixes: [cidr('2001:db8:c::/48')] },
    FRR_HOP,
  ),
  'FRR, IPv4 over an IPv6 next hop': makeAnnouncement(makeReach(['2001:db8:9::2'], '192.0.2.0/24'), FRR_HOP),
  'FRR, withdrawn': makeWithdrawal('192.0.2.0/24'),
  'FRR, withdrawn IPv6': makeWithdrawal('2001:db8:c::/48'),
  'FRR, IPv4 withdrawn in MP_UNREACH_NLRI': makeWithdrawal('192.0.2.0/24'),
  'end of RIB': { ...update, endOfRib: 'ipv4' },
  'end of RIB of FRR for IPv6': { ...update, endOfRib: 'ipv6' },
  'end of RIB of ExaBGP for IPv6': { ...update, endOfRib: 'ipv6' },
  refresh: { ...refresh, afi: 1, family: 'ipv4', subtype: 0 },
  'refresh begins': { ...refresh, afi: 1, family: 'ipv4', subtype: 1 },
  'refresh of IPv6 ends': { ...refresh, afi: 2, family: 'ipv6', subtype: 2 },
  'notification of FRR, invalid network': makeNotification(3, 10, empty),
  'notification of BIRD, wrong AS': makeNotification(2, 2, decodeHex('0000fbf7')),
  'notification of BIRD, text in two scripts': makeNotification(
    6,
    2,
    decodeHex('1a 6d6f76656420746f207261636b203420e280932064c3a96ac3a0'),
    'moved to rack 4 – déjà',
  ),
  'notification of FRR, shutdown': makeNotification(
    6,
    2,
    decodeHex('15 6d61696e74656e616e63652077696e646f77203132'),
    'maintenance window 12',
  ),
}
for (const { name, asBytes, hex, canonicalHex } of BGP_TEST_VECTORS) {
  const codecOptions = asBytes === 4 ? FOUR_OCTET_AS_OPTIONS : TWO_OCTET_AS_OPTIONS
  test(`BGP codec decodes and re-encodes the test vector: ${name}`, () => {
    const message = decodeBgpMessage(prependBgpMarker(hex), codecOptions)
    assert.deepEqual(message, EXPECTED_MESSAGES[name])
    assert(!('malformed' in message))
    assert.equal(encodeHex(encodeBgpMessage(message, codecOptions)), encodeHex(prependBgpMarker(canonicalHex ?? hex)))
    assert.deepEqual(decodeBgpMessage(prependBgpMarker(canonicalHex ?? hex), codecOptions), message)
  })
}

test('every BGP codec test vector has an expected message of the same name, and vice versa', () => {
  assert.deepEqual(BGP_TEST_VECTORS.map(({ name }) => name).toSorted(), Object.keys(EXPECTED_MESSAGES).toSorted())
})

for (const { name, hex } of BGP_TEST_VECTORS) {
  test(`decodeBgpMessage reports Bad Message Length for a message truncated at any byte: ${name}`, () => {
    const bytes = prependBgpMarker(hex)
    for (let length = 0; length < bytes.length; length++) {
      const result = decodeBgpMessage(bytes.subarray(0, length), FOUR_OCTET_AS_OPTIONS)
      assert('malformed' in result, `${hex}: ${length}`)
      assert.deepEqual([result.malformed.code, result.malformed.subcode], [1, 2])
    }
  })
}

test('decodeBgpMessage never throws on a truncated body with a consistent header length', () => {
  const outcomes = new Set<string>()
  for (const { hex, asBytes } of BGP_TEST_VECTORS) {
    const bytes = prependBgpMarker(hex)
    for (let length = 19; length < bytes.length; length++) {
      const cut = frameBgpMessage(bytes[18] ?? 0, bytes.subarray(19, length))
      const result = decodeBgpMessage(cut, asBytes === 4 ? FOUR_OCTET_AS_OPTIONS : TWO_OCTET_AS_OPTIONS)
      if ('malformed' in result) outcomes.add(`${result.malformed.code}/${result.malformed.subcode}`)
      else {
        outcomes.add(result.type)
        // A truncated UPDATE may still be valid, but must never contain more than the original.
        if (result.type === 'update') assert(result.reach.length + result.unreach.length <= 1)
      }
    }
  }
  assert.deepEqual(outcomes, new Set(['1/2', '2/0', '3/1', '3/10', 'update', 'notification']))
})

test('decodeBgpMessage returns messages that do not alias the input buffer', () => {
  // This UPDATE has two attributes that are kept undecoded.
  const undecoded = buildUpdateFromHex('40010100 400200 4003040a090002 c010080002fbf600000001 c06301aa', '18 c00002')
  const all = BGP_TEST_VECTORS.map(
    ({ hex, asBytes }) =>
      [prependBgpMarker(hex), asBytes === 4 ? FOUR_OCTET_AS_OPTIONS : TWO_OCTET_AS_OPTIONS] as const,
  )
  for (const [bytes, codecOptions] of [...all, [undecoded, FOUR_OCTET_AS_OPTIONS] as const]) {
    const copy = Uint8Array.from(bytes)
    const message = decodeBgpMessage(copy, codecOptions)
    copy.fill(0xee)
    assert.deepEqual(message, decodeBgpMessage(bytes, codecOptions))
  }
})

/** Each case has a name, the message in hex, and the expected error code/subcode and data. */
const MALFORMED: Readonly<{ name: string; hex: string; expected: string; data: string }>[] = [
  { name: 'nothing', hex: '', expected: '1/2', data: '' },
  { name: 'a marker that ends with a zero byte', hex: `${'ff'.repeat(15)}00 0013 04`, expected: '1/1', data: '' },
  { name: 'a marker of zeros', hex: `${'00'.repeat(16)} 0013 04`, expected: '1/1', data: '' },
  { name: 'length 0', hex: `${'ff'.repeat(16)} 0000 04`, expected: '1/2', data: '0000' },
  { name: 'length 18', hex: `${'ff'.repeat(16)} 0012 04`, expected: '1/2', data: '0012' },
  { name: 'length 4097', hex: `${'ff'.repeat(16)} 1001 02`, expected: '1/2', data: '1001' },
  { name: 'length 65535', hex: `${'ff'.repeat(16)} ffff 02`, expected: '1/2', data: 'ffff' },
  { name: 'more bytes than the header length', hex: `${'ff'.repeat(16)} 0013 04 00`, expected: '1/2', data: '0013' },
  { name: 'length 0 of type 0', hex: `${'ff'.repeat(16)} 0000 00`, expected: '1/2', data: '0000' },
  { name: 'type 0', hex: `${'ff'.repeat(16)} 0013 00`, expected: '1/3', data: '00' },
  { name: 'type 6', hex: `${'ff'.repeat(16)} 0013 06`, expected: '1/3', data: '06' },
  { name: 'type 255', hex: `${'ff'.repeat(16)} 0013 ff`, expected: '1/3', data: 'ff' },
  { name: 'a KEEPALIVE with a body', hex: `${'ff'.repeat(16)} 0014 04 00`, expected: '1/2', data: '0014' },
  { name: 'an OPEN of 28 bytes', hex: `${'ff'.repeat(16)} 001c 01 04fbf6005a0a090002`, expected: '1/2', data: '001c' },
  { name: 'an UPDATE of 22 bytes', hex: `${'ff'.repeat(16)} 0016 02 000000`, expected: '1/2', data: '0016' },
  { name: 'a NOTIFICATION of 20 bytes', hex: `${'ff'.repeat(16)} 0014 03 06`, expected: '1/2', data: '0014' },
  { name: 'a ROUTE-REFRESH of 22 bytes', hex: `${'ff'.repeat(16)} 0016 05 000100`, expected: '1/2', data: '0016' },
  {
    name: 'a Beginning of Route Refresh with an extra byte',
    hex: `${'ff'.repeat(16)} 0018 05 0001 01 01 00`,
    expected: '7/1',
    data: '',
  },
  {
    name: 'an End of Route Refresh with route filters',
    hex: `${'ff'.repeat(16)} 001b 05 0001 02 01 01 40 0000`,
    expected: '7/1',
    data: '',
  },
]
for (const { name, hex, expected, data } of MALFORMED) {
  test(`decodeBgpMessage rejects ${name} with NOTIFICATION ${expected}`, () => {
    const result = decodeBgpMessage(decodeHex(hex), FOUR_OCTET_AS_OPTIONS)
    assert('malformed' in result)
    const { code, subcode } = result.malformed
    assert.equal(`${code}/${subcode}`, expected)
    // RFC 7313 §5: the error data is the complete message.
    assert.equal(encodeHex(result.malformed.data), encodeHex(code === 7 ? decodeHex(hex) : decodeHex(data)))
    assert.notEqual(result.malformed.reason, '')
  })
}

test('decodeBgpMessage ignores route filters in a ROUTE-REFRESH and passes an unknown subtype through', () => {
  const plain = decodeBgpMessage(frameBgpMessage(5, '0001 00 01 01 40 0000'), FOUR_OCTET_AS_OPTIONS)
  assert.deepEqual(plain, { ...refresh, afi: 1, family: 'ipv4', subtype: 0 })
  const unknownSubtype = decodeBgpMessage(frameBgpMessage(5, '0019 07 46'), FOUR_OCTET_AS_OPTIONS)
  assert.deepEqual(unknownSubtype, { type: 'routeRefresh', afi: 25, safi: 70, family: null, subtype: 7 })
})

test('extended messages allow an UPDATE of 65,535 bytes but keep OPEN and KEEPALIVE at 4,096 (RFC 8654)', () => {
  const extended = { ...FOUR_OCTET_AS_OPTIONS, maxBytes: 65_535 }
  const prefixes = new Uint8Array(65_535 - 19)
  prefixes[0] = (prefixes.length - 4) >> 8
  prefixes[1] = (prefixes.length - 4) & 255
  const long = decodeBgpMessage(frameBgpMessage(2, prefixes), extended)
  assert(!('malformed' in long) && long.type === 'update')
  assert.equal(long.unreach[0]?.prefixes.length, 65_512)
  for (const type of [1, 4]) {
    const result = decodeBgpMessage(frameBgpMessage(type, new Uint8Array(4097 - 19)), extended)
    assert('malformed' in result)
    assert.deepEqual([result.malformed.code, result.malformed.subcode], [1, 2])
  }
})

test('encodeBgpMessage throws if a message exceeds the negotiated maximum size', () => {
  const prefixes = Array.from({ length: 1100 }, () => cidr('192.0.2.0/24'))
  assert.throws(
    () => encodeBgpMessage({ ...update, unreach: [{ family: 'ipv4', prefixes }] }, FOUR_OCTET_AS_OPTIONS),
    assert.AssertionError,
  )
})
