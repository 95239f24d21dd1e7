// SPDX-License-Identifier: Apache-2.0
/** Tests that a dual-stack Service keeps the address of one IP family when that of the other becomes invalid. */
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
import type { Pool } from '../model/pool/pool.ts'
import type { Service } from '../model/service/service.ts'

const V4 = '192.0.2.10-192.0.2.19'
const OLD_V6 = '2001:db8:1::/120'
const OLD = buildPool('lan', `${V4} ${OLD_V6}`)
const NEW = buildPool('lan', `${V4} 2001:db8:2::/120`)
const V4_ONLY = buildPool('lan', V4)
const OTHER = buildPool('a', '198.51.100.0/24 2001:db8:9::/120')
const HELD = withIngressIps('192.0.2.15', '2001:db8:1::15')
const pin = (addresses: string) => withMetallbAnnotations({ loadBalancerIPs: addresses })
const PINNED = pin('192.0.2.15,2001:db8:1::15')

/** Returns the addresses of a Service, followed by its error code. */
function summarize({ results }: AllocatorFixture, name = 'web'): string {
  const { allocation, error } = results.get(`default/${name}`) ?? assert.fail()
  return [...(allocation?.ips ?? []), ...(error ? [error.code] : [])].join(' ')
}

const CASES: readonly Readonly<{
  name: string
  fields: Partial<Service>
  pools: readonly Pool[]
  expected: string
  isWarned?: true
}>[] = [
  {
    name: 'replaces only the IPv6 address of PreferDualStack after a change of the prefix',
    fields: PREFER_DUAL_STACK,
    pools: [OTHER, NEW],
    expected: '192.0.2.15 2001:db8:2::15',
  },
  {
    name: 'replaces only the IPv6 address of RequireDualStack after a change of the prefix',
    fields: REQUIRE_DUAL_STACK,
    pools: [OTHER, NEW],
    expected: '192.0.2.15 2001:db8:2::15',
  },
  {
    name: 'replaces only the IPv4 address, which stays first',
    fields: PREFER_DUAL_STACK,
    pools: [buildPool('lan', `192.0.2.20/30 ${OLD_V6}`)],
    expected: '192.0.2.20 2001:db8:1::15',
  },
  {
    name: 'keeps one address of PreferDualStack if its pool has lost the other family',
    fields: PREFER_DUAL_STACK,
    pools: [OTHER, V4_ONLY],
    expected: '192.0.2.15',
    isWarned: true,
  },
  {
    name: 'keeps one address of RequireDualStack if its pool has lost the other family',
    fields: REQUIRE_DUAL_STACK,
    pools: [OTHER, V4_ONLY],
    expected: '192.0.2.15 poolLacksFamily',
    isWarned: true,
  },
  {
    name: 'keeps the first address if the other has moved to another pool',
    fields: REQUIRE_DUAL_STACK,
    pools: [buildPool('a', OLD_V6), NEW],
    expected: '192.0.2.15 2001:db8:2::',
  },
  {
    name: 'keeps the address in the requested pool if the other has moved to another pool',
    fields: { ...PREFER_DUAL_STACK, ...withMetallbAnnotations({ 'address-pool': 'lan' }) },
    pools: [buildPool('a', V4), buildPool('lan', `192.0.2.20/30 ${OLD_V6}`)],
    expected: '192.0.2.20 2001:db8:1::15',
  },
  {
    name: 'keeps the valid one of two requested addresses',
    fields: { ...PREFER_DUAL_STACK, ...PINNED },
    pools: [NEW],
    expected: '192.0.2.15 addressInNoPool',
    isWarned: true,
  },
  {
    name: 'keeps both addresses of a Service that requests only one of them',
    fields: { ...PREFER_DUAL_STACK, ...pin('192.0.2.15') },
    pools: [OLD],
    expected: '192.0.2.15 2001:db8:1::15 familyMismatch',
    isWarned: true,
  },
  {
    name: 'replaces both addresses of PreferDualStack if it requests a third one',
    fields: { ...PREFER_DUAL_STACK, ...pin('192.0.2.16') },
    pools: [OLD],
    expected: '192.0.2.16',
  },
]
for (const { name, fields, pools, expected, isWarned = false } of CASES) {
  test(`Allocator ${name}`, () => {
    const service = buildService('web', { ...fields, ...HELD })
    const running = new AllocatorFixture([OLD], [service])
    running.configure(pools)
    assert.equal(summarize(running), expected)
    assert.equal(
      running.events.some(({ type }) => type === 'Warning'),
      isWarned,
    )
    assert.equal(summarize(new AllocatorFixture(pools, [service])), expected, 'if no controller saw the change')
    assert.equal(summarize(new AllocatorFixture(pools, running.services.values())), expected, 'after a restart')
  })
}

