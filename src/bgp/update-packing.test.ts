// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildRoute,
  DUAL_STACK_CODEC_OPTIONS,
  EGRESS,
  FakeRibPeer,
  mustParseCidr,
} from '../../test/framework/builders/bgp/rib-fixture.ts'
import type { Cidr } from '../net/prefix.ts'
import type { AddressFamily } from './codec/message-types.ts'
import { buildOutboundAttributes, type OutboundSessionParams } from './outbound-attributes.ts'
import { UpdateBatch } from './rib.ts'
import type { BgpPath } from './route.ts'

function mustBuildAttributes(
  family: AddressFamily,
  path: Partial<BgpPath> = {},
  egress: OutboundSessionParams = EGRESS,
) {
  const found = buildOutboundAttributes(buildRoute('::/0', path), family, egress)
  return typeof found === 'string' ? assert.fail(found) : found
}

/** Returns the host prefix at index `at` within 10.0.0.0/8 or 2001:db8::/32. */
function makePrefix(family: AddressFamily, at: number): Cidr {
  return family === 'ipv4'
    ? { family, first: 0x0a00_0000n + BigInt(at), prefixBits: 32 }
    : { family, first: (0x2001_0db8n << 96n) + BigInt(at), prefixBits: 128 }
}

test('UpdateBatch packs announcements first, then withdrawals, then End-of-RIB', () => {
  const batch = new UpdateBatch()
  batch.addEndOfRib('ipv4')
  batch.withdraw(mustParseCidr('192.0.2.0/24'))
  batch.announce(mustParseCidr('198.51.100.0/24'), mustBuildAttributes('ipv4'))
  batch.withdraw(mustParseCidr('2001:db8::/64'))
  const peer = new FakeRibPeer()
  for (const bytes of batch.pack(DUAL_STACK_CODEC_OPTIONS)) peer.apply(bytes)
  assert.deepEqual(peer.log, ['+198.51.100.0/24', '-192.0.2.0/24', '-2001:db8::/64', 'end ipv4'])
})

test('an empty UpdateBatch produces no BGP UPDATE messages', () => {
  assert.deepEqual([...new UpdateBatch().pack(DUAL_STACK_CODEC_OPTIONS)], [])
})

test('UpdateBatch packs prefixes with equal path attributes into one BGP UPDATE even if the attributes are distinct objects', () => {
  const batch = new UpdateBatch()
  for (let at = 0; at < 300; at++) batch.announce(makePrefix('ipv4', at), mustBuildAttributes('ipv4', { med: at % 3 }))
  const peer = new FakeRibPeer()
  for (const bytes of batch.pack(DUAL_STACK_CODEC_OPTIONS)) peer.apply(bytes)
  assert.deepEqual([peer.messages, peer.table.size], [3, 300])
})

/**
 * Returns the minimum number of UPDATEs for the prefixes. Each message has a header, ORIGIN, an AS_PATH with one AS,
 * and NEXT_HOP or MP_REACH_NLRI with one next hop.
 */
function computeMinMessages(family: AddressFamily, prefixes: number, maxBytes: number): number {
  const payloadBytes = maxBytes - 23 - 4 - 9 - (family === 'ipv4' ? 7 : 4 + 5 + 16)
  return Math.ceil(prefixes / Math.floor(payloadBytes / (family === 'ipv4' ? 5 : 17)))
}

const SIZES: Readonly<{ name: string; family: AddressFamily; maxBytes: number }>[] = [
  { name: 'IPv4, 4,096 octets', family: 'ipv4', maxBytes: 4096 },
  { name: 'IPv4, 65,535 octets', family: 'ipv4', maxBytes: 65_535 },
  { name: 'IPv6, 4,096 octets', family: 'ipv6', maxBytes: 4096 },
  { name: 'IPv6, 65,535 octets', family: 'ipv6', maxBytes: 65_535 },
]
for (const { name, family, maxBytes } of SIZES) {
  test(`UpdateBatch fills messages up to the size limit: ${name}`, () => {
    const codecOptions = { ...DUAL_STACK_CODEC_OPTIONS, maxBytes }
    const attributes = mustBuildAttributes(family, {}, { ...EGRESS, codecOptions })
    const [announcements, withdrawals] = [new UpdateBatch(), new UpdateBatch()]
    for (let at = 0; at < 20_000; at++) {
      announcements.announce(makePrefix(family, at), attributes)
      withdrawals.withdraw(makePrefix(family, at))
    }
    const peer = new FakeRibPeer(codecOptions)
    for (const bytes of announcements.pack(codecOptions)) peer.apply(bytes)
    const minMessages = computeMinMessages(family, 20_000, maxBytes)
    assert.equal(peer.messages, minMessages)
    assert.equal(peer.table.size, 20_000)
    for (const bytes of withdrawals.pack(codecOptions)) peer.apply(bytes)
    assert.ok(peer.messages <= 2 * minMessages)
    assert.deepEqual([peer.table.size, peer.redundant.length], [0, 0])
  })
}
