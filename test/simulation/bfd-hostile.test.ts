// SPDX-License-Identifier: Apache-2.0
/**
 * Tests BFD sessions against malformed and spoofed packets, singly and in floods. Each is either dropped and counted
 * under a specific reason, or has no harmful effect.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type BfdControlPacket, encodeControlPacket } from '../../src/bfd/codec.ts'
import { createSeededRandom } from '../fuzz/manifest-mutator.ts'
import {
  ADDRESS_A,
  ADDRESS_B,
  type BfdRouterPair,
  buildBfdConfig,
  createBfdSimulation,
  killRouter,
  SimBfdRouter,
  startBfdPair,
} from './bfd-fixture.ts'

const DETECTION_EXPIRED = 'down peer: BFD: no packet received for 300 ms (Control Detection Time Expired)'

type PacketForger = (up: BfdControlPacket) => Uint8Array

/** Returns a forger that encodes the packet and then changes the byte at the given offset. */
const forgeByte =
  (offset: number, change: (byte: number) => number): PacketForger =>
  (up) => {
    const bytes = encodeControlPacket(up)
    bytes[offset] = change(bytes[offset] ?? 0)
    return bytes
  }
const forgeFields =
  (fields: Partial<BfdControlPacket>): PacketForger =>
  (up) =>
    encodeControlPacket({ ...up, ...fields })
/** Encodes the 24-byte control packet followed by an authentication section. */
const forgeAuthenticated: PacketForger = (up) => {
  const bytes = Uint8Array.of(...encodeControlPacket(up), 1, 4, 1, 115)
  bytes[1] = (bytes[1] ?? 0) | 0x04
  bytes[3] = 28
  return bytes
}

/**
 * Spoofed packets for a single-hop session that is Up: case name, forger, TTL, and the drop counter that must increase.
 */
const DROPPED: readonly (readonly [string, PacketForger, number, string])[] = [
  ['version 0', forgeByte(0, (byte) => byte & 0x1f), 255, 'version'],
  ['version 2', forgeByte(0, (byte) => (byte & 0x1f) | 0x40), 255, 'version'],
  ['a truncated payload', (up) => encodeControlPacket(up).subarray(0, 23), 255, 'truncated'],
  ['a length below 24', forgeByte(3, () => 23), 255, 'length'],
  ['a length greater than the datagram', forgeByte(3, () => 25), 255, 'length'],
  ['a detect multiplier of 0', forgeFields({ detectMult: 0, state: 'Down' }), 255, 'detectMult'],
  ['My Discriminator 0', forgeFields({ myId: 0, state: 'Down' }), 255, 'myDiscriminator'],
  ['Your Discriminator 0 in state Up', forgeFields({ yourId: 0 }), 255, 'yourDiscriminator'],
  ['Your Discriminator 0 in state Init', forgeFields({ yourId: 0, state: 'Init' }), 255, 'yourDiscriminator'],
  ['an unknown Your Discriminator', forgeFields({ yourId: 0xdead_beef, state: 'Down' }), 255, 'unknownSession'],
  ['the Multipoint bit', forgeByte(1, (byte) => byte | 0x01), 255, 'multipoint'],
  ['the A bit and no authentication section', forgeByte(1, (byte) => byte | 0x04), 255, 'length'],
  ['the A bit and an authentication section', forgeAuthenticated, 255, 'authentication'],
  ['both the Poll and the Final bit', forgeByte(1, (byte) => byte | 0x30), 255, 'pollAndFinal'],
  ['state Down and a TTL of 254', forgeFields({ state: 'Down' }), 254, 'ttl'],
  ['state AdminDown and a TTL of 254', forgeFields({ state: 'AdminDown', yourId: 0 }), 254, 'ttl'],
  ['a TTL of 0', forgeFields({ state: 'Down' }), 0, 'ttl'],
  ['a 257-byte payload', () => new Uint8Array(257), 255, 'oversized'],
]
for (const [name, forgePacket, ttl, reason] of DROPPED) {
  test(`BFD drops a packet with ${name} (reason ${reason}) and stays Up`, async () => {
    const { clock, a, b } = await startBfdPair()
    const before = a.sessions.getDropCounts()[reason] ?? 0
    b.forge(ADDRESS_A, forgePacket(getLastSentPacket(b)), ttl)
    await clock.advance(5000)
    assert.equal((a.sessions.getDropCounts()[reason] ?? 0) - before, 1)
    assert.deepEqual([a.isUp, b.isUp, a.reports, b.reports], [true, true, ['up peer'], ['up peer']])
  })
}

