// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AllocatorFixture } from '../../test/framework/builders/ipam/allocator-fixture.ts'
import {
  buildPool,
  buildReservation,
  buildService,
  IPV6_ONLY,
  PREFER_DUAL_STACK,
  REQUIRE_DUAL_STACK,
  withIngressIps,
  withMetallbAnnotations,
  withPorts,
} from '../../test/framework/builders/ipam/parsed-objects.ts'
import { RESERVATION_ANNOTATION, type Reservation } from '../model/pool/reservation.ts'
import type { Service } from '../model/service/service.ts'

const POOLS = [
  buildPool('p', '192.0.2.1-192.0.2.9 2001:db8::/125', { retainMs: 1000 }),
  buildPool('q', '198.51.100.1/32', { autoAssign: false }),
]
const bindReservation = (name = 'door') => ({ annotations: { [RESERVATION_ANNOTATION]: name } })
const door = (fields: Partial<Reservation> = {}) =>
  buildReservation('door', '192.0.2.1', { namespaces: ['shop'], ...fields })
const getAddresses = (cluster: AllocatorFixture, key: string) => cluster.table.getAllocation(key)?.ips.join()

const BINDING_CASES: readonly Readonly<{
  name: string
  reservation: Reservation
  binder: Service
  expected: string | RegExp
}>[] = [
  {
    name: 'a Service binds it by annotation',
    reservation: door(),
    binder: buildService('shop/web', bindReservation()),
    expected: '192.0.2.1',
  },
  {
    name: 'a Service in an allowed namespace may request its address',
    reservation: door(),
    binder: buildService('shop/web', withMetallbAnnotations({ loadBalancerIPs: '192.0.2.1' })),
    expected: '192.0.2.1',
  },
  {
    name: 'automatic allocation skips its address',
    reservation: door(),
    binder: buildService('shop/web'),
    expected: '192.0.2.2',
  },
  {
    name: 'the Service in spec.service needs no annotation',
    reservation: door({ service: 'bank/web' }),
    binder: buildService('bank/web'),
    expected: '192.0.2.1',
  },
  {
    name: 'gets the next free address of spec.pool',
    reservation: door({ addresses: [], pool: 'q' }),
    binder: buildService('shop/web', bindReservation()),
    expected: '198.51.100.1',
  },
  {
    name: 'a Service gets only the reserved addresses of its IP families',
    reservation: door({ addresses: [], pool: 'p' }),
    binder: buildService('shop/web', { ...bindReservation(), ...IPV6_ONLY }),
    expected: '2001:db8::',
  },
  {
    name: 'a PreferDualStack Service accepts a single reserved address',
    reservation: door(),
    binder: buildService('shop/web', { ...bindReservation(), ...PREFER_DUAL_STACK }),
    expected: '192.0.2.1',
  },
  {
    name: 'a RequireDualStack Service is denied a single reserved address',
    reservation: door(),
    binder: buildService('shop/web', { ...bindReservation(), ...REQUIRE_DUAL_STACK }),
    expected: /has only 192.0.2.1\. Set the ipFamilyPolicy/,
  },
  {
    name: 'binding an unknown name fails',
    reservation: door(),
    binder: buildService('shop/web', bindReservation('dor')),
    expected: /^There is no AddressReservation "dor"\. Correct/,
  },
  {
    name: 'binding from another namespace fails',
    reservation: door(),
    binder: buildService('bank/web', bindReservation()),
    expected:
      /^AddressReservation door is not for namespace bank\. An administrator can add the namespace to its spec\.namespaces\.$/,
  },
  {
    name: 'requesting its address from another namespace fails',
    reservation: door(),
    binder: buildService('bank/web', withMetallbAnnotations({ loadBalancerIPs: '192.0.2.1' })),
    expected: /which is not for namespace bank/,
  },
  {
    name: 'binding fails when spec.pool does not exist',
    reservation: door({ pool: 'gone' }),
    binder: buildService('shop/web', bindReservation()),
    expected: /There is no pool "gone". Create the pool, or change spec.pool.$/,
  },
  {
    name: 'binding fails when its address is in no pool',
    reservation: door({ addresses: ['203.0.113.1'] }),
    binder: buildService('shop/web', bindReservation()),
    expected: /No pool can assign 203.0.113.1\. Add the address/,
  },
  {
    name: 'binding fails when its address is outside spec.pool',
    reservation: door({ pool: 'q' }),
    binder: buildService('shop/web', bindReservation()),
    expected: /belongs to pool p. Change spec.pool.$/,
  },
  {
    name: 'binding fails when spec.service names another Service',
    reservation: door({ service: 'shop/old' }),
    binder: buildService('shop/web', bindReservation()),
    expected: /kubectl metallb move shop\/old shop\/web$/,
  },
]

