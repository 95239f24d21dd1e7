// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bgp, community, core, host, l2, NAMESPACE, node, peer, pool, profile } from '../../test/model/objects.ts'
import { formatIp } from '../lib/ip.ts'
import { type KubeObject, keyOfObject } from '../lib/object.ts'
import { type Composition, composeModel, NOTHING } from './compose.ts'

const on = (...names: string[]) => ({ nodeSelectors: [host(...names)] })
const at = (last: number) => ({ peerAddress: `10.0.0.${last}` })
const odd = { nodeSelectors: [{ matchExpressions: [{ key: 'a', operator: 'Equals' }] }] }

const START = [
  node('n1', { a: 'y' }),
  node('n2', { b: 'y' }),
  pool('a', ['192.0.2.0/24']),
  l2('all'),
  bgp('all'),
  peer('one', { ...on('n1'), ...at(1) }),
  peer('two', { ...on('n2'), ...at(2) }),
]

/** Changes that are applied together. A string is the key of an object to delete. */
type Step = readonly (KubeObject | string)[]
const gone = (kind: string, name: string) => `${kind}/${NAMESPACE}/${name}`

/** Applies the steps in order, and returns the final merged configuration. */
function after(...steps: readonly Step[]): Composition {
  const objects = new Map<string, KubeObject>()
  let composition = NOTHING
  for (const step of steps) {
    for (const change of step) {
      if (typeof change === 'string') objects.delete(change)
      else objects.set(keyOfObject(change), change)
    }
    const given = { objects: [...objects.values()], unusable: [] }
    composition = composeModel(given, composition.valid, { namespace: NAMESPACE })
  }
  return composition
}

/**
 * Returns one line per node with its peers and its BGPAdvertisements and their pools, such as `n1 one@10.0.0.1 all+a`.
 */
function bgpOf({ model }: Composition): string[] {
  return [...(model?.nodes.keys() ?? [])].map((name) => {
    const peers = (model?.peers ?? []).filter(({ nodes }) => nodes.has(name))
    const ads = [...(model?.bgpByPool ?? [])].flatMap(([of, all]) =>
      all.filter(({ nodes }) => nodes.has(name)).map((ad) => `${ad.name}+${of}`),
    )
    return [name, ...peers.map((one) => `${one.name}@${one.address && formatIp(one.address)}`), ...ads].join(' ')
  })
}

const poolsOf = ({ model }: Composition) => model?.pools.map(({ name }) => name).join() ?? 'none'
const layer2Of = ({ model }: Composition) =>
  [...(model?.l2ByPool ?? [])].flatMap(([of, all]) => all.map(({ name }) => `${name}+${of}`)).join()
const heldOf = ({ held }: Composition) =>
  held.map(({ part, nodes, hasStandIn }) => `${part} ${nodes?.join() ?? 'everywhere'}${hasStandIn ? '' : ' (nothing)'}`)

const N1 = 'n1 one@10.0.0.1 all+a'
const N2 = 'n2 two@10.0.0.2 all+a'

