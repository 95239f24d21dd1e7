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
import type { Pool } from '../model/pool/pool.ts'
import type { Service } from '../model/service/service.ts'
import { formatIp } from '../net/ip.ts'
import { findAllocation } from './allocate.ts'
import type { AllocationErrorCode } from './allocation-error.ts'
import { parseAllocationRequest } from './allocation-request.ts'
import { AllocationTable } from './allocation-table.ts'
import { convergeService } from './converge-service.ts'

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

const SUCCESS_CASES: Readonly<{
  name: string
  fixture: Fixture
  fields: Fields
  expectedPool: string
  ips: string[]
}>[] = [
  {
    name: 'the first address of the only pool',
    fixture: { pools: [ipv4Pool] },
    fields: {},
    expectedPool: 'four',
    ips: ['198.51.100.0'],
  },
  {
    name: 'the next free address when the first is in use',
    fixture: { pools: [ipv4Pool], others: [buildService('a')] },
    fields: {},
    expectedPool: 'four',
    ips: ['198.51.100.1'],
  },
  {
    name: 'the first free address in a gap between allocations',
    fixture: {
      pools: [buildPool('a', '192.0.2.0/24')],
      others: [buildService('a'), buildServiceRequesting('b', '192.0.2.2')],
    },
    fields: {},
    expectedPool: 'a',
    ips: ['192.0.2.1'],
  },
  {
    name: '.1 instead of .0 when avoidBuggyIPs is set',
    fixture: { pools: [buildPool('a', '192.0.2.0/24', { avoidBuggyIps: true })] },
    fields: {},
    expectedPool: 'a',
    ips: ['192.0.2.1'],
  },
  {
    name: 'from pools in name order',
    fixture: { pools: [buildPool('b', '192.0.2.0/24'), buildPool('a', '192.0.3.0/24')] },
    fields: {},
    expectedPool: 'a',
    ips: ['192.0.3.0'],
  },
  {
    name: 'from the next pool when the first is exhausted',
    fixture: { pools: [buildPool('a', '192.0.3.0/32'), buildPool('b', '192.0.2.0/24')], others: [buildService('x')] },
    fields: {},
    expectedPool: 'b',
    ips: ['192.0.2.0'],
  },
  {
    name: 'from another pool when the first has autoAssign off',
    fixture: { pools: [buildPool('a', '192.0.3.0/24', manualAssign), buildPool('b', '192.0.2.0/24')] },
    fields: {},
    expectedPool: 'b',
    ips: ['192.0.2.0'],
  },
  {
    name: 'from a pool with autoAssign off that is requested by name',
    fixture: { pools: [buildPool('a', '192.0.3.0/24', manualAssign), ipv4Pool] },
    fields: requestPool('a'),
    expectedPool: 'a',
    ips: ['192.0.3.0'],
  },
  {
    name: 'a requested address from a pool with autoAssign off',
    fixture: { pools: [buildPool('a', '192.0.3.0/24', manualAssign), ipv4Pool] },
    fields: requestIps('192.0.3.9'),
    expectedPool: 'a',
    ips: ['192.0.3.9'],
  },
  // Pinned pools
  {
    name: "from a pool pinned to the Service's namespace first",
    fixture: {
      pools: [
        buildPool('a', '192.0.2.0/24'),
        buildPool('z', '192.0.3.0/24', withServiceAllocation({ namespaces: ['default'] })),
      ],
    },
    fields: {},
    expectedPool: 'z',
    ips: ['192.0.3.0'],
  },
  {
    name: 'from a pool pinned to a label of the Service first',
    fixture: {
      pools: [
        buildPool('a', '192.0.2.0/24'),
        buildPool('z', '192.0.3.0/24', withServiceAllocation({ selectors: [buildLabelSelector('tier', 'web')] })),
      ],
    },
    fields: { labels: { tier: 'web' } },
    expectedPool: 'z',
    ips: ['192.0.3.0'],
  },
  {
    name: 'from an unpinned pool when the other is pinned to another namespace',
    fixture: {
      pools: [
        buildPool('a', '192.0.2.0/24', withServiceAllocation({ namespaces: ['prod'] })),
        buildPool('z', '192.0.3.0/24'),
      ],
    },
    fields: {},
    expectedPool: 'z',
    ips: ['192.0.3.0'],
  },
  {
    name: "from an unpinned pool when a pinned pool's namespace matches but its label does not",
    fixture: {
      pools: [
        buildPool(
          'a',
          '192.0.2.0/24',
          withServiceAllocation({ namespaces: ['default'], selectors: [buildLabelSelector('tier', 'web')] }),
        ),
        buildPool('z', '192.0.3.0/24'),
      ],
    },
    fields: {},
    expectedPool: 'z',
    ips: ['192.0.3.0'],
  },
  {
    name: 'from a pool when one of several serviceSelectors matches',
    fixture: {
      pools: [
        buildPool(
          'z',
          '192.0.3.0/24',
          withServiceAllocation({ selectors: [buildLabelSelector('tier', 'db'), buildLabelSelector('tier', 'web')] }),
        ),
      ],
    },
    fields: { labels: { tier: 'web' } },
    expectedPool: 'z',
    ips: ['192.0.3.0'],
  },
  {
    name: 'from an unpinned pool when the pinned pool has autoAssign off',
    fixture: {
      pools: [
        buildPool('a', '192.0.2.0/24', { ...manualAssign, ...withServiceAllocation({ namespaces: ['default'] }) }),
        ipv4Pool,
      ],
    },
    fields: {},
    expectedPool: 'four',
    ips: ['198.51.100.0'],
  },
  {
    name: 'from a pool whose serviceAllocation has only a priority before an unpinned pool',
    fixture: {
      pools: [
        buildPool('a', '192.0.2.0/24'),
        buildPool('z', '192.0.3.0/24', withServiceAllocation({ priority: 5, selectors: [{ requirements: [] }] })),
      ],
    },
    fields: {},
    expectedPool: 'z',
    ips: ['192.0.3.0'],
  },
  {
    name: 'from the pool with the lower priority number first',
    fixture: {
      pools: [
        buildPool('a', '192.0.2.0/24', withServiceAllocation({ priority: 20, namespaces: ['default'] })),
        buildPool('b', '192.0.3.0/24', withServiceAllocation({ priority: 10, namespaces: ['default'] })),
      ],
    },
    fields: {},
    expectedPool: 'b',
    ips: ['192.0.3.0'],
  },
  {
    name: 'from a pool with a priority before a pool without one',
    fixture: {
      pools: [
        buildPool('a', '192.0.2.0/24', withServiceAllocation({ namespaces: ['default'] })),
        buildPool('b', '192.0.3.0/24', withServiceAllocation({ priority: 1000, namespaces: ['default'] })),
      ],
    },
    fields: {},
    expectedPool: 'b',
    ips: ['192.0.3.0'],
  },
  {
    name: 'from a pool with a positive priority before a pool with a negative one',
    fixture: {
      pools: [
        buildPool('a', '192.0.2.0/24', withServiceAllocation({ priority: -1, namespaces: ['default'] })),
        buildPool('b', '192.0.3.0/24', withServiceAllocation({ priority: 1000, namespaces: ['default'] })),
      ],
    },
    fields: {},
    expectedPool: 'b',
    ips: ['192.0.3.0'],
  },
  {
    name: 'from pools of equal priority in name order',
    fixture: {
      pools: [
        buildPool('b', '192.0.2.0/24', withServiceAllocation({ priority: 7, namespaces: ['default'] })),
        buildPool(
          'a',
          '192.0.3.0/24',
          withServiceAllocation({ priority: 7, selectors: [buildLabelSelector('tier', 'web')] }),
        ),
      ],
    },
    fields: { labels: { tier: 'web' } },
    expectedPool: 'a',
    ips: ['192.0.3.0'],
  },
  {
    name: 'from an unpinned pool when the pinned pool is exhausted',
    fixture: {
      pools: [ipv4Pool, buildPool('z', '192.0.3.0/32', withServiceAllocation({ namespaces: ['default'] }))],
      others: [buildService('x')],
    },
    fields: {},
    expectedPool: 'four',
    ips: ['198.51.100.0'],
  },
  // IP families
  {
    name: 'an IPv6 address to an IPv6 Service',
    fixture: { pools: [dualStackPool] },
    fields: IPV6_ONLY,
    expectedPool: 'both',
    ips: ['2001:db8::'],
  },
  {
    name: "from the first pool that has the Service's IP family",
    fixture: { pools: [ipv4Pool, ipv6Pool] },
    fields: IPV6_ONLY,
    expectedPool: 'six',
    ips: ['2001:db8:6::'],
  },
  {
    name: 'one address of each family to a dual-stack Service, IPv4 first',
    fixture: { pools: [dualStackPool] },
    fields: PREFER_DUAL_STACK,
    expectedPool: 'both',
    ips: ['192.0.2.0', '2001:db8::'],
  },
  {
    name: 'IPv4 first even if spec.ipFamilies lists IPv6 first',
    fixture: { pools: [dualStackPool] },
    fields: { ...PREFER_DUAL_STACK, ipFamilies: ['ipv6', 'ipv4'] },
    expectedPool: 'both',
    ips: ['192.0.2.0', '2001:db8::'],
  },
  {
    name: 'from the first dual-stack pool for RequireDualStack',
    fixture: { pools: [buildPool('a', '198.51.100.0/31'), dualStackPool, ipv6Pool] },
    fields: REQUIRE_DUAL_STACK,
    expectedPool: 'both',
    ips: ['192.0.2.0', '2001:db8::'],
  },
  {
    name: 'both families from a later pool for PreferDualStack',
    fixture: { pools: [buildPool('a', '198.51.100.0/31'), dualStackPool] },
    fields: PREFER_DUAL_STACK,
    expectedPool: 'both',
    ips: ['192.0.2.0', '2001:db8::'],
  },
  {
    name: 'the primary family for PreferDualStack when no pool has both',
    fixture: { pools: [buildPool('a6', '2001:db8:6::/127'), buildPool('b4', '198.51.100.0/31')] },
    fields: PREFER_DUAL_STACK,
    expectedPool: 'b4',
    ips: ['198.51.100.0'],
  },
  {
    name: 'IPv6 for PreferDualStack when spec.ipFamilies lists it first and no pool has both',
    fixture: { pools: [buildPool('a4', '198.51.100.0/31'), buildPool('b6', '2001:db8:6::/127')] },
    fields: { ...PREFER_DUAL_STACK, ipFamilies: ['ipv6', 'ipv4'] },
    expectedPool: 'b6',
    ips: ['2001:db8:6::'],
  },
  {
    name: 'the secondary family for PreferDualStack when no pool has the primary one',
    fixture: { pools: [ipv6Pool] },
    fields: PREFER_DUAL_STACK,
    expectedPool: 'six',
    ips: ['2001:db8:6::'],
  },
  {
    name: "only IPv6 for PreferDualStack when the pool's IPv4 addresses are exhausted",
    fixture: { pools: [buildPool('a', '192.0.2.0/32 2001:db8::/64')], others: [buildService('x')] },
    fields: PREFER_DUAL_STACK,
    expectedPool: 'a',
    ips: ['2001:db8::'],
  },
  {
    name: 'one address for PreferDualStack with one cluster IP',
    fixture: { pools: [dualStackPool] },
    fields: { ipFamilyPolicy: 'PreferDualStack' },
    expectedPool: 'both',
    ips: ['192.0.2.0'],
  },
  {
    name: 'from a pinned single-stack pool before an unpinned dual-stack pool for PreferDualStack',
    fixture: {
      pools: [dualStackPool, buildPool('z', '192.0.3.0/24', withServiceAllocation({ namespaces: ['default'] }))],
    },
    fields: PREFER_DUAL_STACK,
    expectedPool: 'z',
    ips: ['192.0.3.0'],
  },
  {
    name: 'from an unpinned dual-stack pool for RequireDualStack when the pinned pool is single-stack',
    fixture: {
      pools: [dualStackPool, buildPool('z', '192.0.3.0/24', withServiceAllocation({ namespaces: ['default'] }))],
    },
    fields: REQUIRE_DUAL_STACK,
    expectedPool: 'both',
    ips: ['192.0.2.0', '2001:db8::'],
  },
  {
    name: 'one address for PreferDualStack from a requested single-stack pool',
    fixture: { pools: [ipv4Pool, dualStackPool] },
    fields: { ...PREFER_DUAL_STACK, ...requestPool('four') },
    expectedPool: 'four',
    ips: ['198.51.100.0'],
  },
  // Requested addresses
  {
    name: 'exactly the requested address',
    fixture: { pools: [ipv4Pool] },
    fields: requestIps('198.51.100.1'),
    expectedPool: 'four',
    ips: ['198.51.100.1'],
  },
  {
    name: 'both requested addresses in the requested order',
    fixture: { pools: [dualStackPool] },
    fields: { ...PREFER_DUAL_STACK, ...requestIps('2001:db8::1', '192.0.2.1') },
    expectedPool: 'both',
    ips: ['2001:db8::1', '192.0.2.1'],
  },
  {
    name: 'both requested addresses for SingleStack with two cluster IPs',
    fixture: { pools: [dualStackPool] },
    fields: { ...PREFER_DUAL_STACK, ipFamilyPolicy: 'SingleStack', ...requestIps('192.0.2.1', '2001:db8::1') },
    expectedPool: 'both',
    ips: ['192.0.2.1', '2001:db8::1'],
  },
  {
    name: 'the requested address from the requested pool',
    fixture: { pools: [ipv4Pool] },
    fields: withMetallbAnnotations({ loadBalancerIPs: '198.51.100.1', 'address-pool': 'four' }),
    expectedPool: 'four',
    ips: ['198.51.100.1'],
  },
  {
    name: 'spec.loadBalancerIP',
    fixture: { pools: [ipv4Pool] },
    fields: { loadBalancerIp: '198.51.100.1' },
    expectedPool: 'four',
    ips: ['198.51.100.1'],
  },
  {
    name: 'an address that a Service in another namespace uses with the same sharing key',
    fixture: { pools: [ipv4Pool], others: [buildService('prod/a', withSharingKey('k'))] },
    fields: { ...withSharingKey('k'), ...withPorts('TCP/81') },
    expectedPool: 'four',
    ips: ['198.51.100.0'],
  },
  // Sharing without a requested address
  {
    name: "the first shared address on which the Service's ports are free",
    fixture: {
      pools: [buildPool('a', '192.0.2.0/24')],
      others: [buildService('a', withSharingKey('k')), buildService('b', withSharingKey('k'))],
    },
    fields: { ...withSharingKey('k'), ...withPorts('UDP/80') },
    expectedPool: 'a',
    ips: ['192.0.2.0'],
  },
  {
    name: 'a free address that comes before a shareable one',
    fixture: {
      pools: [buildPool('a', '192.0.2.0/24')],
      others: [
        buildServiceRequesting('a', '192.0.2.5', {
          annotations: { 'metallb.io/loadBalancerIPs': '192.0.2.5', 'metallb.io/allow-shared-ip': 'k' },
        }),
      ],
    },
    fields: { ...withSharingKey('k'), ...withPorts('TCP/81') },
    expectedPool: 'a',
    ips: ['192.0.2.0'],
  },
  {
    name: 'a shareable address when no address is free',
    fixture: { pools: [buildPool('a', '192.0.2.0/32')], others: [buildService('a', withSharingKey('k'))] },
    fields: { ...withSharingKey('k'), ...withPorts('TCP/81') },
    expectedPool: 'a',
    ips: ['192.0.2.0'],
  },
  {
    name: 'the next address when the port is in use on the shared one',
    fixture: { pools: [buildPool('a', '192.0.2.0/31')], others: [buildService('a', withSharingKey('k'))] },
    fields: withSharingKey('k'),
    expectedPool: 'a',
    ips: ['192.0.2.1'],
  },
  {
    name: 'a free address when the sharing keys differ',
    fixture: { pools: [buildPool('a', '192.0.2.0/31')], others: [buildService('a', withSharingKey('k'))] },
    fields: { ...withSharingKey('m'), ...withPorts('TCP/81') },
    expectedPool: 'a',
    ips: ['192.0.2.1'],
  },
  {
    name: 'shared addresses of both families',
    fixture: { pools: [dualStackPool], others: [buildService('a', { ...PREFER_DUAL_STACK, ...withSharingKey('k') })] },
    fields: { ...PREFER_DUAL_STACK, ...withSharingKey('k'), ...withPorts('TCP/81') },
    expectedPool: 'both',
    ips: ['192.0.2.0', '2001:db8::'],
  },
]
for (const { name, fixture, fields, expectedPool, ips } of SUCCESS_CASES) {
  test(`when allocating addresses to a Service, findAllocation assigns ${name}`, () => {
    const found = allocateInFixture(fixture, fields)
    assert.ok(found.ok, found.ok ? '' : found.error.message)
    assert.deepEqual([found.candidate.pool, ...found.candidate.ips.map(formatIp)], [expectedPool, ...ips])
  })
}

