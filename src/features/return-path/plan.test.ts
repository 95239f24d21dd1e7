// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mustParseIp } from '../../../test/framework/builders/must-parse-ip.ts'
import { buildDmzModel, buildNodeLink } from '../../../test/framework/builders/plan/return-path-fixture.ts'
import { chooseReturnPathMethod, listPoolGateways, placeGateway } from './plan.ts'

const eth0 = buildNodeLink(0, '10.0.0.1/24', 'fd00::1/64')
const addressed = buildNodeLink(1, '192.0.2.11/24', '2001:db8::11/64')
const [bare1, bare2] = [buildNodeLink(1), buildNodeLink(2)]
const foreign = buildNodeLink(1, '172.16.0.1/24')

const PLACEMENTS = [
  { name: 'uses the interface in whose network it lies', links: [eth0, addressed, bare2], expected: 'on eth1' },
  {
    name: 'follows an on-link route of an interface with a /32',
    links: [eth0, { ...buildNodeLink(1, '198.51.100.9/32'), onLinkPrefixes: ['192.0.2.0/24'] }],
    expected: 'on eth1',
  },
  { name: 'searches the interfaces without an address', links: [bare2, eth0, bare1], expected: 'eth1 eth2' },
  { name: 'searches only the named interfaces', links: [eth0, bare1, bare2], interfaces: ['eth2'], expected: 'eth2' },
  { name: 'skips an interface of another network, where ARP flux may answer', links: [eth0, foreign], expected: '' },
  {
    name: 'searches a named interface of another network last',
    links: [eth0, foreign, bare2],
    interfaces: ['eth1', 'eth2'],
    expected: 'eth2 eth1',
  },
  { name: 'skips an interface that cannot announce', links: [{ ...bare1, hasMaster: true }, bare2], expected: 'eth2' },
  { name: 'finds nothing for a pool without an L2Advertisement', links: [eth0, bare1], isL2: false, expected: '' },
  { name: "rejects the node's own address", links: [eth0, addressed], gateway: '192.0.2.11', expected: '' },
  {
    name: 'searches an interface that has only the other family',
    links: [eth0, foreign],
    gateway: '2001:db8::1',
    expected: 'eth1',
  },
  {
    name: "puts a link-local gateway in the pool's network",
    links: [eth0, addressed],
    gateway: 'fe80::fe',
    expected: 'on eth1',
  },
  {
    name: 'searches at most 16 interfaces, the oldest first',
    links: Array.from({ length: 40 }, (_, at) => buildNodeLink(40 - at)),
    expected: Array.from({ length: 16 }, (_, at) => `eth${at + 1}`).join(' '),
  },
]
for (const { name, links, gateway = '192.0.2.1', interfaces = [], isL2 = true, expected } of PLACEMENTS) {
  test(`placeGateway ${name}`, () => {
    const { pools, l2ByPool } = buildDmzModel({ gateways: [gateway], interfaces })
    const placement = placeGateway(listPoolGateways(pools).get(gateway) ?? assert.fail(), {
      node: 'a',
      l2ByPool: isL2 ? l2ByPool : new Map(),
      links,
      canAnnounceOn: ({ hasMaster }) => !hasMaster,
    })
    assert.equal([...(placement.isOnLink ? ['on'] : []), ...placement.links.map((one) => one.name)].join(' '), expected)
  })
}

const viaGateway = { link: 'eth1', gateway: mustParseIp('192.0.2.1') }
const METHODS = [
  { name: 'on a second interface with an address', input: {}, expected: 'duplicate' },
  { name: 'with a strict rp_filter', input: { isStrict: true }, expected: 'policyRouting' },
  {
    name: 'for IPv6, which has no rp_filter',
    gateway: '2001:db8::1',
    input: { isStrict: true },
    expected: 'duplicate',
  },
  { name: 'for a link-local gateway', gateway: 'fe80::1', input: {}, expected: 'policyRouting' },
  { name: 'without an address', input: { isOnLink: false }, expected: 'policyRouting' },
  { name: 'without a default route', input: { defaultRoute: null }, expected: 'policyRouting' },
  { name: 'for the default gateway', input: { defaultRoute: viaGateway, links: [addressed] }, expected: null },
  {
    name: 'for the default gateway of a BGP pool, whatever rp_filter is',
    input: { defaultRoute: viaGateway, links: [addressed], hasBgpPool: true, isStrict: true },
    expected: 'duplicate',
  },
  { name: 'on a kernel without dup', input: { hasDup: false }, expected: 'policyRouting' },
  {
    name: 'for the default gateway on a kernel without dup',
    input: { defaultRoute: viaGateway, links: [addressed], hasDup: false },
    expected: null,
  },
  {
    name: 'for the default gateway beside another network',
    input: { defaultRoute: viaGateway },
    expected: 'duplicate',
  },
  {
    name: 'for a second router on the only link',
    gateway: '192.0.2.2',
    input: { defaultRoute: viaGateway, links: [addressed] },
    expected: 'duplicate',
  },
]
for (const { name, gateway = '192.0.2.1', input, expected } of METHODS) {
  test(`chooseReturnPathMethod returns ${expected} ${name}`, () => {
    const defaultRoute = { link: 'eth0', gateway: mustParseIp('10.0.0.254') }
    const usual = { link: addressed, isOnLink: true, isStrict: false, defaultRoute, links: [eth0, addressed] }
    const features = { hasDup: true, hasBgpPool: false }
    assert.equal(chooseReturnPathMethod(mustParseIp(gateway), { ...usual, ...features, ...input }), expected)
  })
}
