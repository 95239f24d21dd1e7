// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { bgp, host, l2, load, node, peer, pool, replacing, summarize } from '../../test/model/objects.ts'
import type { KubeObject } from '../lib/object.ts'
import type { Model } from './model.ts'

const lan = pool('lan', ['192.0.2.2-192.0.2.254'])
const gateway = pool('gateway', ['192.0.2.129/32'])
const same = (name: string) => pool(name, ['192.0.2.0/24'])
const NODES = [node('n1'), node('n2')]
const ANNOTATION = 'metadata.annotations["metallb.io/replaces"] invalidReplaces'
const overlaps = (name: string) => `IPAddressPool/${name} spec.addresses[0] poolOverlap`

function modelOf(...objects: readonly KubeObject[]): Model {
  const { model, problems } = load(...objects)
  assert.ok(model, problems.map(summarize).join())
  return model
}

/** Each case is [name, objects, each pool as `name: blocks (overlapping pools)`]. */
const POOLS: readonly (readonly [string, readonly KubeObject[], readonly string[]])[] = [
  [
    'splits an address off a pool',
    [lan, replacing(gateway, 'lan')],
    ['gateway: 192.0.2.129/32 (lan)', 'lan: 192.0.2.2-192.0.2.128 192.0.2.130-192.0.2.254 (gateway)'],
  ],
  ['renames a pool', [same('a'), replacing(same('b'), 'a')], ['a:  (b)', 'b: 192.0.2.0/24 (a)']],
  [
    'renames a pool to a name that sorts earlier',
    [same('b'), replacing(same('a'), 'b')],
    ['a: 192.0.2.0/24 (b)', 'b:  (a)'],
  ],
  [
    'merges two pools into one',
    [pool('a', ['192.0.2.0/25']), pool('b', ['192.0.2.128/25', 'fd00::/64']), replacing(same('c'), ' a, b ')],
    ['a:  (c)', 'b: fd00::/64 (c)', 'c: 192.0.2.0/24 (a,b)'],
  ],
  [
    'splits one pool into two',
    [same('a'), replacing(pool('b', ['192.0.2.128/25']), 'a'), replacing(pool('c', ['192.0.2.0/26']), 'a')],
    ['a: 192.0.2.64-192.0.2.127 (b,c)', 'b: 192.0.2.128/25 (a)', 'c: 192.0.2.0/26 (a)'],
  ],
  [
    'has no effect once the old pool is narrowed',
    [pool('lan', ['192.0.2.0/25']), replacing(gateway, 'lan')],
    ['gateway: 192.0.2.129/32 ()', 'lan: 192.0.2.0/25 ()'],
  ],
  [
    'follows a chain of pools',
    [same('a'), replacing(same('b'), 'a'), replacing(same('c'), 'b')],
    ['a:  (b,c)', 'b:  (a,c)', 'c: 192.0.2.0/24 (a,b)'],
  ],
  ['has no effect once the old pool is deleted', [replacing(gateway, 'lan')], ['gateway: 192.0.2.129/32 ()']],
  ['has no effect when a pool names itself', [replacing(gateway, 'gateway')], ['gateway: 192.0.2.129/32 ()']],
]
for (const [title, objects, expected] of POOLS) {
  test(`metallb.io/replaces ${title}`, () => {
    const described = modelOf(...objects).pools.map(({ name, blocks, partners = [] }) => {
      return `${name}: ${blocks.map(({ text }) => text).join(' ')} (${partners.join()})`
    })
    assert.deepEqual(described, expected)
  })
}

