// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mustParseIp } from '../../../test/framework/builders/must-parse-ip.ts'
import {
  buildBgpAdvertisement,
  buildClusterState,
  buildL2Advertisement,
  buildNode,
  buildPeer,
  buildPool,
  buildReadyEndpoint,
  buildService,
  type ClusterStateFields,
} from '../../../test/framework/builders/plan/cluster-state-fixture.ts'
import type { Endpoint } from '../../model/service/endpoint-slice.ts'
import { parseCidr } from '../../net/prefix.ts'
import { NodeSubnetIndex } from '../../plan/node-subnet-index.ts'
import {
  assignDataPathProbes,
  assignSuccessorProbes,
  classifyLocalPods,
  isAllowedSource,
  type SuccessionCause,
  selectDataPathPorts,
} from './plan.ts'

const NODES = ['a', 'b', 'c']
const [NODE_NETWORK, POOL_NETWORK] = ['192.168.1.0/24', '10.0.0.0/24']
const BOTH = [NODE_NETWORK, POOL_NETWORK]

function buildNetworks(byNode: Readonly<Record<string, readonly string[]>>): NodeSubnetIndex {
  const parse = (node: string) => (byNode[node] ?? [NODE_NETWORK]).flatMap((text) => parseCidr(text) ?? [])
  return new NodeSubnetIndex(new Map(NODES.map((node) => [node, parse(node)])))
}

type AssignmentCase = Readonly<{
  name: string
  /** The nodes that the advertisement of each kind selects. */
  l2?: readonly string[]
  bgp?: readonly string[]
  state?: ClusterStateFields
  service?: Parameters<typeof buildService>[0]
  /** Each entry is "prober > announcing node, protocol, next hop". */
  expected: readonly string[]
}>

const ASSIGNMENT_CASES: readonly AssignmentCase[] = [
  {
    name: 'the next speaker in the network of a Layer 2 address probes its owner',
    l2: ['a'],
    state: { networks: buildNetworks({ a: BOTH, c: BOTH }) },
    expected: ['c > a layer2 10.0.0.1'],
  },
  {
    name: 'the owner reports that no other node is in the network of a Layer 2 address',
    l2: ['a'],
    state: { networks: buildNetworks({ a: BOTH }) },
    expected: ['a > a layer2 null'],
  },
  {
    name: 'a Layer 2 address outside all networks is probed in the network of the Node',
    l2: ['c'],
    expected: ['a > c layer2 192.168.1.3'],
  },
  {
    name: 'each node that announces a route is probed once',
    bgp: NODES,
    expected: ['a > c bgp 192.168.1.3', 'b > a bgp 192.168.1.1', 'c > b bgp 192.168.1.2'],
  },
  {
    name: 'a node that announces with both protocols is probed once',
    l2: ['a'],
    bgp: ['a'],
    expected: ['b > a layer2 192.168.1.1'],
  },
  {
    name: 'with policy Local only the node with an endpoint is probed',
    bgp: NODES,
    service: { externalTrafficPolicy: 'Local' },
    expected: ['c > b bgp 192.168.1.2'],
  },
  {
    name: 'a node without a BGP session is not probed',
    bgp: ['a', 'b'],
    state: { noBgpSession: new Set(['a']) },
    expected: ['c > b bgp 192.168.1.2'],
  },
  {
    name: 'an address whose family no BGP session carries is not probed',
    bgp: ['a'],
    service: { ips: ['10.0.0.1', '2001:db8::1'] },
    expected: ['b > a bgp 192.168.1.1'],
  },
  {
    name: 'a speaker that cannot send probes is skipped as a prober, but is probed itself',
    bgp: ['a', 'b'],
    state: { l2Disabled: new Set(['b']) },
    expected: ['c > a bgp 192.168.1.1', 'c > b bgp 192.168.1.2'],
  },
  {
    name: 'a dead speaker is neither probed nor a prober',
    bgp: ['a', 'b'],
    state: { speakers: new Set(['a', 'c']) },
    expected: ['c > a bgp 192.168.1.1'],
  },
  {
    name: 'a node that has a link of its own reports that no node can probe it',
    bgp: ['a', 'b'],
    state: { networks: buildNetworks({ a: ['192.168.1.0/31'], b: ['192.168.1.2/31'], c: ['192.168.1.2/31'] }) },
    expected: ['a > a bgp null', 'c > b bgp 192.168.1.2'],
  },
]

