// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bgpAd, l2Ad, peer } from '../../../../test/plan/sample-world.ts'
import { UPLINK } from '../../../../test/speaker/finder-scene.ts'
import { formatIp, type Ip, parseIp } from '../../../lib/ip.ts'
import type { Link } from '../../../lib/net.ts'
import { decodeForwardingMetadata, encodeForwardingMetadata } from '../ring/forwarding-metadata.ts'
import { chooseTargets, describeOwnLinks } from './forwarding-targets.ts'
import { findIngressLinks } from './ingress-links.ts'

const ip = (text: string): Ip => parseIp(text) ?? assert.fail(text)
const makeLink = (name: string, address: string, prefixBits = 24): Link => ({
  ...UPLINK,
  name,
  addresses: [{ address, prefixBits }],
})
const withRoute = (link: Link, prefix: string): Link => ({ ...link, onLinkPrefixes: [prefix] })
const LINKS = [UPLINK, makeLink('ext0', '172.16.0.1'), makeLink('docker0', '172.17.0.1')]

const advertiseOn = (...interfaces: readonly string[]) => [{ ...l2Ad(['a']), interfaces }]
const peerAt = (address: string) => ({ ...peer(address, ['a']), address: ip(address) })
const BGP = [bgpAd(['a'])]

const INGRESS_CASES = [
  { name: 'the network that contains the address', address: '172.16.0.80', l2: advertiseOn(), expected: ['ext0'] },
  { name: 'the named interface', l2: advertiseOn('ext0'), expected: ['ext0'] },
  {
    name: 'the named interface that contains the address',
    address: '172.16.0.80',
    l2: advertiseOn('eth0', 'ext0'),
    expected: ['ext0'],
  },
  { name: 'all named interfaces', l2: advertiseOn('eth0', 'ext0'), expected: ['eth0', 'ext0'] },
  { name: 'unknown for an address outside all networks', l2: advertiseOn(), expected: null },
  {
    name: 'the interface of the BGP peers',
    bgp: BGP,
    peers: ['172.16.0.253', '172.16.0.254'].map(peerAt),
    expected: ['ext0'],
  },
  { name: 'unknown for a multihop peer', bgp: BGP, peers: ['172.16.0.254', '10.1.1.1'].map(peerAt), expected: null },
]
for (const { name, address = '203.0.113.80', expected, ...input } of INGRESS_CASES) {
  test(`findIngressLinks: ${name}`, () => {
    assert.deepEqual(
      findIngressLinks(ip(address), { node: 'a', l2: [], bgp: [], peers: [], links: LINKS, ...input }),
      expected,
    )
  })
}

/** Node a chooses the address of node b. `published` is undefined if b has published nothing. */
const TARGET_CASES = [
  { name: 'the InternalIP on its own network', ingress: ['eth0'], published: ['172.16.0.2'], expected: '192.168.1.2' },
  { name: 'the address in the ingress network', ingress: ['ext0'], published: ['172.16.0.2'], expected: '172.16.0.2' },
  {
    name: 'the InternalIP if its filter is loose',
    ingress: ['ext0'],
    published: [],
    isStrict: false,
    expected: '192.168.1.2',
  },
  { name: 'none if its filter is strict', ingress: ['ext0'], published: [], expected: undefined },
  { name: 'none if only our own filter is known, and strict', ingress: ['ext0'], expected: undefined },
  { name: 'none for two ingress networks', ingress: ['eth0', 'ext0'], published: ['172.16.0.2'], expected: undefined },
  {
    name: 'none for an unknown ingress and two shared networks',
    ingress: null,
    published: ['172.16.0.2'],
    expected: undefined,
  },
  {
    name: 'the InternalIP if only local bridges exist besides',
    ingress: null,
    published: ['172.17.0.1'],
    expected: '192.168.1.2',
  },
]
for (const { name, ingress, published: addresses, isStrict = true, expected } of TARGET_CASES) {
  test(`chooseTargets: ${name}`, () => {
    const published = new Map([['a', describeOwnLinks(LINKS, [ip('192.168.1.1')], () => true)]])
    if (addresses) published.set('b', { addresses: addresses.map(ip), isStrict })
    const all = [
      { name: 'a', address: ip('192.168.1.1') },
      { name: 'b', address: ip('192.168.1.2') },
    ]
    const { nodes, filtered } = chooseTargets(all, ingress, { node: 'a', links: LINKS, published, defaultLink: 'eth0' })
    const chosen = nodes.find((node) => node.name === 'b')
    assert.deepEqual([chosen && formatIp(chosen.address), filtered], [expected, expected ? [] : ['b']])
  })
}

test('describeOwnLinks leaves out the InternalIP, floating addresses and host addresses', () => {
  const floating = { address: '172.16.0.9', prefixBits: 24, mayFloat: true }
  const outside = { ...UPLINK, name: 'ext0', addresses: [floating, { address: '172.16.0.1', prefixBits: 24 }] }
  const links = [UPLINK, outside, makeLink('pod0', '10.244.0.1', 32)]
  const own = describeOwnLinks(links, [ip('192.168.1.1')], (name) => name === 'ext0')
  assert.deepEqual(own, { addresses: [ip('172.16.0.1')], isStrict: false })
})

test('describeOwnLinks takes a host address that an on-link route contains, unless the link has another address', () => {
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
  const { addresses } = describeOwnLinks(links, [ip('192.168.1.1')], () => false)
  assert.deepEqual(addresses.map(formatIp), ['172.16.0.1', '172.18.0.1', '2001:db8::1'])
})

test('decodeForwardingMetadata reads what was encoded, and ignores an address that is cut off', () => {
  const metadata = { addresses: [ip('172.16.0.1'), ip('2001:db8::1')], isStrict: true }
  const bytes = Uint8Array.from(encodeForwardingMetadata(metadata).flat())
  assert.deepEqual(decodeForwardingMetadata(bytes), metadata)
  assert.deepEqual(decodeForwardingMetadata(bytes.subarray(0, -1)).addresses, [ip('172.16.0.1')])
})
