// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildClusterState,
  buildL2Advertisement,
  buildLabelSelector,
  buildNode,
  buildPool,
  buildReadyEndpoint,
  buildService,
  type ClusterStateFields,
  type ClusterStateSpec,
} from '../../test/framework/builders/plan/cluster-state-fixture.ts'
import type { Endpoint } from '../model/service/endpoint-slice.ts'
import type { Service } from '../model/service/service.ts'
import { parseCidr } from '../net/prefix.ts'
import type { HealthCheckKey } from './health-check.ts'
import { planL2, runL2Election } from './l2.ts'
import { NodeSubnetIndex } from './node-subnet-index.ts'
import type { SkipReason } from './skip-reason.ts'

// The hash of 10.0.0.1 ranks node-b first, then node-a, then node-c.
const NODES = ['node-a', 'node-b', 'node-c']
const nodes = NODES.map((name) => buildNode(name))
const everywhere = buildL2Advertisement(NODES)

type Case = {
  service?: Service
  endpoints?: readonly Endpoint[]
  spec?: ClusterStateSpec
  fields?: ClusterStateFields
  /** The node to plan for; node-b by default. */
  node?: string
}
const buildCaseState = ({ spec = {}, fields = {} }: Case) =>
  buildClusterState({ nodes, l2: [everywhere], ...spec }, fields)
const getEndpoints = ({ endpoints = [buildReadyEndpoint('node-c')] }: Case) => endpoints
const planCase = (testCase: Case) =>
  planL2(testCase.service ?? buildService(), getEndpoints(testCase), {
    clusterState: buildCaseState(testCase),
    node: testCase.node ?? 'node-b',
  })
const electOwner = (testCase: Case) =>
  runL2Election(testCase.service ?? buildService(), getEndpoints(testCase), buildCaseState(testCase)).owner

const selective = buildL2Advertisement(NODES, {
  name: 'selective',
  serviceSelectors: [buildLabelSelector('app', 'web')],
})
const web = { labels: { app: 'web' } }
const local = { externalTrafficPolicy: 'Local' } as const
const cannotServe: Endpoint = { nodeName: 'node-b', canServe: false, addresses: 1 }
const withDrained = (...names: string[]) => ({ drained: new Set(names) })
/** No node has eth1. */
const withoutEth1 = { interfaces: new Map(NODES.map((name) => [name, new Set(['eth0'])])) }
const onEth1 = buildL2Advertisement(NODES, { interfaces: ['eth1', 'eth2'] })
const withoutCarrier = (...names: string[]) => ({
  noCarrier: new Map(names.map((name) => [name, new Set(['eth1', 'eth2'])])),
})
const withNetworks = (testCase: Readonly<Record<string, string>>) => {
  const all = Object.entries(testCase).map(
    ([name, texts]) => [name, texts.split(' ').flatMap((text) => parseCidr(text) ?? [])] as const,
  )
  return { networks: new NodeSubnetIndex(new Map(all)) }
}
const ONLY_C = withNetworks({ 'node-a': '', 'node-b': '10.0.1.0/24 ::/0', 'node-c': '10.0.0.0/24' })

