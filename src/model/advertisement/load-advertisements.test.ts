// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBfdProfile,
  buildBgpAdvertisement,
  buildCommunity,
  buildHostnameSelector,
  buildL2Advertisement,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
  loadTestConfig,
  summarizeProblem,
} from '../../../test/framework/builders/model/kube-objects.ts'
import type { KubeObject } from '../../lib/kube-object.ts'

const matchLabel = (key: string, value: string) => ({ matchLabels: { [key]: value } })
const selective = { serviceSelectors: [matchLabel('app', 'web')] }

/** Objects common to all cases: two nodes, two IPv4 pools, one dual-stack pool, an eBGP peer and an iBGP peer. */
const BASE_OBJECTS = [
  buildNodeObject('n1', { zone: 'a' }),
  buildNodeObject('n2', { zone: 'b' }),
  buildPoolObject('narrow', ['192.0.2.240-192.0.2.250'], {}, { size: 's' }),
  buildPoolObject('wide', ['198.51.100.0/24'], {}, { size: 'l' }),
  buildPoolObject('dual', ['203.0.113.0/24', '2001:db8::/64'], {}, { size: 'l' }),
  buildPeerObject('tor', { bfdProfile: 'plain' }),
  buildPeerObject('core', { peerASN: 64500, peerAddress: '192.0.2.253', bfdProfile: 'echo' }),
  buildBfdProfile('plain'),
  buildBfdProfile('echo', { echoMode: true }),
  buildCommunity('names', { name: 'gold', value: '64500:1' }),
]
const wide = { ipAddressPools: ['wide'], peers: ['tor'] }
const both = { ...wide, peers: ['tor', 'core'] }
const dual = { ipAddressPools: ['dual'], peers: ['tor'] }

