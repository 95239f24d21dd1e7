// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BOTH, cidr, EGRESS, routeTo, SamplePeer } from '../../test/bgp/rib-sample.ts'
import type { Cidr } from '../lib/prefix.ts'
import { attributesFor, type Egress } from './attributes.ts'
import type { AddressFamily } from './codec/message.ts'
import { Batch, Rib } from './rib.ts'
import type { Path } from './route.ts'

const MANY = 100_000
const SETS = 10

function outgoing(family: AddressFamily, path: Partial<Path> = {}, egress: Egress = EGRESS) {
  const found = attributesFor(routeTo('::/0', path), family, egress)
  return typeof found === 'string' ? assert.fail(found) : found
}

/** Returns the host prefix at index `at` within 10.0.0.0/8 or 2001:db8::/32. */
function nth(family: AddressFamily, at: number): Cidr {
  return family === 'ipv4'
    ? { family, first: 0x0a00_0000n + BigInt(at), prefixBits: 32 }
    : { family, first: (0x2001_0db8n << 96n) + BigInt(at), prefixBits: 128 }
}

test('UpdateBatch packs announcements first, then withdrawals, then End-of-RIB', () => {
  const batch = new Batch()
  batch.end('ipv4')
  batch.withdraw(cidr('192.0.2.0/24'))
  batch.announce(cidr('198.51.100.0/24'), outgoing('ipv4'))
  batch.withdraw(cidr('2001:db8::/64'))
  const peer = new SamplePeer()
  for (const bytes of batch.pack(BOTH)) peer.apply(bytes)
  assert.deepEqual(peer.log, ['+198.51.100.0/24', '-192.0.2.0/24', '-2001:db8::/64', 'end ipv4'])
})

test('UpdateBatch produces no messages when empty', () => {
  assert.deepEqual([...new Batch().pack(BOTH)], [])
})

test('UpdateBatch packs prefixes with equal attributes together even if the objects differ', () => {
  const batch = new Batch()
  for (let at = 0; at < 300; at++) batch.announce(nth('ipv4', at), outgoing('ipv4', { med: at % 3 }))
  const peer = new SamplePeer()
  for (const bytes of batch.pack(BOTH)) peer.apply(bytes)
  assert.deepEqual([peer.messages, peer.table.size], [3, 300])
})

/**
 * Returns the minimum number of UPDATEs for the prefixes. Each message has a header, ORIGIN, an AS_PATH with one AS,
 * and NEXT_HOP or MP_REACH_NLRI with one next hop.
 */
function fewestMessages(family: AddressFamily, prefixes: number, maxBytes: number): number {
  const room = maxBytes - 23 - 4 - 9 - (family === 'ipv4' ? 7 : 4 + 5 + 16)
  return Math.ceil(prefixes / Math.floor(room / (family === 'ipv4' ? 5 : 17)))
}

const SIZES: [string, AddressFamily, number][] = [
  ['IPv4, 4,096 octets', 'ipv4', 4096],
  ['IPv4, 65,535 octets', 'ipv4', 65_535],
  ['IPv6, 4,096 octets', 'ipv6', 4096],
  ['IPv6, 65,535 octets', 'ipv6', 65_535],
]
for (const [name, family, maxBytes] of SIZES) {
  test(`UpdateBatch fills messages up to the size limit: ${name}`, () => {
    const dialect = { ...BOTH, maxBytes }
    const said = outgoing(family, {}, { ...EGRESS, dialect })
    const [come, go] = [new Batch(), new Batch()]
    for (let at = 0; at < 20_000; at++) {
      come.announce(nth(family, at), said)
      go.withdraw(nth(family, at))
    }
    const peer = new SamplePeer(dialect)
    for (const bytes of come.pack(dialect)) peer.apply(bytes)
    const fewest = fewestMessages(family, 20_000, maxBytes)
    assert.equal(peer.messages, fewest)
    assert.equal(peer.table.size, 20_000)
    for (const bytes of go.pack(dialect)) peer.apply(bytes)
    assert.ok(peer.messages <= 2 * fewest)
    assert.deepEqual([peer.table.size, peer.needless.length], [0, 0])
  })
}

test('Rib packs 100,000 prefixes with 10 attribute sets compactly, within the CPU budget, and yields meanwhile', () => {
  const rib = new Rib()
  for (let at = 0; at < MANY; at++) {
    const route = { ...routeTo('0.0.0.0/0', { communities: [at % SETS] }), prefix: nth('ipv4', at) }
    rib.set(`s${at}`, [{ peer: 'p', route }])
  }
  rib.establish('p', EGRESS)
  const messages: Uint8Array[] = []
  let steps = 0
  const started = process.cpuUsage()
  for (const bytes of rib.updates('p')) {
    steps++
    if (bytes) messages.push(bytes)
  }
  const { user, system } = process.cpuUsage(started)
  // This takes about 100 ms on an idle core. CPU time excludes other processes, and a quadratic algorithm would take
  // far longer.
  assert.ok(user + system < 2_000_000, `took ${(user + system) / 1000} ms of CPU time`)
  assert.ok(steps > MANY / 256, 'scanning the prefixes must yield regularly')
  const bytes = messages.reduce((sum, { length }) => sum + length, 0)
  assert.ok(bytes <= MANY * 5 * 1.2, `sent ${bytes} bytes for ${MANY * 5} bytes of prefixes`)
  const peer = new SamplePeer()
  for (const message of messages) peer.apply(message)
  assert.deepEqual([peer.table.size, peer.needless.length], [MANY, 0])
})