const FAILURE_CASES: Readonly<{
  redactedMessage?: string
  name: string
  fixture: Fixture
  fields: Fields
  code: AllocationErrorCode
  message: string
  waitsFor: string[]
}>[] = [
  {
    name: 'an exhausted pool',
    fixture: { pools: [buildPool('a', '192.0.2.0/31')], others: [buildService('x'), buildService('y')] },
    fields: {},
    code: 'poolExhausted',
    message: 'There are no available IPs. Pool a is full, with 2 of 2 in use. Add addresses to a pool.',
    waitsFor: ['a'],
  },
  {
    name: 'an exhausted pool that is requested by name',
    fixture: { pools: [buildPool('a', '192.0.2.0/32'), ipv4Pool], others: [buildService('x')] },
    fields: requestPool('a'),
    code: 'poolExhausted',
    message: 'There are no available IPs in pool "a". Pool a is full, with 1 of 1 in use. Add addresses to the pool.',
    waitsFor: ['a'],
  },
  {
    name: 'several exhausted pools',
    fixture: {
      pools: [buildPool('a', '192.0.2.0/32'), buildPool('b', '192.0.3.0/32')],
      others: [buildService('x'), buildService('y')],
    },
    fields: {},
    code: 'poolExhausted',
    message:
      'There are no available IPs. Pool a is full, with 1 of 1 in use. Pool b is full, with 1 of 1 in use. Add addresses to a pool.',
    waitsFor: ['a', 'b'],
  },
  {
    name: 'five exhausted pools, of which the message lists three',
    fixture: {
      pools: [1, 2, 3, 4, 5].map((i) => buildPool(`p${i}`, `192.0.2.${i}/32`)),
      others: [1, 2, 3, 4, 5].map((i) => buildService(`x${i}`)),
    },
    fields: {},
    code: 'poolExhausted',
    message:
      'There are no available IPs. Pool p1 is full, with 1 of 1 in use. Pool p2 is full, with 1 of 1 in use. Pool p3 is full, with 1 of 1 in use. This list omits 2 more. Add addresses to a pool.',
    waitsFor: ['p1', 'p2', 'p3', 'p4', 'p5'],
  },
  {
    name: 'a pool that is exhausted in one IP family',
    fixture: { pools: [buildPool('a', '192.0.2.0/32 2001:db8::/64')], others: [buildService('x')] },
    fields: REQUIRE_DUAL_STACK,
    code: 'poolExhausted',
    message: 'There are no available IPs. Pool a is full in IPv4, with 1 of 1 in use. Add addresses to a pool.',
    waitsFor: ['a'],
  },
  {
    name: "an exhausted pool, and waits only for pools of the Service's IP family",
    fixture: { pools: [buildPool('a', '192.0.2.0/32'), ipv6Pool], others: [buildService('x')] },
    fields: {},
    code: 'poolExhausted',
    message: 'There are no available IPs. Pool a is full, with 1 of 1 in use. Add addresses to a pool.',
    waitsFor: ['a'],
  },
  {
    name: 'PreferDualStack, and names only the exhausted families',
    fixture: {
      pools: [buildPool('a', '192.0.2.0/32'), ipv6Pool],
      others: [buildService('x'), buildService('y', IPV6_ONLY), buildService('z', IPV6_ONLY)],
    },
    fields: PREFER_DUAL_STACK,
    code: 'poolExhausted',
    message:
      'There are no available IPs. Pool a is full, with 1 of 1 in use. Pool six is full, with 2 of 2 in use. Add addresses to a pool.',
    waitsFor: ['a', 'six'],
  },
  {
    name: 'an IP family that no pool has',
    fixture: { pools: [ipv4Pool] },
    fields: IPV6_ONLY,
    code: 'poolLacksFamily',
    message: 'There are no available IPs: pool four does not have IPv6 addresses to assign.',
    waitsFor: [],
  },
  {
    name: "a requested pool without the Service's IP family",
    fixture: { pools: [ipv4Pool, ipv6Pool] },
    fields: { ...IPV6_ONLY, ...requestPool('four') },
    code: 'poolLacksFamily',
    message: 'There are no available IPs: pool four does not have IPv6 addresses to assign.',
    waitsFor: [],
  },
  {
    name: 'RequireDualStack with only single-stack pools',
    fixture: { pools: [ipv4Pool, ipv6Pool] },
    fields: REQUIRE_DUAL_STACK,
    code: 'poolLacksFamily',
    message: 'There are no available IPs: none of the pools four and six has both IPv4 and IPv6 addresses to assign.',
    waitsFor: [],
  },
  {
    name: 'SingleStack with two cluster IPs',
    fixture: { pools: [dualStackPool] },
    fields: { ...PREFER_DUAL_STACK, ipFamilyPolicy: 'SingleStack' },
    code: 'familyMismatch',
    message:
      'The ipFamilyPolicy is SingleStack, but the Service has cluster IPs of both families. Set ipFamilyPolicy to PreferDualStack.',
    waitsFor: [],
  },
  {
    name: 'autoAssign off in all pools',
    fixture: { pools: [buildPool('a', '192.0.2.0/24', manualAssign), buildPool('b', '192.0.3.0/24', manualAssign)] },
    fields: {},
    code: 'autoAssignOff',
    message:
      'There are no available IPs: pools a and b have autoAssign off. Name the pool in the annotation metallb.io/address-pool.',
    waitsFor: [],
  },
  {
    name: 'pools that are all pinned to other Services',
    fixture: {
      pools: [
        buildPool('a', '192.0.2.0/24', withServiceAllocation({ namespaces: ['x'] })),
        buildPool('b', '192.0.3.0/24', withServiceAllocation({ selectors: [buildLabelSelector('zone', 'a', 'b')] })),
      ],
    },
    fields: {},
    code: 'noAvailablePool',
    message:
      'There are no available IPs: no pool selects this Service. Pool a is restricted to namespaces other than default. Pool b does not select this Service: its serviceSelectors require other labels. Give the Service or its Namespace the labels that a pool selects, change the serviceAllocation of a pool, or add a pool.',
    waitsFor: [],
  },
  {
    name: 'a pool whose serviceAllocation selects nothing',
    fixture: { pools: [buildPool('a', '192.0.2.0/24', withServiceAllocation({ namespaces: [] }))] },
    fields: {},
    code: 'noAvailablePool',
    message:
      'There are no available IPs: no pool selects this Service. Pool a has namespaceSelectors that match the labels of no Namespace. Give the Service or its Namespace the labels that a pool selects, change the serviceAllocation of a pool, or add a pool.',
    waitsFor: [],
  },
  {
    name: 'an unknown pool, and lists the existing pools',
    fixture: { pools: [buildPool('b', '192.0.2.0/24'), buildPool('a', '192.0.3.0/24')] },
    fields: requestPool('x'),
    code: 'unknownPool',
    message: 'The Service requests the unknown pool "x". Use one of the available pools: a and b.',
    waitsFor: [],
  },
  {
    name: 'an unknown pool, and names the only existing pool',
    fixture: { pools: [ipv4Pool] },
    fields: requestPool('x'),
    code: 'unknownPool',
    message: 'The Service requests the unknown pool "x". Use one of the available pools: four.',
    waitsFor: [],
  },
  {
    name: 'a requested pool that is pinned to another namespace',
    fixture: { pools: [buildPool('b', '192.0.2.0/24', withServiceAllocation({ namespaces: ['x'] }))] },
    fields: requestPool('b'),
    code: 'poolNotForService',
    message:
      'Pool b is restricted to namespaces other than default. Change its serviceAllocation or the labels that it selects, or use another pool.',
    waitsFor: [],
  },
  {
    name: 'a requested address whose pool is pinned to other namespaces',
    fixture: { pools: [buildPool('b', '192.0.2.0/24', withServiceAllocation({ namespaces: ['x', 'y'] }))] },
    fields: requestIps('192.0.2.9'),
    code: 'poolNotForService',
    message:
      '192.0.2.9 belongs to pool b, which is restricted to namespaces other than default. Change its serviceAllocation or the labels that it selects, or use another pool.',
    waitsFor: [],
  },
  {
    name: 'a requested pool that requires a label that the Service does not have',
    fixture: {
      pools: [
        buildPool(
          'p',
          '192.0.2.0/28',
          withServiceAllocation({
            namespaces: ['default'],
            selectors: [buildLabelSelector('team', 'billing')],
          }),
        ),
      ],
    },
    fields: withMetallbAnnotations({ 'address-pool': 'p', loadBalancerIPs: '192.0.2.5' }),
    code: 'poolNotForService',
    message:
      '192.0.2.5 belongs to pool p, which does not select this Service: it requires label team=billing. Change its serviceAllocation or the labels that it selects, or use another pool.',
    waitsFor: [],
  },
  {
    name: 'a requested pool whose serviceSelectors all fail to match',
    fixture: {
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
    fields: requestPool('p'),
    code: 'poolNotForService',
    message:
      'Pool p does not select this Service: its serviceSelectors require other labels. Change its serviceAllocation or the labels that it selects, or use another pool.',
    waitsFor: [],
  },
  {
    name: 'a requested address outside all pools',
    fixture: { pools: [ipv4Pool] },
    fields: requestIps('192.0.2.9'),
    code: 'addressInNoPool',
    message: 'Cannot assign ["192.0.2.9"]: no pool contains 192.0.2.9. Request an address from a pool.',
    waitsFor: [],
  },
  {
    name: 'two requested addresses of which one is outside all pools',
    fixture: { pools: [dualStackPool] },
    fields: { ...PREFER_DUAL_STACK, ...requestIps('192.0.2.1', '2001:db8:9::1') },
    code: 'addressInNoPool',
    message:
      'Cannot assign ["192.0.2.1" "2001:db8:9::1"]: no pool contains 2001:db8:9::1. Request an address from a pool.',
    waitsFor: [],
  },
  {
    name: 'requested addresses from two pools',
    fixture: { pools: [ipv4Pool, ipv6Pool] },
    fields: { ...PREFER_DUAL_STACK, ...requestIps('198.51.100.1', '2001:db8:6::1') },
    code: 'addressesInTwoPools',
    message:
      'Cannot assign ["198.51.100.1" "2001:db8:6::1"]: 198.51.100.1 belongs to pool four, but 2001:db8:6::1 belongs to pool six. Request all addresses of a Service from one pool.',
    waitsFor: [],
  },
  {
    name: 'a requested address that avoidBuggyIPs excludes',
    fixture: { pools: [buildPool('a', '192.0.2.0/24', { avoidBuggyIps: true })] },
    fields: requestIps('192.0.2.0'),
    code: 'addressAvoided',
    message:
      'Cannot assign ["192.0.2.0"]: pool a has avoidBuggyIPs set, so it assigns no .0 or .255 addresses. Request another address.',
    waitsFor: [],
  },
  {
    name: 'a requested address of the wrong IP family',
    fixture: { pools: [dualStackPool] },
    fields: requestIps('2001:db8::1'),
    code: 'familyMismatch',
    message: 'The IP families of ["2001:db8::1"] differ from those of the Service. Request one IPv4 address.',
    waitsFor: [],
  },
  {
    name: 'a single requested address with RequireDualStack',
    fixture: { pools: [dualStackPool] },
    fields: { ...REQUIRE_DUAL_STACK, ...requestIps('192.0.2.1') },
    code: 'familyMismatch',
    message: 'The IP families of ["192.0.2.1"] differ from those of the Service. Request an IPv4 and an IPv6 address.',
    waitsFor: [],
  },
  {
    name: 'two requested addresses with one cluster IP',
    fixture: { pools: [dualStackPool] },
    fields: { ...IPV6_ONLY, ...requestIps('192.0.2.1', '2001:db8::1') },
    code: 'familyMismatch',
    message:
      'The IP families of ["192.0.2.1" "2001:db8::1"] differ from those of the Service. Request one IPv6 address.',
    waitsFor: [],
  },
  {
    name: 'a requested address outside the requested pool',
    fixture: { pools: [ipv4Pool, dualStackPool] },
    fields: withMetallbAnnotations({ loadBalancerIPs: '192.0.2.1', 'address-pool': 'four' }),
    code: 'poolMismatch',
    message:
      'The Service requests pool "four", but also ["192.0.2.1"] from pool both. Request either the address or the pool.',
    waitsFor: [],
  },
  {
    name: 'a headless Service',
    fixture: { pools: [ipv4Pool] },
    fields: { headless: true },
    code: 'unknownFamily',
    message: 'The IP family of the Service is unknown, because it is headless (clusterIP None).',
    waitsFor: [],
  },
  {
    name: 'two cluster IPs of the same family',
    fixture: { pools: [ipv4Pool] },
    fields: { clusterFamilies: ['ipv4', 'ipv4'] },
    code: 'unknownFamily',
    message:
      'The IP family of the Service is unknown, because its spec.clusterIPs is invalid (expected one address, or one IPv4 and one IPv6 address).',
    waitsFor: [],
  },
  {
    name: 'a malformed requested address',
    fixture: { pools: [ipv4Pool] },
    fields: requestIps('x'),
    code: 'invalidRequest',
    message: '"x" in annotation loadBalancerIPs is not an IP address.',
    waitsFor: [],
  },
  {
    name: 'a requested address with a prefix length',
    fixture: { pools: [ipv4Pool] },
    fields: requestIps('198.51.100.0/32'),
    code: 'invalidRequest',
    message:
      '"198.51.100.0/32" in annotation loadBalancerIPs is not an IP address. Write the address without a prefix length.',
    waitsFor: [],
  },
  // Sharing
  {
    name: 'a requested address that another Service uses',
    fixture: { pools: [ipv4Pool], others: [buildService('a')] },
    fields: requestIps('198.51.100.0'),
    code: 'addressInUse',
    message: `198.51.100.0 belongs to default/a. Services can share an address if their ports differ. The Services must also either all use externalTrafficPolicy Cluster, or all use Local and have the same selector. To share the address, set the annotation metallb.io/allow-shared-ip to the same value on each Service. Otherwise, request another address.`,
    waitsFor: ['four'],
  },
  {
    name: 'a requested shared address when the Service has no sharing key',
    fixture: { pools: [ipv4Pool], others: [buildService('a', withSharingKey('k'))] },
    fields: requestIps('198.51.100.0'),
    code: 'addressInUse',
    message: `198.51.100.0 belongs to default/a. Services can share an address if their ports differ. The Services must also either all use externalTrafficPolicy Cluster, or all use Local and have the same selector. To share the address, set the annotation metallb.io/allow-shared-ip to the same value on each Service. Otherwise, request another address.`,
    waitsFor: ['four'],
  },
  {
    name: 'a requested address that is shared under another key',
    fixture: {
      pools: [ipv4Pool],
      others: [
        buildService('a', withSharingKey('k')),
        buildService('b', { ...withSharingKey('k'), ...withPorts('TCP/81') }),
      ],
    },
    fields: withMetallbAnnotations({ loadBalancerIPs: '198.51.100.0', 'allow-shared-ip': 'm' }),
    code: 'sharingKeyMismatch',
    message: `default/web cannot share an address with default/a, default/b. 198.51.100.0 is shared under the key "k", not "m". Make the keys equal in the annotation metallb.io/allow-shared-ip.`,
    redactedMessage: `default/web cannot share an address with default/a, default/b. 198.51.100.0 is shared under the key <redacted>, not <redacted>. Make the keys equal in the annotation metallb.io/allow-shared-ip.`,
    waitsFor: ['four'],
  },
  {
    name: 'externalTrafficPolicy Local on an address shared with Cluster',
    fixture: { pools: [ipv4Pool], others: [buildService('a', withSharingKey('k'))] },
    fields: {
      ...withMetallbAnnotations({ loadBalancerIPs: '198.51.100.0', 'allow-shared-ip': 'k' }),
      ...withPorts('TCP/81'),
      externalTrafficPolicy: 'Local',
      podSelector: { app: 'x' },
    },
    code: 'trafficPolicyMismatch',
    message: `default/web cannot share an address with default/a. The Services that share 198.51.100.0 must all use externalTrafficPolicy Cluster, or all use Local with the same selector. Alternatively, give each of them the annotation metallb.io/allow-different-backends: "true".`,
    waitsFor: ['four'],
  },
  {
    name: 'a port that is in use on the shared address',
    fixture: { pools: [ipv4Pool], others: [buildService('a', withSharingKey('k'))] },
    fields: {
      ...withMetallbAnnotations({ loadBalancerIPs: '198.51.100.0', 'allow-shared-ip': 'k' }),
      ...withPorts('TCP/81', 'TCP/80'),
    },
    code: 'portInUse',
    message:
      'Port TCP/80 is already in use on "198.51.100.0" by default/a. Change the port, or request another address.',
    waitsFor: ['four'],
  },
]
for (const { name, fixture, fields, waitsFor, ...error } of FAILURE_CASES) {
  test(`findAllocation fails to allocate an address and returns an error for ${name}`, () => {
    const found = allocateInFixture(fixture, fields)
    assert.deepEqual(found, { ok: false, error, waitsFor })
  })
}

test('findAllocation names at most three users of an address in its error', () => {
  const sharers = Array.from({ length: 9 }, (_, i) =>
    buildService(`s${i}`, { ...withSharingKey('k'), ...withPorts(`TCP/${i + 1}`) }),
  )
  const found = allocateInFixture({ pools: [ipv4Pool], others: sharers }, requestIps('198.51.100.0'))
  assert.ok(!found.ok)
  assert.match(found.error.message, /belongs to default\/s0, default\/s1, default\/s2\. /)
})
