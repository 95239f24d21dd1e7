// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isWithinASecond } from '../../test/fuzz/work.ts'
import { bgp, community, host, l2, load, node, peer, pool, profile, summarize } from '../../test/model/objects.ts'
import type { KubeObject } from '../lib/object.ts'

const labels = (key: string, value: string) => ({ matchLabels: { [key]: value } })
const selective = { serviceSelectors: [labels('app', 'web')] }

/** Objects common to all cases: two nodes, two IPv4 pools, one dual-stack pool, an eBGP peer and an iBGP peer. */
const WORLD = [
  node('n1', { zone: 'a' }),
  node('n2', { zone: 'b' }),
  pool('narrow', ['192.0.2.240-192.0.2.250'], {}, { size: 's' }),
  pool('wide', ['198.51.100.0/24'], {}, { size: 'l' }),
  pool('dual', ['203.0.113.0/24', '2001:db8::/64'], {}, { size: 'l' }),
  peer('tor', { bfdProfile: 'plain' }),
  peer('core', { peerASN: 64500, peerAddress: '192.0.2.253', bfdProfile: 'echo' }),
  profile('plain'),
  profile('echo', { echoMode: true }),
  community('names', { name: 'gold', value: '64500:1' }),
]
const wide = { ipAddressPools: ['wide'], peers: ['tor'] }
const both = { ...wide, peers: ['tor', 'core'] }
const dual = { ipAddressPools: ['dual'], peers: ['tor'] }