for (const { name, reservation, binder, expected } of BINDING_CASES) {
  test(`with an AddressReservation that sets an address aside, ${name}`, () => {
    const cluster = new AllocatorFixture(POOLS)
    cluster.reserve(reservation)
    cluster.apply(binder)
    assert.equal(getAddresses(cluster, binder.key), typeof expected === 'string' ? expected : undefined)
    if (typeof expected !== 'string') assert.match(cluster.results.get(binder.key)?.error?.message ?? '', expected)
  })
}

test('a second Service that binds an AddressReservation keeps its old address until the first Service is deleted', () => {
  const cluster = new AllocatorFixture(POOLS, [buildService('shop/b', withIngressIps('192.0.2.5'))])
  cluster.reserve(door())
  cluster.apply(buildService('shop/a', bindReservation()))
  cluster.apply(buildService('shop/b', bindReservation()))
  assert.equal(getAddresses(cluster, 'shop/b'), '192.0.2.5')
  assert.equal(
    cluster.results.get('shop/b')?.error?.message,
    '192.0.2.1 of AddressReservation door is in use by shop/a. An administrator can move it with: kubectl metallb move shop/a shop/b',
  )
  cluster.delete('shop/a')
  assert.deepEqual(cluster.getReservationStatus('door'), {
    addresses: ['192.0.2.1'],
    service: 'shop/b',
    state: 'InUse',
    reason: '',
    message: '',
    observedMoveId: '',
  })
})

test('an AddressReservation evicts no Service, keeps its address when the pool is exhausted, and frees the address on deletion', () => {
  const cluster = new AllocatorFixture([buildPool('p', '192.0.2.1/32')], [buildService('bank/web')])
  cluster.reserve(door())
  assert.equal(getAddresses(cluster, 'bank/web'), '192.0.2.1')
  cluster.delete('bank/web')
  cluster.apply(buildService('bank/web'))
  assert.equal(cluster.results.get('bank/web')?.error?.code, 'poolExhausted')
  cluster.reserve('door')
  assert.equal(getAddresses(cluster, 'bank/web'), '192.0.2.1')
})

test('AddressReservation: the older of two reservations of one address takes effect', () => {
  const cluster = new AllocatorFixture(POOLS, [buildService('shop/web', bindReservation('copy'))])
  cluster.reserve(door())
  cluster.reserve(door({ name: 'copy', createdMs: 1 }))
  assert.match(
    cluster.getReservationStatus('copy')?.message ?? '',
    /^This reservation and AddressReservation door both name 192.0.2.1\. Delete one/,
  )
  cluster.reserve('door')
  assert.equal(getAddresses(cluster, 'shop/web'), '192.0.2.1')
})

const move = door({ takeFrom: 'shop/old', service: 'edge/new' })
const withSharing = (key: string, port: string) => ({
  ...withMetallbAnnotations({ 'allow-shared-ip': key }),
  ...withPorts(port),
})
const buildSource = (fields: Partial<Service> = {}) =>
  buildService('shop/old', { ...withIngressIps('192.0.2.1'), ...fields })
const buildTarget = (fields: Partial<Service> = {}) =>
  buildService('edge/new', { ...withIngressIps('192.0.2.5'), ...fields })
