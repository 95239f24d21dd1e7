// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { buildPool } from '../../test/framework/builders/ipam/parsed-objects.ts'
import type { Pool } from '../model/pool/pool.ts'
import { formatIp, type IpFamily, parseIp } from '../net/ip.ts'
import { FreeAddressRanges, getPoolCapacity, isBuggyIp, UNBOUNDED_CAPACITY } from './free-ranges.ts'

const CAPACITIES: Readonly<{
  name: string
  addresses: string
  family: IpFamily
  capacity: bigint
  capacityAvoidingBuggy: bigint
}>[] = [
  { name: 'a /24', addresses: '192.0.2.0/24', family: 'ipv4', capacity: 256n, capacityAvoidingBuggy: 254n },
  {
    name: 'a /23, which has four buggy IPs',
    addresses: '192.0.2.0/23',
    family: 'ipv4',
    capacity: 512n,
    capacityAvoidingBuggy: 508n,
  },
  {
    name: 'a /16, which has two buggy IPs per /24',
    addresses: '10.1.0.0/16',
    family: 'ipv4',
    capacity: 65536n,
    capacityAvoidingBuggy: 65024n,
  },
  {
    name: 'the whole IPv4 space',
    addresses: '0.0.0.0/0',
    family: 'ipv4',
    capacity: 4294967296n,
    capacityAvoidingBuggy: 4261412864n,
  },
  {
    name: 'the lower /25, which has one buggy IP',
    addresses: '192.0.2.0/25',
    family: 'ipv4',
    capacity: 128n,
    capacityAvoidingBuggy: 127n,
  },
  {
    name: 'the upper /25, which has one buggy IP',
    addresses: '192.0.2.128/25',
    family: 'ipv4',
    capacity: 128n,
    capacityAvoidingBuggy: 127n,
  },
  {
    name: 'a middle /26, which has no buggy IP',
    addresses: '192.0.2.64/26',
    family: 'ipv4',
    capacity: 64n,
    capacityAvoidingBuggy: 64n,
  },
  {
    name: 'a single .0 address without going negative',
    addresses: '192.0.2.0/32',
    family: 'ipv4',
    capacity: 1n,
    capacityAvoidingBuggy: 0n,
  },
  {
    name: 'a single .255 address without going negative',
    addresses: '192.0.2.255/32',
    family: 'ipv4',
    capacity: 1n,
    capacityAvoidingBuggy: 0n,
  },
  {
    name: 'a range of only .255 and .0',
    addresses: '192.0.2.255-192.0.3.0',
    family: 'ipv4',
    capacity: 2n,
    capacityAvoidingBuggy: 0n,
  },
  {
    name: 'a range that crosses a /24 boundary',
    addresses: '192.0.2.250-192.0.3.5',
    family: 'ipv4',
    capacity: 12n,
    capacityAvoidingBuggy: 10n,
  },
  {
    name: 'several ranges as their sum',
    addresses: '192.0.2.0/30 192.0.2.128/31',
    family: 'ipv4',
    capacity: 6n,
    capacityAvoidingBuggy: 5n,
  },
  {
    name: 'only the requested IP family',
    addresses: '192.0.2.0/24 2001:db8::/64',
    family: 'ipv4',
    capacity: 256n,
    capacityAvoidingBuggy: 254n,
  },
  {
    name: 'zero for a pool without the IP family',
    addresses: '192.0.2.0/24',
    family: 'ipv6',
    capacity: 0n,
    capacityAvoidingBuggy: 0n,
  },
  {
    name: 'an IPv6 prefix, which has no buggy IPs',
    addresses: '2001:db8::/120',
    family: 'ipv6',
    capacity: 256n,
    capacityAvoidingBuggy: 256n,
  },
  {
    name: 'a prefix with 61 host bits exactly',
    addresses: '2001:db8::/67',
    family: 'ipv6',
    capacity: 1n << 61n,
    capacityAvoidingBuggy: 1n << 61n,
  },
  {
    name: 'a prefix with 62 host bits as unbounded',
    addresses: '2001:db8::/66',
    family: 'ipv6',
    capacity: UNBOUNDED_CAPACITY,
    capacityAvoidingBuggy: UNBOUNDED_CAPACITY,
  },
  {
    name: 'the whole IPv6 space as unbounded',
    addresses: '::/0',
    family: 'ipv6',
    capacity: UNBOUNDED_CAPACITY,
    capacityAvoidingBuggy: UNBOUNDED_CAPACITY,
  },
  {
    name: 'two unbounded prefixes as unbounded',
    addresses: '2001:db8::/64 2001:db8:1::/64',
    family: 'ipv6',
    capacity: UNBOUNDED_CAPACITY,
    capacityAvoidingBuggy: UNBOUNDED_CAPACITY,
  },
  {
    name: 'a range that saturates the int64 counter as unbounded',
    addresses: '2001:db8::-2001:db8::7fff:ffff:ffff:fffe',
    family: 'ipv6',
    capacity: UNBOUNDED_CAPACITY,
    capacityAvoidingBuggy: UNBOUNDED_CAPACITY,
  },
]
for (const { name, addresses, family, capacity, capacityAvoidingBuggy } of CAPACITIES) {
  test(`getPoolCapacity counts the assignable addresses of a pool: ${name}`, () => {
    assert.equal(getPoolCapacity(buildPool('a', addresses), family), capacity)
    assert.equal(getPoolCapacity(buildPool('a', addresses, { avoidBuggyIps: true }), family), capacityAvoidingBuggy)
  })
}

