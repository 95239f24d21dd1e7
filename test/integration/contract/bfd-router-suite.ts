// SPDX-License-Identifier: Apache-2.0
/**
 * Contract tests for `BfdFastPath` sessions with routers: per-session source ports, demultiplexing and the echo function.
 * The far instance may run in another process.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OperationalError } from '../../../src/lib/errors.ts'
import type { BfdSessionCounters } from '../../../src/net/bfd-counters.ts'
import type {
  BfdFastPath,
  BfdFastPathPeer,
  BfdFastPathSession,
  BfdReceivedPacket,
  FastPathId,
} from '../../../src/net/bfd-fast-path.ts'

type RemoteMethods = Pick<
  BfdFastPath,
  'openSocket' | 'closeSocket' | 'openSession' | 'setSession' | 'send' | 'setEcho' | 'sessionCounters' | 'closeSession'
>
/** Asynchronous interface to the far BFD fast path, which may run in another process. */
export type RemoteBfdFastPath = {
  [Name in keyof RemoteMethods]: (...args: Parameters<RemoteMethods[Name]>) => Promise<ReturnType<RemoteMethods[Name]>>
} & Readonly<{ listReceived(): Promise<readonly BfdReceivedPacket[]> }>

export type BfdRouterFixture = Readonly<{
  near: BfdFastPath
  far: RemoteBfdFastPath
  /** IP addresses of the two instances. */
  addresses: Readonly<Record<'near' | 'far', string>>
  nowMs(): number
  advance(ms: number): Promise<void>
  /** Advances time until the condition holds. Returns false on timeout. */
  waitUntil(condition: () => boolean | Promise<boolean>): Promise<boolean>
  close(): Promise<void>
}>

export const BFD_CONTROL_PORT = 3784
export const NEAR_DISCRIMINATOR = 0x0102_0304
export const FAR_DISCRIMINATOR = 0x0a0b_0c0d
const EMPTY_PACKET = new Uint8Array(0)
export const IDLE_SESSION: BfdFastPathSession = {
  packet: EMPTY_PACKET,
  intervalUs: 0,
  detectMult: 3,
  detectUs: 0,
  expected: EMPTY_PACKET,
}

/** Returns a 24-byte packet that carries `marker` and is addressed to the session with the given discriminator. */
export function buildPacket(marker: number, discriminator: number): Uint8Array {
  const bytes = Buffer.alloc(24)
  bytes.writeUInt32BE(marker, 4)
  bytes.writeUInt32BE(discriminator, 8)
  return bytes
}

export function getWildcardAddress(address: string): string {
  return address.includes(':') ? '::' : '0.0.0.0'
}

export type RecordedBfdEvents = Readonly<{ received: BfdReceivedPacket[]; timeouts: string[] }>

/** Records the packets and timeouts that the near fast path reports. */
export function recordBfdEvents({ near }: Pick<BfdRouterFixture, 'near'>): RecordedBfdEvents {
  const received: BfdReceivedPacket[] = []
  const timeouts: string[] = []
  near.listen({
    onPacket: (arrival) => received.push(arrival),
    onDetectionTimeout: (session) => timeouts.push(`${session} silent`),
    onEchoTimeout: (session) => timeouts.push(`${session} no echo`),
    onPaused: () => undefined,
  })
  return { received, timeouts }
}

type SessionPair = RecordedBfdEvents &
  Readonly<{ nearSocket: FastPathId; nearSession: FastPathId; farSocket: FastPathId; farSession: FastPathId }>

/** Returns the configuration of a single-hop BFD session from address `source` to address `to`. */
export function buildBfdPeer(to: string, source: string, discriminator: number): BfdFastPathPeer {
  const port = { address: to, port: BFD_CONTROL_PORT }
  return { to: port, remotePort: null, discriminator, minTtl: 255, source: { address: source } }
}

