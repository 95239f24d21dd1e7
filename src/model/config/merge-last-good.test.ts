// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBfdProfile,
  buildBgpAdvertisement,
  buildCommunity,
  buildCoreObject,
  buildHostnameSelector,
  buildL2Advertisement,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
  NAMESPACE,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { getObjectKey, type KubeObject } from '../../lib/kube-object.ts'
import { runToCompletion } from '../../lib/steps.ts'
import { formatIp } from '../../net/ip.ts'
import { type ConfigWithLastGoodFallback, EMPTY_MERGED_CONFIG, mergeWithLastGoodConfig } from './merge-last-good.ts'

const onNodes = (...names: string[]) => ({ nodeSelectors: [buildHostnameSelector(...names)] })
const withPeerAddress = (last: number) => ({ peerAddress: `10.0.0.${last}` })
const invalidSelector = { nodeSelectors: [{ matchExpressions: [{ key: 'a', operator: 'Equals' }] }] }

const START = [
  buildNodeObject('n1', { a: 'y' }),
  buildNodeObject('n2', { b: 'y' }),
  buildPoolObject('a', ['192.0.2.0/24']),
  buildL2Advertisement('all'),
  buildBgpAdvertisement('all'),
  buildPeerObject('one', { ...onNodes('n1'), ...withPeerAddress(1) }),
  buildPeerObject('two', { ...onNodes('n2'), ...withPeerAddress(2) }),
]

/** Changes that are applied together. A string is the key of an object to delete. */
type Step = readonly (KubeObject | string)[]
const buildDeletion = (kind: string, name: string) => `${kind}/${NAMESPACE}/${name}`

/** Applies the steps in order, and returns the final merged configuration. */
function applySteps(...steps: readonly Step[]): ConfigWithLastGoodFallback {
  const objects = new Map<string, KubeObject>()
  let merged = EMPTY_MERGED_CONFIG
  for (const step of steps) {
    for (const change of step) {
      if (typeof change === 'string') objects.delete(change)
      else objects.set(getObjectKey(change), change)
    }
    const given = { objects: [...objects.values()], unparsable: [] }
    merged = runToCompletion(mergeWithLastGoodConfig(given, merged.lastGood, { namespace: NAMESPACE }))
  }
  return merged
}

/**
 * Returns one line per node with its peers and its BGPAdvertisements and their pools, such as `n1 one@10.0.0.1 all+a`.
 */
function summarizeBgp({ model }: ConfigWithLastGoodFallback): string[] {
  return [...(model?.nodes.keys() ?? [])].map((name) => {
    const peers = (model?.peers ?? []).filter(({ nodes }) => nodes.has(name))
    const ads = [...(model?.bgpByPool ?? [])].flatMap(([of, all]) =>
      all.filter(({ nodes }) => nodes.has(name)).map((ad) => `${ad.name}+${of}`),
    )
    return [name, ...peers.map((item) => `${item.name}@${item.address && formatIp(item.address)}`), ...ads].join(' ')
  })
}

const summarizePools = ({ model }: ConfigWithLastGoodFallback) => model?.pools.map(({ name }) => name).join() ?? 'none'
const summarizeLayer2 = ({ model }: ConfigWithLastGoodFallback) =>
  [...(model?.l2ByPool ?? [])].flatMap(([of, all]) => all.map(({ name }) => `${name}+${of}`)).join()
const summarizeStaleParts = ({ staleParts }: ConfigWithLastGoodFallback) =>
  staleParts.map(
    ({ part, nodes, hasFallback }) => `${part} ${nodes?.join() ?? 'everywhere'}${hasFallback ? '' : ' (nothing)'}`,
  )

const N1 = 'n1 one@10.0.0.1 all+a'
const N2 = 'n2 two@10.0.0.2 all+a'

