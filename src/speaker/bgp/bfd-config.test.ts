// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mustParseIp } from '../../../test/framework/builders/must-parse-ip.ts'
import { buildPeer } from '../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { buildLink } from '../../../test/framework/fake/link-builder.ts'
import { SimLinks } from '../../../test/framework/fake/network-links.ts'
import type { BfdSessionConfig } from '../../bfd/session-manager.ts'
import type { BfdProfile } from '../../model/peer/bfd-profile.ts'
import type { Peer } from '../../model/peer/peer.ts'
import type { Link } from '../../net/links.ts'
import { type BfdSessionConfigInput, buildBfdSessionConfig } from './bfd-config.ts'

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
  path: Partial<BfdSessionConfigInput> = {},
  profile: Partial<BfdProfile> = {},
) => {
  const tor = buildPeer('tor', ['n1'], fields)
  const { links = [ETH0] } = path
  const route = tor.address && new SimLinks(links).lookUpRoute({ to: tor.address, from: null, device: tor.vrf })
  return buildBfdSessionConfig(tor, { ...PROFILE, ...profile }, { links, route, neighbor: null, live: null, ...path })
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
const discovered = { neighbor: 'fe80::1' }
const OFF_LINK = { address: mustParseIp('198.51.100.1') }
const ON_LINK = { link: 'eth0', isOnLink: true, source: '192.168.1.10' }
const ENDPOINT_CASES: readonly Readonly<{
  name: string
  fields: Partial<Peer>
  path: Partial<BfdSessionConfigInput>
  expected: string | null
}>[] = [
  {
    name: 'uses single-hop BFD for a directly connected peer',
    fields: {},
    path: {},
    expected: '192.168.1.1 192.168.1.10 eth0 -',
  },
  {
    name: 'uses multihop BFD if ebgpMultiHop is set',
    fields: { ebgpMultiHop: true },
    path: {},
    expected: '192.168.1.1 0.0.0.0 - -',
  },
  {
    name: 'uses multihop BFD for a peer that is not on a local link',
    fields: OFF_LINK,
    path: {},
    expected: '198.51.100.1 0.0.0.0 - -',
  },
  {
    name: 'uses single-hop BFD for a peer with an on-link route',
    fields: OFF_LINK,
    path: { route: ON_LINK },
    expected: '198.51.100.1 192.168.1.10 eth0 -',
  },
  {
    name: 'uses multihop BFD if the route has a gateway although the peer is in a local prefix',
    fields: {},
    path: { route: { ...ON_LINK, isOnLink: false } },
    expected: '192.168.1.1 0.0.0.0 - -',
  },
  {
    name: 'uses sourceAddress as the local address',
    fields: { ...OFF_LINK, sourceAddress: mustParseIp('192.168.1.10') },
    path: {},
    expected: '198.51.100.1 192.168.1.10 - -',
  },
  {
    name: 'returns null if sourceAddress is not a local address',
    fields: { sourceAddress: mustParseIp('192.168.1.99') },
    path: {},
    expected: null,
  },
  {
    name: 'uses link-local addresses for an unnumbered peer',
    fields: UNNUMBERED,
    path: discovered,
    expected: 'fe80::1 fe80::5 eth0 -',
  },
  {
    name: 'returns null for an unnumbered peer whose router is not discovered',
    fields: UNNUMBERED,
    path: {},
    expected: null,
  },
  {
    name: "uses the VRF's link for a peer in a VRF",
    fields: { vrf: 'red' },
    path: { links: [ETH0, RED, IN_RED] },
    expected: '192.168.1.1 192.168.1.10 eth8 red',
  },
]
for (const { name, fields, path, expected } of ENDPOINT_CASES) {
  test(`when configuring the BFD session of a BGP peer, buildBfdSessionConfig ${name}`, () =>
    assert.equal(formatEndpoints(buildConfig(fields, path)), expected))
}

const CHANGE_CASES: readonly Readonly<{
  name: string
  before: Partial<Peer>
  path: Partial<BfdSessionConfigInput>
  after: Partial<Peer>
  keepsSession: boolean
}>[] = [
  { name: 'its link disappears', before: {}, path: { links: [] }, after: {}, keepsSession: true },
  {
    name: 'the unnumbered router stops advertising',
    before: UNNUMBERED,
    path: { ...discovered, neighbor: null },
    after: UNNUMBERED,
    keepsSession: true,
  },
  { name: 'the peer address changes', before: {}, path: { links: [] }, after: OFF_LINK, keepsSession: false },
  { name: 'ebgpMultiHop is set', before: {}, path: {}, after: { ebgpMultiHop: true }, keepsSession: false },
  {
    name: 'sourceAddress changes',
    before: {},
    path: {},
    after: { sourceAddress: mustParseIp('192.168.1.99') },
    keepsSession: false,
  },
  { name: 'a VRF is set', before: {}, path: {}, after: { vrf: 'red' }, keepsSession: false },
]
for (const { name, before, path, after, keepsSession } of CHANGE_CASES) {
  test(`a BFD session that is Up ${keepsSession ? 'keeps its endpoints' : 'ends'} when ${name}`, () => {
    const live = buildConfig(before, discovered)
    assert.ok(live)
    const now = buildConfig(after, { ...path, live }, { transmitMs: 50 })
    assert.equal(formatEndpoints(now) === formatEndpoints(live), keepsSession)
    if (keepsSession) assert.equal(now?.timers.transmitMs, 50)
  })
}
