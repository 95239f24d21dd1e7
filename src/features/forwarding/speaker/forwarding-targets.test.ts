// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mustParseIp } from '../../../../test/framework/builders/must-parse-ip.ts'
import {
  buildBgpAdvertisement,
  buildL2Advertisement,
  buildPeer,
} from '../../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { UPLINK } from '../../../../test/framework/builders/speaker/connection-forwarding-fixture.ts'
import { formatIp } from '../../../net/ip.ts'
import type { Link } from '../../../net/links.ts'
import { decodeForwardingMetadata, encodeForwardingMetadata } from '../../../plan/members/forwarding-metadata.ts'
import { buildLocalForwardingMetadata, chooseForwardingTargets } from './forwarding-targets.ts'
import { findIngressLinks } from './ingress-links.ts'

const makeLink = (name: string, address: string, prefixBits = 24): Link => ({
  ...UPLINK,
  name,
  addresses: [{ address, prefixBits }],
})
const withRoute = (link: Link, prefix: string): Link => ({ ...link, onLinkPrefixes: [prefix] })
const LINKS = [UPLINK, makeLink('ext0', '172.16.0.1'), makeLink('docker0', '172.17.0.1')]

const makeAdvertisements = (...interfaces: readonly string[]) => [{ ...buildL2Advertisement(['a']), interfaces }]
const makePeer = (address: string) => ({ ...buildPeer(address, ['a']), address: mustParseIp(address) })
const BGP = [buildBgpAdvertisement(['a'])]

const INGRESS_CASES = [
  {
    name: 'returns the interface whose network contains the address',
    address: '172.16.0.80',
    l2: makeAdvertisements(),
    expected: ['ext0'],
  },
  { name: 'returns the interface that the L2Advertisement names', l2: makeAdvertisements('ext0'), expected: ['ext0'] },
  {
    name: 'prefers the named interface whose network contains the address',
    address: '172.16.0.80',
    l2: makeAdvertisements('eth0', 'ext0'),
    expected: ['ext0'],
  },
  {
    name: 'returns all named interfaces if none contains the address',
    l2: makeAdvertisements('eth0', 'ext0'),
    expected: ['eth0', 'ext0'],
  },
  { name: 'returns null for an address outside all local networks', l2: makeAdvertisements(), expected: null },
  {
    name: 'returns the interface that leads to the BGP peers',
    bgp: BGP,
    peers: ['172.16.0.253', '172.16.0.254'].map(makePeer),
    expected: ['ext0'],
  },
  {
    name: "returns the interface that leads to the node's gateway for dynamicAddress",
    bgp: BGP,
    peers: [buildPeer('rack', ['a'], { address: null, dynamicAddress: 'IPv4DefaultGateway' })],
    metadata: { bgpGateways: new Set(['172.16.0.254', 'fd00::1']) },
    expected: ['ext0'],
  },
  {
    name: 'returns null if a BGP peer is multihop',
    bgp: BGP,
    peers: ['172.16.0.254', '10.1.1.1'].map(makePeer),
    expected: null,
  },
]
for (const { name, address = '203.0.113.80', expected, ...input } of INGRESS_CASES) {
  test(`when finding the interfaces on which traffic for an address arrives, findIngressLinks ${name}`, () => {
    assert.deepEqual(
      findIngressLinks(mustParseIp(address), { node: 'a', l2: [], bgp: [], peers: [], links: LINKS, ...input }),
      expected,
    )
  })
}