const CASES: Readonly<{
  name: string
  steps: Step[]
  expected: { pools?: string; layer2?: string; bgp?: string[]; held: string[] }
}>[] = [
  {
    name: 'applies a valid configuration completely',
    steps: [START],
    expected: { pools: 'a', layer2: 'all+a', bgp: [N1, N2], held: [] },
  },
  {
    name: 'blocks all pool changes on an invalid pool and applies the other parts',
    steps: [
      START,
      [
        buildPoolObject('b', ['x']),
        buildPoolObject('c', ['10.1.0.0/24']),
        buildL2Advertisement('new', { interfaces: ['eth0'] }),
        buildPeerObject('three', { ...onNodes('n2'), ...withPeerAddress(3) }),
      ],
    ],
    expected: {
      pools: 'a',
      layer2: 'all+a,new+a',
      bgp: [N1, 'n2 three@10.0.0.3 two@10.0.0.2 all+a'],
      held: ['pools everywhere'],
    },
  },
  {
    name: 'keeps the last good Layer 2 advertisements on an error and applies them to a new pool',
    steps: [START, [buildL2Advertisement('new', invalidSelector), buildPoolObject('b', ['10.1.0.0/24'])]],
    expected: { pools: 'a,b', layer2: 'all+a,all+b', bgp: [`${N1} all+b`, `${N2} all+b`], held: ['layer2 everywhere'] },
  },
  {
    name: 'keeps the last good BGP configuration only on the nodes that an invalid BGPPeer selects, and adds a new pool',
    steps: [
      START,
      [
        buildPeerObject('one', { ...onNodes('n1'), ...withPeerAddress(9), bfdProfile: 'x' }),
        buildPeerObject('two', { ...onNodes('n2'), ...withPeerAddress(8) }),
        buildPoolObject('b', ['10.1.0.0/24']),
      ],
    ],
    expected: { pools: 'a,b', bgp: [`${N1} all+b`, 'n2 two@10.0.0.8 all+a all+b'], held: ['bgp n1'] },
  },
  {
    name: 'keeps the last good BGP configuration on all nodes for an invalid Community',
    steps: [
      START,
      [
        buildCommunity('c', { name: 'gold', value: 'x' }),
        buildPeerObject('two', { ...onNodes('n2'), ...withPeerAddress(8) }),
      ],
    ],
    expected: { bgp: [N1, N2], held: ['bgp everywhere'] },
  },
  {
    name: 'keeps the last good BGP configuration on all nodes for an invalid node selector',
    steps: [
      START,
      [buildPeerObject('three', invalidSelector), buildPeerObject('two', { ...onNodes('n2'), ...withPeerAddress(8) })],
    ],
    expected: { bgp: [N1, N2], held: ['bgp everywhere'] },
  },
  {
    name: 'keeps each node at its own last good state when errors arrive one node at a time',
    steps: [
      START,
      [buildPeerObject('one', { ...onNodes('n1'), ...withPeerAddress(1), bfdProfile: 'x' })],
      [buildPeerObject('two', { ...onNodes('n2'), ...withPeerAddress(8) })],
      [buildPeerObject('two', { ...onNodes('n2'), ...withPeerAddress(9), bfdProfile: 'x' })],
      [buildPoolObject('b', ['x'])],
    ],
    expected: { bgp: [N1, 'n2 two@10.0.0.8 all+a'], held: ['pools everywhere', 'bgp everywhere'] },
  },
  {
    name: 'restores the last good state for a Node that is deleted and recreated',
    steps: [
      START,
      [buildPeerObject('one', { ...onNodes('n1'), bfdProfile: 'x' })],
      ['Node//n1'],
      [buildNodeObject('n1')],
    ],
    expected: { bgp: [N1, N2], held: ['bgp n1'] },
  },
  {
    name: 'keeps a peer when its BFDProfile is deleted',
    steps: [
      [
        ...START,
        buildBfdProfile('x'),
        buildPeerObject('one', { ...onNodes('n1'), ...withPeerAddress(1), bfdProfile: 'x' }),
      ],
      [buildDeletion('BFDProfile', 'x')],
    ],
    expected: { bgp: [N1, N2], held: ['bgp n1'] },
  },
  {
    name: 'keeps an advertisement without a new pool that is narrower than its aggregate',
    steps: [
      [...START, buildBgpAdvertisement('all', { aggregationLength: 24 })],
      [buildPoolObject('b', ['10.1.0.0/28'])],
    ],
    expected: { pools: 'a,b', bgp: [N1, N2], held: ['bgp everywhere'] },
  },
  {
    name: 'keeps an advertisement when its pool shrinks below its aggregate',
    steps: [
      [...START, buildBgpAdvertisement('all', { aggregationLength: 24 })],
      [buildPoolObject('a', ['192.0.2.0/28'])],
    ],
    expected: { bgp: [N1, N2], held: ['bgp everywhere'] },
  },
  {
    name: "keeps a node's peer when a new label makes two peers conflict on it",
    steps: [
      [
        ...START,
        buildPeerObject('one', { nodeSelectors: [{ matchLabels: { a: 'y' } }] }),
        buildPeerObject('two', { nodeSelectors: [{ matchLabels: { b: 'y' } }] }),
      ],
      [buildNodeObject('n2', { a: 'y', b: 'y' })],
    ],
    expected: { bgp: ['n1 one@192.0.2.254 all+a', 'n2 two@192.0.2.254 all+a'], held: ['bgp n2'] },
  },
  {
    name: 'keeps the last good BGP configuration on all nodes for a bgpextras ConfigMap',
    steps: [
      START,
      [
        buildCoreObject('ConfigMap', 'bgpextras', { data: { extras: 'x' } }),
        buildPeerObject('two', { ...onNodes('n2'), ...withPeerAddress(8) }),
      ],
    ],
    expected: { bgp: [N1, N2], held: ['bgp everywhere'] },
  },
  {
    name: 'returns no model when the pools were never valid',
    steps: [[...START, buildPoolObject('b', [])]],
    expected: { pools: 'none', held: ['pools everywhere (nothing)'] },
  },
  {
    name: 'announces nothing over Layer 2 when that part was never valid',
    steps: [[...START, buildL2Advertisement('z', invalidSelector)]],
    expected: { pools: 'a', layer2: '', bgp: [N1, N2], held: ['layer2 everywhere (nothing)'] },
  },
  {
    name: 'announces nothing over BGP on a node where it was never valid, also after the next change',
    steps: [
      [...START, buildPeerObject('three', { ...onNodes('n1'), bfdProfile: 'x' })],
      [buildPoolObject('b', ['10.1.0.0/24'])],
    ],
    expected: { layer2: 'all+a,all+b', bgp: ['n1', `${N2} all+b`], held: ['bgp n1 (nothing)'] },
  },
]
for (const {
  name,
  steps,
  expected: { pools, layer2, bgp: expectedBgp, held },
} of CASES) {
  test(`when merging a new configuration with the last known good one, mergeWithLastGoodConfig ${name}`, () => {
    const merged = applySteps(...steps)
    assert.deepEqual(summarizeStaleParts(merged), held)
    if (pools !== undefined) assert.equal(summarizePools(merged), pools)
    if (layer2 !== undefined) assert.equal(summarizeLayer2(merged), layer2)
    if (expectedBgp !== undefined) assert.deepEqual(summarizeBgp(merged), expectedBgp)
  })
}