const CASES: [
  name: string,
  steps: Step[],
  expected: { pools?: string; layer2?: string; bgp?: string[]; held: string[] },
][] = [
  ['applies a valid configuration completely', [START], { pools: 'a', layer2: 'all+a', bgp: [N1, N2], held: [] }],
  [
    'blocks all pool changes on an invalid pool and applies the other parts',
    [
      START,
      [
        pool('b', ['x']),
        pool('c', ['10.1.0.0/24']),
        l2('new', { interfaces: ['eth0'] }),
        peer('three', { ...on('n2'), ...at(3) }),
      ],
    ],
    {
      pools: 'a',
      layer2: 'all+a,new+a',
      bgp: [N1, 'n2 three@10.0.0.3 two@10.0.0.2 all+a'],
      held: ['pools everywhere'],
    },
  ],
  [
    'keeps the last good Layer 2 advertisements on an error and applies them to a new pool',
    [START, [l2('new', odd), pool('b', ['10.1.0.0/24'])]],
    { pools: 'a,b', layer2: 'all+a,all+b', bgp: [`${N1} all+b`, `${N2} all+b`], held: ['layer2 everywhere'] },
  ],
  [
    'keeps the last good BGP configuration only on the nodes that an invalid BGPPeer selects, and adds a new pool',
    [
      START,
      [
        peer('one', { ...on('n1'), ...at(9), bfdProfile: 'x' }),
        peer('two', { ...on('n2'), ...at(8) }),
        pool('b', ['10.1.0.0/24']),
      ],
    ],
    { pools: 'a,b', bgp: [`${N1} all+b`, 'n2 two@10.0.0.8 all+a all+b'], held: ['bgp n1'] },
  ],
  [
    'keeps the last good BGP configuration on all nodes for an invalid Community',
    [START, [community('c', { name: 'gold', value: 'x' }), peer('two', { ...on('n2'), ...at(8) })]],
    { bgp: [N1, N2], held: ['bgp everywhere'] },
  ],
  [
    'keeps the last good BGP configuration on all nodes for an invalid node selector',
    [START, [peer('three', odd), peer('two', { ...on('n2'), ...at(8) })]],
    { bgp: [N1, N2], held: ['bgp everywhere'] },
  ],
  [
    'keeps each node at its own last good state when errors arrive one node at a time',
    [
      START,
      [peer('one', { ...on('n1'), ...at(1), bfdProfile: 'x' })],
      [peer('two', { ...on('n2'), ...at(8) })],
      [peer('two', { ...on('n2'), ...at(9), bfdProfile: 'x' })],
      [pool('b', ['x'])],
    ],
    { bgp: [N1, 'n2 two@10.0.0.8 all+a'], held: ['pools everywhere', 'bgp everywhere'] },
  ],
  [
    'restores the last good state for a Node that is deleted and recreated',
    [START, [peer('one', { ...on('n1'), bfdProfile: 'x' })], ['Node//n1'], [node('n1')]],
    { bgp: [N1, N2], held: ['bgp n1'] },
  ],
  [
    'keeps a peer when its BFDProfile is deleted',
    [[...START, profile('x'), peer('one', { ...on('n1'), ...at(1), bfdProfile: 'x' })], [gone('BFDProfile', 'x')]],
    { bgp: [N1, N2], held: ['bgp n1'] },
  ],
  [
    'keeps an advertisement without a new pool that is narrower than its aggregate',
    [[...START, bgp('all', { aggregationLength: 24 })], [pool('b', ['10.1.0.0/28'])]],
    { pools: 'a,b', bgp: [N1, N2], held: ['bgp everywhere'] },
  ],
  [
    'keeps an advertisement when its pool shrinks below its aggregate',
    [[...START, bgp('all', { aggregationLength: 24 })], [pool('a', ['192.0.2.0/28'])]],
    { bgp: [N1, N2], held: ['bgp everywhere'] },
  ],
  [
    "keeps a node's peer when a new label makes two peers conflict on it",
    [
      [
        ...START,
        peer('one', { nodeSelectors: [{ matchLabels: { a: 'y' } }] }),
        peer('two', { nodeSelectors: [{ matchLabels: { b: 'y' } }] }),
      ],
      [node('n2', { a: 'y', b: 'y' })],
    ],
    { bgp: ['n1 one@192.0.2.254 all+a', 'n2 two@192.0.2.254 all+a'], held: ['bgp n2'] },
  ],
  [
    'keeps the last good BGP configuration on all nodes for a bgpextras ConfigMap',
    [START, [core('ConfigMap', 'bgpextras', { data: { extras: 'x' } }), peer('two', { ...on('n2'), ...at(8) })]],
    { bgp: [N1, N2], held: ['bgp everywhere'] },
  ],
  [
    'returns no model when the pools were never valid',
    [[...START, pool('b', [])]],
    { pools: 'none', held: ['pools everywhere (nothing)'] },
  ],
  [
    'announces nothing over Layer 2 when that part was never valid',
    [[...START, l2('z', odd)]],
    { pools: 'a', layer2: '', bgp: [N1, N2], held: ['layer2 everywhere (nothing)'] },
  ],
  [
    'announces nothing over BGP on a node where it was never valid, also after the next change',
    [[...START, peer('three', { ...on('n1'), bfdProfile: 'x' })], [pool('b', ['10.1.0.0/24'])]],
    { layer2: 'all+a,all+b', bgp: ['n1', `${N2} all+b`], held: ['bgp n1 (nothing)'] },
  ],
]
for (const [name, steps, { pools, layer2, bgp: routed, held }] of CASES) {
  test(`mergeLastGood ${name}`, () => {
    const composition = after(...steps)
    assert.deepEqual(heldOf(composition), held)
    if (pools !== undefined) assert.equal(poolsOf(composition), pools)
    if (layer2 !== undefined) assert.equal(layer2Of(composition), layer2)
    if (routed !== undefined) assert.deepEqual(bgpOf(composition), routed)
  })
}

test('mergeLastGood applies a fix immediately and drops the stale snapshots', () => {
  const composition = after(
    START,
    [peer('one', { ...on('n1'), bfdProfile: 'x' })],
    [peer('one', { ...on('n1'), ...at(7) })],
  )
  assert.deepEqual([heldOf(composition), bgpOf(composition)], [[], ['n1 one@10.0.0.7 all+a', N2]])
  assert.deepEqual(composition.valid.bgp.newer, [])
})

test('mergeLastGood exposes the latest specs of the pools whose changes are blocked', () => {
  const { model } = after(START, [pool('b', ['x']), pool('c', ['10.1.0.0/24'])])
  assert.deepEqual(
    model?.heldPools.map(({ name, blocks }) => [name, ...blocks.map(({ text }) => text)]),
    [['b'], ['c', '10.1.0.0/24']],
  )
})

test('mergeLastGood bounds its snapshots and falls back to the last valid one when errors arrive node by node', () => {
  const names = Array.from({ length: 20 }, (_, index) => `m${index}`)
  const all = names.map((name) => peer(name, { ...on(name), ...at(1) }))
  const errors = names.map((name): Step => [peer(name, { ...on(name), ...at(2), bfdProfile: 'x' })])
  const composition = after([...names.map((name) => node(name)), ...all], ...errors)
  assert.deepEqual(
    bgpOf(composition),
    names.toSorted().map((name) => `${name} ${name}@10.0.0.1`),
  )
  assert.ok(composition.valid.bgp.newer.length <= 3)
})
