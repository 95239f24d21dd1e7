// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildClusterNetwork,
  DEFAULT_CHECK_OPTIONS,
  runWarningCases,
  toLoadedManifests,
  type WarningCase,
} from '../../test/framework/builders/check/warning-fixture.ts'
import {
  buildBgpAdvertisement,
  buildCoreObject,
  buildL2Advertisement,
  buildNodeObject,
  buildPoolObject,
} from '../../test/framework/builders/model/kube-objects.ts'
import { collectProblems } from '../cli/check/collect-problems.ts'

const buildNode = (...ips: readonly string[]) =>
  buildNodeObject('n', {}, { addresses: ips.map((address) => ({ type: 'InternalIP', address })) })

const NODES: readonly WarningCase[] = [
  {
    name: 'warns about a Node address inside a pool range',
    objects: [buildPoolObject('a', ['192.0.2.10-192.0.2.20']), buildNode('192.0.2.20')],
    expected: ['IPAddressPool/a spec.addresses[0] poolOverlapsNode'],
  },
  {
    name: 'accepts a Node address directly after a pool range',
    objects: [buildPoolObject('a', ['192.0.2.10-192.0.2.20']), buildNode('192.0.2.21')],
    expected: [],
  },
  {
    name: 'accepts a Node address directly before a pool range',
    objects: [buildPoolObject('a', ['192.0.2.10-192.0.2.20']), buildNode('192.0.2.9')],
    expected: [],
  },
  {
    name: "warns about a Node address inside a pool's second CIDR",
    objects: [buildPoolObject('a', ['198.51.100.0/24', '192.0.2.0/24']), buildNode('192.0.2.0')],
    expected: ['IPAddressPool/a spec.addresses[1] poolOverlapsNode'],
  },
  {
    name: 'reports the index of an overlapping pool entry that follows an invalid entry',
    objects: [buildPoolObject('a', ['x', '192.0.2.0/24']), buildNode('192.0.2.0')],
    expected: ['IPAddressPool/a spec.addresses[1] poolOverlapsNode'],
  },
  {
    name: "warns about a Node's IPv6 address inside a pool",
    objects: [buildPoolObject('a', ['2001:db8::/64']), buildNode('192.0.2.1', '2001:db8::1')],
    expected: ['IPAddressPool/a spec.addresses[0] poolOverlapsNode'],
  },
  {
    name: 'detects a Node overlap at the highest IPv4 address',
    objects: [buildPoolObject('a', ['255.255.255.255/32']), buildNode('255.255.255.255')],
    expected: ['IPAddressPool/a spec.addresses[0] poolOverlapsNode'],
  },
  {
    name: 'reports two Node addresses in one pool range as one warning',
    objects: [buildPoolObject('a', ['192.0.2.0/24']), buildNode('192.0.2.1', '192.0.2.2')],
    expected: ['IPAddressPool/a spec.addresses[0] poolOverlapsNode'],
  },
]
runWarningCases(collectProblems, ['poolOverlapsNode'], { cases: NODES })

const REQUEST = { 'metallb.io/loadBalancerIPs': '192.0.2.1' }
const OTHER_NODE = buildNodeObject('other')
const SINGLE_SERVER: readonly WarningCase[] = [
  { name: 'requests it', range: '192.0.2.0/24', annotations: REQUEST },
  { name: 'requests it beside a second Node', annotations: REQUEST, others: [OTHER_NODE] },
  { name: 'gets it from a pool of its own' },
  { name: 'does not request it', range: '192.0.2.1-192.0.2.9', isReported: true },
  { name: 'does not request it beside a second Node', others: [OTHER_NODE], isReported: true },
].map(({ name, range = '192.0.2.1/32', annotations = {}, others = [], isReported }) => ({
  name: `${isReported ? 'warns about' : 'accepts'} a Node address in a pool if a Service ${name}`,
  objects: [
    buildPoolObject('a', [range]),
    buildL2Advertisement('a', {}),
    buildNode('192.0.2.1'),
    buildCoreObject('Service', 's', { spec: { type: 'LoadBalancer', ports: [{ port: 80 }] } }, { annotations }),
    ...others,
  ],
  expected: isReported ? ['IPAddressPool/a spec.addresses[0] poolOverlapsNode'] : [],
}))
runWarningCases(collectProblems, ['poolOverlapsNode'], { cases: SINGLE_SERVER })

