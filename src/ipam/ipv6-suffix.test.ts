// SPDX-License-Identifier: Apache-2.0
/** Tests that a Service keeps the last 64 bits of its IPv6 address when the prefix of its pool changes. */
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
import type { Service } from '../model/service/service.ts'
import { parseIp } from '../net/ip.ts'
import type { ExcludedAddress } from './infrastructure-addresses.ts'

const V4 = '192.0.2.10-192.0.2.19'
const OLD_V6 = 'fd0a::10-fd0a::1f'
const NEW_V6 = 'fd0b::10-fd0b::1f'
const OLD = buildPool('lan', `${V4} ${OLD_V6}`)
const NEW = buildPool('lan', `${V4} ${NEW_V6}`)
const UNRELATED = buildPool('manual', '198.51.100.0/24', { autoAssign: false })
const RETAINING = { retainMs: 3_600_000 }

/** Builds an IPv6 Service that has `address`, or none if that is ''. */
function buildIpv6Service(name: string, address = '', fields: Partial<Service> = {}): Service {
  return buildService(name, { ...IPV6_ONLY, ...(address !== '' && withIngressIps(address)), ...fields })
}

const VAULT = buildIpv6Service('vault', 'fd0a::12')

function getAddresses(cluster: AllocatorFixture, name: string): string {
  return cluster.table.getAllocation(`default/${name}`)?.ips.join(' ') ?? ''
}

for (const { name, ranges, expected } of [
  { name: 'keeps the suffix in a range of another prefix', ranges: NEW_V6, expected: 'fd0b::12' },
  { name: 'keeps the suffix in the first /64 of a wider range', ranges: 'fd0b::/48', expected: 'fd0b::12' },
  { name: 'tries the ranges in the order of the spec', ranges: 'fd0c::/64 fd0b::/64', expected: 'fd0c::12' },
  { name: 'skips a range that ends below the suffix', ranges: 'fd0b::1-fd0b::11 fd0c::/64', expected: 'fd0c::12' },
  { name: 'skips a range that starts above the suffix', ranges: 'fd0b::13-fd0b::1f fd0c::/64', expected: 'fd0c::12' },
  { name: 'takes the first free address if no range has the suffix', ranges: 'fd0b::20/124', expected: 'fd0b::20' },
  { name: 'keeps an address that is still in a pool', ranges: `${NEW_V6} ${OLD_V6}`, expected: 'fd0a::12' },
]) {
  test(`after a change of the IPv6 ranges, Allocator ${name}`, () => {
    const cluster = new AllocatorFixture([OLD], [VAULT])
    cluster.configure([buildPool('lan', `${V4} ${ranges}`)])
    assert.equal(getAddresses(cluster, 'vault'), expected)
  })
}

test('Allocator keeps all of the last 64 bits, and none of the first 64', () => {
  const service = buildIpv6Service('vault', 'fd0a:1:2:3:8004:5:6:7')
  const cluster = new AllocatorFixture([buildPool('lan', 'fd0b:0:0:8::/64')], [service])
  assert.equal(getAddresses(cluster, 'vault'), 'fd0b::8:8004:5:6:7')
})

test('Allocator ignores the suffix of a Service that requests an address', () => {
  const service = { ...VAULT, ...withMetallbAnnotations({ loadBalancerIPs: 'fd0a::12' }) }
  const cluster = new AllocatorFixture([NEW], [service])
  assert.equal(cluster.results.get(service.key)?.error?.code, 'addressInNoPool')
  assert.equal(getAddresses(cluster, 'vault'), '')
})

test('Allocator ignores the suffix of a Service that leaves an existing range for another pool', () => {
  const cluster = new AllocatorFixture([OLD, buildPool('other', NEW_V6)], [VAULT])
  cluster.apply({ ...VAULT, ...withMetallbAnnotations({ 'address-pool': 'other' }) })
  assert.equal(getAddresses(cluster, 'vault'), 'fd0b::10')
})

test('Allocator does not choose a pool by the suffix', () => {
  const cluster = new AllocatorFixture([buildPool('first', 'fd0c::20/124'), NEW], [VAULT])
  assert.equal(getAddresses(cluster, 'vault'), 'fd0c::20')
})

test('Allocator keeps the suffix in the pool that the Service requests', () => {
  const service = { ...VAULT, ...withMetallbAnnotations({ 'address-pool': 'lan' }) }
  const cluster = new AllocatorFixture([buildPool('first', 'fd0c::/64'), NEW], [service])
  assert.equal(getAddresses(cluster, 'vault'), 'fd0b::12')
})

test('Allocator takes the first free IPv4 address after a change of the IPv4 range', () => {
  const service = buildService('web', withIngressIps('198.51.100.15'))
  assert.equal(getAddresses(new AllocatorFixture([NEW], [service]), 'web'), '192.0.2.10')
})

test('Allocator gives a recreated Service the suffix of the address that was retained for it', () => {
  const cluster = new AllocatorFixture([{ ...OLD, ...RETAINING }], [VAULT])
  cluster.delete(VAULT.key)
  cluster.configure([{ ...NEW, ...RETAINING }])
  cluster.apply(VAULT)
  assert.equal(getAddresses(cluster, 'vault'), 'fd0b::12')
})

const TAKEN = 'fd0b::12'

function excludeTaken(cluster: AllocatorFixture, kind: ExcludedAddress['kind']): void {
  const ip = parseIp(TAKEN) ?? assert.fail()
  cluster.setExcludedAddresses(new Map([[TAKEN, { ip, kind, description: 'in use' }]]))
}

