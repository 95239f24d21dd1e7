// SPDX-License-Identifier: Apache-2.0
/**
 * Tests BFD sessions against malformed and spoofed packets, singly and in floods. Each is either dropped and counted
 * under a specific reason, or has no harmful effect.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type BfdControlPacket, encodeControlPacket } from '../../src/bfd/codec.ts'
import {
  ADDRESS_A,
  ADDRESS_B,
  type BfdRouterPair,
  buildBfdConfig,
  createBfdSimulation,
  killRouter,
  SimBfdRouter,
  startBfdPair,
} from '../framework/fake/bfd-fixture.ts'
import { createSeededRandom } from '../framework/seeded-random.ts'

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
const DROPPED: readonly Readonly<{ name: string; forgePacket: PacketForger; ttl: number; reason: string }>[] = [
  { name: 'version 0', forgePacket: forgeByte(0, (byte) => byte & 0x1f), ttl: 255, reason: 'version' },
  { name: 'version 2', forgePacket: forgeByte(0, (byte) => (byte & 0x1f) | 0x40), ttl: 255, reason: 'version' },
  {
    name: 'a truncated payload',
    forgePacket: (up) => encodeControlPacket(up).subarray(0, 23),
    ttl: 255,
    reason: 'truncated',
  },
  { name: 'a length below 24', forgePacket: forgeByte(3, () => 23), ttl: 255, reason: 'length' },
  { name: 'a length greater than the datagram', forgePacket: forgeByte(3, () => 25), ttl: 255, reason: 'length' },
  {
    name: 'a detect multiplier of 0',
    forgePacket: forgeFields({ detectMult: 0, state: 'Down' }),
    ttl: 255,
    reason: 'detectMult',
  },
  {
    name: 'My Discriminator 0',
    forgePacket: forgeFields({ myId: 0, state: 'Down' }),
    ttl: 255,
    reason: 'myDiscriminator',
  },
  {
    name: 'Your Discriminator 0 in state Up',
    forgePacket: forgeFields({ yourId: 0 }),
    ttl: 255,
    reason: 'yourDiscriminator',
  },
  {
    name: 'Your Discriminator 0 in state Init',
    forgePacket: forgeFields({ yourId: 0, state: 'Init' }),
    ttl: 255,
    reason: 'yourDiscriminator',
  },
  {
    name: 'an unknown Your Discriminator',
    forgePacket: forgeFields({ yourId: 0xdead_beef, state: 'Down' }),
    ttl: 255,
    reason: 'unknownSession',
  },
  { name: 'the Multipoint bit', forgePacket: forgeByte(1, (byte) => byte | 0x01), ttl: 255, reason: 'multipoint' },
  {
    name: 'the A bit and no authentication section',
    forgePacket: forgeByte(1, (byte) => byte | 0x04),
    ttl: 255,
    reason: 'length',
  },
  {
    name: 'the A bit and an authentication section',
    forgePacket: forgeAuthenticated,
    ttl: 255,
    reason: 'authentication',
  },
  {
    name: 'both the Poll and the Final bit',
    forgePacket: forgeByte(1, (byte) => byte | 0x30),
    ttl: 255,
    reason: 'pollAndFinal',
  },
  { name: 'state Down and a TTL of 254', forgePacket: forgeFields({ state: 'Down' }), ttl: 254, reason: 'ttl' },
  {
    name: 'state AdminDown and a TTL of 254',
    forgePacket: forgeFields({ state: 'AdminDown', yourId: 0 }),
    ttl: 254,
    reason: 'ttl',
  },
  { name: 'a TTL of 0', forgePacket: forgeFields({ state: 'Down' }), ttl: 0, reason: 'ttl' },
  { name: 'a 257-byte payload', forgePacket: () => new Uint8Array(257), ttl: 255, reason: 'oversized' },
]
for (const { name, forgePacket, ttl, reason } of DROPPED) {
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
const ACCEPTED: readonly Readonly<{
  name: string
  fields: Partial<BfdControlPacket>
  intervalMs: number
  detectMs: number
}>[] = [
  { name: 'a Required Min RX Interval of 0', fields: { requiredMinRxUs: 0 }, intervalMs: 0, detectMs: 300 },
  { name: 'a Required Min RX Interval of 1 µs', fields: { requiredMinRxUs: 1 }, intervalMs: 100, detectMs: 300 },
  { name: 'a Desired Min TX Interval of 0', fields: { desiredMinTxUs: 0 }, intervalMs: 100, detectMs: 300 },
  {
    name: 'the maximum Desired Min TX Interval',
    fields: { desiredMinTxUs: 0xffff_ffff },
    intervalMs: 100,
    detectMs: 12_884_901.885,
  },
  {
    name: 'the maximum Required Min RX Interval',
    fields: { requiredMinRxUs: 0xffff_ffff },
    intervalMs: 4_294_967.295,
    detectMs: 300,
  },
  { name: 'a detect multiplier of 255', fields: { detectMult: 255 }, intervalMs: 100, detectMs: 25_500 },
  { name: 'a changed My Discriminator', fields: { myId: 7 }, intervalMs: 100, detectMs: 300 },
  {
    name: 'a Required Min Echo RX Interval of 1 µs while Echo is disabled',
    fields: { requiredMinEchoRxUs: 1 },
    intervalMs: 100,
    detectMs: 300,
  },
  { name: 'a reserved diagnostic code', fields: { diag: 'reserved' }, intervalMs: 100, detectMs: 300 },
  { name: 'an unsolicited Final bit', fields: { final: true }, intervalMs: 100, detectMs: 300 },
]
for (const { name, fields, intervalMs, detectMs } of ACCEPTED) {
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
  const hostile = DROPPED.map(({ forgePacket, ttl }) => ({ bytes: forgePacket(up), ttl }))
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

test("BFD replies to a flood of Poll packets no faster than the native BFD thread's rate limit", async () => {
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
const SPOOFED: readonly Readonly<{ name: string; fields: Partial<BfdControlPacket> }>[] = [
  { name: 'Down of a restarted peer', fields: { state: 'Down', yourId: 0, myId: 66 } },
  {
    name: 'Down with the diagnostic Control Detection Time Expired',
    fields: { state: 'Down', diag: 'timeExpired', yourId: 0 },
  },
  { name: '"AdminDown"', fields: { state: 'AdminDown', diag: 'adminDown', yourId: 0 } },
  { name: 'Down with a guessed Your Discriminator', fields: { state: 'Down', myId: 66 } },
  { name: 'Up with a guessed Your Discriminator', fields: { myId: 66, requiredMinRxUs: 0, detectMult: 255 } },
  { name: 'Poll', fields: { state: 'Down', yourId: 0, poll: true, detectMult: 255 } },
]
for (const { name, fields } of SPOOFED) {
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
