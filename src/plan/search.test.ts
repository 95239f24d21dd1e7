// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bgpAd, l2Ad, node, peer, ready, service, world } from '../../test/plan/sample-world.ts'
import { rankingOf } from './election.ts'
import { planSearch, type ResetRisk } from './search.ts'
import { NodeSegment } from './segment.ts'

/** Nodes are numbered by their rank in the election, which in these tests is also the order of their addresses. */
type Sketch = Readonly<{
  me: number
  nodes?: number
  owners?: readonly number[]
  drained?: readonly number[]
  /** Nodes with Pods. Setting this selects externalTrafficPolicy Local. */
  pods?: readonly number[]
  /** The subset of `pods` that is terminating. */
  terminating?: readonly number[]
  bare?: readonly number[]
  elsewhere?: readonly number[]
  routed?: true
  /** Whether the owners announced the address for another Service. */
  moved?: true
}>

function planAt({
  me,
  nodes = 30,
  owners = [],
  drained = [],
  pods,
  terminating = [],
  bare = [],
  elsewhere = [],
  routed,
  moved,
}: Sketch): Readonly<{ hops: number[]; returnTo: number | undefined; resetRisk: ResetRisk | undefined }> {
  const names = rankingOf({ candidates: Array.from({ length: nodes }, (_, at) => `n${at}`), ads: [], ip: '10.0.0.1' })
  const named = (numbers: readonly number[]) => numbers.map((at) => names[at] ?? '')
  const ads = routed ? { bgp: [bgpAd(names)], peers: [peer('tor', names)] } : { l2: [l2Ad(names)] }
  const now = world({ nodes: names.map((name) => node(name)), ...ads }, { drained: new Set(named(drained)) })
  const linked = names.flatMap((name, at) => {
    return elsewhere.includes(at)
      ? []
      : { name, address: { family: 'ipv4', bits: BigInt(at) } as const, asksOn: !bare.includes(at) }
  })
  const segment = new NodeSegment(linked, (name) => named(drained).includes(name))
  const answers = !routed && me === (pods ?? [...names.keys()]).find((at) => ![...drained, ...terminating].includes(at))
  const site = {
    world: now,
    node: names[me] ?? '',
    segments: { ipv4: segment, ipv6: segment },
    owners: named(owners),
    announcers: moved && { source: 'default/old Local', current: named(owners), former: [] },
    answers,
  }
  const asked = service({ externalTrafficPolicy: pods ? 'Local' : 'Cluster' })
  const endpoints = (pods ?? [0]).map((at) => ({
    ...ready(names[at] ?? ''),
    ...(terminating.includes(at) && { isTerminating: true as const }),
  }))
  const [search] = planSearch(asked, endpoints, site).searches
  const hops = search?.ask.map(({ name }) => names.indexOf(name)) ?? []
  return { hops, resetRisk: search?.resetRisk, returnTo: search?.returnTo && names.indexOf(search.returnTo.name) }
}

