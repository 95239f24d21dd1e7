// SPDX-License-Identifier: Apache-2.0
/**
 * Contract tests for the `BfdReflex` interface. Each test runs against two instances of one implementation that can
 * reach each other.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BfdArrival, BfdReflex, BfdSession, ReflexId } from '../../src/lib/bfd-reflex.ts'
import { toHex } from '../../src/lib/bytes.ts'
import { Fault } from '../../src/lib/fault.ts'
import type { SocketAddress } from '../../src/lib/sockets.ts'

export type Stage = Readonly<{
  near: BfdReflex
  far: BfdReflex
  /** Socket addresses to bind. The `far` instance can also bind `farther`. */
  at: Readonly<Record<'near' | 'far' | 'farther', SocketAddress>>
  nowMs(): number
  pass(ms: number): Promise<void>
  /** Advances time until the condition holds. Returns false on timeout. */
  until(condition: () => boolean): Promise<boolean>
  /** Blocks the event loop for `ms`, then calls `then` before any queued event is delivered. */
  busy(ms: number, then: () => void): Promise<void>
  close(): Promise<void>
}>

const DISCRIMINATOR = 0x0102_0304
const NOTHING = new Uint8Array(0)
const SILENT: BfdSession = { packet: NOTHING, intervalUs: 0, detectMult: 3, detectUs: 0, expected: NOTHING }

/** Returns a 24-byte packet that carries `marker` and is addressed to the session with the given discriminator. */
function packet(word: number, discriminator = DISCRIMINATOR): Uint8Array {
  const bytes = new Uint8Array(24)
  const view = new DataView(bytes.buffer)
  view.setUint32(4, word)
  view.setUint32(8, discriminator)
  return bytes
}

type Ends = Readonly<{
  nearSession: ReflexId
  farSession: ReflexId
  farSocket: ReflexId
  /** Packets that the near instance delivered to JavaScript. */
  told: BfdArrival[]
  silences: number[]
}>

const FIRST = new Uint8Array(16).fill(1)
const SECOND = new Uint8Array(16).fill(2)

type Sealed = Readonly<{ nearSocket: ReflexId; sealed: ReflexId; plain: ReflexId; told: BfdArrival[] }>

/**
 * Opens an authenticated and an unauthenticated session on the far instance, and only a socket on the near instance.
 */
function connectSealed({ near, far, at }: Stage): Sealed {
  const told: BfdArrival[] = []
  near.listen({ onPacket: (arrival) => told.push(arrival), onSilence: () => {}, onPaused: () => {} })
  const nearSocket = near.openSocket(at.near, { ttl: 255 })
  const [farSocket, farther] = [far.openSocket(at.far, { ttl: 255 }), far.openSocket(at.farther, { ttl: 255 })]
  const peer = { to: at.near, remotePort: null, discriminator: 1, minTtl: 0 }
  const sealed = far.openSession(farSocket, { ...peer, seal: { sendKey: FIRST, receiveKey: SECOND } })
  return { nearSocket, sealed, plain: far.openSession(farther, peer), told }
}

const inHex = (arrivals: readonly BfdArrival[]): string[] => arrivals.map(({ bytes }) => toHex(bytes))

/**
 * Opens a session in each direction. The near session matches `DISCRIMINATOR`, and the far instance has no listener.
 */
function connect({ near, far, at, nowMs }: Stage, { minTtl = 0, farTtl = 255 } = {}): Ends {
  const told: BfdArrival[] = []
  const silences: number[] = []
  near.listen({
    onPacket: (arrival) => told.push(arrival),
    onSilence: () => silences.push(nowMs()),
    onPaused: () => undefined,
  })
  const nearSocket = near.openSocket(at.near, { ttl: 255 })
  const farSocket = far.openSocket(at.far, { ttl: farTtl })
  const peer = { to: at.far, remotePort: at.far.port, discriminator: DISCRIMINATOR, minTtl }
  const nearSession = near.openSession(nearSocket, peer)
  const farSession = far.openSession(farSocket, { to: at.near, remotePort: null, discriminator: 1, minTtl: 0 })
  return { nearSession, farSession, farSocket, told, silences }
}

