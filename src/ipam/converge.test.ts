// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  asks,
  dual,
  holds,
  ipv6,
  label,
  pinned,
  pool,
  ports,
  requireDual,
  service,
  written,
} from '../../test/ipam/objects.ts'
import type { Pool } from '../model/pool.ts'
import type { Service } from '../model/service.ts'
import { converge, type Verdict } from './converge.ts'
import { Ledger } from './ledger.ts'

/**
 * Summary of a result: pool and addresses, error code, event reasons, pools waited for, and pools with freed capacity.
 */
type Short = Readonly<{ lease?: string; refusal?: string; events?: string[]; waitsFor?: string[]; freed?: string[] }>

function short({ lease, refusal, events, waitsFor, freed }: Verdict): Required<Short> {
  return {
    lease: lease ? [lease.pool, ...lease.ips].join(' ') : '',
    refusal: refusal?.code ?? '',
    events: events.map(({ reason }) => reason),
    waitsFor: [...waitsFor],
    freed: [...freed],
  }
}

const NOTHING: Required<Short> = { lease: '', refusal: '', events: [], waitsFor: [], freed: [] }

/** Returns the status and pool annotation of a Service that has been allocated these addresses. */
const held = (pool_: string, ...ips: string[]) => ({
  ...holds(...ips),
  annotations: { 'metallb.io/ip-allocated-from-pool': pool_ },
})
const and = (fields: Partial<Service>, annotations: Record<string, string>): Partial<Service> => ({
  ...fields,
  annotations: { ...fields.annotations, ...asks(annotations).annotations },
})

const a = pool('a', '192.0.2.0/30')
const b = pool('b', '198.51.100.0/30')
const both = pool('both', '192.0.2.0/30 2001:db8::/126')
const v4only = held('a', '192.0.2.2')
const v4 = held('both', '192.0.2.2')
/** Returns the fields of a Service that has 192.0.2.2 and whose GlobalService requests another address. */
const shares = (address: string): Partial<Service> => ({
  ...v4only,
  annotations: { ...v4only.annotations, 'fleet.metallb.io/address': address },
})
const onBoth = held('both', '192.0.2.2', '2001:db8::2')