const sibling = buildService('shop/udp', { ...withIngressIps('192.0.2.1'), ...withSharing('k', 'UDP/53') })
const sharing = buildSource(withSharing('k', 'TCP/53'))

const MOVE_CASES: readonly Readonly<{ name: string; services: readonly Service[]; error: RegExp | null }>[] = [
  { name: 'succeeds between two Services', services: [buildSource(), buildTarget()], error: null },
  {
    name: 'succeeds from a Service that requests the address',
    services: [buildSource(withMetallbAnnotations({ loadBalancerIPs: '192.0.2.1' })), buildTarget()],
    error: null,
  },
  {
    name: 'succeeds from a Service that binds the reservation',
    services: [buildSource(bindReservation()), buildTarget()],
    error: null,
  },
  {
    name: 'succeeds while a third Service shares the address',
    services: [sharing, sibling, buildTarget(withSharing('k', 'TCP/53'))],
    error: null,
  },
  {
    name: 'succeeds to a Service that could share with the source',
    services: [sharing, buildTarget(withSharing('k', 'TCP/80'))],
    error: null,
  },
  {
    name: 'a port is in use',
    services: [sharing, sibling, buildTarget(withSharing('k', 'UDP/53'))],
    error: /retained for shop\/udp\)\. Port UDP\/53 is already in use .*\. Change the port/,
  },
  {
    name: 'the sharing keys differ',
    services: [sharing, sibling, buildTarget(withSharing('m', 'TCP/53'))],
    error: /is not shared under the key "m"/,
  },
  {
    name: 'a dual-stack target cannot share the address',
    services: [sharing, sibling, buildTarget({ ...PREFER_DUAL_STACK, ...withIngressIps('192.0.2.5', '2001:db8::5') })],
    error: /^Service edge\/new cannot get the reserved address \(used by or retained for shop\/udp\)/,
  },
  {
    name: 'the IP families differ',
    services: [buildSource(), buildTarget({ ...IPV6_ONLY, ...withIngressIps('2001:db8::5') })],
    error: /\. 192\.0\.2\.1 of AddressReservation door is IPv4\. Add IPv4 to spec\.ipFamilies of the Service\.$/,
  },
  {
    name: 'the target requests another address',
    services: [buildSource(), buildTarget(withMetallbAnnotations({ loadBalancerIPs: '192.0.2.5' }))],
    error: /\. The Service requests 192.0.2.5, .* Remove that request\.$/,
  },
  {
    name: 'the target Service does not exist',
    services: [buildSource()],
    error: /^Service edge\/new cannot get the reserved address\. It is not a Service of type LoadBalancer/,
  },
]

for (const { name, services, error } of MOVE_CASES) {
  test(`moving an address to another Service ${error ? 'changes nothing when ' : ''}${name}`, () => {
    const cluster = new AllocatorFixture(POOLS, services)
    const listAddresses = () => services.map(({ key }) => getAddresses(cluster, key))
    const before = listAddresses()
    cluster.reserve(move)
    assert.match(cluster.getReservationStatus('door')?.message ?? '?', error ?? /^$/)
    if (error) return assert.deepEqual(listAddresses(), before)
    const remaining = services.filter(({ key }) => key !== 'shop/old').map(({ key }) => key)
    assert.deepEqual([...cluster.table.listHolders('192.0.2.1')].toSorted(), remaining.toSorted())
    assert.ok(!cluster.services.get('shop/old')?.ingress.some(({ ip }) => ip === '192.0.2.1'))
  })
}

const REASON_CASES = [
  { reason: '', reservation: move, target: buildTarget() },
  { reason: 'Unusable', reservation: { ...move, pool: 'gone' }, target: buildTarget() },
  { reason: 'ServiceNotHandled', reservation: move, target: buildTarget({ type: 'ClusterIP' }) },
  {
    reason: 'AllocationFailed',
    reservation: move,
    target: buildTarget(withMetallbAnnotations({ loadBalancerIPs: '192.0.2.5' })),
  },
]