const CASES: readonly (readonly [string, Sketch, readonly number[]])[] = [
  ['forwards from a restarted owner to its successors in the election', { me: 0 }, [1, 1, 2]],
  ['forwards from the successor to the drained former owner', { me: 1, owners: [0], drained: [0] }, [0, 0, 2]],
  ['forwards to the previous owners first', { me: 0, owners: [20, 9] }, [20, 20, 9]],
  ['lets a target continue with its local owner history', { me: 20, owners: [20, 9, 7] }, [0, 9, 7]],
  ['forwards from any other node to the current owner', { me: 25 }, [0, 0, 0]],
  ['forwards from a top-ranked node among 1,000 nodes', { me: 7, nodes: 1000 }, [0, 0, 0]],
  ['does not forward from a lower-ranked node among 1,000 nodes', { me: 8, nodes: 1000 }, []],
  ['forwards only to nodes with Pods under policy Local', { me: 3, pods: [3, 11, 17], owners: [5] }, [11, 11, 17]],
  [
    'forwards first to the owner for the previous Service under policy Local',
    { me: 3, pods: [3, 11, 17], owners: [5], moved: true },
    [5, 5, 11],
  ],
  [
    'skips the owner for the previous Service if it has no forwarding rules',
    { me: 3, pods: [3, 11, 17], owners: [5], moved: true, bare: [5] },
    [11, 11, 17],
  ],
  ['has no targets for a single Pod under policy Local', { me: 3, pods: [3] }, []],
  [
    'keeps the node of a terminating Pod as a target under policy Local',
    { me: 17, pods: [3, 17], terminating: [3], owners: [3] },
    [3, 3, 3],
  ],
  ['uses a node without the forwarding agent as the last hop', { me: 0, owners: [1], bare: [1] }, [2, 2, 1]],
  [
    'uses a node without the forwarding agent as the first hop if there is no other',
    { me: 0, nodes: 2, bare: [1] },
    [1, 1, 1],
  ],
  ['does not forward to a node in another subnet', { me: 0, owners: [1], elsewhere: [1, 2] }, [3, 3, 4]],
  ['forwards in a cycle among four BGP nodes', { me: 3, nodes: 4, routed: true }, [0, 0, 0]],
  [
    'ends the BGP cycle at a node without the forwarding agent',
    { me: 3, nodes: 4, routed: true, bare: [0] },
    [1, 1, 0],
  ],
  [
    'forwards in a cycle among the BGP nodes with Pods under policy Local',
    { me: 9, routed: true, pods: [2, 9, 20] },
    [20, 20, 20],
  ],
  ['forwards to the adjacent nodes among many BGP nodes', { me: 10, routed: true }, [9, 12, 7]],
  [
    'keeps the node of a terminating Pod as a target among many BGP nodes',
    { me: 3, routed: true, pods: [1, 2, 3, 4, 5, 6, 7], terminating: [7] },
    [2, 5, 7],
  ],
  ['uses a drained BGP node as the last hop', { me: 10, routed: true, drained: [9] }, [8, 12, 9]],
]
for (const [name, sketch, expected] of CASES) {
  test(`planConnectionForwarding ${name}`, () => assert.deepEqual(planAt(sketch).hops, expected))
}

/** Follows a packet that no node claims, and returns the node whose kube-proxy gets it. */
function findLastNode(sketch: Sketch): number {
  let me = sketch.me
  for (let hop = 0; hop < 4 && !sketch.bare?.includes(me); hop++) {
    const { hops, returnTo } = planAt({ ...sketch, me })
    const next = hops.length === 0 ? undefined : (hops[hop] ?? returnTo)
    if (next === undefined) break
    me = next
  }
  return me
}

for (const nodes of [1, 2, 3, 4, 5, 6, 30]) {
  test(`planConnectionForwarding returns an unclaimed packet to the ingress node among ${nodes} nodes`, () => {
    const all = Array.from({ length: nodes }, (_, at) => at)
    assert.equal(findLastNode({ me: 0, nodes }), 0)
    assert.equal(findLastNode({ me: 0, nodes, pods: all, owners: all.toReversed() }), 0)
    assert.equal(findLastNode({ me: 0, nodes, pods: [0], owners: all.toReversed(), moved: true }), 0)
    assert.deepEqual(
      all.map((me) => findLastNode({ me, nodes, routed: true })),
      all,
    )
  })
}

const SIX_PODS = { me: 2, nodes: 6, pods: [0, 1, 2, 3, 4, 5], routed: true } as const
const RISKS: readonly Readonly<{ title: string; sketch: Sketch; risk?: ResetRisk }>[] = [
  { title: 'all targets have the forwarding rules', sketch: { me: 0, pods: [0, 1, 2] } },
  {
    title: 'a target has no forwarding rules',
    sketch: { me: 0, pods: [0, 1, 2], bare: [2] },
    risk: 'targetWithoutRules',
  },
  { title: 'six nodes announce over BGP', sketch: SIX_PODS },
  { title: 'one of four nodes is drained', sketch: { ...SIX_PODS, pods: [0, 1, 2, 3], drained: [3] } },
  { title: 'one of six nodes is drained', sketch: { ...SIX_PODS, drained: [4] }, risk: 'tooManyNodes' },
  { title: 'one of six Pods is terminating', sketch: { ...SIX_PODS, terminating: [4] }, risk: 'tooManyNodes' },
]
for (const { title, sketch, risk } of RISKS) {
  test(`planConnectionForwarding reports a reset risk only if an unclaimed packet does not return: ${title}`, () => {
    assert.deepEqual([planAt(sketch).resetRisk, findLastNode(sketch) === sketch.me], [risk, risk === undefined])
  })
}
