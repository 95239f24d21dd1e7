// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mustParseIp } from '../../test/framework/builders/must-parse-ip.ts'
import { type AddressFamily, INITIAL_CODEC_OPTIONS, type PathAttributes } from './codec/message-types.ts'
import {
  buildOutboundAttributes,
  type OutboundAttributes,
  type OutboundSessionParams,
  type RouteSuppressionReason,
} from './outbound-attributes.ts'
import type { BgpPath } from './route.ts'

const IPV4 = mustParseIp('192.0.2.1')
const IPV6 = mustParseIp('2001:db8::1')
const LINK = mustParseIp('fe80::1')

const PATH: BgpPath = { localPref: null, communities: [], largeCommunities: [], med: null, prepend: [] }
const CODEC_OPTIONS: OutboundSessionParams['codecOptions'] = {
  ...INITIAL_CODEC_OPTIONS,
  fourOctetAs: true,
  families: new Set<AddressFamily>(['ipv4', 'ipv6']),
}
const EBGP: OutboundSessionParams = {
  asn: 64_500,
  transport: 'ipv4',
  localAddresses: { ipv4: IPV4, ipv6: IPV6, linkLocal: null },
  codecOptions: CODEC_OPTIONS,
  draining: false,
}
const IBGP: OutboundSessionParams = { ...EBGP, codecOptions: { ...CODEC_OPTIONS, internal: true } }
const makeEbgpAttributes = (asns: readonly number[]) =>
  ({ origin: 'igp', asPath: [{ type: 'sequence', asns }] }) as const
const EBGP_DEFAULTS = makeEbgpAttributes([64_500])
const IBGP_DEFAULTS = { origin: 'igp', asPath: [], localPref: 100 } as const
const SHUTDOWN = 0xffff_0000

const ATTRIBUTES: Readonly<{
  name: string
  egress: OutboundSessionParams
  path: Partial<BgpPath>
  attributes: PathAttributes
}>[] = [
  { name: 'sends the local AS as the AS_PATH on eBGP', egress: EBGP, path: {}, attributes: EBGP_DEFAULTS },
  {
    name: 'sends only localASN on eBGP if it is set',
    egress: { ...EBGP, asn: 4_200_000_000 },
    path: {},
    attributes: makeEbgpAttributes([4_200_000_000]),
  },
  {
    name: 'puts prepends after the local AS on eBGP',
    egress: EBGP,
    path: { prepend: [64_501, 64_501] },
    attributes: makeEbgpAttributes([64_500, 64_501, 64_501]),
  },
  { name: 'omits LOCAL_PREF on eBGP', egress: EBGP, path: { localPref: 200 }, attributes: EBGP_DEFAULTS },
  { name: 'sends MED on eBGP', egress: EBGP, path: { med: 20 }, attributes: { ...EBGP_DEFAULTS, med: 20 } },
  { name: 'sends a MED of 0 on eBGP', egress: EBGP, path: { med: 0 }, attributes: { ...EBGP_DEFAULTS, med: 0 } },
  {
    name: 'sends an empty AS_PATH and the default LOCAL_PREF on iBGP',
    egress: IBGP,
    path: {},
    attributes: IBGP_DEFAULTS,
  },
  { name: 'omits prepends on iBGP', egress: IBGP, path: { prepend: [64_501] }, attributes: IBGP_DEFAULTS },
  {
    name: 'sends the configured LOCAL_PREF on iBGP',
    egress: IBGP,
    path: { localPref: 200 },
    attributes: { ...IBGP_DEFAULTS, localPref: 200 },
  },
  {
    name: 'sends a LOCAL_PREF of 0 on iBGP',
    egress: IBGP,
    path: { localPref: 0 },
    attributes: { ...IBGP_DEFAULTS, localPref: 0 },
  },
  { name: 'sends MED on iBGP', egress: IBGP, path: { med: 20 }, attributes: { ...IBGP_DEFAULTS, med: 20 } },
  {
    name: 'communities',
    egress: EBGP,
    path: { communities: [1, 2] },
    attributes: { ...EBGP_DEFAULTS, communities: [1, 2] },
  },
  {
    name: 'sends large communities',
    egress: IBGP,
    path: { largeCommunities: ['1:2:3'] },
    attributes: { ...IBGP_DEFAULTS, largeCommunities: ['1:2:3'] },
  },
  {
    name: 'adds GRACEFUL_SHUTDOWN on eBGP while draining',
    egress: { ...EBGP, draining: true },
    path: {},
    attributes: { ...EBGP_DEFAULTS, communities: [SHUTDOWN] },
  },
  {
    name: 'inserts GRACEFUL_SHUTDOWN in ascending community order',
    egress: { ...EBGP, draining: true },
    path: { communities: [1, 0xffff_ff01] },
    attributes: { ...EBGP_DEFAULTS, communities: [1, SHUTDOWN, 0xffff_ff01] },
  },
  {
    name: 'does not duplicate GRACEFUL_SHUTDOWN',
    egress: { ...EBGP, draining: true },
    path: { communities: [SHUTDOWN] },
    attributes: { ...EBGP_DEFAULTS, communities: [SHUTDOWN] },
  },
  {
    name: 'sets LOCAL_PREF to 0 on iBGP while draining',
    egress: { ...IBGP, draining: true },
    path: { localPref: 200 },
    attributes: { ...IBGP_DEFAULTS, localPref: 0, communities: [SHUTDOWN] },
  },
]
for (const { name, egress, path, attributes } of ATTRIBUTES) {
  test(`when building the path attributes of an outgoing UPDATE, the BGP speaker ${name}`, () => {
    assert.deepEqual(mustBuildAttributes({ ...PATH, ...path }, 'ipv4', egress).attributes, attributes)
  })
}