const SIX = ['a', 'b', 'c', 'd', 'e', 'f']
const REFUSED: readonly (readonly [string, readonly KubeObject[], readonly string[]])[] = [
  ['an overlap when it names another pool', [lan, replacing(gateway, 'lann')], [overlaps('lan')]],
  [
    'an overlap with a third pool',
    [pool('a', ['192.0.2.0/25']), pool('b', ['192.0.2.128/25']), replacing(same('c'), 'a')],
    [overlaps('c')],
  ],
  [
    'two replacing pools with the same addresses',
    [same('a'), replacing(same('b'), 'a'), replacing(same('c'), 'a')],
    [overlaps('c')],
  ],
  ['an overlap across a chain with a missing link', [same('a'), replacing(same('c'), 'b')], [overlaps('c')]],
  [
    'an overlap that is hidden among many permitted ones',
    [
      pool('x', ['192.0.2.0-192.0.2.9']),
      pool('y', ['192.0.2.9/32']),
      ...SIX.map((name, at) => replacing(same(name), ['x', 'y', ...SIX.slice(0, at)].join())),
    ],
    [overlaps('y')],
  ],
  [
    'a duplicate address in the old pool',
    [pool('a', ['192.0.2.1/32', '192.0.2.1/32']), replacing(same('b'), 'a')],
    ['IPAddressPool/a spec.addresses[1] poolOverlap'],
  ],
  [
    'two pools that replace each other',
    [replacing(same('a'), 'b'), replacing(same('b'), 'a')],
    [`IPAddressPool/a ${ANNOTATION}`, `IPAddressPool/b ${ANNOTATION}`, overlaps('b')],
  ],
  [
    'a cycle of three peers',
    [replacing(peer('a', { peerPort: 1 }), 'b'), replacing(peer('b', { peerPort: 2 }), 'c'), replacing(peer('c'), 'a')],
    ['a', 'b', 'c'].map((name) => `BGPPeer/${name} ${ANNOTATION}`),
  ],
  ['a value above the length limit', [replacing(gateway, 'a,'.repeat(1001))], [`IPAddressPool/gateway ${ANNOTATION}`]],
  [
    'a conflict with a third peer',
    [peer('a'), replacing(peer('b'), 'a'), peer('c')],
    ['BGPPeer/c spec.peerAddress peersShareAddress'],
  ],
  ['a pool overlap when it is set on a peer', [same('a'), same('b'), replacing(peer('b'), 'a')], [overlaps('b')]],
  [
    'an aggregate that is also wider than the old pool',
    [same('a'), replacing(gateway, 'a'), bgp('x', { aggregationLength: 23 })],
    Array.from({ length: 2 }, () => 'BGPAdvertisement/x spec.aggregationLength aggregationExceedsPool'),
  ],
]
for (const [name, objects, expected] of REFUSED) {
  test(`metallb.io/replaces does not permit ${name}`, () =>
    assert.deepEqual(load(...objects).problems.map(summarize), expected))
}

test('property: metallb.io/replaces assigns each address only to the newest pool that contains it', () => {
  const entry = fc.tuple(fc.nat(15), fc.nat(15)).map((ends) => ends.toSorted((a, b) => a - b))
  const property = fc.property(fc.array(entry, { minLength: 2, maxLength: 6 }), (ranges) => {
    const objects = ranges.map(([first, last], at) => {
      return replacing(pool(SIX[at] ?? '', [`0.0.0.${first}-0.0.0.${last}`]), SIX.slice(0, at).join())
    })
    const { pools } = modelOf(...objects)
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
  const ads = [l2('old', { ipAddressPools: ['lan'] }), bgp('new', { ipAddressPools: ['gateway'] })]
  const advertised = (old: KubeObject) => {
    const { l2ByPool, bgpByPool } = modelOf(old, replacing(gateway, 'lan'), ...ads)
    return [[...l2ByPool.keys()].join(), [...bgpByPool.keys()].join()]
  }
  assert.deepEqual(advertised(lan), ['gateway,lan', 'gateway,lan'])
  assert.deepEqual(advertised(pool('lan', ['192.0.2.0/25'])), ['lan', 'gateway'])
})

test('metallb.io/replaces keeps the aggregate of a whole pool valid while a part is split off', () => {
  const { problems } = load(
    same('a'),
    replacing(gateway, 'a'),
    bgp('x', { aggregationLength: 24, ipAddressPools: ['a'] }),
  )
  assert.deepEqual(problems, [])
})

/** Each case is [name, spec of the new peer, nodes of both peers, peers that get an advertisement for the old peer]. */
const PEERS: readonly (readonly [string, object, string, string])[] = [
  ['moves all nodes to a renamed peer', {}, 'new: n1,n2; old: ', 'old,new'],
  ['moves only the nodes that the new peer selects', { nodeSelectors: [host('n2')] }, 'new: n2; old: n1', 'old,new'],
  ['has no effect for a peer with another address', { peerAddress: '192.0.2.253' }, 'new: n1,n2; old: n1,n2', 'old'],
]
for (const [name, spec, nodes, told] of PEERS) {
  test(`metallb.io/replaces on a BGPPeer ${name}`, () => {
    const peers = [peer('old'), replacing(peer('new', spec), 'old')]
    const model = modelOf(...NODES, ...peers, lan, bgp('x', { peers: ['old'] }))
    assert.equal(model.peers.map((one) => `${one.name}: ${[...one.nodes].join()}`).join('; '), nodes)
    assert.equal([...(model.bgpByPool.get('lan')?.[0]?.peers ?? [])].join(), told)
  })
}

test('metallb.io/replaces gives the last peer of a chain the nodes and the advertisements of the first', () => {
  const peers = [peer('a'), replacing(peer('b'), 'a'), replacing(peer('c'), 'b')]
  const model = modelOf(...NODES, ...peers, lan, bgp('x', { peers: ['a'] }))
  assert.deepEqual(
    model.peers.map(({ nodes }) => nodes.size),
    [0, 0, 2],
  )
  assert.ok(model.bgpByPool.get('lan')?.[0]?.peers.has('c'))
})
