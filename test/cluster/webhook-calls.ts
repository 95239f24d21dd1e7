// SPDX-License-Identifier: Apache-2.0
/** Lists API requests that users make, and the response that the validating webhooks must produce for each. */
import { type Manifest, type Method } from '../../lab/cluster/api-client.ts'
import { metallb, pool } from '../../lab/cluster/objects.ts'

export type Step = Readonly<{
  name: string
  method: Method
  object: Manifest
  /** Substring of the expected denial message, or '' if the request must be admitted. */
  refused: string
}>

const A = '10.1.0.0/24'
const peer = (name: string, fields: object = {}) =>
  metallb('BGPPeer', name, { myASN: 64500, peerASN: 64501, peerAddress: '10.9.0.1', ...fields }, 'v1beta2')
const old = (name: string, fields: object = {}) =>
  metallb('BGPPeer', name, { myASN: 64500, peerASN: 64501, peerAddress: '10.9.0.1', ...fields })
const bgp = (name: string, spec: object) => metallb('BGPAdvertisement', name, spec)
const elsewhere = (object: Manifest): Manifest => ({
  ...object,
  metadata: { ...object.metadata, namespace: 'default' },
})
const on = (...names: readonly string[]) => ({
  nodeSelectors: [{ matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: names }] }],
})
const community = (name: string, alias: string, value: string) =>
  metallb('Community', name, { communities: [{ name: alias, value }] })

const step =
  (method: Method) =>
  (name: string, object: Manifest, refused = ''): Step => ({ name, method, object, refused })
const create = step('POST')
const update = step('PATCH')
const remove = step('DELETE')

/**
 * Admission test steps in execution order. Admitted objects are stored and affect later steps; the last steps delete
 * them all.
 */