const CASES: readonly (readonly [string, readonly KubeObject[], readonly string[]])[] = [
  ['loadConfig accepts a plain L2Advertisement and BGPAdvertisement', [l2('l'), bgp('b', { peers: ['tor'] })], []],
  [
    'loadConfig rejects a duplicate pool in an L2Advertisement',
    [l2('a', { ipAddressPools: ['wide', 'wide'] })],
    ['L2Advertisement/a spec.ipAddressPools[1] duplicateEntry'],
  ],
  [
    'loadConfig rejects a duplicate pool in a BGPAdvertisement',
    [bgp('a', { ...wide, ipAddressPools: ['wide', 'wide'] })],
    ['BGPAdvertisement/a spec.ipAddressPools[1] duplicateEntry'],
  ],
  [
    'loadConfig rejects a duplicate pool selector in an L2Advertisement',
    [l2('a', { ipAddressPoolSelectors: [labels('size', 'l'), labels('size', 'l')] })],
    ['L2Advertisement/a spec.ipAddressPoolSelectors[1] duplicateEntry'],
  ],
  [
    'loadConfig rejects a duplicate node selector in an L2Advertisement',
    [l2('a', { nodeSelectors: [host('n1', 'n2'), host('n2', 'n1')] })],
    ['L2Advertisement/a spec.nodeSelectors[1] duplicateEntry'],
  ],
  [
    'loadConfig rejects a duplicate service selector in an L2Advertisement',
    [l2('a', { serviceSelectors: [{}, {}] })],
    ['L2Advertisement/a spec.serviceSelectors[1] duplicateEntry'],
  ],
  [
    'loadConfig rejects a duplicate service selector in a BGPAdvertisement',
    [bgp('a', { ...wide, serviceSelectors: [{}, {}] })],
    ['BGPAdvertisement/a spec.serviceSelectors[1] duplicateEntry'],
  ],
  ['loadConfig accepts a duplicate interface in an L2Advertisement', [l2('a', { interfaces: ['eth0', 'eth0'] })], []],
  [
    'loadConfig rejects an invalid selector in preferredNodeSelectors',
    [
      l2('a', {
        preferredNodeSelectors: [{ weight: 1, preference: { matchExpressions: [{ key: 'a', operator: 'Is' }] } }],
      }),
    ],
    ['L2Advertisement/a spec.preferredNodeSelectors[0].preference.matchExpressions[0] invalidSelector'],
  ],
  [
    'loadConfig accepts duplicate preferredNodeSelectors',
    [
      l2('a', {
        preferredNodeSelectors: [
          { weight: 1, preference: {} },
          { weight: 1, preference: {} },
        ],
      }),
    ],
    [],
  ],
  [
    'loadConfig rejects a duplicate peer in a BGPAdvertisement',
    [bgp('a', { ...wide, peers: ['tor', 'tor'] })],
    ['BGPAdvertisement/a spec.peers[1] duplicateEntry'],
  ],
  [
    'loadConfig rejects a duplicate community in a BGPAdvertisement',
    [bgp('a', { ...wide, communities: ['gold', '1:1', 'gold'] })],
    ['BGPAdvertisement/a spec.communities[2] duplicateEntry'],
  ],
  [
    'loadConfig accepts a community alias together with its value',
    [bgp('a', { ...wide, communities: ['gold', '64500:1'] })],
    [],
  ],
  [
    'loadConfig reports an unknown community alias as transient',
    [bgp('a', { ...wide, communities: ['silver'] })],
    ['transient BGPAdvertisement/a spec.communities[0] unknownCommunity'],
  ],
  [
    'loadConfig rejects a community value above 16 bits',
    [bgp('a', { ...wide, communities: ['1:65536'] })],
    ['BGPAdvertisement/a spec.communities[0] invalidCommunity'],
  ],
  [
    'loadConfig reports an invalid community alias only on its Community object',
    [community('x', { name: 'bad', value: 'x' }), bgp('a', { ...wide, communities: ['bad'] })],
    ['Community/x spec.communities[0].value invalidCommunity'],
  ],
  [
    'loadConfig rejects an aggregationLength of 33',
    [bgp('a', { ...wide, aggregationLength: 33 })],
    ['BGPAdvertisement/a spec.aggregationLength invalidAggregationLength'],
  ],
  [
    'loadConfig rejects an aggregationLengthV6 of 129',
    [bgp('a', { ...wide, aggregationLengthV6: 129 })],
    ['BGPAdvertisement/a spec.aggregationLengthV6 invalidAggregationLength'],
  ],
  [
    'loadConfig rejects IPv4 aggregation with serviceSelectors',
    [bgp('a', { ...wide, ...selective, aggregationLength: 31 })],
    ['BGPAdvertisement/a spec.aggregationLength selectorsWithAggregation'],
  ],
  [
    'loadConfig rejects IPv6 aggregation with serviceSelectors',
    [bgp('a', { ...wide, ...selective, aggregationLengthV6: 127 })],
    ['BGPAdvertisement/a spec.aggregationLengthV6 selectorsWithAggregation'],
  ],
  [
    'loadConfig accepts host-route aggregation lengths with serviceSelectors',
    [bgp('a', { ...wide, ...selective, aggregationLength: 32, aggregationLengthV6: 128 })],
    [],
  ],
  ['loadConfig accepts an aggregate as wide as the pool', [bgp('a', { ...wide, aggregationLength: 24 })], []],
  [
    'loadConfig rejects an aggregate wider than the pool',
    [bgp('a', { ...wide, aggregationLength: 23 })],
    ['BGPAdvertisement/a spec.aggregationLength aggregationExceedsPool'],
  ],
  [
    'loadConfig accepts an aggregate as wide as one prefix of an address range',
    [bgp('a', { ...wide, ipAddressPools: ['narrow'], aggregationLength: 29 })],
    [],
  ],
  [
    'loadConfig rejects an aggregate wider than every prefix of an address range',
    [bgp('a', { ...wide, ipAddressPools: ['narrow'], aggregationLength: 28 })],
    ['BGPAdvertisement/a spec.aggregationLength aggregationExceedsPool'],
  ],
  [
    'loadConfig rejects an IPv6 aggregate wider than the pool',
    [bgp('a', { ...dual, aggregationLengthV6: 63 })],
    ['BGPAdvertisement/a spec.aggregationLengthV6 aggregationExceedsPool'],
  ],
  ['loadConfig ignores aggregationLengthV6 for IPv4 pools', [bgp('a', { ...wide, aggregationLengthV6: 1 })], []],
  [
    'loadConfig rejects two localPref values for one prefix',
    [bgp('b', { ...both, localPref: 50 }), bgp('a', { ...both, localPref: 100 })],
    ['BGPAdvertisement/b spec.localPref localPrefConflict'],
  ],
  [
    'loadConfig rejects a set and an unset localPref for one prefix',
    [bgp('a', { ...both, localPref: 100 }), bgp('b', both)],
    ['BGPAdvertisement/b spec.localPref localPrefConflict'],
  ],
  ['loadConfig treats localPref 0 as unset', [bgp('a', both), bgp('b', { ...both, localPref: 0 })], []],
  [
    'loadConfig accepts the same localPref in two advertisements',
    [bgp('a', { ...both, localPref: 100 }), bgp('b', { ...both, localPref: 100 })],
    [],
  ],
  [
    'loadConfig accepts different localPref values for different pools',
    [bgp('a', { ...both, localPref: 1 }), bgp('b', { ...both, localPref: 2, ipAddressPools: ['narrow'] })],
    [],
  ],
  [
    'loadConfig accepts different localPref values for different peers',
    [bgp('a', { ...wide, peers: ['core'], localPref: 1 }), bgp('b', { ...wide, localPref: undefined })],
    [],
  ],
  [
    'loadConfig treats an empty peer list as all peers when comparing localPref',
    [bgp('a', { ipAddressPools: ['wide'], localPref: 1 }), bgp('b', wide)],
    ['BGPAdvertisement/b spec.localPref localPrefConflict'],
  ],
  [
    'loadConfig accepts different localPref values on different nodes',
    [
      bgp('a', { ...both, localPref: 1, nodeSelectors: [host('n1')] }),
      bgp('b', { ...both, localPref: 2, nodeSelectors: [host('n2')] }),
    ],
    [],
  ],
  [
    'loadConfig accepts different localPref values for different aggregation lengths',
    [bgp('a', { ...both, localPref: 1 }), bgp('b', { ...both, localPref: 2, aggregationLength: 24 })],
    [],
  ],
  [
    "loadConfig rejects different localPref values when only one family's aggregation length differs",
    [bgp('a', { ...dual }), bgp('b', { ...dual, peers: ['tor', 'nobody'], localPref: 2, aggregationLength: 24 })],
    [
      'warning BGPAdvertisement/b spec.peers[1] unknownPeer',
      'BGPAdvertisement/b spec.localPref localPrefConflict',
      'warning BGPAdvertisement/b spec.localPref localPrefOnEbgp',
    ],
  ],
  [
    "loadConfig accepts different localPref values when both families' aggregation lengths differ",
    [
      bgp('a', { ...dual, med: 1 }),
      bgp('b', { ...dual, localPref: 2, aggregationLength: 24, aggregationLengthV6: 64 }),
    ],
    ['warning BGPAdvertisement/b spec.localPref localPrefOnEbgp'],
  ],
  [
    'loadConfig skips the localPref check for an advertisement with serviceSelectors',
    [bgp('a', { ...both, localPref: 1, ...selective }), bgp('b', { ...both, localPref: 2 })],
    [],
  ],
  [
    "loadConfig rejects prepending the peer's ASN",
    [bgp('a', { ...wide, asPrepend: { count: 1, asn: 64501 } })],
    ['BGPAdvertisement/a spec.asPrepend.asn prependsPeerAsn'],
  ],
  [
    'loadConfig accepts prepending the ASN of a peer on other nodes',
    [
      peer('far', { peerASN: 64777, peerAddress: '192.0.2.252', nodeSelectors: [host('n1')] }),
      bgp('a', { ...wide, peers: ['far'], nodeSelectors: [host('n2')], asPrepend: { count: 1, asn: 64777 } }),
    ],
    [],
  ],
  ['loadConfig accepts prepending the local ASN', [bgp('a', { ...wide, asPrepend: { count: 10, asn: 64500 } })], []],
  [
    'loadConfig accepts asPrepend on an advertisement that includes an iBGP peer',
    [bgp('a', { ...both, asPrepend: { count: 1 } })],
    [],
  ],
  [
    'loadConfig rejects BFD echo mode with an IPv6 pool',
    [bgp('a', { ...dual, peers: ['core'] })],
    ['BGPAdvertisement/a spec.peers echoWithIpv6'],
  ],
  ['loadConfig accepts BFD echo mode with an IPv4 pool', [bgp('a', { ...wide, peers: ['core'] })], []],
  ['loadConfig accepts an IPv6 pool for a peer without echo mode', [bgp('a', dual)], []],
  [
    'loadConfig rejects an IPv6 pool for all peers when one uses echo mode',
    [bgp('a', { ipAddressPools: ['dual'] })],
    ['BGPAdvertisement/a spec.peers echoWithIpv6'],
  ],
  [
    'loadConfig warns about an unknown pool in an L2Advertisement',
    [l2('a', { ipAddressPools: ['wide', 'wode'] })],
    ['warning L2Advertisement/a spec.ipAddressPools[1] unknownPool'],
  ],
  [
    'loadConfig warns about an unknown pool in a BGPAdvertisement',
    [bgp('a', { ...wide, ipAddressPools: ['ghost'] })],
    ['warning BGPAdvertisement/a spec.ipAddressPools[0] unknownPool'],
  ],
  [
    'loadConfig warns about an unknown peer in a BGPAdvertisement',
    [bgp('a', { ...wide, peers: ['tor', 'router1.example.com'] })],
    ['warning BGPAdvertisement/a spec.peers[1] unknownPeer'],
  ],
  [
    'loadConfig warns about localPref with only eBGP peers',
    [bgp('a', { ...wide, localPref: 100 })],
    ['warning BGPAdvertisement/a spec.localPref localPrefOnEbgp'],
  ],
  ['loadConfig accepts localPref when one peer is iBGP', [bgp('a', { ...both, localPref: 100 })], []],
]
for (const [name, objects, expected] of CASES) {
  test(name, () => {
    const { model, problems } = load(...WORLD, ...objects)
    assert.deepEqual(problems.map(summarize), expected)
    assert.equal(
      model === null,
      expected.some((line) => !line.startsWith('warning ')),
    )
  })
}

