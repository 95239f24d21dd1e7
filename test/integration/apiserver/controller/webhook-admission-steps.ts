// SPDX-License-Identifier: Apache-2.0
/** Lists API requests that users make, and the response that the validating webhooks must produce for each. */
import { type HttpMethod, type Manifest } from '../../../framework/apiserver/api-client.ts'
import { buildMetallbObject, buildPool } from '../../../framework/apiserver/object-builders.ts'

export type AdmissionStep = Readonly<{
  name: string
  method: HttpMethod
  object: Manifest
  /** Substring of the expected denial message, or '' if the request must be admitted. */
  denial: string
}>

const POOL_A_RANGE = '10.1.0.0/24'
const buildDmzPool = (...gateways: readonly string[]) =>
  buildMetallbObject('IPAddressPool', 'dmz', { addresses: ['10.4.0.16/28'], gateways })
const buildPeer = (name: string, fields: object = {}) =>
  buildMetallbObject('BGPPeer', name, { myASN: 64500, peerASN: 64501, peerAddress: '10.9.0.1', ...fields }, 'v1beta2')
const buildV1beta1Peer = (name: string, fields: object = {}) =>
  buildMetallbObject('BGPPeer', name, { myASN: 64500, peerASN: 64501, peerAddress: '10.9.0.1', ...fields })
const buildBgpAdvertisement = (name: string, spec: object) => buildMetallbObject('BGPAdvertisement', name, spec)
const inWrongNamespace = (object: Manifest): Manifest => ({
  ...object,
  metadata: { ...object.metadata, namespace: 'default' },
})
const selectNodes = (...names: readonly string[]) => ({
  nodeSelectors: [{ matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: names }] }],
})
const buildCommunity = (name: string, alias: string, value: string) =>
  buildMetallbObject('Community', name, { communities: [{ name: alias, value }] })

const createStepBuilder =
  (method: HttpMethod) =>
  (name: string, object: Manifest, denial = ''): AdmissionStep => ({ name, method, object, denial })
const create = createStepBuilder('POST')
const update = createStepBuilder('PATCH')
const remove = createStepBuilder('DELETE')

/**
 * Admission test steps in execution order. Admitted objects are stored and affect later steps; the last steps delete
 * them all.
 */
