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
  type ClusterStateSpec,
} from '../../test/framework/builders/plan/cluster-state-fixture.ts'
import type { Endpoint } from '../model/endpoint-slice.ts'
import type { Service } from '../model/service.ts'
import { parseCidr } from '../net/prefix.ts'
import type { ClusterState } from './cluster-state.ts'
import type { HealthCheckKey } from './health-check.ts'
import { electL2, planL2 } from './l2.ts'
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
  fields?: Partial<ClusterState>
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
  electL2(testCase.service ?? buildService(), getEndpoints(testCase), buildCaseState(testCase)).owner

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

const SKIP_CASES: [string, Case, SkipReason, RegExp][] = [
  [
    'that is not of type LoadBalancer',
    { service: buildService({ type: 'ClusterIP' }) },
    'notLoadBalancer',
    /ClusterIP/,
  ],
  ['that has no address yet', { service: buildService({ ips: [] }) }, 'noIPAllocated', /no address/],
  [
    'with a malformed ingress IP',
    { service: buildService({ ips: ['10.0.0.1', '10.0.0'] }) },
    'invalidIP',
    /"10\.0\.0"/,
  ],
  [
    'whose ingress entry has only a hostname',
    { service: buildService({ ips: [''] }) },
    'invalidIP',
    /entry without ip/,
  ],
  ['whose address is in no pool', { service: buildService({ ips: ['192.0.2.1'] }) }, 'ipNotAllowed', /192\.0\.2\.1/],
  [
    'whose addresses are in two pools',
    {
      service: buildService({ ips: ['10.0.0.1', '2001:db8::1'] }),
      spec: { pools: [buildPool('four', '10.0.0.0/24'), buildPool('six', '2001:db8::/64')] },
    },
    'ipNotAllowed',
    /10\.0\.0\.1 and 2001:db8::1/,
  ],
  [
    'if one of its two addresses is in no pool',
    { service: buildService({ ips: ['10.0.0.1', '192.0.2.1'] }) },
    'ipNotAllowed',
    /192/,
  ],
  ['without endpoints', { endpoints: [] }, 'notOwner', /no endpoint that can serve/],
  ['whose endpoints cannot serve', { endpoints: [cannotServe] }, 'notOwner', /no endpoint that can serve/],
  [
    'for missing endpoints before advertisements are checked',
    { endpoints: [], spec: { l2: [] } },
    'notOwner',
    /no endpoint/,
  ],
  [
    'whose pool has no L2Advertisement',
    { spec: { l2: [] } },
    'noMatchingAdvertisement',
    /no L2Advertisement selects pool a/,
  ],
  ['that no advertisement selects', { spec: { l2: [selective] } }, 'noMatchingAdvertisement', /selective/],
  [
    'if no advertisement selects the local node',
    { spec: { l2: [buildL2Advertisement(['node-a'])] } },
    'noMatchingAdvertisement',
    /select node node-b/,
  ],
  [
    'if only an advertisement for other Services selects the local node',
    { spec: { l2: [buildL2Advertisement(['node-a']), selective] } },
    'noMatchingAdvertisement',
    /node-b/,
  ],
  [
    'whose address several clusters share',
    { service: buildService({ annotations: { 'fleet.metallb.io/address': '10.0.0.1' } }) },
    'sharedByClusters',
    /10\.0\.0\.1 of default\/web.*BGP only/,
  ],
  [
    'with allow-shared-ip if its advertisement has serviceSelectors',
    {
      service: buildService({ ...web, annotations: { 'metallb.io/allow-shared-ip': 'key' } }),
      spec: { l2: [selective] },
    },
    'sharedIPWithServiceSelector',
    /selective/,
  ],
  [
    'with an empty legacy allow-shared-ip annotation if its advertisement has serviceSelectors',
    {
      service: buildService({ ...web, annotations: { 'metallb.universe.tf/allow-shared-ip': '' } }),
      spec: { l2: [selective] },
    },
    'sharedIPWithServiceSelector',
    /allow-shared-ip/,
  ],
  [
    'for a sharing conflict before the node selector is checked',
    {
      service: buildService({ ...web, annotations: { 'metallb.io/allow-shared-ip': 'key' } }),
      spec: { l2: [{ ...selective, nodes: new Set() }] },
    },
    'sharedIPWithServiceSelector',
    /selective/,
  ],
  [
    'with announceFailed on the would-be owner if no node has the interface',
    { spec: { l2: [onEth1] }, fields: withoutEth1 },
    'announceFailed',
    /^no node that could answer for 10\.0\.0\.1 has interface eth1.*, which L2Advertisement \S+ asks for$/,
  ],
  [
    'with notOwner on the other nodes if no node has the interface',
    {
      node: 'node-a',
      spec: { l2: [onEth1] },
      fields: withoutEth1,
    },
    'notOwner',
    /^no node can answer for 10\.0\.0\.1: node-a has none of the interfaces/,
  ],
  [
    'if the local interface has no carrier',
    { spec: { l2: [onEth1] }, fields: withoutCarrier('node-b') },
    'notOwner',
    /node-a answers.*; node-b has no carrier on eth1 and eth2$/,
  ],
  [
    'with announceFailed on the would-be owner if no node has carrier',
    { spec: { l2: [onEth1] }, fields: withoutCarrier(...NODES) },
    'announceFailed',
    /^no node that could answer for 10\.0\.0\.1 has a carrier on interface eth1/,
  ],
  [
    'if the local node is in another subnet',
    { fields: withNetworks({ 'node-b': '10.0.1.0/24' }) },
    'notOwner',
    /node-a answers for 10\.0\.0\.1; node-b has no address in that network/,
  ],
  ['if another node wins the election', { node: 'node-a' }, 'notOwner', /^node node-b answers for 10\.0\.0\.1$/],
  [
    'if the local speaker is not in the memberlist',
    { fields: { speakers: new Set(['node-a']) } },
    'notOwner',
    /node-a answers.*node-b has no live/,
  ],
  [
    'if no speaker is alive',
    { fields: { speakers: new Set() } },
    'notOwner',
    /no node can answer.*node-a has no live speaker/,
  ],
  ['on a drained node', { fields: withDrained('node-b') }, 'notOwner', /node-a answers.*; node-b is drained$/],
  [
    'with policy Local and no local endpoint',
    { service: buildService(local) },
    'notOwner',
    /node-c answers.*node-b has no ready endp/,
  ],
  [
    'with policy Local whose endpoint has no node',
    { service: buildService(local), endpoints: [buildReadyEndpoint(null)] },
    'notOwner',
    /no node can answer/,
  ],
]
for (const [name, testCase, reason, message] of SKIP_CASES) {
  test(`planL2 skips a Service ${name}`, () => {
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
const OWNER_CASES: [string, Case, string | null][] = [
  ['elects by hash', {}, 'node-b'],
  ['runs a separate election for each address', { service: buildService({ ips: ['10.0.0.3'] }) }, 'node-c'],
  [
    'uses the first address of a dual-stack Service',
    { service: buildService({ ips: ['10.0.0.1', '2001:db8::4'] }) },
    'node-b',
  ],
  ['hashes the canonical form of an IPv6 address', { service: buildService({ ips: ['2001:DB8::0004'] }) }, 'node-c'],
  [
    'skips a node with NetworkUnavailable',
    { spec: { nodes: withNodeState('node-b', { networkUnavailable: true }) } },
    'node-a',
  ],
  ['skips a node with the exclude label', { spec: { nodes: withNodeState('node-b', { excluded: true }) } }, 'node-a'],
  [
    'ignores the exclude label with --ignore-exclude-lb',
    { spec: { nodes: withNodeState('node-b', { excluded: true }) }, fields: { ignoreExcludeLabel: true } },
    'node-b',
  ],
  [
    'skips a node with the out-of-service taint',
    { spec: { nodes: withNodeState('node-b', { outOfService: true }) } },
    'node-a',
  ],
  [
    'keeps an unreachable node that has no out-of-service taint',
    { spec: { nodes: withNodeState('node-b', { isUnreachable: true }) } },
    'node-b',
  ],
  [
    'ignores missing carrier on an interface that no advertisement names',
    { fields: withoutCarrier('node-b') },
    'node-b',
  ],
  [
    'keeps a node that has carrier on one of two interfaces',
    { spec: { l2: [buildL2Advertisement(NODES, { interfaces: ['eth0', 'eth1'] })] }, fields: withoutCarrier('node-b') },
    'node-b',
  ],
  ["elects the only node in the address's subnet", { fields: ONLY_C }, 'node-c'],
  [
    'considers subnets of different prefix lengths',
    { fields: withNetworks({ 'node-a': '10.0.0.0/8', 'node-b': '', 'node-c': '10.0.0.0/24' }) },
    'node-a',
  ],
  [
    'considers IPv6 subnets',
    {
      service: buildService({ ips: ['2001:db8::4'] }),
      fields: withNetworks({ 'node-a': '', 'node-b': '2001:db8::/64', 'node-c': '0.0.0.0/0' }),
    },
    'node-b',
  ],
  [
    'considers only the subnet of the first address',
    { service: buildService({ ips: ['10.0.0.1', '2001:db8::4'] }), fields: ONLY_C },
    'node-c',
  ],
  [
    'ranks the subnet above a node preference',
    { spec: { l2: [buildL2Advertisement(NODES, { scores: new Map([['node-a', 9]]) })] }, fields: ONLY_C },
    'node-c',
  ],
  [
    'ranks the subnet above the health check',
    { service: buildService(healthChecked), fields: { ...ONLY_C, ...withFailingHealthCheck('8080/', 'node-c') } },
    'node-c',
  ],
  [
    'keeps a drained node that is the only one in the subnet',
    { fields: { ...ONLY_C, ...withDrained('node-c') } },
    'node-c',
  ],
  [
    'ignores the subnet if its only node is not selected',
    { spec: { l2: [buildL2Advertisement(['node-a', 'node-b'])] }, fields: ONLY_C },
    'node-b',
  ],
  ['skips a node whose speaker is dead', { fields: { speakers: new Set(['node-a', 'node-c']) } }, 'node-a'],
  ['ignores a speaker without a Node object', { fields: { speakers: new Set([...NODES, 'stray']) } }, 'node-b'],
  [
    'skips a node that nodeSelectors do not match',
    { spec: { l2: [buildL2Advertisement(['node-a', 'node-c'])] } },
    'node-a',
  ],
  [
    'considers the nodes of all advertisements',
    { spec: { l2: [buildL2Advertisement(['node-c']), buildL2Advertisement(['node-a'])] } },
    'node-a',
  ],
  [
    'ignores advertisements for other Services',
    { spec: { l2: [selective, buildL2Advertisement(['node-c'])] } },
    'node-c',
  ],
  [
    'uses an advertisement whose serviceSelectors match',
    { service: buildService(web), spec: { l2: [selective, buildL2Advertisement(['node-c'])] } },
    'node-b',
  ],
  [
    'elects a preferred node',
    { spec: { l2: [buildL2Advertisement(NODES, { scores: new Map([['node-c', 1]]) })] } },
    'node-c',
  ],
  [
    'ignores the preference of an advertisement for other Services',
    { spec: { l2: [everywhere, { ...selective, scores: new Map([['node-c', 1]]) }] } },
    'node-b',
  ],
  ['elects the only node with an endpoint under policy Local', { service: buildService(local) }, 'node-c'],
  [
    'skips nodes with unready endpoints under policy Local',
    {
      service: buildService(local),
      endpoints: [cannotServe, buildReadyEndpoint('node-a'), buildReadyEndpoint('node-c')],
    },
    'node-a',
  ],
  [
    'accepts endpoints without addresses under policy Local',
    { service: buildService(local), endpoints: [{ ...buildReadyEndpoint('node-a'), addresses: 0 }] },
    'node-a',
  ],
  [
    'allows a shared address without serviceSelectors',
    { service: buildService({ annotations: { 'metallb.io/allow-shared-ip': 'k' } }) },
    'node-b',
  ],
  [
    'skips a node that fails the health check',
    { service: buildService(healthChecked), fields: withFailingHealthCheck('8080/', 'node-b') },
    'node-a',
  ],
  [
    'ignores a health check that passes only on unselected nodes',
    {
      service: buildService(healthChecked),
      spec: { l2: [buildL2Advertisement(['node-a', 'node-b'])] },
      fields: withFailingHealthCheck('8080/', 'node-a', 'node-b'),
    },
    'node-b',
  ],
  [
    'ignores a health check that passes only on nodes without endpoints under policy Local',
    { service: buildService({ ...local, ...healthChecked }), fields: withFailingHealthCheck('8080/', 'node-c') },
    'node-c',
  ],
  [
    'ignores a failed health check on another port',
    { service: buildService(healthChecked), fields: withFailingHealthCheck('80/', 'node-b') },
    'node-b',
  ],
  ['ignores a failed health check of another Service', { fields: withFailingHealthCheck('8080/', 'node-b') }, 'node-b'],
  ['skips a drained node', { fields: withDrained('node-b') }, 'node-a'],
  ['keeps the owner if another node is drained', { fields: withDrained('node-a') }, 'node-b'],
  ['keeps the owner if all nodes are drained', { fields: withDrained(...NODES) }, 'node-b'],
  [
    'skips a successor that does not support draining',
    { fields: { ...withDrained('node-b'), legacySpeakers: new Set(['node-a']) } },
    'node-c',
  ],
  [
    'keeps a drained owner if no other speaker supports draining',
    { fields: { ...withDrained('node-b'), legacySpeakers: new Set(['node-a', 'node-c']) } },
    'node-b',
  ],
  [
    'keeps a drained node that is the only one to pass the health check',
    {
      service: buildService(healthChecked),
      fields: { ...withDrained('node-b'), ...withFailingHealthCheck('8080/', 'node-a', 'node-c') },
    },
    'node-b',
  ],
  [
    'skips a speaker that has Layer 2 disabled',
    { spec: { l2: [everywhere] }, fields: { l2Disabled: new Set(['node-b']) } },
    'node-a',
  ],
  [
    'skips a node without the advertised interfaces',
    { spec: { l2: [onEth1] }, fields: withInterfaces('node-b', 'eth0') },
    'node-a',
  ],
  [
    'keeps a node that has one of the advertised interfaces',
    { spec: { l2: [onEth1] }, fields: withInterfaces('node-b', 'eth0', 'eth2') },
    'node-b',
  ],
  [
    'keeps a node if another advertisement requires no interface',
    { spec: { l2: [onEth1, everywhere] }, fields: withInterfaces('node-b', 'eth0') },
    'node-b',
  ],
  [
    'skips a node if only an advertisement for other nodes requires no interface',
    { spec: { l2: [onEth1, buildL2Advertisement(['node-c'])] }, fields: withInterfaces('node-b', 'eth0') },
    'node-a',
  ],
  [
    'elects no node if none has the advertised interfaces',
    { spec: { l2: [onEth1] }, fields: { interfaces: new Map(NODES.map((n) => [n, new Set<string>()])) } },
    null,
  ],
]
for (const [name, testCase, owner] of OWNER_CASES) {
  test(`electL2 ${name}`, () => {
    assert.equal(electOwner(testCase), owner)
    const announcers = NODES.filter((each) => planCase({ ...testCase, node: each }).announce)
    assert.deepEqual(announcers, owner === null ? [] : [owner])
  })
}

const buildInterfaceAd = (...names: string[]) => buildL2Advertisement(NODES, { interfaces: names })
const CLAIM_CASES: [string, Case, unknown][] = [
  ['on all interfaces by default', {}, [{ ip: '10.0.0.1', interfaces: 'all' }]],
  [
    'on the named interfaces, sorted',
    { spec: { l2: [buildInterfaceAd('eth1', 'eth0')] } },
    [{ ip: '10.0.0.1', interfaces: ['eth0', 'eth1'] }],
  ],
  [
    "on the union of the advertisements' interfaces",
    { spec: { l2: [buildInterfaceAd('eth2', 'eth1'), buildInterfaceAd('eth1', 'eth0')] } },
    [{ ip: '10.0.0.1', interfaces: ['eth0', 'eth1', 'eth2'] }],
  ],
  [
    'on all interfaces if one advertisement names none',
    { spec: { l2: [buildInterfaceAd('eth1'), everywhere] } },
    [{ ip: '10.0.0.1', interfaces: 'all' }],
  ],
  [
    'on the named interfaces despite an unrestricted advertisement for other nodes',
    { spec: { l2: [buildInterfaceAd('eth1'), buildL2Advertisement(['node-a'])] } },
    [{ ip: '10.0.0.1', interfaces: ['eth1'] }],
  ],
  [
    'both address families in canonical form and in status order',
    { service: buildService({ ips: ['10.0.0.1', '2001:DB8::00A1'] }) },
    [
      { ip: '10.0.0.1', interfaces: 'all' },
      { ip: '2001:db8::a1', interfaces: 'all' },
    ],
  ],
  [
    'a duplicated address only once',
    { service: buildService({ ips: ['10.0.0.1', '::ffff:10.0.0.1'] }) },
    [{ ip: '10.0.0.1', interfaces: 'all' }],
  ],
]
for (const [name, testCase, claims] of CLAIM_CASES) {
  test(`planL2 announces ${name}`, () => assert.deepEqual(planCase(testCase), { announce: true, claims }))
}

test('planL2 truncates the list of ineligible nodes in its message', () => {
  const many = Array.from({ length: 9 }, (_, at) => `n${at}`)
  const testCase = {
    spec: { nodes: many.map((name) => buildNode(name)), l2: [buildL2Advertisement(many)] },
    fields: { speakers: new Set<string>() },
  }
  const result = planCase({ ...testCase, node: 'n1' })
  assert.equal(result.announce, false)
  assert.match(result.message, /n0 has no live speaker, n1 has no live speaker, n2 has no live speaker and 6 more$/)
})