const SKIP_CASES: Readonly<{ name: string; testCase: Case; reason: SkipReason; message: RegExp }>[] = [
  {
    name: 'that is not of type LoadBalancer',
    testCase: { service: buildService({ type: 'ClusterIP' }) },
    reason: 'notLoadBalancer',
    message: /ClusterIP/,
  },
  {
    name: 'that has no address yet',
    testCase: { service: buildService({ ips: [] }) },
    reason: 'noIPAllocated',
    message: /no address/,
  },
  {
    name: 'with a malformed ingress IP',
    testCase: { service: buildService({ ips: ['10.0.0.1', '10.0.0'] }) },
    reason: 'invalidIP',
    message: /"10\.0\.0"/,
  },
  {
    name: 'whose ingress entry has only a hostname',
    testCase: { service: buildService({ ips: [''] }) },
    reason: 'invalidIP',
    message: /entry without ip/,
  },
  {
    name: 'whose address is in no pool',
    testCase: { service: buildService({ ips: ['192.0.2.1'] }) },
    reason: 'ipNotAllowed',
    message: /192\.0\.2\.1/,
  },
  {
    name: 'whose addresses are in two pools',
    testCase: {
      service: buildService({ ips: ['10.0.0.1', '2001:db8::1'] }),
      spec: { pools: [buildPool('four', '10.0.0.0/24'), buildPool('six', '2001:db8::/64')] },
    },
    reason: 'ipNotAllowed',
    message: /10\.0\.0\.1 and 2001:db8::1/,
  },
  {
    name: 'if one of its two addresses is in no pool',
    testCase: { service: buildService({ ips: ['10.0.0.1', '192.0.2.1'] }) },
    reason: 'ipNotAllowed',
    message: /192/,
  },
  { name: 'without endpoints', testCase: { endpoints: [] }, reason: 'notOwner', message: /no ready endpoint/ },
  {
    name: 'whose endpoints cannot serve',
    testCase: { endpoints: [cannotServe] },
    reason: 'notOwner',
    message: /no ready endpoint/,
  },
  {
    name: 'for missing endpoints before advertisements are checked',
    testCase: { endpoints: [], spec: { l2: [] } },
    reason: 'notOwner',
    message: /no ready endpoint/,
  },
  {
    name: 'whose pool has no L2Advertisement',
    testCase: { spec: { l2: [] } },
    reason: 'noMatchingAdvertisement',
    message: /No L2Advertisement selects pool a/,
  },
  {
    name: 'that no advertisement selects',
    testCase: { spec: { l2: [selective] } },
    reason: 'noMatchingAdvertisement',
    message: /selective/,
  },
  {
    name: 'if no advertisement selects the local node',
    testCase: { spec: { l2: [buildL2Advertisement(['node-a'])] } },
    reason: 'noMatchingAdvertisement',
    message: /^Node node-b does not match the nodeSelectors/,
  },
  {
    name: 'if only an advertisement for other Services selects the local node',
    testCase: { spec: { l2: [buildL2Advertisement(['node-a']), selective] } },
    reason: 'noMatchingAdvertisement',
    message: /node-b/,
  },
  {
    name: 'whose address several clusters share',
    testCase: { service: buildService({ annotations: { 'fleet.metallb.io/address': '10.0.0.1' } }) },
    reason: 'sharedByClusters',
    message: /10\.0\.0\.1 of default\/web.*BGP only/,
  },
  {
    name: 'with announceFailed on the would-be owner if no node has the interface',
    testCase: { spec: { l2: [onEth1] }, fields: withoutEth1 },
    reason: 'announceFailed',
    message:
      /^L2Advertisement \S+ requires one of the interfaces eth1.*, but no node that could announce 10\.0\.0\.1 has any of them\.$/,
  },
  {
    name: 'with notOwner on the other nodes if no node has the interface',
    testCase: {
      node: 'node-a',
      spec: { l2: [onEth1] },
      fields: withoutEth1,
    },
    reason: 'notOwner',
    message: /^No node can announce 10\.0\.0\.1: node-a has none of the interfaces/,
  },
  {
    name: 'if the local interface has no carrier',
    testCase: { spec: { l2: [onEth1] }, fields: withoutCarrier('node-b') },
    reason: 'notOwner',
    message: /node-a answers.*, and node-b has no carrier on eth1 and eth2$/,
  },
  {
    name: 'with announceFailed on the would-be owner if no node has carrier',
    testCase: { spec: { l2: [onEth1] }, fields: withoutCarrier(...NODES) },
    reason: 'announceFailed',
    message: /interfaces eth1.*, but no node that could announce 10\.0\.0\.1 has a carrier on any of them\.$/,
  },
  {
    name: 'if the local node is in another subnet',
    testCase: { fields: withNetworks({ 'node-b': '10.0.1.0/24' }) },
    reason: 'notOwner',
    message: /node-a answers for 10\.0\.0\.1, and node-b has no connected interface in the network/,
  },
  {
    name: 'if another node wins the election',
    testCase: { node: 'node-a' },
    reason: 'notOwner',
    message: /^node node-b answers for 10\.0\.0\.1$/,
  },
  {
    name: 'if the local speaker is not in the memberlist',
    testCase: { fields: { speakers: new Set(['node-a']) } },
    reason: 'notOwner',
    message: /node-a answers.*node-b has no running speaker/,
  },
  {
    name: 'if no speaker is alive',
    testCase: { fields: { speakers: new Set() } },
    reason: 'notOwner',
    message: /No node can announce.*node-a has no running speaker/,
  },
  {
    name: 'on a drained node',
    testCase: { fields: withDrained('node-b') },
    reason: 'notOwner',
    message: /node-a answers.*, and node-b is drained$/,
  },
  {
    name: 'with policy Local and no local endpoint',
    testCase: { service: buildService(local) },
    reason: 'notOwner',
    message: /node-c answers.*node-b has no ready endp/,
  },
  {
    name: 'with policy Local whose endpoint is on a node that is not selected',
    testCase: { service: buildService(local), spec: { l2: [buildL2Advertisement(['node-b'])] } },
    reason: 'notOwner',
    message:
      /node-b has no ready endpoint.*\. The Service's Pods run on node-c, but no L2Advertisement selects that node for the Service\. Move the Pods, or extend the nodeSelectors of L2Advertisement \S+$/,
  },
  {
    name: 'with policy Local whose endpoint has no node',
    testCase: { service: buildService(local), endpoints: [buildReadyEndpoint(null)] },
    reason: 'notOwner',
    message: /No node can announce/,
  },
]
for (const { name, testCase, reason, message } of SKIP_CASES) {
  test(`planL2 makes no Layer 2 announcement for a Service ${name}`, () => {
    const result = planCase(testCase)
    assert.equal(result.announce, false)
    assert.equal(result.reason, reason)
    assert.match(result.message, message)
  })
}

