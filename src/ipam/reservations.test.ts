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
  ['a Service binds it by annotation', door(), service('shop/web', binds()), '192.0.2.1'],
  [
    'a Service in an allowed namespace may request its address',
    door(),
    service('shop/web', asks({ loadBalancerIPs: '192.0.2.1' })),
    '192.0.2.1',
  ],
  ['automatic allocation skips its address', door(), service('shop/web'), '192.0.2.2'],
  ['the Service in spec.service needs no annotation', door({ service: 'bank/web' }), service('bank/web'), '192.0.2.1'],
  [
    'gets the next free address of spec.pool',
    door({ addresses: [], pool: 'q' }),
    service('shop/web', binds()),
    '198.51.100.1',
  ],
  [
    'a Service gets only the reserved addresses of its IP families',
    door({ addresses: [], pool: 'p' }),
    service('shop/web', { ...binds(), ...ipv6 }),
    '2001:db8::',
  ],
  [
    'a PreferDualStack Service accepts a single reserved address',
    door(),
    service('shop/web', { ...binds(), ...dual }),
    '192.0.2.1',
  ],
  [
    'a RequireDualStack Service is denied a single reserved address',
    door(),
    service('shop/web', { ...binds(), ...requireDual }),
    /has only 192.0.2.1; make/,
  ],
  [
    'binding an unknown name fails',
    door(),
    service('shop/web', binds('dor')),
    /^there is no AddressReservation "dor"; correct/,
  ],
  [
    'binding from another namespace fails',
    door(),
    service('bank/web', binds()),
    /^AddressReservation door is not for namespace bank; an administrator can add/,
  ],
  [
    'requesting its address from another namespace fails',
    door(),
    service('bank/web', asks({ loadBalancerIPs: '192.0.2.1' })),
    /which is not for namespace bank/,
  ],
  [
    'binding fails when spec.pool does not exist',
    door({ pool: 'gone' }),
    service('shop/web', binds()),
    /there is no pool "gone"; create the pool, or change spec.pool$/,
  ],
  [
    'binding fails when its address is in no pool',
    door({ addresses: ['203.0.113.1'] }),
    service('shop/web', binds()),
    /no pool hands out 203.0.113.1; add the address/,
  ],
  [
    'binding fails when its address is outside spec.pool',
    door({ pool: 'q' }),
    service('shop/web', binds()),
    /belongs to pool p; change spec.pool$/,
  ],
  [
    'binding fails when spec.service names another Service',
    door({ service: 'shop/old' }),
    service('shop/web', binds()),
    /kubectl metallb move shop\/old shop\/web$/,
  ],
]

for (const [name, one, binder, expected] of BINDING) {
  test(`AddressReservation: ${name}`, () => {
    const cluster = new Cluster(POOLS)
    cluster.reserve(one)
    cluster.apply(binder)
    assert.equal(addressOf(cluster, binder.key), typeof expected === 'string' ? expected : undefined)
    if (typeof expected !== 'string') assert.match(cluster.verdicts.get(binder.key)?.refusal?.message ?? '', expected)
  })
}