const ROWS: [name: string, pools: Pool[], fields: Partial<Service>, others: Service[], expected: Short][] = [
  [
    '1: clears the address of a Service that is not a LoadBalancer',
    [a],
    { ...v4only, type: 'ClusterIP' },
    [],
    { freed: ['a'] },
  ],
  ['1: does nothing for a NodePort Service without an address', [a], { type: 'NodePort' }, [], {}],
  [
    '2: clears the address when there are no pools',
    [],
    { ...holds('192.0.2.2') },
    [],
    { refusal: 'noPools', events: ['AllocationFailed'] },
  ],
  [
    '3: clears the address of a Service without a cluster IP',
    [a],
    { ...v4only, clusterFamilies: [] },
    [],
    { refusal: 'noClusterIPs', events: ['AllocationFailed'], freed: ['a'] },
  ],
  [
    '3: reports a missing cluster IP before an invalid request',
    [a],
    { clusterFamilies: [], ...asks({ loadBalancerIPs: 'x' }) },
    [],
    { refusal: 'noClusterIPs', events: ['AllocationFailed'] },
  ],
  [
    '5: clears the address for RequireDualStack with one cluster IP',
    [both],
    { ...v4, ipFamilyPolicy: 'RequireDualStack' },
    [],
    { refusal: 'notEnoughClusterIPs', events: ['not enough clusterips'], freed: ['both'] },
  ],
  [
    '5: treats a headless Service as having one cluster IP',
    [both],
    { ...requireDual, headless: true },
    [],
    { refusal: 'notEnoughClusterIPs', events: ['not enough clusterips'] },
  ],
  ['6: allocates to a Service without an address', [a], {}, [], { lease: 'a 192.0.2.0', events: ['IPAllocated'] }],
  [
    '6: ignores hostname-only ingress entries',
    [a],
    { ingress: [{ ip: '' }] },
    [],
    { lease: 'a 192.0.2.0', events: ['IPAllocated'] },
  ],
  ['7: keeps a valid address without an event', [a], v4only, [], { lease: 'a 192.0.2.2' }],
  [
    '7: keeps valid dual-stack addresses in their order',
    [both],
    { ...dual, ...held('both', '2001:db8::2', '192.0.2.2') },
    [],
    { lease: 'both 2001:db8::2 192.0.2.2' },
  ],
  [
    '7: replaces an address of the wrong family',
    [both],
    { ...ipv6, ...v4 },
    [],
    { lease: 'both 2001:db8::', events: ['IPAllocated'], freed: ['both'] },
  ],
  [
    '7: reallocates a Service with two addresses and one cluster IP',
    [both],
    onBoth,
    [],
    { lease: 'both 192.0.2.0', events: ['IPAllocated'], freed: ['both'] },
  ],
  [
    '7: reallocates a PreferDualStack Service with two addresses and one cluster IP',
    [both],
    { ...onBoth, ipFamilyPolicy: 'PreferDualStack' },
    [],
    { lease: 'both 192.0.2.0', events: ['IPAllocated'], freed: ['both'] },
  ],
  [
    '7: reallocates both addresses for RequireDualStack with one address',
    [both],
    { ...requireDual, ...v4 },
    [],
    { lease: 'both 192.0.2.0 2001:db8::', events: ['IPAllocated'], freed: ['both'] },
  ],
  [
    '7: replaces a malformed address',
    [a],
    holds('web'),
    [],
    { lease: 'a 192.0.2.0', events: ['nolbIPsIPFamily', 'IPAllocated'] },
  ],
  [
    '7: replaces two addresses of the same family',
    [a],
    holds('192.0.2.1', '192.0.2.2'),
    [],
    { lease: 'a 192.0.2.0', events: ['nolbIPsIPFamily', 'IPAllocated'] },
  ],
  [
    '7: replaces three addresses',
    [both],
    { ...dual, ...holds('192.0.2.1', '2001:db8::1', '2001:db8::2') },
    [],
    { lease: 'both 192.0.2.0 2001:db8::', events: ['nolbIPsIPFamily', 'IPAllocated'] },
  ],
  [
    '7: keeps the address of a headless Service and warns',
    [a],
    { ...v4only, headless: true },
    [],
    { lease: 'a 192.0.2.2', refusal: 'unknownFamily', events: ['noclusterIPsIPFamily'] },
  ],
  [
    '7: keeps the address of a headless Service that requests another pool and warns',
    [a, b],
    { ...and(v4only, { 'address-pool': 'b' }), headless: true },
    [],
    { lease: 'a 192.0.2.2', refusal: 'unknownFamily', events: ['noclusterIPsIPFamily'] },
  ],
  [
    '7: clears the address of a headless Service if it is in no pool',
    [a],
    { ...holds('203.0.113.1'), headless: true },
    [],
    { refusal: 'unknownFamily', events: ['noclusterIPsIPFamily', 'ClearAssignment'] },
  ],
  [
    '7: allocates no address to a headless Service',
    [a],
    { headless: true },
    [],
    { refusal: 'unknownFamily', events: ['AllocationFailed'] },
  ],
  [
    '8: replaces an address that is in no pool',
    [a],
    holds('203.0.113.1'),
    [],
    { lease: 'a 192.0.2.0', events: ['ClearAssignment', 'IPAllocated'] },
  ],
  [
    '8: moves a Service whose pool is now pinned to another namespace',
    [pool('a', '192.0.2.0/30', pinned({ namespaces: ['x'] })), b],
    v4only,
    [],
    { lease: 'b 198.51.100.0', events: ['ClearAssignment', 'IPAllocated'] },
  ],
  [
    '8: moves a Service that lost the label that its pool requires',
    [pool('a', '192.0.2.0/30', pinned({ selectors: [label('tier', 'web')] })), b],
    v4only,
    [],
    { lease: 'b 198.51.100.0', events: ['ClearAssignment', 'IPAllocated'] },
  ],
  [
    '8: replaces an address that avoidBuggyIPs now excludes',
    [pool('a', '192.0.2.0/30', { avoidBuggyIps: true })],
    holds('192.0.2.0'),
    [],
    { lease: 'a 192.0.2.1', events: ['ClearAssignment', 'IPAllocated'] },
  ],
  [
    '8: keeps an address when autoAssign is turned off',
    [pool('a', '192.0.2.0/30', { autoAssign: false })],
    v4only,
    [],
    { lease: 'a 192.0.2.2' },
  ],
  [
    '8: keeps an address when a pool with higher priority appears',
    [a, pool('z', '198.51.100.0/30', pinned({ priority: 1, namespaces: ['default'] }))],
    v4only,
    [],
    { lease: 'a 192.0.2.2' },
  ],
  [
    '8: replaces an address that belongs to another Service',
    [a],
    holds('192.0.2.0'),
    [service('x')],
    { lease: 'a 192.0.2.1', events: ['ClearAssignment', 'IPAllocated'] },
  ],
  [
    '8: clears a conflicting address when no other address is free',
    [pool('a', '192.0.2.0/32')],
    holds('192.0.2.0'),
    [service('x')],
    { refusal: 'poolExhausted', events: ['ClearAssignment', 'AllocationFailed'], waitsFor: ['a'] },
  ],
  [
    '9: moves to another requested pool without a ClearAssignment event',
    [a, b],
    and(v4only, { 'address-pool': 'b' }),
    [],
    { lease: 'b 198.51.100.0', events: ['IPAllocated'], freed: ['a'] },
  ],
  [
    '9: keeps an address that is in the requested pool',
    [a, b],
    and(v4only, { 'address-pool': 'a' }),
    [],
    { lease: 'a 192.0.2.2' },
  ],
  [
    '9: clears the address when an unknown pool is requested',
    [a],
    and(v4only, { 'address-pool': 'x' }),
    [],
    { refusal: 'unknownPool', events: ['AllocationFailed'], freed: ['a'] },
  ],
  [
    '10: keeps the address and warns about an invalid request',
    [a],
    and(v4only, { loadBalancerIPs: 'x' }),
    [],
    { lease: 'a 192.0.2.2', refusal: 'invalidRequest', events: ['LoadBalancerFailed'] },
  ],
  [
    '10: keeps the address and warns when both the annotation and spec.loadBalancerIP are set',
    [a],
    { ...and(v4only, { loadBalancerIPs: '192.0.2.1' }), loadBalancerIp: '192.0.2.1' },
    [],
    { lease: 'a 192.0.2.2', refusal: 'conflictingRequest', events: ['LoadBalancerFailed'] },
  ],
  [
    '10: allocates nothing to a new Service with an invalid request',
    [a],
    asks({ loadBalancerIPs: 'x' }),
    [],
    { refusal: 'invalidRequest', events: ['AllocationFailed'] },
  ],
  [
    '10: runs after a request for another pool has cleared the address',
    [a, b],
    and(v4only, { loadBalancerIPs: 'x', 'address-pool': 'b' }),
    [],
    { refusal: 'invalidRequest', events: ['AllocationFailed'], freed: ['a'] },
  ],
  ['11: keeps the requested address', [a], and(v4only, { loadBalancerIPs: '192.0.2.2' }), [], { lease: 'a 192.0.2.2' }],
  [
    '11: keeps the order of the addresses when they are requested in another order',
    [both],
    and({ ...dual, ...onBoth }, { loadBalancerIPs: '2001:db8::2,192.0.2.2' }),
    [],
    { lease: 'both 192.0.2.2 2001:db8::2' },
  ],
  [
    '11: moves to another requested address',
    [a],
    and(v4only, { loadBalancerIPs: '192.0.2.3' }),
    [],
    { lease: 'a 192.0.2.3', events: ['IPAllocated'], freed: ['a'] },
  ],
  [
    '11: clears the address when the newly requested one is in use',
    [a],
    and(v4only, { loadBalancerIPs: '192.0.2.0' }),
    [service('x')],
    { refusal: 'addressInUse', events: ['AllocationFailed'], waitsFor: ['a'], freed: ['a'] },
  ],
  [
    '11: moves to the address of a GlobalService',
    [a],
    shares('192.0.2.3'),
    [],
    { lease: 'a 192.0.2.3', events: ['IPAllocated'], freed: ['a'] },
  ],
  [
    '10: keeps the address and warns when the GlobalService address is in no pool',
    [a],
    shares('203.0.113.10'),
    [],
    { lease: 'a 192.0.2.2', refusal: 'addressInNoPool', events: ['LoadBalancerFailed'] },
  ],
  [
    '10: keeps the address and waits when the GlobalService address is in use',
    [a],
    shares('192.0.2.0'),
    [service('x')],
    { lease: 'a 192.0.2.2', refusal: 'addressInUse', events: ['LoadBalancerFailed'], waitsFor: ['a'] },
  ],
  [
    '10: keeps the address and warns when the GlobalService address has the wrong family',
    [a],
    shares('2001:db8::1'),
    [],
    { lease: 'a 192.0.2.2', refusal: 'familyMismatch', events: ['LoadBalancerFailed'] },
  ],
  [
    '12: adds the other family for PreferDualStack with one address',
    [both],
    { ...dual, ...v4 },
    [],
    { lease: 'both 192.0.2.2 2001:db8::', events: ['IPAllocated'] },
  ],
  [
    '12: keeps the existing address first when adding a second one',
    [both],
    { ...dual, ...held('both', '2001:db8::2') },
    [],
    { lease: 'both 2001:db8::2 192.0.2.0', events: ['IPAllocated'] },
  ],
  [
    '12: keeps one address and reports that the pool has no other family',
    [a, pool('six', '2001:db8::/126')],
    { ...dual, ...v4only },
    [],
    { lease: 'a 192.0.2.2', events: ['AdditionalAssignFailed'] },
  ],
  [
    "12: keeps one address and waits when the pool's other family is exhausted",
    [pool('both', '192.0.2.0/30 2001:db8::/128')],
    { ...dual, ...v4 },
    [service('x', ipv6)],
    { lease: 'both 192.0.2.2', events: ['AdditionalAssignFailed'], waitsFor: ['both'] },
  ],
  [
    '12: adds no second address with one cluster IP, where MetalLB flaps forever',
    [both],
    { ...v4, ipFamilyPolicy: 'PreferDualStack' },
    [],
    { lease: 'both 192.0.2.2' },
  ],
  [
    '12: adds no second address when a single address is requested',
    [both],
    and({ ...dual, ...v4 }, { loadBalancerIPs: '192.0.2.2' }),
    [],
    { lease: 'both 192.0.2.2' },
  ],
  [
    '13: fails and waits when the pool is exhausted',
    [pool('a', '192.0.2.0/32')],
    {},
    [service('x')],
    { refusal: 'poolExhausted', events: ['AllocationFailed'], waitsFor: ['a'] },
  ],
  [
    '15: normalizes an address to its canonical form',
    [both],
    { ...ipv6, ...holds('2001:DB8:0::2') },
    [],
    { lease: 'both 2001:db8::2' },
  ],
]
for (const [name, pools, fields, others, expected] of ROWS) {
  test(`convergeService rule ${name}`, () => {
    const ledger = new Ledger([pool('a', '192.0.2.0/30'), pool('b', '198.51.100.0/30')])
    const before = service('web', fields)
    ledger.setPools(pools)
    for (const other of others) assert.notEqual(converge(ledger, other).lease, null)
    if (expected.freed)
      converge(ledger, service('web', { ...fields, ...AS_BEFORE, annotations: {}, ...familiesHeld(before) }))
    const verdict = converge(ledger, before)
    assert.deepEqual(short(verdict), { ...NOTHING, ...expected })
    assert.deepEqual(ledger.leaseOf('default/web'), verdict.lease)
    const after = converge(ledger, written(before, verdict))
    assert.deepEqual(after.lease, verdict.lease, 'a second reconcile must not change the allocation')
    assert.deepEqual(after.freed, [])
  })
}

