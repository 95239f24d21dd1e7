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

/** [name, objects, each pool as `name: blocks (partners)`] */
const POOLS: readonly (readonly [string, readonly KubeObject[], readonly string[]])[] = [
  [
    'a split',
    [lan, replacing(gateway, 'lan')],
    ['gateway: 192.0.2.129/32 (lan)', 'lan: 192.0.2.2-192.0.2.128 192.0.2.130-192.0.2.254 (gateway)'],
  ],
  ['a rename', [same('a'), replacing(same('b'), 'a')], ['a:  (b)', 'b: 192.0.2.0/24 (a)']],
  ['a rename to an earlier name', [same('b'), replacing(same('a'), 'b')], ['a: 192.0.2.0/24 (b)', 'b:  (a)']],
  [
    'two pools become one',
    [pool('a', ['192.0.2.0/25']), pool('b', ['192.0.2.128/25', 'fd00::/64']), replacing(same('c'), ' a, b ')],
    ['a:  (c)', 'b: fd00::/64 (c)', 'c: 192.0.2.0/24 (a,b)'],
  ],
  [
    'one pool becomes two',
    [same('a'), replacing(pool('b', ['192.0.2.128/25']), 'a'), replacing(pool('c', ['192.0.2.0/26']), 'a')],
    ['a: 192.0.2.64-192.0.2.127 (b,c)', 'b: 192.0.2.128/25 (a)', 'c: 192.0.2.0/26 (a)'],
  ],
  [
    'the old pool was narrowed',
    [pool('lan', ['192.0.2.0/25']), replacing(gateway, 'lan')],
    ['gateway: 192.0.2.129/32 ()', 'lan: 192.0.2.0/25 ()'],
  ],
  [
    'a chain',
    [same('a'), replacing(same('b'), 'a'), replacing(same('c'), 'b')],
    ['a:  (b,c)', 'b:  (a,c)', 'c: 192.0.2.0/24 (a,b)'],
  ],
  ['the old pool is gone', [replacing(gateway, 'lan')], ['gateway: 192.0.2.129/32 ()']],
  ['a pool names itself', [replacing(gateway, 'gateway')], ['gateway: 192.0.2.129/32 ()']],
]
for (const [title, objects, expected] of POOLS) {
  test(`replaces: ${title}`, () => {
    const described = modelOf(...objects).pools.map(({ name, blocks, partners = [] }) => {
      return `${name}: ${blocks.map(({ text }) => text).join(' ')} (${partners.join()})`
    })
    assert.deepEqual(described, expected)
  })
}

const SIX = ['a', 'b', 'c', 'd', 'e', 'f']
const REFUSED: readonly (readonly [string, readonly KubeObject[], readonly string[]])[] = [
  ['another name', [lan, replacing(gateway, 'lann')], [overlaps('lan')]],
  [
    'a third pool',
    [pool('a', ['192.0.2.0/25']), pool('b', ['192.0.2.128/25']), replacing(same('c'), 'a')],
    [overlaps('c')],
  ],
  [
    'two new pools with the same addresses',
    [same('a'), replacing(same('b'), 'a'), replacing(same('c'), 'a')],
    [overlaps('c')],
  ],
  ['a chain without its middle', [same('a'), replacing(same('c'), 'b')], [overlaps('c')]],
  [
    'an overlap below many that are permitted',
    [
      pool('x', ['192.0.2.0-192.0.2.9']),
      pool('y', ['192.0.2.9/32']),
      ...SIX.map((name, at) => replacing(same(name), ['x', 'y', ...SIX.slice(0, at)].join())),
    ],
    [overlaps('y')],
  ],
  [
    'an address twice in the old pool',
    [pool('a', ['192.0.2.1/32', '192.0.2.1/32']), replacing(same('b'), 'a')],
    ['IPAddressPool/a spec.addresses[1] poolOverlap'],
  ],
  [
    'two that replace each other',
    [replacing(same('a'), 'b'), replacing(same('b'), 'a')],
    [`IPAddressPool/a ${ANNOTATION}`, `IPAddressPool/b ${ANNOTATION}`, overlaps('b')],
  ],
  [
    'three in a circle',
    [replacing(peer('a', { peerPort: 1 }), 'b'), replacing(peer('b', { peerPort: 2 }), 'c'), replacing(peer('c'), 'a')],
    ['a', 'b', 'c'].map((name) => `BGPPeer/${name} ${ANNOTATION}`),
  ],
  ['a list without end', [replacing(gateway, 'a,'.repeat(1001))], [`IPAddressPool/gateway ${ANNOTATION}`]],
  ['a third peer', [peer('a'), replacing(peer('b'), 'a'), peer('c')], ['BGPPeer/c spec.peerAddress peersShareAddress']],
  ['a peer does not replace a pool', [same('a'), same('b'), replacing(peer('b'), 'a')], [overlaps('b')]],
  [
    'a route wider than the old pool, too',
    [same('a'), replacing(gateway, 'a'), bgp('x', { aggregationLength: 23 })],
    Array.from({ length: 2 }, () => 'BGPAdvertisement/x spec.aggregationLength aggregationExceedsPool'),
  ],
]
for (const [name, objects, expected] of REFUSED) {
  test(`replaces does not permit: ${name}`, () => assert.deepEqual(load(...objects).problems.map(summarize), expected))
}

