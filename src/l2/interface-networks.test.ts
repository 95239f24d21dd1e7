// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildLink } from '../../test/framework/fake/link-builder.ts'
import type { Link } from '../net/links.ts'
import type { AddressClaim } from './claimed-address-table.ts'
import { type InterfaceNetwork, listInterfaceNetworks, selectInterfaces } from './interface-networks.ts'

function withAddresses(link: Link, ...texts: readonly string[]): Link {
  const addresses = texts.map((text) => {
    const [address = '', prefixBits] = text.split('/')
    return { address, prefixBits: Number(prefixBits) }
  })
  return { ...link, addresses }
}

const ETH0 = buildLink({ index: 2, name: 'eth0' })
const ETH1 = buildLink({ index: 3, name: 'eth1' })
const ETH2 = buildLink({ index: 4, name: 'eth2' })
const LAN = withAddresses(ETH0, '192.0.2.11/24')
const WAN = withAddresses(ETH1, '203.0.113.11/24', '2001:db8:1::11/64')
const MACVLAN = buildLink({ index: 5, name: 'shim', macvlanParent: ETH0.index })
const BRIDGE = withAddresses(buildLink({ index: 6, name: 'br0' }), '192.0.0.1/16')

type SelectionCase = Readonly<{
  name: string
  /** Earlier states of the links, oldest first. */
  history?: readonly (readonly Link[])[]
  links: readonly Link[]
  /** Overrides the claim of 192.0.2.100 for an advertisement that names no interface. */
  claim?: Partial<AddressClaim>
  expected: AddressClaim['interfaces']
}>
const CASES: readonly SelectionCase[] = [
  { name: 'only the interface in the network', links: [LAN, WAN, ETH2], expected: ['eth0'] },
  { name: 'another interface for IPv6', links: [LAN, WAN], claim: { ip: '2001:db8:1::100' }, expected: ['eth1'] },
  { name: 'all for a routed address', links: [LAN, WAN], claim: { ip: '198.51.100.1' }, expected: 'all' },
  { name: 'all if no link has an address yet', links: [ETH0, ETH1], expected: 'all' },
  { name: 'both cards in one subnet', links: [LAN, withAddresses(ETH1, '192.0.2.12/24')], expected: ['eth0', 'eth1'] },
  {
    name: 'only the longest of two nested prefixes',
    links: [LAN, withAddresses(ETH1, '192.0.0.1/16')],
    expected: ['eth0'],
  },
  { name: 'a macvlan of the card', links: [LAN, WAN, MACVLAN], expected: ['eth0', 'shim'] },
  {
    name: 'the parent of a macvlan in the network',
    links: [ETH0, WAN, withAddresses(MACVLAN, '192.0.2.11/24')],
    expected: ['eth0', 'shim'],
  },
  {
    name: 'no member of a management VRF',
    links: [LAN, { ...WAN, hasMaster: true, master: 9, isVrfMember: true }],
    expected: ['eth0'],
  },
  {
    name: 'a link with a /32 and an on-link route',
    links: [{ ...withAddresses(ETH0, '192.0.2.11/32'), onLinkPrefixes: ['192.0.2.0/24'] }, WAN],
    expected: ['eth0'],
  },
  {
    name: 'a link with a /128 from DHCPv6 and a prefix from a router advertisement',
    links: [{ ...withAddresses(ETH0, '2001:db8::11/128'), onLinkPrefixes: ['2001:db8::/64'] }, WAN],
    claim: { ip: '2001:db8::100' },
    expected: ['eth0'],
  },
  {
    name: 'all if a link has only the address itself',
    links: [withAddresses(ETH1, '192.0.2.100/32')],
    expected: 'all',
  },
  {
    name: 'all if only a dummy interface or a tunnel has the prefix',
    links: [WAN, { ...LAN, noArp: true }, { ...withAddresses(ETH2, '192.0.2.12/24'), mac: null }],
    expected: 'all',
  },
  { name: 'a bridge with an uplink', links: [WAN, { ...BRIDGE, isBridged: true }], expected: ['br0'] },
  { name: 'no overlapping bridge of Pods', links: [LAN, { ...BRIDGE, isHostOnly: true }], expected: ['eth0'] },
  { name: 'all if only a bridge of Pods overlaps', links: [WAN, { ...BRIDGE, isHostOnly: true }], expected: 'all' },
  { name: 'only the named interfaces', links: [LAN, WAN], claim: { interfaces: ['eth1'] }, expected: ['eth1'] },
  {
    name: "another advertisement's named interface too",
    links: [LAN, WAN, ETH2],
    claim: { namedInterfaces: ['eth2'] },
    expected: ['eth0', 'eth2'],
  },
  { name: 'a link without a carrier', links: [{ ...LAN, carrier: false }, WAN], expected: ['eth0'] },
  { name: 'a link that is down', links: [{ ...LAN, up: false }, WAN], expected: ['eth0'] },
  { name: 'a link that has lost its lease', history: [[LAN], [ETH0]], links: [ETH0, WAN], expected: ['eth0'] },
  {
    name: 'a link that has replaced its lease with a link-local address',
    history: [[LAN]],
    links: [withAddresses(ETH0, '169.254.3.3/16'), WAN],
    expected: ['eth0'],
  },
  { name: 'a link that has vanished', history: [[LAN, WAN]], links: [WAN], expected: ['eth0'] },
  {
    name: 'only the link to which the network has moved',
    history: [[LAN], [ETH0]],
    links: [ETH0, withAddresses(ETH2, '192.0.2.11/24')],
    expected: ['eth2'],
  },
]
for (const { name, history = [], links, claim, expected } of CASES) {
  test(`selectInterfaces selects ${name}`, () => {
    let networks: readonly InterfaceNetwork[] = []
    for (const state of [...history, links]) networks = listInterfaceNetworks(state, networks)

    assert.deepEqual(selectInterfaces({ ip: '192.0.2.100', interfaces: 'all', ...claim }, networks), expected)
  })
}

test('listInterfaceNetworks remembers only the 256 networks that were lost last', () => {
  let networks: readonly InterfaceNetwork[] = []
  for (let at = 1; at <= 258; at++) {
    networks = listInterfaceNetworks([withAddresses(ETH0, `2001:db8:${at}::1/64`)], networks)
  }

  assert.equal(selectInterfaces({ ip: '2001:db8:1::100', interfaces: 'all' }, networks), 'all')
  assert.deepEqual(selectInterfaces({ ip: '2001:db8:2::100', interfaces: 'all' }, networks), ['eth0'])
})