/** In each case node a chooses the address of node b. `published` is undefined if b has published no metadata. */
const TARGET_CASES = [
  {
    name: 'uses the InternalIP if it is on the ingress network',
    ingress: ['eth0'],
    published: ['172.16.0.2'],
    expected: '192.168.1.2',
  },
  {
    name: 'uses the published address on the ingress network',
    ingress: ['ext0'],
    published: ['172.16.0.2'],
    expected: '172.16.0.2',
  },
  {
    name: 'falls back to the InternalIP if its rp_filter is loose',
    ingress: ['ext0'],
    published: [],
    isStrict: false,
    expected: '192.168.1.2',
  },
  {
    name: 'skips a node whose InternalIP has a strict rp_filter',
    ingress: ['ext0'],
    published: [],
    expected: undefined,
  },
  { name: 'skips a node without metadata if the local rp_filter is strict', ingress: ['ext0'], expected: undefined },
  {
    name: 'skips a node with a strict rp_filter if there are two ingress networks',
    ingress: ['eth0', 'ext0'],
    published: ['172.16.0.2'],
    expected: undefined,
  },
  {
    name: 'skips a node with a strict rp_filter if the ingress is unknown and two networks are shared',
    ingress: null,
    published: ['172.16.0.2'],
    expected: undefined,
  },
  {
    name: 'uses the InternalIP if all other addresses belong to local bridges',
    ingress: null,
    published: ['172.17.0.1'],
    expected: '192.168.1.2',
  },
]
for (const { name, ingress, published: addresses, isStrict = true, expected } of TARGET_CASES) {
  test(`when choosing node addresses for connection forwarding, chooseForwardingTargets ${name}`, () => {
    const published = new Map([['a', buildLocalForwardingMetadata(LINKS, [mustParseIp('192.168.1.1')], () => true)]])
    if (addresses) published.set('b', { addresses: addresses.map(mustParseIp), isStrict })
    const all = [
      { name: 'a', address: mustParseIp('192.168.1.1') },
      { name: 'b', address: mustParseIp('192.168.1.2') },
    ]
    const { nodes, filtered } = chooseForwardingTargets(all, ingress, {
      node: 'a',
      links: LINKS,
      published,
      defaultLink: 'eth0',
    })
    const chosen = nodes.find((node) => node.name === 'b')
    assert.deepEqual([chosen && formatIp(chosen.address), filtered], [expected, expected ? [] : ['b']])
  })
}

test("a speaker's connection forwarding metadata omits the InternalIP, floating addresses and /32 addresses", () => {
  const floating = { address: '172.16.0.9', prefixBits: 24, mayFloat: true }
  const outside = { ...UPLINK, name: 'ext0', addresses: [floating, { address: '172.16.0.1', prefixBits: 24 }] }
  const links = [UPLINK, outside, makeLink('pod0', '10.244.0.1', 32)]
  const metadata = buildLocalForwardingMetadata(links, [mustParseIp('192.168.1.1')], (name) => name === 'ext0')
  assert.deepEqual(metadata, { addresses: [mustParseIp('172.16.0.1')], isStrict: false })
})

test("the connection forwarding metadata uses a link's /32 or /128 address within an on-link route unless the link has another address", () => {
  const vipFirst = [
    { address: '172.18.0.9', prefixBits: 32 },
    { address: '172.18.0.1', prefixBits: 24 },
  ]
  const links = [
    UPLINK,
    withRoute(makeLink('ext0', '172.16.0.1', 32), '172.16.0.0/24'),
    withRoute(makeLink('ext1', '2001:db8::1', 128), '2001:db8::/64'),
    withRoute({ ...UPLINK, name: 'ext2', addresses: vipFirst }, '172.18.0.0/24'),
    withRoute(makeLink('pod0', '10.244.0.1', 32), '10.244.0.7/32'),
  ]
  const { addresses } = buildLocalForwardingMetadata(links, [mustParseIp('192.168.1.1')], () => false)
  assert.deepEqual(addresses.map(formatIp), ['172.16.0.1', '172.18.0.1', '2001:db8::1'])
})

test('decodeForwardingMetadata round-trips encoded metadata and ignores a truncated address', () => {
  const metadata = { addresses: [mustParseIp('172.16.0.1'), mustParseIp('2001:db8::1')], isStrict: true }
  const bytes = Uint8Array.from(encodeForwardingMetadata(metadata).flat())
  assert.deepEqual(decodeForwardingMetadata(bytes), metadata)
  assert.deepEqual(decodeForwardingMetadata(bytes.subarray(0, -1)).addresses, [mustParseIp('172.16.0.1')])
})
