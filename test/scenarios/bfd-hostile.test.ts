// SPDX-License-Identifier: Apache-2.0
/**
 * Tests BFD sessions against malformed and spoofed packets, singly and in floods. Each is either dropped and counted
 * under a specific reason, or has no harmful effect.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ControlPacket, encode } from '../../src/bfd/codec.ts'
import { randomOf } from '../fuzz/mutations.ts'
import { A, B, kill, need, newWorld, type Pair, pair, Router } from './bfd-routers.ts'

const SILENT = 'down peer: BFD: nothing was heard for 300 ms (Control Detection Time Expired)'

type Forgery = (up: ControlPacket) => Uint8Array

/** Returns a forger that encodes the packet and then changes the byte at the given offset. */
const edited =
  (at: number, change: (byte: number) => number): Forgery =>
  (up) => {
    const bytes = encode(up)
    bytes[at] = change(bytes[at] ?? 0)
    return bytes
  }
const saying =
  (fields: Partial<ControlPacket>): Forgery =>
  (up) =>
    encode({ ...up, ...fields })
/** Encodes the 24-byte control packet followed by an authentication section. */
const authenticated: Forgery = (up) => {
  const bytes = Uint8Array.of(...encode(up), 1, 4, 1, 115)
  bytes[1] = (bytes[1] ?? 0) | 0x04
  bytes[3] = 28
  return bytes
}

/**
 * Spoofed packets for a single-hop session that is Up: case name, forger, TTL, and the drop counter that must increase.
 */
const DROPPED: readonly (readonly [string, Forgery, number, string])[] = [
  ['version 0', edited(0, (byte) => byte & 0x1f), 255, 'version'],
  ['version 2', edited(0, (byte) => (byte & 0x1f) | 0x40), 255, 'version'],
  ['a truncated payload', (up) => encode(up).subarray(0, 23), 255, 'truncated'],
  ['a length below 24', edited(3, () => 23), 255, 'length'],
  ['a length greater than the datagram', edited(3, () => 25), 255, 'length'],
  ['a detect multiplier of 0', saying({ detectMult: 0, state: 'Down' }), 255, 'detectMult'],
  ['My Discriminator 0', saying({ myId: 0, state: 'Down' }), 255, 'myDiscriminator'],
  ['Your Discriminator 0 in state Up', saying({ yourId: 0 }), 255, 'yourDiscriminator'],
  ['Your Discriminator 0 in state Init', saying({ yourId: 0, state: 'Init' }), 255, 'yourDiscriminator'],
  ['an unknown Your Discriminator', saying({ yourId: 0xdead_beef, state: 'Down' }), 255, 'unknownSession'],
  ['the Multipoint bit', edited(1, (byte) => byte | 0x01), 255, 'multipoint'],
  ['the A bit and no authentication section', edited(1, (byte) => byte | 0x04), 255, 'length'],
  ['the A bit and an authentication section', authenticated, 255, 'authentication'],
  ['both the Poll and the Final bit', edited(1, (byte) => byte | 0x30), 255, 'pollAndFinal'],
  ['state Down and a TTL of 254', saying({ state: 'Down' }), 254, 'ttl'],
  ['state AdminDown and a TTL of 254', saying({ state: 'AdminDown', yourId: 0 }), 254, 'ttl'],
  ['a TTL of 0', saying({ state: 'Down' }), 0, 'ttl'],
  ['a 257-byte payload', () => new Uint8Array(257), 255, 'oversized'],
]
for (const [name, forgery, ttl, reason] of DROPPED) {
  test(`BFD drops a packet with ${name} (reason ${reason}) and stays Up`, async () => {
    const { clock, a, b } = await pair()
    const before = a.sessions.drops()[reason] ?? 0
    b.forge(A, forgery(lastOf(b)), ttl)
    await clock.advance(5000)
    assert.equal((a.sessions.drops()[reason] ?? 0) - before, 1)
    assert.deepEqual([a.isUp, b.isUp, a.reports, b.reports], [true, true, ['up peer'], ['up peer']])
  })
}

/**
 * Unusual but valid packets: case name, fields, and the resulting transmit interval and detection time in milliseconds.
 */