const CASES: readonly Readonly<{ name: string; objects: readonly KubeObject[]; expected: readonly string[] }>[] = [
  {
    name: 'loadConfig accepts a plain L2Advertisement and BGPAdvertisement',
    objects: [buildL2Advertisement('l'), buildBgpAdvertisement('b', { peers: ['tor'] })],
    expected: [],
  },
  {
    name: 'loadConfig rejects a duplicate pool in an L2Advertisement',
    objects: [buildL2Advertisement('a', { ipAddressPools: ['wide', 'wide'] })],
    expected: ['L2Advertisement/a spec.ipAddressPools[1] duplicateEntry'],
  },
  {
    name: 'loadConfig rejects a duplicate pool in a BGPAdvertisement',
    objects: [buildBgpAdvertisement('a', { ...wide, ipAddressPools: ['wide', 'wide'] })],
    expected: ['BGPAdvertisement/a spec.ipAddressPools[1] duplicateEntry'],
  },
  {
    name: 'loadConfig rejects a duplicate pool selector in an L2Advertisement',
    objects: [
      buildL2Advertisement('a', { ipAddressPoolSelectors: [matchLabel('size', 'l'), matchLabel('size', 'l')] }),
    ],
    expected: ['L2Advertisement/a spec.ipAddressPoolSelectors[1] duplicateEntry'],
  },
  {
    name: 'loadConfig rejects a duplicate node selector in an L2Advertisement',
    objects: [
      buildL2Advertisement('a', {
        nodeSelectors: [buildHostnameSelector('n1', 'n2'), buildHostnameSelector('n2', 'n1')],
      }),
    ],
    expected: ['L2Advertisement/a spec.nodeSelectors[1] duplicateEntry'],
  },
  {
    name: 'loadConfig rejects a duplicate service selector in an L2Advertisement',
    objects: [buildL2Advertisement('a', { serviceSelectors: [{}, {}] })],
    expected: ['L2Advertisement/a spec.serviceSelectors[1] duplicateEntry'],
  },
  {
    name: 'loadConfig rejects a duplicate service selector in a BGPAdvertisement',
    objects: [buildBgpAdvertisement('a', { ...wide, serviceSelectors: [{}, {}] })],
    expected: ['BGPAdvertisement/a spec.serviceSelectors[1] duplicateEntry'],
  },
  {
    name: 'loadConfig accepts a duplicate interface in an L2Advertisement',
    objects: [buildL2Advertisement('a', { interfaces: ['eth0', 'eth0'] })],
    expected: [],
  },
  {
    name: 'loadConfig rejects an invalid selector in preferredNodeSelectors',
    objects: [
      buildL2Advertisement('a', {
        preferredNodeSelectors: [{ weight: 1, preference: { matchExpressions: [{ key: 'a', operator: 'Is' }] } }],
      }),
    ],
    expected: ['L2Advertisement/a spec.preferredNodeSelectors[0].preference.matchExpressions[0] invalidSelector'],
  },
  {
    name: 'loadConfig accepts duplicate preferredNodeSelectors',
    objects: [
      buildL2Advertisement('a', {
        preferredNodeSelectors: [
          { weight: 1, preference: {} },
          { weight: 1, preference: {} },
        ],
      }),
    ],
    expected: [],
  },
  {
    name: 'loadConfig rejects a duplicate peer in a BGPAdvertisement',
    objects: [buildBgpAdvertisement('a', { ...wide, peers: ['tor', 'tor'] })],
    expected: ['BGPAdvertisement/a spec.peers[1] duplicateEntry'],
  },
  {
    name: 'loadConfig rejects a duplicate community in a BGPAdvertisement',
    objects: [buildBgpAdvertisement('a', { ...wide, communities: ['gold', '1:1', 'gold'] })],
    expected: ['BGPAdvertisement/a spec.communities[2] duplicateEntry'],
  },
  {
    name: 'loadConfig accepts a community alias together with its value',
    objects: [buildBgpAdvertisement('a', { ...wide, communities: ['gold', '64500:1'] })],
    expected: [],
  },
  {
    name: 'loadConfig reports an unknown community alias as transient',
    objects: [buildBgpAdvertisement('a', { ...wide, communities: ['silver'] })],
    expected: ['transient BGPAdvertisement/a spec.communities[0] unknownCommunity'],
  },
  {
    name: 'loadConfig rejects a community value above 16 bits',
    objects: [buildBgpAdvertisement('a', { ...wide, communities: ['1:65536'] })],
    expected: ['BGPAdvertisement/a spec.communities[0] invalidCommunity'],
  },
  {
    name: 'loadConfig reports an invalid community alias only on its Community object',
    objects: [
      buildCommunity('x', { name: 'bad', value: 'x' }),
      buildBgpAdvertisement('a', { ...wide, communities: ['bad'] }),
    ],
    expected: ['Community/x spec.communities[0].value invalidCommunity'],
  },
  {
    name: 'loadConfig accepts asPathPrepend and asPrepend with the same count',
    objects: [buildBgpAdvertisement('a', { ...wide, asPathPrepend: 2, asPrepend: { count: 2 } })],
    expected: [],
  },
  {
    name: 'loadConfig rejects asPathPrepend and asPrepend with different counts',
    objects: [buildBgpAdvertisement('a', { ...wide, asPathPrepend: 3, asPrepend: { count: 2 } })],
    expected: ['BGPAdvertisement/a spec.asPrepend conflictingPrepend'],
  },
  {
    name: 'loadConfig rejects asPathPrepend together with asPrepend.asn',
    objects: [buildBgpAdvertisement('a', { ...wide, asPathPrepend: 2, asPrepend: { count: 2, asn: 7 } })],
    expected: ['BGPAdvertisement/a spec.asPrepend conflictingPrepend'],
  },
  {
    name: 'loadConfig rejects an aggregationLength of 33',
    objects: [buildBgpAdvertisement('a', { ...wide, aggregationLength: 33 })],
    expected: ['BGPAdvertisement/a spec.aggregationLength invalidAggregationLength'],
  },
  {
    name: 'loadConfig rejects an aggregationLengthV6 of 129',
    objects: [buildBgpAdvertisement('a', { ...wide, aggregationLengthV6: 129 })],
    expected: ['BGPAdvertisement/a spec.aggregationLengthV6 invalidAggregationLength'],
  },
  {
    name: 'loadConfig rejects IPv4 aggregation with serviceSelectors',
    objects: [buildBgpAdvertisement('a', { ...wide, ...selective, aggregationLength: 31 })],
    expected: ['BGPAdvertisement/a spec.aggregationLength selectorsWithAggregation'],
  },
  {
    name: 'loadConfig rejects IPv6 aggregation with serviceSelectors',
    objects: [buildBgpAdvertisement('a', { ...wide, ...selective, aggregationLengthV6: 127 })],
    expected: ['BGPAdvertisement/a spec.aggregationLengthV6 selectorsWithAggregation'],
  },
  {
    name: 'loadConfig accepts host-route aggregation lengths with serviceSelectors',
    objects: [buildBgpAdvertisement('a', { ...wide, ...selective, aggregationLength: 32, aggregationLengthV6: 128 })],
    expected: [],
  },
  {
    name: 'loadConfig accepts an aggregate as wide as the pool',
    objects: [buildBgpAdvertisement('a', { ...wide, aggregationLength: 24 })],
    expected: [],
  },
  {
    name: 'loadConfig rejects an aggregate wider than the pool',
    objects: [buildBgpAdvertisement('a', { ...wide, aggregationLength: 23 })],
    expected: ['BGPAdvertisement/a spec.aggregationLength aggregationExceedsPool'],
  },
  {
    name: 'loadConfig accepts an aggregate as wide as one prefix of an address range',
    objects: [buildBgpAdvertisement('a', { ...wide, ipAddressPools: ['narrow'], aggregationLength: 29 })],
    expected: [],
  },
  {
    name: 'loadConfig rejects an aggregate wider than every prefix of an address range',
    objects: [buildBgpAdvertisement('a', { ...wide, ipAddressPools: ['narrow'], aggregationLength: 28 })],
    expected: ['BGPAdvertisement/a spec.aggregationLength aggregationExceedsPool'],
  },
  {
    name: 'loadConfig rejects an IPv6 aggregate wider than the pool',
    objects: [buildBgpAdvertisement('a', { ...dual, aggregationLengthV6: 63 })],
    expected: ['BGPAdvertisement/a spec.aggregationLengthV6 aggregationExceedsPool'],
  },
  {
    name: 'loadConfig ignores aggregationLengthV6 for IPv4 pools',
    objects: [buildBgpAdvertisement('a', { ...wide, aggregationLengthV6: 1 })],
    expected: [],
  },
  {
    name: 'loadConfig rejects two localPref values for one prefix',
    objects: [
      buildBgpAdvertisement('b', { ...both, localPref: 50 }),
      buildBgpAdvertisement('a', { ...both, localPref: 100 }),
    ],
    expected: ['BGPAdvertisement/b spec.localPref localPrefConflict'],
  },
  {
    name: 'loadConfig rejects a set and an unset localPref for one prefix',
    objects: [buildBgpAdvertisement('a', { ...both, localPref: 100 }), buildBgpAdvertisement('b', both)],
    expected: ['BGPAdvertisement/b spec.localPref localPrefConflict'],
  },
  {
    name: 'loadConfig treats localPref 0 as unset',
    objects: [buildBgpAdvertisement('a', both), buildBgpAdvertisement('b', { ...both, localPref: 0 })],
    expected: [],
  },
  {
    name: 'loadConfig accepts the same localPref in two advertisements',
    objects: [
      buildBgpAdvertisement('a', { ...both, localPref: 100 }),
      buildBgpAdvertisement('b', { ...both, localPref: 100 }),
    ],
    expected: [],
  },
  {
    name: 'loadConfig accepts different localPref values for different pools',
    objects: [
      buildBgpAdvertisement('a', { ...both, localPref: 1 }),
      buildBgpAdvertisement('b', { ...both, localPref: 2, ipAddressPools: ['narrow'] }),
    ],
    expected: [],
  },
  {
    name: 'loadConfig accepts different localPref values for different peers',
    objects: [
      buildBgpAdvertisement('a', { ...wide, peers: ['core'], localPref: 1 }),
      buildBgpAdvertisement('b', { ...wide, localPref: undefined }),
    ],
    expected: [],
  },
  {
    name: 'loadConfig treats an empty peer list as all peers when comparing localPref',
    objects: [buildBgpAdvertisement('a', { ipAddressPools: ['wide'], localPref: 1 }), buildBgpAdvertisement('b', wide)],
    expected: ['BGPAdvertisement/b spec.localPref localPrefConflict'],
  },
  {
    name: 'loadConfig accepts different localPref values on different nodes',
    objects: [
      buildBgpAdvertisement('a', { ...both, localPref: 1, nodeSelectors: [buildHostnameSelector('n1')] }),
      buildBgpAdvertisement('b', { ...both, localPref: 2, nodeSelectors: [buildHostnameSelector('n2')] }),
    ],
    expected: [],
  },
  {
    name: 'loadConfig accepts different localPref values for different aggregation lengths',
    objects: [
      buildBgpAdvertisement('a', { ...both, localPref: 1 }),
      buildBgpAdvertisement('b', { ...both, localPref: 2, aggregationLength: 24 }),
    ],
    expected: [],
  },
  {
    name: "loadConfig rejects different localPref values when only one family's aggregation length differs",
    objects: [
      buildBgpAdvertisement('a', { ...dual }),
      buildBgpAdvertisement('b', { ...dual, peers: ['tor', 'nobody'], localPref: 2, aggregationLength: 24 }),
    ],
    expected: [
      'warning BGPAdvertisement/b spec.peers[1] unknownPeer',
      'BGPAdvertisement/b spec.localPref localPrefConflict',
      'warning BGPAdvertisement/b spec.localPref localPrefOnEbgp',
    ],
  },
  {
    name: "loadConfig accepts different localPref values when both families' aggregation lengths differ",
    objects: [
      buildBgpAdvertisement('a', { ...dual, med: 1 }),
      buildBgpAdvertisement('b', { ...dual, localPref: 2, aggregationLength: 24, aggregationLengthV6: 64 }),
    ],
    expected: ['warning BGPAdvertisement/b spec.localPref localPrefOnEbgp'],
  },
  {
    name: 'loadConfig skips the localPref check for an advertisement with serviceSelectors',
    objects: [
      buildBgpAdvertisement('a', { ...both, localPref: 1, ...selective }),
      buildBgpAdvertisement('b', { ...both, localPref: 2 }),
    ],
    expected: [],
  },
  {
    name: "loadConfig rejects prepending the peer's ASN",
    objects: [buildBgpAdvertisement('a', { ...wide, asPrepend: { count: 1, asn: 64501 } })],
    expected: ['BGPAdvertisement/a spec.asPrepend.asn prependsPeerAsn'],
  },
  {
    name: 'loadConfig accepts prepending the ASN of a peer on other nodes',
    objects: [
      buildPeerObject('far', {
        peerASN: 64777,
        peerAddress: '192.0.2.252',
        nodeSelectors: [buildHostnameSelector('n1')],
      }),
      buildBgpAdvertisement('a', {
        ...wide,
        peers: ['far'],
        nodeSelectors: [buildHostnameSelector('n2')],
        asPrepend: { count: 1, asn: 64777 },
      }),
    ],
    expected: [],
  },
  {
    name: 'loadConfig accepts prepending the local ASN',
    objects: [buildBgpAdvertisement('a', { ...wide, asPrepend: { count: 10, asn: 64500 } })],
    expected: [],
  },
  {
    name: 'loadConfig accepts asPrepend on an advertisement that includes an iBGP peer',
    objects: [buildBgpAdvertisement('a', { ...both, asPrepend: { count: 1 } })],
    expected: [],
  },
  {
    name: 'loadConfig rejects BFD echo mode with an IPv6 pool',
    objects: [buildBgpAdvertisement('a', { ...dual, peers: ['core'] })],
    expected: ['BGPAdvertisement/a spec.peers echoWithIpv6'],
  },
  {
    name: 'loadConfig accepts BFD echo mode with an IPv4 pool',
    objects: [buildBgpAdvertisement('a', { ...wide, peers: ['core'] })],
    expected: [],
  },
  {
    name: 'loadConfig accepts an IPv6 pool for a peer without echo mode',
    objects: [buildBgpAdvertisement('a', dual)],
    expected: [],
  },
  {
    name: 'loadConfig rejects an IPv6 pool for all peers when one uses echo mode',
    objects: [buildBgpAdvertisement('a', { ipAddressPools: ['dual'] })],
    expected: ['BGPAdvertisement/a spec.peers echoWithIpv6'],
  },
  {
    name: 'loadConfig warns about an unknown pool in an L2Advertisement',
    objects: [buildL2Advertisement('a', { ipAddressPools: ['wide', 'wode'] })],
    expected: ['warning L2Advertisement/a spec.ipAddressPools[1] unknownPool'],
  },
  {
    name: 'loadConfig warns about an unknown pool in a BGPAdvertisement',
    objects: [buildBgpAdvertisement('a', { ...wide, ipAddressPools: ['ghost'] })],
    expected: ['warning BGPAdvertisement/a spec.ipAddressPools[0] unknownPool'],
  },
  {
    name: 'loadConfig warns about an unknown peer in a BGPAdvertisement',
    objects: [buildBgpAdvertisement('a', { ...wide, peers: ['tor', 'gateway.example.net'] })],
    expected: ['warning BGPAdvertisement/a spec.peers[1] unknownPeer'],
  },
  {
    name: 'loadConfig warns about localPref with only eBGP peers',
    objects: [buildBgpAdvertisement('a', { ...wide, localPref: 100 })],
    expected: ['warning BGPAdvertisement/a spec.localPref localPrefOnEbgp'],
  },
  {
    name: 'loadConfig accepts localPref when one peer is iBGP',
    objects: [buildBgpAdvertisement('a', { ...both, localPref: 100 })],
    expected: [],
  },
]
for (const { name, objects, expected } of CASES) {
  test(name, () => {
    const { model, problems } = loadTestConfig(...BASE_OBJECTS, ...objects)
    assert.deepEqual(problems.map(summarizeProblem), expected)
    assert.equal(
      model === null,
      expected.some((line) => !line.startsWith('warning ')),
    )
  })
}

