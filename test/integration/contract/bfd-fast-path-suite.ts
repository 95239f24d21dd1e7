// SPDX-License-Identifier: Apache-2.0
/**
 * Contract tests for the `BfdFastPath` interface. Each test runs against two instances of one implementation that can
 * reach each other.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OperationalError } from '../../../src/lib/errors.ts'
import type { BfdFastPath, BfdFastPathSession, BfdReceivedPacket, FastPathId } from '../../../src/net/bfd-fast-path.ts'
import { encodeHex } from '../../../src/net/mac-and-hex.ts'
import type { SocketAddress } from '../../../src/net/socket-interfaces.ts'

export type BfdFastPathFixture = Readonly<{
  near: BfdFastPath
  far: BfdFastPath
  /** Socket addresses to bind. The `far` instance can also bind `farther`. */
  addresses: Readonly<Record<'near' | 'far' | 'farther', SocketAddress>>
  nowMs(): number
  advance(ms: number): Promise<void>
  /** Advances time until the condition holds. Returns false on timeout. */
  waitUntil(condition: () => boolean): Promise<boolean>
  /** Blocks the event loop for `ms`, then calls `then` before any queued event is delivered. */
  blockEventLoop(ms: number, then: () => void): Promise<void>
  close(): Promise<void>
}>

const DISCRIMINATOR = 0x0102_0304
const EMPTY_PACKET = new Uint8Array(0)
const IDLE_SESSION: BfdFastPathSession = {
  packet: EMPTY_PACKET,
  intervalUs: 0,
  detectMult: 3,
  detectUs: 0,
  expected: EMPTY_PACKET,
}

/** Returns a 24-byte packet that carries `marker` and is addressed to the session with the given discriminator. */
function buildPacket(marker: number, discriminator = DISCRIMINATOR): Uint8Array {
  const bytes = new Uint8Array(24)
  const view = new DataView(bytes.buffer)
  view.setUint32(4, marker)
  view.setUint32(8, discriminator)
  return bytes
}

type SessionPair = Readonly<{
  nearSession: FastPathId
  farSession: FastPathId
  farSocket: FastPathId
  /** Packets that the near instance delivered to JavaScript. */
  received: BfdReceivedPacket[]
  timeouts: number[]
}>

const FIRST_KEY = new Uint8Array(16).fill(1)
const SECOND_KEY = new Uint8Array(16).fill(2)

type AuthenticatedPair = Readonly<{
  nearSocket: FastPathId
  authenticated: FastPathId
  plain: FastPathId
  received: BfdReceivedPacket[]
}>

/**
 * Opens an authenticated and an unauthenticated session on the far instance, and only a socket on the near instance.
 */
function connectAuthenticated({ near, far, addresses }: BfdFastPathFixture): AuthenticatedPair {
  const received: BfdReceivedPacket[] = []
  near.listen({ onPacket: (arrival) => received.push(arrival), onDetectionTimeout: () => {}, onPaused: () => {} })
  const nearSocket = near.openSocket(addresses.near, { ttl: 255 })
  const farSocket = far.openSocket(addresses.far, { ttl: 255 })
  const farther = far.openSocket(addresses.farther, { ttl: 255 })

  const peer = { to: addresses.near, remotePort: null, discriminator: 1, minTtl: 0 }
  const authenticated = far.openSession(farSocket, { ...peer, auth: { sendKey: FIRST_KEY, receiveKey: SECOND_KEY } })
  return { nearSocket, authenticated, plain: far.openSession(farther, peer), received }
}

const toHexPackets = (arrivals: readonly BfdReceivedPacket[]): string[] => arrivals.map(({ bytes }) => encodeHex(bytes))

/**
 * Opens a session in each direction. The near session matches `DISCRIMINATOR`, and the far instance has no listener.
 */
function connect({ near, far, addresses, nowMs }: BfdFastPathFixture, { minTtl = 0, farTtl = 255 } = {}): SessionPair {
  const received: BfdReceivedPacket[] = []
  const timeouts: number[] = []
  near.listen({
    onPacket: (arrival) => received.push(arrival),
    onDetectionTimeout: () => timeouts.push(nowMs()),
    onPaused: () => undefined,
  })
  const nearSocket = near.openSocket(addresses.near, { ttl: 255 })
  const farSocket = far.openSocket(addresses.far, { ttl: farTtl })
  const peer = { to: addresses.far, remotePort: addresses.far.port, discriminator: DISCRIMINATOR, minTtl }
  const nearSession = near.openSession(nearSocket, peer)
  const farSession = far.openSession(farSocket, { to: addresses.near, remotePort: null, discriminator: 1, minTtl: 0 })
  return { nearSession, farSession, farSocket, received, timeouts }
}