export const STEPS: readonly Step[] = [
  create('is admitted for a first pool', pool('a', A)),
  create(
    'is denied for an overlapping range',
    pool('b', '10.1.0.128/25'),
    'overlaps "10.1.0.0/24" of pool a; every address',
  ),
  create('is admitted for a disjoint range immediately afterwards', pool('b', '10.2.0.0/24')),
  create(
    'is denied for a range that overlaps the pool just created',
    pool('c', '10.2.0.1-10.2.0.9'),
    'of pool b; every address',
  ),
  update('is denied when the pool grows into another one', pool('b', '10.0.0.0/8'), '(poolOverlap)'),
  update('is admitted when the pool grows into free space', pool('b', '10.2.0.0/23')),
  create('is denied for an unparsable address', pool('c', 'somewhere'), 'spec.addresses[0]: "somewhere" is neither'),
  create('is denied for a range that mixes IP families', pool('c', '10.3.0.1-fd00::1'), '(mixedRange)'),
  create('is denied in another namespace', elsewhere(pool('c', '10.3.0.0/24')), 'only counts in metallb-system'),

  create(
    'is admitted with a pool that does not exist yet',
    metallb('L2Advertisement', 'l', { ipAddressPools: ['a', 'later'] }),
  ),
  create(
    'is denied with a duplicate pool name',
    metallb('L2Advertisement', 'm', { ipAddressPools: ['a', 'a'] }),
    '(duplicateEntry)',
  ),
  update(
    'is denied when it adds a duplicate pool name',
    metallb('L2Advertisement', 'l', { ipAddressPools: ['a', 'a'] }),
    '(duplicateEntry)',
  ),
  create('is denied in another namespace', elsewhere(metallb('L2Advertisement', 'm', {})), '(wrongNamespace)'),

  create('is admitted for a first peer', peer('p')),
  create('is denied for a duplicate address', peer('q'), 'BGPPeer q leads to 10.9.0.1 port 179'),
  update('is denied without myASN', peer('p', { myASN: 0 }), '(missingMyAsn)'),
  update('is admitted when it limits the peer to one node', peer('p', on('n1'))),
  create('is admitted for the same address on another node', peer('q', on('n2'))),
  update('is denied when it extends to a node that already has that peer', peer('q', on('n1', 'n2')), 'from node n1'),
  create('is denied for a v1beta1 peer with a duplicate address', old('r'), '(peersShareAddress)'),
  create('is admitted for a v1beta1 peer', old('r', { peerAddress: '10.9.0.2', holdTime: '90s' })),
  create(
    'is admitted with a BFDProfile and a Secret that do not exist yet',
    peer('s', { peerAddress: '10.9.0.3', bfdProfile: 'fast', passwordSecret: { name: 'later' } }),
  ),
  create(
    'is denied in another namespace even with disableMP',
    elsewhere(peer('t', { disableMP: true })),
    '(wrongNamespace)',
  ),

  create('is admitted for a first advertisement', bgp('x', { ipAddressPools: ['a'], localPref: 100 })),
  create(
    'is denied for a conflicting localPref',
    bgp('y', { ipAddressPools: ['a'], localPref: 50 }),
    '(localPrefConflict)',
  ),
  create(
    'is denied for an aggregate that is wider than the pool',
    bgp('y', { ipAddressPools: ['a'], aggregationLength: 16 }),
    '(aggregationExceedsPool)',
  ),
  update(
    'is denied for an invalid community',
    bgp('x', { ipAddressPools: ['a'], communities: ['65536:0'] }),
    '(invalidCommunity)',
  ),
  create(
    'is admitted with a community alias that does not exist yet',
    bgp('y', { ipAddressPools: ['b'], communities: ['vip'] }),
  ),
  create(
    "is denied when it prepends the peer's ASN",
    bgp('z', { ipAddressPools: ['b'], asPrepend: { count: 2, asn: 64501 } }),
    '(prependsPeerAsn)',
  ),
  create('is denied in another namespace', elsewhere(bgp('z', {})), '(wrongNamespace)'),

  create('is admitted for a first alias', community('c', 'vip', '64500:100')),
  create('is denied for a duplicate alias', community('d', 'vip', '64500:200'), '(duplicateCommunity)'),
  update('is denied for an invalid value', community('c', 'vip', '1:2:3'), '(invalidCommunity)'),
  create('is denied in another namespace', elsewhere(community('d', 'other', '64500:1')), '(wrongNamespace)'),

  create('is admitted for a valid profile', metallb('BFDProfile', 'fast', { receiveInterval: 100 })),
  create('is denied in another namespace', elsewhere(metallb('BFDProfile', 'slow', {})), '(wrongNamespace)'),
  update('is admitted without calling a webhook', metallb('BFDProfile', 'fast', { receiveInterval: 200 })),
  remove('is denied while a BGPPeer uses it', metallb('BFDProfile', 'fast', {}), 'while BGPPeer s uses it'),

  ...['p', 'q', 'r', 's'].map((name) => remove(`is admitted for peer ${name}`, peer(name))),
  remove('is admitted once no BGPPeer uses it', metallb('BFDProfile', 'fast', {})),
  ...['x', 'y'].map((name) => remove(`is admitted for advertisement ${name}`, bgp(name, {}))),
  remove('is admitted for advertisement l', metallb('L2Advertisement', 'l', {})),
  remove('is admitted for community c', community('c', 'vip', '')),
  ...['a', 'b'].map((name) => remove(`is admitted for pool ${name}`, pool(name))),
]

/** Pairs of an annotation key on a LoadBalancer Service and the warning that kubectl must show, or '' for none. */
export const ANNOTATIONS: readonly (readonly [string, string])[] = [
  [
    'metallb.io/adress-pool',
    'Warning: there is no annotation "metallb.io/adress-pool"; did you mean metallb.io/address-pool?\n',
  ],
  [
    'metallb.universe.tf/allow-shared',
    'Warning: there is no annotation "metallb.universe.tf/allow-shared"; did you mean metallb.io/allow-shared-ip?\n',
  ],
  [
    'metalb.io/address-pool',
    'Warning: there is no annotation "metalb.io/address-pool"; did you mean metallb.io/address-pool?\n',
  ],
  [
    'ipam.metallb.io/resevation',
    'Warning: there is no annotation "ipam.metallb.io/resevation"; did you mean ipam.metallb.io/reservation?\n',
  ],
  ['metallb.io/address-pool', ''],
  ['metallb.universe.tf/ip-allocated-from-pool', ''],
  ['example.com/adress-pool', ''],
]