/** Fields of the Service at the time when it was allocated its addresses. */
const AS_BEFORE: Partial<Service> = {
  type: 'LoadBalancer',
  headless: false,
  loadBalancerIp: '',
  ipFamilyPolicy: 'SingleStack',
}
function familiesHeld({ ingress }: Service): Partial<Service> {
  return { clusterFamilies: ingress.map(({ ip }) => (ip.includes(':') ? 'ipv6' : 'ipv4')) }
}

const MESSAGES: [name: string, fields: Partial<Service>, events: [type: string, reason: string, message: string][]][] =
  [
    ['one assigned address', {}, [['Normal', 'IPAllocated', 'Assigned IP ["192.0.2.1"]']]],
    ['two assigned addresses', dual, [['Normal', 'IPAllocated', 'Assigned IP ["192.0.2.1" "2001:db8::"]']]],
    [
      'an additional address',
      { ...dual, ...holds('192.0.2.2') },
      [['Normal', 'IPAllocated', 'Assigned additional IP "2001:db8::"']],
    ],
    [
      'an allocation failure',
      asks({ 'address-pool': 'x' }),
      [
        [
          'Warning',
          'AllocationFailed',
          'Failed to allocate IP for default/web: unknown pool "x"; the pools there are: both',
        ],
      ],
    ],
    [
      'an address that is no longer allowed',
      holds('203.0.113.1'),
      [
        [
          'Normal',
          'ClearAssignment',
          'current IP for default/web not allowed by config, will attempt for new IP assignment: ["203.0.113.1"] is not allowed in config: no pool holds 203.0.113.1; ask for an address of a pool',
        ],
        ['Normal', 'IPAllocated', 'Assigned IP ["192.0.2.1"]'],
      ],
    ],
    [
      'an invalid request of a Service with an address',
      and(holds('192.0.2.1'), { loadBalancerIPs: 'x' }),
      [
        [
          'Warning',
          'LoadBalancerFailed',
          'invalid requested loadbalancer IPs: "x" in annotation loadBalancerIPs is not an IP address',
        ],
      ],
    ],
    [
      'an invalid request of a Service without an address',
      asks({ loadBalancerIPs: 'x' }),
      [
        [
          'Warning',
          'AllocationFailed',
          'Failed to allocate IP for default/web: "x" in annotation loadBalancerIPs is not an IP address',
        ],
      ],
    ],
    [
      'a malformed status',
      { ...holds('web'), headless: true },
      [
        ['Warning', 'nolbIPsIPFamily', '["web"] in the status is neither one address nor one of each family'],
        [
          'Warning',
          'noclusterIPsIPFamily',
          'the Service has no IP family that an address could match: it is headless (clusterIP None)',
        ],
      ],
    ],
    [
      'too few cluster IPs',
      { ipFamilyPolicy: 'RequireDualStack' },
      [
        [
          'Warning',
          'not enough clusterips',
          'ipFamilyPolicy RequireDualStack needs a cluster IP of each family, and the Service has 1',
        ],
      ],
    ],
  ]
