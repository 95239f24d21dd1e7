// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mustParseIp } from '../../../test/framework/builders/must-parse-ip.ts'
import { buildNode, buildPeer } from '../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { buildLink } from '../../../test/framework/fake/link-builder.ts'
import { SimLinks } from '../../../test/framework/fake/network-links.ts'
import type { Peer } from '../../model/peer/peer.ts'
import { formatIp } from '../../net/ip.ts'
import type { Link } from '../../net/links.ts'
import { findOnLinkInterface } from '../../net/on-link.ts'
import {
  isAddressAssignedToLinks,
  isLocalPeer,
  listLinksTowardPeer,
  selectNextHops,
  selectRouterId,
} from './local-addresses.ts'

function makeLink(name: string, linkLocal: string | null, ...prefixes: readonly string[]): Link {
  const addresses = prefixes.map((text) => {
    const [address = '', bits] = text.split('/')
    return { address, prefixBits: Number(bits) }
  })
  return buildLink({ index: 1, name, mac: null, linkLocal, addresses })
}

const LO = makeLink('lo', null, '127.0.0.1/8', '::1/128')
const WIDE = makeLink('eth0', 'fe80::1', '10.0.0.5/8', '2001:db8::5/64')
const NARROW = makeLink('eth1', 'fe80::2', '10.1.0.5/24')
const SIX = makeLink('eth2', 'fe80::3', '2001:db8:2::5/64')
const LINKS = [LO, WIDE, NARROW, SIX]

const ON_LINK_CASES: Readonly<{ name: string; address: string; expected: string | null }>[] = [
  { name: 'by the only prefix that contains it', address: '10.9.9.9', expected: 'eth0 10.0.0.5' },
  { name: 'by the longest matching prefix', address: '10.1.0.1', expected: 'eth1 10.1.0.5' },
  { name: 'IPv6', address: '2001:db8:2::1', expected: 'eth2 2001:db8:2::5' },
  { name: 'behind a router as not on a link', address: '192.0.2.1', expected: null },
]
for (const { name, address, expected } of ON_LINK_CASES) {
  test(`the lookup of the local link on which an address lies resolves an address: ${name}`, () => {
    const found = findOnLinkInterface(mustParseIp(address), LINKS)
    assert.equal(found && `${found.link.name} ${formatIp(found.localIp)}`, expected)
  })
}

test("listLinksTowardPeer and selectRouterId use only a VRF's links, even if its addresses overlap with the default VRF", () => {
  const red = { ...makeLink('red', null), index: 7 }
  const inRed = { ...makeLink('eth8', 'fe80::8', '10.1.0.77/24'), index: 8, hasMaster: true, master: 7 }
  const all = [inRed, red, NARROW]
  const listNames = (vrf: string | null) => listLinksTowardPeer({ vrf }, all).map(({ name }) => name)
  assert.deepEqual(
    [listNames('red'), listNames(null), listNames('blue')],
    [['eth8', 'red'], ['red', 'eth1', 'eth8'], []],
  )
  const getRouterId = (vrf: string | null) =>
    selectRouterId(makePeer('10.1.0.1', { vrf }), { name: 'n1', known: undefined }, all)
  assert.deepEqual([getRouterId('red'), getRouterId(null)], [0x0a_01_00_4d, 0x0a_01_00_05])
})

test("isAddressAssignedToLinks recognizes the node's assigned and link-local addresses and rejects other addresses", () => {
  assert.deepEqual(
    ['10.1.0.5', 'fe80::3', '10.1.0.6'].map((text) => isAddressAssignedToLinks(mustParseIp(text), LINKS)),
    [true, true, false],
  )
})

const makePeer = (text: string, fields: Partial<Peer> = {}) =>
  buildPeer('tor', ['n1'], { address: mustParseIp(text), ...fields })
const unnumbered = buildPeer('tor', ['n1'], { address: null, interface: 'eth0' })

