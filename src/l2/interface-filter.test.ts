// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildLink } from '../../test/framework/fake/link-builder.ts'
import { describeUnusableInterfaces } from '../lib/unusable-interface.ts'
import type { Link } from '../net/links.ts'
import { filterExcludedLinks, findUnusableInterfaces, supportsArp, supportsNdp } from './interface-filter.ts'

const ARP_CASES: [string, Partial<Link>, boolean][] = [
  ['an Ethernet link that is up', {}, true],
  ['a link without carrier, so that it replies once carrier returns', { carrier: false }, true],
  ['a link that is down', { up: false }, false],
  ['a port of a bridge or bond', { hasMaster: true }, false],
  ['a link with NOARP', { noArp: true }, false],
  ['a point-to-point link', { broadcast: false }, false],
  ['a link without an Ethernet address', { mac: null }, false],
]
for (const [name, fields, expected] of ARP_CASES) {
  test(`layer 2 mode uses ${expected ? 'ARP' : 'no ARP'} on ${name}`, () =>
    assert.equal(supportsArp(buildLink(fields)), expected))
}

const MACS: [string, string, boolean][] = [
  ['VRRP for IPv4 and CARP', '00:00:5e:00:01:33', false],
  ['VRRP for IPv6', '00:00:5e:00:02:ff', false],
  ['load-balancing CARP', '01:00:5e:00:01:01', false],
  ['HSRP', '00:00:0c:07:ac:01', false],
  ['HSRP version 2', '00:00:0c:9f:ff:ff', false],
  ['HSRP for IPv6', '00:05:73:a0:0f:ff', false],
  ['GLBP', '00:07:b4:03:ff:04', false],
  ['a NIC just outside the VRRP range', '00:00:5e:00:53:01', true],
  ['a NIC just outside the HSRP version 2 range', '00:00:0c:9f:ef:ff', true],
  ['a NIC just outside the HSRP range for IPv6', '00:05:73:a0:10:00', true],
]
for (const [name, mac, isUsed] of MACS) {
  test(`filterExcludedLinks: a link with the MAC address of ${name} is ${isUsed ? 'used' : 'not used'}`, () =>
    assert.equal(filterExcludedLinks([buildLink({ mac })], []).has('eth0'), isUsed))
}

const NDP_CASES: [string, Partial<Link>, boolean][] = [
  ['an Ethernet link that is up, with a link-local address', {}, true],
  ['a link without carrier, so that it replies once carrier returns', { carrier: false }, true],
  ['a link without broadcast support', { broadcast: false }, true],
  ['a link without a usable link-local address', { linkLocal: null }, false],
  ['a link without multicast support', { multicast: false }, false],
  ['a link that is down', { up: false }, false],
  ['a port of a bridge or bond', { hasMaster: true }, false],
  ['a link with NOARP', { noArp: true }, false],
  ['a link without an Ethernet address', { mac: null }, false],
]
for (const [name, fields, expected] of NDP_CASES) {
  test(`layer 2 mode uses ${expected ? 'NDP' : 'no NDP'} on ${name}`, () =>
    assert.equal(supportsNdp(buildLink({ linkLocal: 'fe80::1', ...fields })), expected))
}

const EXCLUDES: [string, RegExp[], string[]][] = [
  ['keeps all links if there is no pattern', [], ['eth0', 'veth12', 'lo']],
  ['excludes links that match anchored patterns', [/^veth.*/, /^lo$/], ['eth0']],
  ['matches an unanchored pattern anywhere in the name', [/eth/], ['lo']],
  ['matches a pattern with the global flag against every name', [/eth/g], ['lo']],
]
for (const [name, exclude, expected] of EXCLUDES) {
  test(`filterExcludedLinks ${name}`, () => {
    const links = ['eth0', 'veth12', 'lo'].map((of, index) => buildLink({ name: of, index, up: false }))
    assert.deepEqual([...filterExcludedLinks(links, exclude).keys()], expected)
  })
}

const BRIDGE = buildLink({ index: 20, name: 'br0' })
const BOND = buildLink({ index: 21, name: 'bond0', hasMaster: true, master: 20 })
const VRF = buildLink({ index: 22, name: 'red', noArp: true })
const UNUSABLE: readonly Readonly<{ fields: Partial<Link>; protocol?: 'ndp'; text: RegExp }>[] = [
  { fields: { hasMaster: true, master: 20 }, text: /^eth0 is a port of br0; name br0 in spec\.interfaces instead$/ },
  { fields: { hasMaster: true, master: 21 }, text: /^eth0 is a port of bond0; name br0 in spec\.interfaces instead$/ },
  { fields: { hasMaster: true, master: 22 }, text: /^eth0 is a port of red$/ },
  { fields: { mac: null, noArp: true }, text: /^eth0 is not an Ethernet interface$/ },
  { fields: { noArp: true }, text: /NOARP/ },
  { fields: { up: false }, text: /^eth0 is down$/ },
  { fields: { name: 'veth7' }, text: /^veth7 is excluded/ },
  { fields: { mac: '00:00:5e:00:01:33' }, text: /virtual MAC/ },
  { fields: { linkLocal: null }, protocol: 'ndp', text: /no IPv6 link-local/ },
  { fields: {}, text: /no packet socket/ },
]
for (const { fields, protocol = 'arp', text } of UNUSABLE) {
  test(`findUnusableInterfaces names the reason: ${text.source}`, () => {
    const one = buildLink(fields)
    const node = { links: [one, BRIDGE, BOND, VRF], exclude: [/^veth/], hasSocket: (name: string) => name === 'br0' }
    assert.match(describeUnusableInterfaces(findUnusableInterfaces(protocol, [one.name, 'br0'], node)), text)
    assert.deepEqual(findUnusableInterfaces(protocol, 'all', node), [])
  })
}