for (const [name, fields, events] of MESSAGES) {
  test(`convergeService emits the expected events for ${name}`, () => {
    const ledger = new Ledger([both])
    converge(ledger, service('first'))
    const verdict = converge(ledger, service('web', fields))
    assert.deepEqual(
      verdict.events.map(({ type, reason, message }) => [type, reason, message]),
      events,
    )
  })
}

const legacy = { 'metallb.universe.tf/loadBalancerIPs': '192.0.2.2', 'metallb.universe.tf/address-pool': 'a' }

test('convergeService warns once per deprecated annotation, and only when it changes the Service', () => {
  const ledger = new Ledger([a])
  const first = service('web', { annotations: legacy })
  const given = converge(ledger, first)
  assert.deepEqual(given.events.slice(1), [
    {
      type: 'Warning',
      reason: 'deprecatedAnnotation',
      message: 'Service uses deprecated annotation metallb.universe.tf/address-pool',
    },
    {
      type: 'Warning',
      reason: 'deprecatedAnnotation',
      message: 'Service uses deprecated annotation metallb.universe.tf/loadBalancerIPs',
    },
  ])
  const second = written(first, given)
  assert.deepEqual(converge(ledger, second).events, [])
  const refused = converge(ledger, service('other', { annotations: legacy }))
  assert.deepEqual(short(refused).events, ['AllocationFailed'])
  const gone = converge(ledger, { ...second, type: 'ClusterIP' })
  assert.deepEqual(short(gone).events, ['deprecatedAnnotation', 'deprecatedAnnotation'])
})

