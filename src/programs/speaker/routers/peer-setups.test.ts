// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { peer } from '../../../../test/plan/sample-world.ts'
import { buildLink } from '../../../../test/sim/link-builder.ts'
import type { PeerSetup } from '../../../bgp/peer-setup.ts'
import { type Ip, parseIp } from '../../../lib/ip.ts'
import type { Peer } from '../../../model/peer.ts'
import { peerSetup, type SetupContext } from './peer-setups.ts'

const ip = (text: string): Ip => parseIp(text) ?? assert.fail(text)
const ETH0 = buildLink({ mac: null, linkLocal: 'fe80::5', addresses: [{ address: '192.168.1.10', prefixBits: 24 }] })
const AROUND: SetupContext = {
  node: 'n1',
  routerId: 7,
  links: [ETH0],
  neighbour: null,
  bfdUp: null,
  strictStart: false,
  listens: true,
  leaving: null,
}
const setup = (fields: Partial<Peer> = {}, around: Partial<SetupContext> = {}): PeerSetup =>
  peerSetup(peer('tor', ['n1'], fields), { ...AROUND, ...around })

test("buildBgpPeerConfig defaults to MetalLB's hold time and the peer's address family", () => {
  assert.deepEqual(setup(), {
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
    reach: { dial: { to: { address: '192.168.1.1', port: 179 } }, withheld: null },
  })
})

const SIX = { address: ip('2001:db8::1') }
const CONFIGS: [string, Partial<Peer>, Partial<PeerSetup['config']>][] = [
  ['localASN in place of myASN', { localAsn: 64_999 }, { localAsn: 64_999 }],
  ['dynamicASN', { remoteAs: 'external' }, { remoteAs: 'external' }],
  ['a hold time of 0', { holdMs: 0, keepaliveMs: 0 }, { holdMs: 0, keepaliveMs: 0 }],
  [
    'timers',
    { holdMs: 9000, keepaliveMs: 3000, connectMs: 5000 },
    { holdMs: 9000, keepaliveMs: 3000, connectMs: 5000 },
  ],
  ['IPv6', SIX, { families: ['ipv6'], extendedNextHop: false }],
  [
    'both address families for a dual-stack peer',
    { dualStackAddressFamily: true },
    { families: ['ipv4', 'ipv6'], extendedNextHop: false },
  ],
  [
    'extended next hop for IPv4 routes over an IPv6 session',
    { ...SIX, dualStackAddressFamily: true },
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
    const { config } = setup(fields)
    assert.deepEqual({ ...config, ...expected }, config)
  })
}

const HERE = { sourceAddress: ip('192.168.1.10') }
const heard = { neighbour: 'fe80::1' }
const byInterface = { address: null, interface: 'eth0' }
const DIALS: [string, Partial<Peer>, Partial<SetupContext>, object][] = [
  ['on the configured port', { port: 1790 }, {}, { to: { address: '192.168.1.1', port: 1790 } }],
  ['from a local sourceAddress', HERE, {}, { from: '192.168.1.10' }],
  ['with a TCP MD5 password', { password: 'secret' }, {}, { md5: 'secret' }],
  ['with a minimum TTL of 255 for one GTSM hop', { ttlSecurityHops: 1 }, {}, { minTtl: 255 }],
  ['with a minimum TTL of 253 for three GTSM hops', { ttlSecurityHops: 3 }, {}, { minTtl: 253 }],
  ['through the VRF device', { vrf: 'red' }, {}, { device: 'red' }],
  [
    'at the discovered link-local address if it is unnumbered',
    byInterface,
    heard,
    { to: { address: 'fe80::1%eth0', port: 179 } },
  ],
  ['with strictStart once BFD is up', { bfdProfile: 'fast' }, { bfdUp: true, strictStart: true }, {}],
  ['while BFD is down if strictStart is off', { bfdProfile: 'fast' }, { bfdUp: false }, {}],
]
for (const [name, fields, around, expected] of DIALS) {
  test(`buildBgpPeerConfig dials the peer ${name}`, () => {
    const { dial } = setup(fields, around).reach
    assert.ok(dial)
    assert.deepEqual({ ...dial, ...expected }, dial)
  })
}

const WITHHELD: [string, Partial<Peer>, Partial<SetupContext>, string, RegExp][] = [
  [
    'a sourceAddress that the node does not have',
    { sourceAddress: ip('192.168.1.99') },
    {},
    'sourceAddressMissing',
    /node n1 does not have the sourceAddress 192\.168\.1\.99/,
  ],
  ['a passive peer without --bgp-listen', { passive: true }, { listens: false }, 'notListening', /no --bgp-listen/],
  ['a missing interface', { address: null, interface: 'eth9' }, heard, 'interfaceMissing', /no interface eth9/],
  ['an interface without a discovered router', byInterface, {}, 'noNeighbour', /interface eth0/],
  ['strictStart', { bfdProfile: 'fast' }, { bfdUp: false, strictStart: true }, 'waitsForBfd', /fast has strictStart/],
]
for (const [name, fields, around, reason, message] of WITHHELD) {
  test(`buildBgpPeerConfig blocks dialing because of ${name}`, () => {
    const { withheld } = setup(fields, around).reach
    assert.equal(withheld?.reason, reason)
    assert.match(withheld?.message ?? '', message)
  })
}
