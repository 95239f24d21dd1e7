// SPDX-License-Identifier: Apache-2.0
import {
  buildClusterNetwork,
  DEFAULT_CHECK_OPTIONS,
  runWarningCases,
  type WarningCase,
} from '../../../test/framework/builders/check/warning-fixture.ts'
import {
  buildBgpAdvertisement,
  buildCoreObject,
  buildL2Advertisement,
  buildNodeObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { collectProblems } from '../../cli/check/collect-problems.ts'

const buildNode = (...ips: readonly string[]) =>
  buildNodeObject('n', {}, { addresses: ips.map((address) => ({ type: 'InternalIP', address })) })

const NODES: readonly WarningCase[] = [
  [
    'warns about a Node address inside a pool range',
    [buildPoolObject('a', ['192.0.2.10-192.0.2.20']), buildNode('192.0.2.20')],
    ['IPAddressPool/a spec.addresses[0] poolOverlapsNode'],
  ],
  [
    'accepts a Node address directly after a pool range',
    [buildPoolObject('a', ['192.0.2.10-192.0.2.20']), buildNode('192.0.2.21')],
    [],
  ],
  [
    'accepts a Node address directly before a pool range',
    [buildPoolObject('a', ['192.0.2.10-192.0.2.20']), buildNode('192.0.2.9')],
    [],
  ],
  [
    "warns about a Node address inside a pool's second CIDR",
    [buildPoolObject('a', ['198.51.100.0/24', '192.0.2.0/24']), buildNode('192.0.2.0')],
    ['IPAddressPool/a spec.addresses[1] poolOverlapsNode'],
  ],
  [
    'reports the index of an overlapping pool entry that follows an invalid entry',
    [buildPoolObject('a', ['x', '192.0.2.0/24']), buildNode('192.0.2.0')],
    ['IPAddressPool/a spec.addresses[1] poolOverlapsNode'],
  ],
  [
    "warns about a Node's IPv6 address inside a pool",
    [buildPoolObject('a', ['2001:db8::/64']), buildNode('192.0.2.1', '2001:db8::1')],
    ['IPAddressPool/a spec.addresses[0] poolOverlapsNode'],
  ],
  [
    'detects a Node overlap at the highest IPv4 address',
    [buildPoolObject('a', ['255.255.255.255/32']), buildNode('255.255.255.255')],
    ['IPAddressPool/a spec.addresses[0] poolOverlapsNode'],
  ],
  [
    'reports two Node addresses in one pool range as one warning',
    [buildPoolObject('a', ['192.0.2.0/24']), buildNode('192.0.2.1', '192.0.2.2')],
    ['IPAddressPool/a spec.addresses[0] poolOverlapsNode'],
  ],
]
runWarningCases(collectProblems, ['poolOverlapsNode'], { cases: NODES })

const NETWORKS: readonly WarningCase[] = [
  [
    'warns about a pool inside the Pod network',
    [buildPoolObject('a', ['10.244.9.0/24'])],
    ['IPAddressPool/a spec.addresses[0] poolOverlapsNetwork'],
  ],
  [
    'warns about a pool that contains the Service network',
    [buildPoolObject('a', ['10.96.0.0/11'])],
    ['IPAddressPool/a spec.addresses[0] poolOverlapsNetwork'],
  ],
  [
    'warns about a range that ends on the first address of the Service network',
    [buildPoolObject('a', ['10.95.0.0-10.96.0.0'])],
    ['IPAddressPool/a spec.addresses[0] poolOverlapsNetwork'],
  ],
  [
    "warns about a pool inside a Node's podCIDR",
    [buildPoolObject('a', ['172.20.1.0/28']), buildCoreObject('Node', 'n', { spec: { podCIDR: '172.20.1.0/24' } })],
    ['IPAddressPool/a spec.addresses[0] poolOverlapsNetwork'],
  ],
  ['accepts a range directly before the Service network', [buildPoolObject('a', ['10.95.0.0-10.95.255.255'])], []],
  ['accepts a range directly after the Service network', [buildPoolObject('a', ['10.112.0.0/16'])], []],
]
const networks = [buildClusterNetwork('Pod', '10.244.0.0/16'), buildClusterNetwork('Service', '10.96.0.0/12')]
runWarningCases(collectProblems, ['poolOverlapsNetwork'], {
  cases: NETWORKS,
  options: { ...DEFAULT_CHECK_OPTIONS, networks },
})

const FORBIDDEN_WARNING = ['IPAddressPool/a spec.addresses[0] poolHasForbiddenAddresses']
const FORBIDDEN: readonly WarningCase[] = [
  [
    'warns about a pool that contains a metadata server address',
    [buildPoolObject('a', ['100.100.100.0/24'])],
    FORBIDDEN_WARNING,
  ],
  [
    'accepts a range that ends before a metadata server address',
    [buildPoolObject('a', ['100.100.100.1-100.100.100.199'])],
    [],
  ],
  ['warns about a pool inside a reserved network', [buildPoolObject('a', ['240.1.0.0/24'])], FORBIDDEN_WARNING],
  ['warns about a pool of 6to4 addresses', [buildPoolObject('a', ['2002:c000:201::/64'])], FORBIDDEN_WARNING],
  ['accepts a pool of unique local IPv6 addresses', [buildPoolObject('a', ['fd00::/64'])], []],
]
runWarningCases(collectProblems, ['poolHasForbiddenAddresses'], { cases: FORBIDDEN })

const LARGE: readonly WarningCase[] = [
  ['accepts a /16 pool on Layer 2', [buildPoolObject('a', ['10.0.0.0/16']), buildL2Advertisement('l')], []],
  [
    'warns about a /15 pool on Layer 2',
    [buildPoolObject('a', ['10.0.0.0/15']), buildL2Advertisement('l')],
    ['IPAddressPool/a spec.addresses[0] largeL2Pool'],
  ],
  [
    'warns about a Layer 2 pool that is one address larger than a /16',
    [buildPoolObject('a', ['10.0.0.0-10.1.0.0']), buildL2Advertisement('l')],
    ['IPAddressPool/a spec.addresses[0] largeL2Pool'],
  ],
  ['accepts a /15 pool over BGP', [buildPoolObject('a', ['10.0.0.0/15']), buildBgpAdvertisement('b')], []],
  ['accepts an IPv6 /64 pool on Layer 2', [buildPoolObject('a', ['2001:db8::/64']), buildL2Advertisement('l')], []],
]
runWarningCases(collectProblems, ['largeL2Pool'], { cases: LARGE })

const ADVERTISED: readonly WarningCase[] = [
  [
    'warns about a pool without an advertisement',
    [buildPoolObject('a', ['192.0.2.0/24'])],
    ['IPAddressPool/a metadata.name unadvertisedPool'],
  ],
  [
    'accepts a pool covered by an L2Advertisement for all pools',
    [buildPoolObject('a', ['192.0.2.0/24']), buildL2Advertisement('l')],
    [],
  ],
  [
    'accepts a pool named by a BGPAdvertisement',
    [buildPoolObject('a', ['192.0.2.0/24']), buildBgpAdvertisement('b', { ipAddressPools: ['a'] })],
    [],
  ],
  [
    'warns about a pool if only another pool is advertised',
    [
      buildPoolObject('a', ['192.0.2.0/24']),
      buildPoolObject('b', ['198.51.100.0/24']),
      buildL2Advertisement('l', { ipAddressPools: ['b'] }),
    ],
    ['IPAddressPool/a metadata.name unadvertisedPool'],
  ],
  [
    'reports no unadvertised pool if the input has only a Service',
    [buildCoreObject('Service', 's', { spec: { type: 'LoadBalancer', ports: [{ port: 80 }] } })],
    [],
  ],
]
runWarningCases(collectProblems, ['unadvertisedPool'], { cases: ADVERTISED })