test('convergeService emits one warning for all unknown annotations when it changes the Service', () => {
  const annotations = {
    'metallb.io/adress-pool': 'a',
    'metallb.universe.tf/allow-shared': 'k',
    // Written by MetalLB before 0.15.
    'metallb.universe.tf/ip-allocated-from-pool': 'a',
  }
  const given = converge(new Ledger([a]), service('web', { annotations }))
  assert.deepEqual(given.events.slice(1), [
    {
      type: 'Warning',
      reason: 'unknownAnnotation',
      message:
        'there is no annotation "metallb.io/adress-pool"; did you mean metallb.io/address-pool? ' +
        'there is no annotation "metallb.universe.tf/allow-shared"; did you mean metallb.io/allow-shared-ip?',
    },
  ])
})

test('convergeService warns about an unknown annotation when allocation fails, because it may be the cause', () => {
  const manual = pool('a', '192.0.2.0/30', { autoAssign: false })
  const { refusal, events } = converge(new Ledger([manual]), service('web', asks({ 'adress-pool': 'a' })))
  assert.equal(refusal?.code, 'autoAssignOff')
  assert.deepEqual(
    events.map(({ reason }) => reason),
    ['AllocationFailed', 'unknownAnnotation'],
  )
})

test('convergeService keeps an address when its pool is renamed', () => {
  const ledger = new Ledger([a])
  const given = converge(ledger, service('web'))
  ledger.setPools([pool('renamed', '192.0.2.0/30')])
  assert.deepEqual(ledger.leaseOf('default/web'), { pool: 'renamed', ips: ['192.0.2.0'] })
  const verdict = converge(ledger, written(service('web'), given))
  assert.deepEqual(short(verdict), { ...NOTHING, lease: 'renamed 192.0.2.0' })
})

