// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildCoreObject,
  buildNodeObject,
  buildPoolObject,
} from '../../../../test/framework/builders/model/kube-objects.ts'
import { formatIp, type Ip, parseIp } from '../../../net/ip.ts'
import { parseCidr } from '../../../net/prefix.ts'
import { extractLocalNetworks, findProtectedNetworks } from './protected-networks.ts'
import { filterAllowedAddresses, type RemoteAddressAllowlist } from './remote-address-allowlist.ts'

const LOCAL_NETWORKS = [
  {
    ...buildNodeObject('n1', {}, { addresses: ['10.0.0.1', '2001:db8:a::1', 'n1'].map((address) => ({ address })) }),
    spec: { podCIDRs: ['10.244.0.0/24', 'fd00::/64'] },
  },
  buildCoreObject('ServiceCIDR', 'kubernetes', { spec: { cidrs: ['10.96.0.0/16'] } }),
  buildPoolObject('lan', ['192.0.2.0/28', '192.0.2.100-192.0.2.110']),
].flatMap(extractLocalNetworks)

const parseIps = (text: string): readonly Ip[] => text.split(' ').flatMap((one) => parseIp(one) ?? [])
const parseNetworks = (text: string) => {
  return text.split(' ').flatMap((one) => {
    const value = parseCidr(one)
    return value ? { name: 'b', value } : []
  })
}

function buildAllowlist(services = '', nodes = ''): RemoteAddressAllowlist {
  return {
    services: parseNetworks(services),
    nodes: parseNetworks(nodes),
    findProtectedNetworks: (ip) => findProtectedNetworks(ip, LOCAL_NETWORKS),
  }
}

/** Returns which of these addresses are allowed as Service addresses and which as probe addresses. */
function filterAddresses(text: string, allowlist: RemoteAddressAllowlist, shared = '') {
  const addresses = parseIps(text)
  const places = addresses.map((ip) => (ip.family === 'ipv4' ? `${formatIp(ip)}:80` : `[${formatIp(ip)}]:80`))
  const allowed = filterAllowedAddresses(
    { cluster: 'b', probeAddresses: places, addresses, shared: parseIps(shared) },
    allowlist,
  )
  return {
    ...allowed,
    addresses: allowed.addresses.map(formatIp).join(' '),
    probeAddresses: allowed.probeAddresses.join(' '),
  }
}

/** Addresses that a compromised cluster might report, each with the description expected in the status. */
const REJECTED: readonly Readonly<{ address: string; description: string }>[] = [
  { address: '127.0.0.9', description: 'a loopback address' },
  { address: '::ffff:127.0.0.9', description: 'a loopback address' },
  { address: '0.0.0.0', description: 'reserved' },
  { address: '169.254.169.254', description: 'link-local' },
  { address: '255.255.255.255', description: 'reserved' },
  { address: '239.1.1.1', description: 'a multicast address' },
  { address: '::', description: 'in the special-purpose network ::/8 (loopback, IPv4-mapped, NAT64)' },
  { address: '::1', description: 'in the special-purpose network ::/8 (loopback, IPv4-mapped, NAT64)' },
  { address: '::127.0.0.1', description: 'in the special-purpose network ::/8 (loopback, IPv4-mapped, NAT64)' },
  { address: '::ffff:0:127.0.0.1', description: 'in the special-purpose network ::/8 (loopback, IPv4-mapped, NAT64)' },
  { address: '64:ff9b::a9fe:a9fe', description: 'in the special-purpose network ::/8 (loopback, IPv4-mapped, NAT64)' },
  { address: '64:ff9b:1::7f00:1', description: 'in the special-purpose network ::/8 (loopback, IPv4-mapped, NAT64)' },
  { address: '2002:7f00:1::1', description: 'a 6to4 address' },
  { address: '2001:0:53aa:64c::80ff:fffe', description: 'a Teredo address' },
  { address: 'fe80::1', description: 'link-local' },
  { address: 'ff02::1', description: 'a multicast address' },
  { address: 'fd00:ec2::254', description: 'a metadata server' },
  { address: '10.0.0.1', description: 'an address of local Node n1' },
  { address: '2001:db8:a::1', description: 'an address of local Node n1' },
  { address: '10.244.0.7', description: 'in the Pod network of local Node n1' },
  { address: 'fd00::7', description: 'in the Pod network of local Node n1' },
  { address: '10.96.0.1', description: 'in the local Service CIDR' },
  { address: '192.0.2.7', description: 'in the local pool lan' },
  { address: '192.0.2.105', description: 'in the local pool lan' },
]
for (const { address, description } of REJECTED) {
  test(`the fleet's address allowlist rejects ${address}, which is ${description}`, () => {
    const { violation, ...others } = filterAddresses(address, buildAllowlist())
    assert.deepEqual(others, { addresses: '', probeAddresses: '' })
    assert.ok(
      violation?.message.includes(
        `, which is ${description}, so no traffic is sent there. If the address is correct, add it to `,
      ),
    )
    const wide = filterAddresses(address, buildAllowlist('0.0.0.0/0 ::/0', '0.0.0.0/0 ::/0'))
    assert.deepEqual(
      [wide.addresses, wide.probeAddresses],
      ['', ''],
      'a wider allowed network must not cover the address',
    )
    const [text = ''] = parseIps(address).map((ip) => `${formatIp(ip)}/${ip.family === 'ipv4' ? 32 : 128}`)
    assert.equal(
      filterAddresses(address, buildAllowlist(text)).violation,
      null,
      'an explicit allowlist entry must override the protection',
    )
  })
}

