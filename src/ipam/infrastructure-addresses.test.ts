// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildPool,
  buildService,
  withIngressIps,
  withMetallbAnnotations,
  withPorts,
} from '../../test/framework/builders/ipam/parsed-objects.ts'
import {
  buildL2Advertisement,
  buildNodeObject,
  buildPoolObject,
  NAMESPACE,
} from '../../test/framework/builders/model/kube-objects.ts'
import { loadConfig } from '../model/config/load-config.ts'
import type { Pool } from '../model/pool/pool.ts'
import type { Service } from '../model/service/service.ts'
import { parseIp } from '../net/ip.ts'
import { Allocator, type AllocatorServiceEntry } from './allocator.ts'
import {
  buildExcludedAddresses,
  findAssignedInfrastructureAddress,
  listInfrastructureAddresses,
} from './infrastructure-addresses.ts'

const NODE = { name: 'n', addresses: [parseIp('192.0.2.3') ?? assert.fail()] }
const NETWORKS = [
  { prefix: '192.0.2.0/29', gateways: ['192.0.2.1'], nameServers: ['192.0.2.2'] },
  { prefix: '192.0.2.8/31', isSubnet: true },
  { prefix: '2001:db8::/64', gateways: ['2001:db8::1'] },
]
const EXCLUDED = buildExcludedAddresses({ nodes: new Map([['n', NODE]]), peers: [] }, NETWORKS, {
  replies: [{ address: '192.0.2.4', mac: '02:00:00:00:00:04' }],
})
const WHOLE_SUBNET_POOL = buildPool('a', '192.0.2.0/29')
const buildServices = (count: number) => Array.from({ length: count }, (_, at) => buildService(`s${at}`))
const buildServiceWithAddress = (address: string) => buildService('s', withIngressIps(address))
const withDnsPort = (item: Service): Service => ({ ...item, ...withPorts('UDP/53') })

function createFixture(pools: readonly Pool[], services: readonly Service[]) {
  const entries = new Map<string, AllocatorServiceEntry>(
    services.map((item) => [item.key, { service: item, readable: true, lastEvents: null }]),
  )
  const allocator = new Allocator(entries)
  allocator.setExcludedAddresses(EXCLUDED)
  allocator.configure({ pools, pendingPools: [] }, '')
  const reconcile = () =>
    Array.from(allocator.reconcile()).flatMap((decision) => {
      if (!decision) return []
      const { allocation, error, events } = decision.result
      const isWarned = events.some(({ reason }) => reason === 'addressUsedByInfrastructure')
      return `${allocation?.ips.join() ?? error?.message}${isWarned ? ' with a warning' : ''}`
    })
  return { allocator, reconcile }
}

const CASES: readonly Readonly<{
  name: string
  pools: readonly Pool[]
  services: readonly Service[]
  expected: readonly string[]
}>[] = [
  {
    name: "Allocator assigns free addresses of the node subnet, then an external host's address, and then none",
    pools: [WHOLE_SUBNET_POOL],
    services: buildServices(4),
    expected: [
      '192.0.2.5',
      '192.0.2.6',
      '192.0.2.4 with a warning',
      'There are no available IPs. Pool a is full, with 3 of 8 in use and 5 assigned only on request (192.0.2.0 is the first address of the network 192.0.2.0/29). Add addresses to a pool.',
    ],
  },
  {
    name: 'Allocator starts at .0 in a pool outside the node networks',
    pools: [buildPool('a', '198.51.100.0/24')],
    services: buildServices(1),
    expected: ['198.51.100.0'],
  },
  {
    name: 'Allocator assigns both addresses of a /31',
    pools: [buildPool('a', '192.0.2.8/31')],
    services: buildServices(2),
    expected: ['192.0.2.8', '192.0.2.9'],
  },
  {
    name: 'Allocator does not move a Service to another pool because of a probe reply',
    pools: [buildPool('a', '192.0.2.4/32'), buildPool('b', '198.51.100.7/32')],
    services: buildServices(2),
    expected: ['192.0.2.4 with a warning', '198.51.100.7'],
  },
  {
    name: "Allocator assigns the gateway's address on request, with a warning",
    pools: [WHOLE_SUBNET_POOL],
    services: [buildService('s', withMetallbAnnotations({ loadBalancerIPs: '192.0.2.1' }))],
    expected: ['192.0.2.1 with a warning'],
  },
  {
    name: "Allocator assigns the name server's address to a DNS Service without a warning",
    pools: [WHOLE_SUBNET_POOL],
    services: [withDnsPort(buildService('s', withMetallbAnnotations({ loadBalancerIPs: '192.0.2.2' })))],
    expected: ['192.0.2.2'],
  },
  {
    name: "Allocator lets a Service keep the gateway's address",
    pools: [WHOLE_SUBNET_POOL],
    services: [buildService('s', withIngressIps('192.0.2.1'))],
    expected: ['192.0.2.1'],
  },
]
for (const { name, pools, services, expected } of CASES) {
  test(name, () => assert.deepEqual(createFixture(pools, services).reconcile(), expected))
}