function mustBuildAttributes(path: BgpPath, family: AddressFamily, egress: OutboundSessionParams): OutboundAttributes {
  const outgoing = buildOutboundAttributes(path, family, egress)
  return typeof outgoing === 'string' ? assert.fail(outgoing) : outgoing
}

const extended: OutboundSessionParams['codecOptions'] = {
  ...CODEC_OPTIONS,
  extendedNextHop: new Set<AddressFamily>(['ipv4']),
}
const overIpv6: OutboundSessionParams = { ...EBGP, transport: 'ipv6' }
const NO_ADDRESSES: OutboundSessionParams['localAddresses'] = { ipv4: null, ipv6: null, linkLocal: null }
const NEXT_HOPS: Readonly<{
  name: string
  family: AddressFamily
  egress: OutboundSessionParams
  expected: OutboundAttributes['nextHops'] | RouteSuppressionReason
}>[] = [
  { name: 'IPv4', family: 'ipv4', egress: EBGP, expected: [IPV4] },
  {
    name: 'an IPv4 route on an IPv4 session uses IPv4 despite extended next hop',
    family: 'ipv4',
    egress: { ...EBGP, codecOptions: extended },
    expected: [IPV4],
  },
  {
    name: 'an IPv4 route on an IPv6 session uses the local IPv4 address',
    family: 'ipv4',
    egress: overIpv6,
    expected: [IPV4],
  },
  {
    name: 'an IPv4 route on an IPv6 session uses IPv6 with extended next hop',
    family: 'ipv4',
    egress: { ...overIpv6, codecOptions: extended },
    expected: [IPV6],
  },
  {
    name: 'an IPv4 route on a link-local session uses the link-local address with extended next hop',
    family: 'ipv4',
    egress: { ...overIpv6, codecOptions: extended, localAddresses: { ...NO_ADDRESSES, linkLocal: LINK } },
    expected: [LINK],
  },
  {
    name: 'an IPv4 route on an IPv6 session is suppressed without a local IPv4 address',
    family: 'ipv4',
    egress: { ...overIpv6, localAddresses: { ...NO_ADDRESSES, ipv6: IPV6 } },
    expected: 'noNextHop',
  },
  { name: 'IPv6', family: 'ipv6', egress: overIpv6, expected: [IPV6] },
  {
    name: 'an IPv6 route to an on-link peer has global and link-local next hops',
    family: 'ipv6',
    egress: { ...overIpv6, localAddresses: { ...NO_ADDRESSES, ipv6: IPV6, linkLocal: LINK } },
    expected: [IPV6, LINK],
  },
  {
    name: 'an IPv6 route to an on-link peer uses only link-local without a global address',
    family: 'ipv6',
    egress: { ...overIpv6, localAddresses: { ...NO_ADDRESSES, linkLocal: LINK } },
    expected: [LINK],
  },
  {
    name: 'an IPv6 route on an IPv4 session uses the local IPv6 address',
    family: 'ipv6',
    egress: EBGP,
    expected: [IPV6],
  },
  {
    name: 'an IPv6 route on an IPv4 session is suppressed without a local IPv6 address',
    family: 'ipv6',
    egress: { ...EBGP, localAddresses: { ...NO_ADDRESSES, ipv4: IPV4 } },
    expected: 'noNextHop',
  },
  {
    name: 'a route is suppressed if its family was not negotiated',
    family: 'ipv6',
    egress: { ...EBGP, codecOptions: INITIAL_CODEC_OPTIONS },
    expected: 'familyNotNegotiated',
  },
]
for (const { name, family, egress, expected } of NEXT_HOPS) {
  test(`the speaker selects the next hop of an outgoing BGP route: ${name}`, () => {
    const outgoing = buildOutboundAttributes(PATH, family, egress)
    assert.deepEqual(typeof outgoing === 'string' ? outgoing : outgoing.nextHops, expected)
  })
}