/** Each case has a name, the reported addresses, the allowlist, and the expected Service and probe addresses. */
const CASES: readonly Readonly<{
  name: string
  address: string
  allowlist: RemoteAddressAllowlist
  addresses: string
  places: string
}>[] = [
  {
    name: 'filterAllowedAddresses allows any unprotected address if no network is configured',
    address: '10.0.0.2 203.0.113.9',
    allowlist: buildAllowlist(),
    addresses: '10.0.0.2 203.0.113.9',
    places: '10.0.0.2:80 203.0.113.9:80',
  },
  {
    name: 'filterAllowedAddresses allows only the configured Service network',
    address: '10.0.0.2 203.0.113.9',
    allowlist: buildAllowlist('203.0.113.0/24'),
    addresses: '203.0.113.9',
    places: '203.0.113.9:80',
  },
  {
    name: "filterAllowedAddresses allows the cluster's node network for health checks only",
    address: '10.0.0.2 203.0.113.9 8.8.8.8',
    allowlist: buildAllowlist('203.0.113.0/24', '10.0.0.0/24'),
    addresses: '203.0.113.9',
    places: '10.0.0.2:80 203.0.113.9:80',
  },
  {
    name: 'filterAllowedAddresses rejects a local Node address inside the remote node network',
    address: '10.0.0.1',
    allowlist: buildAllowlist('203.0.113.0/24', '10.0.0.0/24'),
    addresses: '',
    places: '',
  },
]
for (const { name, address, allowlist, addresses, places } of CASES) {
  test(name, () => {
    const found = filterAddresses(address, allowlist)
    assert.deepEqual([found.addresses, found.probeAddresses], [addresses, places])
  })
}

test("the fleet's address allowlist permits an address in a local pool if the clusters share that address", () => {
  const { addresses, probeAddresses, violation } = filterAddresses('192.0.2.7 192.0.2.8', buildAllowlist(), '192.0.2.7')
  assert.deepEqual([addresses, probeAddresses], ['192.0.2.7', ''])
  assert.match(
    violation?.message ?? '',
    /^Cluster b reports 192\.0\.2\.8, .* add it to the chart value fleet\.clusterNetworks\.b/,
  )
})

for (const { address, description } of REJECTED.filter((rejected) => !rejected.description.includes('local pool'))) {
  test(`the fleet's address allowlist rejects ${address}, which is ${description}, even if it is the GlobalService's spec.address`, () => {
    assert.equal(filterAddresses(address, buildAllowlist(), address).addresses, '')
  })
}
