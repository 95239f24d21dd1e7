// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { buildPool } from '../../test/framework/builders/ipam/parsed-objects.ts'
import type { Pool } from '../model/pool.ts'
import { formatIp, type IpFamily, parseIp } from '../net/ip.ts'
import { FreeAddressRanges, getPoolCapacity, isBuggyIp, UNBOUNDED_CAPACITY } from './free-ranges.ts'

const CAPACITIES: [name: string, addresses: string, family: IpFamily, capacity: bigint, avoiding: bigint][] = [
  ['a /24', '192.0.2.0/24', 'ipv4', 256n, 254n],
  ['a /23, which has four buggy IPs', '192.0.2.0/23', 'ipv4', 512n, 508n],
  ['a /16, which has two buggy IPs per /24', '10.1.0.0/16', 'ipv4', 65536n, 65024n],
  ['the whole IPv4 space', '0.0.0.0/0', 'ipv4', 4294967296n, 4261412864n],
  ['the lower /25, which has one buggy IP', '192.0.2.0/25', 'ipv4', 128n, 127n],
  ['the upper /25, which has one buggy IP', '192.0.2.128/25', 'ipv4', 128n, 127n],
  ['a middle /26, which has no buggy IP', '192.0.2.64/26', 'ipv4', 64n, 64n],
  ['a single .0 address without going negative', '192.0.2.0/32', 'ipv4', 1n, 0n],
  ['a single .255 address without going negative', '192.0.2.255/32', 'ipv4', 1n, 0n],
  ['a range of only .255 and .0', '192.0.2.255-192.0.3.0', 'ipv4', 2n, 0n],
  ['a range that crosses a /24 boundary', '192.0.2.250-192.0.3.5', 'ipv4', 12n, 10n],
  ['several ranges as their sum', '192.0.2.0/30 192.0.2.128/31', 'ipv4', 6n, 5n],
  ['only the requested IP family', '192.0.2.0/24 2001:db8::/64', 'ipv4', 256n, 254n],
  ['zero for a pool without the IP family', '192.0.2.0/24', 'ipv6', 0n, 0n],
  ['an IPv6 prefix, which has no buggy IPs', '2001:db8::/120', 'ipv6', 256n, 256n],
  ['a prefix with 61 host bits exactly', '2001:db8::/67', 'ipv6', 1n << 61n, 1n << 61n],
  ['a prefix with 62 host bits as unbounded', '2001:db8::/66', 'ipv6', UNBOUNDED_CAPACITY, UNBOUNDED_CAPACITY],
  ['the whole IPv6 space as unbounded', '::/0', 'ipv6', UNBOUNDED_CAPACITY, UNBOUNDED_CAPACITY],
  [
    'two unbounded prefixes as unbounded',
    '2001:db8::/64 2001:db8:1::/64',
    'ipv6',
    UNBOUNDED_CAPACITY,
    UNBOUNDED_CAPACITY,
  ],
  [
    'a range that saturates the int64 counter as unbounded',
    '2001:db8::-2001:db8::7fff:ffff:ffff:fffe',
    'ipv6',
    UNBOUNDED_CAPACITY,
    UNBOUNDED_CAPACITY,
  ],
]
for (const [name, addresses, family, capacity, capacityAvoidingBuggy] of CAPACITIES) {
  test(`getPoolCapacity counts ${name}`, () => {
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

const ORDERS: [name: string, from: Pool, family: IpFamily, given: string[]][] = [
  [
    'assigns network and broadcast addresses',
    buildPool('a', '192.0.2.0/30'),
    'ipv4',
    ['192.0.2.0', '192.0.2.1', '192.0.2.2', '192.0.2.3'],
  ],
  [
    'assigns ranges in spec order',
    buildPool('a', '192.0.2.8/31 192.0.2.0/31'),
    'ipv4',
    ['192.0.2.8', '192.0.2.9', '192.0.2.0', '192.0.2.1'],
  ],
  [
    'assigns only the requested IP family',
    buildPool('a', '2001:db8::/127 192.0.2.0/32'),
    'ipv6',
    ['2001:db8::', '2001:db8::1'],
  ],
  [
    'skips .255 and .0 with avoidBuggyIPs',
    buildPool('a', '192.0.2.254-192.0.3.1', { avoidBuggyIps: true }),
    'ipv4',
    ['192.0.2.254', '192.0.3.1'],
  ],
  [
    'skips no IPv6 address with avoidBuggyIPs',
    buildPool('a', '2001:db8::/127', { avoidBuggyIps: true }),
    'ipv6',
    ['2001:db8::', '2001:db8::1'],
  ],
  [
    'assigns nothing from a pool of only buggy IPs',
    buildPool('a', '192.0.2.255-192.0.3.0', { avoidBuggyIps: true }),
    'ipv4',
    [],
  ],
  ['assigns nothing from a pool without the IP family', buildPool('a', '192.0.2.0/24'), 'ipv6', []],
]
for (const [name, from, family, assigned] of ORDERS) {
  test(`FreeAddressRanges ${name}`, () => assert.deepEqual(allocateAddresses(from, family, 4), assigned))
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

test('property: FreeAddressRanges finds the same first free address as a linear scan after any churn', () => {
  const avoided = buildPool('a', '192.0.2.250-192.0.3.5 192.0.1.250-192.0.2.1', { avoidBuggyIps: true })
  const scan = [...listAscending('192.0.2.250', 12), ...listAscending('192.0.1.250', 8)]
  const usable = scan.filter((bits) => !isBuggyIp({ family: 'ipv4', bits }))
  fc.assert(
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
