// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import {
  buildBgpAdvertisement,
  buildHostnameSelector,
  buildL2Advertisement,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
  loadTestConfig,
  summarizeProblem,
  withReplacesAnnotation,
} from '../../test/framework/builders/model/kube-objects.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import type { ConfigModel } from './config-model.ts'

const lan = buildPoolObject('lan', ['192.0.2.2-192.0.2.254'])
const gateway = buildPoolObject('gateway', ['192.0.2.129/32'])
const buildSubnetPool = (name: string) => buildPoolObject(name, ['192.0.2.0/24'])
const NODES = [buildNodeObject('n1'), buildNodeObject('n2')]
const ANNOTATION = 'metadata.annotations["metallb.io/replaces"] invalidReplaces'
const formatOverlap = (name: string) => `IPAddressPool/${name} spec.addresses[0] poolOverlap`

function loadValidModel(...objects: readonly KubeObject[]): ConfigModel {
  const { model, problems } = loadTestConfig(...objects)
  assert.ok(model, problems.map(summarizeProblem).join())
  return model
}

/** Each case is [name, objects, each pool as `name: blocks (overlapping pools)`]. */
const POOLS: readonly (readonly [string, readonly KubeObject[], readonly string[]])[] = [
  [
    'splits an address off a pool',
    [lan, withReplacesAnnotation(gateway, 'lan')],
    ['gateway: 192.0.2.129/32 (lan)', 'lan: 192.0.2.2-192.0.2.128 192.0.2.130-192.0.2.254 (gateway)'],
  ],
  [
    'renames a pool',
    [buildSubnetPool('a'), withReplacesAnnotation(buildSubnetPool('b'), 'a')],
    ['a:  (b)', 'b: 192.0.2.0/24 (a)'],
  ],
  [
    'renames a pool to a name that sorts earlier',
    [buildSubnetPool('b'), withReplacesAnnotation(buildSubnetPool('a'), 'b')],
    ['a: 192.0.2.0/24 (b)', 'b:  (a)'],
  ],
  [
    'merges two pools into one',
    [
      buildPoolObject('a', ['192.0.2.0/25']),
      buildPoolObject('b', ['192.0.2.128/25', 'fd00::/64']),
      withReplacesAnnotation(buildSubnetPool('c'), ' a, b '),
    ],
    ['a:  (c)', 'b: fd00::/64 (c)', 'c: 192.0.2.0/24 (a,b)'],
  ],
  [
    'splits one pool into two',
    [
      buildSubnetPool('a'),
      withReplacesAnnotation(buildPoolObject('b', ['192.0.2.128/25']), 'a'),
      withReplacesAnnotation(buildPoolObject('c', ['192.0.2.0/26']), 'a'),
    ],
    ['a: 192.0.2.64-192.0.2.127 (b,c)', 'b: 192.0.2.128/25 (a)', 'c: 192.0.2.0/26 (a)'],
  ],
  [
    'has no effect once the old pool is narrowed',
    [buildPoolObject('lan', ['192.0.2.0/25']), withReplacesAnnotation(gateway, 'lan')],
    ['gateway: 192.0.2.129/32 ()', 'lan: 192.0.2.0/25 ()'],
  ],
  [
    'follows a chain of pools',
    [
      buildSubnetPool('a'),
      withReplacesAnnotation(buildSubnetPool('b'), 'a'),
      withReplacesAnnotation(buildSubnetPool('c'), 'b'),
    ],
    ['a:  (b,c)', 'b:  (a,c)', 'c: 192.0.2.0/24 (a,b)'],
  ],
  [
    'has no effect once the old pool is deleted',
    [withReplacesAnnotation(gateway, 'lan')],
    ['gateway: 192.0.2.129/32 ()'],
  ],
  [
    'has no effect when a pool names itself',
    [withReplacesAnnotation(gateway, 'gateway')],
    ['gateway: 192.0.2.129/32 ()'],
  ],
]
for (const [title, objects, expected] of POOLS) {
  test(`metallb.io/replaces ${title}`, () => {
    const described = loadValidModel(...objects).pools.map(({ name, blocks, overlapsWith = [] }) => {
      return `${name}: ${blocks.map(({ text }) => text).join(' ')} (${overlapsWith.join()})`
    })
    assert.deepEqual(described, expected)
  })
}

