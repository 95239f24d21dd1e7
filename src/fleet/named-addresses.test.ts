// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { core, node, pool } from '../../test/model/objects.ts'
import { formatIp, type Ip, parseIp } from '../lib/ip.ts'
import { parseCidr } from '../lib/prefix.ts'
import { admit, type Borders } from './named-addresses.ts'
import { networksAround, networksOf } from './own-networks.ts'

const OWN = [
  {
    ...node('n1', {}, { addresses: ['10.0.0.1', '2001:db8:a::1', 'n1'].map((address) => ({ address })) }),
    spec: { podCIDRs: ['10.244.0.0/24', 'fd00::/64'] },
  },
  core('ServiceCIDR', 'kubernetes', { spec: { cidrs: ['10.96.0.0/16'] } }),
  pool('lan', ['192.0.2.0/28', '192.0.2.100-192.0.2.110']),
].flatMap(networksOf)

const ips = (text: string): readonly Ip[] => text.split(' ').flatMap((one) => parseIp(one) ?? [])
const networks = (text: string) => {
  return text.split(' ').flatMap((one) => {
    const value = parseCidr(one)
    return value ? { name: 'b', value } : []
  })
}

function borders(services = '', nodes = ''): Borders {
  return {
    services: networks(services),
    nodes: networks(nodes),
    around: (ip) => networksAround(ip, OWN),
  }
}

/** Returns which of these addresses are allowed as Service addresses and which as probe addresses. */
function counted(text: string, rules: Borders, shared = '') {
  const addresses = ips(text)
  const places = addresses.map((ip) => (ip.family === 'ipv4' ? `${formatIp(ip)}:80` : `[${formatIp(ip)}]:80`))
  const admitted = admit({ cluster: 'b', places, addresses, shared: ips(shared) }, rules)
  return { ...admitted, addresses: admitted.addresses.map(formatIp).join(' '), places: admitted.places.join(' ') }
}

/** Addresses that a compromised cluster might report, each with the description expected in the status. */
const REFUSED: readonly (readonly [string, string])[] = [
  ['127.0.0.9', 'a loopback address'],
  ['::ffff:127.0.0.9', 'a loopback address'],
  ['0.0.0.0', 'reserved'],
  ['169.254.169.254', 'link-local'],
  ['255.255.255.255', 'reserved'],
  ['239.1.1.1', 'a multicast address'],
  ['::', 'in the special-purpose network ::/8 (loopback, IPv4-mapped, NAT64)'],
  ['::1', 'in the special-purpose network ::/8 (loopback, IPv4-mapped, NAT64)'],
  ['::127.0.0.1', 'in the special-purpose network ::/8 (loopback, IPv4-mapped, NAT64)'],
  ['::ffff:0:127.0.0.1', 'in the special-purpose network ::/8 (loopback, IPv4-mapped, NAT64)'],
  ['64:ff9b::a9fe:a9fe', 'in the special-purpose network ::/8 (loopback, IPv4-mapped, NAT64)'],
  ['64:ff9b:1::7f00:1', 'in the special-purpose network ::/8 (loopback, IPv4-mapped, NAT64)'],
  ['2002:7f00:1::1', 'a 6to4 address'],
  ['2001:0:53aa:64c::80ff:fffe', 'a Teredo address'],
  ['fe80::1', 'link-local'],
  ['ff02::1', 'a multicast address'],
  ['fd00:ec2::254', 'a metadata server'],
  ['10.0.0.1', 'an address of our Node n1'],
  ['2001:db8:a::1', 'an address of our Node n1'],
  ['10.244.0.7', 'in the network of the Pods of n1'],
  ['fd00::7', 'in the network of the Pods of n1'],
  ['10.96.0.1', 'in our network of cluster IPs'],
  ['192.0.2.7', 'in our pool lan'],
  ['192.0.2.105', 'in our pool lan'],
]
for (const [address, what] of REFUSED) {
  test(`filterAllowedAddresses rejects ${address}, which is ${what}`, () => {
    const { refused, ...others } = counted(address, borders())
    assert.deepEqual(others, { addresses: '', places: '' })
    assert.ok(refused?.message.includes(`, which is ${what}, so nothing is sent there; if it is right, add it to `))
    const wide = counted(address, borders('0.0.0.0/0 ::/0', '0.0.0.0/0 ::/0'))
    assert.deepEqual([wide.addresses, wide.places], ['', ''], 'a wider allowed network must not cover the address')
    const [text = ''] = ips(address).map((ip) => `${formatIp(ip)}/${ip.family === 'ipv4' ? 32 : 128}`)
    assert.equal(
      counted(address, borders(text)).refused,
      null,
      'an explicit allowlist entry must override the protection',
    )
  })
}

/** Each case has a name, the reported addresses, the allowlist, and the expected Service and probe addresses. */
const CASES: readonly (readonly [string, string, Borders, string, string])[] = [
  [
    'filterAllowedAddresses allows any unprotected address if no network is configured',
    '10.0.0.2 203.0.113.9',
    borders(),
    '10.0.0.2 203.0.113.9',
    '10.0.0.2:80 203.0.113.9:80',
  ],
  [
    'filterAllowedAddresses allows only the configured Service network',
    '10.0.0.2 203.0.113.9',
    borders('203.0.113.0/24'),
    '203.0.113.9',
    '203.0.113.9:80',
  ],
  [
    "filterAllowedAddresses allows the cluster's node network for health checks only",
    '10.0.0.2 203.0.113.9 8.8.8.8',
    borders('203.0.113.0/24', '10.0.0.0/24'),
    '203.0.113.9',
    '10.0.0.2:80 203.0.113.9:80',
  ],
  [
    'filterAllowedAddresses rejects a local Node address inside the remote node network',
    '10.0.0.1',
    borders('203.0.113.0/24', '10.0.0.0/24'),
    '',
    '',
  ],
]
for (const [name, address, rules, addresses, places] of CASES) {
  test(name, () => {
    const found = counted(address, rules)
    assert.deepEqual([found.addresses, found.places], [addresses, places])
  })
}

test('filterAllowedAddresses allows an address in a local pool if the clusters share it', () => {
  const { addresses, places, refused } = counted('192.0.2.7 192.0.2.8', borders(), '192.0.2.7')
  assert.deepEqual([addresses, places], ['192.0.2.7', ''])
  assert.match(
    refused?.message ?? '',
    /^cluster b names 192\.0\.2\.8, .* add it to fleet\.clusterNetworks\.b in the values/,
  )
})

for (const [address, what] of REFUSED.filter(([, network]) => !network.includes('our pool'))) {
  test(`filterAllowedAddresses rejects ${address}, which is ${what}, even if it is the shared spec.address`, () => {
    assert.equal(counted(address, borders(), address).addresses, '')
  })
}
