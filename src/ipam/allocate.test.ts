// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asks, dual, ipv6, label, pinned, pool, ports, requireDual, service } from '../../test/ipam/objects.ts'
import { formatIp } from '../lib/ip.ts'
import type { Pool } from '../model/pool.ts'
import type { Service } from '../model/service.ts'
import { allocate } from './allocate.ts'
import { converge } from './converge.ts'
import { Ledger } from './ledger.ts'
import type { RefusalCode } from './refusal.ts'
import { requestOf } from './request.ts'

type Fields = Partial<Service>
type Scene = Readonly<{ pools: Pool[]; others?: Service[] }>

function ask({ pools, others = [] }: Scene, fields: Fields) {
  const ledger = new Ledger(pools)
  for (const other of others) assert.equal(converge(ledger, other).refusal, null, `${other.key} gets its address`)
  return allocate(ledger, requestOf(service('web', fields)))
}

const both = pool('both', '192.0.2.0/31 2001:db8::/127')
const four = pool('four', '198.51.100.0/31')
const six = pool('six', '2001:db8:6::/127')
const byName = { autoAssign: false }
const ip = (...ips: string[]) => asks({ loadBalancerIPs: ips.join(',') })
const from = (name: string) => asks({ 'address-pool': name })
const inside = (key: string, address: string, fields: Fields = {}) => service(key, { ...ip(address), ...fields })
const shared = (key: string) => asks({ 'allow-shared-ip': key })

