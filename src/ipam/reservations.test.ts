// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Cluster } from '../../test/ipam/cluster.ts'
import { asks, dual, holds, ipv6, pool, ports, requireDual, reservation, service } from '../../test/ipam/objects.ts'
import { BINDS, type Reservation } from '../model/reservation.ts'
import type { Service } from '../model/service.ts'

const POOLS = [
  pool('p', '192.0.2.1-192.0.2.9 2001:db8::/125', { keepMs: 1000 }),
  pool('q', '198.51.100.1/32', { autoAssign: false }),
]
const binds = (name = 'door') => ({ annotations: { [BINDS]: name } })
const door = (fields: Partial<Reservation> = {}) =>
  reservation('door', '192.0.2.1', { namespaces: ['shop'], ...fields })
const addressOf = (cluster: Cluster, key: string) => cluster.ledger.leaseOf(key)?.ips.join()

const BINDING: readonly (readonly [string, Reservation, Service, string | RegExp])[] = [
  ['the annotation binds it', door(), service('shop/web', binds()), '192.0.2.1'],
  ['its namespaces may ask by name', door(), service('shop/web', asks({ loadBalancerIPs: '192.0.2.1' })), '192.0.2.1'],
  ['automatic allocation passes over it', door(), service('shop/web'), '192.0.2.2'],
  ['spec.service needs no annotation', door({ service: 'bank/web' }), service('bank/web'), '192.0.2.1'],
  ['a pool gives its next address', door({ addresses: [], pool: 'q' }), service('shop/web', binds()), '198.51.100.1'],
  [
    'a Service takes the families that it has',
    door({ addresses: [], pool: 'p' }),
    service('shop/web', { ...binds(), ...ipv6 }),
    '2001:db8::',
  ],
  ['PreferDualStack accepts one address', door(), service('shop/web', { ...binds(), ...dual }), '192.0.2.1'],
  [
    'RequireDualStack does not',
    door(),
    service('shop/web', { ...binds(), ...requireDual }),
    /has only 192.0.2.1; make/,
  ],
  ['an unknown name', door(), service('shop/web', binds('dor')), /^there is no AddressReservation "dor"; correct/],
  [
    'a foreign name',
    door(),
    service('bank/web', binds()),
    /^AddressReservation door is not for namespace bank; an administrator can add/,
  ],
  [
    'a foreign address',
    door(),
    service('bank/web', asks({ loadBalancerIPs: '192.0.2.1' })),
    /which is not for namespace bank/,
  ],
  [
    'a pool that vanished',
    door({ pool: 'gone' }),
    service('shop/web', binds()),
    /there is no pool "gone"; create the pool, or change spec.pool$/,
  ],
  [
    'an address of no pool',
    door({ addresses: ['203.0.113.1'] }),
    service('shop/web', binds()),
    /no pool hands out 203.0.113.1; add the address/,
  ],
  [
    'an address of another pool',
    door({ pool: 'q' }),
    service('shop/web', binds()),
    /belongs to pool p; change spec.pool$/,
  ],
  [
    'that of another Service',
    door({ service: 'shop/old' }),
    service('shop/web', binds()),
    /kubectl metallb move shop\/old shop\/web$/,
  ],
]

for (const [name, one, binder, expected] of BINDING) {
  test(`reserved: ${name}`, () => {
    const cluster = new Cluster(POOLS)
    cluster.reserve(one)
    cluster.apply(binder)
    assert.equal(addressOf(cluster, binder.key), typeof expected === 'string' ? expected : undefined)
    if (typeof expected !== 'string') assert.match(cluster.verdicts.get(binder.key)?.refusal?.message ?? '', expected)
  })
}