test('mergeWithLastGoodConfig applies a corrected configuration immediately and drops the last known good snapshots', () => {
  const merged = applySteps(
    START,
    [buildPeerObject('one', { ...onNodes('n1'), bfdProfile: 'x' })],
    [buildPeerObject('one', { ...onNodes('n1'), ...withPeerAddress(7) })],
  )
  assert.deepEqual([summarizeStaleParts(merged), summarizeBgp(merged)], [[], ['n1 one@10.0.0.7 all+a', N2]])
  assert.deepEqual(merged.lastGood.bgp.partiallyValid, [])
})

test('mergeWithLastGoodConfig exposes the latest specs of pools whose changes are not applied because of a configuration error', () => {
  const { model } = applySteps(START, [buildPoolObject('b', ['x']), buildPoolObject('c', ['10.1.0.0/24'])])
  assert.deepEqual(
    model?.pendingPools.map(({ name, blocks }) => [name, ...blocks.map(({ text }) => text)]),
    [['b'], ['c', '10.1.0.0/24']],
  )
})

test('mergeWithLastGoodConfig keeps a bounded number of BGP configuration snapshots and uses the last valid one when errors arrive node by node', () => {
  const names = Array.from({ length: 20 }, (_, index) => `m${index}`)
  const all = names.map((name) => buildPeerObject(name, { ...onNodes(name), ...withPeerAddress(1) }))
  const errors = names.map(
    (name): Step => [buildPeerObject(name, { ...onNodes(name), ...withPeerAddress(2), bfdProfile: 'x' })],
  )
  const merged = applySteps([...names.map((name) => buildNodeObject(name)), ...all], ...errors)
  assert.deepEqual(
    summarizeBgp(merged),
    names.toSorted().map((name) => `${name} ${name}@10.0.0.1`),
  )
  assert.ok(merged.lastGood.bgp.partiallyValid.length <= 3)
})
