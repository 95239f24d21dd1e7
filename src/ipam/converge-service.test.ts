// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  applyAllocationToService,
  buildLabelSelector,
  buildPool,
  buildService,
  IPV6_ONLY,
  PREFER_DUAL_STACK,
  REQUIRE_DUAL_STACK,
  withIngressIps,
  withMetallbAnnotations,
  withPorts,
  withServiceAllocation,
} from '../../test/framework/builders/ipam/parsed-objects.ts'
import type { Pool } from '../model/pool/pool.ts'
import type { Service } from '../model/service/service.ts'
import { AllocationTable } from './allocation-table.ts'
import { type ConvergeResult, convergeService } from './converge-service.ts'

/**
 * Summary of a result: pool and addresses, error code, event reasons, pools waited for, and pools with freed capacity.
 */
type ResultSummary = Readonly<{
  allocation?: string
  error?: string
  events?: string[]
  waitsFor?: string[]
  freed?: string[]
}>

function summarizeResult({ allocation, error, events, waitsFor, freed }: ConvergeResult): Required<ResultSummary> {
  return {
    allocation: allocation ? [allocation.pool, ...allocation.ips].join(' ') : '',
    error: error?.code ?? '',
    events: events.map(({ reason }) => reason),
    waitsFor: [...waitsFor],
    freed: [...freed],
  }
}

const EMPTY_SUMMARY: Required<ResultSummary> = { allocation: '', error: '', events: [], waitsFor: [], freed: [] }

/** Returns the status and pool annotation of a Service that has been allocated these addresses. */
const withAllocation = (poolName: string, ...ips: string[]) => ({
  ...withIngressIps(...ips),
  annotations: { 'metallb.io/ip-allocated-from-pool': poolName },
})
const withAnnotations = (fields: Partial<Service>, annotations: Record<string, string>): Partial<Service> => ({
  ...fields,
  annotations: { ...fields.annotations, ...withMetallbAnnotations(annotations).annotations },
})

const a = buildPool('a', '192.0.2.0/30')
const b = buildPool('b', '198.51.100.0/30')
const both = buildPool('both', '192.0.2.0/30 2001:db8::/126')
const closed = buildPool('closed', '192.0.2.0/30 2001:db8::/126', withServiceAllocation({ namespaces: [] }))
const v4only = withAllocation('a', '192.0.2.2')
const v4 = withAllocation('both', '192.0.2.2')
/** Returns the fields of a Service that has 192.0.2.2 and whose GlobalService requests another address. */
const withFleetAddress = (address: string): Partial<Service> => ({
  ...v4only,
  annotations: { ...v4only.annotations, 'fleet.metallb.io/address': address },
})
const onBoth = withAllocation('both', '192.0.2.2', '2001:db8::2')

