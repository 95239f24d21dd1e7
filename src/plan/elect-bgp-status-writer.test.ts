// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildClusterState,
  buildNode,
  buildPeer,
  buildReadyEndpoint,
  buildService,
  type ClusterStateFields,
  type ClusterStateSpec,
} from '../../test/framework/builders/plan/cluster-state-fixture.ts'
import type { Endpoint } from '../model/service/endpoint-slice.ts'
import type { Service } from '../model/service/service.ts'
import { parseIp } from '../net/ip.ts'
import { planBgp } from './bgp.ts'
import { findOtherBgpAnnouncer, isBgpStatusReporter } from './elect-bgp-status-writer.ts'

const NAMES = Array.from({ length: 40 }, (_, at) => `n${at}`)
const SERVICES = Array.from({ length: 60 }, (_, at) => buildService({ key: `default/web-${at}` }))
const FEW = NAMES.slice(0, 4)
const THREE = ['n1', 'n2', 'n3']

type Case = Readonly<{
  spec?: ClusterStateSpec
  fields?: ClusterStateFields
  endpoints?: readonly Endpoint[]
  serviceFields?: Partial<Service>
}>

/** Returns the nodes that announce the Service, and those of them that report its status. */
function findAnnouncersAndReporters(
  baseService: Service,
  { spec = {}, fields = {}, endpoints = [buildReadyEndpoint('n1')], serviceFields = {} }: Case,
) {
  const fullSpec = {
    nodes: NAMES.map((name) => buildNode(name)),
    bgp: [buildBgpAdvertisement(NAMES)],
    peers: [buildPeer('tor', NAMES)],
    ...spec,
  }
  const clusterState = buildClusterState(fullSpec, fields)
  const svc = { ...baseService, ...serviceFields }
  const announcing = [...clusterState.speakers].filter(
    (name) => planBgp(svc, endpoints, { clusterState, node: name }).announce,
  )
  return {
    announcing,
    reporting: announcing.filter((name) => isBgpStatusReporter(svc, endpoints, { clusterState, node: name })),
  }
}

const withoutSpeakers = (...gone: readonly string[]) => ({ speakers: new Set(NAMES).difference(new Set(gone)) })
const NODE_ADDRESS = parseIp('192.168.1.10') ?? assert.fail()
const addressed = NAMES.map((name) => buildNode(name, name === 'n3' ? { addresses: [NODE_ADDRESS] } : {}))
const CASES: Readonly<{ name: string; testCase: Case }>[] = [
  { name: 'all nodes announce', testCase: {} },
  { name: 'few nodes have a peer', testCase: { spec: { peers: [buildPeer('tor', FEW)] } } },
  { name: 'few nodes have an advertisement', testCase: { spec: { bgp: [buildBgpAdvertisement(FEW)] } } },
  {
    name: 'few nodes have an endpoint under policy Local',
    testCase: { serviceFields: { externalTrafficPolicy: 'Local' }, endpoints: FEW.map(buildReadyEndpoint) },
  },
  { name: 'few nodes have a speaker', testCase: { fields: { speakers: new Set(FEW) } } },
  {
    name: 'most nodes are excluded',
    testCase: { spec: { nodes: NAMES.map((name) => buildNode(name, { excluded: !FEW.includes(name) })) } },
  },
]
for (const { name, testCase } of CASES) {
  test(`one announcing node per Service is picked to report its BGP status, and the Services are spread over the nodes, when ${name}`, () => {
    const results = SERVICES.map((baseService) => findAnnouncersAndReporters(baseService, testCase))
    assert.ok(results.every(({ reporting }) => reporting.length === 1))
    const reporters = new Set(results.flatMap(({ reporting }) => reporting))
    assert.ok(reporters.size >= Math.min(4, results[0]?.announcing.length ?? 0))
  })
}

test("the only node that has the BGPPeer's sourceAddress is chosen to report a Service's BGP status", () => {
  const spec = { nodes: addressed, peers: [buildPeer('tor', NAMES, { sourceAddress: NODE_ADDRESS })] }
  for (const baseService of SERVICES) {
    assert.ok(findAnnouncersAndReporters(baseService, { spec }).reporting.includes('n3'))
  }
})

test('when a node leaves, only the Services whose BGP status it reported get a new reporting node', () => {
  for (const baseService of SERVICES) {
    const [before] = findAnnouncersAndReporters(baseService, {}).reporting
    const [after] = findAnnouncersAndReporters(baseService, { fields: withoutSpeakers('n7') }).reporting
    assert.ok(after !== undefined && after !== 'n7' && (before === 'n7' || before === after))
  }
})

/** Case name, the cluster as n1 sees it, and the other node that definitely announces default/web. */
const OTHER_ANNOUNCER_CASES: Readonly<{
  name: string
  spec: ClusterStateSpec
  fields: ClusterStateFields
  expected: string | null
}>[] = [
  {
    name: 'returns a node that has a BGP session',
    spec: {},
    fields: { noBgpSession: new Set(['n1']) },
    expected: 'n2',
  },
  {
    name: 'skips a node without a BGP session',
    spec: {},
    fields: { noBgpSession: new Set(['n1', 'n2']) },
    expected: 'n3',
  },
  {
    name: 'returns null if no node has a BGP session',
    spec: {},
    fields: { noBgpSession: new Set(['n1', 'n2', 'n3']) },
    expected: null,
  },
  {
    name: "ignores MetalLB's speakers, whose session state is unknown",
    spec: {},
    fields: { noBgpSession: new Set(['n1']), upstreamSpeakers: new Set(['n2', 'n3']) },
    expected: null,
  },
  {
    name: 'skips a drained node',
    spec: {},
    fields: { noBgpSession: new Set(['n1']), drained: new Set(['n2']) },
    expected: 'n3',
  },
  {
    name: 'skips a node that does not announce the Service',
    spec: { bgp: [buildBgpAdvertisement(['n1', 'n3'])] },
    fields: { noBgpSession: new Set(['n1']) },
    expected: 'n3',
  },
  {
    name: 'skips a node whose only session may be with another peer',
    spec: {
      bgp: [buildBgpAdvertisement(THREE, { peers: new Set(['tor']) })],
      peers: [buildPeer('tor', THREE), buildPeer('spine', ['n1', 'n2'])],
    },
    fields: { noBgpSession: new Set(['n1']) },
    expected: 'n3',
  },
  { name: 'returns null without a memberlist', spec: {}, fields: { upstreamSpeakers: new Set(THREE) }, expected: null },
]
for (const { name, spec, fields, expected } of OTHER_ANNOUNCER_CASES) {
  test(`when looking for another node that announces a Service over BGP, findOtherBgpAnnouncer ${name}`, () => {
    const fullSpec = {
      nodes: THREE.map((each) => buildNode(each)),
      bgp: [buildBgpAdvertisement(THREE)],
      peers: [buildPeer('tor', THREE)],
      ...spec,
    }
    const context = { clusterState: buildClusterState(fullSpec, fields), node: 'n1' }
    assert.equal(findOtherBgpAnnouncer(buildService(), [buildReadyEndpoint('n1')], context), expected)
  })
}
