// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildClusterState,
  buildL2Advertisement,
  buildLabelSelector,
  buildNode,
  buildPeer,
  buildReadyEndpoint,
  buildService,
  type ClusterStateFields,
  type ClusterStateSpec,
} from '../../test/framework/builders/plan/cluster-state-fixture.ts'
import { FLEET_ROUTE_RANK_ANNOTATION } from '../model/fleet/fleet-annotations.ts'
import type { Endpoint } from '../model/service/endpoint-slice.ts'
import { checkForeignAnnotations } from '../model/service/foreign-address-annotations.ts'
import type { Service } from '../model/service/service.ts'
import { planBgp } from './bgp.ts'
import { planL2 } from './l2.ts'
import { NodeSubnetIndex } from './node-subnet-index.ts'
import {
  checkAnyNodeAnnounces,
  checkServiceHasAdvertisement,
  checkSessionsEstablished,
  getNotAnnouncedReport,
  isNotAnnouncedReporter,
} from './not-announced-reason.ts'

const NODES = [buildNode('a'), buildNode('b')]
const ON_A: readonly Endpoint[] = [buildReadyEndpoint('a')]
const NAMES = ['a', 'b']
const SHARED = { annotations: { 'fleet.metallb.io/address': '10.0.0.1' } }

const REASON_CASES: Readonly<{
  name: string
  spec: ClusterStateSpec
  fields: Partial<Service>
  endpoints: readonly Endpoint[]
  expected: RegExp
}>[] = [
  {
    name: 'reports an address that is in no pool',
    spec: {},
    fields: { ingress: [{ ip: '192.0.2.1' }] },
    endpoints: ON_A,
    expected: /^ipNotAllowed: No single IPAddressPool/,
  },
  {
    name: 'reports a pool without an advertisement',
    spec: { nodes: NODES },
    fields: {},
    endpoints: ON_A,
    expected: /^noMatchingAdvertisement: No L2Advertisement or BGPAdvertisement .* at least one Node\.$/,
  },
  {
    name: 'reports a cluster without Nodes',
    spec: { l2: [buildL2Advertisement(NAMES)] },
    fields: {},
    endpoints: ON_A,
    expected: /^noMatchingAdvertisement: There are no Nodes/,
  },
  {
    name: 'reports that the only advertisement selects other Services',
    spec: { nodes: NODES, l2: [buildL2Advertisement(NAMES, { serviceSelectors: [buildLabelSelector('app', 'x')] })] },
    fields: {},
    endpoints: ON_A,
    expected:
      /^noMatchingAdvertisement: default\/web does not match the serviceSelectors of L2Advertisement \S+ for pool \w+\./,
  },
  {
    name: 'reports the exclude label on the only node with an endpoint under externalTrafficPolicy Local',
    spec: { nodes: [buildNode('a', { excluded: true }), buildNode('b')], l2: [buildL2Advertisement(NAMES)] },
    fields: { externalTrafficPolicy: 'Local' },
    endpoints: ON_A,
    expected: /^nodeLabeledExcludeBalancers: No node with a ready endpoint may announce .*: a carries the label/,
  },
  {
    name: 'reports a Layer 2 Service without endpoints',
    spec: { nodes: NODES, l2: [buildL2Advertisement(NAMES)] },
    fields: {},
    endpoints: [],
    expected: /^noEndpoints: .* no ready endpoint/,
  },
  {
    name: 'reports that all Layer 2 nodes have the exclude label',
    spec: { nodes: [buildNode('a', { excluded: true })], l2: [buildL2Advertisement(['a'])] },
    fields: {},
    endpoints: ON_A,
    expected: /^nodeLabeledExcludeBalancers: No node may announce default\/web: a carries the label \S+-balancers\.$/,
  },
  {
    name: 'returns null if a node announces on Layer 2',
    spec: { nodes: NODES, l2: [buildL2Advertisement(['b'])] },
    fields: {},
    endpoints: ON_A,
    expected: /^$/,
  },
  {
    name: 'returns null if nodes announce over BGP',
    spec: { nodes: NODES, bgp: [buildBgpAdvertisement(NAMES)], peers: [buildPeer('tor', NAMES)] },
    fields: {},
    endpoints: ON_A,
    expected: /^$/,
  },
  {
    name: 'reports a BGP Service without a peer',
    spec: { nodes: NODES, bgp: [buildBgpAdvertisement(NAMES)] },
    fields: {},
    endpoints: ON_A,
    expected: /^noPeer: /,
  },
  {
    name: 'reports a BGP Service without endpoints',
    spec: { nodes: NODES, bgp: [buildBgpAdvertisement(NAMES)], peers: [buildPeer('tor', NAMES)] },
    fields: {},
    endpoints: [],
    expected: /^noEndpoints: /,
  },
  {
    name: 'reports a Service that other clusters serve',
    spec: { nodes: NODES, bgp: [buildBgpAdvertisement(NAMES)], peers: [buildPeer('tor', NAMES)] },
    fields: { annotations: { 'fleet.metallb.io/rank': 'withdrawn' } },
    endpoints: [],
    expected: /^clusterWithdrawn: /,
  },
  {
    name: 'reports a multi-cluster address that is advertised only on Layer 2',
    spec: { nodes: NODES, l2: [buildL2Advertisement(NAMES)] },
    fields: SHARED,
    endpoints: ON_A,
    expected: /^sharedByClusters: /,
  },
  {
    name: 'prefers the BGP reason for a multi-cluster address',
    spec: { nodes: NODES, l2: [buildL2Advertisement(NAMES)], bgp: [buildBgpAdvertisement(NAMES)] },
    fields: SHARED,
    endpoints: ON_A,
    expected: /^noPeer: /,
  },
]
for (const { name, spec, fields, endpoints, expected } of REASON_CASES) {
  test(`when explaining why no node announces a Service, checkAnyNodeAnnounces ${name}`, () => {
    const status = checkAnyNodeAnnounces(buildService(fields), endpoints, buildClusterState(spec))
    assert.match(status ? `${status.reason}: ${status.message}` : '', expected)
    const configStatus = checkServiceHasAdvertisement(buildService(fields), buildClusterState(spec))
    if (configStatus) assert.deepEqual(configStatus, status)
  })
}

