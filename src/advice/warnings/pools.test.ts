// SPDX-License-Identifier: Apache-2.0
import { type Case, network, OPTIONS, testCases } from '../../../test/check/warnings.ts'
import { bgp, core, l2, node, pool } from '../../../test/model/objects.ts'
import { collectProblems } from '../../programs/cli/check/collect.ts'

const at = (...ips: readonly string[]) =>
  node('n', {}, { addresses: ips.map((address) => ({ type: 'InternalIP', address })) })

const NODES: readonly Case[] = [
  [
    'warns about a Node address inside a pool range',
    [pool('a', ['192.0.2.10-192.0.2.20']), at('192.0.2.20')],
    ['IPAddressPool/a spec.addresses[0] poolOverlapsNode'],
  ],
  ['accepts a Node address directly after a pool range', [pool('a', ['192.0.2.10-192.0.2.20']), at('192.0.2.21')], []],
  ['accepts a Node address directly before a pool range', [pool('a', ['192.0.2.10-192.0.2.20']), at('192.0.2.9')], []],
  [
    "warns about a Node address inside a pool's second CIDR",
    [pool('a', ['198.51.100.0/24', '192.0.2.0/24']), at('192.0.2.0')],
    ['IPAddressPool/a spec.addresses[1] poolOverlapsNode'],
  ],
  [
    'reports the index of an overlapping pool entry that follows an invalid entry',
    [pool('a', ['x', '192.0.2.0/24']), at('192.0.2.0')],
    ['IPAddressPool/a spec.addresses[1] poolOverlapsNode'],
  ],
  [
    "warns about a Node's IPv6 address inside a pool",
    [pool('a', ['2001:db8::/64']), at('192.0.2.1', '2001:db8::1')],
    ['IPAddressPool/a spec.addresses[0] poolOverlapsNode'],
  ],
  [
    'detects a Node overlap at the highest IPv4 address',
    [pool('a', ['255.255.255.255/32']), at('255.255.255.255')],
    ['IPAddressPool/a spec.addresses[0] poolOverlapsNode'],
  ],
  [
    'reports two Node addresses in one pool range as one warning',
    [pool('a', ['192.0.2.0/24']), at('192.0.2.1', '192.0.2.2')],
    ['IPAddressPool/a spec.addresses[0] poolOverlapsNode'],
  ],
]
testCases(collectProblems, ['poolOverlapsNode'], { cases: NODES })

const NETWORKS: readonly Case[] = [
  [
    'warns about a pool inside the Pod network',
    [pool('a', ['10.244.9.0/24'])],
    ['IPAddressPool/a spec.addresses[0] poolOverlapsNetwork'],
  ],
  [
    'warns about a pool that contains the Service network',
    [pool('a', ['10.96.0.0/11'])],
    ['IPAddressPool/a spec.addresses[0] poolOverlapsNetwork'],
  ],
  [
    'warns about a range that ends on the first address of the Service network',
    [pool('a', ['10.95.0.0-10.96.0.0'])],
    ['IPAddressPool/a spec.addresses[0] poolOverlapsNetwork'],
  ],
  [
    "warns about a pool inside a Node's podCIDR",
    [pool('a', ['172.20.1.0/28']), core('Node', 'n', { spec: { podCIDR: '172.20.1.0/24' } })],
    ['IPAddressPool/a spec.addresses[0] poolOverlapsNetwork'],
  ],
  ['accepts a range directly before the Service network', [pool('a', ['10.95.0.0-10.95.255.255'])], []],
  ['accepts a range directly after the Service network', [pool('a', ['10.112.0.0/16'])], []],
]
const networks = [network('Pod', '10.244.0.0/16'), network('Service', '10.96.0.0/12')]
testCases(collectProblems, ['poolOverlapsNetwork'], { cases: NETWORKS, options: { ...OPTIONS, networks } })

const FORBIDDEN_WARNING = ['IPAddressPool/a spec.addresses[0] poolHasForbiddenAddresses']
const FORBIDDEN: readonly Case[] = [
  ['warns about a pool that contains a metadata server address', [pool('a', ['100.100.100.0/24'])], FORBIDDEN_WARNING],
  ['accepts a range that ends before a metadata server address', [pool('a', ['100.100.100.1-100.100.100.199'])], []],
  ['warns about a pool inside a reserved network', [pool('a', ['240.1.0.0/24'])], FORBIDDEN_WARNING],
  ['warns about a pool of 6to4 addresses', [pool('a', ['2002:c000:201::/64'])], FORBIDDEN_WARNING],
  ['accepts a pool of unique local IPv6 addresses', [pool('a', ['fd00::/64'])], []],
]
testCases(collectProblems, ['poolHasForbiddenAddresses'], { cases: FORBIDDEN })

const LARGE: readonly Case[] = [
  ['accepts a /16 pool on Layer 2', [pool('a', ['10.0.0.0/16']), l2('l')], []],
  [
    'warns about a /15 pool on Layer 2',
    [pool('a', ['10.0.0.0/15']), l2('l')],
    ['IPAddressPool/a spec.addresses[0] largeL2Pool'],
  ],
  [
    'warns about a Layer 2 pool that is one address larger than a /16',
    [pool('a', ['10.0.0.0-10.1.0.0']), l2('l')],
    ['IPAddressPool/a spec.addresses[0] largeL2Pool'],
  ],
  ['accepts a /15 pool over BGP', [pool('a', ['10.0.0.0/15']), bgp('b')], []],
  ['accepts an IPv6 /64 pool on Layer 2', [pool('a', ['2001:db8::/64']), l2('l')], []],
]
testCases(collectProblems, ['largeL2Pool'], { cases: LARGE })

const ADVERTISED: readonly Case[] = [
  [
    'warns about a pool without an advertisement',
    [pool('a', ['192.0.2.0/24'])],
    ['IPAddressPool/a metadata.name unadvertisedPool'],
  ],
  ['accepts a pool covered by an L2Advertisement for all pools', [pool('a', ['192.0.2.0/24']), l2('l')], []],
  [
    'accepts a pool named by a BGPAdvertisement',
    [pool('a', ['192.0.2.0/24']), bgp('b', { ipAddressPools: ['a'] })],
    [],
  ],
  [
    'warns about a pool if only another pool is advertised',
    [pool('a', ['192.0.2.0/24']), pool('b', ['198.51.100.0/24']), l2('l', { ipAddressPools: ['b'] })],
    ['IPAddressPool/a metadata.name unadvertisedPool'],
  ],
  [
    'reports no unadvertised pool if the input has only a Service',
    [core('Service', 's', { spec: { type: 'LoadBalancer', ports: [{ port: 80 }] } })],
    [],
  ],
]
testCases(collectProblems, ['unadvertisedPool'], { cases: ADVERTISED })