/** Fragments that each message must contain: both sides of a conflict, and the relevant values. */
const MESSAGES: readonly Readonly<{ name: string; objects: readonly KubeObject[]; fragments: readonly string[] }>[] = [
  {
    name: 'the pool, its widest prefix and the aggregation length',
    objects: [buildBgpAdvertisement('a', { ...wide, ipAddressPools: ['narrow'], aggregationLength: 24 })],
    fragments: ['narrow', '29', '24'],
  },
  {
    name: 'both advertisements, both localPref values and the pool',
    objects: [
      buildBgpAdvertisement('a', { ...both, localPref: 100 }),
      buildBgpAdvertisement('b', { ...both, localPref: 50 }),
    ],
    fragments: ['a (localPref 100)', 'b (localPref 50)', 'wide'],
  },
  {
    name: 'the existing peers for an unknown peer',
    objects: [buildBgpAdvertisement('a', { ...wide, peers: ['gateway.example.net'] })],
    fragments: ['gateway.example.net', 'core', 'tor'],
  },
  {
    name: 'the closest peer for a misspelled one',
    objects: [buildBgpAdvertisement('a', { ...wide, peers: ['tar'] })],
    fragments: ['Did you mean tor?'],
  },
  {
    name: 'the closest pool for a misspelled one',
    objects: [buildL2Advertisement('a', { ipAddressPools: ['narow'] })],
    fragments: ['Did you mean narrow?'],
  },
  {
    name: 'the closest community alias for a misspelled one',
    objects: [buildBgpAdvertisement('a', { ...wide, communities: ['gald'] })],
    fragments: ['Did you mean gold?'],
  },
  {
    name: 'the closest BFDProfile for a misspelled one',
    objects: [buildPeerObject('x', { peerAddress: '192.0.2.9', bfdProfile: 'plaine' })],
    fragments: ['Did you mean plain?'],
  },
]
for (const { name, objects, fragments } of MESSAGES) {
  test(`the message for an invalid advertisement configuration names ${name}`, () => {
    const [problem] = loadTestConfig(...BASE_OBJECTS, ...objects).problems
    for (const fragment of fragments) assert.ok(problem?.message.includes(fragment), problem?.message)
  })
}

