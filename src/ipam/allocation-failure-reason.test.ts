// SPDX-License-Identifier: Apache-2.0
/** Tests the rules in allocation-failure-reason.ts: which error a Service reports when several causes prevent an allocation. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildLabelSelector,
  buildPool,
  buildService,
  IPV6_ONLY,
  withMetallbAnnotations,
  withPorts,
  withServiceAllocation,
} from '../../test/framework/builders/ipam/parsed-objects.ts'
import type { Pool } from '../model/pool/pool.ts'
import type { Service } from '../model/service/service.ts'
import { findAllocation } from './allocate.ts'
import type { AllocationErrorCode } from './allocation-error.ts'
import { parseAllocationRequest } from './allocation-request.ts'
import { AllocationTable } from './allocation-table.ts'
import { convergeService } from './converge-service.ts'

type Fields = Partial<Service>
/** `pending` holds the pools whose changes a configuration error blocks. */
type Fixture = Readonly<{ pools: Pool[]; pending?: Pool[]; others?: Service[] }>

const poolOne = buildPool('one', '192.0.2.0/32')
const poolTwo = buildPool('two', '192.0.3.0/32')
const ipv6Pool = buildPool('six', '2001:db8::/127')
const manualAssign = { autoAssign: false }
const requestPool = (name: string) => withMetallbAnnotations({ 'address-pool': name })
const shared = withMetallbAnnotations({ 'allow-shared-ip': 'k' })
const local = { externalTrafficPolicy: 'Local', podSelector: { app: 'dns' } } as const
const ingress = buildService('ingress', { ...shared, ...withPorts('TCP/80', 'TCP/443') })