const HEARD: readonly (readonly [string, Partial<ControlPacket>, number, number])[] = [
  ['a Required Min RX Interval of 0', { requiredMinRxUs: 0 }, 0, 300],
  ['a Required Min RX Interval of 1 µs', { requiredMinRxUs: 1 }, 100, 300],
  ['a Desired Min TX Interval of 0', { desiredMinTxUs: 0 }, 100, 300],
  ['the maximum Desired Min TX Interval', { desiredMinTxUs: 0xffff_ffff }, 100, 12_884_901.885],
  ['the maximum Required Min RX Interval', { requiredMinRxUs: 0xffff_ffff }, 4_294_967.295, 300],
  ['a detect multiplier of 255', { detectMult: 255 }, 100, 25_500],
  ['a changed My Discriminator', { myId: 7 }, 100, 300],
  ['a Required Min Echo RX Interval of 1 µs while Echo is disabled', { requiredMinEchoRxUs: 1 }, 100, 300],
  ['a reserved diagnostic code', { diag: 'reserved' }, 100, 300],
  ['an unsolicited Final bit', { final: true }, 100, 300],
]
for (const [name, fields, intervalMs, detectMs] of HEARD) {
  test(`BFD accepts a packet with ${name}, and the peer's next packet restores the timers`, async () => {
    const { clock, a, b } = await pair()
    b.forge(A, encode({ ...lastOf(b), ...fields }))
    await clock.advance(1)
    assert.deepEqual([a.view.intervalMs, a.view.detectMs, a.isUp], [intervalMs, detectMs, true])
    await clock.advance(5000)
    assert.deepEqual([a.view.intervalMs, a.view.detectMs, a.reports, b.reports], [100, 300, ['up peer'], ['up peer']])
  })
}

test('BFD stays Up during a flood of 20,000 packets in 2 s and still detects a dead peer', async () => {
  const all = await pair()
  const { clock, network, a, b } = all
  const stranger = new Router({ clock, network }, '192.0.2.66')
  stranger.configure(need(A, {}, { local: '192.0.2.66' }))
  await storm(all, stranger)
  assert.deepEqual([a.isUp, b.isUp, a.reports, b.reports], [true, true, ['up peer'], ['up peer']])
  assert.ok((a.sessions.drops()['flood'] ?? 0) > 10_000)
  assert.ok(a.said.length < 150, `${a.said.length} packets sent`)
  kill({ clock, network }, b)
  await clock.advance(301)
  assert.equal(a.isUp, false)
})

/**
 * Floods router A with packets from the peer's address and from an attacker's address. Packets that BFD cannot
 * distinguish from the real peer's are not included.
 */
async function storm({ clock, a, b }: Pair, stranger: Router): Promise<void> {
  const random = randomOf(5880)
  const up = lastOf(b)
  const hostile = DROPPED.map(([, forgery, ttl]) => ({ bytes: forgery(up), ttl }))
  const greeting = { ...up, state: 'Down', yourId: 0, myId: 66 } as const
  for (let round = 0; round < 2000; round++) {
    for (let each = 0; each < 5; each++) {
      const { bytes, ttl } = hostile[Math.floor(random() * hostile.length)] ?? { bytes: new Uint8Array(), ttl: 0 }
      b.forge(a.address, bytes, ttl)
      stranger.forge(a.address, encode({ ...greeting, yourId: each % 2 === 0 ? 0 : up.yourId }))
    }
    await clock.advance(1)
  }
}

test("BFD replies to a flood of Poll packets no faster than the fast path's rate limit", async () => {
  const { clock, a, b } = await pair()
  const said = a.said.length
  const poll = encode({ ...lastOf(b), poll: true })
  for (let round = 0; round < 1000; round++) {
    for (let each = 0; each < 5; each++) b.forge(A, poll)
    await clock.advance(1)
  }
  assert.ok(a.said.length - said <= 215, `${a.said.length - said} packets`)
  assert.deepEqual([a.isUp, a.reports], [true, ['up peer']])
})

