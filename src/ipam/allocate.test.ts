// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildLabelSelector,
  buildPool,
  buildService,
  IPV6_ONLY,
  PREFER_DUAL_STACK,
  REQUIRE_DUAL_STACK,
  withMetallbAnnotations,
  withPorts,
  withServiceAllocation,
} from '../../test/framework/builders/ipam/parsed-objects.ts'
import type { Pool } from '../model/pool.ts'
import type { Service } from '../model/service.ts'
import { formatIp } from '../net/ip.ts'
import { findAllocation } from './allocate.ts'
import type { AllocationErrorCode } from './allocation-error.ts'
import { parseAllocationRequest } from './allocation-request.ts'
import { AllocationTable } from './allocation-table.ts'
import { convergeService } from './converge.ts'

type Fields = Partial<Service>
type Fixture = Readonly<{ pools: Pool[]; others?: Service[] }>

function allocateInFixture({ pools, others = [] }: Fixture, fields: Fields) {
  const table = new AllocationTable(pools)
  for (const other of others) assert.equal(convergeService(table, other).error, null, `${other.key} gets its address`)
  return findAllocation(table, parseAllocationRequest(buildService('web', fields)))
}

const dualStackPool = buildPool('both', '192.0.2.0/31 2001:db8::/127')
const ipv4Pool = buildPool('four', '198.51.100.0/31')
const ipv6Pool = buildPool('six', '2001:db8:6::/127')
const manualAssign = { autoAssign: false }
const requestIps = (...ips: string[]) => withMetallbAnnotations({ loadBalancerIPs: ips.join(',') })
const requestPool = (name: string) => withMetallbAnnotations({ 'address-pool': name })
const buildServiceRequesting = (key: string, address: string, fields: Fields = {}) =>
  buildService(key, { ...requestIps(address), ...fields })
const withSharingKey = (key: string) => withMetallbAnnotations({ 'allow-shared-ip': key })

