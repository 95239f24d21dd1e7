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
} from '../../../test/framework/builders/model/kube-objects.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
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

/** `expected` has each pool as `name: blocks (overlapping pools)`. */
const POOLS: readonly Readonly<{ title: string; objects: readonly KubeObject[]; expected: readonly string[] }>[] = [
  {
    title: 'splits an address off a pool',
    objects: [lan, withReplacesAnnotation(gateway, 'lan')],
    expected: ['gateway: 192.0.2.129/32 (lan)', 'lan: 192.0.2.2-192.0.2.128 192.0.2.130-192.0.2.254 (gateway)'],
  },
  {
    title: 'renames a pool',
    objects: [buildSubnetPool('a'), withReplacesAnnotation(buildSubnetPool('b'), 'a')],
    expected: ['a:  (b)', 'b: 192.0.2.0/24 (a)'],
  },
  {
    title: 'renames a pool to a name that sorts earlier',
    objects: [buildSubnetPool('b'), withReplacesAnnotation(buildSubnetPool('a'), 'b')],
    expected: ['a: 192.0.2.0/24 (b)', 'b:  (a)'],
  },
  {
    title: 'merges two pools into one',
    objects: [
      buildPoolObject('a', ['192.0.2.0/25']),
      buildPoolObject('b', ['192.0.2.128/25', 'fd00::/64']),
      withReplacesAnnotation(buildSubnetPool('c'), ' a, b '),
    ],
    expected: ['a:  (c)', 'b: fd00::/64 (c)', 'c: 192.0.2.0/24 (a,b)'],
  },
  {
    title: 'splits one pool into two',
    objects: [
      buildSubnetPool('a'),
      withReplacesAnnotation(buildPoolObject('b', ['192.0.2.128/25']), 'a'),
      withReplacesAnnotation(buildPoolObject('c', ['192.0.2.0/26']), 'a'),
    ],
    expected: ['a: 192.0.2.64-192.0.2.127 (b,c)', 'b: 192.0.2.128/25 (a)', 'c: 192.0.2.0/26 (a)'],
  },
  {
    title: 'has no effect once the old pool is narrowed',
    objects: [buildPoolObject('lan', ['192.0.2.0/25']), withReplacesAnnotation(gateway, 'lan')],
    expected: ['gateway: 192.0.2.129/32 ()', 'lan: 192.0.2.0/25 ()'],
  },
  {
    title: 'follows a chain of pools',
    objects: [
      buildSubnetPool('a'),
      withReplacesAnnotation(buildSubnetPool('b'), 'a'),
      withReplacesAnnotation(buildSubnetPool('c'), 'b'),
    ],
    expected: ['a:  (b,c)', 'b:  (a,c)', 'c: 192.0.2.0/24 (a,b)'],
  },
  {
    title: 'has no effect once the old pool is deleted',
    objects: [withReplacesAnnotation(gateway, 'lan')],
    expected: ['gateway: 192.0.2.129/32 ()'],
  },
  {
    title: 'has no effect when a pool names itself',
    objects: [withReplacesAnnotation(gateway, 'gateway')],
    expected: ['gateway: 192.0.2.129/32 ()'],
  },
]
for (const { title, objects, expected } of POOLS) {
  test(`the metallb.io/replaces annotation on an IPAddressPool ${title}`, () => {
    const described = loadValidModel(...objects).pools.map(({ name, blocks, overlapsWith = [] }) => {
      return `${name}: ${blocks.map(({ text }) => text).join(' ')} (${overlapsWith.join()})`
    })
    assert.deepEqual(described, expected)
  })
}