const withNodeState = (name: string, fields: Parameters<typeof buildNode>[1]) =>
  nodes.map((each) => (each.name === name ? buildNode(name, fields) : each))
const withInterfaces = (name: string, ...names: string[]) => ({ interfaces: new Map([[name, new Set(names)]]) })
const healthChecked = { annotations: { 'metallb.io/healthCheckNodePort': '8080' } }
const withFailingHealthCheck = (checkKey: HealthCheckKey, ...names: string[]) => ({
  failingHealthChecks: new Map([[checkKey, new Set(names)]]),
})
const OWNER_CASES: Readonly<{ name: string; testCase: Case; owner: string | null }>[] = [
  { name: 'elects by hash', testCase: {}, owner: 'node-b' },
  {
    name: 'runs a separate election for each address',
    testCase: { service: buildService({ ips: ['10.0.0.3'] }) },
    owner: 'node-c',
  },
  {
    name: 'uses the first address of a dual-stack Service',
    testCase: { service: buildService({ ips: ['10.0.0.1', '2001:db8::4'] }) },
    owner: 'node-b',
  },
  {
    name: 'hashes the canonical form of an IPv6 address',
    testCase: { service: buildService({ ips: ['2001:DB8::0004'] }) },
    owner: 'node-c',
  },
  {
    name: 'skips a node with NetworkUnavailable',
    testCase: { spec: { nodes: withNodeState('node-b', { networkUnavailable: true }) } },
    owner: 'node-a',
  },
  {
    name: 'skips a node with the exclude label',
    testCase: { spec: { nodes: withNodeState('node-b', { excluded: true }) } },
    owner: 'node-a',
  },
  {
    name: 'ignores the exclude label with --ignore-exclude-lb',
    testCase: { spec: { nodes: withNodeState('node-b', { excluded: true }) }, fields: { ignoreExcludeLabel: true } },
    owner: 'node-b',
  },
  {
    name: 'skips a node with the out-of-service taint',
    testCase: { spec: { nodes: withNodeState('node-b', { outOfService: true }) } },
    owner: 'node-a',
  },
  {
    name: 'keeps an unreachable node that has no out-of-service taint',
    testCase: { spec: { nodes: withNodeState('node-b', { isUnreachable: true }) } },
    owner: 'node-b',
  },
  {
    name: 'ignores missing carrier on an interface that no advertisement names',
    testCase: { fields: withoutCarrier('node-b') },
    owner: 'node-b',
  },
  {
    name: 'keeps a node that has carrier on one of two interfaces',
    testCase: {
      spec: { l2: [buildL2Advertisement(NODES, { interfaces: ['eth0', 'eth1'] })] },
      fields: withoutCarrier('node-b'),
    },
    owner: 'node-b',
  },
  { name: "elects the only node in the address's subnet", testCase: { fields: ONLY_C }, owner: 'node-c' },
  {
    name: 'considers subnets of different prefix lengths',
    testCase: { fields: withNetworks({ 'node-a': '10.0.0.0/8', 'node-b': '', 'node-c': '10.0.0.0/24' }) },
    owner: 'node-a',
  },
  {
    name: 'considers IPv6 subnets',
    testCase: {
      service: buildService({ ips: ['2001:db8::4'] }),
      fields: withNetworks({ 'node-a': '', 'node-b': '2001:db8::/64', 'node-c': '0.0.0.0/0' }),
    },
    owner: 'node-b',
  },
  {
    name: 'considers only the subnet of the first address',
    testCase: { service: buildService({ ips: ['10.0.0.1', '2001:db8::4'] }), fields: ONLY_C },
    owner: 'node-c',
  },
  {
    name: 'ranks the subnet above a node preference',
    testCase: { spec: { l2: [buildL2Advertisement(NODES, { scores: new Map([['node-a', 9]]) })] }, fields: ONLY_C },
    owner: 'node-c',
  },
  {
    name: 'ranks the subnet above the health check',
    testCase: {
      service: buildService(healthChecked),
      fields: { ...ONLY_C, ...withFailingHealthCheck('8080/', 'node-c') },
    },
    owner: 'node-c',
  },
  {
    name: 'keeps a drained node that is the only one in the subnet',
    testCase: { fields: { ...ONLY_C, ...withDrained('node-c') } },
    owner: 'node-c',
  },
  {
    name: 'ignores the subnet if its only node is not selected',
    testCase: { spec: { l2: [buildL2Advertisement(['node-a', 'node-b'])] }, fields: ONLY_C },
    owner: 'node-b',
  },
  {
    name: 'skips a node whose speaker is dead',
    testCase: { fields: { speakers: new Set(['node-a', 'node-c']) } },
    owner: 'node-a',
  },
  {
    name: 'ignores a speaker without a Node object',
    testCase: { fields: { speakers: new Set([...NODES, 'stray']) } },
    owner: 'node-b',
  },
  {
    name: 'skips a node that nodeSelectors do not match',
    testCase: { spec: { l2: [buildL2Advertisement(['node-a', 'node-c'])] } },
    owner: 'node-a',
  },
  {
    name: 'considers the nodes of all advertisements',
    testCase: { spec: { l2: [buildL2Advertisement(['node-c']), buildL2Advertisement(['node-a'])] } },
    owner: 'node-a',
  },
  {
    name: 'ignores advertisements for other Services',
    testCase: { spec: { l2: [selective, buildL2Advertisement(['node-c'])] } },
    owner: 'node-c',
  },
  {
    name: 'uses an advertisement whose serviceSelectors match',
    testCase: { service: buildService(web), spec: { l2: [selective, buildL2Advertisement(['node-c'])] } },
    owner: 'node-b',
  },
  {
    name: 'elects a preferred node',
    testCase: { spec: { l2: [buildL2Advertisement(NODES, { scores: new Map([['node-c', 1]]) })] } },
    owner: 'node-c',
  },
  {
    name: 'ignores the preference of an advertisement for other Services',
    testCase: { spec: { l2: [everywhere, { ...selective, scores: new Map([['node-c', 1]]) }] } },
    owner: 'node-b',
  },
  {
    name: 'elects the only node with an endpoint under policy Local',
    testCase: { service: buildService(local) },
    owner: 'node-c',
  },
  {
    name: 'skips nodes with unready endpoints under policy Local',
    testCase: {
      service: buildService(local),
      endpoints: [cannotServe, buildReadyEndpoint('node-a'), buildReadyEndpoint('node-c')],
    },
    owner: 'node-a',
  },
  {
    name: 'accepts endpoints without addresses under policy Local',
    testCase: { service: buildService(local), endpoints: [{ ...buildReadyEndpoint('node-a'), addresses: 0 }] },
    owner: 'node-a',
  },
  {
    name: 'allows a shared address with serviceSelectors',
    testCase: {
      service: buildService({ ...web, annotations: { 'metallb.io/allow-shared-ip': 'k' } }),
      spec: { l2: [selective] },
    },
    owner: 'node-b',
  },
  {
    name: 'allows a shared address without serviceSelectors',
    testCase: { service: buildService({ annotations: { 'metallb.io/allow-shared-ip': 'k' } }) },
    owner: 'node-b',
  },
  {
    name: 'skips a node that fails the health check',
    testCase: { service: buildService(healthChecked), fields: withFailingHealthCheck('8080/', 'node-b') },
    owner: 'node-a',
  },
  {
    name: 'ignores a health check that passes only on unselected nodes',
    testCase: {
      service: buildService(healthChecked),
      spec: { l2: [buildL2Advertisement(['node-a', 'node-b'])] },
      fields: withFailingHealthCheck('8080/', 'node-a', 'node-b'),
    },
    owner: 'node-b',
  },
  {
    name: 'ignores a health check that passes only on nodes without endpoints under policy Local',
    testCase: {
      service: buildService({ ...local, ...healthChecked }),
      fields: withFailingHealthCheck('8080/', 'node-c'),
    },
    owner: 'node-c',
  },
  {
    name: 'ignores a failed health check on another port',
    testCase: { service: buildService(healthChecked), fields: withFailingHealthCheck('80/', 'node-b') },
    owner: 'node-b',
  },
  {
    name: 'ignores a failed health check of another Service',
    testCase: { fields: withFailingHealthCheck('8080/', 'node-b') },
    owner: 'node-b',
  },
  { name: 'skips a drained node', testCase: { fields: withDrained('node-b') }, owner: 'node-a' },
  { name: 'keeps the owner if another node is drained', testCase: { fields: withDrained('node-a') }, owner: 'node-b' },
  { name: 'keeps the owner if all nodes are drained', testCase: { fields: withDrained(...NODES) }, owner: 'node-b' },
  {
    name: 'skips a successor that does not support draining',
    testCase: { fields: { ...withDrained('node-b'), upstreamSpeakers: new Set(['node-a']) } },
    owner: 'node-c',
  },
  {
    name: 'keeps a drained owner if no other speaker supports draining',
    testCase: { fields: { ...withDrained('node-b'), upstreamSpeakers: new Set(['node-a', 'node-c']) } },
    owner: 'node-b',
  },
  {
    name: 'keeps a drained node that is the only one to pass the health check',
    testCase: {
      service: buildService(healthChecked),
      fields: { ...withDrained('node-b'), ...withFailingHealthCheck('8080/', 'node-a', 'node-c') },
    },
    owner: 'node-b',
  },
  {
    name: 'skips a speaker that has Layer 2 disabled',
    testCase: { spec: { l2: [everywhere] }, fields: { l2Disabled: new Set(['node-b']) } },
    owner: 'node-a',
  },
  {
    name: 'skips a node without the advertised interfaces',
    testCase: { spec: { l2: [onEth1] }, fields: withInterfaces('node-b', 'eth0') },
    owner: 'node-a',
  },
  {
    name: 'keeps a node that has one of the advertised interfaces',
    testCase: { spec: { l2: [onEth1] }, fields: withInterfaces('node-b', 'eth0', 'eth2') },
    owner: 'node-b',
  },
  {
    name: 'keeps a node if another advertisement requires no interface',
    testCase: { spec: { l2: [onEth1, everywhere] }, fields: withInterfaces('node-b', 'eth0') },
    owner: 'node-b',
  },
  {
    name: 'skips a node if only an advertisement for other nodes requires no interface',
    testCase: { spec: { l2: [onEth1, buildL2Advertisement(['node-c'])] }, fields: withInterfaces('node-b', 'eth0') },
    owner: 'node-a',
  },
  {
    name: 'elects no node if none has the advertised interfaces',
    testCase: { spec: { l2: [onEth1] }, fields: { interfaces: new Map(NODES.map((n) => [n, new Set<string>()])) } },
    owner: null,
  },
]
for (const { name, testCase, owner } of OWNER_CASES) {
  test(`the election of the node that announces a Layer 2 address ${name}`, () => {
    assert.equal(electOwner(testCase), owner)
    const announcers = NODES.filter((each) => planCase({ ...testCase, node: each }).announce)
    assert.deepEqual(announcers, owner === null ? [] : [owner])
  })
}