/** Next hop cases. The expected value lists the IPv4, IPv6 and link-local next hops. */
const NEXT_HOPS: Readonly<{ name: string; bgpPeer: Peer; local: string; expected: string }>[] = [
  {
    name: "adds the link's IPv6 address for an IPv4 session",
    bgpPeer: makePeer('10.9.9.9'),
    local: '10.0.0.5',
    expected: '10.0.0.5 2001:db8::5 -',
  },
  {
    name: 'returns only IPv4 on a link without IPv6',
    bgpPeer: makePeer('10.1.0.1'),
    local: '10.1.0.5',
    expected: '10.1.0.5 - -',
  },
  {
    name: 'includes the link-local address for an on-link IPv6 peer',
    bgpPeer: makePeer('2001:db8::1'),
    local: '2001:db8::5',
    expected: '10.0.0.5 2001:db8::5 fe80::1',
  },
  {
    name: 'omits the link-local address for an IPv6 peer behind a router',
    bgpPeer: makePeer('2001:db8:9::1'),
    local: '2001:db8::5',
    expected: '10.0.0.5 2001:db8::5 -',
  },
  {
    name: "uses the interface's addresses for an unnumbered peer",
    bgpPeer: unnumbered,
    local: 'fe80::1%eth0',
    expected: '10.0.0.5 2001:db8::5 fe80::1',
  },
  {
    name: 'keeps a local address that is no longer on any link',
    bgpPeer: makePeer('10.9.9.9'),
    local: '10.0.0.99',
    expected: '10.0.0.99 - -',
  },
]
for (const { name, bgpPeer, local, expected } of NEXT_HOPS) {
  test(`when choosing the BGP next hop addresses for a peer, selectNextHops ${name}`, () => {
    const route = bgpPeer.address && new SimLinks(LINKS).lookUpRoute({ to: bgpPeer.address, from: null, device: null })
    const { ipv4, ipv6, linkLocal } = selectNextHops(bgpPeer, local, { links: LINKS, route })
    assert.equal([ipv4, ipv6, linkLocal].map((one) => (one ? formatIp(one) : '-')).join(' '), expected)
  })
}

const NODE = buildNode('n1', { addresses: [mustParseIp('2001:db8::5'), mustParseIp('198.51.100.7')] })
const ROUTER_IDS: Readonly<{ name: string; bgpPeer: Peer; links: readonly Link[]; expected: string }>[] = [
  {
    name: 'the configured routerID',
    bgpPeer: makePeer('10.1.0.1', { routerId: mustParseIp('192.0.2.9') }),
    links: LINKS,
    expected: '192.0.2.9',
  },
  {
    name: 'the sourceAddress',
    bgpPeer: makePeer('10.1.0.1', { sourceAddress: mustParseIp('10.0.0.5') }),
    links: LINKS,
    expected: '10.0.0.5',
  },
  { name: "the local address on the peer's link", bgpPeer: makePeer('10.1.0.1'), links: LINKS, expected: '10.1.0.5' },
  {
    name: "the link's IPv4 address for an IPv6 peer",
    bgpPeer: makePeer('2001:db8::1'),
    links: LINKS,
    expected: '10.0.0.5',
  },
  {
    name: "the interface's IPv4 address for an unnumbered peer",
    bgpPeer: unnumbered,
    links: LINKS,
    expected: '10.0.0.5',
  },
  {
    name: "the Node's IPv4 address if the link has none",
    bgpPeer: makePeer('2001:db8:2::1'),
    links: LINKS,
    expected: '198.51.100.7',
  },
  {
    name: "the Node's IPv4 address for a peer behind a router",
    bgpPeer: makePeer('192.0.2.1'),
    links: LINKS,
    expected: '198.51.100.7',
  },
]
for (const { name, bgpPeer, links, expected } of ROUTER_IDS) {
  test(`as the BGP router ID, selectRouterId uses ${name}`, () => {
    const getRouterId = selectRouterId(bgpPeer, { name: 'n1', known: NODE }, links)
    assert.equal(formatIp({ family: 'ipv4', bits: BigInt(getRouterId) }), expected)
  })
}

test('selectRouterId falls back to a checksum of the node name without any IPv4 address, as MetalLB does', () => {
  // The CRC-32 of "123456789" is cbf43926, and its bytes are stored in little-endian order.
  const getRouterId = selectRouterId(makePeer('192.0.2.1'), { name: '123456789', known: undefined }, [])
  assert.equal(getRouterId.toString(16), '2639f4cb')
})

for (const { address, vrf = null, expected } of [
  { address: '127.0.0.1', expected: true },
  { address: '127.0.0.2', expected: true },
  { address: '::1', expected: true },
  { address: '10.1.0.5', expected: true },
  { address: '10.1.0.1', expected: false },
  { address: '10.1.0.5', vrf: 'red', expected: false },
  { address: '127.0.0.2', vrf: 'red', expected: false },
]) {
  test(`isLocalPeer returns ${expected} for ${address} in VRF ${vrf ?? 'default'}`, () => {
    const red = { ...makeLink('red', null), index: 7 }
    assert.equal(isLocalPeer({ address: mustParseIp(address), vrf }, [...LINKS, red]), expected)
  })
}

test('selectNextHops takes the IPv6 next hop of a session from 127.0.0.2 from the loopback interface', () => {
  const peer = buildPeer('local', ['n1'], { address: mustParseIp('127.0.0.1') })
  const { ipv6 } = selectNextHops(peer, '127.0.0.2', { links: LINKS, route: null })
  assert.deepEqual(ipv6, mustParseIp('::1'))
})