const OBSTACLES: Readonly<Record<string, (cluster: AllocatorFixture) => void>> = {
  "another Service's": (cluster) => cluster.addWithStatus(buildIpv6Service('other', TAKEN)),
  'in the status of another class': (cluster) => cluster.applyForeign(buildIpv6Service('gateway', TAKEN)),
  reserved: (cluster) => cluster.reserve(buildReservation('door', TAKEN, { namespaces: ['default'] })),
  'retained in the same namespace': (cluster) => {
    cluster.addWithStatus(buildIpv6Service('other', TAKEN))
    cluster.delete('default/other')
  },
  "a node's": (cluster) => excludeTaken(cluster, 'node'),
  'seen in use': (cluster) => excludeTaken(cluster, 'hint'),
}
for (const [name, addObstacle] of Object.entries(OBSTACLES)) {
  test(`Allocator does not keep a suffix whose new address is ${name}`, () => {
    const cluster = new AllocatorFixture([buildPool('lan', `${OLD_V6} ${NEW_V6}`, RETAINING)], [VAULT])
    addObstacle(cluster)

    cluster.configure([buildPool('lan', NEW_V6, RETAINING)])

    assert.equal(getAddresses(cluster, 'vault'), 'fd0b::10')
  })
}

test('Allocator serves requests and reservations before the Services that keep a suffix', () => {
  const services = [
    buildIpv6Service('blog', 'fd0a::11'),
    VAULT,
    buildIpv6Service('wants', '', withMetallbAnnotations({ loadBalancerIPs: 'fd0b::11' })),
    buildIpv6Service('reserves'),
  ]
  const cluster = new AllocatorFixture([OLD], services)
  cluster.reserve(buildReservation('door', TAKEN, { service: 'default/reserves' }))

  cluster.configure([NEW])

  const addresses = services.map(({ name }) => getAddresses(cluster, name))
  assert.deepEqual(addresses, ['fd0b::10', 'fd0b::13', 'fd0b::11', TAKEN])
})

const STACKS = [
  { stack: 'an IPv6', fields: IPV6_ONLY, ipv4: [] },
  { stack: 'a PreferDualStack', fields: PREFER_DUAL_STACK, ipv4: ['192.0.2.15'] },
  { stack: 'a RequireDualStack', fields: REQUIRE_DUAL_STACK, ipv4: ['192.0.2.15'] },
]
for (const { stack, fields, ipv4 } of STACKS) {
  const keeper = buildService('keeper', { ...fields, ...withIngressIps(...ipv4, 'fd0a::10'), createdMs: 1 })
  // These Services are older, and take any address.
  const outOfRange = buildService('far', { ...REQUIRE_DUAL_STACK, ...withIngressIps('192.0.2.16', 'fd0a::99') })
  const pending = buildIpv6Service('pending')
  const expected = [...ipv4, 'fd0b::10'].join(' ')

  test(`Allocator serves ${stack} Service that keeps its suffix before those that take any address`, () => {
    const cluster = new AllocatorFixture([NEW], [outOfRange, pending, keeper])
    assert.equal(getAddresses(cluster, 'keeper'), expected)
  })

  test(`Allocator remembers the suffix of ${stack} Service that had no address in between`, () => {
    const cluster = new AllocatorFixture([buildPool('lan', `${V4} fd0a::/64`)], [outOfRange, keeper])
    cluster.configure([UNRELATED])
    cluster.apply(pending)
    assert.equal(getAddresses(cluster, 'keeper'), '')

    cluster.configure([NEW])

    assert.equal(getAddresses(cluster, 'keeper'), expected)
    assert.match(getAddresses(cluster, 'far'), /^192\.0\.2\.16 fd0b::1[12]$/)
  })
}

test('Allocator keeps the suffix of a PreferDualStack Service while it redistributes scarce second addresses', () => {
  const services = [
    buildService('far', { ...PREFER_DUAL_STACK, ...withIngressIps('198.51.100.1', 'fd0a::99') }),
    buildService('keeper', { ...PREFER_DUAL_STACK, ...withIngressIps('198.51.100.2', 'fd0a::10') }),
    buildService('pending'),
  ]

  const cluster = new AllocatorFixture([buildPool('lan', `192.0.2.10/31 ${NEW_V6}`)], services)

  const addresses = services.map(({ name }) => getAddresses(cluster, name))
  assert.deepEqual(addresses, ['192.0.2.10 fd0b::11', '192.0.2.11 fd0b::10', ''])
})

function buildSharer(name: string, port: number, host: number): Service {
  return buildService(name, {
    ...REQUIRE_DUAL_STACK,
    ...withIngressIps(`198.51.100.${host}`, `fd0a::${host}`),
    ...withPorts(`TCP/${port}`),
    ...withMetallbAnnotations({ 'allow-shared-ip': 'k' }),
  })
}

test('Allocator gives sharers the same pair of addresses if the ranges of both families change', () => {
  const services = [
    buildSharer('a', 80, 15),
    buildSharer('b', 443, 16),
    buildSharer('c', 443, 15),
    buildSharer('d', 80, 16),
  ]

  const cluster = new AllocatorFixture([NEW], services)

  const [first, second] = ['192.0.2.10 fd0b::15', '192.0.2.11 fd0b::16']
  assert.deepEqual(
    services.map(({ name }) => getAddresses(cluster, name)),
    [first, second, first, second],
  )
})