test('Allocator withholds an excluded address after its Service is deleted, until the exclusion ends', () => {
  const { allocator, reconcile } = createFixture(
    [buildPool('a', '192.0.2.1/32')],
    [buildService('old', withIngressIps('192.0.2.1')), buildService('new')],
  )
  reconcile()
  allocator.onServiceDeleted('default/old')
  assert.match(reconcile().join(), /0 of 1 in use and 1 assigned only on request/)
  assert.equal(allocator.table.getCounters()[0]?.availableIPv4, 0n)
  allocator.setExcludedAddresses(new Map())
  assert.deepEqual(reconcile(), ['192.0.2.1'])
})

test('Allocator skips the IPv6 network address and the gateway', () => {
  const { allocator } = createFixture([buildPool('a', '2001:db8::/64')], [])
  assert.deepEqual(allocator.table.listFree('a', 'ipv6').next().value, parseIp('2001:db8::2'))
})

test('findAssignedInfrastructureAddress flags Services on a gateway or name server address, but not a DNS Service on the latter or a mere in-use hint', () => {
  const services = [
    buildServiceWithAddress('192.0.2.1'),
    buildServiceWithAddress('192.0.2.2'),
    withDnsPort(buildServiceWithAddress('192.0.2.2')),
    buildServiceWithAddress('192.0.2.4'),
  ]
  assert.deepEqual(
    services.map((item) => findAssignedInfrastructureAddress(item, EXCLUDED)?.kind),
    ['gateway', 'nameServer', undefined, undefined],
  )
  assert.deepEqual(
    new Set(listInfrastructureAddresses(EXCLUDED, services).map(({ kind }) => kind)),
    new Set(['node', 'gateway', 'network']),
  )
})

const REQUEST = withMetallbAnnotations({ loadBalancerIPs: '192.0.2.3' })
const OWN_ADDRESS_CASES = [
  { name: 'requests it on the only node', nodes: ['n'], request: REQUEST },
  { name: 'has not requested it', nodes: ['n'], request: {}, isReported: true },
  { name: 'requests it, and the advertisement selects all nodes', nodes: ['n', 'o'], request: REQUEST, isWarned: true },
  {
    name: 'requests it, and the advertisement selects only that node',
    nodes: ['n', 'o'],
    advertisement: { nodeSelectors: [{ matchLabels: { host: 'n' } }] },
    request: REQUEST,
  },
]

for (const { name, nodes, advertisement = {}, request, isReported = false, isWarned = false } of OWN_ADDRESS_CASES) {
  test(`a node's address on a Service is ${isReported ? 'a' : 'no'} problem if the Service ${name}`, () => {
    const nodeObjects = nodes.map((host, at) =>
      buildNodeObject(host, { host }, { addresses: [{ type: 'InternalIP', address: `192.0.2.${3 + at}` }] }),
    )
    const objects = [...nodeObjects, buildPoolObject('a', ['192.0.2.2/31']), buildL2Advertisement('a', advertisement)]
    const excluded = buildExcludedAddresses(loadConfig(objects, { namespace: NAMESPACE }).model)
    const service = buildService('s', { ...request, ...withIngressIps('192.0.2.3') })
    assert.equal(findAssignedInfrastructureAddress(service, excluded) !== undefined, isReported)
    assert.equal(listInfrastructureAddresses(excluded, [service]).length, nodes.length - Number(!isReported))

    const { allocator, reconcile } = createFixture([buildPool('a', '192.0.2.2/31')], [buildService('s', REQUEST)])
    allocator.setExcludedAddresses(excluded)
    assert.deepEqual(reconcile(), [`192.0.2.3${isWarned ? ' with a warning' : ''}`])
  })
}

const VIP = '192.0.2.1'
const REQUESTS_VIP = withMetallbAnnotations({ loadBalancerIPs: VIP })
const SHARES = withMetallbAnnotations({ 'allow-shared-ip': 'key' })
const VIP_ERROR = `${VIP} is the VIP of the API server, which no Service can have. Use another address.`
const VIP_CASES = [
  { name: 'skips the VIP', services: buildServices(1), expected: ['192.0.2.2'] },
  { name: 'denies the VIP to an annotation', services: [buildService('s', REQUESTS_VIP)], expected: [VIP_ERROR] },
  {
    name: 'denies the VIP to spec.loadBalancerIP',
    services: [buildService('s', { loadBalancerIp: VIP })],
    expected: [VIP_ERROR],
  },
  {
    name: 'leaves a VIP that is not served to its Service, but does not share it',
    services: [buildService('a', { ...withIngressIps(VIP), ...SHARES }), withDnsPort(buildService('b', SHARES))],
    expected: [VIP, '192.0.2.2'],
  },
  {
    name: 'replaces a VIP that is served',
    isServing: true,
    services: [buildServiceWithAddress(VIP)],
    expected: ['192.0.2.2'],
  },
  {
    name: 'revokes a requested VIP that is served',
    isServing: true,
    services: [buildService('s', { ...withIngressIps(VIP), ...REQUESTS_VIP })],
    expected: [VIP_ERROR],
  },
]

for (const { name, services, isServing = false, expected } of VIP_CASES) {
  test(`Allocator ${name}`, () => {
    const { allocator, reconcile } = createFixture([buildPool('a', '192.0.2.1-192.0.2.2')], services)
    allocator.setExcludedAddresses(buildExcludedAddresses(null, [], {}, [{ address: VIP, isServing }]))
    assert.deepEqual(reconcile().slice(0, services.length), expected)
  })
}