const CASES: Readonly<{
  name: string
  fixture: Fixture
  fields: Fields
  code: AllocationErrorCode
  messagePattern: RegExp
}>[] = [
  {
    name: 'trafficPolicyMismatch when the pool is exhausted and the shared address has another traffic policy',
    fixture: { pools: [poolOne], others: [ingress] },
    fields: { ...shared, ...local, ...withPorts('UDP/53') },
    code: 'trafficPolicyMismatch',
    messagePattern:
      /an address with default\/ingress\. The Services that share 192\.0\.2\.0 must all use externalTrafficPolicy Cluster/,
  },
  {
    name: 'portInUse when the pool is exhausted and the port is in use on the shared address',
    fixture: { pools: [poolOne], others: [ingress] },
    fields: { ...shared, ...withPorts('TCP/443') },
    code: 'portInUse',
    messagePattern: /^Port TCP\/443 is already in use on "192\.0\.2\.0" by default\/ingress/,
  },
  {
    name: 'portInUse rather than trafficPolicyMismatch when shared addresses have both conflicts',
    fixture: {
      pools: [buildPool('a', '192.0.2.0/31')],
      others: [ingress, buildService('dns', { ...shared, ...local })],
    },
    fields: { ...shared, ...local },
    code: 'portInUse',
    messagePattern: /on "192\.0\.2\.1" by default\/dns/,
  },
  {
    name: 'portInUse when the shared address is in a later exhausted pool',
    fixture: { pools: [poolOne, poolTwo], others: [buildService('x'), ingress] },
    fields: { ...shared, ...withPorts('TCP/80') },
    code: 'portInUse',
    messagePattern: /on "192\.0\.3\.0"/,
  },
  {
    name: 'poolExhausted when no Service uses the same sharing key',
    fixture: { pools: [poolOne], others: [ingress] },
    fields: withMetallbAnnotations({ 'allow-shared-ip': 'm' }),
    code: 'poolExhausted',
    messagePattern: /^There are no available IPs\. Pool one is full, with 1 of 1 in use\. Add addresses to a pool\.$/,
  },
  {
    name: 'autoAssignOff when only a pool with autoAssign off has the IP family',
    fixture: { pools: [poolOne, buildPool('six', '2001:db8::/127', manualAssign)] },
    fields: IPV6_ONLY,
    code: 'autoAssignOff',
    messagePattern: /pool six has autoAssign off. Name the pool in the annotation/,
  },
  {
    name: 'poolLacksFamily when the pool with autoAssign off does not have the IP family either',
    fixture: { pools: [buildPool('one', '192.0.2.0/32', manualAssign)] },
    fields: IPV6_ONLY,
    code: 'poolLacksFamily',
    messagePattern: /^There are no available IPs: pool one does not have IPv6 addresses to assign\.$/,
  },
  {
    name: 'poolConfigStale when the requested pool is not applied yet',
    fixture: { pools: [poolOne], pending: [poolTwo] },
    fields: requestPool('two'),
    code: 'poolConfigStale',
    messagePattern:
      /^The latest spec of pool "two" is not applied, because an error blocks all pool changes. The error is: IPAddressPool bad: x$/,
  },
  {
    name: 'poolConfigStale when the requested pool is not applied yet and cannot be parsed',
    fixture: { pools: [poolOne], pending: [buildPool('two', '')] },
    fields: requestPool('two'),
    code: 'poolConfigStale',
    messagePattern: /^The latest spec of pool "two"/,
  },
  {
    name: 'poolConfigStale when the only pool is not applied yet',
    fixture: { pools: [], pending: [poolTwo] },
    fields: {},
    code: 'poolConfigStale',
    messagePattern: /^The latest spec of pool "two"/,
  },
  {
    name: 'poolConfigStale when a blocked change would add addresses to the exhausted pool',
    fixture: { pools: [poolOne], pending: [buildPool('one', '192.0.2.0/30')], others: [buildService('x')] },
    fields: {},
    code: 'poolConfigStale',
    messagePattern: /^The latest spec of pool "one"/,
  },
  {
    name: 'poolExhausted when the blocked change adds no address',
    fixture: { pools: [poolOne], pending: [{ ...poolOne, labels: { a: 'b' } }], others: [buildService('x')] },
    fields: {},
    code: 'poolExhausted',
    messagePattern: /^There are no available IPs\. Pool one is full/,
  },
  {
    name: 'poolExhausted when the unapplied pool is pinned to other Services',
    fixture: {
      pools: [poolOne],
      pending: [buildPool('two', '192.0.3.0/32', withServiceAllocation({ selectors: [buildLabelSelector('a', 'b')] }))],
      others: [buildService('x')],
    },
    fields: {},
    code: 'poolExhausted',
    messagePattern: /^There are no available IPs\. Pool one is full/,
  },
  {
    name: 'poolConfigStale when the requested address is in an unapplied pool',
    fixture: { pools: [poolOne], pending: [poolTwo] },
    fields: withMetallbAnnotations({ loadBalancerIPs: '192.0.3.0' }),
    code: 'poolConfigStale',
    messagePattern: /^The latest spec of pool "two"/,
  },
  {
    name: 'addressInUse for a requested address despite a blocked pool change',
    fixture: { pools: [poolOne], pending: [{ ...poolOne, labels: { a: 'b' } }], others: [buildService('x')] },
    fields: withMetallbAnnotations({ loadBalancerIPs: '192.0.2.0' }),
    code: 'addressInUse',
    messagePattern: /belongs to default\/x/,
  },
  {
    name: 'unknownPool despite a blocked pool change',
    fixture: { pools: [poolOne], pending: [poolTwo] },
    fields: requestPool('x'),
    code: 'unknownPool',
    messagePattern: /^The Service requests the unknown/,
  },
  {
    name: 'invalidRequest despite a blocked pool change',
    fixture: { pools: [poolOne], pending: [ipv6Pool] },
    fields: withMetallbAnnotations({ loadBalancerIPs: 'x' }),
    code: 'invalidRequest',
    messagePattern: /^"x"/,
  },
]
for (const {
  name,
  fixture: { pools, pending, others = [] },
  fields,
  code,
  messagePattern,
} of CASES) {
  test(`when no address can be allocated to a Service, findAllocation reports ${name}`, () => {
    const table = new AllocationTable(pools)
    if (pending) table.staleConfig = { pending: new AllocationTable(pending), error: 'IPAddressPool bad: x' }
    for (const other of others) assert.equal(convergeService(table, other).error, null, `${other.key} gets its address`)
    const found = findAllocation(table, parseAllocationRequest(buildService('web', fields)))
    assert.ok(!found.ok)
    assert.equal(found.error.code, code)
    assert.match(found.error.message, messagePattern)
  })
}

test('findAllocation makes a Service that cannot share an address wait for free capacity in the exhausted pool', () => {
  const table = new AllocationTable([poolOne])
  convergeService(table, ingress)
  const found = findAllocation(table, parseAllocationRequest(buildService('dns', { ...shared, ...local })))
  assert.deepEqual(!found.ok && found.waitsFor, ['one'])
})

test('findAllocation reports no sharing conflict for an address that its sharers have released', () => {
  const table = new AllocationTable([poolOne])
  convergeService(table, ingress)
  table.release(ingress.key)
  convergeService(table, buildService('x'))
  const found = findAllocation(table, parseAllocationRequest(buildService('dns', shared)))
  assert.equal(!found.ok && found.error.code, 'poolExhausted')
})
