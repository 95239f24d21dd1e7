// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildClusterState,
  buildL2Advertisement,
  buildNode,
  buildPeer,
  buildReadyEndpoint,
  buildService,
} from '../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { traceSearch } from '../../../test/framework/builders/plan/trace-search.ts'
import { rankL2Candidates } from '../../plan/l2-election.ts'
import { OnLinkNodeSet } from '../../plan/on-link-nodes.ts'
import { type Bucket, type ConnectionResetRisk, type ForwardingPlan, planConnectionForwarding } from './plan.ts'

/** Nodes are numbered by their rank in the election, which in these tests is also the order of their addresses. */
type ForwardingCase = Readonly<{
  self: number
  nodes?: number
  owners?: readonly number[]
  drained?: readonly number[]
  /** Nodes with Pods. Setting this selects externalTrafficPolicy Local. */
  pods?: readonly number[]
  /** The subset of `pods` that is terminating. */
  terminating?: readonly number[]
  withoutRules?: readonly number[]
  offSegment?: readonly number[]
  /** Control-plane nodes with the exclude label. */
  labelled?: readonly number[]
  /** Workers with the exclude label. */
  excluded?: readonly number[]
  /** Nodes that no advertisement selects. */
  deselected?: readonly number[]
  silent?: readonly number[]
  routed?: true | 'andLayer2'
  /** An earlier state, which the speaker has planned too. */
  before?: ForwardingCase
  /** Whether the owners announced the address for another Service. */
  moved?: true
}>

function planCase({
  self,
  nodes = 30,
  owners = [],
  drained = [],
  pods,
  terminating = [],
  withoutRules = [],
  offSegment = [],
  labelled = [],
  excluded = [],
  deselected = [],
  silent = [],
  before,
  routed,
  moved,
}: ForwardingCase): Readonly<{
  /** The first, the next and the owner. */
  hops: (number | null)[]
  bucket: Bucket
  names: readonly string[]
  announcers: ForwardingPlan['announcers']
  resetRisk: ConnectionResetRisk | undefined
}> {
  const names = rankL2Candidates({
    candidates: Array.from({ length: nodes }, (_, at) => `n${at}`),
    ads: [],
    ip: '10.0.0.1',
  })
  const toNames = (numbers: readonly number[]) => numbers.map((at) => names[at] ?? '')
  const selected = names.filter((_, at) => !deselected.includes(at))
  const ads = {
    ...(routed && { bgp: [buildBgpAdvertisement(selected)], peers: [buildPeer('tor', names)] }),
    ...(routed !== true && { l2: [buildL2Advertisement(selected)] }),
  }
  const labels = { 'node-role.kubernetes.io/control-plane': '' }
  const describeNode = (at: number) =>
    labelled.includes(at) ? { labels, excluded: true } : { excluded: excluded.includes(at) }
  const clusterState = buildClusterState(
    { nodes: names.map((name, at) => buildNode(name, describeNode(at))), ...ads },
    { drained: new Set(toNames(drained)), ignoreExcludeLabel: null },
  )
  const linked = names.flatMap((name, at) => {
    return offSegment.includes(at)
      ? []
      : {
          name,
          address: { family: 'ipv4', bits: BigInt(at) } as const,
          canForward: !withoutRules.includes(at),
          isSilent: silent.includes(at),
        }
  })
  const segment = new OnLinkNodeSet(linked, (name) => toNames(drained).includes(name))
  const isL2Owner =
    !routed && self === (pods ?? [...names.keys()]).find((at) => ![...drained, ...terminating].includes(at))
  const context = {
    clusterState,
    node: names[self] ?? '',
    segments: { ipv4: segment, ipv6: segment },
    owners: toNames(owners),
    announcers: before
      ? planCase(before).announcers
      : moved && { source: 'default/old Local', current: toNames(owners), former: [] },
    isL2Owner,
  }
  const svc = buildService({ externalTrafficPolicy: pods ? 'Local' : 'Cluster' })
  const endpoints = (pods ?? [0]).map((at) => ({
    ...buildReadyEndpoint(names[at] ?? ''),
    ...(terminating.includes(at) && { isTerminating: true as const }),
  }))
  const { forwardings, announcers } = planConnectionForwarding(svc, endpoints, context)
  const [forwarding] = forwardings
  const bucket: Bucket = forwarding ?? {}
  const hops = [bucket.first, bucket.next, bucket.owner].map((node) => (node ? names.indexOf(node.name) : null))
  return { hops, bucket, names, announcers, resetRisk: forwarding?.resetRisk }
}