const WITH_MEMBERLIST = { networks: new NodeSubnetIndex(new Map()) }
const BGP = { nodes: NODES, bgp: [buildBgpAdvertisement(NAMES)], peers: [buildPeer('tor', NAMES)] }
const ETH9 = { nodes: NODES, l2: [buildL2Advertisement(['a'], { name: 'lan', interfaces: ['eth9'] })] }
const ONLY_A = { ...WITH_MEMBERLIST, speakers: new Set(['a']) }

const REPORT_CASES: Readonly<{
  name: string
  spec: ClusterStateSpec
  stateFields: ClusterStateFields
  fields: Partial<Service>
  expected: RegExp
}>[] = [
  { name: 'reports nothing if a node announces', spec: BGP, stateFields: WITH_MEMBERLIST, fields: {}, expected: /^$/ },
  {
    name: 'leaves a missing advertisement to the leading controller',
    spec: { nodes: NODES },
    stateFields: WITH_MEMBERLIST,
    fields: {},
    expected: /^$/,
  },
  {
    name: 'reports a missing speaker on the only Layer 2 node',
    spec: { nodes: NODES, l2: [buildL2Advertisement(['b'])] },
    stateFields: ONLY_A,
    fields: {},
    expected: /^noSpeakerOnEligibleNodes: No speaker runs on b,/,
  },
  {
    name: 'reports a missing speaker on the only BGP node',
    spec: { ...BGP, bgp: [buildBgpAdvertisement(['b'])] },
    stateFields: ONLY_A,
    fields: {},
    expected: /^noSpeakerOnEligibleNodes: No speaker runs on b,/,
  },
  {
    name: 'reports that no node has the advertised interface',
    spec: ETH9,
    stateFields: { ...WITH_MEMBERLIST, interfaces: new Map([['a', new Set()]]) },
    fields: {},
    expected: /^announceFailed: .* eth9.*\. The interfaces of a are: eth0\.$/,
  },
  {
    name: 'reports a missing interface without a memberlist',
    spec: ETH9,
    stateFields: {},
    fields: {},
    expected: /^announceFailed: .* eth9.*\. The interfaces of a are: eth0\.$/,
  },
  {
    name: 'reports an unreachable owner without a memberlist',
    spec: { nodes: [buildNode('a'), buildNode('b', { isUnreachable: true })], l2: [buildL2Advertisement(['b'])] },
    stateFields: {},
    fields: {},
    expected: /^noSpeakerOnEligibleNodes: No speaker runs on b,/,
  },
]
for (const { name, spec, stateFields, fields, expected } of REPORT_CASES) {
  test(`a speaker's report on why a Service is not announced (getNotAnnouncedReport) ${name}`, () => {
    const reporter = {
      clusterState: buildClusterState(spec, stateFields),
      node: 'a',
      interfaces: new Set(['eth0']),
      arpInterfaces: ['eth0'],
    }
    const service = buildService(fields)
    const status = getNotAnnouncedReport(service, ON_A, reporter)
    assert.match(status ? `${status.reason}: ${status.message}` : '', expected)
    const template = getNotAnnouncedReport({ ...service, placeholders: { key: 'KEY', ip: 'IP' } }, ON_A, reporter)
    const ip = service.ingress[0]?.ip ?? ''
    assert.equal(template?.message, status?.message.replaceAll(service.key, 'KEY').replaceAll(ip, 'IP'))
  })
}

test('one metallb-ts speaker reports why a Service is not announced, or every speaker does if there is no memberlist', () => {
  const nodes = ['a', 'b', 'metallb']
  const listReporters = (upstreamSpeakers: readonly string[], key: string) => {
    const clusterState = buildClusterState(
      {},
      { speakers: new Set(nodes), upstreamSpeakers: new Set(upstreamSpeakers) },
    )
    return nodes.filter((name) => isNotAnnouncedReporter(key, { clusterState, node: name })).join()
  }
  const keys = Array.from({ length: 20 }, (_, at) => `default/web-${at}`)
  assert.deepEqual(new Set(keys.map((key) => listReporters(['metallb'], key))), new Set(NAMES))
  assert.equal(listReporters(nodes, 'default/web'), nodes.join())
})