const SUCCESS_CASES: [name: string, fixture: Fixture, fields: Fields, pool: string, ...ips: string[]][] = [
  ['the first address of the only pool', { pools: [ipv4Pool] }, {}, 'four', '198.51.100.0'],
  [
    'the next free address when the first is in use',
    { pools: [ipv4Pool], others: [buildService('a')] },
    {},
    'four',
    '198.51.100.1',
  ],
  [
    'the first free address in a gap between allocations',
    { pools: [buildPool('a', '192.0.2.0/24')], others: [buildService('a'), buildServiceRequesting('b', '192.0.2.2')] },
    {},
    'a',
    '192.0.2.1',
  ],
  [
    '.1 instead of .0 when avoidBuggyIPs is set',
    { pools: [buildPool('a', '192.0.2.0/24', { avoidBuggyIps: true })] },
    {},
    'a',
    '192.0.2.1',
  ],
  [
    'from pools in name order',
    { pools: [buildPool('b', '192.0.2.0/24'), buildPool('a', '192.0.3.0/24')] },
    {},
    'a',
    '192.0.3.0',
  ],
  [
    'from the next pool when the first is exhausted',
    { pools: [buildPool('a', '192.0.3.0/32'), buildPool('b', '192.0.2.0/24')], others: [buildService('x')] },
    {},
    'b',
    '192.0.2.0',
  ],
  [
    'from another pool when the first has autoAssign off',
    { pools: [buildPool('a', '192.0.3.0/24', manualAssign), buildPool('b', '192.0.2.0/24')] },
    {},
    'b',
    '192.0.2.0',
  ],
  [
    'from a pool with autoAssign off that is requested by name',
    { pools: [buildPool('a', '192.0.3.0/24', manualAssign), ipv4Pool] },
    requestPool('a'),
    'a',
    '192.0.3.0',
  ],
  [
    'a requested address from a pool with autoAssign off',
    { pools: [buildPool('a', '192.0.3.0/24', manualAssign), ipv4Pool] },
    requestIps('192.0.3.9'),
    'a',
    '192.0.3.9',
  ],
  // Pinned pools
  [
    "from a pool pinned to the Service's namespace first",
    {
      pools: [
        buildPool('a', '192.0.2.0/24'),
        buildPool('z', '192.0.3.0/24', withServiceAllocation({ namespaces: ['default'] })),
      ],
    },
    {},
    'z',
    '192.0.3.0',
  ],
  [
    'from a pool pinned to a label of the Service first',
    {
      pools: [
        buildPool('a', '192.0.2.0/24'),
        buildPool('z', '192.0.3.0/24', withServiceAllocation({ selectors: [buildLabelSelector('tier', 'web')] })),
      ],
    },
    { labels: { tier: 'web' } },
    'z',
    '192.0.3.0',
  ],
  [
    'from an unpinned pool when the other is pinned to another namespace',
    {
      pools: [
        buildPool('a', '192.0.2.0/24', withServiceAllocation({ namespaces: ['prod'] })),
        buildPool('z', '192.0.3.0/24'),
      ],
    },
    {},
    'z',
    '192.0.3.0',
  ],
  [
    "from an unpinned pool when a pinned pool's namespace matches but its label does not",
    {
      pools: [
        buildPool(
          'a',
          '192.0.2.0/24',
          withServiceAllocation({ namespaces: ['default'], selectors: [buildLabelSelector('tier', 'web')] }),
        ),
        buildPool('z', '192.0.3.0/24'),
      ],
    },
    {},
    'z',
    '192.0.3.0',
  ],
  [
    'from a pool when one of several serviceSelectors matches',
    {
      pools: [
        buildPool(
          'z',
          '192.0.3.0/24',
          withServiceAllocation({ selectors: [buildLabelSelector('tier', 'db'), buildLabelSelector('tier', 'web')] }),
        ),
      ],
    },
    { labels: { tier: 'web' } },
    'z',
    '192.0.3.0',
  ],
  [
    'from an unpinned pool when the pinned pool has autoAssign off',
    {
      pools: [
        buildPool('a', '192.0.2.0/24', { ...manualAssign, ...withServiceAllocation({ namespaces: ['default'] }) }),
        ipv4Pool,
      ],
    },
    {},
    'four',
    '198.51.100.0',
  ],
  [
    'from a pool whose serviceAllocation has only a priority before an unpinned pool',
    {
      pools: [
        buildPool('a', '192.0.2.0/24'),
        buildPool('z', '192.0.3.0/24', withServiceAllocation({ priority: 5, selectors: [{ requirements: [] }] })),
      ],
    },
    {},
    'z',
    '192.0.3.0',
  ],
  [
    'from the pool with the lower priority number first',
    {
      pools: [
        buildPool('a', '192.0.2.0/24', withServiceAllocation({ priority: 20, namespaces: ['default'] })),
        buildPool('b', '192.0.3.0/24', withServiceAllocation({ priority: 10, namespaces: ['default'] })),
      ],
    },
    {},
    'b',
    '192.0.3.0',
  ],
  [
    'from a pool with a priority before a pool without one',
    {
      pools: [
        buildPool('a', '192.0.2.0/24', withServiceAllocation({ namespaces: ['default'] })),
        buildPool('b', '192.0.3.0/24', withServiceAllocation({ priority: 1000, namespaces: ['default'] })),
      ],
    },
    {},
    'b',
    '192.0.3.0',
  ],
  [
    'from a pool with a positive priority before a pool with a negative one',
    {
      pools: [
        buildPool('a', '192.0.2.0/24', withServiceAllocation({ priority: -1, namespaces: ['default'] })),
        buildPool('b', '192.0.3.0/24', withServiceAllocation({ priority: 1000, namespaces: ['default'] })),
      ],
    },
    {},
    'b',
    '192.0.3.0',
  ],
  [
    'from pools of equal priority in name order',
    {
      pools: [
        buildPool('b', '192.0.2.0/24', withServiceAllocation({ priority: 7, namespaces: ['default'] })),
        buildPool(
          'a',
          '192.0.3.0/24',
          withServiceAllocation({ priority: 7, selectors: [buildLabelSelector('tier', 'web')] }),
        ),
      ],
    },
    { labels: { tier: 'web' } },
    'a',
    '192.0.3.0',
  ],
  [
    'from an unpinned pool when the pinned pool is exhausted',
    {
      pools: [ipv4Pool, buildPool('z', '192.0.3.0/32', withServiceAllocation({ namespaces: ['default'] }))],
      others: [buildService('x')],
    },
    {},
    'four',
    '198.51.100.0',
  ],
  [
    'a requested address from a pool whose serviceAllocation selects nothing',
    { pools: [buildPool('a', '192.0.2.0/24', withServiceAllocation({}))] },
    requestIps('192.0.2.7'),
    'a',
    '192.0.2.7',
  ],
  [
    'from a requested pool whose serviceAllocation selects nothing',
    { pools: [buildPool('a', '192.0.2.0/24', withServiceAllocation({}))] },
    requestPool('a'),
    'a',
    '192.0.2.0',
  ],
  // IP families
  ['an IPv6 address to an IPv6 Service', { pools: [dualStackPool] }, IPV6_ONLY, 'both', '2001:db8::'],
  [
    "from the first pool that has the Service's IP family",
    { pools: [ipv4Pool, ipv6Pool] },
    IPV6_ONLY,
    'six',
    '2001:db8:6::',
  ],
  [
    'one address of each family to a dual-stack Service, IPv4 first',
    { pools: [dualStackPool] },
    PREFER_DUAL_STACK,
    'both',
    '192.0.2.0',
    '2001:db8::',
  ],
  [
    'IPv4 first even if spec.ipFamilies lists IPv6 first',
    { pools: [dualStackPool] },
    { ...PREFER_DUAL_STACK, ipFamilies: ['ipv6', 'ipv4'] },
    'both',
    '192.0.2.0',
    '2001:db8::',
  ],
  [
    'from the first dual-stack pool for RequireDualStack',
    { pools: [buildPool('a', '198.51.100.0/31'), dualStackPool, ipv6Pool] },
    REQUIRE_DUAL_STACK,
    'both',
    '192.0.2.0',
    '2001:db8::',
  ],
  [
    'both families from a later pool for PreferDualStack',
    { pools: [buildPool('a', '198.51.100.0/31'), dualStackPool] },
    PREFER_DUAL_STACK,
    'both',
    '192.0.2.0',
    '2001:db8::',
  ],
  [
    'the primary family for PreferDualStack when no pool has both',
    { pools: [buildPool('a6', '2001:db8:6::/127'), buildPool('b4', '198.51.100.0/31')] },
    PREFER_DUAL_STACK,
    'b4',
    '198.51.100.0',
  ],
  [
    'IPv6 for PreferDualStack when spec.ipFamilies lists it first and no pool has both',
    { pools: [buildPool('a4', '198.51.100.0/31'), buildPool('b6', '2001:db8:6::/127')] },
    { ...PREFER_DUAL_STACK, ipFamilies: ['ipv6', 'ipv4'] },
    'b6',
    '2001:db8:6::',
  ],
  [
    'the secondary family for PreferDualStack when no pool has the primary one',
    { pools: [ipv6Pool] },
    PREFER_DUAL_STACK,
    'six',
    '2001:db8:6::',
  ],
  [
    "only IPv6 for PreferDualStack when the pool's IPv4 addresses are exhausted",
    { pools: [buildPool('a', '192.0.2.0/32 2001:db8::/64')], others: [buildService('x')] },
    PREFER_DUAL_STACK,
    'a',
    '2001:db8::',
  ],
  [
    'one address for PreferDualStack with one cluster IP',
    { pools: [dualStackPool] },
    { ipFamilyPolicy: 'PreferDualStack' },
    'both',
    '192.0.2.0',
  ],
  [
    'from a pinned single-stack pool before an unpinned dual-stack pool for PreferDualStack',
    { pools: [dualStackPool, buildPool('z', '192.0.3.0/24', withServiceAllocation({ namespaces: ['default'] }))] },
    PREFER_DUAL_STACK,
    'z',
    '192.0.3.0',
  ],
  [
    'from an unpinned dual-stack pool for RequireDualStack when the pinned pool is single-stack',
    { pools: [dualStackPool, buildPool('z', '192.0.3.0/24', withServiceAllocation({ namespaces: ['default'] }))] },
    REQUIRE_DUAL_STACK,
    'both',
    '192.0.2.0',
    '2001:db8::',
  ],
  [
    'one address for PreferDualStack from a requested single-stack pool',
    { pools: [ipv4Pool, dualStackPool] },
    { ...PREFER_DUAL_STACK, ...requestPool('four') },
    'four',
    '198.51.100.0',
  ],
  // Requested addresses
  ['exactly the requested address', { pools: [ipv4Pool] }, requestIps('198.51.100.1'), 'four', '198.51.100.1'],
  [
    'both requested addresses in the requested order',
    { pools: [dualStackPool] },
    { ...PREFER_DUAL_STACK, ...requestIps('2001:db8::1', '192.0.2.1') },
    'both',
    '2001:db8::1',
    '192.0.2.1',
  ],
  [
    'both requested addresses for SingleStack with two cluster IPs',
    { pools: [dualStackPool] },
    { ...PREFER_DUAL_STACK, ipFamilyPolicy: 'SingleStack', ...requestIps('192.0.2.1', '2001:db8::1') },
    'both',
    '192.0.2.1',
    '2001:db8::1',
  ],
  [
    'the requested address from the requested pool',
    { pools: [ipv4Pool] },
    withMetallbAnnotations({ loadBalancerIPs: '198.51.100.1', 'address-pool': 'four' }),
    'four',
    '198.51.100.1',
  ],
  ['spec.loadBalancerIP', { pools: [ipv4Pool] }, { loadBalancerIp: '198.51.100.1' }, 'four', '198.51.100.1'],
  [
    'an address that a Service in another namespace uses with the same sharing key',
    { pools: [ipv4Pool], others: [buildService('prod/a', withSharingKey('k'))] },
    { ...withSharingKey('k'), ...withPorts('TCP/81') },
    'four',
    '198.51.100.0',
  ],
  // Sharing without a requested address
  [
    "the first shared address on which the Service's ports are free",
    {
      pools: [buildPool('a', '192.0.2.0/24')],
      others: [buildService('a', withSharingKey('k')), buildService('b', withSharingKey('k'))],
    },
    { ...withSharingKey('k'), ...withPorts('UDP/80') },
    'a',
    '192.0.2.0',
  ],
  [
    'a free address that comes before a shareable one',
    {
      pools: [buildPool('a', '192.0.2.0/24')],
      others: [
        buildServiceRequesting('a', '192.0.2.5', {
          annotations: { 'metallb.io/loadBalancerIPs': '192.0.2.5', 'metallb.io/allow-shared-ip': 'k' },
        }),
      ],
    },
    { ...withSharingKey('k'), ...withPorts('TCP/81') },
    'a',
    '192.0.2.0',
  ],
  [
    'a shareable address when no address is free',
    { pools: [buildPool('a', '192.0.2.0/32')], others: [buildService('a', withSharingKey('k'))] },
    { ...withSharingKey('k'), ...withPorts('TCP/81') },
    'a',
    '192.0.2.0',
  ],
  [
    'the next address when the port is in use on the shared one',
    { pools: [buildPool('a', '192.0.2.0/31')], others: [buildService('a', withSharingKey('k'))] },
    withSharingKey('k'),
    'a',
    '192.0.2.1',
  ],
  [
    'a free address when the sharing keys differ',
    { pools: [buildPool('a', '192.0.2.0/31')], others: [buildService('a', withSharingKey('k'))] },
    { ...withSharingKey('m'), ...withPorts('TCP/81') },
    'a',
    '192.0.2.1',
  ],
  [
    'shared addresses of both families',
    { pools: [dualStackPool], others: [buildService('a', { ...PREFER_DUAL_STACK, ...withSharingKey('k') })] },
    { ...PREFER_DUAL_STACK, ...withSharingKey('k'), ...withPorts('TCP/81') },
    'both',
    '192.0.2.0',
    '2001:db8::',
  ],
]
for (const [name, fixture, fields, expectedPool, ...ips] of SUCCESS_CASES) {
  test(`findAllocation assigns ${name}`, () => {
    const found = allocateInFixture(fixture, fields)
    assert.ok(found.ok, found.ok ? '' : found.error.message)
    assert.deepEqual([found.candidate.pool, ...found.candidate.ips.map(formatIp)], [expectedPool, ...ips])
  })
}

