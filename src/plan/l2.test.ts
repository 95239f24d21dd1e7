// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { l2Ad, labelled, node, pool, ready, type Sketch, service, world } from '../../test/plan/sample-world.ts'
import { parseCidr } from '../lib/prefix.ts'
import type { Endpoint } from '../model/endpoint.ts'
import type { Service } from '../model/service.ts'
import type { GateKey } from './gate.ts'
import { electL2, planL2 } from './l2.ts'
import { NodeNetworks } from './networks.ts'
import type { SilenceReason } from './silence.ts'
import type { World } from './world.ts'

// The hash of 10.0.0.1 ranks node-b first, then node-a, then node-c.
const NODES = ['node-a', 'node-b', 'node-c']
const nodes = NODES.map((name) => node(name))
const everywhere = l2Ad(NODES)

type Case = {
  service?: Service
  endpoints?: readonly Endpoint[]
  sketch?: Sketch
  fields?: Partial<World>
  /** The node to plan for; node-b by default. */
  node?: string
}
const worldOf = ({ sketch = {}, fields = {} }: Case) => world({ nodes, l2: [everywhere], ...sketch }, fields)
const endpointsOf = ({ endpoints = [ready('node-c')] }: Case) => endpoints
const plan = (given: Case) =>
  planL2(given.service ?? service(), endpointsOf(given), { world: worldOf(given), node: given.node ?? 'node-b' })
const ownerOf = (given: Case) => electL2(given.service ?? service(), endpointsOf(given), worldOf(given)).owner

const selective = l2Ad(NODES, { name: 'selective', serviceSelectors: [labelled('app', 'web')] })
const web = { labels: { app: 'web' } }
const local = { externalTrafficPolicy: 'Local' } as const
const cannotServe: Endpoint = { nodeName: 'node-b', canServe: false, addresses: 1 }
const drained = (...names: string[]) => ({ drained: new Set(names) })
/** No node has eth1. */
const withoutEth1 = { interfaces: new Map(NODES.map((name) => [name, new Set(['eth0'])])) }
const onEth1 = l2Ad(NODES, { interfaces: ['eth1', 'eth2'] })
const unplugged = (...names: string[]) => ({
  unplugged: new Map(names.map((name) => [name, new Set(['eth1', 'eth2'])])),
})
const networks = (given: Readonly<Record<string, string>>) => {
  const all = Object.entries(given).map(
    ([name, texts]) => [name, texts.split(' ').flatMap((text) => parseCidr(text) ?? [])] as const,
  )
  return { networks: new NodeNetworks(new Map(all)) }
}
const ONLY_C = networks({ 'node-a': '', 'node-b': '10.0.1.0/24 ::/0', 'node-c': '10.0.0.0/24' })