const SIX = ['a', 'b', 'c', 'd', 'e', 'f']
const REJECTED_CASES: readonly (readonly [string, readonly KubeObject[], readonly string[]])[] = [
  ['an overlap when it names another pool', [lan, withReplacesAnnotation(gateway, 'lann')], [formatOverlap('lan')]],
  [
    'an overlap with a third pool',
    [
      buildPoolObject('a', ['192.0.2.0/25']),
      buildPoolObject('b', ['192.0.2.128/25']),
      withReplacesAnnotation(buildSubnetPool('c'), 'a'),
    ],
    [formatOverlap('c')],
  ],
  [
    'two replacing pools with the same addresses',
    [
      buildSubnetPool('a'),
      withReplacesAnnotation(buildSubnetPool('b'), 'a'),
      withReplacesAnnotation(buildSubnetPool('c'), 'a'),
    ],
    [formatOverlap('c')],
  ],
  [
    'an overlap across a chain with a missing link',
    [buildSubnetPool('a'), withReplacesAnnotation(buildSubnetPool('c'), 'b')],
    [formatOverlap('c')],
  ],
  [
    'an overlap that is hidden among many permitted ones',
    [
      buildPoolObject('x', ['192.0.2.0-192.0.2.9']),
      buildPoolObject('y', ['192.0.2.9/32']),
      ...SIX.map((name, at) => withReplacesAnnotation(buildSubnetPool(name), ['x', 'y', ...SIX.slice(0, at)].join())),
    ],
    [formatOverlap('y')],
  ],
  [
    'a duplicate address in the old pool',
    [buildPoolObject('a', ['192.0.2.1/32', '192.0.2.1/32']), withReplacesAnnotation(buildSubnetPool('b'), 'a')],
    ['IPAddressPool/a spec.addresses[1] poolOverlap'],
  ],
  [
    'two pools that replace each other',
    [withReplacesAnnotation(buildSubnetPool('a'), 'b'), withReplacesAnnotation(buildSubnetPool('b'), 'a')],
    [`IPAddressPool/a ${ANNOTATION}`, `IPAddressPool/b ${ANNOTATION}`, formatOverlap('b')],
  ],
  [
    'a cycle of three peers',
    [
      withReplacesAnnotation(buildPeerObject('a', { peerPort: 1 }), 'b'),
      withReplacesAnnotation(buildPeerObject('b', { peerPort: 2 }), 'c'),
      withReplacesAnnotation(buildPeerObject('c'), 'a'),
    ],
    ['a', 'b', 'c'].map((name) => `BGPPeer/${name} ${ANNOTATION}`),
  ],
  [
    'a value above the length limit',
    [withReplacesAnnotation(gateway, 'a,'.repeat(1001))],
    [`IPAddressPool/gateway ${ANNOTATION}`],
  ],
  [
    'a conflict with a third peer',
    [buildPeerObject('a'), withReplacesAnnotation(buildPeerObject('b'), 'a'), buildPeerObject('c')],
    ['BGPPeer/c spec.peerAddress peersShareAddress'],
  ],
  [
    'a pool overlap when it is set on a peer',
    [buildSubnetPool('a'), buildSubnetPool('b'), withReplacesAnnotation(buildPeerObject('b'), 'a')],
    [formatOverlap('b')],
  ],
  [
    'an aggregate that is also wider than the old pool',
    [buildSubnetPool('a'), withReplacesAnnotation(gateway, 'a'), buildBgpAdvertisement('x', { aggregationLength: 23 })],
    Array.from({ length: 2 }, () => 'BGPAdvertisement/x spec.aggregationLength aggregationExceedsPool'),
  ],
]
for (const [name, objects, expected] of REJECTED_CASES) {
  test(`metallb.io/replaces does not permit ${name}`, () =>
    assert.deepEqual(loadTestConfig(...objects).problems.map(summarizeProblem), expected))
}