const allPools = ['dual', 'narrow', 'wide']
/** Each case lists the pools that an advertisement applies to. */
const POOL_SELECTION_CASES: readonly Readonly<{ name: string; spec: object; expected: readonly string[] }>[] = [
  { name: 'all pools without names or selectors', spec: {}, expected: allPools },
  { name: 'names', spec: { ipAddressPools: ['wide'] }, expected: ['wide'] },
  { name: 'selectors', spec: { ipAddressPoolSelectors: [matchLabel('size', 'l')] }, expected: ['dual', 'wide'] },
  {
    name: 'the union of names and selectors',
    spec: { ipAddressPools: ['narrow'], ipAddressPoolSelectors: [matchLabel('size', 'l')] },
    expected: allPools,
  },
  {
    name: 'no pool when the selectors match nothing',
    spec: { ipAddressPoolSelectors: [matchLabel('size', 'xl')] },
    expected: [],
  },
  { name: 'all pools for an empty selector', spec: { ipAddressPoolSelectors: [{}] }, expected: allPools },
  { name: 'no pool for an unknown name', spec: { ipAddressPools: ['ghost'] }, expected: [] },
]
for (const { name, spec, expected } of POOL_SELECTION_CASES) {
  test(`loadConfig resolves which pools an advertisement selects: ${name}`, () => {
    const { model } = loadTestConfig(
      ...BASE_OBJECTS,
      buildL2Advertisement('l', spec),
      buildBgpAdvertisement('b', { peers: ['tor'], ...spec }),
    )
    assert.deepEqual([...(model?.l2ByPool.keys() ?? [])], expected)
    assert.deepEqual([...(model?.bgpByPool.keys() ?? [])], expected)
  })
}

