// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mustParseIp } from '../../../test/framework/builders/must-parse-ip.ts'
import { buildPeer } from '../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { buildLink } from '../../../test/framework/fake/link-builder.ts'
import type { BgpPeerConfig } from '../../bgp/peer-config.ts'
import type { Peer } from '../../model/peer/peer.ts'
import { type BgpPeerContext, buildBgpPeerConfig } from './peer-config.ts'

const ETH0 = buildLink({ mac: null, linkLocal: 'fe80::5', addresses: [{ address: '192.168.1.10', prefixBits: 24 }] })
const CONTEXT: BgpPeerContext = {
  node: 'n1',
  routerId: 7,
  links: [ETH0],
  neighbor: null,
  bfdUp: null,
  strictStart: false,
  mayHaveOldBfdSession: false,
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
const CONFIGS: Readonly<{ name: string; fields: Partial<Peer>; expected: Partial<BgpPeerConfig['config']> }>[] = [
  { name: 'localASN in place of myASN', fields: { localAsn: 64_999 }, expected: { localAsn: 64_999 } },
  { name: 'dynamicASN', fields: { remoteAs: 'external' }, expected: { remoteAs: 'external' } },
  { name: 'a hold time of 0', fields: { holdMs: 0, keepaliveMs: 0 }, expected: { holdMs: 0, keepaliveMs: 0 } },
  {
    name: 'timers',
    fields: { holdMs: 9000, keepaliveMs: 3000, connectMs: 5000 },
    expected: { holdMs: 9000, keepaliveMs: 3000, connectMs: 5000 },
  },
  { name: 'IPv6', fields: IPV6, expected: { families: ['ipv6'], extendedNextHop: false } },
  {
    name: 'both address families for a dual-stack peer',
    fields: { dualStackAddressFamily: true },
    expected: { families: ['ipv4', 'ipv6'], extendedNextHop: false },
  },
  {
    name: 'extended next hop for IPv4 routes over an IPv6 session',
    fields: { ...IPV6, dualStackAddressFamily: true },
    expected: { families: ['ipv4', 'ipv6'], extendedNextHop: true },
  },
  {
    name: 'both address families for an unnumbered peer',
    fields: { address: null, interface: 'eth0' },
    expected: { families: ['ipv4', 'ipv6'], extendedNextHop: true },
  },
  {
    name: 'graceful restart',
    fields: { gracefulRestart: { restartMs: 90_000 } },
    expected: { gracefulRestart: { restartSeconds: 90 } },
  },
  { name: 'passive', fields: { passive: true }, expected: { passive: true } },
]
for (const { name, fields, expected } of CONFIGS) {
  test(`buildBgpPeerConfig translates a BGPPeer into a session configuration with ${name}`, () => {
    const { config } = buildConfig(fields)
    assert.deepEqual({ ...config, ...expected }, config)
  })
}

const LOCAL_SOURCE = { sourceAddress: mustParseIp('192.168.1.10') }
const discovered = { neighbor: 'fe80::1' }
const unnumbered = { address: null, interface: 'eth0' }
const DIALS: Readonly<{ name: string; fields: Partial<Peer>; context: Partial<BgpPeerContext>; expected: object }>[] = [
  {
    name: 'on the configured port',
    fields: { port: 1790 },
    context: {},
    expected: { to: { address: '192.168.1.1', port: 1790 } },
  },
  { name: 'from a local sourceAddress', fields: LOCAL_SOURCE, context: {}, expected: { from: '192.168.1.10' } },
  { name: 'with a TCP MD5 password', fields: { password: 'secret' }, context: {}, expected: { md5: 'secret' } },
  {
    name: 'with a minimum TTL of 255 for one GTSM hop',
    fields: { ttlSecurityHops: 1 },
    context: {},
    expected: { minTtl: 255 },
  },
  {
    name: 'with a minimum TTL of 253 for three GTSM hops',
    fields: { ttlSecurityHops: 3 },
    context: {},
    expected: { minTtl: 253 },
  },
  { name: 'through the VRF device', fields: { vrf: 'red' }, context: {}, expected: { device: 'red' } },
  {
    name: 'at the discovered link-local address if it is unnumbered',
    fields: unnumbered,
    context: discovered,
    expected: { to: { address: 'fe80::1%eth0', port: 179 } },
  },
  {
    name: 'with strictStart once BFD is up',
    fields: { bfdProfile: 'fast' },
    context: { bfdUp: true, strictStart: true },
    expected: {},
  },
  {
    name: 'while BFD is down if strictStart is off',
    fields: { bfdProfile: 'fast' },
    context: { bfdUp: false },
    expected: {},
  },
]
for (const { name, fields, context, expected } of DIALS) {
  test(`buildBgpPeerConfig configures the speaker to connect to the BGP peer ${name}`, () => {
    const { dial } = buildConfig(fields, context).transport
    assert.ok(dial)
    assert.deepEqual({ ...dial, ...expected }, dial)
  })
}

const BLOCKED_CASES: Readonly<{
  name: string
  fields: Partial<Peer>
  context: Partial<BgpPeerContext>
  reason: string
  message: RegExp
}>[] = [
  {
    name: 'a sourceAddress that the node does not have',
    fields: { sourceAddress: mustParseIp('192.168.1.99') },
    context: {},
    reason: 'sourceAddressMissing',
    message: /the node does not have the sourceAddress 192\.168\.1\.99/,
  },
  {
    name: 'a passive peer without --bgp-listen',
    fields: { passive: true },
    context: { listens: false },
    reason: 'notListening',
    message: /no --bgp-listen/,
  },
  {
    name: 'a missing interface',
    fields: { address: null, interface: 'eth9' },
    context: discovered,
    reason: 'interfaceMissing',
    message: /no interface eth9/,
  },
  {
    name: 'an interface without a discovered router',
    fields: unnumbered,
    context: {},
    reason: 'noNeighbor',
    message:
      /^no router advertisement has arrived on interface eth0 .*\. Enable IPv6 router advertisements on the router, or use peerAddress$/,
  },
  {
    name: 'strictStart',
    fields: { bfdProfile: 'fast' },
    context: { bfdUp: false, strictStart: true },
    reason: 'waitsForBfd',
    message: /fast has strictStart/,
  },
]
for (const { name, fields, context, reason, message } of BLOCKED_CASES) {
  test(`buildBgpPeerConfig prevents outgoing connections to a BGP peer because of ${name}`, () => {
    const { dialBlocker } = buildConfig(fields, context).transport
    assert.equal(dialBlocker?.reason, reason)
    assert.match(dialBlocker?.message ?? '', message)
  })
}

test('buildBgpPeerConfig accepts any sourceAddress in 127.0.0.0/8', () => {
  const links = [buildLink({ name: 'lo', mac: null, addresses: [{ address: '127.0.0.1', prefixBits: 8 }] })]
  assert.equal(buildConfig({ sourceAddress: mustParseIp('127.0.0.2') }, { links }).transport.dial?.from, '127.0.0.2')
})
