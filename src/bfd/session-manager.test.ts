// SPDX-License-Identifier: Apache-2.0
/**
 * Tests BfdSessionManager against a fake fast path: the calls that it makes, and how it handles fast path events and
 * errors.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../test/framework/fake/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import { createLog } from '../lib/log.ts'
import type { BfdSessionCounters } from '../net/bfd-counters.ts'
import type {
  BfdEchoConfig,
  BfdFastPath,
  BfdFastPathListener,
  BfdFastPathPeer,
  BfdFastPathSession,
  FastPathId,
} from '../net/bfd-fast-path.ts'
import type { SocketAddress } from '../net/socket-interfaces.ts'
import { type BfdControlPacket, encodeControlPacket } from './codec.ts'
import { type BfdSessionConfig, BfdSessionManager } from './session-manager.ts'

type FakeSession = {
  socket: FastPathId
  peer: BfdFastPathPeer
  state: BfdFastPathSession | null
  echo: BfdEchoConfig | null
  closed: boolean
}

class FakeBfdFastPath implements BfdFastPath {
  listener: BfdFastPathListener | undefined
  /** Descriptions of the open sockets, for example `0.0.0.0 3784 ttl 255`. */
  readonly sockets = new Map<FastPathId, string>()
  readonly sessions = new Map<FastPathId, FakeSession>()
  /** Error messages to throw when opening a socket, opening a session or enabling echo. */
  failures: Partial<Record<'socket' | 'session' | 'echo', string>> = {}
  echoIn = 0
  readonly cutOff = new Set<FastPathId>()
  closed = false
  #lastId = 0

  listen(listener: BfdFastPathListener): void {
    this.listener = listener
  }
  openSocket({ address, port }: SocketAddress, { ttl, device }: { ttl: number; device?: string }): FastPathId {
    this.#throwIfFailing('socket')
    this.sockets.set(++this.#lastId, `${address} ${port} ttl ${ttl}${device === undefined ? '' : ` in ${device}`}`)
    return this.#lastId
  }
  closeSocket(socket: FastPathId): void {
    this.sockets.delete(socket)
  }
  openSession(socket: FastPathId, peer: BfdFastPathPeer): FastPathId {
    this.#throwIfFailing('session')
    this.sessions.set(++this.#lastId, { socket, peer, state: null, echo: null, closed: false })
    return this.#lastId
  }
  setSession(session: FastPathId, state: BfdFastPathSession): void {
    this.getSession(session).state = state
  }
  send(): void {}
  heartbeat(): void {}
  setEcho(session: FastPathId, echo: BfdEchoConfig | null): void {
    if (echo) this.#throwIfFailing('echo')
    this.getSession(session).echo = echo
  }
  sessionCounters(): BfdSessionCounters {
    return { controlIn: 1, controlOut: 2, echoIn: this.echoIn, echoOut: 4, looped: 5 }
  }
  readSilenceMs(): number {
    return 0
  }
  isDeviceDeleted(session: FastPathId): boolean {
    return this.cutOff.has(session)
  }
  closeSession(session: FastPathId): void {
    this.getSession(session).closed = true
  }
  counters(): ReturnType<BfdFastPath['counters']> {
    return {
      sent: 0,
      sendErrors: 0,
      accepted: 0,
      reported: 0,
      authFailed: 0,
      dropped: { ttl: 7, flood: 0, oversized: 0, interface: 0 },
    }
  }
  close(): void {
    this.closed = true
  }

  getSession(session: FastPathId): FakeSession {
    const opened = this.sessions.get(session)
    assert.ok(opened)
    return opened
  }
  get open(): FakeSession[] {
    return [...this.sessions.values()].filter(({ closed }) => !closed)
  }
  #throwIfFailing(operation: 'socket' | 'session' | 'echo'): void {
    const reason = this.failures[operation]
    if (reason !== undefined) throw new OperationalError({ code: 'addressInUse' }, reason)
  }
}

class Fixture {
  readonly clock = new SimClock()
  readonly fastPath = new FakeBfdFastPath()
  readonly reports: string[] = []
  readonly lines: string[] = []
  readonly sessions: BfdSessionManager