test('a speaker on an unreachable node is never chosen to report why a Service is not announced, as the leader would ignore it', () => {
  const clusterState = buildClusterState(
    { nodes: [buildNode('a'), buildNode('b', { isUnreachable: true })] },
    { speakers: new Set(NAMES) },
  )
  for (let at = 0; at < 20; at++) assert.ok(isNotAnnouncedReporter(`default/web-${at}`, { clusterState, node: 'a' }))
})

const checkInCluster = (spec: Parameters<typeof buildClusterState>[0], service = buildService()) =>
  checkServiceHasAdvertisement(service, buildClusterState(spec))

test('checkServiceHasAdvertisement returns null only if an advertisement of the pool selects a node', () => {
  assert.equal(checkInCluster({ nodes: NODES })?.reason, 'noMatchingAdvertisement')
  assert.equal(checkInCluster({ nodes: NODES, l2: [buildL2Advertisement([])] })?.reason, 'noMatchingAdvertisement')
  assert.equal(checkInCluster({}, buildService({ ingress: [{ ip: '192.0.2.1' }] }))?.reason, 'ipNotAllowed')

  assert.equal(checkInCluster({ nodes: NODES, l2: [buildL2Advertisement(['a'])] }), null)
  assert.equal(checkInCluster({ nodes: NODES, bgp: [buildBgpAdvertisement(['a'])] }), null)
})

test('checkSessionsEstablished names each BGPPeer with its cause and nodes if all sessions are down', () => {
  const peers = [buildPeer('tor', NAMES), buildPeer('spine', ['b'])]
  const spec = buildClusterState({ nodes: NODES, bgp: [buildBgpAdvertisement(NAMES)], peers })
  const sessionsDown = [
    { node: 'b', peer: 'tor', reason: 'refused' },
    { node: 'a', peer: 'tor', reason: 'refused' },
    { node: 'b', peer: 'spine', reason: '' },
    { node: 'b', peer: 'unused', reason: 'x' },
  ]
  const found = checkSessionsEstablished(buildService(), ON_A, { ...spec, sessionsDown })
  const message =
    'default/web is not advertised to any router. a and b have no session with BGPPeer tor: refused; ' +
    'b has no session with BGPPeer spine.'
  assert.deepEqual(found, { reason: 'noSession', message })
  const others = sessionsDown.filter(({ peer: name }) => name !== 'spine')
  assert.equal(checkSessionsEstablished(buildService(), ON_A, { ...spec, sessionsDown: others }), null)
})

const OPT_IN = { 'metallb.io/announce-without-endpoints': 'true' }
const KUBE_VIP_OPT_IN = { 'kube-vip.io/allow-reconcile-without-endpoints': 'True' }
const OPT_IN_CASES: readonly Readonly<{
  name: string
  fields: Partial<Service>
  announces: boolean
  warnings?: number
}>[] = [
  { name: 'our annotation', fields: { annotations: OPT_IN }, announces: true },
  { name: 'policy Local', fields: { annotations: OPT_IN, externalTrafficPolicy: 'Local' }, announces: false },
  {
    name: 'a GlobalService',
    fields: { annotations: { ...OPT_IN, ...SHARED.annotations, [FLEET_ROUTE_RANK_ANNOTATION]: '0' } },
    announces: false,
  },
  {
    name: "kube-vip's annotation",
    fields: { annotations: KUBE_VIP_OPT_IN, compatibility: ['kube-vip'] },
    announces: true,
  },
  {
    name: "kube-vip's annotation but not its mode",
    fields: { annotations: KUBE_VIP_OPT_IN, compatibility: ['cilium'] },
    announces: false,
    warnings: 1,
  },
  {
    name: "our annotation against kube-vip's",
    fields: {
      annotations: { ...KUBE_VIP_OPT_IN, 'metallb.io/announce-without-endpoints': 'false' },
      compatibility: ['kube-vip'],
    },
    announces: false,
  },
]
for (const { name, fields, announces, warnings = 0 } of OPT_IN_CASES) {
  test(`the planner ${announces ? 'announces' : 'does not announce'} a Service without endpoints that has ${name}`, () => {
    const clusterState = buildClusterState({
      nodes: [buildNode('a')],
      l2: [buildL2Advertisement(NAMES)],
      bgp: [buildBgpAdvertisement(NAMES)],
      peers: [buildPeer('tor', NAMES)],
    })
    const service = buildService(fields)
    assert.equal(planL2(service, [], { clusterState, node: 'a' }).announce, announces)
    assert.equal(planBgp(service, [], { clusterState, node: 'a' }).announce, announces)
    assert.equal(checkAnyNodeAnnounces(service, [], clusterState)?.reason, announces ? undefined : 'noEndpoints')
    assert.equal(checkForeignAnnotations(service).length, warnings)
  })
}