test('BFD drops replayed packets of an earlier session as unknownSession', async () => {
  const first = await pair()
  const earlier = first.b.said.map(({ datagram }) => datagram.subarray(1))
  const { clock, a, b } = await pair()
  for (const bytes of earlier.filter((one) => one.subarray(8, 12).some((byte) => byte !== 0))) {
    b.forge(A, bytes)
    await clock.advance(20)
  }
  assert.deepEqual([a.isUp, a.reports], [true, ['up peer']])
  assert.ok((a.sessions.drops()['unknownSession'] ?? 0) > 3)
})

/** Packets that an attacker on the link can spoof from the peer's address without knowing both discriminators. */
const UNPROVEN: readonly (readonly [string, Partial<ControlPacket>])[] = [
  ['Down of a restarted peer', { state: 'Down', yourId: 0, myId: 66 }],
  ['Down with the diagnostic Control Detection Time Expired', { state: 'Down', diag: 'timeExpired', yourId: 0 }],
  ['"AdminDown"', { state: 'AdminDown', diag: 'adminDown', yourId: 0 }],
  ['Down with a guessed Your Discriminator', { state: 'Down', myId: 66 }],
  ['Up with a guessed Your Discriminator', { myId: 66, requiredMinRxUs: 0, detectMult: 255 }],
  ['Poll', { state: 'Down', yourId: 0, poll: true, detectMult: 255 }],
]
for (const [name, fields] of UNPROVEN) {
  test(`a spoofed BFD ${name} neither disturbs a live session nor delays failure detection`, async () => {
    const { clock, a, b } = await pair()
    const [before, said] = [a.view, a.said.length]
    const bytes = encode({ ...lastOf(b), ...fields })
    const forgeUntil = async (isDone: () => boolean, limitMs: number) => {
      const endMs = clock.monotonicMs() + limitMs
      while (!isDone() && clock.monotonicMs() < endMs) {
        b.forge(A, bytes)
        await clock.advance(20)
      }
    }
    await forgeUntil(() => false, 5000)
    assert.deepEqual([a.reports, b.reports], [['up peer'], ['up peer']])
    assert.deepEqual({ ...a.view, counters: before.counters }, before)
    assert.ok(a.said.slice(said).every(({ packet }) => packet.state === 'Up' && !packet.final))
    b.clock.stop()
    await forgeUntil(() => a.isUp === false, 340)
    assert.equal(a.isUp, false, "the session must be Down one detection time after the peer's last packet")
    await forgeUntil(() => a.reports.length > 1, 3100)
    assert.deepEqual(a.reports, ['up peer', SILENT])
  })
}

test('a BFD session comes Up despite continuous spoofed Down and AdminDown packets', async () => {
  const known = lastOf((await pair()).b)
  const world = newWorld()
  const { clock, network } = world
  const [a, b] = [new Router(world, A), new Router(world, B)]
  network.setLoss(A, B, 1)
  a.configure(need(B))
  b.configure(need(A))
  for (let round = 0; round < 200; round++) {
    const state = round % 2 === 0 ? 'Down' : 'AdminDown'
    b.forge(A, encode({ ...known, state, yourId: 0, myId: 1000 + round }))
    await clock.advance(20)
    if (round === 50) network.setLoss(A, B, 0)
  }
  assert.deepEqual([a.isUp, b.isUp, a.reports, b.reports], [true, true, ['up peer'], ['up peer']])
})

test("BFD processes the peer's real packets during a flood spoofed from its address", async () => {
  const { clock, a, b } = await pair()
  const forged = encode({ ...lastOf(b), state: 'Down', yourId: 0 })
  b.configure(need(A, { transmitMs: 50, receiveMs: 50 }))
  for (let round = 0; round < 2000; round++) {
    if (round === 1000) b.configure(need(A, { transmitMs: 200, receiveMs: 200 }))
    for (let each = 0; each < 3; each++) b.forge(A, forged)
    await clock.advance(1)
  }
  assert.deepEqual([a.view.remoteTimers?.receiveMs, a.reports, b.reports], [200, ['up peer'], ['up peer']])
})

function lastOf(router: Router): ControlPacket {
  const last = router.said.at(-1)
  assert.ok(last)
  return last.packet
}