  constructor(...configs: readonly BfdSessionConfig[]) {
    let randomValue = 0
    this.sessions = new BfdSessionManager({
      fastPath: this.fastPath,
      clock: this.clock,
      random: () => (randomValue = (randomValue + 0.1) % 1),
      log: createLog('all', (line) => this.lines.push(line)),
      onUp: (names) => this.reports.push(`up ${names.join(' ')}`),
      onDown: (names, reason, { diag }) => this.reports.push(`${diag} ${names.join(' ')}: ${reason}`),
    })
    this.sessions.configure(configs)
  }

  /**
   * Delivers a packet from the peer of a session, by default the first. Its state is Up unless `fields` overrides it.
   */
  receive(fields: Partial<BfdControlPacket> = {}, session = [...this.fastPath.sessions.keys()].at(0) ?? 0): void {
    const { peer, socket } = this.fastPath.getSession(session)
    const bytes = encodeControlPacket({ ...PACKET, yourId: peer.discriminator, ...fields })
    this.fastPath.listener?.onPacket({ socket, session, from: peer.to, ttl: 255, bytes })
  }

  bringUp(fields: Partial<BfdControlPacket> = {}): void {
    this.receive({ ...fields, state: 'Init' })
    this.receive({ ...fields, final: true })
  }

  findLogLines(event: string): string[] {
    return this.lines.filter((line) => line.includes(`"${event}"`))
  }
}

const PACKET: BfdControlPacket = {
  state: 'Up',
  diag: 'none',
  poll: false,
  final: false,
  controlPlaneIndependent: false,
  demand: false,
  detectMult: 3,
  myId: 77,
  yourId: 0,
  desiredMinTxUs: 100_000,
  requiredMinRxUs: 100_000,
  requiredMinEchoRxUs: 0,
}
const timers = { transmitMs: 100, receiveMs: 100, detectMult: 3, echoMs: null, passive: false, minTtl: 250 }
const makeConfig = (fields: Partial<BfdSessionConfig> = {}): BfdSessionConfig => ({
  name: 'p',
  address: '192.0.2.2',
  local: '192.0.2.1',
  link: 'eth0',
  device: null,
  profile: 'fast',
  timers,
  ...fields,
})
const makeEchoConfig = (fields: Partial<BfdSessionConfig> = {}) =>
  makeConfig({ timers: { ...timers, echoMs: 50 }, ...fields })
const makeMultihopConfig = (minTtl: number) => makeConfig({ link: null, timers: { ...timers, minTtl } })
const ECHO_ACCEPTED = { requiredMinEchoRxUs: 20_000 }

const makePeer = (address: string, port: number, fields: Partial<BfdFastPathPeer>) => ({
  to: { address, port },
  remotePort: null,
  discriminator: 429_496_730,
  ...fields,
})
/** Each case has a session config and the socket and session options expected for it. */
const ENDPOINT_CASES: readonly Readonly<{ name: string; config: BfdSessionConfig; socket: string; peer: object }>[] = [
  {
    name: 'single-hop',
    config: makeConfig(),
    socket: '0.0.0.0 3784 ttl 255',
    peer: makePeer('192.0.2.2', 3784, { minTtl: 255, source: { address: '192.0.2.1' }, device: 'eth0' }),
  },
  {
    name: 'multihop',
    config: makeConfig({ link: null }),
    socket: '0.0.0.0 4784 ttl 255',
    peer: makePeer('192.0.2.2', 4784, { minTtl: 250, source: { address: '192.0.2.1' } }),
  },
  {
    name: 'IPv6 link-local',
    config: makeConfig({ address: 'fe80::2', local: 'fe80::1' }),
    socket: ':: 3784 ttl 255',
    peer: makePeer('fe80::2', 3784, { minTtl: 255, source: { address: 'fe80::1' }, device: 'eth0' }),
  },
  {
    name: 'single-hop in a VRF',
    config: makeConfig({ device: 'red' }),
    socket: '0.0.0.0 3784 ttl 255 in red',
    peer: makePeer('192.0.2.2', 3784, { minTtl: 255, source: { address: '192.0.2.1' }, device: 'eth0' }),
  },
  {
    name: 'multihop in a VRF',
    config: makeConfig({ link: null, device: 'red' }),
    socket: '0.0.0.0 4784 ttl 255 in red',
    peer: makePeer('192.0.2.2', 4784, { minTtl: 250, source: { address: '192.0.2.1' }, device: 'red' }),
  },
]
for (const { name, config, socket, peer } of ENDPOINT_CASES) {
  test(`BfdSessionManager opens the socket and session that match the BFD configuration: ${name}`, () => {
    const { fastPath } = new Fixture(config)
    assert.deepEqual([...fastPath.sockets.values()], [socket])
    assert.deepEqual(
      fastPath.open.map((opened) => opened.peer),
      [peer],
    )
  })
}

