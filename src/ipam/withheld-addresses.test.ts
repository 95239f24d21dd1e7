// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that an address of the infrastructure keeps no Service pending that has another choice, or a pool made for it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AllocatorFixture } from '../../test/framework/builders/ipam/allocator-fixture.ts'
import {
  buildPool,
  buildService,
  IPV6_ONLY,
  REQUIRE_DUAL_STACK,
  withIngressIps,
  withMetallbAnnotations,
  withPorts,
  withServiceAllocation,
} from '../../test/framework/builders/ipam/parsed-objects.ts'
import {
  buildL2Advertisement,
  buildNodeObject,
  buildPoolObject,
  NAMESPACE,
} from '../../test/framework/builders/model/kube-objects.ts'
import { mustParseIp } from '../../test/framework/builders/must-parse-ip.ts'
import { loadConfig } from '../model/config/load-config.ts'
import type { HostUsingPoolAddress } from '../model/node/node-network.ts'
import type { Pool } from '../model/pool/pool.ts'
import { PoolIndex } from '../model/pool/pool-index.ts'
import type { Service } from '../model/service/service.ts'
import { buildExcludedAddresses, findAssignedInfrastructureAddress } from './infrastructure-addresses.ts'

const NODES = new Map([['n', { name: 'n', addresses: [mustParseIp('192.0.2.11'), mustParseIp('192.0.2.12')] }]])
const PEERS = ['192.0.2.2', '192.0.2.12'].map((text) => ({ name: 'tor', address: mustParseIp(text), port: 179 }))
const NETWORKS = [
  { prefix: '192.0.2.0/24', gateways: ['192.0.2.1'], nameServers: ['192.0.2.1', '192.0.2.53'] },
  { prefix: '2001:db8::/64', gateways: ['2001:db8::1'], nameServers: ['2001:db8::53'] },
]
const VIPS = [{ address: '192.0.2.6', isServing: false }]
const MAC = '02:00:00:00:00:99'

function exclude(pools: readonly Pool[], replies: readonly HostUsingPoolAddress[] = []) {
  const configured = { nodes: NODES, peers: PEERS, poolIndex: new PoolIndex(pools) }
  return buildExcludedAddresses(configured, NETWORKS, { replies }, VIPS)
}

function summarize({ results }: AllocatorFixture, key: string): string {
  const { allocation, error, events } = results.get(key) ?? assert.fail()
  const isWarned = events.some(({ reason, type }) => reason === 'addressUsedByInfrastructure' && type === 'Warning')
  return `${allocation?.ips.join() ?? error?.code}${isWarned ? ' with a warning' : ''}`
}

const DNS = withPorts('UDP/53')
const DNS_POOL = buildPool('a', '192.0.2.53/32')
const NEXT = buildPool('b', '198.51.100.1/32 2001:db8:1::1/128')
const REQUESTS_POOL = withMetallbAnnotations({ 'address-pool': 'a' })

const CASES: readonly Readonly<{
  name: string
  pools: readonly Pool[]
  services: readonly Partial<Service>[]
  replies?: readonly HostUsingPoolAddress[]
  expected: readonly string[]
}>[] = [
  {
    name: 'goes on to the next pool if only the broadcast address is left',
    pools: [buildPool('a', '192.0.2.254/31'), NEXT],
    services: [{}, {}, {}],
    expected: ['192.0.2.254', '198.51.100.1', 'poolExhausted'],
  },
  {
    name: "goes on to the next pool if only the gateway's IPv6 address is left",
    pools: [buildPool('a', '2001:db8::1-2001:db8::2'), NEXT],
    services: [IPV6_ONLY, IPV6_ONLY],
    expected: ['2001:db8::2', '2001:db8:1::1'],
  },
  {
    name: 'goes on from a pinned pool in which one family of a dual-stack Service is withheld',
    pools: [buildPool('a', '192.0.2.1/32 2001:db8::9/128', withServiceAllocation({ namespaces: ['default'] })), NEXT],
    services: [REQUIRE_DUAL_STACK],
    expected: ['198.51.100.1,2001:db8:1::1'],
  },
  {
    name: "assigns a name server's address from a requested pool that has no other",
    pools: [{ ...DNS_POOL, autoAssign: false }, NEXT],
    services: [{ ...DNS, ...REQUESTS_POOL }],
    expected: ['192.0.2.53 with a warning'],
  },
  {
    name: "assigns a node's address from a pool that has no other",
    pools: [buildPool('a', '192.0.2.11/32')],
    services: [{}],
    expected: ['192.0.2.11 with a warning'],
  },
  {
    name: 'judges each family of a pool by itself',
    pools: [buildPool('a', '192.0.2.53/32 2001:db8::100/120')],
    services: [{ ...DNS, ...REQUIRE_DUAL_STACK }],
    expected: ['192.0.2.53,2001:db8::100 with a warning'],
  },
  {
    name: 'lets Services share the address of a dedicated pool',
    pools: [DNS_POOL],
    services: ['UDP/53', 'TCP/53'].map((port) => ({
      ...withPorts(port),
      ...withMetallbAnnotations({ 'allow-shared-ip': 'k' }),
    })),
    expected: ['192.0.2.53 with a warning', '192.0.2.53 with a warning'],
  },
  {
    name: 'leaves a dedicated pool to the name server while other Services have another choice',
    pools: [DNS_POOL, buildPool('b', '198.51.100.0/30')],
    services: [{}, DNS],
    expected: ['198.51.100.0', '192.0.2.53 with a warning'],
  },
  {
    name: 'prefers a dedicated pool that selects the Service',
    pools: [buildPool('z', '192.0.2.11/32', withServiceAllocation({ namespaces: ['default'] })), NEXT],
    services: [{}],
    expected: ['192.0.2.11 with a warning'],
  },
  {
    name: 'withholds a name server in a pool that also has an ordinary address',
    pools: [buildPool('a', '192.0.2.53-192.0.2.54')],
    services: [{}, DNS],
    expected: ['192.0.2.54', 'poolExhausted'],
  },
  {
    name: 'never assigns a gateway, a BGPPeer or the VIP automatically, even if a node or a name server has it too',
    pools: [buildPool('a', '192.0.2.1-192.0.2.2 192.0.2.6/32 192.0.2.12/32')],
    services: [{ ...DNS, ...REQUESTS_POOL }],
    expected: ['poolExhausted'],
  },
  {
    name: 'withholds the address of a dedicated pool while a host outside the cluster replies for it',
    pools: [DNS_POOL],
    services: [DNS],
    replies: [{ address: '192.0.2.53', mac: MAC }],
    expected: ['poolExhausted'],
  },
  {
    name: 'assigns the address of a dedicated pool although a node replies for it',
    pools: [DNS_POOL],
    services: [DNS],
    replies: [{ address: '192.0.2.53', mac: MAC, node: 'n' }],
    expected: ['192.0.2.53 with a warning'],
  },
]
for (const { name, pools, services, replies, expected } of CASES) {
  test(`Allocator ${name}`, () => {
    const cluster = new AllocatorFixture(pools)
    cluster.setExcludedAddresses(exclude(pools, replies))
    const results = services.map((fields, at) => {
      cluster.apply(buildService(`s${at}`, fields))
      return summarize(cluster, `default/s${at}`)
    })
    assert.deepEqual(results, expected)
  })
}