/** Each case lists the names of the L2Advertisements that apply to the pool `wide`. */
const DEDUPLICATION_CASES: readonly Readonly<{
  name: string
  objects: readonly KubeObject[]
  expected: readonly string[]
}>[] = [
  {
    name: 'merges identical L2Advertisements',
    objects: [buildL2Advertisement('a'), buildL2Advertisement('b')],
    expected: ['a'],
  },
  {
    name: 'merges L2Advertisements that differ only in the order of interfaces and selectors',
    objects: [
      buildL2Advertisement('a', {
        interfaces: ['eth0', 'eth1'],
        serviceSelectors: [matchLabel('a', '1'), matchLabel('b', '2')],
      }),
      buildL2Advertisement('b', {
        interfaces: ['eth1', 'eth0'],
        serviceSelectors: [matchLabel('b', '2'), matchLabel('a', '1')],
      }),
    ],
    expected: ['a'],
  },
  {
    name: 'lists an L2Advertisement once when it selects a pool by name and by label',
    objects: [buildL2Advertisement('a', { ipAddressPools: ['wide'], ipAddressPoolSelectors: [{}] })],
    expected: ['a'],
  },
  {
    name: 'merges L2Advertisements whose selectors match the same nodes',
    objects: [
      buildL2Advertisement('a', { nodeSelectors: [matchLabel('zone', 'a')] }),
      buildL2Advertisement('b', { nodeSelectors: [buildHostnameSelector('n1')] }),
    ],
    expected: ['a'],
  },
  {
    name: 'keeps L2Advertisements for different nodes',
    objects: [buildL2Advertisement('a'), buildL2Advertisement('b', { nodeSelectors: [buildHostnameSelector('n1')] })],
    expected: ['a', 'b'],
  },
  {
    name: 'keeps L2Advertisements for different interfaces',
    objects: [buildL2Advertisement('a'), buildL2Advertisement('b', { interfaces: ['eth0'] })],
    expected: ['a', 'b'],
  },
  {
    name: 'keeps L2Advertisements for different Services',
    objects: [buildL2Advertisement('a'), buildL2Advertisement('b', selective)],
    expected: ['a', 'b'],
  },
  {
    name: 'keeps identical L2Advertisements with preferredNodeSelectors',
    objects: [
      buildL2Advertisement('a', { preferredNodeSelectors: [{ weight: 5, preference: {} }] }),
      buildL2Advertisement('b', { preferredNodeSelectors: [{ weight: 5, preference: {} }] }),
    ],
    expected: ['a', 'b'],
  },
]
for (const { name, objects, expected } of DEDUPLICATION_CASES) {
  test(`when loading advertisements, loadConfig ${name}`, () => {
    const { model } = loadTestConfig(...BASE_OBJECTS, ...objects)
    assert.deepEqual(
      model?.l2ByPool.get('wide')?.map(({ name: attached }) => attached),
      expected,
    )
  })
}