const RULE_CASES: Readonly<{
  name: string
  pools: Pool[]
  fields: Partial<Service>
  others: Service[]
  expected: ResultSummary
}>[] = [
  {
    name: '1: clears the address of a Service that is not a LoadBalancer',
    pools: [a],
    fields: { ...v4only, type: 'ClusterIP' },
    others: [],
    expected: { freed: ['a'] },
  },
  {
    name: '1: does nothing for a NodePort Service without an address',
    pools: [a],
    fields: { type: 'NodePort' },
    others: [],
    expected: {},
  },
  {
    name: '2: clears the address when there are no pools',
    pools: [],
    fields: { ...withIngressIps('192.0.2.2') },
    others: [],
    expected: { error: 'noPools', events: ['AllocationFailed'] },
  },
  {
    name: '3: clears the address of a Service without a cluster IP',
    pools: [a],
    fields: { ...v4only, clusterFamilies: [] },
    others: [],
    expected: { error: 'noClusterIPs', events: ['AllocationFailed'], freed: ['a'] },
  },
  {
    name: '3: reports a missing cluster IP before an invalid request',
    pools: [a],
    fields: { clusterFamilies: [], ...withMetallbAnnotations({ loadBalancerIPs: 'x' }) },
    others: [],
    expected: { error: 'noClusterIPs', events: ['AllocationFailed'] },
  },
  {
    name: '5: clears the address for RequireDualStack with one cluster IP',
    pools: [both],
    fields: { ...v4, ipFamilyPolicy: 'RequireDualStack' },
    others: [],
    expected: { error: 'notEnoughClusterIPs', events: ['not enough clusterips'], freed: ['both'] },
  },
  {
    name: '5: treats a headless Service as having one cluster IP',
    pools: [both],
    fields: { ...REQUIRE_DUAL_STACK, headless: true },
    others: [],
    expected: { error: 'notEnoughClusterIPs', events: ['not enough clusterips'] },
  },
  {
    name: '6: allocates to a Service without an address',
    pools: [a],
    fields: {},
    others: [],
    expected: { allocation: 'a 192.0.2.0', events: ['IPAllocated'] },
  },
  {
    name: '6: ignores hostname-only ingress entries',
    pools: [a],
    fields: { ingress: [{ ip: '' }] },
    others: [],
    expected: { allocation: 'a 192.0.2.0', events: ['IPAllocated'] },
  },
  {
    name: '7: keeps a valid address without an event',
    pools: [a],
    fields: v4only,
    others: [],
    expected: { allocation: 'a 192.0.2.2' },
  },
  {
    name: '7: keeps valid dual-stack addresses in their order',
    pools: [both],
    fields: { ...PREFER_DUAL_STACK, ...withAllocation('both', '2001:db8::2', '192.0.2.2') },
    others: [],
    expected: { allocation: 'both 2001:db8::2 192.0.2.2' },
  },
  {
    name: '7: replaces an address of the wrong family',
    pools: [both],
    fields: { ...IPV6_ONLY, ...v4 },
    others: [],
    expected: { allocation: 'both 2001:db8::', events: ['IPAllocated'], freed: ['both'] },
  },
  {
    name: '7: releases only the address that has no cluster IP of its family',
    pools: [both],
    fields: onBoth,
    others: [],
    expected: { allocation: 'both 192.0.2.2', freed: ['both'] },
  },
  {
    name: '7: keeps one address of a PreferDualStack Service with two addresses and one cluster IP',
    pools: [both],
    fields: { ...onBoth, ipFamilyPolicy: 'PreferDualStack' },
    others: [],
    expected: { allocation: 'both 192.0.2.2', freed: ['both'] },
  },
  {
    name: '12: adds the other family for RequireDualStack with one address',
    pools: [both],
    fields: { ...REQUIRE_DUAL_STACK, ...v4 },
    others: [],
    expected: { allocation: 'both 192.0.2.2 2001:db8::', events: ['IPAllocated'] },
  },
  {
    name: '7: replaces a malformed address',
    pools: [a],
    fields: withIngressIps('web'),
    others: [],
    expected: { allocation: 'a 192.0.2.0', events: ['nolbIPsIPFamily', 'IPAllocated'] },
  },
  {
    name: '7: replaces two addresses of the same family',
    pools: [a],
    fields: withIngressIps('192.0.2.1', '192.0.2.2'),
    others: [],
    expected: { allocation: 'a 192.0.2.0', events: ['nolbIPsIPFamily', 'IPAllocated'] },
  },
  {
    name: '7: replaces three addresses',
    pools: [both],
    fields: { ...PREFER_DUAL_STACK, ...withIngressIps('192.0.2.1', '2001:db8::1', '2001:db8::2') },
    others: [],
    expected: { allocation: 'both 192.0.2.0 2001:db8::', events: ['nolbIPsIPFamily', 'IPAllocated'] },
  },
  {
    name: '7: keeps the address of a headless Service and warns',
    pools: [a],
    fields: { ...v4only, headless: true },
    others: [],
    expected: { allocation: 'a 192.0.2.2', error: 'unknownFamily', events: ['noclusterIPsIPFamily'] },
  },
  {
    name: '7: keeps the address of a headless Service that requests another pool and warns',
    pools: [a, b],
    fields: { ...withAnnotations(v4only, { 'address-pool': 'b' }), headless: true },
    others: [],
    expected: { allocation: 'a 192.0.2.2', error: 'unknownFamily', events: ['noclusterIPsIPFamily'] },
  },
  {
    name: '7: clears the address of a headless Service if it is in no pool',
    pools: [a],
    fields: { ...withIngressIps('203.0.113.1'), headless: true },
    others: [],
    expected: { error: 'unknownFamily', events: ['noclusterIPsIPFamily', 'ClearAssignment'] },
  },
  {
    name: '7: allocates no address to a headless Service',
    pools: [a],
    fields: { headless: true },
    others: [],
    expected: { error: 'unknownFamily', events: ['AllocationFailed'] },
  },
  {
    name: '8: replaces an address that is in no pool',
    pools: [a],
    fields: withIngressIps('203.0.113.1'),
    others: [],
    expected: { allocation: 'a 192.0.2.0', events: ['ClearAssignment', 'IPAllocated'] },
  },
  {
    name: '8: moves a Service whose pool is now pinned to another namespace',
    pools: [buildPool('a', '192.0.2.0/30', withServiceAllocation({ namespaces: ['x'] })), b],
    fields: v4only,
    others: [],
    expected: { allocation: 'b 198.51.100.0', events: ['ClearAssignment', 'IPAllocated'] },
  },
  {
    name: '8: moves a Service that lost the label that its pool requires',
    pools: [
      buildPool('a', '192.0.2.0/30', withServiceAllocation({ selectors: [buildLabelSelector('tier', 'web')] })),
      b,
    ],
    fields: v4only,
    others: [],
    expected: { allocation: 'b 198.51.100.0', events: ['ClearAssignment', 'IPAllocated'] },
  },
  {
    name: '8: replaces an address that avoidBuggyIPs now excludes',
    pools: [buildPool('a', '192.0.2.0/30', { avoidBuggyIps: true })],
    fields: withIngressIps('192.0.2.0'),
    others: [],
    expected: { allocation: 'a 192.0.2.1', events: ['ClearAssignment', 'IPAllocated'] },
  },
  {
    name: '8: keeps an address when autoAssign is turned off',
    pools: [buildPool('a', '192.0.2.0/30', { autoAssign: false })],
    fields: v4only,
    others: [],
    expected: { allocation: 'a 192.0.2.2' },
  },
  {
    name: '8: keeps an address when a pool with higher priority appears',
    pools: [a, buildPool('z', '198.51.100.0/30', withServiceAllocation({ priority: 1, namespaces: ['default'] }))],
    fields: v4only,
    others: [],
    expected: { allocation: 'a 192.0.2.2' },
  },
  {
    name: '8: replaces an address that belongs to another Service',
    pools: [a],
    fields: withIngressIps('192.0.2.0'),
    others: [buildService('x')],
    expected: { allocation: 'a 192.0.2.1', events: ['ClearAssignment', 'IPAllocated'] },
  },
  {
    name: '8: clears a conflicting address when no other address is free',
    pools: [buildPool('a', '192.0.2.0/32')],
    fields: withIngressIps('192.0.2.0'),
    others: [buildService('x')],
    expected: { error: 'poolExhausted', events: ['ClearAssignment', 'AllocationFailed'], waitsFor: ['a'] },
  },
  {
    name: '9: moves to another requested pool without a ClearAssignment event',
    pools: [a, b],
    fields: withAnnotations(v4only, { 'address-pool': 'b' }),
    others: [],
    expected: { allocation: 'b 198.51.100.0', events: ['IPAllocated'], freed: ['a'] },
  },
  {
    name: '9: keeps an address that is in the requested pool',
    pools: [a, b],
    fields: withAnnotations(v4only, { 'address-pool': 'a' }),
    others: [],
    expected: { allocation: 'a 192.0.2.2' },
  },
  {
    name: '9: clears the address when an unknown pool is requested',
    pools: [a],
    fields: withAnnotations(v4only, { 'address-pool': 'x' }),
    others: [],
    expected: { error: 'unknownPool', events: ['AllocationFailed'], freed: ['a'] },
  },
  {
    name: '10: keeps the address and warns about an invalid request',
    pools: [a],
    fields: withAnnotations(v4only, { loadBalancerIPs: 'x' }),
    others: [],
    expected: { allocation: 'a 192.0.2.2', error: 'invalidRequest', events: ['LoadBalancerFailed'] },
  },
  {
    name: '10: keeps the address and warns when both the annotation and spec.loadBalancerIP are set',
    pools: [a],
    fields: { ...withAnnotations(v4only, { loadBalancerIPs: '192.0.2.1' }), loadBalancerIp: '192.0.2.1' },
    others: [],
    expected: { allocation: 'a 192.0.2.2', error: 'conflictingRequest', events: ['LoadBalancerFailed'] },
  },
  {
    name: '10: allocates nothing to a new Service with an invalid request',
    pools: [a],
    fields: withMetallbAnnotations({ loadBalancerIPs: 'x' }),
    others: [],
    expected: { error: 'invalidRequest', events: ['AllocationFailed'] },
  },
  {
    name: '10: runs after a request for another pool has cleared the address',
    pools: [a, b],
    fields: withAnnotations(v4only, { loadBalancerIPs: 'x', 'address-pool': 'b' }),
    others: [],
    expected: { error: 'invalidRequest', events: ['AllocationFailed'], freed: ['a'] },
  },
  {
    name: '11: keeps the requested address',
    pools: [a],
    fields: withAnnotations(v4only, { loadBalancerIPs: '192.0.2.2' }),
    others: [],
    expected: { allocation: 'a 192.0.2.2' },
  },
  {
    name: '11: keeps the order of the addresses when they are requested in another order',
    pools: [both],
    fields: withAnnotations({ ...PREFER_DUAL_STACK, ...onBoth }, { loadBalancerIPs: '2001:db8::2,192.0.2.2' }),
    others: [],
    expected: { allocation: 'both 192.0.2.2 2001:db8::2' },
  },
  {
    name: '11: moves to another requested address',
    pools: [a],
    fields: withAnnotations(v4only, { loadBalancerIPs: '192.0.2.3' }),
    others: [],
    expected: { allocation: 'a 192.0.2.3', events: ['IPAllocated'], freed: ['a'] },
  },
  {
    name: '11: clears the address when the newly requested one is in use',
    pools: [a],
    fields: withAnnotations(v4only, { loadBalancerIPs: '192.0.2.0' }),
    others: [buildService('x')],
    expected: { error: 'addressInUse', events: ['AllocationFailed'], waitsFor: ['a'], freed: ['a'] },
  },
  {
    name: '11: moves to the address of a GlobalService',
    pools: [a],
    fields: withFleetAddress('192.0.2.3'),
    others: [],
    expected: { allocation: 'a 192.0.2.3', events: ['IPAllocated'], freed: ['a'] },
  },
  {
    name: '10: keeps the address and warns when the GlobalService address is in no pool',
    pools: [a],
    fields: withFleetAddress('203.0.113.10'),
    others: [],
    expected: { allocation: 'a 192.0.2.2', error: 'addressInNoPool', events: ['LoadBalancerFailed'] },
  },
  {
    name: '10: keeps the address of a GlobalService when the Service requests another pool',
    pools: [a, b],
    fields: withAnnotations(withFleetAddress('192.0.2.2'), { 'address-pool': 'b' }),
    others: [],
    expected: { allocation: 'a 192.0.2.2', error: 'poolMismatch', events: ['LoadBalancerFailed'] },
  },
  {
    name: '10: keeps the address and waits when the GlobalService address is in use',
    pools: [a],
    fields: withFleetAddress('192.0.2.0'),
    others: [buildService('x')],
    expected: { allocation: 'a 192.0.2.2', error: 'addressInUse', events: ['LoadBalancerFailed'], waitsFor: ['a'] },
  },
  {
    name: '10: keeps the address and warns when the GlobalService address has the wrong family',
    pools: [a],
    fields: withFleetAddress('2001:db8::1'),
    others: [],
    expected: { allocation: 'a 192.0.2.2', error: 'familyMismatch', events: ['LoadBalancerFailed'] },
  },
  {
    name: '12: adds the other family for PreferDualStack with one address',
    pools: [both],
    fields: { ...PREFER_DUAL_STACK, ...v4 },
    others: [],
    expected: { allocation: 'both 192.0.2.2 2001:db8::', events: ['IPAllocated'] },
  },
  {
    name: '12: keeps the existing address first when adding a second one',
    pools: [both],
    fields: { ...PREFER_DUAL_STACK, ...withAllocation('both', '2001:db8::2') },
    others: [],
    expected: { allocation: 'both 2001:db8::2 192.0.2.0', events: ['IPAllocated'] },
  },
  {
    name: '12: keeps one address and reports that the pool has no other family',
    pools: [a, buildPool('six', '2001:db8::/126')],
    fields: { ...PREFER_DUAL_STACK, ...v4only },
    others: [],
    expected: { allocation: 'a 192.0.2.2', events: ['AdditionalAssignFailed'] },
  },
  {
    name: "12: keeps one address and waits when the pool's other family is exhausted",
    pools: [buildPool('both', '192.0.2.0/30 2001:db8::/128')],
    fields: { ...PREFER_DUAL_STACK, ...v4 },
    others: [buildService('x', IPV6_ONLY)],
    expected: { allocation: 'both 192.0.2.2', events: ['AdditionalAssignFailed'], waitsFor: ['both'] },
  },
  {
    name: '12: adds no second address with one cluster IP, where MetalLB flaps forever',
    pools: [both],
    fields: { ...v4, ipFamilyPolicy: 'PreferDualStack' },
    others: [],
    expected: { allocation: 'both 192.0.2.2' },
  },
  {
    name: '12: adds no second address when a single address is requested',
    pools: [both],
    fields: withAnnotations({ ...PREFER_DUAL_STACK, ...v4 }, { loadBalancerIPs: '192.0.2.2' }),
    others: [],
    expected: { allocation: 'both 192.0.2.2' },
  },
  {
    name: '13: fails and waits when the pool is exhausted',
    pools: [buildPool('a', '192.0.2.0/32')],
    fields: {},
    others: [buildService('x')],
    expected: { error: 'poolExhausted', events: ['AllocationFailed'], waitsFor: ['a'] },
  },
  {
    name: '15: normalizes an address to its canonical form',
    pools: [both],
    fields: { ...IPV6_ONLY, ...withIngressIps('2001:DB8:0::2') },
    others: [],
    expected: { allocation: 'both 2001:db8::2' },
  },
  {
    name: '8: keeps an address of a pool whose namespaceSelectors match nothing',
    pools: [closed],
    fields: withAllocation('closed', '192.0.2.2'),
    others: [],
    expected: { allocation: 'closed 192.0.2.2' },
  },
  {
    name: '12: adds no second address from a pool whose namespaceSelectors match nothing',
    pools: [closed],
    fields: { ...withAllocation('closed', '192.0.2.2'), ...PREFER_DUAL_STACK },
    others: [],
    expected: { allocation: 'closed 192.0.2.2', events: ['AdditionalAssignFailed'] },
  },
  {
    name: '13: passes over a pool whose namespaceSelectors match nothing, although its serviceSelectors match',
    pools: [
      b,
      { ...closed, ...withServiceAllocation({ namespaces: [], selectors: [buildLabelSelector('tier', 'web')] }) },
    ],
    fields: { labels: { tier: 'web' } },
    others: [],
    expected: { allocation: 'b 198.51.100.0', events: ['IPAllocated'] },
  },
  {
    name: '13: refuses a request for a pool whose namespaceSelectors match nothing',
    pools: [closed],
    fields: withMetallbAnnotations({ 'address-pool': 'closed' }),
    others: [],
    expected: { error: 'poolNotForService', events: ['AllocationFailed'] },
  },
  {
    name: '13: refuses a request for an address of a pool whose namespaceSelectors match nothing',
    pools: [closed],
    fields: { loadBalancerIp: '192.0.2.2' },
    others: [],
    expected: { error: 'poolNotForService', events: ['AllocationFailed'] },
  },
]
for (const { name, pools, fields, others, expected } of RULE_CASES) {
  test(`convergeService follows address allocation rule ${name}`, () => {
    const table = new AllocationTable([buildPool('a', '192.0.2.0/30'), buildPool('b', '198.51.100.0/30')])
    const before = buildService('web', fields)
    table.setPools(pools)
    for (const other of others) assert.notEqual(convergeService(table, other).allocation, null)
    if (expected.freed) {
      convergeService(
        table,
        buildService('web', { ...fields, ...AS_BEFORE, annotations: {}, ...getAssignedFamilies(before) }),
      )
    }
    const result = convergeService(table, before)
    assert.deepEqual(summarizeResult(result), { ...EMPTY_SUMMARY, ...expected })
    assert.deepEqual(table.getAllocation('default/web'), result.allocation)
    const after = convergeService(table, applyAllocationToService(before, result))
    assert.deepEqual(after.allocation, result.allocation, 'a second reconcile must not change the allocation')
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
function getAssignedFamilies({ ingress }: Service): Partial<Service> {
  return { clusterFamilies: ingress.map(({ ip }) => (ip.includes(':') ? 'ipv6' : 'ipv4')) }
}

const MESSAGES: Readonly<{
  name: string
  fields: Partial<Service>
  events: [type: string, reason: string, message: string][]
}>[] = [
  { name: 'one assigned address', fields: {}, events: [['Normal', 'IPAllocated', 'Assigned IP ["192.0.2.1"]']] },
  {
    name: 'two assigned addresses',
    fields: PREFER_DUAL_STACK,
    events: [['Normal', 'IPAllocated', 'Assigned IP ["192.0.2.1" "2001:db8::"]']],
  },
  {
    name: 'an additional address',
    fields: { ...PREFER_DUAL_STACK, ...withIngressIps('192.0.2.2') },
    events: [['Normal', 'IPAllocated', 'Assigned additional IP "2001:db8::"']],
  },
  {
    name: 'an allocation failure',
    fields: withMetallbAnnotations({ 'address-pool': 'x' }),
    events: [
      [
        'Warning',
        'AllocationFailed',
        'Failed to allocate IP for default/web: The Service requests the unknown pool "x". Use one of the available pools: both.',
      ],
    ],
  },
  {
    name: 'an address that is no longer allowed',
    fields: withIngressIps('203.0.113.1'),
    events: [
      [
        'Normal',
        'ClearAssignment',
        'default/web cannot keep its address: Cannot assign ["203.0.113.1"]: no pool contains 203.0.113.1. Request an address from a pool.',
      ],
      ['Normal', 'IPAllocated', 'Assigned IP ["192.0.2.1"]'],
    ],
  },
  {
    name: 'an invalid request of a Service with an address',
    fields: withAnnotations(withIngressIps('192.0.2.1'), { loadBalancerIPs: 'x' }),
    events: [
      [
        'Warning',
        'LoadBalancerFailed',
        'The address request is ignored. "x" in annotation loadBalancerIPs is not an IP address.',
      ],
    ],
  },
  {
    name: 'an invalid request of a Service without an address',
    fields: withMetallbAnnotations({ loadBalancerIPs: 'x' }),
    events: [
      [
        'Warning',
        'AllocationFailed',
        'Failed to allocate IP for default/web: "x" in annotation loadBalancerIPs is not an IP address.',
      ],
    ],
  },
  {
    name: 'a malformed status',
    fields: { ...withIngressIps('web'), headless: true },
    events: [
      ['Warning', 'nolbIPsIPFamily', '["web"] in the status is neither one address nor one of each family'],
      [
        'Warning',
        'noclusterIPsIPFamily',
        'The IP family of the Service is unknown, because it is headless (clusterIP None).',
      ],
    ],
  },
  {
    name: 'too few cluster IPs',
    fields: { ipFamilyPolicy: 'RequireDualStack' },
    events: [
      [
        'Warning',
        'not enough clusterips',
        'The ipFamilyPolicy RequireDualStack needs a cluster IP of each family, but the Service has 1.',
      ],
    ],
  },
]
for (const { name, fields, events } of MESSAGES) {
  test(`convergeService emits the expected Kubernetes Events on the Service for ${name}`, () => {
    const table = new AllocationTable([both])
    convergeService(table, buildService('first'))
    const result = convergeService(table, buildService('web', fields))
    assert.deepEqual(
      result.events.map(({ type, reason, message }) => [type, reason, message]),
      events,
    )
  })
}

const legacy = { 'metallb.universe.tf/loadBalancerIPs': '192.0.2.2', 'metallb.universe.tf/address-pool': 'a' }

test('convergeService warns once per deprecated annotation, and only when it changes the Service', () => {
  const table = new AllocationTable([a])
  const first = buildService('web', { annotations: legacy })

  const given = convergeService(table, first)
  assert.deepEqual(given.events.slice(1), [
    {
      type: 'Warning',
      reason: 'deprecatedAnnotation',
      message: 'annotation metallb.universe.tf/address-pool is deprecated; change its prefix to metallb.io',
    },
    {
      type: 'Warning',
      reason: 'deprecatedAnnotation',
      message: 'annotation metallb.universe.tf/loadBalancerIPs is deprecated; change its prefix to metallb.io',
    },
  ])

  const second = applyAllocationToService(first, given)
  assert.deepEqual(convergeService(table, second).events, [])

  const refused = convergeService(table, buildService('other', { annotations: legacy }))
  assert.deepEqual(summarizeResult(refused).events, ['AllocationFailed'])

  const gone = convergeService(table, { ...second, type: 'ClusterIP' })
  assert.deepEqual(summarizeResult(gone).events, ['deprecatedAnnotation', 'deprecatedAnnotation'])
})

test('convergeService emits one warning for all unknown annotations when it changes the Service', () => {
  const annotations = {
    'metallb.io/adress-pool': 'a',
    'metallb.universe.tf/allow-shared': 'k',
    // Written by MetalLB before 0.15.
    'metallb.universe.tf/ip-allocated-from-pool': 'a',
  }
  const given = convergeService(new AllocationTable([a]), buildService('web', { annotations }))
  assert.deepEqual(given.events.slice(1), [
    {
      type: 'Warning',
      reason: 'unknownAnnotation',
      message:
        'The annotation "metallb.io/adress-pool" is unknown and has no effect. Did you mean metallb.io/address-pool? ' +
        'The annotation "metallb.universe.tf/allow-shared" is unknown and has no effect. Did you mean metallb.io/allow-shared-ip?',
    },
  ])
})

test('convergeService warns about an unknown annotation when allocation fails, because it may be the cause', () => {
  const manual = buildPool('a', '192.0.2.0/30', { autoAssign: false })
  const { error, events } = convergeService(
    new AllocationTable([manual]),
    buildService('web', withMetallbAnnotations({ 'adress-pool': 'a' })),
  )
  assert.equal(error?.code, 'autoAssignOff')
  assert.deepEqual(
    events.map(({ reason }) => reason),
    ['AllocationFailed', 'unknownAnnotation'],
  )
})

test('convergeService keeps an address when its pool is renamed', () => {
  const table = new AllocationTable([a])
  const given = convergeService(table, buildService('web'))
  table.setPools([buildPool('renamed', '192.0.2.0/30')])
  assert.deepEqual(table.getAllocation('default/web'), { pool: 'renamed', ips: ['192.0.2.0'] })
  const result = convergeService(table, applyAllocationToService(buildService('web'), given))
  assert.deepEqual(summarizeResult(result), { ...EMPTY_SUMMARY, allocation: 'renamed 192.0.2.0' })
})

test('convergeService keeps the other address when a dual-stack pool loses a family', () => {
  const table = new AllocationTable([both])
  const given = convergeService(table, buildService('web', PREFER_DUAL_STACK))
  table.setPools([a])
  assert.equal(table.getAllocation('default/web'), null)
  const result = convergeService(table, applyAllocationToService(buildService('web', PREFER_DUAL_STACK), given))
  assert.deepEqual(summarizeResult(result), {
    ...EMPTY_SUMMARY,
    allocation: 'a 192.0.2.0',
    events: ['ClearAssignment', 'AdditionalAssignFailed'],
  })
})

test('convergeService adds a second address when the pool gains the other family', () => {
  const table = new AllocationTable([a])
  const given = convergeService(table, buildService('web', PREFER_DUAL_STACK))
  table.setPools([buildPool('a', '192.0.2.0/30 2001:db8::/126')])
  const result = convergeService(table, applyAllocationToService(buildService('web', PREFER_DUAL_STACK), given))
  assert.deepEqual(summarizeResult(result), {
    ...EMPTY_SUMMARY,
    allocation: 'a 192.0.2.0 2001:db8::',
    events: ['IPAllocated'],
  })
})

const withSharingKey = (key: string) => withMetallbAnnotations({ 'allow-shared-ip': key })

/** In each case, `web` has 192.0.2.0 with sharing key k and port TCP/80, and then changes. */
const SHARING: Readonly<{ name: string; sharer: boolean; change: Partial<Service>; expected: ResultSummary }>[] = [
  {
    name: 'keeps the address and reopens it for sharing when its only user changes the key',
    sharer: false,
    change: withSharingKey('m'),
    expected: { allocation: 'a 192.0.2.0', freed: ['a'] },
  },
  {
    name: 'keeps the address when its only user removes the key',
    sharer: false,
    change: withMetallbAnnotations({}),
    expected: { allocation: 'a 192.0.2.0' },
  },
  {
    name: 'keeps the address and frees the old port when its only user changes ports',
    sharer: false,
    change: { ...withSharingKey('k'), ...withPorts('TCP/82') },
    expected: { allocation: 'a 192.0.2.0', freed: ['a'] },
  },
  {
    name: 'keeps the address when its only user adds a port',
    sharer: false,
    change: { ...withSharingKey('k'), ...withPorts('TCP/80', 'TCP/82') },
    expected: { allocation: 'a 192.0.2.0' },
  },
  {
    name: 'keeps the address when its only user switches to Local',
    sharer: false,
    change: { ...withSharingKey('k'), externalTrafficPolicy: 'Local', podSelector: { app: 'x' } },
    expected: { allocation: 'a 192.0.2.0', freed: ['a'] },
  },
  {
    name: 'moves a Service that changes its key on a shared address',
    sharer: true,
    change: withSharingKey('m'),
    expected: { allocation: 'a 192.0.2.1', events: ['ClearAssignment', 'IPAllocated'], freed: ['a'] },
  },
  {
    name: 'moves a Service that removes its key on a shared address',
    sharer: true,
    change: withMetallbAnnotations({}),
    expected: { allocation: 'a 192.0.2.1', events: ['ClearAssignment', 'IPAllocated'], freed: ['a'] },
  },
  {
    name: 'moves a Service that switches to Local on a shared address',
    sharer: true,
    change: { ...withSharingKey('k'), externalTrafficPolicy: 'Local', podSelector: { app: 'x' } },
    expected: { allocation: 'a 192.0.2.1', events: ['ClearAssignment', 'IPAllocated'], freed: ['a'] },
  },
  {
    name: 'moves a Service that changes to the port of another sharer',
    sharer: true,
    change: { ...withSharingKey('k'), ...withPorts('TCP/81') },
    expected: { allocation: 'a 192.0.2.1', events: ['ClearAssignment', 'IPAllocated'], freed: ['a'] },
  },
  {
    name: 'keeps a shared address when the Service changes to a free port',
    sharer: true,
    change: { ...withSharingKey('k'), ...withPorts('TCP/82') },
    expected: { allocation: 'a 192.0.2.0', freed: ['a'] },
  },
]
for (const { name, sharer, change, expected } of SHARING) {
  test(`with allow-shared-ip address sharing, convergeService ${name}`, () => {
    const table = new AllocationTable([a])
    const before = buildService('web', withSharingKey('k'))
    const given = convergeService(table, before)
    if (sharer) convergeService(table, buildService('sharer', { ...withSharingKey('k'), ...withPorts('TCP/81') }))
    const changed = applyAllocationToService({ ...before, ...change }, given)
    const result = convergeService(table, changed)
    assert.deepEqual(summarizeResult(result), { ...EMPTY_SUMMARY, ...expected })
    const again = convergeService(table, applyAllocationToService(changed, result))
    assert.deepEqual(summarizeResult(again), { ...EMPTY_SUMMARY, allocation: expected.allocation })
  })
}

test('AllocationTable.release frees the ports of a Service on a shared address', () => {
  const table = new AllocationTable([buildPool('a', '192.0.2.0/32')])
  convergeService(table, buildService('one', withSharingKey('k')))
  convergeService(table, buildService('two', { ...withSharingKey('k'), ...withPorts('TCP/81') }))
  const third = buildService('three', withSharingKey('k'))
  assert.deepEqual(convergeService(table, third).waitsFor, ['a'])
  assert.deepEqual(table.release('default/one'), ['a'])
  assert.equal(convergeService(table, third).allocation?.ips[0], '192.0.2.0')
  assert.deepEqual(table.release('default/one'), [], 'a second release must free nothing')
})

test("convergeService adopts a different address that it finds in a Service's status and frees the address that it had recorded", () => {
  const table = new AllocationTable([a])
  convergeService(table, buildService('web'))
  const result = convergeService(table, buildService('web', withAllocation('a', '192.0.2.3')))
  assert.deepEqual(summarizeResult(result), { ...EMPTY_SUMMARY, allocation: 'a 192.0.2.3', freed: ['a'] })
  assert.equal(convergeService(table, buildService('next')).allocation?.ips[0], '192.0.2.0')
})

test('convergeService reallocates a Service with an empty status even if an allocation is recorded', () => {
  const table = new AllocationTable([a])
  convergeService(table, buildService('first'))
  convergeService(table, buildService('web'))
  table.release('default/first')
  const result = convergeService(table, buildService('web'))
  assert.deepEqual(summarizeResult(result), {
    ...EMPTY_SUMMARY,
    allocation: 'a 192.0.2.0',
    events: ['IPAllocated'],
    freed: ['a'],
  })
})
