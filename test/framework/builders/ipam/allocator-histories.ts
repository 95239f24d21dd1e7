// SPDX-License-Identifier: Apache-2.0
/** Generates and plays random histories of Service and pool changes, for the allocator's property tests. */
import * as fc from 'fast-check'
import type { AllocationTable } from '../../../../src/ipam/allocation-table.ts'
import { isBuggyIp } from '../../../../src/ipam/free-ranges.ts'
import type { Pool } from '../../../../src/model/pool/pool.ts'
import type { Service } from '../../../../src/model/service/service.ts'
import { AllocatorFixture } from './allocator-fixture.ts'
import { buildLabelSelector, buildPool, buildService, withServiceAllocation } from './parsed-objects.ts'

const ADDRESSES = [
  '192.0.2.254-192.0.3.1',
  '192.0.2.250-192.0.2.251 2001:db8::/127',
  '198.51.100.0/31',
  '2001:db8:1::/127',
  '203.0.113.7/32 2001:db8:2::/128 203.0.113.4/31',
]
/** Returns an arbitrary that produces `usual` five times out of six. */
function mostly<T>(usual: T, ...others: T[]): fc.Arbitrary<T> {
  return fc.oneof({ weight: 5, arbitrary: fc.constant(usual) }, { weight: 1, arbitrary: fc.constantFrom(...others) })
}

const PINS = [
  withServiceAllocation({ namespaces: ['red'] }),
  withServiceAllocation({ priority: 2, selectors: [buildLabelSelector('tier', 'web')] }),
  withServiceAllocation({ priority: 1, namespaces: ['red', 'blue'], selectors: [buildLabelSelector('tier', 'web')] }),
  withServiceAllocation({ namespaces: [] }),
]
const poolArbitrary = fc.record({
  addresses: fc.constantFrom(...ADDRESSES),
  name: fc.constantFrom('p', 'q', 'r', 's', 't'),
  pin: mostly<Partial<Pool>>({}, ...PINS),
  autoAssign: mostly(true, false),
  avoidBuggyIps: fc.boolean(),
})
/** Random pool lists without duplicate names or addresses, as in every valid configuration. */
const poolsArbitrary = fc
  .uniqueArray(poolArbitrary, { minLength: 1, maxLength: 4, size: 'max', selector: ({ addresses }) => addresses })
  .map((list) => [...new Map(list.map((fields) => [fields.name, fields])).values()])
  .map((list) => list.map(({ name, addresses, pin, ...fields }) => buildPool(name, addresses, { ...fields, ...pin })))

const REQUESTS = [
  '192.0.2.255',
  '192.0.2.250',
  '198.51.100.1',
  '2001:db8::1',
  '192.0.2.250,2001:db8::',
  '203.0.113.7',
  'x',
]
const portsArbitrary = fc.subarray(['TCP/80', 'TCP/81', 'UDP/80'])
const families: fc.Arbitrary<Partial<Service>> = fc.constantFrom<Partial<Service>>(
  { clusterFamilies: ['ipv4'] },
  { clusterFamilies: ['ipv4'], ipFamilyPolicy: 'PreferDualStack' },
  { clusterFamilies: ['ipv6'] },
  { clusterFamilies: ['ipv4', 'ipv6'], ipFamilyPolicy: 'PreferDualStack' },
  { clusterFamilies: ['ipv6', 'ipv4'], ipFamilies: ['ipv6', 'ipv4'], ipFamilyPolicy: 'PreferDualStack' },
  { clusterFamilies: ['ipv4', 'ipv6'], ipFamilyPolicy: 'RequireDualStack' },
)
export const serviceArbitrary = fc
  .record({
    key: fc.constantFrom(...['red', 'blue'].flatMap((namespace) => [1, 2, 3, 4, 5].map((i) => `${namespace}/s${i}`))),
    families,
    type: mostly('LoadBalancer', 'ClusterIP'),
    request: mostly('', ...REQUESTS),
    pool: mostly('', 'p', 'q', 'r'),
    sharing: fc.constantFrom('', 'k', 'k', 'm'),
    local: mostly(false, true),
    ports: portsArbitrary,
    tier: fc.constantFrom('web', 'db'),
    createdMs: fc.nat(3),
  })
  .map((drawn) =>
    buildService(drawn.key, {
      ...drawn.families,
      type: drawn.type,
      createdMs: drawn.createdMs,
      labels: { tier: drawn.tier },
      externalTrafficPolicy: drawn.local ? 'Local' : 'Cluster',
      podSelector: { tier: drawn.tier },
      ports: drawn.ports.map((text) => ({ protocol: text.slice(0, 3), port: Number(text.slice(4)) })),
      annotations: {
        'metallb.io/loadBalancerIPs': drawn.request,
        'metallb.io/address-pool': drawn.pool,
        'metallb.io/allow-shared-ip': drawn.sharing,
      },
    }),
  )

type Change = { type: 'apply'; service: Service } | { type: 'delete'; key: string } | { type: 'pools'; pools: Pool[] }
const changeArbitrary: fc.Arbitrary<Change> = fc.oneof(
  { weight: 8, arbitrary: serviceArbitrary.map((drawn) => ({ type: 'apply' as const, service: drawn })) },
  { weight: 2, arbitrary: serviceArbitrary.map(({ key }) => ({ type: 'delete' as const, key })) },
  { weight: 1, arbitrary: poolsArbitrary.map((pools) => ({ type: 'pools' as const, pools })) },
)
export const historyArbitrary = fc.record({
  pools: poolsArbitrary,
  changes: fc.array(changeArbitrary, { minLength: 5, maxLength: 40, size: 'max' }),
})

/** Applies a history to a new cluster, and calls `check` after each change. */
export function runHistory(
  { pools, changes }: { pools: Pool[]; changes: Change[] },
  check: (cluster: AllocatorFixture) => void,
): AllocatorFixture {
  const cluster = new AllocatorFixture(pools)
  for (const change of changes) {
    if (change.type === 'apply') cluster.apply(change.service)
    else if (change.type === 'delete') cluster.delete(change.key)
    else cluster.configure(change.pools)
    check(cluster)
  }
  return cluster
}

/** Independent reimplementation of the rules in ip-sharing.ts. */
const getSharingKey = ({ annotations }: Service) => annotations['metallb.io/allow-shared-ip']
const getBackendKey = (of: Service) => (of.externalTrafficPolicy === 'Local' ? `tier=${of.podSelector['tier']}` : '')

export function mayShare(one: Service, other: Service): boolean {
  const usedPorts = new Set(one.ports.map(({ protocol, port }) => protocol + port))
  return (
    getSharingKey(one) !== '' &&
    getSharingKey(one) === getSharingKey(other) &&
    getBackendKey(one) === getBackendKey(other) &&
    !other.ports.some(({ protocol, port }) => usedPorts.has(protocol + port))
  )
}

/** Returns every address that the pool may assign, in the order of its spec. */
export function listAssignableAddresses(table: AllocationTable, name: string) {
  const { blocks = [], avoidBuggyIps } = table.pools.find((item) => item.name === name) ?? {}
  const ips = blocks.flatMap(({ range: { family, first, last } }) =>
    Array.from({ length: Number(last - first) + 1 }, (_, i) => ({ family, bits: first + BigInt(i) })),
  )
  return ips.filter((ip) => !(avoidBuggyIps && isBuggyIp(ip)))
}