/** Fragments that each message must contain: both sides of a conflict, and the relevant values. */
const MESSAGES: readonly (readonly [string, readonly KubeObject[], readonly string[]])[] = [
  [
    'the pool, its widest prefix and the aggregation length',
    [bgp('a', { ...wide, ipAddressPools: ['narrow'], aggregationLength: 24 })],
    ['narrow', '29', '24'],
  ],
  [
    'both advertisements, both localPref values and the pool',
    [bgp('a', { ...both, localPref: 100 }), bgp('b', { ...both, localPref: 50 })],
    ['a (localPref 100)', 'b (localPref 50)', 'wide'],
  ],
  [
    'the existing peers for an unknown peer',
    [bgp('a', { ...wide, peers: ['router1.example.com'] })],
    ['router1.example.com', 'core', 'tor'],
  ],
  ['the closest peer for a misspelled one', [bgp('a', { ...wide, peers: ['tar'] })], ['did you mean tor?']],
  ['the closest pool for a misspelled one', [l2('a', { ipAddressPools: ['narow'] })], ['did you mean narrow?']],
  [
    'the closest community alias for a misspelled one',
    [bgp('a', { ...wide, communities: ['gald'] })],
    ['did you mean gold?'],
  ],
  [
    'the closest BFDProfile for a misspelled one',
    [peer('x', { peerAddress: '192.0.2.9', bfdProfile: 'plaine' })],
    ['did you mean plain?'],
  ],
]
for (const [name, objects, words] of MESSAGES) {
  test(`a loadConfig problem message names ${name}`, () => {
    const [problem] = load(...WORLD, ...objects).problems
    for (const word of words) assert.ok(problem?.message.includes(word), problem?.message)
  })
}