/**
 * Unusual but valid packets: case name, fields, and the resulting transmit interval and detection time in milliseconds.
 */
const ACCEPTED: readonly (readonly [string, Partial<BfdControlPacket>, number, number])[] = [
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
for (const [name, fields, intervalMs, detectMs] of ACCEPTED) {
  test(`BFD accepts a packet with ${name}, and the peer's next packet restores the timers`, async () => {
    const { clock, a, b } = await startBfdPair()
    b.forge(ADDRESS_A, encodeControlPacket({ ...getLastSentPacket(b), ...fields }))
    await clock.advance(1)
    assert.deepEqual([a.view.intervalMs, a.view.detectMs, a.isUp], [intervalMs, detectMs, true])
    await clock.advance(5000)
    assert.deepEqual([a.view.intervalMs, a.view.detectMs, a.reports, b.reports], [100, 300, ['up peer'], ['up peer']])
  })
}

test('BFD stays Up during a flood of 20,000 packets in 2 s and still detects a dead peer', async () => {
  const routers = await startBfdPair()
  const { clock, network, a, b } = routers
  const attacker = new SimBfdRouter({ clock, network }, '192.0.2.66')
  attacker.configure(buildBfdConfig(ADDRESS_A, {}, { local: '192.0.2.66' }))
  await sendFlood(routers, attacker)
  assert.deepEqual([a.isUp, b.isUp, a.reports, b.reports], [true, true, ['up peer'], ['up peer']])
  assert.ok((a.sessions.getDropCounts()['flood'] ?? 0) > 10_000)
  assert.ok(a.sent.length < 150, `${a.sent.length} packets sent`)
  killRouter({ clock, network }, b)
  await clock.advance(301)
  assert.equal(a.isUp, false)
})

/**
 * Floods router A with packets from the peer's address and from an attacker's address. Packets that BFD cannot
 * distinguish from the real peer's are not included.
 */
async function sendFlood({ clock, a, b }: BfdRouterPair, attacker: SimBfdRouter): Promise<void> {
  const random = createSeededRandom(5880)
  const up = getLastSentPacket(b)
  const hostile = DROPPED.map(([, forgePacket, ttl]) => ({ bytes: forgePacket(up), ttl }))
  const initialDown = { ...up, state: 'Down', yourId: 0, myId: 66 } as const
  for (let round = 0; round < 2000; round++) {
    for (let each = 0; each < 5; each++) {
      const { bytes, ttl } = hostile[Math.floor(random() * hostile.length)] ?? { bytes: new Uint8Array(), ttl: 0 }
      b.forge(a.address, bytes, ttl)
      attacker.forge(a.address, encodeControlPacket({ ...initialDown, yourId: each % 2 === 0 ? 0 : up.yourId }))
    }
    await clock.advance(1)
  }
}

test("BFD replies to a flood of Poll packets no faster than the fast path's rate limit", async () => {
  const { clock, a, b } = await startBfdPair()
  const sentCount = a.sent.length
  const poll = encodeControlPacket({ ...getLastSentPacket(b), poll: true })
  for (let round = 0; round < 1000; round++) {
    for (let each = 0; each < 5; each++) b.forge(ADDRESS_A, poll)
    await clock.advance(1)
  }
  assert.ok(a.sent.length - sentCount <= 215, `${a.sent.length - sentCount} packets`)
  assert.deepEqual([a.isUp, a.reports], [true, ['up peer']])
})

test('BFD drops replayed packets of an earlier session as unknownSession', async () => {
  const first = await startBfdPair()
  const earlier = first.b.sent.map(({ datagram }) => datagram.subarray(1))
  const { clock, a, b } = await startBfdPair()
  for (const bytes of earlier.filter((one) => one.subarray(8, 12).some((byte) => byte !== 0))) {
    b.forge(ADDRESS_A, bytes)
    await clock.advance(20)
  }
  assert.deepEqual([a.isUp, a.reports], [true, ['up peer']])
  assert.ok((a.sessions.getDropCounts()['unknownSession'] ?? 0) > 3)
})

/** Packets that an attacker on the link can spoof from the peer's address without knowing both discriminators. */
const SPOOFED: readonly (readonly [string, Partial<BfdControlPacket>])[] = [
  ['Down of a restarted peer', { state: 'Down', yourId: 0, myId: 66 }],
  ['Down with the diagnostic Control Detection Time Expired', { state: 'Down', diag: 'timeExpired', yourId: 0 }],
  ['"AdminDown"', { state: 'AdminDown', diag: 'adminDown', yourId: 0 }],
  ['Down with a guessed Your Discriminator', { state: 'Down', myId: 66 }],
  ['Up with a guessed Your Discriminator', { myId: 66, requiredMinRxUs: 0, detectMult: 255 }],
  ['Poll', { state: 'Down', yourId: 0, poll: true, detectMult: 255 }],
]
for (const [name, fields] of SPOOFED) {
  test(`a spoofed BFD ${name} neither disturbs a live session nor delays failure detection`, async () => {
    const { clock, a, b } = await startBfdPair()
    const [before, sentCount] = [a.view, a.sent.length]
    const bytes = encodeControlPacket({ ...getLastSentPacket(b), ...fields })
    const forgeUntil = async (isDone: () => boolean, limitMs: number) => {
      const endMs = clock.monotonicMs() + limitMs
      while (!isDone() && clock.monotonicMs() < endMs) {
        b.forge(ADDRESS_A, bytes)
        await clock.advance(20)
      }
    }
    await forgeUntil(() => false, 5000)
    assert.deepEqual([a.reports, b.reports], [['up peer'], ['up peer']])
    assert.deepEqual({ ...a.view, counters: before.counters }, before)
    assert.ok(a.sent.slice(sentCount).every(({ packet }) => packet.state === 'Up' && !packet.final))
    b.clock.stop()
    await forgeUntil(() => a.isUp === false, 340)
    assert.equal(a.isUp, false, "the session must be Down one detection time after the peer's last packet")
    await forgeUntil(() => a.reports.length > 1, 3100)
    assert.deepEqual(a.reports, ['up peer', DETECTION_EXPIRED])
  })
}

test('a BFD session comes Up despite continuous spoofed Down and AdminDown packets', async () => {
  const template = getLastSentPacket((await startBfdPair()).b)
  const sim = createBfdSimulation()
  const { clock, network } = sim
  const [a, b] = [new SimBfdRouter(sim, ADDRESS_A), new SimBfdRouter(sim, ADDRESS_B)]
  network.setLoss(ADDRESS_A, ADDRESS_B, 1)
  a.configure(buildBfdConfig(ADDRESS_B))
  b.configure(buildBfdConfig(ADDRESS_A))
  for (let round = 0; round < 200; round++) {
    const state = round % 2 === 0 ? 'Down' : 'AdminDown'
    b.forge(ADDRESS_A, encodeControlPacket({ ...template, state, yourId: 0, myId: 1000 + round }))
    await clock.advance(20)
    if (round === 50) network.setLoss(ADDRESS_A, ADDRESS_B, 0)
  }
  assert.deepEqual([a.isUp, b.isUp, a.reports, b.reports], [true, true, ['up peer'], ['up peer']])
})

test("BFD processes the peer's real packets during a flood spoofed from its address", async () => {
  const { clock, a, b } = await startBfdPair()
  const forged = encodeControlPacket({ ...getLastSentPacket(b), state: 'Down', yourId: 0 })
  b.configure(buildBfdConfig(ADDRESS_A, { transmitMs: 50, receiveMs: 50 }))
  for (let round = 0; round < 2000; round++) {
    if (round === 1000) b.configure(buildBfdConfig(ADDRESS_A, { transmitMs: 200, receiveMs: 200 }))
    for (let each = 0; each < 3; each++) b.forge(ADDRESS_A, forged)
    await clock.advance(1)
  }
  assert.deepEqual([a.view.remoteTimers?.receiveMs, a.reports, b.reports], [200, ['up peer'], ['up peer']])
})

function getLastSentPacket(router: SimBfdRouter): BfdControlPacket {
  const last = router.sent.at(-1)
  assert.ok(last)
  return last.packet
}
