// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildPeer } from '../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { buildLink } from '../../../test/framework/fake/link-builder.ts'
import type { BgpPeerConfig } from '../../bgp/peer-config.ts'
import type { Peer } from '../../model/peer.ts'
import { type Ip, parseIp } from '../../net/ip.ts'
import { type BgpPeerContext, buildBgpPeerConfig } from './peer-config.ts'

const mustParseIp = (text: string): Ip => parseIp(text) ?? assert.fail(text)
const ETH0 = buildLink({ mac: null, linkLocal: 'fe80::5', addresses: [{ address: '192.168.1.10', prefixBits: 24 }] })
const CONTEXT: BgpPeerContext = {
  node: 'n1',
  routerId: 7,
  links: [ETH0],
  neighbour: null,
  bfdUp: null,
  strictStart: false,
  listens: true,
  leaving: null,
}
const buildConfig = (fields: Partial<Peer> = {}, context: Partial<BgpPeerContext> = {}): BgpPeerConfig =>
  buildBgpPeerConfig(buildPeer('tor', ['n1'], fields), { ...CONTEXT, ...context })

test("buildBgpPeerConfig defaults to MetalLB's hold time and the peer's address family", () => {
  assert.deepEqual(buildConfig(), {
    name: 'tor',
    config: {
      localAsn: 64_500,
      remoteAs: 64_501,
      routerId: 7,
      holdMs: 90_000,
      keepaliveMs: null,
      connectMs: null,
      passive: false,
      families: ['ipv4'],
      extendedNextHop: false,
      gracefulRestart: null,
      hostname: 'n1',
    },
    transport: { dial: { to: { address: '192.168.1.1', port: 179 } }, dialBlocker: null },
  })
})

const IPV6 = { address: mustParseIp('2001:db8::1') }
const CONFIGS: [string, Partial<Peer>, Partial<BgpPeerConfig['config']>][] = [
  ['localASN in place of myASN', { localAsn: 64_999 }, { localAsn: 64_999 }],
  ['dynamicASN', { remoteAs: 'external' }, { remoteAs: 'external' }],
  ['a hold time of 0', { holdMs: 0, keepaliveMs: 0 }, { holdMs: 0, keepaliveMs: 0 }],
  [
    'timers',
    { holdMs: 9000, keepaliveMs: 3000, connectMs: 5000 },
    { holdMs: 9000, keepaliveMs: 3000, connectMs: 5000 },
  ],
  ['IPv6', IPV6, { families: ['ipv6'], extendedNextHop: false }],
  [
    'both address families for a dual-stack peer',
    { dualStackAddressFamily: true },
    { families: ['ipv4', 'ipv6'], extendedNextHop: false },
  ],
  [
    'extended next hop for IPv4 routes over an IPv6 session',
    { ...IPV6, dualStackAddressFamily: true },
    { families: ['ipv4', 'ipv6'], extendedNextHop: true },
  ],
  [
    'both address families for an unnumbered peer',
    { address: null, interface: 'eth0' },
    { families: ['ipv4', 'ipv6'], extendedNextHop: true },
  ],
  ['graceful restart', { gracefulRestart: { restartMs: 90_000 } }, { gracefulRestart: { restartSeconds: 90 } }],
  ['passive', { passive: true }, { passive: true }],
]
for (const [name, fields, expected] of CONFIGS) {
  test(`buildBgpPeerConfig configures the session with ${name}`, () => {
    const { config } = buildConfig(fields)
    assert.deepEqual({ ...config, ...expected }, config)
  })
}

const LOCAL_SOURCE = { sourceAddress: mustParseIp('192.168.1.10') }
const discovered = { neighbour: 'fe80::1' }
const unnumbered = { address: null, interface: 'eth0' }
const DIALS: [string, Partial<Peer>, Partial<BgpPeerContext>, object][] = [
  ['on the configured port', { port: 1790 }, {}, { to: { address: '192.168.1.1', port: 1790 } }],
  ['from a local sourceAddress', LOCAL_SOURCE, {}, { from: '192.168.1.10' }],
  ['with a TCP MD5 password', { password: 'secret' }, {}, { md5: 'secret' }],
  ['with a minimum TTL of 255 for one GTSM hop', { ttlSecurityHops: 1 }, {}, { minTtl: 255 }],
  ['with a minimum TTL of 253 for three GTSM hops', { ttlSecurityHops: 3 }, {}, { minTtl: 253 }],
  ['through the VRF device', { vrf: 'red' }, {}, { device: 'red' }],
  [
    'at the discovered link-local address if it is unnumbered',
    unnumbered,
    discovered,
    { to: { address: 'fe80::1%eth0', port: 179 } },
  ],
  ['with strictStart once BFD is up', { bfdProfile: 'fast' }, { bfdUp: true, strictStart: true }, {}],
  ['while BFD is down if strictStart is off', { bfdProfile: 'fast' }, { bfdUp: false }, {}],
]
for (const [name, fields, context, expected] of DIALS) {
  test(`buildBgpPeerConfig dials the peer ${name}`, () => {
    const { dial } = buildConfig(fields, context).transport
    assert.ok(dial)
    assert.deepEqual({ ...dial, ...expected }, dial)
  })
}

const BLOCKED_CASES: [string, Partial<Peer>, Partial<BgpPeerContext>, string, RegExp][] = [
  [
    'a sourceAddress that the node does not have',
    { sourceAddress: mustParseIp('192.168.1.99') },
    {},
    'sourceAddressMissing',
    /node n1 does not have the sourceAddress 192\.168\.1\.99/,
  ],
  ['a passive peer without --bgp-listen', { passive: true }, { listens: false }, 'notListening', /no --bgp-listen/],
  ['a missing interface', { address: null, interface: 'eth9' }, discovered, 'interfaceMissing', /no interface eth9/],
  ['an interface without a discovered router', unnumbered, {}, 'noNeighbour', /interface eth0/],
  ['strictStart', { bfdProfile: 'fast' }, { bfdUp: false, strictStart: true }, 'waitsForBfd', /fast has strictStart/],
]
for (const [name, fields, context, reason, message] of BLOCKED_CASES) {
  test(`buildBgpPeerConfig blocks dialing because of ${name}`, () => {
    const { dialBlocker } = buildConfig(fields, context).transport
    assert.equal(dialBlocker?.reason, reason)
    assert.match(dialBlocker?.message ?? '', message)
  })
}