/** Allocates up to `count` addresses from an empty pool and returns them in order. */
function allocateAddresses(from: Pool, family: IpFamily, count: number): string[] {
  const free = new FreeAddressRanges(from, family)
  const assigned: string[] = []
  while (assigned.length < count) {
    const position = free.findFirstFree()
    if (position === null) return assigned
    free.markUsed(position)
    assigned.push(formatIp({ family, bits: free.toAddress(position) }))
  }
  return assigned
}

const ORDERS: Readonly<{ name: string; from: Pool; family: IpFamily; assigned: string[] }>[] = [
  {
    name: 'assigns network and broadcast addresses',
    from: buildPool('a', '192.0.2.0/30'),
    family: 'ipv4',
    assigned: ['192.0.2.0', '192.0.2.1', '192.0.2.2', '192.0.2.3'],
  },
  {
    name: 'assigns ranges in spec order',
    from: buildPool('a', '192.0.2.8/31 192.0.2.0/31'),
    family: 'ipv4',
    assigned: ['192.0.2.8', '192.0.2.9', '192.0.2.0', '192.0.2.1'],
  },
  {
    name: 'assigns only the requested IP family',
    from: buildPool('a', '2001:db8::/127 192.0.2.0/32'),
    family: 'ipv6',
    assigned: ['2001:db8::', '2001:db8::1'],
  },
  {
    name: 'skips .255 and .0 with avoidBuggyIPs',
    from: buildPool('a', '192.0.2.254-192.0.3.1', { avoidBuggyIps: true }),
    family: 'ipv4',
    assigned: ['192.0.2.254', '192.0.3.1'],
  },
  {
    name: 'skips no IPv6 address with avoidBuggyIPs',
    from: buildPool('a', '2001:db8::/127', { avoidBuggyIps: true }),
    family: 'ipv6',
    assigned: ['2001:db8::', '2001:db8::1'],
  },
  {
    name: 'assigns nothing from a pool of only buggy IPs',
    from: buildPool('a', '192.0.2.255-192.0.3.0', { avoidBuggyIps: true }),
    family: 'ipv4',
    assigned: [],
  },
  {
    name: 'assigns nothing from a pool without the IP family',
    from: buildPool('a', '192.0.2.0/24'),
    family: 'ipv6',
    assigned: [],
  },
]
for (const { name, from, family, assigned } of ORDERS) {
  test(`when picking free addresses from a pool, FreeAddressRanges ${name}`, () =>
    assert.deepEqual(allocateAddresses(from, family, 4), assigned))
}

test('FreeAddressRanges allocates from an IPv6 /0 without enumerating it', () => {
  assert.deepEqual(allocateAddresses(buildPool('a', '::/0'), 'ipv6', 3), ['::', '::1', '::2'])
})

test('FreeAddressRanges offers all addresses in order after they were used and freed out of order', () => {
  const free = new FreeAddressRanges(buildPool('a', '10.0.0.0/22'), 'ipv4')
  const positions = Array.from({ length: 1024 }, (_, i) => BigInt((i * 389) % 1024))
  for (const position of positions) free.markUsed(position)
  assert.equal(free.findFirstFree(), null)
  for (const position of positions) free.markFree(position)
  for (let position = 0n; position < 1024n; position++) {
    assert.equal(free.findFirstFree(), position)
    free.markUsed(position)
  }
})

test('FreeAddressRanges throws on a double allocation, a double free or an address outside the pool', () => {
  const free = new FreeAddressRanges(buildPool('a', '192.0.2.0/30'), 'ipv4')
  free.markUsed(1n)
  assert.throws(() => free.markUsed(1n), /only a free position/)
  free.markFree(1n)
  assert.throws(() => free.markFree(1n), /only a taken position/)
  assert.throws(() => free.toPosition(0n), /the address is in the pool/)
})

test('property: FreeAddressRanges finds the same first free address as a linear scan after any churn', async () => {
  const avoided = buildPool('a', '192.0.2.250-192.0.3.5 192.0.1.250-192.0.2.1', { avoidBuggyIps: true })
  const scan = [...listAscending('192.0.2.250', 12), ...listAscending('192.0.1.250', 8)]
  const usable = scan.filter((bits) => !isBuggyIp({ family: 'ipv4', bits }))

  await fc.assert(
    fc.property(fc.array(fc.nat(usable.length), { maxLength: 120 }), (picks) => {
      const free = new FreeAddressRanges(avoided, 'ipv4')
      const used = new Set<bigint>()

      for (const pick of picks) {
        const bits = usable[pick] ?? usable.find((candidate) => !used.has(candidate))
        if (bits === undefined) continue
        if (used.delete(bits)) free.markFree(free.toPosition(bits))
        else {
          free.markUsed(free.toPosition(bits))
          used.add(bits)
        }

        const position = free.findFirstFree()
        const expected = usable.find((candidate) => !used.has(candidate))
        assert.equal(position === null ? undefined : free.toAddress(position), expected)
      }
    }),
  )
})

function listAscending(from: string, count: number): bigint[] {
  const first = parseIp(from)?.bits ?? 0n
  return Array.from({ length: count }, (_, i) => first + BigInt(i))
}