test('reserved: of two Services that bind one name, the second keeps what it has until the first is gone', () => {
  const cluster = new Cluster(POOLS, [service('shop/b', holds('192.0.2.5'))])
  cluster.reserve(door())
  cluster.apply(service('shop/a', binds()))
  cluster.apply(service('shop/b', binds()))
  assert.equal(addressOf(cluster, 'shop/b'), '192.0.2.5')
  assert.equal(
    cluster.verdicts.get('shop/b')?.refusal?.message,
    'shop/a has 192.0.2.1 of AddressReservation door; an administrator moves it with: kubectl metallb move shop/a shop/b',
  )
  cluster.delete('shop/a')
  assert.deepEqual(cluster.stateOf('door'), {
    addresses: ['192.0.2.1'],
    service: 'shop/b',
    state: 'InUse',
    message: '',
  })
})

test('reserved: a new reservation takes nothing away, a full pool does not give it up, and its deletion frees the address', () => {
  const cluster = new Cluster([pool('p', '192.0.2.1/32')], [service('bank/web')])
  cluster.reserve(door())
  assert.equal(addressOf(cluster, 'bank/web'), '192.0.2.1')
  cluster.delete('bank/web')
  cluster.apply(service('bank/web'))
  assert.equal(cluster.verdicts.get('bank/web')?.refusal?.code, 'poolExhausted')
  cluster.reserve('door')
  assert.equal(addressOf(cluster, 'bank/web'), '192.0.2.1')
})

test('reserved: of two reservations of one address, the older one counts', () => {
  const cluster = new Cluster(POOLS, [service('shop/web', binds('copy'))])
  cluster.reserve(door())
  cluster.reserve(door({ name: 'copy', createdMs: 1 }))
  assert.match(cluster.stateOf('copy')?.message ?? '', /^192.0.2.1 is in AddressReservation door, too; delete one/)
  cluster.reserve('door')
  assert.equal(addressOf(cluster, 'shop/web'), '192.0.2.1')
})

const move = door({ takeFrom: 'shop/old', service: 'edge/new' })
const shares = (key: string, port: string) => ({ ...asks({ 'allow-shared-ip': key }), ...ports(port) })
const old = (fields: Partial<Service> = {}) => service('shop/old', { ...holds('192.0.2.1'), ...fields })
const next = (fields: Partial<Service> = {}) => service('edge/new', { ...holds('192.0.2.5'), ...fields })
const sibling = service('shop/udp', { ...holds('192.0.2.1'), ...shares('k', 'UDP/53') })
const sharing = old(shares('k', 'TCP/53'))

const MOVES: readonly (readonly [string, readonly Service[], RegExp | null])[] = [
  ['between two Services', [old(), next()], null],
  ['from a Service that asks for the address', [old(asks({ loadBalancerIPs: '192.0.2.1' })), next()], null],
  ['from a Service that binds the reservation', [old(binds()), next()], null],
  ['beside a Service that shares the address', [sharing, sibling, next(shares('k', 'TCP/53'))], null],
  ['to a Service that could share with the old one', [sharing, next(shares('k', 'TCP/80'))], null],
  [
    'a port is in use',
    [sharing, sibling, next(shares('k', 'UDP/53'))],
    /kept by shop\/udp\): port UDP\/53 is already in use .*: change the port/,
  ],
  ['the sharing key differs', [sharing, sibling, next(shares('m', 'TCP/53'))], /is not shared under the key "m"/],
  [
    'a Service of two families cannot share it',
    [sharing, sibling, next({ ...dual, ...holds('192.0.2.5', '2001:db8::5') })],
    /^edge\/new cannot have the address \(used or kept by shop\/udp\)/,
  ],
  ['the family differs', [old(), next({ ...ipv6, ...holds('2001:db8::5') })], /add IPv4 to spec.ipFamilies/],
  [
    'another address is asked for',
    [old(), next(asks({ loadBalancerIPs: '192.0.2.5' }))],
    /asks for 192.0.2.5, .* remove that request/,
  ],
  ['there is no such Service', [old()], /^edge\/new cannot have the address: it is no Service of type LoadBalancer/],
]