const SILENT: [string, Case, SilenceReason, RegExp][] = [
  ['that is not of type LoadBalancer', { service: service({ type: 'ClusterIP' }) }, 'notLoadBalancer', /ClusterIP/],
  ['that has no address yet', { service: service({ ips: [] }) }, 'noIPAllocated', /no address/],
  ['with a malformed ingress IP', { service: service({ ips: ['10.0.0.1', '10.0.0'] }) }, 'invalidIP', /"10\.0\.0"/],
  ['whose ingress entry has only a hostname', { service: service({ ips: [''] }) }, 'invalidIP', /entry without ip/],
  ['whose address is in no pool', { service: service({ ips: ['192.0.2.1'] }) }, 'ipNotAllowed', /192\.0\.2\.1/],
  [
    'whose addresses are in two pools',
    {
      service: service({ ips: ['10.0.0.1', '2001:db8::1'] }),
      sketch: { pools: [pool('four', '10.0.0.0/24'), pool('six', '2001:db8::/64')] },
    },
    'ipNotAllowed',
    /10\.0\.0\.1 and 2001:db8::1/,
  ],
  [
    'if one of its two addresses is in no pool',
    { service: service({ ips: ['10.0.0.1', '192.0.2.1'] }) },
    'ipNotAllowed',
    /192/,
  ],
  ['without endpoints', { endpoints: [] }, 'notOwner', /no endpoint that can serve/],
  ['whose endpoints cannot serve', { endpoints: [cannotServe] }, 'notOwner', /no endpoint that can serve/],
  [
    'for missing endpoints before advertisements are checked',
    { endpoints: [], sketch: { l2: [] } },
    'notOwner',
    /no endpoint/,
  ],
  [
    'whose pool has no L2Advertisement',
    { sketch: { l2: [] } },
    'noMatchingAdvertisement',
    /no L2Advertisement selects pool a/,
  ],
  ['that no advertisement selects', { sketch: { l2: [selective] } }, 'noMatchingAdvertisement', /selective/],
  [
    'if no advertisement selects the local node',
    { sketch: { l2: [l2Ad(['node-a'])] } },
    'noMatchingAdvertisement',
    /select node node-b/,
  ],
  [
    'if only an advertisement for other Services selects the local node',
    { sketch: { l2: [l2Ad(['node-a']), selective] } },
    'noMatchingAdvertisement',
    /node-b/,
  ],
  [
    'whose address several clusters share',
    { service: service({ annotations: { 'fleet.metallb.io/address': '10.0.0.1' } }) },
    'sharedByClusters',
    /10\.0\.0\.1 of default\/web.*BGP only/,
  ],
  [
    'with allow-shared-ip if its advertisement has serviceSelectors',
    { service: service({ ...web, annotations: { 'metallb.io/allow-shared-ip': 'key' } }), sketch: { l2: [selective] } },
    'sharedIPWithServiceSelector',
    /selective/,
  ],
  [
    'with an empty legacy allow-shared-ip annotation if its advertisement has serviceSelectors',
    {
      service: service({ ...web, annotations: { 'metallb.universe.tf/allow-shared-ip': '' } }),
      sketch: { l2: [selective] },
    },
    'sharedIPWithServiceSelector',
    /allow-shared-ip/,
  ],
  [
    'for a sharing conflict before the node selector is checked',
    {
      service: service({ ...web, annotations: { 'metallb.io/allow-shared-ip': 'key' } }),
      sketch: { l2: [{ ...selective, nodes: new Set() }] },
    },
    'sharedIPWithServiceSelector',
    /selective/,
  ],
  [
    'with announceFailed on the would-be owner if no node has the interface',
    { sketch: { l2: [onEth1] }, fields: withoutEth1 },
    'announceFailed',
    /^no node that could answer for 10\.0\.0\.1 has interface eth1.*, which L2Advertisement \S+ asks for$/,
  ],
  [
    'with notOwner on the other nodes if no node has the interface',
    {
      node: 'node-a',
      sketch: { l2: [onEth1] },
      fields: withoutEth1,
    },
    'notOwner',
    /^no node can answer for 10\.0\.0\.1: node-a has none of the interfaces/,
  ],
  [
    'if the local interface has no carrier',
    { sketch: { l2: [onEth1] }, fields: unplugged('node-b') },
    'notOwner',
    /node-a answers.*; node-b has no carrier on eth1 and eth2$/,
  ],
  [
    'with announceFailed on the would-be owner if no node has carrier',
    { sketch: { l2: [onEth1] }, fields: unplugged(...NODES) },
    'announceFailed',
    /^no node that could answer for 10\.0\.0\.1 has a carrier on interface eth1/,
  ],
  [
    'if the local node is in another subnet',
    { fields: networks({ 'node-b': '10.0.1.0/24' }) },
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
  ['on a drained node', { fields: drained('node-b') }, 'notOwner', /node-a answers.*; node-b is drained$/],
  [
    'with policy Local and no local endpoint',
    { service: service(local) },
    'notOwner',
    /node-c answers.*node-b has no ready endp/,
  ],
  [
    'with policy Local whose endpoint has no node',
    { service: service(local), endpoints: [ready(null)] },
    'notOwner',
    /no node can answer/,
  ],
]
for (const [name, given, reason, message] of SILENT) {
  test(`planL2 skips a Service ${name}`, () => {
    const answer = plan(given)
    assert.equal(answer.announce, false)
    assert.equal(answer.reason, reason)
    assert.match(answer.message, message)
  })
}

const unwell = (name: string, fields: Parameters<typeof node>[1]) =>
  nodes.map((each) => (each.name === name ? node(name, fields) : each))
const interfaces = (name: string, ...names: string[]) => ({ interfaces: new Map([[name, new Set(names)]]) })
const gated = { annotations: { 'metallb.io/healthCheckNodePort': '8080' } }
const failing = (gate: GateKey, ...names: string[]) => ({ failing: new Map([[gate, new Set(names)]]) })
const OWNERS: [string, Case, string | null][] = [
  ['elects by hash', {}, 'node-b'],
  ['runs a separate election for each address', { service: service({ ips: ['10.0.0.3'] }) }, 'node-c'],
  [
    'uses the first address of a dual-stack Service',
    { service: service({ ips: ['10.0.0.1', '2001:db8::4'] }) },
    'node-b',
  ],
  ['hashes the canonical form of an IPv6 address', { service: service({ ips: ['2001:DB8::0004'] }) }, 'node-c'],
  ['NetworkUnavailable', { sketch: { nodes: unwell('node-b', { networkUnavailable: true }) } }, 'node-a'],
  ['skips a node with the exclude label', { sketch: { nodes: unwell('node-b', { excluded: true }) } }, 'node-a'],
  [
    'ignores the exclude label with --ignore-exclude-lb',
    { sketch: { nodes: unwell('node-b', { excluded: true }) }, fields: { ignoreExcludeLabel: true } },
    'node-b',
  ],
  [
    'skips a node with the out-of-service taint',
    { sketch: { nodes: unwell('node-b', { outOfService: true }) } },
    'node-a',
  ],
  [
    'keeps an unreachable node that has no out-of-service taint',
    { sketch: { nodes: unwell('node-b', { isLost: true }) } },
    'node-b',
  ],
  ['ignores missing carrier on an interface that no advertisement names', { fields: unplugged('node-b') }, 'node-b'],
  [
    'keeps a node that has carrier on one of two interfaces',
    { sketch: { l2: [l2Ad(NODES, { interfaces: ['eth0', 'eth1'] })] }, fields: unplugged('node-b') },
    'node-b',
  ],
  ["elects the only node in the address's subnet", { fields: ONLY_C }, 'node-c'],
  [
    'considers subnets of different prefix lengths',
    { fields: networks({ 'node-a': '10.0.0.0/8', 'node-b': '', 'node-c': '10.0.0.0/24' }) },
    'node-a',
  ],
  [
    'considers IPv6 subnets',
    {
      service: service({ ips: ['2001:db8::4'] }),
      fields: networks({ 'node-a': '', 'node-b': '2001:db8::/64', 'node-c': '0.0.0.0/0' }),
    },
    'node-b',
  ],
  [
    'considers only the subnet of the first address',
    { service: service({ ips: ['10.0.0.1', '2001:db8::4'] }), fields: ONLY_C },
    'node-c',
  ],
  [
    'ranks the subnet above a node preference',
    { sketch: { l2: [l2Ad(NODES, { scores: new Map([['node-a', 9]]) })] }, fields: ONLY_C },
    'node-c',
  ],
  [
    'ranks the subnet above the health check',
    { service: service(gated), fields: { ...ONLY_C, ...failing('8080/', 'node-c') } },
    'node-c',
  ],
  [
    'keeps a drained node that is the only one in the subnet',
    { fields: { ...ONLY_C, ...drained('node-c') } },
    'node-c',
  ],
  [
    'ignores the subnet if its only node is not selected',
    { sketch: { l2: [l2Ad(['node-a', 'node-b'])] }, fields: ONLY_C },
    'node-b',
  ],
  ['skips a node whose speaker is dead', { fields: { speakers: new Set(['node-a', 'node-c']) } }, 'node-a'],
  ['ignores a speaker without a Node object', { fields: { speakers: new Set([...NODES, 'stray']) } }, 'node-b'],
  ['nodeSelectors', { sketch: { l2: [l2Ad(['node-a', 'node-c'])] } }, 'node-a'],
  ['considers the nodes of all advertisements', { sketch: { l2: [l2Ad(['node-c']), l2Ad(['node-a'])] } }, 'node-a'],
  ['ignores advertisements for other Services', { sketch: { l2: [selective, l2Ad(['node-c'])] } }, 'node-c'],
  [
    'uses an advertisement whose serviceSelectors match',
    { service: service(web), sketch: { l2: [selective, l2Ad(['node-c'])] } },
    'node-b',
  ],
  ['elects a preferred node', { sketch: { l2: [l2Ad(NODES, { scores: new Map([['node-c', 1]]) })] } }, 'node-c'],
  [
    'ignores the preference of an advertisement for other Services',
    { sketch: { l2: [everywhere, { ...selective, scores: new Map([['node-c', 1]]) }] } },
    'node-b',
  ],
  ['elects the only node with an endpoint under policy Local', { service: service(local) }, 'node-c'],
  [
    'skips nodes with unready endpoints under policy Local',
    { service: service(local), endpoints: [cannotServe, ready('node-a'), ready('node-c')] },
    'node-a',
  ],
  [
    'accepts endpoints without addresses under policy Local',
    { service: service(local), endpoints: [{ ...ready('node-a'), addresses: 0 }] },
    'node-a',
  ],
  [
    'allows a shared address without serviceSelectors',
    { service: service({ annotations: { 'metallb.io/allow-shared-ip': 'k' } }) },
    'node-b',
  ],
  [
    'skips a node that fails the health check',
    { service: service(gated), fields: failing('8080/', 'node-b') },
    'node-a',
  ],
  [
    'ignores a health check that passes only on unselected nodes',
    {
      service: service(gated),
      sketch: { l2: [l2Ad(['node-a', 'node-b'])] },
      fields: failing('8080/', 'node-a', 'node-b'),
    },
    'node-b',
  ],
  [
    'ignores a health check that passes only on nodes without endpoints under policy Local',
    { service: service({ ...local, ...gated }), fields: failing('8080/', 'node-c') },
    'node-c',
  ],
  [
    'ignores a failed health check on another port',
    { service: service(gated), fields: failing('80/', 'node-b') },
    'node-b',
  ],
  ['ignores a failed health check of another Service', { fields: failing('8080/', 'node-b') }, 'node-b'],
  ['skips a drained node', { fields: drained('node-b') }, 'node-a'],
  ['keeps the owner if another node is drained', { fields: drained('node-a') }, 'node-b'],
  ['keeps the owner if all nodes are drained', { fields: drained(...NODES) }, 'node-b'],
  [
    'skips a successor that does not support draining',
    { fields: { ...drained('node-b'), unaware: new Set(['node-a']) } },
    'node-c',
  ],
  [
    'keeps a drained owner if no other speaker supports draining',
    { fields: { ...drained('node-b'), unaware: new Set(['node-a', 'node-c']) } },
    'node-b',
  ],
  [
    'keeps a drained node that is the only one to pass the health check',
    { service: service(gated), fields: { ...drained('node-b'), ...failing('8080/', 'node-a', 'node-c') } },
    'node-b',
  ],
  [
    'skips a speaker that has Layer 2 disabled',
    { sketch: { l2: [everywhere] }, fields: { mute: new Set(['node-b']) } },
    'node-a',
  ],
  [
    'skips a node without the advertised interfaces',
    { sketch: { l2: [onEth1] }, fields: interfaces('node-b', 'eth0') },
    'node-a',
  ],
  [
    'keeps a node that has one of the advertised interfaces',
    { sketch: { l2: [onEth1] }, fields: interfaces('node-b', 'eth0', 'eth2') },
    'node-b',
  ],
  [
    'keeps a node if another advertisement requires no interface',
    { sketch: { l2: [onEth1, everywhere] }, fields: interfaces('node-b', 'eth0') },
    'node-b',
  ],
  [
    'skips a node if only an advertisement for other nodes requires no interface',
    { sketch: { l2: [onEth1, l2Ad(['node-c'])] }, fields: interfaces('node-b', 'eth0') },
    'node-a',
  ],
  [
    'elects no node if none has the advertised interfaces',
    { sketch: { l2: [onEth1] }, fields: { interfaces: new Map(NODES.map((n) => [n, new Set<string>()])) } },
    null,
  ],
]
for (const [name, given, owner] of OWNERS) {
  test(`electL2 ${name}`, () => {
    assert.equal(ownerOf(given), owner)
    const announcers = NODES.filter((each) => plan({ ...given, node: each }).announce)
    assert.deepEqual(announcers, owner === null ? [] : [owner])
  })
}

const named = (...names: string[]) => l2Ad(NODES, { interfaces: names })
const CLAIMS: [string, Case, unknown][] = [
  ['on all interfaces by default', {}, [{ ip: '10.0.0.1', interfaces: 'all' }]],
  [
    'on the named interfaces, sorted',
    { sketch: { l2: [named('eth1', 'eth0')] } },
    [{ ip: '10.0.0.1', interfaces: ['eth0', 'eth1'] }],
  ],
  [
    "on the union of the advertisements' interfaces",
    { sketch: { l2: [named('eth2', 'eth1'), named('eth1', 'eth0')] } },
    [{ ip: '10.0.0.1', interfaces: ['eth0', 'eth1', 'eth2'] }],
  ],
  [
    'on all interfaces if one advertisement names none',
    { sketch: { l2: [named('eth1'), everywhere] } },
    [{ ip: '10.0.0.1', interfaces: 'all' }],
  ],
  [
    'on the named interfaces despite an unrestricted advertisement for other nodes',
    { sketch: { l2: [named('eth1'), l2Ad(['node-a'])] } },
    [{ ip: '10.0.0.1', interfaces: ['eth1'] }],
  ],
  [
    'both address families in canonical form and in status order',
    { service: service({ ips: ['10.0.0.1', '2001:DB8::00A1'] }) },
    [
      { ip: '10.0.0.1', interfaces: 'all' },
      { ip: '2001:db8::a1', interfaces: 'all' },
    ],
  ],
  [
    'a duplicated address only once',
    { service: service({ ips: ['10.0.0.1', '::ffff:10.0.0.1'] }) },
    [{ ip: '10.0.0.1', interfaces: 'all' }],
  ],
]
for (const [name, given, claims] of CLAIMS) {
  test(`planL2 announces ${name}`, () => assert.deepEqual(plan(given), { announce: true, claims }))
}

test('planL2 truncates the list of ineligible nodes in its message', () => {
  const many = Array.from({ length: 9 }, (_, at) => `n${at}`)
  const given = {
    sketch: { nodes: many.map((name) => node(name)), l2: [l2Ad(many)] },
    fields: { speakers: new Set<string>() },
  }
  const answer = plan({ ...given, node: 'n1' })
  assert.equal(answer.announce, false)
  assert.match(answer.message, /n0 has no live speaker, n1 has no live speaker, n2 has no live speaker and 6 more$/)
})
