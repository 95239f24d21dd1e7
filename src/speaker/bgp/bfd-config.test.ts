// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildPeer } from '../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { buildLink } from '../../../test/framework/fake/link-builder.ts'
import { SimLinks } from '../../../test/framework/fake/network-links.ts'
import type { BfdSessionConfig } from '../../bfd/session-manager.ts'
import type { BfdProfile } from '../../model/bfd-profile.ts'
import type { Peer } from '../../model/peer.ts'
import { type Ip, parseIp } from '../../net/ip.ts'
import type { Link } from '../../net/links.ts'
import { type BfdPathState, buildBfdSessionConfig } from './bfd-config.ts'

const mustParseIp = (text: string): Ip => parseIp(text) ?? assert.fail(text)
const PROFILE: BfdProfile = {
  name: 'fast',
  transmitMs: null,
  receiveMs: null,
  detectMultiplier: null,
  echoMs: null,
  minimumTtl: null,
  echoMode: false,
  passiveMode: false,
  strictStart: false,
}
const ETH0 = buildLink({
  mac: null,
  linkLocal: 'fe80::5',
  addresses: [{ address: '192.168.1.10', prefixBits: 24 }],
})
const RED: Link = { ...ETH0, index: 7, name: 'red', linkLocal: null, addresses: [] }
const IN_RED: Link = { ...ETH0, index: 8, name: 'eth8', hasMaster: true, master: 7 }
const buildConfig = (
  fields: Partial<Peer> = {},
  path: Partial<BfdPathState> = {},
  profile: Partial<BfdProfile> = {},
) => {
  const tor = buildPeer('tor', ['n1'], fields)
  const { links = [ETH0] } = path
  const route = tor.address && new SimLinks(links).lookUpRoute({ to: tor.address, from: null, device: tor.vrf })
  return buildBfdSessionConfig(tor, { ...PROFILE, ...profile }, { links, route, neighbour: null, live: null, ...path })
}
const formatEndpoints = (found: BfdSessionConfig | null) =>
  found && [found.address, found.local, found.link ?? '-', found.device ?? '-'].join(' ')

test("buildBfdSessionConfig uses FRR's defaults for unset profile fields", () => {
  assert.deepEqual(buildConfig()?.timers, {
    transmitMs: 300,
    receiveMs: 300,
    detectMult: 3,
    echoMs: null,
    passive: false,
    minTtl: 254,
  })
  assert.equal(buildConfig({}, {}, { echoMode: true })?.timers.echoMs, 50)
})

const UNNUMBERED = { address: null, interface: 'eth0' }
const discovered = { neighbour: 'fe80::1' }
const OFF_LINK = { address: mustParseIp('198.51.100.1') }
const ON_LINK = { link: 'eth0', isOnLink: true, source: '192.168.1.10' }
const ENDPOINT_CASES: readonly (readonly [string, Partial<Peer>, Partial<BfdPathState>, string | null])[] = [
  ['uses single-hop BFD for a directly connected peer', {}, {}, '192.168.1.1 192.168.1.10 eth0 -'],
  ['uses multihop BFD if ebgpMultiHop is set', { ebgpMultiHop: true }, {}, '192.168.1.1 0.0.0.0 - -'],
  ['uses multihop BFD for a peer that is not on a local link', OFF_LINK, {}, '198.51.100.1 0.0.0.0 - -'],
  [
    'uses single-hop BFD for a peer with an on-link route',
    OFF_LINK,
    { route: ON_LINK },
    '198.51.100.1 192.168.1.10 eth0 -',
  ],
  [
    'uses multihop BFD if the route has a gateway although the peer is in a local prefix',
    {},
    { route: { ...ON_LINK, isOnLink: false } },
    '192.168.1.1 0.0.0.0 - -',
  ],
  [
    'uses sourceAddress as the local address',
    { ...OFF_LINK, sourceAddress: mustParseIp('192.168.1.10') },
    {},
    '198.51.100.1 192.168.1.10 - -',
  ],
  ['returns null if sourceAddress is not a local address', { sourceAddress: mustParseIp('192.168.1.99') }, {}, null],
  ['uses link-local addresses for an unnumbered peer', UNNUMBERED, discovered, 'fe80::1 fe80::5 eth0 -'],
  ['returns null for an unnumbered peer whose router is not discovered', UNNUMBERED, {}, null],
  [
    "uses the VRF's link for a peer in a VRF",
    { vrf: 'red' },
    { links: [ETH0, RED, IN_RED] },
    '192.168.1.1 192.168.1.10 eth8 red',
  ],
]
for (const [name, fields, path, expected] of ENDPOINT_CASES) {
  test(`buildBfdSessionConfig ${name}`, () => assert.equal(formatEndpoints(buildConfig(fields, path)), expected))
}

const CHANGE_CASES: readonly (readonly [string, Partial<Peer>, Partial<BfdPathState>, Partial<Peer>, boolean])[] = [
  ['its link disappears', {}, { links: [] }, {}, true],
  ['the unnumbered router stops advertising', UNNUMBERED, { ...discovered, neighbour: null }, UNNUMBERED, true],
  ['the peer address changes', {}, { links: [] }, OFF_LINK, false],
  ['ebgpMultiHop is set', {}, {}, { ebgpMultiHop: true }, false],
  ['sourceAddress changes', {}, {}, { sourceAddress: mustParseIp('192.168.1.99') }, false],
  ['a VRF is set', {}, {}, { vrf: 'red' }, false],
]
for (const [name, before, path, after, stays] of CHANGE_CASES) {
  test(`a BFD session that is Up ${stays ? 'keeps its endpoints' : 'ends'} when ${name}`, () => {
    const live = buildConfig(before, discovered)
    assert.ok(live)
    const now = buildConfig(after, { ...path, live }, { transmitMs: 50 })
    assert.equal(formatEndpoints(now) === formatEndpoints(live), stays)
    if (stays) assert.equal(now?.timers.transmitMs, 50)
  })
}