const SIX = ['a', 'b', 'c', 'd', 'e', 'f']
const REJECTED_CASES: readonly Readonly<{
  name: string
  objects: readonly KubeObject[]
  expected: readonly string[]
}>[] = [
  {
    name: 'an overlap when it names another pool',
    objects: [lan, withReplacesAnnotation(gateway, 'lann')],
    expected: [formatOverlap('lan')],
  },
  {
    name: 'an overlap with a third pool',
    objects: [
      buildPoolObject('a', ['192.0.2.0/25']),
      buildPoolObject('b', ['192.0.2.128/25']),
      withReplacesAnnotation(buildSubnetPool('c'), 'a'),
    ],
    expected: [formatOverlap('c')],
  },
  {
    name: 'two replacing pools with the same addresses',
    objects: [
      buildSubnetPool('a'),
      withReplacesAnnotation(buildSubnetPool('b'), 'a'),
      withReplacesAnnotation(buildSubnetPool('c'), 'a'),
    ],
    expected: [formatOverlap('c')],
  },
  {
    name: 'an overlap across a chain with a missing link',
    objects: [buildSubnetPool('a'), withReplacesAnnotation(buildSubnetPool('c'), 'b')],
    expected: [formatOverlap('c')],
  },
  {
    name: 'an overlap that is hidden among many permitted ones',
    objects: [
      buildPoolObject('x', ['192.0.2.0-192.0.2.9']),
      buildPoolObject('y', ['192.0.2.9/32']),
      ...SIX.map((name, at) => withReplacesAnnotation(buildSubnetPool(name), ['x', 'y', ...SIX.slice(0, at)].join())),
    ],
    expected: [formatOverlap('y')],
  },
  {
    name: 'a duplicate address in the old pool',
    objects: [
      buildPoolObject('a', ['192.0.2.1/32', '192.0.2.1/32']),
      withReplacesAnnotation(buildSubnetPool('b'), 'a'),
    ],
    expected: ['IPAddressPool/a spec.addresses[1] poolOverlap'],
  },
  {
    name: 'two pools that replace each other',
    objects: [withReplacesAnnotation(buildSubnetPool('a'), 'b'), withReplacesAnnotation(buildSubnetPool('b'), 'a')],
    expected: [`IPAddressPool/a ${ANNOTATION}`, `IPAddressPool/b ${ANNOTATION}`, formatOverlap('b')],
  },
  {
    name: 'a cycle of three peers',
    objects: [
      withReplacesAnnotation(buildPeerObject('a', { peerPort: 1 }), 'b'),
      withReplacesAnnotation(buildPeerObject('b', { peerPort: 2 }), 'c'),
      withReplacesAnnotation(buildPeerObject('c'), 'a'),
    ],
    expected: ['a', 'b', 'c'].map((name) => `BGPPeer/${name} ${ANNOTATION}`),
  },
  {
    name: 'a value above the length limit',
    objects: [withReplacesAnnotation(gateway, 'a,'.repeat(1001))],
    expected: [`IPAddressPool/gateway ${ANNOTATION}`],
  },
  {
    name: 'a conflict with a third peer',
    objects: [buildPeerObject('a'), withReplacesAnnotation(buildPeerObject('b'), 'a'), buildPeerObject('c')],
    expected: ['BGPPeer/c spec.peerAddress peersShareAddress'],
  },
  {
    name: 'a pool overlap when it is set on a peer',
    objects: [buildSubnetPool('a'), buildSubnetPool('b'), withReplacesAnnotation(buildPeerObject('b'), 'a')],
    expected: [formatOverlap('b')],
  },
  {
    name: 'an aggregate that is also wider than the old pool',
    objects: [
      buildSubnetPool('a'),
      withReplacesAnnotation(gateway, 'a'),
      buildBgpAdvertisement('x', { aggregationLength: 23 }),
    ],
    expected: Array.from({ length: 2 }, () => 'BGPAdvertisement/x spec.aggregationLength aggregationExceedsPool'),
  },
]
for (const { name, objects, expected } of REJECTED_CASES) {
  test(`the metallb.io/replaces annotation does not make the configuration valid for ${name}`, () =>
    assert.deepEqual(loadTestConfig(...objects).problems.map(summarizeProblem), expected))
}

test('property: metallb.io/replaces assigns each address only to the newest pool that contains it', async () => {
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
  await fc.assert(property, { numRuns: 50 })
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

test('metallb.io/replaces keeps a BGP aggregate that covers a whole pool valid while a part of the pool is split off', () => {
  const { problems } = loadTestConfig(
    buildSubnetPool('a'),
    withReplacesAnnotation(gateway, 'a'),
    buildBgpAdvertisement('x', { aggregationLength: 24, ipAddressPools: ['a'] }),
  )
  assert.deepEqual(problems, [])
})

const PEERS: readonly Readonly<{ name: string; spec: object; nodes: string; expectedPeers: string }>[] = [
  { name: 'moves all nodes to a renamed peer', spec: {}, nodes: 'new: n1,n2; old: ', expectedPeers: 'old,new' },
  {
    name: 'moves only the nodes that the new peer selects',
    spec: { nodeSelectors: [buildHostnameSelector('n2')] },
    nodes: 'new: n2; old: n1',
    expectedPeers: 'old,new',
  },
  {
    name: 'has no effect for a peer with another address',
    spec: { peerAddress: '192.0.2.253' },
    nodes: 'new: n1,n2; old: n1,n2',
    expectedPeers: 'old',
  },
]
for (const { name, spec, nodes, expectedPeers } of PEERS) {
  test(`the metallb.io/replaces annotation on a BGPPeer ${name}`, () => {
    const peers = [buildPeerObject('old'), withReplacesAnnotation(buildPeerObject('new', spec), 'old')]
    const model = loadValidModel(...NODES, ...peers, lan, buildBgpAdvertisement('x', { peers: ['old'] }))
    assert.equal(model.peers.map((item) => `${item.name}: ${[...item.nodes].join()}`).join('; '), nodes)
    assert.equal([...(model.bgpByPool.get('lan')?.[0]?.peers ?? [])].join(), expectedPeers)
  })
}

test('in a chain of BGPPeers linked by metallb.io/replaces, the last peer inherits the nodes and advertisements of the first', () => {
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