for (const [name, services, refusal] of MOVES) {
  test(`moved: ${refusal ? 'nothing if ' : ''}${name}`, () => {
    const cluster = new Cluster(POOLS, services)
    const leases = () => services.map(({ key }) => addressOf(cluster, key))
    const before = leases()
    cluster.reserve(move)
    assert.match(cluster.stateOf('door')?.message ?? '?', refusal ?? /^$/)
    if (refusal) return assert.deepEqual(leases(), before)
    const stayers = services.filter(({ key }) => key !== 'shop/old').map(({ key }) => key)
    assert.deepEqual([...cluster.ledger.holdersOf('192.0.2.1')].toSorted(), stayers.toSorted())
    assert.ok(!cluster.services.get('shop/old')?.ingress.some(({ ip }) => ip === '192.0.2.1'))
  })
}

test('moved: the address of a deleted Service, and back', () => {
  const cluster = new Cluster(POOLS, [old(), next()])
  cluster.delete('shop/old')
  cluster.reserve(move)
  cluster.apply(service('shop/old'))
  assert.deepEqual([addressOf(cluster, 'edge/new'), addressOf(cluster, 'shop/old')], ['192.0.2.1', '192.0.2.2'])
  cluster.reserve(door({ takeFrom: 'edge/new', service: 'shop/old' }))
  assert.deepEqual([addressOf(cluster, 'edge/new'), addressOf(cluster, 'shop/old')], ['192.0.2.2', '192.0.2.1'])
})

test('moved: the leader dies when both Services have the former address of the new one, and the move is refused by then', () => {
  const cluster = new Cluster(POOLS, [old(holds('192.0.2.5'))])
  cluster.reserve(move)
  cluster.find(next(asks({ loadBalancerIPs: '192.0.2.5' })))
  assert.equal([...cluster.ledger.holdersOf('192.0.2.5')].length, 1)
})

const both = (port: string) => ({ ...holds('192.0.2.5'), ...shares('k', port) })

test('moved: while a move is refused, its two Services cannot take ports of an address that they share', () => {
  const cluster = new Cluster(POOLS, [old(both('TCP/53')), next(both('UDP/53'))])
  cluster.reserve({ ...move, pool: 'gone' })
  cluster.apply(next(both('TCP/53')))
  assert.deepEqual([...cluster.ledger.holdersOf('192.0.2.5')], ['shop/old'])
})

test('reserved: a Service of two families keeps the address of the family that its new reservation lacks', () => {
  const cluster = new Cluster(POOLS, [service('shop/web', { ...dual, ...holds('192.0.2.1', '2001:db8::5') })])
  cluster.reserve(door({ service: 'shop/web' }))
  assert.equal(addressOf(cluster, 'shop/web'), '192.0.2.1,2001:db8::5')
})

test('reserved: a sharing key alone does not give the address of the family that the owner lacks', () => {
  const cluster = new Cluster(POOLS, [service('shop/web')])
  cluster.reserve(door({ addresses: ['192.0.2.1', '2001:db8::1'], service: 'shop/web' }))
  const asking = asks({ 'allow-shared-ip': 'k', loadBalancerIPs: '2001:db8::1' })
  cluster.apply(service('shop/udp', { ...ipv6, ...asking, ...ports('UDP/53') }))
  assert.match(cluster.verdicts.get('shop/udp')?.refusal?.message ?? '', /belongs to shop\/web/)
  cluster.apply(service('shop/web', shares('k', 'TCP/53')))
  assert.equal(addressOf(cluster, 'shop/udp'), '2001:db8::1')
})

test('reserved: a Service that binds it in order to share gets the address when the owner comes', () => {
  const cluster = new Cluster(POOLS)
  cluster.reserve(door({ service: 'shop/web' }))
  const udp = shares('k', 'UDP/53')
  cluster.apply(service('shop/udp', { ...udp, annotations: { ...udp.annotations, [BINDS]: 'door' } }))
  assert.equal(addressOf(cluster, 'shop/udp'), undefined)
  cluster.apply(service('shop/web', shares('k', 'TCP/53')))
  assert.equal(addressOf(cluster, 'shop/udp'), '192.0.2.1')
})