export const ADMISSION_STEPS: readonly AdmissionStep[] = [
  create('is admitted for a first pool', buildPool('a', POOL_A_RANGE)),
  create(
    'is denied for an overlapping range',
    buildPool('b', '10.1.0.128/25'),
    'overlaps "10.1.0.0/24" of pool a. Change the ranges',
  ),
  create('is admitted for a disjoint range immediately afterwards', buildPool('b', '10.2.0.0/24')),
  create(
    'is denied for a range that overlaps the pool just created',
    buildPool('c', '10.2.0.1-10.2.0.9'),
    'of pool b. Change the ranges',
  ),
  update('is denied when the pool grows into another one', buildPool('b', '10.0.0.0/8'), '(poolOverlap)'),
  update('is admitted when the pool grows into free space', buildPool('b', '10.2.0.0/23')),
  create(
    'is denied for an unparsable address',
    buildPool('c', 'somewhere'),
    'spec.addresses[0]: "somewhere" is neither',
  ),
  create('is denied for a range that mixes IP families', buildPool('c', '10.3.0.1-fd00::1'), '(mixedRange)'),
  create('is denied for a gateway with a prefix length', buildDmzPool('10.4.0.1/24'), '(invalidGateway)'),
  create('is denied for a gateway of the other family', buildDmzPool('fd00::1'), '(gatewayFamilyMismatch)'),
  create('is denied for two IPv4 gateways', buildDmzPool('10.4.0.1', '10.4.0.2'), 'spec.gateways[1]: 10.4.0.2 is a'),
  create('is denied for a gateway inside the pool', buildDmzPool('10.4.0.17'), 'is an address of pool dmz'),
  create('is denied for a gateway inside another pool', buildDmzPool('10.1.0.1'), 'is an address of pool a'),
  create('is admitted with a gateway', buildDmzPool('10.4.0.1')),
  create(
    'is denied for a range that contains the gateway of an earlier pool',
    buildPool('c', '10.4.0.0/29'),
    'IPAddressPool dmz spec.gateways[0]: The gateway 10.4.0.1 is an address of pool c',
  ),
  remove('is admitted for a pool with a gateway', buildDmzPool()),
  create(
    'is denied in another namespace',
    inWrongNamespace(buildPool('c', '10.3.0.0/24')),
    'only takes effect in metallb-system',
  ),

  create(
    'is admitted with a pool that does not exist yet',
    buildMetallbObject('L2Advertisement', 'l', { ipAddressPools: ['a', 'later'] }),
  ),
  create(
    'is denied with a duplicate pool name',
    buildMetallbObject('L2Advertisement', 'm', { ipAddressPools: ['a', 'a'] }),
    '(duplicateEntry)',
  ),
  update(
    'is denied when it adds a duplicate pool name',
    buildMetallbObject('L2Advertisement', 'l', { ipAddressPools: ['a', 'a'] }),
    '(duplicateEntry)',
  ),
  create(
    'is denied in another namespace',
    inWrongNamespace(buildMetallbObject('L2Advertisement', 'm', {})),
    '(wrongNamespace)',
  ),

  create('is admitted for a first peer', buildPeer('p')),
  create('is denied for a duplicate address', buildPeer('q'), 'BGPPeer q connects to 10.9.0.1 port 179'),
  update('is denied without myASN', buildPeer('p', { myASN: 0 }), '(missingMyAsn)'),
  update('is admitted when it limits the peer to one node', buildPeer('p', selectNodes('n1'))),
  create('is admitted for the same address on another node', buildPeer('q', selectNodes('n2'))),
  update(
    'is denied when it extends to a node that already has that peer',
    buildPeer('q', selectNodes('n1', 'n2')),
    'from node n1',
  ),
  create('is denied for a v1beta1 peer with a duplicate address', buildV1beta1Peer('r'), '(peersShareAddress)'),
  create('is admitted for a v1beta1 peer', buildV1beta1Peer('r', { peerAddress: '10.9.0.2', holdTime: '90s' })),
  create(
    'is admitted with a BFDProfile and a Secret that do not exist yet',
    buildPeer('s', { peerAddress: '10.9.0.3', bfdProfile: 'fast', passwordSecret: { name: 'later' } }),
  ),
  create(
    'is denied in another namespace even with disableMP',
    inWrongNamespace(buildPeer('t', { disableMP: true })),
    '(wrongNamespace)',
  ),

  create(
    'is admitted for a first advertisement',
    buildBgpAdvertisement('x', { ipAddressPools: ['a'], localPref: 100 }),
  ),
  create(
    'is denied for a conflicting localPref',
    buildBgpAdvertisement('y', { ipAddressPools: ['a'], localPref: 50 }),
    '(localPrefConflict)',
  ),
  create(
    'is denied for an aggregate that is wider than the pool',
    buildBgpAdvertisement('y', { ipAddressPools: ['a'], aggregationLength: 16 }),
    '(aggregationExceedsPool)',
  ),
  update(
    'is denied for an invalid community',
    buildBgpAdvertisement('x', { ipAddressPools: ['a'], communities: ['65536:0'] }),
    '(invalidCommunity)',
  ),
  create(
    'is admitted with a community alias that does not exist yet',
    buildBgpAdvertisement('y', { ipAddressPools: ['b'], communities: ['vip'] }),
  ),
  create(
    "is denied when it prepends the peer's ASN",
    buildBgpAdvertisement('z', { ipAddressPools: ['b'], asPrepend: { count: 2, asn: 64501 } }),
    '(prependsPeerAsn)',
  ),
  create('is denied in another namespace', inWrongNamespace(buildBgpAdvertisement('z', {})), '(wrongNamespace)'),

  create('is admitted for a first alias', buildCommunity('c', 'vip', '64500:100')),
  create('is denied for a duplicate alias', buildCommunity('d', 'vip', '64500:200'), '(duplicateCommunity)'),
  update('is denied for an invalid value', buildCommunity('c', 'vip', '1:2:3'), '(invalidCommunity)'),
  create(
    'is denied in another namespace',
    inWrongNamespace(buildCommunity('d', 'other', '64500:1')),
    '(wrongNamespace)',
  ),

  create('is admitted for a valid profile', buildMetallbObject('BFDProfile', 'fast', { receiveInterval: 100 })),
  create(
    'is denied in another namespace',
    inWrongNamespace(buildMetallbObject('BFDProfile', 'slow', {})),
    '(wrongNamespace)',
  ),
  update('is admitted without calling a webhook', buildMetallbObject('BFDProfile', 'fast', { receiveInterval: 200 })),
  remove('is denied while a BGPPeer uses it', buildMetallbObject('BFDProfile', 'fast', {}), 'while BGPPeer s uses it'),

  ...['p', 'q', 'r', 's'].map((name) => remove(`is admitted for peer ${name}`, buildPeer(name))),
  remove('is admitted once no BGPPeer uses it', buildMetallbObject('BFDProfile', 'fast', {})),
  ...['x', 'y'].map((name) => remove(`is admitted for advertisement ${name}`, buildBgpAdvertisement(name, {}))),
  remove('is admitted for advertisement l', buildMetallbObject('L2Advertisement', 'l', {})),
  remove('is admitted for community c', buildCommunity('c', 'vip', '')),
  ...['a', 'b'].map((name) => remove(`is admitted for pool ${name}`, buildPool(name))),
]

/** Pairs of an annotation key on a LoadBalancer Service and the warning that kubectl must show, or '' for none. */
export const ANNOTATION_WARNING_CASES: readonly Readonly<{ key: string; warning: string }>[] = [
  {
    key: 'metallb.io/adress-pool',
    warning:
      'Warning: The annotation "metallb.io/adress-pool" is unknown and has no effect. Did you mean metallb.io/address-pool?\n',
  },
  {
    key: 'metallb.universe.tf/allow-shared',
    warning:
      'Warning: The annotation "metallb.universe.tf/allow-shared" is unknown and has no effect. Did you mean metallb.io/allow-shared-ip?\n',
  },
  {
    key: 'metalb.io/address-pool',
    warning:
      'Warning: The annotation "metalb.io/address-pool" is unknown and has no effect. Did you mean metallb.io/address-pool?\n',
  },
  {
    key: 'ipam.metallb.io/resevation',
    warning:
      'Warning: The annotation "ipam.metallb.io/resevation" is unknown and has no effect. Did you mean ipam.metallb.io/reservation?\n',
  },
  { key: 'metallb.io/address-pool', warning: '' },
  { key: 'metallb.universe.tf/ip-allocated-from-pool', warning: '' },
  { key: 'example.com/adress-pool', warning: '' },
]