test('property: metallb.io/replaces assigns each address only to the newest pool that contains it', () => {
  const entry = fc.tuple(fc.nat(15), fc.nat(15)).map((ends) => ends.toSorted((a, b) => a - b))
  const property = fc.property(fc.array(entry, { minLength: 2, maxLength: 6 }), (ranges) => {
    const objects = ranges.map(([first, last], at) => {
      return withReplacesAnnotation(
        buildPoolObject(SIX[at] ?? '', [`0.0.0.${first}-0.0.0.${last}`]),
        SIX.slice(0, at).join(),
      )
    })
    const { pools } = loadValidModel(...objects)
    for (let bits = 0; bits < 16; bits++) {
      const owners = pools.filter(({ blocks }) => blocks.some(({ range }) => range.first <= bits && bits <= range.last))
      const newest = SIX[ranges.findLastIndex(([first = 0, last = 0]) => first <= bits && bits <= last)]
      assert.deepEqual(
        owners.map(({ name }) => name),
        newest === undefined ? [] : [newest],
      )
    }
  })
  fc.assert(property, { numRuns: 50 })
})

test('metallb.io/replaces applies an advertisement for either pool to both while they overlap', () => {
  const ads = [
    buildL2Advertisement('old', { ipAddressPools: ['lan'] }),
    buildBgpAdvertisement('new', { ipAddressPools: ['gateway'] }),
  ]
  const listAdvertisedPools = (old: KubeObject) => {
    const { l2ByPool, bgpByPool } = loadValidModel(old, withReplacesAnnotation(gateway, 'lan'), ...ads)
    return [[...l2ByPool.keys()].join(), [...bgpByPool.keys()].join()]
  }
  assert.deepEqual(listAdvertisedPools(lan), ['gateway,lan', 'gateway,lan'])
  assert.deepEqual(listAdvertisedPools(buildPoolObject('lan', ['192.0.2.0/25'])), ['lan', 'gateway'])
})

test('metallb.io/replaces keeps the aggregate of a whole pool valid while a part is split off', () => {
  const { problems } = loadTestConfig(
    buildSubnetPool('a'),
    withReplacesAnnotation(gateway, 'a'),
    buildBgpAdvertisement('x', { aggregationLength: 24, ipAddressPools: ['a'] }),
  )
  assert.deepEqual(problems, [])
})

/** Each case is [name, spec of the new peer, nodes of both peers, peers that get an advertisement for the old peer]. */
const PEERS: readonly (readonly [string, object, string, string])[] = [
  ['moves all nodes to a renamed peer', {}, 'new: n1,n2; old: ', 'old,new'],
  [
    'moves only the nodes that the new peer selects',
    { nodeSelectors: [buildHostnameSelector('n2')] },
    'new: n2; old: n1',
    'old,new',
  ],
  ['has no effect for a peer with another address', { peerAddress: '192.0.2.253' }, 'new: n1,n2; old: n1,n2', 'old'],
]
for (const [name, spec, nodes, expectedPeers] of PEERS) {
  test(`metallb.io/replaces on a BGPPeer ${name}`, () => {
    const peers = [buildPeerObject('old'), withReplacesAnnotation(buildPeerObject('new', spec), 'old')]
    const model = loadValidModel(...NODES, ...peers, lan, buildBgpAdvertisement('x', { peers: ['old'] }))
    assert.equal(model.peers.map((item) => `${item.name}: ${[...item.nodes].join()}`).join('; '), nodes)
    assert.equal([...(model.bgpByPool.get('lan')?.[0]?.peers ?? [])].join(), expectedPeers)
  })
}

test('metallb.io/replaces gives the last peer of a chain the nodes and the advertisements of the first', () => {
  const peers = [
    buildPeerObject('a'),
    withReplacesAnnotation(buildPeerObject('b'), 'a'),
    withReplacesAnnotation(buildPeerObject('c'), 'b'),
  ]
  const model = loadValidModel(...NODES, ...peers, lan, buildBgpAdvertisement('x', { peers: ['a'] }))
  assert.deepEqual(
    model.peers.map(({ nodes }) => nodes.size),
    [0, 0, 2],
  )
  assert.ok(model.bgpByPool.get('lan')?.[0]?.peers.has('c'))
})