test('BfdSessionManager shares sockets, opens them on demand and closes them after the AdminDown period', async () => {
  const { clock, fastPath, sessions } = new Fixture()
  assert.equal(fastPath.sockets.size, 0)
  sessions.configure([
    makeConfig(),
    makeConfig({ name: 'q', address: '192.0.2.3' }),
    makeConfig({ name: 'r', link: null }),
  ])
  assert.deepEqual([...fastPath.sockets.values()], ['0.0.0.0 3784 ttl 255', '0.0.0.0 4784 ttl 255'])
  sessions.configure([makeConfig()])
  assert.equal(fastPath.sockets.size, 2)
  await clock.advance(2500)
  assert.deepEqual([...fastPath.sockets.values()], ['0.0.0.0 3784 ttl 255'])
  assert.equal(fastPath.open.length, 1)
})

for (const operation of ['socket', 'session'] as const) {
  test(`BfdSessionManager logs once and keeps retrying when a ${operation} cannot be opened`, async () => {
    const { clock, fastPath, sessions, lines } = new Fixture()
    fastPath.failures[operation] = 'the port is taken'
    sessions.configure([makeConfig()])
    await clock.advance(29_000)
    assert.deepEqual([lines.length, fastPath.open.length, sessions.isUp('p')], [1, 0, false])
    assert.match(
      lines[0] ?? '',
      /cannot open the BFD session with 192\.0\.2\.2 via eth0: the port is taken; .* every 5 s/,
    )
    const [view] = [...sessions.listStatuses()]
    assert.deepEqual([view?.state, view?.error, view?.counters.controlIn], ['Down', 'the port is taken', 0])
    fastPath.failures = {}
    await clock.advance(1000)
    assert.deepEqual([fastPath.open.length, [...sessions.listStatuses()][0]?.error], [1, null])
    assert.equal(lines.length, 2)
  })
}

test('BfdSessionManager stops retrying a failed session after it is removed from the configuration', async () => {
  const { clock, fastPath, sessions, lines } = new Fixture()
  fastPath.failures = { socket: 'the port is taken' }
  sessions.configure([makeConfig()])
  sessions.configure([])
  fastPath.failures = {}
  await clock.advance(60_000)
  assert.deepEqual([lines.length, fastPath.sockets.size], [1, 0])
})

test('BfdSessionManager reopens a session on a new socket once it is down after losing its interface', async () => {
  const inVrf = makeConfig({ device: 'red' })
  const fixture = new Fixture(inVrf)
  fixture.bringUp()
  const [socket, session] = [...fixture.fastPath.sockets.keys(), ...fixture.fastPath.sessions.keys()]

  // The session loses its interface.
  fixture.fastPath.cutOff.add(session ?? 0)
  fixture.sessions.configure([inVrf])
  assert.equal(fixture.fastPath.open.length, 1)
  assert.equal(
    fixture.fastPath.getSession(session ?? 0).closed,
    false,
    'a session that is Up must be left to detect the loss by timeout',
  )

  fixture.fastPath.listener?.onDetectionTimeout(session ?? 0)
  await fixture.clock.advance(5000)
  assert.equal(fixture.fastPath.getSession(session ?? 0).closed, true)
  assert.equal(fixture.fastPath.open.length, 1)
  assert.notDeepEqual([...fixture.fastPath.sockets.keys()], [socket])
  assert.equal(fixture.findLogLines('bfdReopened').length, 1)

  // The new session comes up and is not reopened again.
  const [, again] = [...fixture.fastPath.sessions.keys()]
  fixture.receive({ state: 'Init' }, again)
  assert.equal(fixture.sessions.isUp('p'), true)

  await fixture.clock.advance(60_000)
  assert.equal(fixture.fastPath.sessions.size, 2)
})

