// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildLink } from '../../test/framework/fake/link-builder.ts'
import { describeUnusableInterfaces } from '../lib/unusable-interface.ts'
import type { Link } from '../net/links.ts'
import { filterExcludedLinks, findUnusableInterfaces, supportsArp, supportsNdp } from './interface-filter.ts'

const ARP_CASES: Readonly<{ name: string; fields: Partial<Link>; expected: boolean }>[] = [
  { name: 'an Ethernet link that is up', fields: {}, expected: true },
  {
    name: 'a link without carrier, so that it replies once carrier returns',
    fields: { carrier: false },
    expected: true,
  },
  { name: 'a link that is down', fields: { up: false }, expected: false },
  { name: 'a port of a bridge or bond', fields: { hasMaster: true }, expected: false },
  { name: 'a link with NOARP', fields: { noArp: true }, expected: false },
  { name: 'a point-to-point link', fields: { broadcast: false }, expected: false },
  { name: 'a link without an Ethernet address', fields: { mac: null }, expected: false },
]
for (const { name, fields, expected } of ARP_CASES) {
  test(`layer 2 mode uses ${expected ? 'ARP' : 'no ARP'} on ${name}`, () =>
    assert.equal(supportsArp(buildLink(fields)), expected))
}

const MACS: Readonly<{ name: string; mac: string; isUsed: boolean }>[] = [
  { name: 'VRRP for IPv4 and CARP', mac: '00:00:5e:00:01:33', isUsed: false },
  { name: 'VRRP for IPv6', mac: '00:00:5e:00:02:ff', isUsed: false },
  { name: 'load-balancing CARP', mac: '01:00:5e:00:01:01', isUsed: false },
  { name: 'HSRP', mac: '00:00:0c:07:ac:01', isUsed: false },
  { name: 'HSRP version 2', mac: '00:00:0c:9f:ff:ff', isUsed: false },
  { name: 'HSRP for IPv6', mac: '00:05:73:a0:0f:ff', isUsed: false },
  { name: 'GLBP', mac: '00:07:b4:03:ff:04', isUsed: false },
  { name: 'a NIC just outside the VRRP range', mac: '00:00:5e:00:53:01', isUsed: true },
  { name: 'a NIC just outside the HSRP version 2 range', mac: '00:00:0c:9f:ef:ff', isUsed: true },
  { name: 'a NIC just outside the HSRP range for IPv6', mac: '00:05:73:a0:10:00', isUsed: true },
]
for (const { name, mac, isUsed } of MACS) {
  test(`for Layer 2 announcements, an interface with the MAC address of ${name} is ${isUsed ? 'used' : 'not used'}`, () =>
    assert.equal(filterExcludedLinks([buildLink({ mac })], []).has('eth0'), isUsed))
}

const NDP_CASES: Readonly<{ name: string; fields: Partial<Link>; expected: boolean }>[] = [
  { name: 'an Ethernet link that is up, with a link-local address', fields: {}, expected: true },
  {
    name: 'a link without carrier, so that it replies once carrier returns',
    fields: { carrier: false },
    expected: true,
  },
  { name: 'a link without broadcast support', fields: { broadcast: false }, expected: true },
  { name: 'a link without a usable link-local address', fields: { linkLocal: null }, expected: false },
  { name: 'a link without multicast support', fields: { multicast: false }, expected: false },
  { name: 'a link that is down', fields: { up: false }, expected: false },
  { name: 'a port of a bridge or bond', fields: { hasMaster: true }, expected: false },
  { name: 'a link with NOARP', fields: { noArp: true }, expected: false },
  { name: 'a link without an Ethernet address', fields: { mac: null }, expected: false },
]
for (const { name, fields, expected } of NDP_CASES) {
  test(`layer 2 mode uses ${expected ? 'NDP' : 'no NDP'} on ${name}`, () =>
    assert.equal(supportsNdp(buildLink({ linkLocal: 'fe80::1', ...fields })), expected))
}

const EXCLUDES: Readonly<{ name: string; exclude: RegExp[]; expected: string[] }>[] = [
  { name: 'keeps all links if there is no pattern', exclude: [], expected: ['eth0', 'veth12', 'lo'] },
  { name: 'excludes links that match anchored patterns', exclude: [/^veth.*/, /^lo$/], expected: ['eth0'] },
  { name: 'matches an unanchored pattern anywhere in the name', exclude: [/eth/], expected: ['lo'] },
]
for (const { name, exclude, expected } of EXCLUDES) {
  test(`when excluding network interfaces from Layer 2 announcements, filterExcludedLinks ${name}`, () => {
    const links = ['eth0', 'veth12', 'lo'].map((of, index) => buildLink({ name: of, index, up: false }))
    assert.deepEqual([...filterExcludedLinks(links, exclude).keys()], expected)
  })
}

const BRIDGE = buildLink({ index: 20, name: 'br0' })
const BOND = buildLink({ index: 21, name: 'bond0', hasMaster: true, master: 20 })
const SWITCH = buildLink({ index: 22, name: 'ovs-system', up: false })
const UNUSABLE: readonly Readonly<{ fields: Partial<Link>; protocol?: 'ndp'; text: RegExp }>[] = [
  { fields: { hasMaster: true, master: 20 }, text: /^eth0 is a port of br0; name br0 in spec\.interfaces instead$/ },
  { fields: { hasMaster: true, master: 21 }, text: /^eth0 is a port of bond0; name br0 in spec\.interfaces instead$/ },
  { fields: { hasMaster: true, master: 22 }, text: /^eth0 is a port of ovs-system$/ },
  { fields: { mac: null, noArp: true }, text: /^eth0 is not an Ethernet interface$/ },
  { fields: { noArp: true }, text: /NOARP/ },
  { fields: { up: false }, text: /^eth0 is down$/ },
  { fields: { name: 'veth7' }, text: /^veth7 is excluded/ },
  { fields: { mac: '00:00:5e:00:01:33' }, text: /virtual MAC/ },
  { fields: { linkLocal: null }, protocol: 'ndp', text: /no IPv6 link-local/ },
  { fields: {}, text: /no packet socket/ },
]
for (const { fields, protocol = 'arp', text } of UNUSABLE) {
  test(`findUnusableInterfaces explains why an interface cannot be used for Layer 2 announcements: ${text.source}`, () => {
    const one = buildLink(fields)
    const node = { links: [one, BRIDGE, BOND, SWITCH], exclude: [/^veth/], hasSocket: (name: string) => name === 'br0' }
    assert.match(describeUnusableInterfaces(findUnusableInterfaces(protocol, [one.name, 'br0'], node)), text)
    assert.deepEqual(findUnusableInterfaces(protocol, 'all', node), [])
  })
}