/** Opens an idle single-hop session in each direction. */
async function connect(fixture: BfdRouterFixture, changes: Partial<BfdFastPathPeer> = {}): Promise<SessionPair> {
  const { near, far, addresses } = fixture
  const events = recordBfdEvents(fixture)
  const nearSocket = near.openSocket(
    { address: getWildcardAddress(addresses.near), port: BFD_CONTROL_PORT },
    { ttl: 255 },
  )
  const nearSession = near.openSession(nearSocket, {
    ...buildBfdPeer(addresses.far, addresses.near, NEAR_DISCRIMINATOR),
    ...changes,
  })
  const farSocket = await far.openSocket(
    { address: getWildcardAddress(addresses.far), port: BFD_CONTROL_PORT },
    { ttl: 255 },
  )
  const farSession = await far.openSession(farSocket, buildBfdPeer(addresses.near, addresses.far, FAR_DISCRIMINATOR))
  return { ...events, nearSocket, nearSession, farSocket, farSession }
}

/** Exchanges one packet in each direction and then reconfigures both sessions, as happens when a session comes Up. */
export async function exchangeFirstPackets(
  fixture: BfdRouterFixture,
  { nearSession, farSession, received }: SessionPair,
): Promise<void> {
  fixture.near.send(nearSession, buildPacket(1, 0))
  await fixture.far.send(farSession, buildPacket(1, 0))
  assert.ok(
    await fixture.waitUntil(async () => received.length > 0 && (await fixture.far.listReceived()).length > 0),
    'both ends receive a packet',
  )
  fixture.near.setSession(nearSession, IDLE_SESSION, false)
  await fixture.far.setSession(farSession, IDLE_SESSION, false)
}

function hasEchoedBothWays({ echoIn, looped }: BfdSessionCounters): boolean {
  return echoIn >= 10 && looped >= 10
}

const ZERO_COUNTERS: BfdSessionCounters = { controlIn: 0, controlOut: 0, echoIn: 0, echoOut: 0, looped: 0 }