const CASES: readonly Readonly<{ name: string; spec: ForwardingCase; expected: readonly (number | null)[] }>[] = [
  {
    name: 'forwards from a restarted owner to its successors in the election',
    spec: { self: 0 },
    expected: [1, 1, null],
  },
  {
    name: 'forwards from the successor to the drained former owner',
    spec: { self: 1, owners: [0], drained: [0] },
    expected: [0, 2, null],
  },
  {
    name: 'skips a control-plane node with the exclude label',
    spec: { self: 0, labelled: [1] },
    expected: [2, 2, null],
  },
  {
    name: 'forwards between control-plane nodes with the exclude label',
    spec: { self: 0, nodes: 3, labelled: [0, 1, 2] },
    expected: [1, 1, null],
  },
  { name: 'forwards to the previous owners first', spec: { self: 0, owners: [20, 9] }, expected: [20, 1, null] },
  {
    name: 'lets a target continue with its local owner history',
    spec: { self: 9, owners: [20, 9, 7] },
    expected: [0, 20, 0],
  },
  { name: 'forwards from any other node to the current owner', spec: { self: 25 }, expected: [0, 0, 0] },
  { name: 'forwards from a top-ranked node among 1,000 nodes', spec: { self: 7, nodes: 1000 }, expected: [0, 0, 0] },
  {
    name: 'does not forward from a lower-ranked node among 1,000 nodes',
    spec: { self: 8, nodes: 1000 },
    expected: [null, null, null],
  },
  {
    name: 'forwards only to nodes with Pods under policy Local',
    spec: { self: 3, pods: [3, 11, 17], owners: [5] },
    expected: [11, 11, null],
  },
  {
    name: 'forwards first to the owner for the previous Service under policy Local',
    spec: { self: 3, pods: [3, 11, 17], owners: [5], moved: true },
    expected: [5, 5, null],
  },
  {
    name: 'skips the owner for the previous Service if it has no forwarding rules',
    spec: { self: 3, pods: [3, 11, 17], owners: [5], moved: true, withoutRules: [5] },
    expected: [11, 11, null],
  },
  {
    name: 'has no targets for a single Pod under policy Local',
    spec: { self: 3, pods: [3] },
    expected: [null, null, null],
  },
  {
    name: 'keeps the node of a terminating Pod as a target under policy Local',
    spec: { self: 17, pods: [3, 17], terminating: [3], owners: [3] },
    expected: [3, 3, null],
  },
  {
    name: 'uses a node without the nftables agent as the last hop',
    spec: { self: 0, owners: [1], withoutRules: [1] },
    expected: [2, 2, 1],
  },
  {
    name: 'uses a node without the nftables agent as the only hop if there is no other',
    spec: { self: 0, nodes: 2, withoutRules: [1] },
    expected: [null, null, 1],
  },
  {
    name: 'does not forward to a node in another subnet',
    spec: { self: 0, owners: [1], offSegment: [1, 2] },
    expected: [3, 3, null],
  },
  { name: 'forwards in a cycle among four BGP nodes', spec: { self: 3, nodes: 4, routed: true }, expected: [2, 0, 1] },
  {
    name: 'ends the BGP cycle at a node without the nftables agent',
    spec: { self: 3, nodes: 4, routed: true, withoutRules: [0] },
    expected: [2, 1, 0],
  },
  {
    name: 'forwards in a cycle among the BGP nodes with Pods under policy Local',
    spec: { self: 9, routed: true, pods: [2, 9, 20] },
    expected: [2, 20, null],
  },
  {
    name: 'forwards to the adjacent nodes among many BGP nodes',
    spec: { self: 10, routed: true },
    expected: [7, 11, 6],
  },
  {
    name: 'keeps the node of a terminating Pod as a target among many BGP nodes',
    spec: { self: 3, routed: true, pods: [1, 2, 3, 4, 5, 6, 7, 8, 9], terminating: [7] },
    expected: [9, 4, 7],
  },
  {
    name: 'uses a drained BGP node as the last hop',
    spec: { self: 10, routed: true, drained: [9] },
    expected: [7, 11, 9],
  },
]
for (const { name, spec, expected } of CASES) {
  test(`the plan for forwarding established connections between nodes ${name}`, () =>
    assert.deepEqual(planCase(spec).hops, expected))
}

/** Follows a packet that no node claims, and returns the nodes that it visits. */
function trace(spec: ForwardingCase): number[] {
  const { names } = planCase(spec)
  const getBucket = (name: string) => {
    const self = names.indexOf(name)
    return spec.withoutRules?.includes(self) || spec.silent?.includes(self) ? {} : planCase({ ...spec, self }).bucket
  }
  return traceSearch(names[spec.self] ?? '', getBucket).map((name) => names.indexOf(name))
}