for (const { reason, reservation, target } of REASON_CASES) {
  test(`the status of an address move has the reason "${reason}" and names the request that it describes`, () => {
    const cluster = new AllocatorFixture(POOLS, [buildSource(), target])
    cluster.reserve({ ...reservation, moveId: 'request-1' })
    const status = cluster.getReservationStatus('door')
    assert.deepEqual([status?.reason, status?.observedMoveId], [reason, 'request-1'])
  })
}

test('an address move gives the retained address of a deleted Service to another Service and can be reversed', () => {
  const cluster = new AllocatorFixture(POOLS, [buildSource(), buildTarget()])
  cluster.delete('shop/old')
  cluster.reserve(move)
  cluster.apply(buildService('shop/old'))
  assert.deepEqual([getAddresses(cluster, 'edge/new'), getAddresses(cluster, 'shop/old')], ['192.0.2.1', '192.0.2.2'])
  cluster.reserve(door({ takeFrom: 'edge/new', service: 'shop/old' }))
  assert.deepEqual([getAddresses(cluster, 'edge/new'), getAddresses(cluster, 'shop/old')], ['192.0.2.2', '192.0.2.1'])
})

test('an address keeps one holder if the leader crashed while both Services of an address move had it, and the move is then rejected', () => {
  const cluster = new AllocatorFixture(POOLS, [buildSource(withIngressIps('192.0.2.5'))])
  cluster.reserve(move)
  cluster.addWithStatus(buildTarget(withMetallbAnnotations({ loadBalancerIPs: '192.0.2.5' })))
  assert.equal([...cluster.table.listHolders('192.0.2.5')].length, 1)
})

const withSharedAddress = (port: string) => ({ ...withIngressIps('192.0.2.5'), ...withSharing('k', port) })

test("a rejected address move does not let the target Service take the source Service's port on a shared address", () => {
  const cluster = new AllocatorFixture(POOLS, [
    buildSource(withSharedAddress('TCP/53')),
    buildTarget(withSharedAddress('UDP/53')),
  ])
  cluster.reserve({ ...move, pool: 'gone' })
  cluster.apply(buildTarget(withSharedAddress('TCP/53')))
  assert.deepEqual([...cluster.table.listHolders('192.0.2.5')], ['shop/old'])
})

const PARTLY_HELD_CASES = [
  {
    name: 'the source has only the IPv6 address',
    source: buildSource({ ...IPV6_ONLY, ...withIngressIps('2001:db8::1') }),
  },
  {
    name: 'the source has both addresses',
    source: buildSource({
      ...PREFER_DUAL_STACK,
      ...withSharing('k', 'TCP/53'),
      ...withIngressIps('192.0.2.1', '2001:db8::1'),
    }),
  },
]

for (const { name, source } of PARTLY_HELD_CASES) {
  test(`a dual-stack address move to an IPv4 Service that has the IPv4 address already is rejected if ${name}`, () => {
    const target = buildTarget({ ...withSharing('k', 'UDP/53'), ...withIngressIps('192.0.2.1') })
    const cluster = new AllocatorFixture(POOLS, [source, target])
    const before = getAddresses(cluster, source.key)

    cluster.reserve({ ...move, addresses: ['192.0.2.1', '2001:db8::1'] })

    assert.equal(getAddresses(cluster, source.key), before)
    assert.equal(getAddresses(cluster, target.key), '192.0.2.1')
    assert.equal(cluster.getReservationStatus('door')?.reason, 'AllocationFailed')
  })
}

const SHARED_DUAL_STACK_CASES = [
  { name: 'succeeds', thirdPort: 'TCP/80', state: 'InUse', holder: 'edge/new' },
  {
    name: 'is rejected if its port is in use on the other',
    thirdPort: 'UDP/53',
    state: 'Rejected',
    holder: 'shop/old',
  },
]