test('Allocator assigns the address of a dedicated pool as soon as the other host stops replying', () => {
  const cluster = new AllocatorFixture([DNS_POOL])
  cluster.setExcludedAddresses(exclude([DNS_POOL], [{ address: '192.0.2.53', mac: MAC }]))
  cluster.apply(buildService('dns', DNS))
  cluster.setExcludedAddresses(exclude([DNS_POOL]))
  assert.equal(summarize(cluster, 'default/dns'), '192.0.2.53 with a warning')
})

test("Allocator reassigns a retained address instead of leaving a Service pending, but not that of the nodes' name server", () => {
  const pools = [buildPool('a', '192.0.2.53-192.0.2.54', { retainMs: 60_000 })]
  const former = [buildService('dns', withIngressIps('192.0.2.53')), buildService('old', withIngressIps('192.0.2.54'))]
  const cluster = new AllocatorFixture(pools, former)
  cluster.setExcludedAddresses(exclude(pools))
  for (const { key } of former) cluster.delete(key)
  for (const name of ['first', 'second', 'dns']) cluster.apply(buildService(name))
  assert.deepEqual(
    ['first', 'second', 'dns'].map((name) => cluster.table.getAllocation(`default/${name}`)?.ips.join()),
    ['192.0.2.54', undefined, '192.0.2.53'],
  )
})

test('findAssignedInfrastructureAddress accepts the address of the only node from a dedicated pool', () => {
  const service = buildService('s', withIngressIps('192.0.2.11'))
  const findKind = (addresses: string) =>
    findAssignedInfrastructureAddress(service, exclude([buildPool('a', addresses)]))?.kind
  assert.deepEqual([findKind('192.0.2.11/32'), findKind('192.0.2.10/31')], [undefined, 'node'])
})

/** Returns the excluded addresses of nodes at 192.0.2.11 and up, all of which may announce a pool of `addresses`. */
function excludeAdvertisedNodes(count: number, addresses: string) {
  const nodes = Array.from({ length: count }, (_, at) =>
    buildNodeObject(`n${at}`, {}, { addresses: [{ type: 'InternalIP', address: `192.0.2.${11 + at}` }] }),
  )
  const objects = [...nodes, buildPoolObject('a', [addresses]), buildL2Advertisement('a', {})]
  return buildExcludedAddresses(loadConfig(objects, { namespace: NAMESPACE }).model)
}

test("Allocator assigns nothing from a pool of the nodes' addresses that all nodes may announce", () => {
  const cluster = new AllocatorFixture([buildPool('a', '192.0.2.11-192.0.2.13')])
  cluster.setExcludedAddresses(excludeAdvertisedNodes(3, '192.0.2.11-192.0.2.13'))
  cluster.apply(buildService('s'))
  assert.match(cluster.results.get('default/s')?.error?.message ?? '', /192.0.2.11 is the address of Node n0/)
})

test("Allocator leaves a single server's address to its Service, without an error, when a second node joins", () => {
  const cluster = new AllocatorFixture([buildPool('a', '192.0.2.11/32')])
  cluster.setExcludedAddresses(excludeAdvertisedNodes(1, '192.0.2.11/32'))
  cluster.apply(buildService('s'))
  const [service, excluded] = [
    buildService('s', withIngressIps('192.0.2.11')),
    excludeAdvertisedNodes(2, '192.0.2.11/32'),
  ]
  cluster.setExcludedAddresses(excluded)
  cluster.apply(service)
  assert.equal(summarize(cluster, 'default/s'), '192.0.2.11')
  assert.equal(findAssignedInfrastructureAddress(service, excluded), undefined)
})