const GIVEN: [name: string, scene: Scene, fields: Fields, pool: string, ...ips: string[]][] = [
  ['the first address of the only pool', { pools: [four] }, {}, 'four', '198.51.100.0'],
  [
    'the next free address when the first is in use',
    { pools: [four], others: [service('a')] },
    {},
    'four',
    '198.51.100.1',
  ],
  [
    'the first free address in a gap between allocations',
    { pools: [pool('a', '192.0.2.0/24')], others: [service('a'), inside('b', '192.0.2.2')] },
    {},
    'a',
    '192.0.2.1',
  ],
  [
    '.1 instead of .0 when avoidBuggyIPs is set',
    { pools: [pool('a', '192.0.2.0/24', { avoidBuggyIps: true })] },
    {},
    'a',
    '192.0.2.1',
  ],
  ['from pools in name order', { pools: [pool('b', '192.0.2.0/24'), pool('a', '192.0.3.0/24')] }, {}, 'a', '192.0.3.0'],
  [
    'from the next pool when the first is exhausted',
    { pools: [pool('a', '192.0.3.0/32'), pool('b', '192.0.2.0/24')], others: [service('x')] },
    {},
    'b',
    '192.0.2.0',
  ],
  [
    'from another pool when the first has autoAssign off',
    { pools: [pool('a', '192.0.3.0/24', byName), pool('b', '192.0.2.0/24')] },
    {},
    'b',
    '192.0.2.0',
  ],
  [
    'from a pool with autoAssign off that is requested by name',
    { pools: [pool('a', '192.0.3.0/24', byName), four] },
    from('a'),
    'a',
    '192.0.3.0',
  ],
  [
    'a requested address from a pool with autoAssign off',
    { pools: [pool('a', '192.0.3.0/24', byName), four] },
    ip('192.0.3.9'),
    'a',
    '192.0.3.9',
  ],
  // Pinned pools
  [
    "from a pool pinned to the Service's namespace first",
    { pools: [pool('a', '192.0.2.0/24'), pool('z', '192.0.3.0/24', pinned({ namespaces: ['default'] }))] },
    {},
    'z',
    '192.0.3.0',
  ],
  [
    'from a pool pinned to a label of the Service first',
    { pools: [pool('a', '192.0.2.0/24'), pool('z', '192.0.3.0/24', pinned({ selectors: [label('tier', 'web')] }))] },
    { labels: { tier: 'web' } },
    'z',
    '192.0.3.0',
  ],
  [
    'from an unpinned pool when the other is pinned to another namespace',
    { pools: [pool('a', '192.0.2.0/24', pinned({ namespaces: ['prod'] })), pool('z', '192.0.3.0/24')] },
    {},
    'z',
    '192.0.3.0',
  ],
  [
    "from an unpinned pool when a pinned pool's namespace matches but its label does not",
    {
      pools: [
        pool('a', '192.0.2.0/24', pinned({ namespaces: ['default'], selectors: [label('tier', 'web')] })),
        pool('z', '192.0.3.0/24'),
      ],
    },
    {},
    'z',
    '192.0.3.0',
  ],
  [
    'from a pool when one of several serviceSelectors matches',
    { pools: [pool('z', '192.0.3.0/24', pinned({ selectors: [label('tier', 'db'), label('tier', 'web')] }))] },
    { labels: { tier: 'web' } },
    'z',
    '192.0.3.0',
  ],
  [
    'from an unpinned pool when the pinned pool has autoAssign off',
    { pools: [pool('a', '192.0.2.0/24', { ...byName, ...pinned({ namespaces: ['default'] }) }), four] },
    {},
    'four',
    '198.51.100.0',
  ],
  [
    'from a pool whose serviceAllocation has only a priority before an unpinned pool',
    {
      pools: [
        pool('a', '192.0.2.0/24'),
        pool('z', '192.0.3.0/24', pinned({ priority: 5, selectors: [{ requirements: [] }] })),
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
        pool('a', '192.0.2.0/24', pinned({ priority: 20, namespaces: ['default'] })),
        pool('b', '192.0.3.0/24', pinned({ priority: 10, namespaces: ['default'] })),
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
        pool('a', '192.0.2.0/24', pinned({ namespaces: ['default'] })),
        pool('b', '192.0.3.0/24', pinned({ priority: 1000, namespaces: ['default'] })),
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
        pool('a', '192.0.2.0/24', pinned({ priority: -1, namespaces: ['default'] })),
        pool('b', '192.0.3.0/24', pinned({ priority: 1000, namespaces: ['default'] })),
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
        pool('b', '192.0.2.0/24', pinned({ priority: 7, namespaces: ['default'] })),
        pool('a', '192.0.3.0/24', pinned({ priority: 7, selectors: [label('tier', 'web')] })),
      ],
    },
    { labels: { tier: 'web' } },
    'a',
    '192.0.3.0',
  ],
  [
    'from an unpinned pool when the pinned pool is exhausted',
    { pools: [four, pool('z', '192.0.3.0/32', pinned({ namespaces: ['default'] }))], others: [service('x')] },
    {},
    'four',
    '198.51.100.0',
  ],
  [
    'a requested address from a pool whose serviceAllocation selects nothing',
    { pools: [pool('a', '192.0.2.0/24', pinned({}))] },
    ip('192.0.2.7'),
    'a',
    '192.0.2.7',
  ],
  [
    'from a requested pool whose serviceAllocation selects nothing',
    { pools: [pool('a', '192.0.2.0/24', pinned({}))] },
    from('a'),
    'a',
    '192.0.2.0',
  ],
  // IP families
  ['an IPv6 address to an IPv6 Service', { pools: [both] }, ipv6, 'both', '2001:db8::'],
  ["from the first pool that has the Service's IP family", { pools: [four, six] }, ipv6, 'six', '2001:db8:6::'],
  [
    'one address of each family to a dual-stack Service, IPv4 first',
    { pools: [both] },
    dual,
    'both',
    '192.0.2.0',
    '2001:db8::',
  ],
  [
    'IPv4 first even if spec.ipFamilies lists IPv6 first',
    { pools: [both] },
    { ...dual, ipFamilies: ['ipv6', 'ipv4'] },
    'both',
    '192.0.2.0',
    '2001:db8::',
  ],
  [
    'from the first dual-stack pool for RequireDualStack',
    { pools: [pool('a', '198.51.100.0/31'), both, six] },
    requireDual,
    'both',
    '192.0.2.0',
    '2001:db8::',
  ],
  [
    'both families from a later pool for PreferDualStack',
    { pools: [pool('a', '198.51.100.0/31'), both] },
    dual,
    'both',
    '192.0.2.0',
    '2001:db8::',
  ],
  [
    'the primary family for PreferDualStack when no pool has both',
    { pools: [pool('a6', '2001:db8:6::/127'), pool('b4', '198.51.100.0/31')] },
    dual,
    'b4',
    '198.51.100.0',
  ],
  [
    'IPv6 for PreferDualStack when spec.ipFamilies lists it first and no pool has both',
    { pools: [pool('a4', '198.51.100.0/31'), pool('b6', '2001:db8:6::/127')] },
    { ...dual, ipFamilies: ['ipv6', 'ipv4'] },
    'b6',
    '2001:db8:6::',
  ],
  [
    'the secondary family for PreferDualStack when no pool has the primary one',
    { pools: [six] },
    dual,
    'six',
    '2001:db8:6::',
  ],
  [
    "only IPv6 for PreferDualStack when the pool's IPv4 addresses are exhausted",
    { pools: [pool('a', '192.0.2.0/32 2001:db8::/64')], others: [service('x')] },
    dual,
    'a',
    '2001:db8::',
  ],
  [
    'one address for PreferDualStack with one cluster IP',
    { pools: [both] },
    { ipFamilyPolicy: 'PreferDualStack' },
    'both',
    '192.0.2.0',
  ],
  [
    'from a pinned single-stack pool before an unpinned dual-stack pool for PreferDualStack',
    { pools: [both, pool('z', '192.0.3.0/24', pinned({ namespaces: ['default'] }))] },
    dual,
    'z',
    '192.0.3.0',
  ],
  [
    'from an unpinned dual-stack pool for RequireDualStack when the pinned pool is single-stack',
    { pools: [both, pool('z', '192.0.3.0/24', pinned({ namespaces: ['default'] }))] },
    requireDual,
    'both',
    '192.0.2.0',
    '2001:db8::',
  ],
  [
    'one address for PreferDualStack from a requested single-stack pool',
    { pools: [four, both] },
    { ...dual, ...from('four') },
    'four',
    '198.51.100.0',
  ],
  // Requested addresses
  ['exactly the requested address', { pools: [four] }, ip('198.51.100.1'), 'four', '198.51.100.1'],
  [
    'both requested addresses in the requested order',
    { pools: [both] },
    { ...dual, ...ip('2001:db8::1', '192.0.2.1') },
    'both',
    '2001:db8::1',
    '192.0.2.1',
  ],
  [
    'both requested addresses for SingleStack with two cluster IPs',
    { pools: [both] },
    { ...dual, ipFamilyPolicy: 'SingleStack', ...ip('192.0.2.1', '2001:db8::1') },
    'both',
    '192.0.2.1',
    '2001:db8::1',
  ],
  [
    'the requested address from the requested pool',
    { pools: [four] },
    asks({ loadBalancerIPs: '198.51.100.1', 'address-pool': 'four' }),
    'four',
    '198.51.100.1',
  ],
  ['spec.loadBalancerIP', { pools: [four] }, { loadBalancerIp: '198.51.100.1' }, 'four', '198.51.100.1'],
  [
    'an address that a Service in another namespace uses with the same sharing key',
    { pools: [four], others: [service('prod/a', shared('k'))] },
    { ...shared('k'), ...ports('TCP/81') },
    'four',
    '198.51.100.0',
  ],
  // Sharing without a requested address
  [
    "the first shared address on which the Service's ports are free",
    { pools: [pool('a', '192.0.2.0/24')], others: [service('a', shared('k')), service('b', shared('k'))] },
    { ...shared('k'), ...ports('UDP/80') },
    'a',
    '192.0.2.0',
  ],
  [
    'a free address that comes before a shareable one',
    {
      pools: [pool('a', '192.0.2.0/24')],
      others: [
        inside('a', '192.0.2.5', {
          annotations: { 'metallb.io/loadBalancerIPs': '192.0.2.5', 'metallb.io/allow-shared-ip': 'k' },
        }),
      ],
    },
    { ...shared('k'), ...ports('TCP/81') },
    'a',
    '192.0.2.0',
  ],
  [
    'a shareable address when no address is free',
    { pools: [pool('a', '192.0.2.0/32')], others: [service('a', shared('k'))] },
    { ...shared('k'), ...ports('TCP/81') },
    'a',
    '192.0.2.0',
  ],
  [
    'the next address when the port is in use on the shared one',
    { pools: [pool('a', '192.0.2.0/31')], others: [service('a', shared('k'))] },
    shared('k'),
    'a',
    '192.0.2.1',
  ],
  [
    'a free address when the sharing keys differ',
    { pools: [pool('a', '192.0.2.0/31')], others: [service('a', shared('k'))] },
    { ...shared('m'), ...ports('TCP/81') },
    'a',
    '192.0.2.1',
  ],
  [
    'shared addresses of both families',
    { pools: [both], others: [service('a', { ...dual, ...shared('k') })] },
    { ...dual, ...shared('k'), ...ports('TCP/81') },
    'both',
    '192.0.2.0',
    '2001:db8::',
  ],
]
for (const [name, scene, fields, from_, ...ips] of GIVEN) {
  test(`findAllocation assigns ${name}`, () => {
    const found = ask(scene, fields)
    assert.ok(found.ok, found.ok ? '' : found.refusal.message)
    assert.deepEqual([found.bid.pool, ...found.bid.ips.map(formatIp)], [from_, ...ips])
  })
}