test('BFD echo starts when both sides enable it, uses the slower interval and stops with the session', () => {
  const { fastPath, sessions, reports, receive, bringUp } = bindMethods(new Fixture(makeEchoConfig()))
  const [only] = fastPath.open
  assert.equal(only?.echo, null)
  bringUp(ECHO_ACCEPTED)
  assert.deepEqual(only?.echo, { intervalUs: 50_000, detectUs: 150_000 })
  assert.deepEqual([...sessions.listStatuses()][0]?.echo, { intervalMs: 50, detectMs: 150 })
  receive({ requiredMinEchoRxUs: 70_000 })
  assert.deepEqual(only?.echo, { intervalUs: 70_000, detectUs: 210_000 })
  receive()
  assert.equal(only?.echo, null)
  receive(ECHO_ACCEPTED)
  receive({ ...ECHO_ACCEPTED, state: 'Down', diag: 'pathDown' })
  assert.equal(only?.echo, null)
  assert.deepEqual(reports, ['up p', 'neighborDown p: BFD: the peer signaled Down (Path Down)'])
})

test('BFD echo is neither sent nor advertised in multihop sessions', () => {
  const { fastPath, bringUp } = bindMethods(new Fixture(makeEchoConfig({ link: null })))
  bringUp(ECHO_ACCEPTED)
  assert.equal(fastPath.open[0]?.echo, null)
  assert.deepEqual(Buffer.from(fastPath.open[0]?.state?.packet.subarray(20, 24) ?? []), Buffer.alloc(4))
})

test('BFD session goes down when echo packets stop returning', () => {
  const { fastPath, reports, bringUp } = bindMethods(new Fixture(makeEchoConfig()))
  bringUp(ECHO_ACCEPTED)
  fastPath.echoIn = 1
  const [id = 0] = [...fastPath.sessions.keys()]
  fastPath.listener?.onEchoTimeout?.(id)
  assert.deepEqual(reports, ['up p', 'echoFailed p: BFD: no echo packet returned for 150 ms (Echo Function Failed)'])
  assert.equal(fastPath.open[0]?.echo, null)
})

test('BFD session stays Up and restores the control packet detection time if no echo packet ever returns', () => {
  const { fastPath, sessions, reports, bringUp, receive, findLogLines } = bindMethods(new Fixture(makeEchoConfig()))
  bringUp(ECHO_ACCEPTED)
  assert.equal([...sessions.listStatuses()][0]?.detectMs, 3000)
  fastPath.listener?.onEchoTimeout?.([...fastPath.sessions.keys()][0] ?? 0)
  receive({ ...ECHO_ACCEPTED, final: true })
  assert.deepEqual([reports, fastPath.open[0]?.echo, [...sessions.listStatuses()][0]?.detectMs], [['up p'], null, 300])
  assert.equal(findLogLines('bfdNoEcho').length, 1)
})

test('a BFD session falls back to control packets if the native BFD thread cannot send echo packets', () => {
  const { fastPath, sessions, reports, bringUp, receive, findLogLines } = bindMethods(new Fixture(makeEchoConfig()))
  fastPath.failures = { echo: 'CAP_NET_RAW is missing' }
  bringUp(ECHO_ACCEPTED)
  receive({ ...ECHO_ACCEPTED, final: true })
  assert.deepEqual([reports, [...sessions.listStatuses()][0]?.detectMs], [['up p'], 300])
  assert.equal(findLogLines('bfdNoEcho').length, 1)
  assert.match(findLogLines('bfdNoEcho')[0] ?? '', /BFD echo with .* is disabled: CAP_NET_RAW is missing/)
})

test('BfdSessionManager demultiplexes packets without Your Discriminator between two sessions to one peer', () => {
  const fixture = new Fixture(makeConfig(), makeConfig({ name: 'q', local: '192.0.2.9' }))
  const [first = 0, second = 0] = [...fixture.fastPath.sessions.keys()]
  const listStates = () =>
    [...fixture.sessions.listStatuses()].map(({ state, remoteDiscriminator }) => [state, remoteDiscriminator])
  const receiveInitialDown = (myId: number) => fixture.receive({ state: 'Down', yourId: 0, myId }, first)

  receiveInitialDown(77)
  receiveInitialDown(88)
  receiveInitialDown(77)
  assert.deepEqual(listStates(), [
    ['Init', 77],
    ['Init', 88],
  ])

  // Once both sessions are Up, such packets are dropped.
  fixture.receive({ state: 'Init', myId: 77 }, first)
  fixture.receive({ state: 'Init', myId: 88 }, second)
  for (const myId of [88, 99]) receiveInitialDown(myId)
  assert.deepEqual(listStates(), [
    ['Up', 77],
    ['Up', 88],
  ])
  assert.equal(fixture.sessions.getDropCounts()['authFailed'], 2)
})