/** Registers the contract tests for one implementation of the BFD fast path. */
export function bfdReflexContract(name: string, open: () => Promise<Stage>): void {
  const on = (title: string, body: (stage: Stage) => Promise<void>): void => {
    void test(`BFD fast path (${name}) ${title}`, async () => {
      const stage = await open()
      try {
        await body(stage)
      } finally {
        await stage.close()
      }
    })
  }

  on('sends a packet immediately on request, then periodically with at most 25 % jitter', async (stage) => {
    const { farSession, told } = connect(stage)
    const startedMs = stage.nowMs()
    stage.far.setSession(farSession, { ...SILENT, packet: packet(7), intervalUs: 40_000 }, true)
    assert.equal(stage.far.counters().sent, 1)
    assert.ok(await stage.until(() => told.length >= 10))
    const tookMs = stage.nowMs() - startedMs
    assert.ok(tookMs >= 9 * 30 - 1, `10 packets in ${tookMs} ms`)
    assert.deepEqual(Buffer.from(told[0]?.bytes ?? []), Buffer.from(packet(7)))
  })

  on('keeps the jitter within 25 % of the interval with a detect multiplier of 1', async (stage) => {
    const { farSession } = connect(stage)
    const startedMs = stage.nowMs()
    stage.far.setSession(farSession, { ...SILENT, packet: packet(7), intervalUs: 40_000, detectMult: 1 }, true)
    assert.ok(await stage.until(() => stage.far.counters().sent >= 10))
    assert.ok(stage.nowMs() - startedMs >= 9 * 30 - 1)
  })

  on(
    'delays the first packet unless it is requested immediately, and sends no periodic packets with interval 0',
    async (stage) => {
      const { farSession } = connect(stage)
      stage.far.setSession(farSession, { ...SILENT, packet: packet(7), intervalUs: 40_000 }, false)
      assert.equal(stage.far.counters().sent, 0)
      assert.ok(await stage.until(() => stage.far.counters().sent > 0))
      const { sent } = stage.far.counters()
      stage.far.setSession(farSession, { ...SILENT, packet: packet(8) }, true)
      const after = stage.far.counters().sent
      assert.ok(after > sent)
      await stage.pass(100)
      assert.equal(stage.far.counters().sent, after)
    },
  )

  on('applies a shorter transmit interval without waiting for the old one to elapse', async (stage) => {
    const { farSession } = connect(stage)
    stage.far.setSession(farSession, { ...SILENT, packet: packet(7), intervalUs: 3_600_000_000 }, true)
    stage.far.setSession(farSession, { ...SILENT, packet: packet(7), intervalUs: 10_000 }, false)
    assert.ok(await stage.until(() => stage.far.counters().sent >= 3))
  })

  on('sends an unscheduled packet once and unmodified', async (stage) => {
    const { farSession, told } = connect(stage)
    stage.far.send(farSession, packet(9))
    assert.ok(await stage.until(() => told.length === 1))
    await stage.pass(50)
    assert.deepEqual(
      told.map(({ bytes }) => Buffer.from(bytes)),
      [Buffer.from(packet(9))],
    )
  })

  on('accepts the expected packet without notifying JavaScript and resets the detection timer', async (stage) => {
    const { nearSession, farSession, told, silences } = connect(stage)
    stage.near.setSession(nearSession, { ...SILENT, expected: packet(7), detectUs: 400_000 }, false)
    stage.far.setSession(farSession, { ...SILENT, packet: packet(7), intervalUs: 20_000 }, true)
    await stage.pass(1000)
    assert.deepEqual([told, silences], [[], []])
    assert.ok(stage.near.counters().accepted > 5)
    const stoppedMs = stage.nowMs()
    stage.far.closeSession(farSession)
    assert.ok(await stage.until(() => silences.length > 0))
    assert.ok((silences[0] ?? 0) - stoppedMs > 200, 'the timeout is not reported before the detection time')
    await stage.pass(500)
    assert.equal(silences.length, 1, 'the timeout is reported once')
    assert.deepEqual(told, [])
  })

  on('delivers an unexpected packet to JavaScript without resetting the detection timer', async (stage) => {
    const { nearSession, farSession, told, silences } = connect(stage)
    stage.near.setSession(nearSession, { ...SILENT, expected: packet(7), detectUs: 100_000 }, false)
    stage.far.setSession(farSession, { ...SILENT, packet: packet(8), intervalUs: 20_000 }, true)
    assert.ok(await stage.until(() => silences.length === 1))
    const [first] = told
    assert.deepEqual(
      { ...first, bytes: Buffer.from(first?.bytes ?? []) },
      { socket: first?.socket, session: nearSession, from: stage.at.far, ttl: 255, bytes: Buffer.from(packet(8)) },
    )
    stage.near.setSession(nearSession, { ...SILENT, expected: packet(8), detectUs: 400_000 }, false)
    const before = told.length
    assert.ok(await stage.until(() => stage.near.counters().accepted >= 3))
    assert.ok(told.length - before <= 8, 'only packets already in flight are delivered')
  })

  const STRANGE: [string, Uint8Array, 'far' | 'farther', boolean][] = [
    ['with a zero discriminator', packet(7, 0), 'far', true],
    ['with an unknown discriminator', packet(7, DISCRIMINATOR + 1), 'far', false],
    ['from the wrong source port', packet(7), 'farther', false],
    ['truncated before the discriminator', packet(7).subarray(0, 11), 'far', false],
    ['of a single byte', Uint8Array.of(1), 'far', false],
    ['of 256 bytes', Uint8Array.of(...packet(7), ...new Uint8Array(232)), 'far', true],
  ]
  for (const [title, bytes, from, isOurs] of STRANGE) {
    on(`assigns a packet ${title} to ${isOurs ? 'the' : 'no'} session`, async (stage) => {
      const { nearSession, farSession, told } = connect(stage)
      stage.near.setSession(nearSession, { ...SILENT, expected: packet(7) }, false)
      let session = farSession
      if (from === 'farther') {
        const socket = stage.far.openSocket(stage.at.farther, { ttl: 255 })
        session = stage.far.openSession(socket, { to: stage.at.near, remotePort: null, discriminator: 1, minTtl: 0 })
      }
      stage.far.send(session, bytes)
      assert.ok(await stage.until(() => told.length === 1))
      assert.equal(told[0]?.session, isOurs ? nearSession : null)
      assert.deepEqual(told[0]?.from, stage.at[from])
      assert.deepEqual(Buffer.from(told[0]?.bytes ?? []), Buffer.from(bytes))
    })
  }

  on(
    'rejects forged, replayed and reordered packets on an authenticated session, and strips the auth tag',
    async (stage) => {
      const { near, far, at } = stage
      const { nearSocket, sealed, plain, told } = connectSealed(stage)
      for (const word of [7, 8]) far.send(sealed, packet(word))
      assert.ok(await stage.until(() => told.length === 2))
      const [seventh, eighth] = told.splice(0).map(({ bytes }) => Uint8Array.from(bytes))
      assert.ok(seventh?.length === 40 && eighth?.length === 40)
      const seal = { sendKey: SECOND, receiveKey: FIRST }
      near.openSession(nearSocket, { to: at.far, remotePort: null, discriminator: DISCRIMINATOR, minTtl: 0, seal })
      const changed = eighth.map((byte, index) => (index === 4 ? byte ^ 1 : byte))
      for (const bytes of [changed, packet(9), eighth, eighth, seventh, seventh.subarray(0, 16)]) far.send(plain, bytes)
      assert.ok(await stage.until(() => near.counters().unproven === 5))
      far.send(sealed, packet(9))
      assert.ok(await stage.until(() => told.length === 2))
      assert.deepEqual(inHex(told), [packet(8), packet(9)].map(toHex))
    },
  )

  on('accepts every expected packet on an authenticated session with a separate key per direction', async (stage) => {
    const { near, far, at } = stage
    const { nearSocket, sealed, told } = connectSealed(stage)
    const seal = { sendKey: SECOND, receiveKey: FIRST }
    const peer = { to: at.far, remotePort: null, discriminator: DISCRIMINATOR, minTtl: 0, seal }
    const session = near.openSession(nearSocket, peer)
    near.setSession(session, { ...SILENT, packet: packet(5, 1), expected: packet(7), intervalUs: 20_000 }, true)
    far.setSession(sealed, { ...SILENT, packet: packet(7), expected: packet(5, 1), intervalUs: 20_000 }, true)
    assert.ok(await stage.until(() => near.counters().accepted > 5 && far.counters().accepted > 5))
    assert.deepEqual([told, near.counters().unproven, far.counters().unproven], [[], 0, 0])
    far.send(sealed, new Uint8Array(241))
    await stage.pass(50)
    assert.equal(near.counters().unproven, 0, 'a packet that would exceed the size limit with its auth tag is not sent')
  })

  on('drops and counts an expected packet whose TTL is too low', async (stage) => {
    const { nearSession, farSession, told } = connect(stage, { minTtl: 255, farTtl: 254 })
    stage.near.setSession(nearSession, { ...SILENT, expected: packet(7) }, false)
    stage.far.send(farSession, packet(7))
    assert.ok(await stage.until(() => stage.near.counters().dropped.ttl === 1))
    assert.equal(stage.near.counters().accepted, 0)
    assert.deepEqual(told, [])
  })

  on('drops and counts an oversized packet', async (stage) => {
    const { farSession, told } = connect(stage)
    stage.far.send(farSession, Uint8Array.of(...packet(7), ...new Uint8Array(233)))
    assert.ok(await stage.until(() => stage.near.counters().dropped.oversized === 1))
    assert.deepEqual(told, [])
  })

  on('rate-limits the delivery of a packet flood and counts the drops', async (stage) => {
    const { farSession, told } = connect(stage)
    for (let i = 0; i < 250; i++) stage.far.send(farSession, packet(i))
    const counted = () => stage.near.counters().told + stage.near.counters().dropped.flood
    assert.ok(await stage.until(() => counted() === 250))
    await stage.pass(50)
    assert.ok(told.length > 0 && told.length <= 200, `${told.length} packets were delivered`) // The rate limit for two seconds.
    assert.equal(told.length, stage.near.counters().told)
  })

  on('delivers a packet with the local discriminator during a flood of packets without it', async (stage) => {
    const { farSession, told } = connect(stage)
    for (let i = 0; i < 250; i++) stage.far.send(farSession, packet(i, 0))
    stage.far.send(farSession, packet(7))
    assert.ok(await stage.until(() => inHex(told).includes(toHex(packet(7)))))
    assert.ok(stage.near.counters().dropped.flood > 0)
  })

  on('keeps sessions alive and bounds the delivery queue while the event loop is blocked', async (stage) => {
    const { nearSession, farSession, told, silences } = connect(stage)
    stage.near.setSession(nearSession, { ...SILENT, expected: packet(7), detectUs: 400_000 }, false)
    stage.far.setSession(farSession, { ...SILENT, packet: packet(7), intervalUs: 20_000 }, true)
    await stage.busy(3500, () => undefined) // Longer than a hung speaker may keep its addresses.
    assert.ok(stage.near.counters().accepted > 5)
    stage.far.setSession(farSession, { ...SILENT, packet: packet(8), intervalUs: 20_000 }, true)
    let waited = 0
    await stage.busy(500, () => {
      waited = stage.near.counters().told
      stage.near.setSession(nearSession, { ...SILENT, expected: packet(8), detectUs: 400_000 }, false)
    })
    assert.ok(await stage.until(() => told.length >= 1))
    assert.ok(waited <= 9, `${waited} packets were queued`)
    assert.deepEqual(silences, [])
  })

  on(
    'stops sending and accepting packets when the watchdog expires, and resumes at the next heartbeat',
    async (stage) => {
      const { nearSession, farSession, told, silences } = connect(stage)
      const state = { ...SILENT, packet: packet(9, 1), intervalUs: 20_000, expected: packet(7), detectUs: 400_000 }
      stage.near.setSession(nearSession, state, true)
      stage.far.setSession(farSession, { ...SILENT, packet: packet(7), intervalUs: 20_000 }, true)
      const counts = () => [stage.near.counters().sent, stage.near.counters().accepted]
      stage.near.beat(1000)
      const begun = counts()
      await stage.pass(500)
      const beaten = counts()
      assert.ok(beaten.every((count, at) => count > (begun[at] ?? 0)))
      await stage.pass(1000)
      const stood = counts()
      await stage.pass(1000)
      assert.deepEqual(counts(), stood)
      stage.near.beat(0)
      assert.ok(await stage.until(() => counts().every((count, at) => count > (stood[at] ?? 0))))
      await stage.pass(600)
      assert.deepEqual([told, silences], [[], []])
    },
  )

  on('discards an undelivered timeout when the session is reconfigured', async (stage) => {
    const { nearSession, silences } = connect(stage)
    stage.near.setSession(nearSession, { ...SILENT, detectUs: 50_000 }, false)
    await stage.busy(200, () => stage.near.setSession(nearSession, { ...SILENT, detectUs: 300_000_000 }, false))
    await stage.pass(100)
    assert.deepEqual(silences, [])
  })

  on('neither sends nor reports on a closed session, and can reopen a closed socket', async (stage) => {
    const { nearSession, farSession, farSocket, told, silences } = connect(stage)
    stage.near.setSession(nearSession, { ...SILENT, detectUs: 50_000 }, false)
    stage.near.closeSession(nearSession)
    stage.near.closeSession(nearSession)
    stage.far.setSession(farSession, { ...SILENT, packet: packet(7), intervalUs: 10_000 }, false)
    stage.far.closeSocket(farSocket)
    stage.far.send(farSession, packet(7))
    await stage.pass(200)
    assert.deepEqual([told, silences, stage.far.counters().sent], [[], [], 0])
    const socket = stage.far.openSocket(stage.at.far, { ttl: 255 })
    assert.throws(() => stage.far.openSocket(stage.at.far, { ttl: 255 }), isFault('addressInUse'))
    const other = stage.at.near.address.includes(':') ? '192.0.2.9' : '2001:db8::9'
    const peer = { to: { address: other, port: 1 }, remotePort: null, discriminator: 1, minTtl: 0 }
    assert.throws(() => stage.far.openSession(socket, peer), isFault('noAddress'))
  })

  on('sends and reports nothing after close(), and keeps its counters', async (stage) => {
    const { nearSession, farSession, told, silences } = connect(stage)
    stage.far.setSession(farSession, { ...SILENT, packet: packet(7), intervalUs: 10_000 }, true)
    stage.far.close()
    assert.ok(await stage.until(() => told.length > 0))
    await stage.pass(50)
    const [came, counters] = [told.length, stage.far.counters()]
    assert.ok(came <= counters.sent + 1, 'at most one packet is sent during close()')
    await stage.pass(100)
    assert.deepEqual([told.length, stage.far.counters()], [came, counters])
    stage.near.setSession(nearSession, { ...SILENT, detectUs: 20_000 }, false)
    stage.near.close()
    await stage.pass(100)
    assert.deepEqual(silences, [])
  })
}

function isFault(code: string): (thrown: unknown) => boolean {
  return (thrown) => thrown instanceof Fault && thrown.kind.code === code
}