function listAssignments({ l2, bgp, state, service }: Omit<AssignmentCase, 'name' | 'expected'>, hasMemberlist = true) {
  const spec = {
    nodes: NODES.map((name, at) => buildNode(name, { addresses: [mustParseIp(`192.168.1.${at + 1}`)] })),
    l2: l2 ? [buildL2Advertisement(l2)] : [],
    bgp: bgp ? [buildBgpAdvertisement(bgp)] : [],
    peers: [buildPeer('tor', NODES)],
  }
  const clusterState = buildClusterState(spec, { ...(hasMemberlist && { networks: buildNetworks({}) }), ...state })
  return NODES.flatMap((prober) =>
    assignDataPathProbes(buildService(service), [buildReadyEndpoint('b')], { clusterState, node: prober }).map(
      ({ node, protocol, nextHop }) => `${prober} > ${node} ${protocol} ${nextHop}`,
    ),
  ).toSorted()
}

for (const { name, expected, ...input } of ASSIGNMENT_CASES) {
  test(`assignDataPathProbes: ${name}`, () => assert.deepEqual(listAssignments(input), expected))
}

test('assignDataPathProbes lets each node report its own announcements if there is no memberlist', () => {
  assert.deepEqual(listAssignments({ l2: ['a'], bgp: ['b'] }, false), ['a > a layer2 null', 'b > b bgp null'])
})

const TERMINATING: Endpoint = { ...buildReadyEndpoint('a'), isTerminating: true }
const PORT_CASES: readonly Readonly<{
  name: string
  service?: Parameters<typeof buildService>[0]
  endpoints?: readonly Endpoint[]
  nextHop?: null
  expected: ReturnType<typeof selectDataPathPorts>
}>[] = [
  {
    name: 'the first four TCP ports',
    service: { ports: [1, 2, 3, 4, 5, 6].map((port) => ({ port, protocol: port === 2 ? 'UDP' : 'TCP' })) },
    expected: [1, 3, 4, 5],
  },
  { name: 'a Service without a TCP port', service: { ports: [{ protocol: 'SCTP', port: 9 }] }, expected: 'noTcpPort' },
  { name: 'an opt-out', service: { annotations: { 'metallb.io/data-path-probes': 'false' } }, expected: 'turnedOff' },
  { name: 'an explicit opt-in', service: { annotations: { 'metallb.io/data-path-probes': 'true' } }, expected: [80] },
  { name: 'only terminating endpoints', endpoints: [TERMINATING], expected: 'noReadyEndpoints' },
  {
    name: 'policy Local with a ready endpoint only on another node',
    service: { externalTrafficPolicy: 'Local' },
    endpoints: [TERMINATING, buildReadyEndpoint('b')],
    expected: 'noReadyEndpoints',
  },
  { name: 'no node that can probe', nextHop: null, expected: 'noPeerOnLink' },
]
for (const { name, service, endpoints = [buildReadyEndpoint('b')], nextHop = '10.0.0.1', expected } of PORT_CASES) {
  test(`selectDataPathPorts returns ${String(expected)} for ${name}`, () =>
    assert.deepEqual(selectDataPathPorts(buildService(service), endpoints, { node: 'a', nextHop }), expected))
}

for (const { name, service = {}, pods, expected } of [
  { name: 'Pods on other nodes', pods: ['b', 'c'], expected: undefined },
  { name: 'Pods here and elsewhere', pods: ['a', 'b'], expected: 'some' },
  { name: 'only Pods here', pods: ['a', 'a'], expected: 'all' },
  { name: 'session affinity', service: { hasAffinity: true }, pods: ['a', 'b'], expected: 'sticky' },
  { name: 'the policy Local', service: { externalTrafficPolicy: 'Local' }, pods: ['a', 'b'], expected: undefined },
] as const) {
  test(`classifyLocalPods returns ${expected} for ${name}`, () =>
    assert.equal(classifyLocalPods({ ...buildService({}), ...service }, pods.map(buildReadyEndpoint), 'a'), expected))
}

const SOURCE_CASES = [
  { name: 'no ranges', ranges: [], expected: true },
  { name: 'a padded range that contains it', ranges: ['10.0.0.0/8', ' 192.168.1.0/24 '], expected: true },
  { name: 'other ranges', ranges: ['10.0.0.0/8'], expected: false },
  { name: 'only ranges of the other family', ranges: ['fd00::/8'], expected: true },
  { name: 'only a malformed range', ranges: ['lan'], expected: false },
]
for (const { name, ranges, expected } of SOURCE_CASES) {
  test(`isAllowedSource ${expected ? 'admits' : 'rejects'} a client with ${name}`, () =>
    assert.equal(isAllowedSource({ sourceRanges: ranges }, mustParseIp('192.168.1.2')), expected))
}