const buildInterfaceAd = (...names: string[]) => buildL2Advertisement(NODES, { interfaces: names })
const CLAIM_CASES: Readonly<{ name: string; testCase: Case; claims: unknown }>[] = [
  { name: 'without a choice of interfaces by default', testCase: {}, claims: [{ ip: '10.0.0.1', interfaces: 'all' }] },
  {
    name: 'on the named interfaces, sorted',
    testCase: { spec: { l2: [buildInterfaceAd('eth1', 'eth0')] } },
    claims: [{ ip: '10.0.0.1', interfaces: ['eth0', 'eth1'] }],
  },
  {
    name: "on the union of the advertisements' interfaces",
    testCase: { spec: { l2: [buildInterfaceAd('eth2', 'eth1'), buildInterfaceAd('eth1', 'eth0')] } },
    claims: [{ ip: '10.0.0.1', interfaces: ['eth0', 'eth1', 'eth2'] }],
  },
  {
    name: 'on a named interface too if another advertisement names none',
    testCase: { spec: { l2: [buildInterfaceAd('eth1'), everywhere] } },
    claims: [{ ip: '10.0.0.1', interfaces: 'all', namedInterfaces: ['eth1'] }],
  },
  {
    name: 'on the named interfaces despite an unrestricted advertisement for other nodes',
    testCase: { spec: { l2: [buildInterfaceAd('eth1'), buildL2Advertisement(['node-a'])] } },
    claims: [{ ip: '10.0.0.1', interfaces: ['eth1'] }],
  },
  {
    name: 'both address families in canonical form and in status order',
    testCase: { service: buildService({ ips: ['10.0.0.1', '2001:DB8::00A1'] }) },
    claims: [
      { ip: '10.0.0.1', interfaces: 'all' },
      { ip: '2001:db8::a1', interfaces: 'all' },
    ],
  },
  {
    name: 'a duplicated address only once',
    testCase: { service: buildService({ ips: ['10.0.0.1', '::ffff:10.0.0.1'] }) },
    claims: [{ ip: '10.0.0.1', interfaces: 'all' }],
  },
]
for (const { name, testCase, claims } of CLAIM_CASES) {
  test(`the Layer 2 plan for a Service announces ${name}`, () =>
    assert.deepEqual(planCase(testCase), { announce: true, claims }))
}

test('planL2 truncates the list of ineligible nodes in its message', () => {
  const many = Array.from({ length: 9 }, (_, at) => `n${at}`)
  const testCase = {
    spec: { nodes: many.map((name) => buildNode(name)), l2: [buildL2Advertisement(many)] },
    fields: { speakers: new Set<string>() },
  }
  const result = planCase({ ...testCase, node: 'n1' })
  assert.equal(result.announce, false)
  assert.match(
    result.message,
    /n0 has no running speaker, n1 has no running speaker, n2 has no running speaker and 6 more\.$/,
  )
})