for (const { name, pool, address } of [
  { name: 'an IPv4 pool', pool: V4_ONLY, address: '192.0.2.15' },
  { name: 'a dual-stack pool', pool: OLD, address: '192.0.2.15' },
  { name: 'its secondary family', pool: OLD, address: '2001:db8:1::15' },
]) {
  test(`Allocator gives a new PreferDualStack Service the one address that it requests of ${name}`, () => {
    const cluster = new AllocatorFixture([pool], [buildService('web', { ...PREFER_DUAL_STACK, ...pin(address) })])
    assert.equal(summarize(cluster), address)
    assert.equal(summarize(new AllocatorFixture([pool], cluster.services.values())), address, 'after a restart')
  })
}

test('Allocator adds the missing family when the pool has it again, and when an address becomes free', () => {
  const cluster = new AllocatorFixture([V4_ONLY], [buildService('web', { ...REQUIRE_DUAL_STACK, ...HELD })])
  cluster.apply(buildService('six', IPV6_ONLY))
  cluster.configure([buildPool('lan', `${V4} 2001:db8:2::1/128`)])
  assert.deepEqual([summarize(cluster, 'six'), summarize(cluster)], ['2001:db8:2::1', '192.0.2.15 poolExhausted'])
  cluster.delete('default/six')
  assert.equal(summarize(cluster), '192.0.2.15 2001:db8:2::1')
})

test('Allocator keeps the unchanged one of two requested addresses while the other is taken', () => {
  const six = buildService('six', { ...IPV6_ONLY, ...withIngressIps('2001:db8:1::6') })
  const cluster = new AllocatorFixture([OLD], [buildService('web', { ...REQUIRE_DUAL_STACK, ...HELD }), six])
  cluster.apply(buildService('web', { ...REQUIRE_DUAL_STACK, ...pin('192.0.2.15,2001:db8:1::6') }))
  assert.equal(summarize(cluster), '192.0.2.15 addressInUse')
  cluster.delete('default/six')
  assert.equal(summarize(cluster), '192.0.2.15 2001:db8:1::6')
})

test('Allocator serves a requested second address before an automatic one', () => {
  const services = [
    buildService('auto', { ...REQUIRE_DUAL_STACK, ...withIngressIps('192.0.2.11', '2001:db8:1::') }),
    buildService('web', { ...REQUIRE_DUAL_STACK, ...HELD, ...pin('192.0.2.15,2001:db8:2::') }),
  ]
  const cluster = new AllocatorFixture([NEW], services)
  assert.equal(summarize(cluster), '192.0.2.15 2001:db8:2::')
  assert.equal(summarize(cluster, 'auto'), '192.0.2.11 2001:db8:2::1')
})

test('Allocator keeps the address of a Service that changes from dual stack to single stack and back', () => {
  const cluster = new AllocatorFixture([OTHER, OLD], [buildService('web', { ...REQUIRE_DUAL_STACK, ...HELD })])
  cluster.apply(buildService('web'))
  assert.equal(summarize(cluster), '192.0.2.15')
  cluster.apply(buildService('web', REQUIRE_DUAL_STACK))
  assert.equal(summarize(cluster), '192.0.2.15 2001:db8:1::')
})

