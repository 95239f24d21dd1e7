// SPDX-License-Identifier: Apache-2.0
/** Tests the rules in reasons.ts: which error a Service reports when several causes prevent an allocation. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asks, ipv6, label, pinned, pool, ports, service } from '../../test/ipam/objects.ts'
import type { Pool } from '../model/pool.ts'
import type { Service } from '../model/service.ts'
import { allocate } from './allocate.ts'
import { converge } from './converge.ts'
import { Ledger } from './ledger.ts'
import type { RefusalCode } from './refusal.ts'
import { requestOf } from './request.ts'

type Fields = Partial<Service>
/** `pending` holds the pools whose changes a configuration error blocks. */
type Scene = Readonly<{ pools: Pool[]; later?: Pool[]; others?: Service[] }>

const one = pool('one', '192.0.2.0/32')
const two = pool('two', '192.0.3.0/32')
const six = pool('six', '2001:db8::/127')
const byName = { autoAssign: false }
const from = (name: string) => asks({ 'address-pool': name })
const shared = asks({ 'allow-shared-ip': 'k' })
const local = { externalTrafficPolicy: 'Local', podSelector: { app: 'dns' } } as const
const ingress = service('ingress', { ...shared, ...ports('TCP/80', 'TCP/443') })

const ROWS: [name: string, scene: Scene, fields: Fields, code: RefusalCode, words: RegExp][] = [
  [
    'trafficPolicyMismatch when the pool is exhausted and the shared address has another traffic policy',
    { pools: [one], others: [ingress] },
    { ...shared, ...local, ...ports('UDP/53') },
    'trafficPolicyMismatch',
    /in use by default\/ingress: sharers of 192\.0\.2\.0 must all have externalTrafficPolicy Cluster/,
  ],
  [
    'portInUse when the pool is exhausted and the port is in use on the shared address',
    { pools: [one], others: [ingress] },
    { ...shared, ...ports('TCP/443') },
    'portInUse',
    /^port TCP\/443 is already in use on "192\.0\.2\.0" by default\/ingress/,
  ],
  [
    'portInUse rather than trafficPolicyMismatch when shared addresses have both conflicts',
    { pools: [pool('a', '192.0.2.0/31')], others: [ingress, service('dns', { ...shared, ...local })] },
    { ...shared, ...local },
    'portInUse',
    /on "192\.0\.2\.1" by default\/dns/,
  ],
  [
    'portInUse when the shared address is in a later exhausted pool',
    { pools: [one, two], others: [service('x'), ingress] },
    { ...shared, ...ports('TCP/80') },
    'portInUse',
    /on "192\.0\.3\.0"/,
  ],
  [
    'poolExhausted when no Service uses the same sharing key',
    { pools: [one], others: [ingress] },
    asks({ 'allow-shared-ip': 'm' }),
    'poolExhausted',
    /^no available IPs: pool one is full: 1 of 1 in use$/,
  ],
  [
    'autoAssignOff when only a pool with autoAssign off has the IP family',
    { pools: [one, pool('six', '2001:db8::/127', byName)] },
    ipv6,
    'autoAssignOff',
    /pool six has autoAssign off: name the pool in annotation/,
  ],
  [
    'poolLacksFamily when the pool with autoAssign off does not have the IP family either',
    { pools: [pool('one', '192.0.2.0/32', byName)] },
    ipv6,
    'poolLacksFamily',
    /^no available IPs: pool one does not have IPv6 addresses to hand out$/,
  ],
  [
    'poolConfigStale when the requested pool is not applied yet',
    { pools: [one], later: [two] },
    from('two'),
    'poolHeldBack',
    /^pool "two" is not in use as it is now, because an error holds back all changes of pools: IPAddressPool bad: x$/,
  ],
  [
    'poolConfigStale when the requested pool is not applied yet and cannot be parsed',
    { pools: [one], later: [pool('two', '')] },
    from('two'),
    'poolHeldBack',
    /^pool "two"/,
  ],
  [
    'poolConfigStale when the only pool is not applied yet',
    { pools: [], later: [two] },
    {},
    'poolHeldBack',
    /^pool "two"/,
  ],
  [
    'poolConfigStale when a blocked change would add addresses to the exhausted pool',
    { pools: [one], later: [pool('one', '192.0.2.0/30')], others: [service('x')] },
    {},
    'poolHeldBack',
    /^pool "one"/,
  ],
  [
    'poolExhausted when the blocked change adds no address',
    { pools: [one], later: [{ ...one, labels: { a: 'b' } }], others: [service('x')] },
    {},
    'poolExhausted',
    /^no available IPs: pool one is full/,
  ],
  [
    'poolExhausted when the unapplied pool is pinned to other Services',
    {
      pools: [one],
      later: [pool('two', '192.0.3.0/32', pinned({ selectors: [label('a', 'b')] }))],
      others: [service('x')],
    },
    {},
    'poolExhausted',
    /^no available IPs: pool one is full/,
  ],
  [
    'poolConfigStale when the requested address is in an unapplied pool',
    { pools: [one], later: [two] },
    asks({ loadBalancerIPs: '192.0.3.0' }),
    'poolHeldBack',
    /^pool "two"/,
  ],
  [
    'addressInUse for a requested address despite a blocked pool change',
    { pools: [one], later: [{ ...one, labels: { a: 'b' } }], others: [service('x')] },
    asks({ loadBalancerIPs: '192.0.2.0' }),
    'addressInUse',
    /belongs to default\/x/,
  ],
  ['unknownPool despite a blocked pool change', { pools: [one], later: [two] }, from('x'), 'unknownPool', /^unknown/],
  [
    'invalidRequest despite a blocked pool change',
    { pools: [one], later: [six] },
    asks({ loadBalancerIPs: 'x' }),
    'invalidRequest',
    /^"x"/,
  ],
]
for (const [name, { pools, later, others = [] }, fields, code, words] of ROWS) {
  test(`findAllocation reports ${name}`, () => {
    const ledger = new Ledger(pools)
    if (later) ledger.heldBack = { later: new Ledger(later), error: 'IPAddressPool bad: x' }
    for (const other of others) assert.equal(converge(ledger, other).refusal, null, `${other.key} gets its address`)
    const found = allocate(ledger, requestOf(service('web', fields)))
    assert.ok(!found.ok)
    assert.equal(found.refusal.code, code)
    assert.match(found.refusal.message, words)
  })
}

test('findAllocation makes a Service that cannot share wait for capacity in the exhausted pool', () => {
  const ledger = new Ledger([one])
  converge(ledger, ingress)
  const found = allocate(ledger, requestOf(service('dns', { ...shared, ...local })))
  assert.deepEqual(!found.ok && found.waitsFor, ['one'])
})

test('findAllocation reports no sharing conflict for an address that its sharers have released', () => {
  const ledger = new Ledger([one])
  converge(ledger, ingress)
  ledger.release(ingress.key)
  converge(ledger, service('x'))
  const found = allocate(ledger, requestOf(service('dns', shared)))
  assert.equal(!found.ok && found.refusal.code, 'poolExhausted')
})
