// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mustParseIp } from '../../../../test/framework/builders/must-parse-ip.ts'
import { buildLink } from '../../../../test/framework/fake/link-builder.ts'
import { formatIp } from '../../../net/ip.ts'
import type { Link } from '../../../net/links.ts'
import { formatCidr } from '../../../net/prefix.ts'
import { findInterfaceWithVip, findLocalNetwork } from './local-network.ts'

function build(name: string, cidrs: string, overrides: Partial<Link> = {}): Link {
  const addresses = cidrs.split(' ').map((cidr) => {
    const [address = '', bits] = cidr.split('/')
    return { address, prefixBits: Number(bits) }
  })
  return buildLink({ name, addresses, ...overrides })
}

const ETH0 = build('eth0', '10.0.0.12/24')
const FOUND = /^10.0.0.12 in 10.0.0.0\/24 on eth0$/

for (const { name, vip = '10.0.0.10', peers = ['10.0.0.11', '10.0.0.12'], links, expected } of [
  { name: 'finds the interface', links: [build('eth1', '10.9.0.1/24'), ETH0], expected: FOUND },
  { name: 'prefers the address in --peers', links: [build('eth0', '10.0.0.99/24 10.0.0.12/24')], expected: FOUND },
  { name: 'prefers the interface in --peers', links: [build('eth1', '10.0.0.99/24'), ETH0], expected: FOUND },
  { name: 'prefers the longest prefix', links: [build('eth0', '10.0.9.9/16 10.0.0.12/24')], expected: FOUND },
  {
    name: 'does not give a fourth node the VIP that keepalived has added',
    peers: ['10.0.0.11'],
    links: [build('vrrp.51', '10.0.0.10/32'), build('eth0', '10.0.0.10/24 10.0.0.12/24')],
    expected: FOUND,
  },
  {
    name: 'ignores the address of a peer that kube-proxy has added as an external IP',
    links: [build('kube-ipvs0', '10.0.0.11/32', { noArp: true }), ETH0],
    expected: FOUND,
  },
  {
    name: 'uses the network of the peers for a fourth node',
    peers: ['10.9.0.1'],
    links: [ETH0, build('eth1', '10.9.0.4/24')],
    expected: /^10.9.0.4 in 10.0.0.0\/24 on eth0$/,
  },
  {
    name: 'follows the route of an address from DHCPv6',
    vip: 'fd00::10',
    peers: ['fd00::12'],
    links: [build('eth0', '10.0.0.12/24 fd00::12/128', { onLinkPrefixes: ['fd00::12/128', 'fd00::/64'] })],
    expected: /^fd00::12 in fd00::\/64 on eth0$/,
  },
  { name: 'accepts a /31', vip: '10.0.0.13', links: [build('eth0', '10.0.0.12/31')], expected: /^10.0.0.12 in/ },
  { name: 'rejects the network address', vip: '10.0.0.0', links: [ETH0], expected: /is reserved in the network/ },
  { name: 'rejects the broadcast address', vip: '10.0.0.255', links: [ETH0], expected: /is reserved in the network/ },
  {
    name: 'lists the other networks',
    vip: '10.1.0.1',
    links: [ETH0],
    expected: /^The VIP 10.1.0.1 .*networks: 10.0.0.0\/24 on eth0\)\. Set --address .* nodes share\.$/,
  },
  { name: 'reports a missing IP family', vip: 'fd00::1', links: [ETH0], expected: /none in this IP family/ },
  { name: 'rejects a tunnel', links: [build('wg0', '10.0.0.12/24', { mac: null })], expected: /no Ethernet network/ },
  {
    name: 'does not blame --address for an interface that is down',
    links: [build('eth0', '10.0.0.12/24', { up: false, onLinkPrefixes: [] })],
    expected: /The interface eth0 is in the network of the VIP 10.0.0.10, but is down or has no route/,
  },
]) {
  test(`findLocalNetwork ${name}`, () => {
    const result = findLocalNetwork({ address: mustParseIp(vip), peers: peers.map(mustParseIp) }, links)
    assert.match(
      result.ok
        ? `${formatIp(result.localIp)} in ${formatCidr(result.network)} on ${result.link.name}`
        : result.message,
      expected,
    )
  })
}

for (const { name, expected } of [
  { name: 'lo', expected: 'lo' },
  { name: 'kube-ipvs0', expected: null },
]) {
  test(`findInterfaceWithVip ${expected ? 'finds' : 'ignores'} the VIP on ${name}`, () => {
    assert.equal(findInterfaceWithVip(mustParseIp('10.0.0.10'), [ETH0, build(name, '10.0.0.10/32')]), expected)
  })
}