/** Registers the contract tests for BFD sessions with routers, for one implementation of the fast path. */
export function defineBfdRouterTests(name: string, createFixture: () => Promise<BfdRouterFixture>): void {
  const defineTest = (title: string, body: (fixture: BfdRouterFixture) => Promise<void>): void => {
    void test(`the native BFD thread (${name}), in a session with a router, ${title}`, async () => {
      const fixture = await createFixture()
      try {
        await body(fixture)
      } finally {
        await fixture.close()
      }
    })
  }

  defineTest(
    "sends from each session's source address and unique port, and receives on the shared socket",
    async (fixture) => {
      const { near, far, addresses } = fixture
      const { nearSocket, nearSession, farSession, received } = await connect(fixture)
      const sessions = [nearSession]
      for (let i = 1; i < 5; i++) {
        sessions.push(near.openSession(nearSocket, buildBfdPeer(addresses.far, addresses.near, NEAR_DISCRIMINATOR + i)))
      }
      for (const session of sessions) near.send(session, buildPacket(session, FAR_DISCRIMINATOR))
      assert.ok(await fixture.waitUntil(async () => (await far.listReceived()).length === sessions.length))
      const arrivals = await far.listReceived()
      assert.deepEqual(new Set(arrivals.map(({ from }) => from.address)), new Set([addresses.near]))
      assert.deepEqual(new Set(arrivals.map(({ ttl, session }) => `${ttl} ${session}`)), new Set([`255 ${farSession}`]))
      const ports = arrivals.map(({ from }) => from.port)
      assert.equal(new Set(ports).size, sessions.length)
      assert.ok(
        ports.every((port) => port >= 49_152 && port <= 65_535),
        String(ports),
      )
      await far.send(farSession, buildPacket(1, NEAR_DISCRIMINATOR))
      assert.ok(await fixture.waitUntil(() => received.length === 1))
      assert.deepEqual([received[0]?.session, received[0]?.socket], [nearSession, nearSocket])
      assert.notEqual(received[0]?.from.port, BFD_CONTROL_PORT)
    },
  )

  defineTest('demultiplexes packets by discriminator, or by address if the discriminator is zero', async (fixture) => {
    const { near, far, addresses } = fixture
    const { nearSocket, nearSession, farSession, received } = await connect(fixture)
    const other = near.openSession(nearSocket, buildBfdPeer(addresses.far, addresses.near, NEAR_DISCRIMINATOR + 1))
    const cases: Readonly<{ discriminator: number; sessions: readonly (FastPathId | null)[] }>[] = [
      { discriminator: NEAR_DISCRIMINATOR, sessions: [nearSession] },
      { discriminator: NEAR_DISCRIMINATOR + 1, sessions: [other] },
      { discriminator: NEAR_DISCRIMINATOR + 2, sessions: [null] },
      { discriminator: 0, sessions: [nearSession, other] },
    ]
    for (const { discriminator, sessions } of cases) {
      const before = received.length
      await far.send(farSession, buildPacket(7, discriminator))
      assert.ok(await fixture.waitUntil(() => received.length > before))
      assert.ok(sessions.includes(received[before]?.session ?? null), `discriminator ${discriminator}`)
    }
    near.closeSession(nearSession)
    near.closeSession(other)
    const before = received.length
    await far.send(farSession, buildPacket(7, 0))
    assert.ok(await fixture.waitUntil(() => received.length > before))
    assert.equal(received[before]?.session, null)
  })

  defineTest('counts packets per session', async (fixture) => {
    const { near, far, addresses } = fixture
    const { nearSocket, nearSession, farSession, received } = await connect(fixture)
    const other = near.openSession(nearSocket, buildBfdPeer(addresses.far, addresses.near, NEAR_DISCRIMINATOR + 1))
    near.setSession(nearSession, { ...IDLE_SESSION, expected: buildPacket(7, NEAR_DISCRIMINATOR) }, false)
    near.send(nearSession, buildPacket(1, FAR_DISCRIMINATOR))
    for (const marker of [7, 8, 7]) await far.send(farSession, buildPacket(marker, NEAR_DISCRIMINATOR))
    assert.ok(await fixture.waitUntil(() => received.length === 1 && near.counters().accepted === 2))
    assert.deepEqual(near.sessionCounters(nearSession), { ...ZERO_COUNTERS, controlIn: 3, controlOut: 1 })
    assert.deepEqual(near.sessionCounters(other), ZERO_COUNTERS)
    near.closeSession(nearSession)
    assert.deepEqual(near.sessionCounters(nearSession), ZERO_COUNTERS)
  })

  const TTL_CASES: Readonly<{ ttl: number; minTtl: number; isAccepted: boolean }>[] = [
    { ttl: 255, minTtl: 255, isAccepted: true },
    { ttl: 254, minTtl: 255, isAccepted: false },
    { ttl: 254, minTtl: 254, isAccepted: true },
    { ttl: 253, minTtl: 254, isAccepted: false },
  ]
  for (const { ttl, minTtl, isAccepted } of TTL_CASES) {
    defineTest(
      `handles a packet with TTL ${ttl} as ${isAccepted ? 'heard' : 'dropped'} when the minimum TTL is ${minTtl}`,
      async (fixture) => {
        const { near, far, addresses } = fixture
        const { received, farSocket } = await connect(fixture, { minTtl })
        await far.closeSocket(farSocket)
        const socket = await far.openSocket(
          { address: getWildcardAddress(addresses.far), port: BFD_CONTROL_PORT },
          { ttl },
        )
        const session = await far.openSession(socket, buildBfdPeer(addresses.near, addresses.far, FAR_DISCRIMINATOR))
        await far.send(session, buildPacket(7, NEAR_DISCRIMINATOR))
        assert.ok(await fixture.waitUntil(() => received.length === 1 || near.counters().dropped.ttl === 1))
        assert.deepEqual([received.length, near.counters().dropped.ttl], isAccepted ? [1, 0] : [0, 1])
      },
    )
  }

  defineTest('receives its echo packets back and reports an echo timeout once', async (fixture) => {
    const { near, far } = fixture
    const pair = await connect(fixture)
    const { nearSession, farSession, timeouts } = pair
    await exchangeFirstPackets(fixture, pair)
    near.setEcho(nearSession, { intervalUs: 20_000, detectUs: 400_000 })
    assert.ok(await fixture.waitUntil(() => near.sessionCounters(nearSession).echoIn >= 10), 'echoes')
    const { echoIn, echoOut, looped } = near.sessionCounters(nearSession)
    assert.ok(echoOut - echoIn <= 2, `${echoIn} of ${echoOut}`)
    assert.equal(looped, 0)
    assert.ok((await far.sessionCounters(farSession)).looped >= 10)
    assert.deepEqual(timeouts, [])
    const stoppedMs = fixture.nowMs()
    await far.closeSession(farSession)
    assert.ok(await fixture.waitUntil(() => timeouts.length > 0), 'silence')
    assert.ok(fixture.nowMs() - stoppedMs >= 380, 'the timeout is not reported before the detection time')
    await fixture.advance(600)
    assert.deepEqual(timeouts, [`${nearSession} no echo`])
    near.setEcho(nearSession, { intervalUs: 20_000, detectUs: 100_000 })
    assert.ok(await fixture.waitUntil(() => timeouts.length > 1))
    near.setEcho(nearSession, null)
    const ended = near.sessionCounters(nearSession).echoOut
    await fixture.advance(200)
    assert.equal(near.sessionCounters(nearSession).echoOut, ended)
    assert.equal(timeouts.length, 2)
  })

  defineTest('lets both ends send echo packets at once and counts them separately', async (fixture) => {
    const { near, far } = fixture
    const pair = await connect(fixture)
    const { nearSession, farSession } = pair
    await exchangeFirstPackets(fixture, pair)
    near.setEcho(nearSession, { intervalUs: 20_000, detectUs: 0 })
    await far.setEcho(farSession, { intervalUs: 20_000, detectUs: 0 })
    assert.ok(await fixture.waitUntil(() => hasEchoedBothWays(near.sessionCounters(nearSession))))
    assert.ok(await fixture.waitUntil(async () => hasEchoedBothWays(await far.sessionCounters(farSession))))
  })

  defineTest('does not loop back echo packets on a multihop session', async (fixture) => {
    const { near, far } = fixture
    const pair = await connect(fixture, { minTtl: 254 })
    const { nearSession, farSession } = pair
    await exchangeFirstPackets(fixture, pair)
    await far.setEcho(farSession, { intervalUs: 10_000, detectUs: 0 })
    assert.ok(await fixture.waitUntil(async () => (await far.sessionCounters(farSession)).echoOut >= 5))
    await fixture.advance(50)
    assert.equal(near.sessionCounters(nearSession).looped, 0)
    assert.equal((await far.sessionCounters(farSession)).echoIn, 0)
  })

  defineTest(
    'rejects a link-local peer without an interface, and a source address of the other IP family',
    async (fixture) => {
      const { near, addresses } = fixture
      const isIpv6 = addresses.near.includes(':')
      const socket = near.openSocket(
        { address: getWildcardAddress(addresses.near), port: BFD_CONTROL_PORT },
        { ttl: 255 },
      )
      const source = isIpv6 ? '192.0.2.1' : '2001:db8::1'
      assert.throws(() => near.openSession(socket, buildBfdPeer(addresses.far, source, 1)), hasErrorCode('noAddress'))
      if (isIpv6) {
        assert.throws(
          () => near.openSession(socket, buildBfdPeer('fe80::1', addresses.near, 1)),
          hasErrorCode('noAddress'),
        )
      }
    },
  )
}

export function hasErrorCode(code: string): (thrown: unknown) => boolean {
  return (thrown) => thrown instanceof OperationalError && thrown.kind.code === code
}