const REFUSED: [
  name: string,
  scene: Scene,
  fields: Fields,
  code: RefusalCode,
  message: string,
  ...waitsFor: string[],
][] = [
  [
    'an exhausted pool',
    { pools: [pool('a', '192.0.2.0/31')], others: [service('x'), service('y')] },
    {},
    'poolExhausted',
    'no available IPs: pool a is full: 2 of 2 in use',
    'a',
  ],
  [
    'an exhausted pool that is requested by name',
    { pools: [pool('a', '192.0.2.0/32'), four], others: [service('x')] },
    from('a'),
    'poolExhausted',
    'no available IPs in pool "a": pool a is full: 1 of 1 in use',
    'a',
  ],
  [
    'several exhausted pools',
    { pools: [pool('a', '192.0.2.0/32'), pool('b', '192.0.3.0/32')], others: [service('x'), service('y')] },
    {},
    'poolExhausted',
    'no available IPs: pool a is full: 1 of 1 in use; pool b is full: 1 of 1 in use',
    'a',
    'b',
  ],
  [
    'five exhausted pools, of which the message lists three',
    {
      pools: [1, 2, 3, 4, 5].map((i) => pool(`p${i}`, `192.0.2.${i}/32`)),
      others: [1, 2, 3, 4, 5].map((i) => service(`x${i}`)),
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
    { pools: [pool('a', '192.0.2.0/32 2001:db8::/64')], others: [service('x')] },
    requireDual,
    'poolExhausted',
    'no available IPs: pool a is full in IPv4: 1 of 1 in use',
    'a',
  ],
  [
    "an exhausted pool, and waits only for pools of the Service's IP family",
    { pools: [pool('a', '192.0.2.0/32'), six], others: [service('x')] },
    {},
    'poolExhausted',
    'no available IPs: pool a is full: 1 of 1 in use',
    'a',
  ],
  [
    'PreferDualStack, and names only the exhausted families',
    { pools: [pool('a', '192.0.2.0/32'), six], others: [service('x'), service('y', ipv6), service('z', ipv6)] },
    dual,
    'poolExhausted',
    'no available IPs: pool a is full: 1 of 1 in use; pool six is full: 2 of 2 in use',
    'a',
    'six',
  ],
  [
    'an IP family that no pool has',
    { pools: [four] },
    ipv6,
    'poolLacksFamily',
    'no available IPs: pool four does not have IPv6 addresses to hand out',
  ],
  [
    "a requested pool without the Service's IP family",
    { pools: [four, six] },
    { ...ipv6, ...from('four') },
    'poolLacksFamily',
    'no available IPs: pool four does not have IPv6 addresses to hand out',
  ],
  [
    'RequireDualStack with only single-stack pools',
    { pools: [four, six] },
    requireDual,
    'poolLacksFamily',
    'no available IPs: none of the pools four and six has both IPv4 and IPv6 addresses to hand out',
  ],
  [
    'SingleStack with two cluster IPs',
    { pools: [both] },
    { ...dual, ipFamilyPolicy: 'SingleStack' },
    'familyMismatch',
    'ipFamilyPolicy is SingleStack, but the Service has cluster IPs of both families: make it PreferDualStack',
  ],
  [
    'autoAssign off in all pools',
    { pools: [pool('a', '192.0.2.0/24', byName), pool('b', '192.0.3.0/24', byName)] },
    {},
    'autoAssignOff',
    'no available IPs: pools a and b have autoAssign off: name the pool in annotation metallb.io/address-pool',
  ],
  [
    'pools that are all pinned to other Services',
    {
      pools: [
        pool('a', '192.0.2.0/24', pinned({ namespaces: ['x'] })),
        pool('b', '192.0.3.0/24', pinned({ selectors: [label('zone', 'a', 'b')] })),
      ],
    },
    {},
    'noAvailablePool',
    'no available IPs: no pool is for this Service: pool a is pinned to other namespaces than default; pool b is not for this Service: its serviceSelectors want other labels',
  ],
  [
    'a pool whose serviceAllocation selects nothing',
    { pools: [pool('a', '192.0.2.0/24', pinned({}))] },
    {},
    'noAvailablePool',
    'no available IPs: no pool is for this Service: pool a has a serviceAllocation that selects nothing',
  ],
  [
    'an unknown pool, and lists the existing pools',
    { pools: [pool('b', '192.0.2.0/24'), pool('a', '192.0.3.0/24')] },
    from('x'),
    'unknownPool',
    'unknown pool "x"; the pools there are: a and b',
  ],
  [
    'an unknown pool, and names the only existing pool',
    { pools: [four] },
    from('x'),
    'unknownPool',
    'unknown pool "x"; the pools there are: four',
  ],
  [
    'a requested pool that is pinned to another namespace',
    { pools: [pool('b', '192.0.2.0/24', pinned({ namespaces: ['x'] }))] },
    from('b'),
    'poolNotForService',
    'pool b not compatible for ip assignment: pool b is pinned to other namespaces than default',
  ],
  [
    'a requested address whose pool is pinned to other namespaces',
    { pools: [pool('b', '192.0.2.0/24', pinned({ namespaces: ['x', 'y'] }))] },
    ip('192.0.2.9'),
    'poolNotForService',
    'pool b not compatible for ip assignment: 192.0.2.9 belongs to pool b, which is pinned to other namespaces than default',
  ],
  [
    'a requested pool that requires a label that the Service does not have',
    {
      pools: [
        pool(
          'p',
          '10.0.3.100-10.0.3.130',
          pinned({ priority: 100, namespaces: ['default'], selectors: [label('metallb.io/class', 'internal')] }),
        ),
      ],
    },
    asks({ 'address-pool': 'p', loadBalancerIPs: '10.0.3.110' }),
    'poolNotForService',
    'pool p not compatible for ip assignment: 10.0.3.110 belongs to pool p, which is not for this Service: it wants label metallb.io/class=internal',
  ],
  [
    'a requested pool whose serviceSelectors all fail to match',
    {
      pools: [
        pool(
          'p',
          '192.0.2.0/24',
          pinned({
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
    from('p'),
    'poolNotForService',
    'pool p not compatible for ip assignment: pool p is not for this Service: its serviceSelectors want other labels',
  ],
  [
    'a requested address outside all pools',
    { pools: [four] },
    ip('192.0.2.9'),
    'addressInNoPool',
    '["192.0.2.9"] is not allowed in config: no pool holds 192.0.2.9; ask for an address of a pool',
  ],
  [
    'two requested addresses of which one is outside all pools',
    { pools: [both] },
    { ...dual, ...ip('192.0.2.1', '2001:db8:9::1') },
    'addressInNoPool',
    '["192.0.2.1" "2001:db8:9::1"] is not allowed in config: no pool holds 2001:db8:9::1; ask for an address of a pool',
  ],
  [
    'requested addresses from two pools',
    { pools: [four, six] },
    { ...dual, ...ip('198.51.100.1', '2001:db8:6::1') },
    'addressesInTwoPools',
    '["198.51.100.1" "2001:db8:6::1"] is not allowed in config: 198.51.100.1 belongs to pool four, 2001:db8:6::1 belongs to pool six, and all addresses of a Service come from one pool',
  ],
  [
    'a requested address that avoidBuggyIPs excludes',
    { pools: [pool('a', '192.0.2.0/24', { avoidBuggyIps: true })] },
    ip('192.0.2.0'),
    'addressAvoided',
    '["192.0.2.0"] is not allowed in config: pool a has avoidBuggyIPs on, and so hands out no .0 and no .255',
  ],
  [
    'a requested address of the wrong IP family',
    { pools: [both] },
    ip('2001:db8::1'),
    'familyMismatch',
    'requested loadBalancer IP(s) ["2001:db8::1"] does not match the ipFamily of the service: ask for one IPv4 address',
  ],
  [
    'a single requested address with PreferDualStack',
    { pools: [both] },
    { ...dual, ...ip('192.0.2.1') },
    'familyMismatch',
    'requested loadBalancer IP(s) ["192.0.2.1"] does not match the ipFamily of the service: ask for an IPv4 and an IPv6 address',
  ],
  [
    'two requested addresses with one cluster IP',
    { pools: [both] },
    { ...ipv6, ...ip('192.0.2.1', '2001:db8::1') },
    'familyMismatch',
    'requested loadBalancer IP(s) ["192.0.2.1" "2001:db8::1"] does not match the ipFamily of the service: ask for one IPv6 address',
  ],
  [
    'a requested address outside the requested pool',
    { pools: [four, both] },
    asks({ loadBalancerIPs: '192.0.2.1', 'address-pool': 'four' }),
    'poolMismatch',
    'requested loadBalancer IP(s) ["192.0.2.1"] is not compatible with requested address pool "four": pool both holds it, ask for one of the two',
  ],
  [
    'a headless Service',
    { pools: [four] },
    { headless: true },
    'unknownFamily',
    'the Service has no IP family that an address could match: it is headless (clusterIP None)',
  ],
  [
    'two cluster IPs of the same family',
    { pools: [four] },
    { clusterFamilies: ['ipv4', 'ipv4'] },
    'unknownFamily',
    'the Service has no IP family that an address could match: its cluster IPs are not one, or one of each family',
  ],
  [
    'a malformed requested address',
    { pools: [four] },
    ip('x'),
    'invalidRequest',
    '"x" in annotation loadBalancerIPs is not an IP address',
  ],
  // Sharing
  [
    'a requested address that another Service uses',
    { pools: [four], others: [service('a')] },
    ip('198.51.100.0'),
    'addressInUse',
    `198.51.100.0 belongs to default/a: free it there, ask for another address, or share it with an equal annotation metallb.io/allow-shared-ip`,
    'four',
  ],
  [
    'a requested shared address when the Service has no sharing key',
    { pools: [four], others: [service('a', shared('k'))] },
    ip('198.51.100.0'),
    'addressInUse',
    `198.51.100.0 belongs to default/a: free it there, ask for another address, or share it with an equal annotation metallb.io/allow-shared-ip`,
    'four',
  ],
  [
    'a requested address that is shared under another key',
    { pools: [four], others: [service('a', shared('k')), service('b', { ...shared('k'), ...ports('TCP/81') })] },
    asks({ loadBalancerIPs: '198.51.100.0', 'allow-shared-ip': 'm' }),
    'sharingKeyMismatch',
    `can't change sharing key for "default/web", address also in use by default/a,default/b: 198.51.100.0 is shared under the key "k", not "m"; make the keys equal`,
    'four',
  ],
  [
    'externalTrafficPolicy Local on an address shared with Cluster',
    { pools: [four], others: [service('a', shared('k'))] },
    {
      ...asks({ loadBalancerIPs: '198.51.100.0', 'allow-shared-ip': 'k' }),
      ...ports('TCP/81'),
      externalTrafficPolicy: 'Local',
      podSelector: { app: 'x' },
    },
    'trafficPolicyMismatch',
    `can't change sharing key for "default/web", address also in use by default/a: sharers of 198.51.100.0 must all have externalTrafficPolicy Cluster, or all Local with one selector`,
    'four',
  ],
  [
    'a port that is in use on the shared address',
    { pools: [four], others: [service('a', shared('k'))] },
    { ...asks({ loadBalancerIPs: '198.51.100.0', 'allow-shared-ip': 'k' }), ...ports('TCP/81', 'TCP/80') },
    'portInUse',
    'port TCP/80 is already in use on "198.51.100.0" by default/a: change the port, or ask for another address',
    'four',
  ],
]
for (const [name, scene, fields, code, message, ...waitsFor] of REFUSED) {
  test(`findAllocation returns an error for ${name}`, () => {
    const found = ask(scene, fields)
    assert.deepEqual(found, { ok: false, refusal: { code, message }, waitsFor })
  })
}

test('findAllocation names at most three users of an address in its error', () => {
  const crowd = Array.from({ length: 9 }, (_, i) => service(`s${i}`, { ...shared('k'), ...ports(`TCP/${i + 1}`) }))
  const found = ask({ pools: [four], others: crowd }, ip('198.51.100.0'))
  assert.ok(!found.ok)
  assert.match(found.refusal.message, /belongs to default\/s0, default\/s1, default\/s2:/)
})