test('convergeService clears both addresses and reallocates when a dual-stack pool loses a family', () => {
  const ledger = new Ledger([both])
  const given = converge(ledger, service('web', dual))
  ledger.setPools([a])
  assert.equal(ledger.leaseOf('default/web'), null)
  const verdict = converge(ledger, written(service('web', dual), given))
  assert.deepEqual(short(verdict), { ...NOTHING, lease: 'a 192.0.2.0', events: ['ClearAssignment', 'IPAllocated'] })
})

test('convergeService adds a second address when the pool gains the other family', () => {
  const ledger = new Ledger([a])
  const given = converge(ledger, service('web', dual))
  ledger.setPools([pool('a', '192.0.2.0/30 2001:db8::/126')])
  const verdict = converge(ledger, written(service('web', dual), given))
  assert.deepEqual(short(verdict), { ...NOTHING, lease: 'a 192.0.2.0 2001:db8::', events: ['IPAllocated'] })
})

const shared = (key: string) => asks({ 'allow-shared-ip': key })

/** In each case, `web` has 192.0.2.0 with sharing key k and port TCP/80, and then changes. */
const SHARING: [name: string, sharer: boolean, change: Partial<Service>, expected: Short][] = [
  [
    'keeps the address and reopens it for sharing when its only user changes the key',
    false,
    shared('m'),
    { lease: 'a 192.0.2.0', freed: ['a'] },
  ],
  ['keeps the address when its only user removes the key', false, asks({}), { lease: 'a 192.0.2.0' }],
  [
    'keeps the address and frees the old port when its only user changes ports',
    false,
    { ...shared('k'), ...ports('TCP/82') },
    { lease: 'a 192.0.2.0', freed: ['a'] },
  ],
  [
    'keeps the address when its only user adds a port',
    false,
    { ...shared('k'), ...ports('TCP/80', 'TCP/82') },
    { lease: 'a 192.0.2.0' },
  ],
  [
    'keeps the address when its only user switches to Local',
    false,
    { ...shared('k'), externalTrafficPolicy: 'Local', podSelector: { app: 'x' } },
    { lease: 'a 192.0.2.0', freed: ['a'] },
  ],
  [
    'moves a Service that changes its key on a shared address',
    true,
    shared('m'),
    { lease: 'a 192.0.2.1', events: ['ClearAssignment', 'IPAllocated'], freed: ['a'] },
  ],
  [
    'moves a Service that removes its key on a shared address',
    true,
    asks({}),
    { lease: 'a 192.0.2.1', events: ['ClearAssignment', 'IPAllocated'], freed: ['a'] },
  ],
  [
    'moves a Service that switches to Local on a shared address',
    true,
    { ...shared('k'), externalTrafficPolicy: 'Local', podSelector: { app: 'x' } },
    { lease: 'a 192.0.2.1', events: ['ClearAssignment', 'IPAllocated'], freed: ['a'] },
  ],
  [
    'moves a Service that changes to the port of another sharer',
    true,
    { ...shared('k'), ...ports('TCP/81') },
    { lease: 'a 192.0.2.1', events: ['ClearAssignment', 'IPAllocated'], freed: ['a'] },
  ],
  [
    'keeps a shared address when the Service changes to a free port',
    true,
    { ...shared('k'), ...ports('TCP/82') },
    { lease: 'a 192.0.2.0', freed: ['a'] },
  ],
]
for (const [name, sharer, change, expected] of SHARING) {
  test(`address sharing: convergeService ${name}`, () => {
    const ledger = new Ledger([a])
    const before = service('web', shared('k'))
    const given = converge(ledger, before)
    if (sharer) converge(ledger, service('sharer', { ...shared('k'), ...ports('TCP/81') }))
    const changed = written({ ...before, ...change }, given)
    const verdict = converge(ledger, changed)
    assert.deepEqual(short(verdict), { ...NOTHING, ...expected })
    const again = converge(ledger, written(changed, verdict))
    assert.deepEqual(short(again), { ...NOTHING, lease: expected.lease })
  })
}