/** Enough large communities, at 12 octets each, to overflow a 4,096-octet message. */
const TOO_MANY = Array.from({ length: 342 }, (_, at) => `1:1:${at}`)

test('buildOutboundAttributes suppresses attributes that exceed the message size unless extended messages are negotiated', () => {
  const path = { ...PATH, largeCommunities: TOO_MANY }
  assert.equal(buildOutboundAttributes(path, 'ipv4', EBGP), 'attributesTooLong')
  const longer = { ...EBGP, codecOptions: { ...CODEC_OPTIONS, maxBytes: 65_535 } }
  assert.equal(mustBuildAttributes(path, 'ipv4', longer).attributes.largeCommunities?.length, 342)
})

const DIFFERENT: [string, Partial<BgpPath>][] = [
  ['MED', { med: 1 }],
  ['communities', { communities: [1] }],
  ['other communities', { communities: [1, 2] }],
  ['large communities', { largeCommunities: ['1:2:3'] }],
  ['prepends', { prepend: [1] }],
]
test('the cache keys of outbound BGP path attributes differ exactly when the advertised attributes differ', () => {
  const keys = DIFFERENT.map(([, path]) => mustBuildAttributes({ ...PATH, ...path }, 'ipv4', EBGP).key)
  const sessions: OutboundSessionParams[] = [
    EBGP,
    IBGP,
    { ...EBGP, asn: 1 },
    { ...EBGP, localAddresses: { ...NO_ADDRESSES, ipv4: mustParseIp('192.0.2.2') } },
  ]
  keys.push(...sessions.map((egress) => mustBuildAttributes(PATH, 'ipv4', egress).key))
  keys.push(
    mustBuildAttributes(PATH, 'ipv6', EBGP).key,
    mustBuildAttributes(PATH, 'ipv4', { ...overIpv6, codecOptions: extended }).key,
  )
  const sameBits: OutboundSessionParams['localAddresses'] = { ...NO_ADDRESSES, ipv6: mustParseIp('::c000:201') } // Numerically equal to 192.0.2.1.
  keys.push(mustBuildAttributes(PATH, 'ipv4', { ...overIpv6, codecOptions: extended, localAddresses: sameBits }).key)
  assert.equal(new Set(keys).size, keys.length)
  assert.equal(
    mustBuildAttributes({ ...PATH, localPref: 7 }, 'ipv4', EBGP).key,
    mustBuildAttributes(PATH, 'ipv4', EBGP).key,
  )
})