test('loadConfig sums the weights of matching preferredNodeSelectors for eligible nodes only', () => {
  const preferredNodeSelectors = [
    { weight: 10, preference: {} },
    { weight: 5, preference: matchLabel('zone', 'a') },
  ]
  const getScores = (spec: object) =>
    loadTestConfig(...BASE_OBJECTS, buildL2Advertisement('l', { preferredNodeSelectors, ...spec })).model?.l2ByPool.get(
      'wide',
    )?.[0]?.scores
  assert.deepEqual(
    getScores({}),
    new Map([
      ['n1', 15],
      ['n2', 10],
    ]),
  )
  assert.deepEqual(getScores({ nodeSelectors: [buildHostnameSelector('n2')] }), new Map([['n2', 10]]))
})

test('loadConfig parses a BGPAdvertisement with all fields set', () => {
  const spec = {
    ...wide,
    nodeSelectors: [buildHostnameSelector('n1')],
    communities: ['gold', '64500:1', 'large:1:02:3'],
    localPref: 0,
    med: 0,
    asPrepend: { count: 2 },
  }

  assert.deepEqual(loadTestConfig(...BASE_OBJECTS, buildBgpAdvertisement('b', spec)).model?.bgpByPool.get('wide'), [
    {
      name: 'b',
      nodes: new Set(['n1']),
      peers: new Set(['tor']),
      serviceSelectors: [],
      aggregationLength: 32,
      aggregationLengthV6: 128,
      localPref: null,
      communities: [
        { type: 'standard', value: 4227072001, text: '64500:1' },
        { type: 'large', global: 1, local1: 2, local2: 3, text: '1:2:3' },
      ],
      asPrepend: { count: 2, asn: null },
      med: 0,
    },
  ])
})

test('loadConfig reports a bounded number of problems for 500 conflicting advertisements', () => {
  const ads = Array.from({ length: 500 }, (_, index) => {
    return buildBgpAdvertisement(`a${index}`, { localPref: index + 1, aggregationLength: 31 })
  })
  const pools = Array.from({ length: 500 }, (_, index) =>
    buildPoolObject(`p${index}`, [`10.0.${index >> 8}.${index & 255}/32`]),
  )
  const { problems } = loadTestConfig(...pools, ...ads)
  assert.equal(new Set(problems.map(({ object }) => object.name)).size, 500)
  assert.ok(problems.length < 5000)
})