const FAILURE_CASES: [
  name: string,
  fixture: Fixture,
  fields: Fields,
  code: AllocationErrorCode,
  message: string,
  ...waitsFor: string[],
][] = [
  [
    'an exhausted pool',
    { pools: [buildPool('a', '192.0.2.0/31')], others: [buildService('x'), buildService('y')] },
    {},
    'poolExhausted',
    'no available IPs: pool a is full: 2 of 2 in use',
    'a',
  ],
  [
    'an exhausted pool that is requested by name',
    { pools: [buildPool('a', '192.0.2.0/32'), ipv4Pool], others: [buildService('x')] },
    requestPool('a'),
    'poolExhausted',
    'no available IPs in pool "a": pool a is full: 1 of 1 in use',
    'a',
  ],
  [
    'several exhausted pools',
    {
      pools: [buildPool('a', '192.0.2.0/32'), buildPool('b', '192.0.3.0/32')],
      others: [buildService('x'), buildService('y')],
    },
    {},
    'poolExhausted',
    'no available IPs: pool a is full: 1 of 1 in use; pool b is full: 1 of 1 in use',
    'a',
    'b',
  ],
  [
    'five exhausted pools, of which the message lists three',
    {
      pools: [1, 2, 3, 4, 5].map((i) => buildPool(`p${i}`, `192.0.2.${i}/32`)),
      others: [1, 2, 3, 4, 5].map((i) => buildService(`x${i}`)),
    },
    {},
    'poolExhausted',
    'no available IPs: pool p1 is full: 1 of 1 in use; pool p2 is full: 1 of 1 in use; pool p3 is full: 1 of 1 in use; 2 more',
    'p1',
    'p2',
    'p3',
    'p4',
    'p5',
  ],
  [
    'a pool that is exhausted in one IP family',
    { pools: [buildPool('a', '192.0.2.0/32 2001:db8::/64')], others: [buildService('x')] },
    REQUIRE_DUAL_STACK,
    'poolExhausted',
    'no available IPs: pool a is full in IPv4: 1 of 1 in use',
    'a',
  ],
  [
    "an exhausted pool, and waits only for pools of the Service's IP family",
    { pools: [buildPool('a', '192.0.2.0/32'), ipv6Pool], others: [buildService('x')] },
    {},
    'poolExhausted',
    'no available IPs: pool a is full: 1 of 1 in use',
    'a',
  ],
  [
    'PreferDualStack, and names only the exhausted families',
    {
      pools: [buildPool('a', '192.0.2.0/32'), ipv6Pool],
      others: [buildService('x'), buildService('y', IPV6_ONLY), buildService('z', IPV6_ONLY)],
    },
    PREFER_DUAL_STACK,
    'poolExhausted',
    'no available IPs: pool a is full: 1 of 1 in use; pool six is full: 2 of 2 in use',
    'a',
    'six',
  ],
  [
    'an IP family that no pool has',
    { pools: [ipv4Pool] },
    IPV6_ONLY,
    'poolLacksFamily',
    'no available IPs: pool four does not have IPv6 addresses to assign',
  ],
  [
    "a requested pool without the Service's IP family",
    { pools: [ipv4Pool, ipv6Pool] },
    { ...IPV6_ONLY, ...requestPool('four') },
    'poolLacksFamily',
    'no available IPs: pool four does not have IPv6 addresses to assign',
  ],
  [
    'RequireDualStack with only single-stack pools',
    { pools: [ipv4Pool, ipv6Pool] },
    REQUIRE_DUAL_STACK,
    'poolLacksFamily',
    'no available IPs: none of the pools four and six has both IPv4 and IPv6 addresses to assign',
  ],
  [
    'SingleStack with two cluster IPs',
    { pools: [dualStackPool] },
    { ...PREFER_DUAL_STACK, ipFamilyPolicy: 'SingleStack' },
    'familyMismatch',
    'ipFamilyPolicy is SingleStack, but the Service has cluster IPs of both families: make it PreferDualStack',
  ],
  [
    'autoAssign off in all pools',
    { pools: [buildPool('a', '192.0.2.0/24', manualAssign), buildPool('b', '192.0.3.0/24', manualAssign)] },
    {},
    'autoAssignOff',
    'no available IPs: pools a and b have autoAssign off: name the pool in annotation metallb.io/address-pool',
  ],
  [
    'pools that are all pinned to other Services',
    {
      pools: [
        buildPool('a', '192.0.2.0/24', withServiceAllocation({ namespaces: ['x'] })),
        buildPool('b', '192.0.3.0/24', withServiceAllocation({ selectors: [buildLabelSelector('zone', 'a', 'b')] })),
      ],
    },
    {},
    'noAvailablePool',
    'no available IPs: no pool selects this Service: pool a is restricted to namespaces other than default; pool b does not select this Service: its serviceSelectors require other labels',
  ],
  [
    'a pool whose serviceAllocation selects nothing',
    { pools: [buildPool('a', '192.0.2.0/24', withServiceAllocation({}))] },
    {},
    'noAvailablePool',
    'no available IPs: no pool selects this Service: pool a has a serviceAllocation that selects nothing',
  ],
  [
    'an unknown pool, and lists the existing pools',
    { pools: [buildPool('b', '192.0.2.0/24'), buildPool('a', '192.0.3.0/24')] },
    requestPool('x'),
    'unknownPool',
    'unknown pool "x"; available pools: a and b',
  ],
  [
    'an unknown pool, and names the only existing pool',
    { pools: [ipv4Pool] },
    requestPool('x'),
    'unknownPool',
    'unknown pool "x"; available pools: four',
  ],
  [
    'a requested pool that is pinned to another namespace',
    { pools: [buildPool('b', '192.0.2.0/24', withServiceAllocation({ namespaces: ['x'] }))] },
    requestPool('b'),
    'poolNotForService',
    'pool b not compatible for ip assignment: pool b is restricted to namespaces other than default',
  ],
  [
    'a requested address whose pool is pinned to other namespaces',
    { pools: [buildPool('b', '192.0.2.0/24', withServiceAllocation({ namespaces: ['x', 'y'] }))] },
    requestIps('192.0.2.9'),
    'poolNotForService',
    'pool b not compatible for ip assignment: 192.0.2.9 belongs to pool b, which is restricted to namespaces other than default',
  ],
  [
    'a requested pool that requires a label that the Service does not have',
    {
      pools: [
        buildPool(
          'p',
          '10.0.3.100-10.0.3.130',
          withServiceAllocation({
            priority: 100,
            namespaces: ['default'],
            selectors: [buildLabelSelector('metallb.io/class', 'internal')],
          }),
        ),
      ],
    },
    withMetallbAnnotations({ 'address-pool': 'p', loadBalancerIPs: '10.0.3.110' }),
    'poolNotForService',
    'pool p not compatible for ip assignment: 10.0.3.110 belongs to pool p, which does not select this Service: it requires label metallb.io/class=internal',
  ],
  [
    'a requested pool whose serviceSelectors all fail to match',
    {
      pools: [
        buildPool(
          'p',
          '192.0.2.0/24',
          withServiceAllocation({
            selectors: [
              {
                requirements: [
                  { key: 'a', operator: 'Exists', values: [] },
                  { key: 'b', operator: 'DoesNotExist', values: [] },
                ],
              },
              {
                requirements: [
                  { key: 'a', operator: 'NotIn', values: ['x', ''] },
                  { key: 'b', operator: 'Exists', values: [] },
                ],
              },
            ],
          }),
        ),
      ],
    },
    requestPool('p'),
    'poolNotForService',
    'pool p not compatible for ip assignment: pool p does not select this Service: its serviceSelectors require other labels',
  ],
  [
    'a requested address outside all pools',
    { pools: [ipv4Pool] },
    requestIps('192.0.2.9'),
    'addressInNoPool',
    '["192.0.2.9"] is not allowed in config: no pool contains 192.0.2.9; request an address from a pool',
  ],
  [
    'two requested addresses of which one is outside all pools',
    { pools: [dualStackPool] },
    { ...PREFER_DUAL_STACK, ...requestIps('192.0.2.1', '2001:db8:9::1') },
    'addressInNoPool',
    '["192.0.2.1" "2001:db8:9::1"] is not allowed in config: no pool contains 2001:db8:9::1; request an address from a pool',
  ],
  [
    'requested addresses from two pools',
    { pools: [ipv4Pool, ipv6Pool] },
    { ...PREFER_DUAL_STACK, ...requestIps('198.51.100.1', '2001:db8:6::1') },
    'addressesInTwoPools',
    '["198.51.100.1" "2001:db8:6::1"] is not allowed in config: 198.51.100.1 belongs to pool four, 2001:db8:6::1 belongs to pool six, and all addresses of a Service come from one pool',
  ],
  [
    'a requested address that avoidBuggyIPs excludes',
    { pools: [buildPool('a', '192.0.2.0/24', { avoidBuggyIps: true })] },
    requestIps('192.0.2.0'),
    'addressAvoided',
    '["192.0.2.0"] is not allowed in config: pool a has avoidBuggyIPs set, so it assigns no .0 or .255 addresses',
  ],
  [
    'a requested address of the wrong IP family',
    { pools: [dualStackPool] },
    requestIps('2001:db8::1'),
    'familyMismatch',
    'requested loadBalancer IP(s) ["2001:db8::1"] does not match the ipFamily of the service: request one IPv4 address',
  ],
  [
    'a single requested address with PreferDualStack',
    { pools: [dualStackPool] },
    { ...PREFER_DUAL_STACK, ...requestIps('192.0.2.1') },
    'familyMismatch',
    'requested loadBalancer IP(s) ["192.0.2.1"] does not match the ipFamily of the service: request an IPv4 and an IPv6 address',
  ],
  [
    'two requested addresses with one cluster IP',
    { pools: [dualStackPool] },
    { ...IPV6_ONLY, ...requestIps('192.0.2.1', '2001:db8::1') },
    'familyMismatch',
    'requested loadBalancer IP(s) ["192.0.2.1" "2001:db8::1"] does not match the ipFamily of the service: request one IPv6 address',
  ],
  [
    'a requested address outside the requested pool',
    { pools: [ipv4Pool, dualStackPool] },
    withMetallbAnnotations({ loadBalancerIPs: '192.0.2.1', 'address-pool': 'four' }),
    'poolMismatch',
    'requested loadBalancer IP(s) ["192.0.2.1"] is not compatible with requested address pool "four": pool both contains it; request either the address or the pool',
  ],
  [
    'a headless Service',
    { pools: [ipv4Pool] },
    { headless: true },
    'unknownFamily',
    'the Service has no IP family that an address could match: it is headless (clusterIP None)',
  ],
  [
    'two cluster IPs of the same family',
    { pools: [ipv4Pool] },
    { clusterFamilies: ['ipv4', 'ipv4'] },
    'unknownFamily',
    'the Service has no IP family that an address could match: it has neither one cluster IP nor one of each family',
  ],
  [
    'a malformed requested address',
    { pools: [ipv4Pool] },
    requestIps('x'),
    'invalidRequest',
    '"x" in annotation loadBalancerIPs is not an IP address',
  ],
  // Sharing
  [
    'a requested address that another Service uses',
    { pools: [ipv4Pool], others: [buildService('a')] },
    requestIps('198.51.100.0'),
    'addressInUse',
    `198.51.100.0 belongs to default/a: release it there, request another address, or share it by setting the same annotation metallb.io/allow-shared-ip`,
    'four',
  ],
  [
    'a requested shared address when the Service has no sharing key',
    { pools: [ipv4Pool], others: [buildService('a', withSharingKey('k'))] },
    requestIps('198.51.100.0'),
    'addressInUse',
    `198.51.100.0 belongs to default/a: release it there, request another address, or share it by setting the same annotation metallb.io/allow-shared-ip`,
    'four',
  ],
  [
    'a requested address that is shared under another key',
    {
      pools: [ipv4Pool],
      others: [
        buildService('a', withSharingKey('k')),
        buildService('b', { ...withSharingKey('k'), ...withPorts('TCP/81') }),
      ],
    },
    withMetallbAnnotations({ loadBalancerIPs: '198.51.100.0', 'allow-shared-ip': 'm' }),
    'sharingKeyMismatch',
    `can't change sharing key for "default/web", address also in use by default/a,default/b: 198.51.100.0 is shared under the key "k", not "m"; make the keys equal`,
    'four',
  ],
  [
    'externalTrafficPolicy Local on an address shared with Cluster',
    { pools: [ipv4Pool], others: [buildService('a', withSharingKey('k'))] },
    {
      ...withMetallbAnnotations({ loadBalancerIPs: '198.51.100.0', 'allow-shared-ip': 'k' }),
      ...withPorts('TCP/81'),
      externalTrafficPolicy: 'Local',
      podSelector: { app: 'x' },
    },
    'trafficPolicyMismatch',
    `can't change sharing key for "default/web", address also in use by default/a: sharers of 198.51.100.0 must all have externalTrafficPolicy Cluster, or all Local with one selector`,
    'four',
  ],
  [
    'a port that is in use on the shared address',
    { pools: [ipv4Pool], others: [buildService('a', withSharingKey('k'))] },
    {
      ...withMetallbAnnotations({ loadBalancerIPs: '198.51.100.0', 'allow-shared-ip': 'k' }),
      ...withPorts('TCP/81', 'TCP/80'),
    },
    'portInUse',
    'port TCP/80 is already in use on "198.51.100.0" by default/a: change the port, or request another address',
    'four',
  ],
]
for (const [name, fixture, fields, code, message, ...waitsFor] of FAILURE_CASES) {
  test(`findAllocation returns an error for ${name}`, () => {
    const found = allocateInFixture(fixture, fields)
    assert.deepEqual(found, { ok: false, error: { code, message }, waitsFor })
  })
}

test('findAllocation names at most three users of an address in its error', () => {
  const sharers = Array.from({ length: 9 }, (_, i) =>
    buildService(`s${i}`, { ...withSharingKey('k'), ...withPorts(`TCP/${i + 1}`) }),
  )
  const found = allocateInFixture({ pools: [ipv4Pool], others: sharers }, requestIps('198.51.100.0'))
  assert.ok(!found.ok)
  assert.match(found.error.message, /belongs to default\/s0, default\/s1, default\/s2:/)
})