/** `a` owns the address, and `b` ranks second. `expected` has the successor, its next hop and the address to resolve. */
const SUCCESSOR_CASES: readonly Readonly<
  Pick<AssignmentCase, 'name' | 'state' | 'service' | 'expected'> & {
    cause?: SuccessionCause
    pods?: readonly string[]
  }
>[] = [
  {
    name: 'in the network of the Node, if the owner has no address in that of the pool',
    expected: ['b 192.168.1.2 192.168.1.2'],
  },
  {
    name: 'in the network of the pool, by the address of its Node',
    state: { networks: buildNetworks({ a: BOTH, b: BOTH }) },
    expected: ['b 10.0.0.1 192.168.1.2'],
  },
  {
    name: 'that has a Pod, with policy Local',
    service: { externalTrafficPolicy: 'Local' },
    pods: ['a', 'c'],
    expected: ['c 192.168.1.3 192.168.1.3'],
  },
  {
    name: 'only if another node has a Pod, with policy Local',
    service: { externalTrafficPolicy: 'Local' },
    expected: [],
  },
  { name: 'that is not drained', state: { drained: new Set(['b']) }, expected: ['c 192.168.1.3 192.168.1.3'] },
  { name: 'only if a drain moves the address', cause: 'drain', state: { drained: new Set(['b', 'c']) }, expected: [] },
  {
    name: 'that runs MetalLB, after a failure',
    state: { upstreamSpeakers: new Set(['b']) },
    expected: ['b 192.168.1.2 192.168.1.2'],
  },
  {
    name: 'that does not run MetalLB, for a drain',
    cause: 'drain',
    state: { upstreamSpeakers: new Set(['b']) },
    expected: ['c 192.168.1.3 192.168.1.3'],
  },
]
for (const { name, state, service, cause = 'failure', pods = ['a'], expected } of SUCCESSOR_CASES) {
  test(`assignSuccessorProbes selects a successor ${name}`, () => {
    const nodes = NODES.map((node, at) => buildNode(node, { addresses: [mustParseIp(`192.168.1.${at + 1}`)] }))
    const l2 = [buildL2Advertisement(NODES, { scores: new Map(NODES.map((node, at) => [node, 3 - at])) })]
    const clusterState = buildClusterState({ nodes, l2 }, { networks: buildNetworks({}), ...state })
    const endpoints = pods.map((node) => buildReadyEndpoint(node))
    const paths = assignSuccessorProbes(buildService(service), endpoints, { clusterState, node: 'a', cause })
    assert.deepEqual(
      paths.map(({ node, nextHop, nodeAddress }) => `${node} ${nextHop} ${nodeAddress}`),
      expected,
    )
  })
}

test('the probes of a balanced Service cover its owner, its targets and its successor, and are marked as balanced', () => {
  const spec = {
    nodes: NODES.map((name, at) => buildNode(name, { addresses: [mustParseIp(`192.168.1.${at + 1}`)] })),
    pools: [{ ...buildPool('a', POOL_NETWORK), loadBalancing: 'DirectServerReturn' as const }],
    l2: [buildL2Advertisement(NODES, { scores: new Map([['a', 1]]) })],
  }
  const clusterState = buildClusterState(spec, { networks: buildNetworks({ a: BOTH, b: BOTH, c: BOTH }) })
  const service = buildService({ externalTrafficPolicy: 'Local' })
  const endpoints = NODES.map((node) => buildReadyEndpoint(node))

  const path = { address: '10.0.0.1', protocol: 'layer2', nextHop: '10.0.0.1', isBalanced: true }
  assert.deepEqual(
    NODES.flatMap((node) =>
      assignDataPathProbes(service, endpoints, { clusterState, node, isTarget: (probed) => probed.node !== 'c' }),
    ),
    [
      { ...path, node: 'a' },
      { ...path, node: 'b', nodeAddress: '192.168.1.2' },
    ],
  )

  assert.equal(
    assignSuccessorProbes(service, endpoints, { clusterState, node: 'a', cause: 'drain' })[0]?.isBalanced,
    true,
  )
})
