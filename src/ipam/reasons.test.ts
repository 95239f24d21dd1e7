// SPDX-License-Identifier: Apache-2.0
/** The table of reasons.ts: what a Service hears where several things stand between it and an address. */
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
/** `later`: the pools whose changes an error holds back. */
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
    'full, and the address under its key has another traffic policy',
    { pools: [one], others: [ingress] },
    { ...shared, ...local, ...ports('UDP/53') },
    'trafficPolicyMismatch',
    /in use by default\/ingress: sharers of 192\.0\.2\.0 must all have externalTrafficPolicy Cluster/,
  ],
  [
    'full, and the address under its key has the port in use',
    { pools: [one], others: [ingress] },
    { ...shared, ...ports('TCP/443') },
    'portInUse',
    /^port TCP\/443 is already in use on "192\.0\.2\.0" by default\/ingress/,
  ],
  [
    'full, with addresses under its key on its own and on other terms: the port is nearer',
    { pools: [pool('a', '192.0.2.0/31')], others: [ingress, service('dns', { ...shared, ...local })] },
    { ...shared, ...local },
    'portInUse',
    /on "192\.0\.2\.1" by default\/dns/,
  ],
  [
    'full, and the address under its key is in a later pool',
    { pools: [one, two], others: [service('x'), ingress] },
    { ...shared, ...ports('TCP/80') },
    'portInUse',
    /on "192\.0\.3\.0"/,
  ],
  [
    'full, and nobody shares under its key',
    { pools: [one], others: [ingress] },
    asks({ 'allow-shared-ip': 'm' }),
    'poolExhausted',
    /^no available IPs: pool one is full: 1 of 1 in use$/,
  ],
  [
    'the wrong family, and a pool to be named has the right one',
    { pools: [one, pool('six', '2001:db8::/127', byName)] },
    ipv6,
    'autoAssignOff',
    /pool six has autoAssign off: name the pool in annotation/,
  ],
  [
    'a pool to be named that lacks the family, too',
    { pools: [pool('one', '192.0.2.0/32', byName)] },
    ipv6,
    'poolLacksFamily',
    /^no available IPs: pool one does not have IPv6 addresses to hand out$/,
  ],
  [
    'the requested pool is held back',
    { pools: [one], later: [two] },
    from('two'),
    'poolHeldBack',
    /^pool "two" is not in use as it is now, because an error holds back all changes of pools: IPAddressPool bad: x$/,
  ],
  [
    'the requested pool is held back, and cannot be read',
    { pools: [one], later: [pool('two', '')] },
    from('two'),
    'poolHeldBack',
    /^pool "two"/,
  ],
  ['there is no pool but one that is held back', { pools: [], later: [two] }, {}, 'poolHeldBack', /^pool "two"/],
  [
    'full, and the additional addresses are held back',
    { pools: [one], later: [pool('one', '192.0.2.0/30')], others: [service('x')] },
    {},
    'poolHeldBack',
    /^pool "one"/,
  ],
  [
    'full, and what is held back adds no address',
    { pools: [one], later: [{ ...one, labels: { a: 'b' } }], others: [service('x')] },
    {},
    'poolExhausted',
    /^no available IPs: pool one is full/,
  ],
  [
    'full, and the pool that is held back is for others',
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
    'the requested address is in a pool that is held back',
    { pools: [one], later: [two] },
    asks({ loadBalancerIPs: '192.0.3.0' }),
    'poolHeldBack',
    /^pool "two"/,
  ],
  [
    'the requested address is in use, whatever is held back',
    { pools: [one], later: [{ ...one, labels: { a: 'b' } }], others: [service('x')] },
    asks({ loadBalancerIPs: '192.0.2.0' }),
    'addressInUse',
    /belongs to default\/x/,
  ],
  ['an unknown pool, whatever is held back', { pools: [one], later: [two] }, from('x'), 'unknownPool', /^unknown/],
  ['an invalid request', { pools: [one], later: [six] }, asks({ loadBalancerIPs: 'x' }), 'invalidRequest', /^"x"/],
]
for (const [name, { pools, later, others = [] }, fields, code, words] of ROWS) {
  test(`the reason: ${name}`, () => {
    const ledger = new Ledger(pools)
    if (later) ledger.heldBack = { later: new Ledger(later), error: 'IPAddressPool bad: x' }
    for (const other of others) assert.equal(converge(ledger, other).refusal, null, `${other.key} gets its address`)
    const found = allocate(ledger, requestOf(service('web', fields)))
    assert.ok(!found.ok)
    assert.equal(found.refusal.code, code)
    assert.match(found.refusal.message, words)
  })
}

test('a Service that may not share waits for room in the full pool', () => {
  const ledger = new Ledger([one])
  converge(ledger, ingress)
  const found = allocate(ledger, requestOf(service('dns', { ...shared, ...local })))
  assert.deepEqual(!found.ok && found.waitsFor, ['one'])
})

test('an address that nobody uses any more is no reason', () => {
  const ledger = new Ledger([one])
  converge(ledger, ingress)
  ledger.release(ingress.key)
  converge(ledger, service('x'))
  const found = allocate(ledger, requestOf(service('dns', shared)))
  assert.equal(!found.ok && found.refusal.code, 'poolExhausted')
})