const everywhere = ['dual', 'narrow', 'wide']
/** Each case lists the pools that an advertisement applies to. */
const CHOICES: readonly (readonly [string, object, readonly string[]])[] = [
  ['all pools without names or selectors', {}, everywhere],
  ['names', { ipAddressPools: ['wide'] }, ['wide']],
  ['selectors', { ipAddressPoolSelectors: [labels('size', 'l')] }, ['dual', 'wide']],
  [
    'the union of names and selectors',
    { ipAddressPools: ['narrow'], ipAddressPoolSelectors: [labels('size', 'l')] },
    everywhere,
  ],
  ['no pool when the selectors match nothing', { ipAddressPoolSelectors: [labels('size', 'xl')] }, []],
  ['all pools for an empty selector', { ipAddressPoolSelectors: [{}] }, everywhere],
  ['no pool for an unknown name', { ipAddressPools: ['ghost'] }, []],
]
for (const [name, spec, expected] of CHOICES) {
  test(`loadConfig selects the pools of an advertisement: ${name}`, () => {
    const { model } = load(...WORLD, l2('l', spec), bgp('b', { peers: ['tor'], ...spec }))
    assert.deepEqual([...(model?.l2ByPool.keys() ?? [])], expected)
    assert.deepEqual([...(model?.bgpByPool.keys() ?? [])], expected)
  })
}