for (const { name, thirdPort, state, holder } of SHARED_DUAL_STACK_CASES) {
  test(`a dual-stack address move to a Service that shares one of the addresses already ${name}`, () => {
    const addresses = ['192.0.2.1', '2001:db8::1']
    const cluster = new AllocatorFixture(POOLS, [
      buildSource({ ...PREFER_DUAL_STACK, ...withSharing('k', 'TCP/53'), ...withIngressIps(...addresses) }),
      buildTarget({
        ...PREFER_DUAL_STACK,
        ...withSharing('k', 'UDP/53'),
        ...withIngressIps('192.0.2.1', '2001:db8::5'),
      }),
      buildService('shop/third', { ...IPV6_ONLY, ...withSharing('k', thirdPort), ...withIngressIps('2001:db8::1') }),
    ])

    cluster.reserve({ ...move, addresses })

    assert.equal(cluster.getReservationStatus('door')?.state, state)
    assert.equal(getAddresses(cluster, holder), addresses.join())
  })
}

for (const { policy, families } of [
  { policy: 'PreferDualStack', families: PREFER_DUAL_STACK },
  { policy: 'RequireDualStack', families: REQUIRE_DUAL_STACK },
]) {
  test(`an address move leaves a ${policy} source its other address, even if a pending Service waits for it`, () => {
    const cluster = new AllocatorFixture(
      [buildPool('p', '192.0.2.1-192.0.2.9 2001:db8::1/128')],
      [
        buildSource({ ...families, ...withIngressIps('192.0.2.1', '2001:db8::1') }),
        buildTarget(),
        buildService('shop/pending', IPV6_ONLY),
      ],
    )

    cluster.reserve({ ...move, addresses: ['192.0.2.1'] })

    assert.equal(getAddresses(cluster, 'edge/new'), '192.0.2.1')
    assert.deepEqual([...cluster.table.listHolders('2001:db8::1')], ['shop/old'])
    assert.equal(cluster.table.getAllocation('shop/old')?.ips.length, 2)
  })
}

test('AddressReservation: a dual-stack Service keeps its address of the family that a new reservation does not cover', () => {
  const cluster = new AllocatorFixture(POOLS, [
    buildService('shop/web', { ...PREFER_DUAL_STACK, ...withIngressIps('192.0.2.1', '2001:db8::5') }),
  ])
  cluster.reserve(door({ service: 'shop/web' }))
  assert.equal(getAddresses(cluster, 'shop/web'), '192.0.2.1,2001:db8::5')
})

test("a sharing key alone does not grant an AddressReservation's address of an IP family that the owning Service does not use", () => {
  const cluster = new AllocatorFixture(POOLS, [buildService('shop/web')])
  cluster.reserve(door({ addresses: ['192.0.2.1', '2001:db8::1'], service: 'shop/web' }))
  const annotations = withMetallbAnnotations({ 'allow-shared-ip': 'k', loadBalancerIPs: '2001:db8::1' })
  cluster.apply(buildService('shop/udp', { ...IPV6_ONLY, ...annotations, ...withPorts('UDP/53') }))
  assert.match(cluster.results.get('shop/udp')?.error?.message ?? '', /belongs to shop\/web/)
  cluster.apply(buildService('shop/web', withSharing('k', 'TCP/53')))
  assert.equal(getAddresses(cluster, 'shop/udp'), '2001:db8::1')
})

test('a Service that binds an AddressReservation in order to share it gets the address once the owning Service is created', () => {
  const cluster = new AllocatorFixture(POOLS)
  cluster.reserve(door({ service: 'shop/web' }))
  const udp = withSharing('k', 'UDP/53')
  cluster.apply(
    buildService('shop/udp', { ...udp, annotations: { ...udp.annotations, [RESERVATION_ANNOTATION]: 'door' } }),
  )
  assert.equal(getAddresses(cluster, 'shop/udp'), undefined)
  cluster.apply(buildService('shop/web', withSharing('k', 'TCP/53')))
  assert.equal(getAddresses(cluster, 'shop/udp'), '192.0.2.1')
})