test('replaces: each address belongs to the newest pool that has it, and to no other', () => {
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

test('replaces: an advertisement that names one of two pools means both, while they overlap', () => {
  const ads = [l2('old', { ipAddressPools: ['lan'] }), bgp('new', { ipAddressPools: ['gateway'] })]
  const advertised = (old: KubeObject) => {
    const { l2ByPool, bgpByPool } = modelOf(old, replacing(gateway, 'lan'), ...ads)
    return [[...l2ByPool.keys()].join(), [...bgpByPool.keys()].join()]
  }
  assert.deepEqual(advertised(lan), ['gateway,lan', 'gateway,lan'])
  assert.deepEqual(advertised(pool('lan', ['192.0.2.0/25'])), ['lan', 'gateway'])
})

test('replaces: the route for a whole pool stays valid while a piece is split off', () => {
  const { problems } = load(
    same('a'),
    replacing(gateway, 'a'),
    bgp('x', { aggregationLength: 24, ipAddressPools: ['a'] }),
  )
  assert.deepEqual(problems, [])
})

/** [name, the spec of the new peer, the nodes of both, whom an advertisement for the old one goes to] */
const PEERS: readonly (readonly [string, object, string, string])[] = [
  ['a rename', {}, 'new: n1,n2; old: ', 'old,new'],
  ['on one node', { nodeSelectors: [host('n2')] }, 'new: n2; old: n1', 'old,new'],
  ['another router', { peerAddress: '192.0.2.253' }, 'new: n1,n2; old: n1,n2', 'old'],
]
for (const [name, spec, nodes, told] of PEERS) {
  test(`a peer replaces another: ${name}`, () => {
    const peers = [peer('old'), replacing(peer('new', spec), 'old')]
    const model = modelOf(...NODES, ...peers, lan, bgp('x', { peers: ['old'] }))
    assert.equal(model.peers.map((one) => `${one.name}: ${[...one.nodes].join()}`).join('; '), nodes)
    assert.equal([...(model.bgpByPool.get('lan')?.[0]?.peers ?? [])].join(), told)
  })
}

test('a chain of peers: the last one has the nodes, and the routes for the first one', () => {
  const peers = [peer('a'), replacing(peer('b'), 'a'), replacing(peer('c'), 'b')]
  const model = modelOf(...NODES, ...peers, lan, bgp('x', { peers: ['a'] }))
  assert.deepEqual(
    model.peers.map(({ nodes }) => nodes.size),
    [0, 0, 2],
  )
  assert.ok(model.bgpByPool.get('lan')?.[0]?.peers.has('c'))
})