/** Registers the contract tests for one implementation of the BFD fast path. */
export function defineBfdFastPathTests(name: string, createFixture: () => Promise<BfdFastPathFixture>): void {
  const defineTest = (title: string, body: (fixture: BfdFastPathFixture) => Promise<void>): void => {
    void test(`the native BFD thread (${name}) meets the contract: it ${title}`, async () => {
      const fixture = await createFixture()
      try {
        await body(fixture)
      } finally {
        await fixture.close()
      }
    })
  }

  defineTest('sends a packet immediately on request, then periodically with at most 25 % jitter', async (fixture) => {
    const { farSession, received } = connect(fixture)
    const startedMs = fixture.nowMs()
    fixture.far.setSession(farSession, { ...IDLE_SESSION, packet: buildPacket(7), intervalUs: 40_000 }, true)
    assert.equal(fixture.far.counters().sent, 1)
    assert.ok(await fixture.waitUntil(() => received.length >= 10))
    const elapsedMs = fixture.nowMs() - startedMs
    assert.ok(elapsedMs >= 9 * 30 - 1, `10 packets in ${elapsedMs} ms`)
    assert.deepEqual(Buffer.from(received[0]?.bytes ?? []), Buffer.from(buildPacket(7)))
  })

  defineTest('keeps the jitter within 25 % of the interval with a detect multiplier of 1', async (fixture) => {
    const { farSession } = connect(fixture)
    const startedMs = fixture.nowMs()
    fixture.far.setSession(
      farSession,
      { ...IDLE_SESSION, packet: buildPacket(7), intervalUs: 40_000, detectMult: 1 },
      true,
    )
    assert.ok(await fixture.waitUntil(() => fixture.far.counters().sent >= 10))
    assert.ok(fixture.nowMs() - startedMs >= 9 * 30 - 1)
  })

  defineTest(
    'delays the first packet unless it is requested immediately, and sends no periodic packets with interval 0',
    async (fixture) => {
      const { farSession } = connect(fixture)
      fixture.far.setSession(farSession, { ...IDLE_SESSION, packet: buildPacket(7), intervalUs: 40_000 }, false)
      assert.equal(fixture.far.counters().sent, 0)
      assert.ok(await fixture.waitUntil(() => fixture.far.counters().sent > 0))
      const { sent } = fixture.far.counters()
      fixture.far.setSession(farSession, { ...IDLE_SESSION, packet: buildPacket(8) }, true)
      const after = fixture.far.counters().sent
      assert.ok(after > sent)
      await fixture.advance(100)
      assert.equal(fixture.far.counters().sent, after)
    },
  )

  defineTest('applies a shorter transmit interval without waiting for the old one to elapse', async (fixture) => {
    const { farSession } = connect(fixture)
    fixture.far.setSession(farSession, { ...IDLE_SESSION, packet: buildPacket(7), intervalUs: 3_600_000_000 }, true)
    fixture.far.setSession(farSession, { ...IDLE_SESSION, packet: buildPacket(7), intervalUs: 10_000 }, false)
    assert.ok(await fixture.waitUntil(() => fixture.far.counters().sent >= 3))
  })

  defineTest('sends an unscheduled packet once and unmodified', async (fixture) => {
    const { farSession, received } = connect(fixture)
    fixture.far.send(farSession, buildPacket(9))
    assert.ok(await fixture.waitUntil(() => received.length === 1))
    await fixture.advance(50)
    assert.deepEqual(
      received.map(({ bytes }) => Buffer.from(bytes)),
      [Buffer.from(buildPacket(9))],
    )
  })

  defineTest(
    'accepts the expected packet without notifying JavaScript and resets the detection timer',
    async (fixture) => {
      const { nearSession, farSession, received, timeouts } = connect(fixture)
      fixture.near.setSession(nearSession, { ...IDLE_SESSION, expected: buildPacket(7), detectUs: 400_000 }, false)
      fixture.far.setSession(farSession, { ...IDLE_SESSION, packet: buildPacket(7), intervalUs: 20_000 }, true)
      await fixture.advance(1000)
      assert.deepEqual([received, timeouts], [[], []])
      assert.ok(fixture.near.counters().accepted > 5)
      const stoppedMs = fixture.nowMs()
      fixture.far.closeSession(farSession)
      assert.ok(await fixture.waitUntil(() => timeouts.length > 0))
      assert.ok((timeouts[0] ?? 0) - stoppedMs > 200, 'the timeout is not reported before the detection time')
      await fixture.advance(500)
      assert.equal(timeouts.length, 1, 'the timeout is reported once')
      assert.deepEqual(received, [])
    },
  )

  defineTest('delivers an unexpected packet to JavaScript without resetting the detection timer', async (fixture) => {
    const { nearSession, farSession, received, timeouts } = connect(fixture)
    fixture.near.setSession(nearSession, { ...IDLE_SESSION, expected: buildPacket(7), detectUs: 100_000 }, false)
    fixture.far.setSession(farSession, { ...IDLE_SESSION, packet: buildPacket(8), intervalUs: 20_000 }, true)
    assert.ok(await fixture.waitUntil(() => timeouts.length === 1))
    const [first] = received
    assert.deepEqual(
      { ...first, bytes: Buffer.from(first?.bytes ?? []) },
      {
        socket: first?.socket,
        session: nearSession,
        from: fixture.addresses.far,
        ttl: 255,
        bytes: Buffer.from(buildPacket(8)),
      },
    )
    fixture.near.setSession(nearSession, { ...IDLE_SESSION, expected: buildPacket(8), detectUs: 400_000 }, false)
    const before = received.length
    assert.ok(await fixture.waitUntil(() => fixture.near.counters().accepted >= 3))
    assert.ok(received.length - before <= 8, 'only packets already in flight are delivered')
  })

  const UNUSUAL_PACKETS: Readonly<{
    title: string
    bytes: Uint8Array
    from: 'far' | 'farther'
    matchesSession: boolean
  }>[] = [
    { title: 'with a zero discriminator', bytes: buildPacket(7, 0), from: 'far', matchesSession: true },
    {
      title: 'with an unknown discriminator',
      bytes: buildPacket(7, DISCRIMINATOR + 1),
      from: 'far',
      matchesSession: false,
    },
    { title: 'from the wrong source port', bytes: buildPacket(7), from: 'farther', matchesSession: false },
    {
      title: 'truncated before the discriminator',
      bytes: buildPacket(7).subarray(0, 11),
      from: 'far',
      matchesSession: false,
    },
    { title: 'of a single byte', bytes: Uint8Array.of(1), from: 'far', matchesSession: false },
    {
      title: 'of 256 bytes',
      bytes: Uint8Array.of(...buildPacket(7), ...new Uint8Array(232)),
      from: 'far',
      matchesSession: true,
    },
  ]
  for (const { title, bytes, from, matchesSession } of UNUSUAL_PACKETS) {
    defineTest(`assigns a packet ${title} to ${matchesSession ? 'the' : 'no'} session`, async (fixture) => {
      const { nearSession, farSession, received } = connect(fixture)
      fixture.near.setSession(nearSession, { ...IDLE_SESSION, expected: buildPacket(7) }, false)
      let session = farSession
      if (from === 'farther') {
        const socket = fixture.far.openSocket(fixture.addresses.farther, { ttl: 255 })
        session = fixture.far.openSession(socket, {
          to: fixture.addresses.near,
          remotePort: null,
          discriminator: 1,
          minTtl: 0,
        })
      }
      fixture.far.send(session, bytes)
      assert.ok(await fixture.waitUntil(() => received.length === 1))
      assert.equal(received[0]?.session, matchesSession ? nearSession : null)
      assert.deepEqual(received[0]?.from, fixture.addresses[from])
      assert.deepEqual(Buffer.from(received[0]?.bytes ?? []), Buffer.from(bytes))
    })
  }

  defineTest(
    'rejects forged, replayed and reordered packets on an authenticated session, and strips the auth tag',
    async (fixture) => {
      const { near, far, addresses } = fixture
      const { nearSocket, authenticated, plain, received } = connectAuthenticated(fixture)
      for (const marker of [7, 8]) far.send(authenticated, buildPacket(marker))
      assert.ok(await fixture.waitUntil(() => received.length === 2))
      const [seventh, eighth] = received.splice(0).map(({ bytes }) => Uint8Array.from(bytes))
      assert.ok(seventh?.length === 40 && eighth?.length === 40)
      const seal = { sendKey: SECOND_KEY, receiveKey: FIRST_KEY }
      near.openSession(nearSocket, {
        to: addresses.far,
        remotePort: null,
        discriminator: DISCRIMINATOR,
        minTtl: 0,
        auth: seal,
      })
      const changed = eighth.map((byte, index) => (index === 4 ? byte ^ 1 : byte))
      for (const bytes of [changed, buildPacket(9), eighth, eighth, seventh, seventh.subarray(0, 16)]) {
        far.send(plain, bytes)
      }
      assert.ok(await fixture.waitUntil(() => near.counters().authFailed === 5))
      far.send(authenticated, buildPacket(9))
      assert.ok(await fixture.waitUntil(() => received.length === 2))
      assert.deepEqual(toHexPackets(received), [buildPacket(8), buildPacket(9)].map(encodeHex))
    },
  )

  defineTest(
    'accepts every expected packet on an authenticated session with a separate key per direction',
    async (fixture) => {
      const { near, far, addresses } = fixture
      const { nearSocket, authenticated, received } = connectAuthenticated(fixture)
      const seal = { sendKey: SECOND_KEY, receiveKey: FIRST_KEY }
      const peer = { to: addresses.far, remotePort: null, discriminator: DISCRIMINATOR, minTtl: 0, auth: seal }
      const session = near.openSession(nearSocket, peer)
      near.setSession(
        session,
        { ...IDLE_SESSION, packet: buildPacket(5, 1), expected: buildPacket(7), intervalUs: 20_000 },
        true,
      )
      far.setSession(
        authenticated,
        { ...IDLE_SESSION, packet: buildPacket(7), expected: buildPacket(5, 1), intervalUs: 20_000 },
        true,
      )
      assert.ok(await fixture.waitUntil(() => near.counters().accepted > 5 && far.counters().accepted > 5))
      assert.deepEqual([received, near.counters().authFailed, far.counters().authFailed], [[], 0, 0])
      far.send(authenticated, new Uint8Array(241))
      await fixture.advance(50)
      assert.equal(
        near.counters().authFailed,
        0,
        'a packet that would exceed the size limit with its auth tag is not sent',
      )
    },
  )

  defineTest('drops and counts an expected packet whose TTL is too low', async (fixture) => {
    const { nearSession, farSession, received } = connect(fixture, { minTtl: 255, farTtl: 254 })
    fixture.near.setSession(nearSession, { ...IDLE_SESSION, expected: buildPacket(7) }, false)
    fixture.far.send(farSession, buildPacket(7))
    assert.ok(await fixture.waitUntil(() => fixture.near.counters().dropped.ttl === 1))
    assert.equal(fixture.near.counters().accepted, 0)
    assert.deepEqual(received, [])
  })

  defineTest('drops and counts an oversized packet', async (fixture) => {
    const { farSession, received } = connect(fixture)
    fixture.far.send(farSession, Uint8Array.of(...buildPacket(7), ...new Uint8Array(233)))
    assert.ok(await fixture.waitUntil(() => fixture.near.counters().dropped.oversized === 1))
    assert.deepEqual(received, [])
  })

  defineTest('rate-limits the delivery of a packet flood and counts the drops', async (fixture) => {
    const { farSession, received } = connect(fixture)
    for (let i = 0; i < 250; i++) fixture.far.send(farSession, buildPacket(i))
    const countHandled = () => fixture.near.counters().reported + fixture.near.counters().dropped.flood
    assert.ok(await fixture.waitUntil(() => countHandled() === 250))
    await fixture.advance(50)
    assert.ok(received.length > 0 && received.length <= 200, `${received.length} packets were delivered`) // The rate limit for two seconds.
    assert.equal(received.length, fixture.near.counters().reported)
  })

  defineTest('delivers a packet with the local discriminator during a flood of packets without it', async (fixture) => {
    const { farSession, received } = connect(fixture)
    for (let i = 0; i < 250; i++) fixture.far.send(farSession, buildPacket(i, 0))
    fixture.far.send(farSession, buildPacket(7))
    assert.ok(await fixture.waitUntil(() => toHexPackets(received).includes(encodeHex(buildPacket(7)))))
    assert.ok(fixture.near.counters().dropped.flood > 0)
  })

  defineTest('keeps sessions alive and bounds the delivery queue while the event loop is blocked', async (fixture) => {
    const { nearSession, farSession, received, timeouts } = connect(fixture)
    fixture.near.setSession(nearSession, { ...IDLE_SESSION, expected: buildPacket(7), detectUs: 400_000 }, false)
    fixture.far.setSession(farSession, { ...IDLE_SESSION, packet: buildPacket(7), intervalUs: 20_000 }, true)
    await fixture.blockEventLoop(3500, () => undefined) // Longer than a hung speaker may keep its addresses.
    assert.ok(fixture.near.counters().accepted > 5)
    fixture.far.setSession(farSession, { ...IDLE_SESSION, packet: buildPacket(8), intervalUs: 20_000 }, true)
    let queued = 0
    await fixture.blockEventLoop(500, () => {
      queued = fixture.near.counters().reported
      fixture.near.setSession(nearSession, { ...IDLE_SESSION, expected: buildPacket(8), detectUs: 400_000 }, false)
    })
    assert.ok(await fixture.waitUntil(() => received.length >= 1))
    assert.ok(queued <= 9, `${queued} packets were queued`)
    assert.deepEqual(timeouts, [])
  })

  defineTest(
    'stops sending and accepting packets when the watchdog expires, and resumes at the next heartbeat',
    async (fixture) => {
      const { nearSession, farSession, received, timeouts } = connect(fixture)
      const state = {
        ...IDLE_SESSION,
        packet: buildPacket(9, 1),
        intervalUs: 20_000,
        expected: buildPacket(7),
        detectUs: 400_000,
      }
      fixture.near.setSession(nearSession, state, true)
      fixture.far.setSession(farSession, { ...IDLE_SESSION, packet: buildPacket(7), intervalUs: 20_000 }, true)
      const readCounts = () => [fixture.near.counters().sent, fixture.near.counters().accepted]
      fixture.near.heartbeat(1000)
      const initial = readCounts()
      await fixture.advance(500)
      const afterHeartbeat = readCounts()
      assert.ok(afterHeartbeat.every((count, at) => count > (initial[at] ?? 0)))
      await fixture.advance(1000)
      const afterExpiry = readCounts()
      await fixture.advance(1000)
      assert.deepEqual(readCounts(), afterExpiry)
      fixture.near.heartbeat(0)
      assert.ok(await fixture.waitUntil(() => readCounts().every((count, at) => count > (afterExpiry[at] ?? 0))))
      await fixture.advance(600)
      assert.deepEqual([received, timeouts], [[], []])
    },
  )

  defineTest('discards an undelivered timeout when the session is reconfigured', async (fixture) => {
    const { nearSession, timeouts } = connect(fixture)
    fixture.near.setSession(nearSession, { ...IDLE_SESSION, detectUs: 50_000 }, false)
    await fixture.blockEventLoop(200, () =>
      fixture.near.setSession(nearSession, { ...IDLE_SESSION, detectUs: 300_000_000 }, false),
    )
    await fixture.advance(100)
    assert.deepEqual(timeouts, [])
  })

  defineTest('neither sends nor reports on a closed session, and can reopen a closed socket', async (fixture) => {
    const { nearSession, farSession, farSocket, received, timeouts } = connect(fixture)
    fixture.near.setSession(nearSession, { ...IDLE_SESSION, detectUs: 50_000 }, false)
    fixture.near.closeSession(nearSession)
    fixture.near.closeSession(nearSession)
    fixture.far.setSession(farSession, { ...IDLE_SESSION, packet: buildPacket(7), intervalUs: 10_000 }, false)
    fixture.far.closeSocket(farSocket)
    fixture.far.send(farSession, buildPacket(7))
    await fixture.advance(200)
    assert.deepEqual([received, timeouts, fixture.far.counters().sent], [[], [], 0])
    const socket = fixture.far.openSocket(fixture.addresses.far, { ttl: 255 })
    assert.throws(() => fixture.far.openSocket(fixture.addresses.far, { ttl: 255 }), hasErrorCode('addressInUse'))
    const other = fixture.addresses.near.address.includes(':') ? '192.0.2.9' : '2001:db8::9'
    const peer = { to: { address: other, port: 1 }, remotePort: null, discriminator: 1, minTtl: 0 }
    assert.throws(() => fixture.far.openSession(socket, peer), hasErrorCode('noAddress'))
  })

  defineTest('sends and reports nothing after close(), and keeps its counters', async (fixture) => {
    const { nearSession, farSession, received, timeouts } = connect(fixture)
    fixture.far.setSession(farSession, { ...IDLE_SESSION, packet: buildPacket(7), intervalUs: 10_000 }, true)
    fixture.far.close()
    assert.ok(await fixture.waitUntil(() => received.length > 0))
    await fixture.advance(50)
    const [receivedCount, counters] = [received.length, fixture.far.counters()]
    assert.ok(receivedCount <= counters.sent + 1, 'at most one packet is sent during close()')
    await fixture.advance(100)
    assert.deepEqual([received.length, fixture.far.counters()], [receivedCount, counters])
    fixture.near.setSession(nearSession, { ...IDLE_SESSION, detectUs: 20_000 }, false)
    fixture.near.close()
    await fixture.advance(100)
    assert.deepEqual(timeouts, [])
  })
}

function hasErrorCode(code: string): (thrown: unknown) => boolean {
  return (thrown) => thrown instanceof OperationalError && thrown.kind.code === code
}