test('AddressReservation: a second Service that binds it keeps its old address until the first is deleted', () => {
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

test('AddressReservation: evicts no Service, is not reassigned by an exhausted pool, and frees its address on deletion', () => {
  const cluster = new Cluster([pool('p', '192.0.2.1/32')], [service('bank/web')])
  cluster.reserve(door())
  assert.equal(addressOf(cluster, 'bank/web'), '192.0.2.1')
  cluster.delete('bank/web')
  cluster.apply(service('bank/web'))
  assert.equal(cluster.verdicts.get('bank/web')?.refusal?.code, 'poolExhausted')
  cluster.reserve('door')
  assert.equal(addressOf(cluster, 'bank/web'), '192.0.2.1')
})

test('AddressReservation: the older of two reservations of one address takes effect', () => {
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
  ['succeeds between two Services', [old(), next()], null],
  ['succeeds from a Service that requests the address', [old(asks({ loadBalancerIPs: '192.0.2.1' })), next()], null],
  ['succeeds from a Service that binds the reservation', [old(binds()), next()], null],
  ['succeeds while a third Service shares the address', [sharing, sibling, next(shares('k', 'TCP/53'))], null],
  ['succeeds to a Service that could share with the source', [sharing, next(shares('k', 'TCP/80'))], null],
  [
    'a port is in use',
    [sharing, sibling, next(shares('k', 'UDP/53'))],
    /kept by shop\/udp\): port UDP\/53 is already in use .*: change the port/,
  ],
  ['the sharing keys differ', [sharing, sibling, next(shares('m', 'TCP/53'))], /is not shared under the key "m"/],
  [
    'a dual-stack target cannot share the address',
    [sharing, sibling, next({ ...dual, ...holds('192.0.2.5', '2001:db8::5') })],
    /^edge\/new cannot have the address \(used or kept by shop\/udp\)/,
  ],
  ['the IP families differ', [old(), next({ ...ipv6, ...holds('2001:db8::5') })], /add IPv4 to spec.ipFamilies/],
  [
    'the target requests another address',
    [old(), next(asks({ loadBalancerIPs: '192.0.2.5' }))],
    /asks for 192.0.2.5, .* remove that request/,
  ],
  [
    'the target Service does not exist',
    [old()],
    /^edge\/new cannot have the address: it is no Service of type LoadBalancer/,
  ],
]

for (const [name, services, refusal] of MOVES) {
  test(`address move ${refusal ? 'changes nothing when ' : ''}${name}`, () => {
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

test('address move transfers the retained address of a deleted Service and can be reversed', () => {
  const cluster = new Cluster(POOLS, [old(), next()])
  cluster.delete('shop/old')
  cluster.reserve(move)
  cluster.apply(service('shop/old'))
  assert.deepEqual([addressOf(cluster, 'edge/new'), addressOf(cluster, 'shop/old')], ['192.0.2.1', '192.0.2.2'])
  cluster.reserve(door({ takeFrom: 'edge/new', service: 'shop/old' }))
  assert.deepEqual([addressOf(cluster, 'edge/new'), addressOf(cluster, 'shop/old')], ['192.0.2.2', '192.0.2.1'])
})

test("address move leaves one holder when the leader crashed with both Services on the target's old address and the move is then rejected", () => {
  const cluster = new Cluster(POOLS, [old(holds('192.0.2.5'))])
  cluster.reserve(move)
  cluster.find(next(asks({ loadBalancerIPs: '192.0.2.5' })))
  assert.equal([...cluster.ledger.holdersOf('192.0.2.5')].length, 1)
})

const both = (port: string) => ({ ...holds('192.0.2.5'), ...shares('k', port) })

test("address move that is rejected does not let the target take the source's port on a shared address", () => {
  const cluster = new Cluster(POOLS, [old(both('TCP/53')), next(both('UDP/53'))])
  cluster.reserve({ ...move, pool: 'gone' })
  cluster.apply(next(both('TCP/53')))
  assert.deepEqual([...cluster.ledger.holdersOf('192.0.2.5')], ['shop/old'])
})

test('AddressReservation: a dual-stack Service keeps its address of the family that a new reservation does not cover', () => {
  const cluster = new Cluster(POOLS, [service('shop/web', { ...dual, ...holds('192.0.2.1', '2001:db8::5') })])
  cluster.reserve(door({ service: 'shop/web' }))
  assert.equal(addressOf(cluster, 'shop/web'), '192.0.2.1,2001:db8::5')
})

test('AddressReservation: a sharing key alone does not grant the address of a family that the owner does not use', () => {
  const cluster = new Cluster(POOLS, [service('shop/web')])
  cluster.reserve(door({ addresses: ['192.0.2.1', '2001:db8::1'], service: 'shop/web' }))
  const asking = asks({ 'allow-shared-ip': 'k', loadBalancerIPs: '2001:db8::1' })
  cluster.apply(service('shop/udp', { ...ipv6, ...asking, ...ports('UDP/53') }))
  assert.match(cluster.verdicts.get('shop/udp')?.refusal?.message ?? '', /belongs to shop\/web/)
  cluster.apply(service('shop/web', shares('k', 'TCP/53')))
  assert.equal(addressOf(cluster, 'shop/udp'), '2001:db8::1')
})

test('AddressReservation: a Service that binds it for sharing gets the address once the owner is created', () => {
  const cluster = new Cluster(POOLS)
  cluster.reserve(door({ service: 'shop/web' }))
  const udp = shares('k', 'UDP/53')
  cluster.apply(service('shop/udp', { ...udp, annotations: { ...udp.annotations, [BINDS]: 'door' } }))
  assert.equal(addressOf(cluster, 'shop/udp'), undefined)
  cluster.apply(service('shop/web', shares('k', 'TCP/53')))
  assert.equal(addressOf(cluster, 'shop/udp'), '192.0.2.1')
})