test('BfdSessionManager keeps the session and its old minimum TTL if changing the TTL fails', () => {
  const { fastPath, sessions, bringUp, findLogLines } = bindMethods(new Fixture(makeMultihopConfig(254)))
  bringUp()
  fastPath.failures = { session: 'no memory' }
  for (let i = 0; i < 3; i++) sessions.configure([makeMultihopConfig(253)])
  assert.deepEqual([sessions.isUp('p'), fastPath.open.map(({ peer }) => peer.minTtl)], [true, [254]])
  assert.equal(findLogLines('bfdNotChanged').length, 1)
  fastPath.failures = {}
  sessions.configure([makeMultihopConfig(253)])
  assert.deepEqual([sessions.isUp('p'), fastPath.open.map(({ peer }) => peer.minTtl)], [true, [253]])
  assert.notEqual(fastPath.open[0]?.state, null)
})

test('BfdSessionManager ignores events from the native BFD thread for removed and unknown sessions', () => {
  const { fastPath, sessions, reports, bringUp, receive } = bindMethods(new Fixture(makeConfig()))
  bringUp()
  const [id = 0] = [...fastPath.sessions.keys()]
  sessions.configure([])

  receive({ state: 'Down' })
  fastPath.listener?.onDetectionTimeout(id)
  fastPath.listener?.onEchoTimeout?.(id)
  fastPath.listener?.onDetectionTimeout(999)
  assert.deepEqual(
    [reports, sessions.getDropCounts()['unknownSession'], sessions.getDropCounts()['ttl']],
    [['up p'], 0, 7],
  )

  // A packet arrives for an unknown session.
  const from = { address: '192.0.2.3', port: 50_000 }
  fastPath.listener?.onPacket({
    socket: 1,
    session: null,
    from,
    ttl: 255,
    bytes: encodeControlPacket({ ...PACKET, yourId: 5 }),
  })
  assert.equal(sessions.getDropCounts()['unknownSession'], 1)
})

test('BfdSessionManager logs the first process stall and aggregates the stalls of the next minute into one line', async () => {
  const { clock, fastPath, reports, findLogLines } = bindMethods(new Fixture(makeConfig()))
  for (let i = 0; i < 100; i++) fastPath.listener?.onPaused(60)
  await clock.advance(60_000)
  fastPath.listener?.onPaused(60)
  assert.deepEqual(
    [reports, findLogLines('bfdStalled').map((line) => /for \d+ ms/.exec(line)?.[0])],
    [[], ['for 60 ms', 'for 6000 ms']],
  )
})

/** Discriminators must be unique and non-zero. */
test('BfdSessionManager allocates unique discriminators even if the random source repeats', () => {
  const fixture = new Fixture(
    ...Array.from({ length: 50 }, (_, at) => makeConfig({ name: `p${at}`, address: `192.0.2.${at + 2}` })),
  )
  const ids = [...fixture.sessions.listStatuses()].map(({ localDiscriminator }) => localDiscriminator)
  assert.equal(new Set(ids).size, 50)
  assert.ok(ids.every((id) => id > 0 && id <= 0xffff_ffff))
})

/** Binds the fixture's methods so that tests can destructure them. */
function bindMethods(fixture: Fixture) {
  const { clock, fastPath, sessions, reports, lines } = fixture
  const receive = fixture.receive.bind(fixture)
  const bringUp = fixture.bringUp.bind(fixture)
  const findLogLines = fixture.findLogLines.bind(fixture)
  return { clock, fastPath, sessions, reports, lines, receive, bringUp, findLogLines }
}

test('BfdSessionManager reports a peer that sends single-hop BFD to a multihop session', async () => {
  const { clock, fastPath, sessions } = new Fixture(makeConfig({ link: null }))
  await clock.advance(10_000)
  const [socket] = fastPath.sockets.entries().find(([, text]) => text.includes(' 3784 ')) ?? assert.fail()

  const from = { address: '192.0.2.2', port: 49_152 }
  fastPath.listener?.onPacket({
    socket,
    session: null,
    from,
    ttl: 255,
    bytes: encodeControlPacket({ ...PACKET, state: 'Down' }),
  })

  assert.equal(
    [...sessions.listStatuses()][0]?.portMismatch,
    'the peer sends single-hop BFD to port 3784, but this node expects multihop BFD on port 4784; configure multihop BFD on the router, or remove spec.ebgpMultiHop and give this node a route to the peer without a gateway',
  )
})