const findLastNode = (spec: ForwardingCase) => trace(spec).at(-1)

for (const nodes of [2, 3, 6, 8]) {
  test(`connection forwarding visits all of ${nodes} nodes, on Layer 2 and with BGP`, () => {
    for (const spec of [
      { self: 0, nodes },
      { self: 1, nodes, routed: true },
    ] as const) {
      assert.equal(new Set(trace(spec)).size, nodes)
    }
  })
}

for (const nodes of [1, 2, 3, 4, 5, 6, 8, 9, 30]) {
  test(`connection forwarding among ${nodes} nodes returns a packet to its ingress node if no node has the connection`, () => {
    const all = Array.from({ length: nodes }, (_, at) => at)
    assert.equal(findLastNode({ self: 0, nodes }), 0)
    assert.equal(findLastNode({ self: 0, nodes, pods: all, owners: all.toReversed() }), 0)
    assert.equal(findLastNode({ self: 0, nodes, pods: [0], owners: all.toReversed(), moved: true }), 0)
    assert.deepEqual(
      all.map((self) => findLastNode({ self, nodes, routed: true })),
      all,
    )
  })
}

const FOUR_NODES = { self: 0, nodes: 4, routed: true } as const
const THREE_PODS = { self: 0, pods: [0, 1, 2], routed: true } as const
const EIGHT_WORKERS = { self: 3, nodes: 11, labelled: [0, 1, 2], routed: true } as const
const SEARCHES: readonly Readonly<{ name: string; spec: ForwardingCase; visited: readonly number[] }>[] = [
  { name: 'skips a silent node', spec: { ...FOUR_NODES, silent: [1] }, visited: [0, 2, 3] },
  {
    name: 'visits a silent node after all others if the address is also on Layer 2',
    spec: { ...FOUR_NODES, silent: [1], routed: 'andLayer2' },
    visited: [0, 1, 2, 3],
  },
  {
    name: 'keeps a node that gets the exclude label',
    spec: { ...THREE_PODS, excluded: [1], before: THREE_PODS },
    visited: [0, 1, 2],
  },
  {
    name: 'keeps the last of eight workers when it gets the exclude label',
    spec: { ...EIGHT_WORKERS, excluded: [10], before: EIGHT_WORKERS },
    visited: [3, 4, 5, 6, 7, 8, 9, 10],
  },
  {
    name: 'of a restarted speaker visits an excluded node of a small cluster',
    spec: { ...FOUR_NODES, excluded: [1] },
    visited: [0, 1, 2, 3],
  },
  {
    name: 'keeps a node that is deselected',
    spec: { ...FOUR_NODES, deselected: [1], before: FOUR_NODES },
    visited: [0, 1, 2, 3],
  },
  {
    name: 'drops a node whose Pod is gone',
    spec: { ...THREE_PODS, pods: [0, 2], before: THREE_PODS },
    visited: [0, 2],
  },
]
for (const { name, spec, visited } of SEARCHES) {
  test(`a BGP search ${name}`, () => assert.deepEqual(new Set(trace(spec)), new Set(visited)))
}

const NINE_PODS = { self: 2, nodes: 9, pods: [0, 1, 2, 3, 4, 5, 6, 7, 8], routed: true } as const
const RISKS: readonly Readonly<{ title: string; spec: ForwardingCase; risk?: ConnectionResetRisk }>[] = [
  { title: 'all targets have the forwarding rules', spec: { self: 0, pods: [0, 1, 2] } },
  {
    title: 'a target has no forwarding rules',
    spec: { self: 0, pods: [0, 1, 2], withoutRules: [2] },
    risk: 'targetWithoutRules',
  },
  { title: 'nine nodes announce over BGP', spec: NINE_PODS },
  { title: 'one of four nodes is drained', spec: { ...NINE_PODS, pods: [0, 1, 2, 3], drained: [3] } },
  { title: 'one of nine nodes is drained', spec: { ...NINE_PODS, drained: [4] }, risk: 'tooManyNodes' },
  { title: 'one of nine Pods is terminating', spec: { ...NINE_PODS, terminating: [4] }, risk: 'tooManyNodes' },
]
for (const { title, spec, risk } of RISKS) {
  test(`connection forwarding reports a risk of resets only if a packet that no node recognizes does not return to its ingress node: ${title}`, () => {
    assert.deepEqual([planCase(spec).resetRisk, findLastNode(spec) === spec.self], [risk, risk === undefined])
  })
}