/** Each case lists the names of the L2Advertisements that apply to the pool `wide`. */
const ATTACHED: readonly (readonly [string, readonly KubeObject[], readonly string[]])[] = [
  ['merges identical L2Advertisements', [l2('a'), l2('b')], ['a']],
  [
    'merges L2Advertisements that differ only in the order of interfaces and selectors',
    [
      l2('a', { interfaces: ['eth0', 'eth1'], serviceSelectors: [labels('a', '1'), labels('b', '2')] }),
      l2('b', { interfaces: ['eth1', 'eth0'], serviceSelectors: [labels('b', '2'), labels('a', '1')] }),
    ],
    ['a'],
  ],
  [
    'lists an L2Advertisement once when it selects a pool by name and by label',
    [l2('a', { ipAddressPools: ['wide'], ipAddressPoolSelectors: [{}] })],
    ['a'],
  ],
  [
    'merges L2Advertisements whose selectors match the same nodes',
    [l2('a', { nodeSelectors: [labels('zone', 'a')] }), l2('b', { nodeSelectors: [host('n1')] })],
    ['a'],
  ],
  ['keeps L2Advertisements for different nodes', [l2('a'), l2('b', { nodeSelectors: [host('n1')] })], ['a', 'b']],
  ['keeps L2Advertisements for different interfaces', [l2('a'), l2('b', { interfaces: ['eth0'] })], ['a', 'b']],
  ['keeps L2Advertisements for different Services', [l2('a'), l2('b', selective)], ['a', 'b']],
  [
    'keeps identical L2Advertisements with preferredNodeSelectors',
    [
      l2('a', { preferredNodeSelectors: [{ weight: 5, preference: {} }] }),
      l2('b', { preferredNodeSelectors: [{ weight: 5, preference: {} }] }),
    ],
    ['a', 'b'],
  ],
]
for (const [name, objects, expected] of ATTACHED) {
  test(`loadConfig ${name}`, () => {
    const { model } = load(...WORLD, ...objects)
    assert.deepEqual(
      model?.l2ByPool.get('wide')?.map(({ name: attached }) => attached),
      expected,
    )
  })
}

test('loadConfig sums the weights of matching preferredNodeSelectors for eligible nodes only', () => {
  const preferredNodeSelectors = [
    { weight: 10, preference: {} },
    { weight: 5, preference: labels('zone', 'a') },
  ]
  const scores = (spec: object) =>
    load(...WORLD, l2('l', { preferredNodeSelectors, ...spec })).model?.l2ByPool.get('wide')?.[0]?.scores
  assert.deepEqual(
    scores({}),
    new Map([
      ['n1', 15],
      ['n2', 10],
    ]),
  )
  assert.deepEqual(scores({ nodeSelectors: [host('n2')] }), new Map([['n2', 10]]))
})

test('loadConfig parses a BGPAdvertisement with all fields set', () => {
  const spec = {
    ...wide,
    nodeSelectors: [host('n1')],
    communities: ['gold', '64500:1', 'large:1:02:3'],
    localPref: 0,
    med: 0,
    asPrepend: { count: 2 },
  }
  assert.deepEqual(load(...WORLD, bgp('b', spec)).model?.bgpByPool.get('wide'), [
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

test('loadConfig reports a bounded number of problems for 500 conflicting advertisements within a second', async () => {
  const ads = Array.from({ length: 500 }, (_, index) => {
    return bgp(`a${index}`, { localPref: index + 1, aggregationLength: 31 })
  })
  const pools = Array.from({ length: 500 }, (_, index) => pool(`p${index}`, [`10.0.${index >> 8}.${index & 255}/32`]))
  assert.ok(await isWithinASecond(() => load(...pools, ...ads)))
  const { problems } = load(...pools, ...ads)
  assert.equal(new Set(problems.map(({ object }) => object.name)).size, 500)
  assert.ok(problems.length < 5000)
})