const NETWORKS: readonly WarningCase[] = [
  {
    name: 'warns about a pool inside the Pod network',
    objects: [buildPoolObject('a', ['10.244.9.0/24'])],
    expected: ['IPAddressPool/a spec.addresses[0] poolOverlapsNetwork'],
  },
  {
    name: 'warns about a pool that contains the Service network',
    objects: [buildPoolObject('a', ['10.96.0.0/11'])],
    expected: ['IPAddressPool/a spec.addresses[0] poolOverlapsNetwork'],
  },
  {
    name: 'warns about a range that ends on the first address of the Service network',
    objects: [buildPoolObject('a', ['10.95.0.0-10.96.0.0'])],
    expected: ['IPAddressPool/a spec.addresses[0] poolOverlapsNetwork'],
  },
  {
    name: "warns about a pool inside a Node's podCIDR",
    objects: [
      buildPoolObject('a', ['172.20.1.0/28']),
      buildCoreObject('Node', 'n', { spec: { podCIDR: '172.20.1.0/24' } }),
    ],
    expected: ['IPAddressPool/a spec.addresses[0] poolOverlapsNetwork'],
  },
  {
    name: 'accepts a range directly before the Service network',
    objects: [buildPoolObject('a', ['10.95.0.0-10.95.255.255'])],
    expected: [],
  },
  {
    name: 'accepts a range directly after the Service network',
    objects: [buildPoolObject('a', ['10.112.0.0/16'])],
    expected: [],
  },
]
const networks = [buildClusterNetwork('Pod', '10.244.0.0/16'), buildClusterNetwork('Service', '10.96.0.0/12')]
runWarningCases(collectProblems, ['poolOverlapsNetwork'], {
  cases: NETWORKS,
  options: { ...DEFAULT_CHECK_OPTIONS, networks },
})

const LARGE: readonly WarningCase[] = [
  {
    name: 'accepts a /16 pool on Layer 2',
    objects: [buildPoolObject('a', ['10.0.0.0/16']), buildL2Advertisement('l')],
    expected: [],
  },
  {
    name: 'warns about a /15 pool on Layer 2',
    objects: [buildPoolObject('a', ['10.0.0.0/15']), buildL2Advertisement('l')],
    expected: ['IPAddressPool/a spec.addresses[0] largeL2Pool'],
  },
  {
    name: 'warns about a Layer 2 pool that is one address larger than a /16',
    objects: [buildPoolObject('a', ['10.0.0.0-10.1.0.0']), buildL2Advertisement('l')],
    expected: ['IPAddressPool/a spec.addresses[0] largeL2Pool'],
  },
  {
    name: 'accepts a /15 pool over BGP',
    objects: [buildPoolObject('a', ['10.0.0.0/15']), buildBgpAdvertisement('b')],
    expected: [],
  },
  {
    name: 'accepts an IPv6 /64 pool on Layer 2',
    objects: [buildPoolObject('a', ['2001:db8::/64']), buildL2Advertisement('l')],
    expected: [],
  },
]
runWarningCases(collectProblems, ['largeL2Pool'], { cases: LARGE })

const ADVERTISED: readonly WarningCase[] = [
  {
    name: 'warns about a pool without an advertisement',
    objects: [buildPoolObject('a', ['192.0.2.0/24'])],
    expected: ['IPAddressPool/a metadata.name unadvertisedPool'],
  },
  {
    name: 'accepts a pool covered by an L2Advertisement for all pools',
    objects: [buildPoolObject('a', ['192.0.2.0/24']), buildL2Advertisement('l')],
    expected: [],
  },
  {
    name: 'accepts a pool named by a BGPAdvertisement',
    objects: [buildPoolObject('a', ['192.0.2.0/24']), buildBgpAdvertisement('b', { ipAddressPools: ['a'] })],
    expected: [],
  },
  {
    name: 'warns about a pool if only another pool is advertised',
    objects: [
      buildPoolObject('a', ['192.0.2.0/24']),
      buildPoolObject('b', ['198.51.100.0/24']),
      buildL2Advertisement('l', { ipAddressPools: ['b'] }),
    ],
    expected: ['IPAddressPool/a metadata.name unadvertisedPool'],
  },
  {
    name: 'reports no unadvertised pool if the input has only a Service',
    objects: [buildCoreObject('Service', 's', { spec: { type: 'LoadBalancer', ports: [{ port: 80 }] } })],
    expected: [],
  },
]
runWarningCases(collectProblems, ['unadvertisedPool'], { cases: ADVERTISED })

test('the warning about a pool without an advertisement names both remedies', () => {
  const problems = collectProblems(toLoadedManifests([buildPoolObject('a', ['192.0.2.0/24'])]), DEFAULT_CHECK_OPTIONS)

  assert.equal(
    problems.find(({ code }) => code === 'unadvertisedPool')?.message,
    'Nothing advertises pool a, so its addresses are unreachable. Add an L2Advertisement or a BGPAdvertisement for the pool. If another program advertises the addresses, give the pool the annotation "metallb.io/acknowledged-warnings: unadvertisedPool".',
  )
})