test('AllocationTable.release frees the ports of a Service on a shared address', () => {
  const ledger = new Ledger([pool('a', '192.0.2.0/32')])
  converge(ledger, service('one', shared('k')))
  converge(ledger, service('two', { ...shared('k'), ...ports('TCP/81') }))
  const third = service('three', shared('k'))
  assert.deepEqual(converge(ledger, third).waitsFor, ['a'])
  assert.deepEqual(ledger.release('default/one'), ['a'])
  assert.equal(converge(ledger, third).lease?.ips[0], '192.0.2.0')
  assert.deepEqual(ledger.release('default/one'), [], 'a second release must free nothing')
})

test('convergeService adopts a different address from the status and frees the recorded one', () => {
  const ledger = new Ledger([a])
  converge(ledger, service('web'))
  const verdict = converge(ledger, service('web', held('a', '192.0.2.3')))
  assert.deepEqual(short(verdict), { ...NOTHING, lease: 'a 192.0.2.3', freed: ['a'] })
  assert.equal(converge(ledger, service('next')).lease?.ips[0], '192.0.2.0')
})

test('convergeService reallocates a Service with an empty status even if an allocation is recorded', () => {
  const ledger = new Ledger([a])
  converge(ledger, service('first'))
  converge(ledger, service('web'))
  ledger.release('default/first')
  const verdict = converge(ledger, service('web'))
  assert.deepEqual(short(verdict), { ...NOTHING, lease: 'a 192.0.2.0', events: ['IPAllocated'], freed: ['a'] })
})