const RESERVATION_CASES = [
  { name: 'both addresses', fields: REQUIRE_DUAL_STACK, prefix: '192.0.2.15,' },
  { name: 'only the IPv6 address', fields: PREFER_DUAL_STACK, prefix: '' },
]
for (const { name, fields, prefix } of RESERVATION_CASES) {
  test(`Allocator keeps the IPv4 address through a change of the IPv6 prefix if a reservation has ${name}`, () => {
    const cluster = new AllocatorFixture([OLD], [buildService('web', { ...fields, ...HELD })])
    const reserve = (address: string) =>
      cluster.reserve(
        buildReservation('r', '', { addresses: `${prefix}${address}`.split(','), service: 'default/web' }),
      )
    reserve('2001:db8:1::15')
    cluster.configure([NEW])
    assert.equal(summarize(cluster), '192.0.2.15 invalidReservation')
    reserve('2001:db8:2::15')
    assert.equal(summarize(cluster), '192.0.2.15 2001:db8:2::15')
  })
}

function buildSharer(name: string, port: number, ips: readonly string[], key = 'k'): Service {
  return buildService(name, {
    ...(ips.length > 1 && REQUIRE_DUAL_STACK),
    ...withIngressIps(...ips),
    ...withPorts(`TCP/${port}`),
    ...withMetallbAnnotations({ 'allow-shared-ip': key }),
  })
}

test('Allocator gives Services that share their IPv4 address the same new IPv6 address, and no others', () => {
  const [first, second] = [
    ['192.0.2.15', '2001:db8:1::15'],
    ['192.0.2.16', '2001:db8:1::16'],
  ] as const
  const services = [
    buildSharer('a', 80, first),
    buildSharer('b', 443, second),
    buildSharer('c', 443, first),
    buildSharer('d', 80, second),
  ]
  const cluster = new AllocatorFixture([OLD], services)
  cluster.configure([NEW])
  assert.deepEqual(
    services.map(({ name }) => summarize(cluster, name)),
    [
      '192.0.2.15 2001:db8:2::15',
      '192.0.2.16 2001:db8:2::16',
      '192.0.2.15 2001:db8:2::15',
      '192.0.2.16 2001:db8:2::16',
    ],
  )
})

test('Allocator keeps the unshared address of a Service that can no longer share the other', () => {
  const ips = ['192.0.2.15', '2001:db8:1::15']
  const cluster = new AllocatorFixture([OLD], [buildSharer('web', 80, ips), buildSharer('four', 443, ips.slice(0, 1))])
  cluster.apply(buildSharer('web', 443, ips))
  assert.deepEqual([summarize(cluster), summarize(cluster, 'four')], ['192.0.2.10 2001:db8:1::15', '192.0.2.15'])
})

test('Allocator keeps both addresses of a Service that changes its sharing key together with its IPv4 sharer', () => {
  const ips = ['192.0.2.15', '2001:db8:1::15']
  const build = (key: string) => [buildSharer('a', 80, ips, key), buildSharer('b', 443, ips.slice(0, 1), key)]
  const cluster = new AllocatorFixture([OLD], build('old'))
  cluster.apply(...build('new'))
  assert.deepEqual([summarize(cluster, 'a'), summarize(cluster, 'b')], ['192.0.2.15 2001:db8:1::15', '192.0.2.15'])
})

test("Allocator does not give a Service its sharer's IPv6 address while that is retained for a Service with the same port", () => {
  const [v4, v6] = ['192.0.2.15', '2001:db8:1::15']
  const cluster = new AllocatorFixture(
    [buildPool('lan', `${V4} ${OLD_V6}`, { retainMs: 3_600_000 })],
    [
      buildSharer('a', 80, [v4, v6]),
      { ...buildSharer('gone', 443, [v6]), ...IPV6_ONLY },
      buildSharer('web', 443, [v4]),
    ],
  )
  cluster.delete('default/gone')
  cluster.apply({ ...buildSharer('web', 443, [v4]), ...REQUIRE_DUAL_STACK })
  assert.equal(summarize(cluster), '192.0.2.15 2001:db8:1::')
})
