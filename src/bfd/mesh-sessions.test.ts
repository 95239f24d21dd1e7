// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimBfdAuth } from '../../test/framework/fake/bfd-auth.ts'
import { SimBfdFastPath } from '../../test/framework/fake/bfd-fast-path.ts'
import { SimClock } from '../../test/framework/fake/clock.ts'
import { SimNetwork } from '../../test/framework/fake/network.ts'
import { SuspendableClock } from '../../test/framework/fake/suspendable-clock.ts'
import { createSeededRandom } from '../../test/framework/seeded-random.ts'
import { createLog } from '../lib/log.ts'
import type { DatagramSocket, SocketAddress, SocketFactory } from '../net/socket-interfaces.ts'
import { decodeControlPacket, encodeControlPacket } from './codec.ts'
import { BfdMeshSessions, deriveBfdAuthKeys, type MeshSessionsOptions } from './mesh-sessions.ts'

const PORT = 7947
const KEY = Uint8Array.of(1, 2, 3)
const A = '192.0.2.1'
const B = '192.0.2.2'

type Overrides = Partial<Pick<MeshSessionsOptions, 'key' | 'intervalMs' | 'multiplier' | 'random'>>

/** Simulated memberlist metadata: the instance ID of the latest process at each address. */
const instanceIds = new Map<string, string>()

/** Counter that gives every speaker instance a different random seed. */
let seeds = 0
/** The BFD mesh of one speaker on a simulated host. The speaker's name is its address. */
class SimSpeaker {
  readonly reports: string[] = []
  readonly lines: string[] = []
  readonly clock: SuspendableClock
  readonly fastPath: SimBfdFastPath
  readonly mesh: BfdMeshSessions
  /** Datagrams that the speaker has sent. They and its socket are exposed for replay attacks. */
  readonly sentDatagrams: Uint8Array[] = []
  readonly destinations: string[] = []
  socket: DatagramSocket | undefined

  constructor(env: SimEnv, address: string, overrides: Overrides = {}) {
    this.clock = new SuspendableClock(env.clock)
    const random = createSeededRandom(++seeds)
    const instanceId = `start ${seeds}`
    instanceIds.set(address, instanceId)
    this.fastPath = new SimBfdFastPath({
      clock: this.clock,
      network: this.#tapNetwork(env.network.addHost(address)),
      random,
    })
    this.mesh = new BfdMeshSessions({
      fastPath: this.fastPath,
      local: { address, port: PORT },
      instanceId,
      intervalMs: 100,
      multiplier: 4,
      key: KEY,
      random,
      log: createLog('all', (line) => this.lines.push(line)),
      onUp: (name) => this.reports.push(`up ${name}`),
      onLost: (name) => this.reports.push(`lost ${name}`),
      onPaused: (pausedMs) => this.reports.push(`paused ${pausedMs > 1500}`),
      ...overrides,
    })
  }

  setPeers(...addresses: readonly string[]): void {
    const meshPeers = addresses.map((address) => ({
      name: address,
      address,
      port: PORT,
      instanceId: instanceIds.get(address) ?? '',
    }))
    this.mesh.set(meshPeers)
  }

  isUp(name: string): boolean {
    return this.mesh.isUp(name)
  }

  #tapNetwork(network: SocketFactory): Pick<SocketFactory, 'bindDatagrams'> {
    const bindDatagrams: SocketFactory['bindDatagrams'] = async (binding) => {
      const socket = await network.bindDatagrams(binding)
      const send = (to: SocketAddress, bytes: Uint8Array) => {
        this.sentDatagrams.push(bytes)
        this.destinations.push(to.address)
        socket.send(to, bytes)
      }
      this.socket = { local: socket.local, send, close: () => socket.close() }
      return this.socket
    }
    return { bindDatagrams }
  }
}

type SimEnv = Readonly<{ clock: SimClock; network: SimNetwork }>
type Pair = SimEnv & Readonly<{ a: SimSpeaker; b: SimSpeaker }>

function createSimEnv(): SimEnv {
  const clock = new SimClock()
  return { clock, network: new SimNetwork(clock) }
}

/** Starts two speakers with a BFD mesh session between them. */
async function startPair(overridesA: Overrides = {}, overridesB: Overrides = {}): Promise<Pair> {
  const { clock, network } = createSimEnv()
  const a = new SimSpeaker({ clock, network }, A, overridesA)
  const b = new SimSpeaker({ clock, network }, B, overridesB)
  a.setPeers(B)
  b.setPeers(A)
  await clock.advance(500)
  return { clock, network, a, b }
}

/** Kills a speaker's process and its host simultaneously. */
function kill({ network }: SimEnv, speaker: SimSpeaker, address: string): void {
  network.kill(address)
  speaker.clock.kill()
}

/**
 * Decodes the BFD packet in a simulated datagram, which has a TTL byte before the packet and an authentication tag
 * after it.
 */
const decodeDatagram = (datagram: Uint8Array) => {
  const packet = decodeControlPacket(datagram.subarray(1))
  assert.ok(!('malformed' in packet))
  return packet
}

test('BFD mesh session comes Up as soon as both speakers configure each other, and negotiates intervals', async () => {
  const { clock, network } = createSimEnv()
  const a = new SimSpeaker({ clock, network }, A)
  const b = new SimSpeaker({ clock, network }, B)
  a.setPeers(B)
  await clock.advance(5000)
  assert.deepEqual([a.isUp(B), a.reports], [false, []])
  b.setPeers(A)
  await clock.advance(20)
  assert.deepEqual([a.isUp(B), b.isUp(A)], [true, true])
  assert.deepEqual([a.reports, b.reports], [[`up ${B}`], [`up ${A}`]])
  const state = { name: B, state: 'Up', diag: 'none', intervalMs: 100, detectMs: 400 }
  assert.deepEqual([...a.mesh.listStatuses()], [state])
})

test('in steady state, the native thread of the BFD mesh repeats one packet and reports nothing to JavaScript', async () => {
  const { clock, a, b } = await startPair()
  const [reported, sent] = [a.mesh.counters().reported, b.sentDatagrams.length]
  await clock.advance(10_000)
  assert.equal(a.mesh.counters().reported, reported)
  const packets = new Set(b.sentDatagrams.slice(sent).map((bytes) => JSON.stringify(decodeDatagram(bytes))))
  assert.equal(packets.size, 1)
  assert.ok(
    b.sentDatagrams.length - sent >= 100 && b.sentDatagrams.length - sent <= 134,
    `${b.sentDatagrams.length - sent} packets in 10 s`,
  )
  assert.equal(decodeDatagram(b.sentDatagrams.at(-1) ?? new Uint8Array()).poll, false)
})

test('BFD mesh reports a crashed speaker as lost once, within the detection time', async () => {
  const { clock, network, a, b } = await startPair()
  kill({ clock, network }, b, B)
  const sinceMs = clock.monotonicMs()
  assert.ok(await clock.runUntil(() => !a.isUp(B), 1000))
  const tookMs = clock.monotonicMs() - sinceMs
  assert.ok(tookMs > 290 && tookMs <= 401, `${tookMs} ms`)
  await clock.advance(30_000)
  assert.deepEqual(a.reports, [`up ${B}`, `lost ${B}`])
})

test('BFD mesh does not report a speaker as lost if its session never came Up', async () => {
  const { clock, network } = createSimEnv()
  const a = new SimSpeaker({ clock, network }, A)
  const b = new SimSpeaker({ clock, network }, B)
  network.setLoss(A, B, 1)
  a.setPeers(B)
  b.setPeers(A)
  await clock.advance(5000)
  kill({ clock, network }, b, B)
  await clock.advance(20_000)
  assert.deepEqual(a.reports, [])
})

test('BFD mesh ignores a restarted speaker until its instance ID is known, then reconnects without reporting a loss', async () => {
  const { clock, network, a, b } = await startPair()
  kill({ clock, network }, b, B)
  const restarted = new SimSpeaker({ clock, network }, B)
  restarted.setPeers(A)
  await clock.advance(100)
  assert.deepEqual([a.isUp(B), restarted.isUp(A)], [true, false])
  a.setPeers(B)
  assert.equal(a.isUp(B), false)
  await clock.advance(20)
  assert.deepEqual([a.isUp(B), restarted.isUp(A)], [true, true])
  await clock.advance(5000)
  assert.deepEqual([a.reports, restarted.reports], [[`up ${B}`, `up ${B}`], [`up ${A}`]])
})

test('BFD mesh does not report a speaker as lost if it shuts down or removes the session', async () => {
  for (const end of ['close', 'set'] as const) {
    const { clock, a, b } = await startPair()
    if (end === 'close') b.mesh.close()
    else b.setPeers()
    b.mesh.close()
    await clock.advance(5000)
    assert.deepEqual([a.isUp(B), a.reports], [false, [`up ${B}`]], end)
  }
})

test('BFD mesh sends AdminDown three times on close', async () => {
  const { b } = await startPair()
  const before = b.sentDatagrams.length
  b.mesh.close()
  const finalStates = b.sentDatagrams.slice(before).map((datagram) => decodeDatagram(datagram).state)
  assert.deepEqual(finalStates, ['AdminDown', 'AdminDown', 'AdminDown'])
})

test('BFD mesh reports one-way packet loss only on the receiving side, and both sides recover afterwards', async () => {
  const { clock, network, a, b } = await startPair()
  network.setLoss(B, A, 1)
  await clock.advance(3000)
  assert.deepEqual([a.reports, b.reports], [[`up ${B}`, `lost ${B}`], [`up ${A}`]])
  assert.deepEqual([a.isUp(B), b.isUp(A)], [false, false])
  const sent = a.sentDatagrams.length + b.sentDatagrams.length
  await clock.advance(10_000)
  assert.ok(
    a.sentDatagrams.length + b.sentDatagrams.length - sent <= 2 * 14,
    'each side must send at most once per second while not Up',
  )
  network.setLoss(B, A, 0)
  await clock.advance(1100)
  assert.deepEqual([a.isUp(B), b.isUp(A)], [true, true])
})

test('BFD mesh detects a network partition on both sides and recovers when it heals', async () => {
  const { clock, network, a, b } = await startPair()
  network.partition([A], [B])
  await clock.advance(405)
  assert.deepEqual(
    [a.reports, b.reports],
    [
      [`up ${B}`, `lost ${B}`],
      [`up ${A}`, `lost ${A}`],
    ],
  )
  network.heal()
  await clock.advance(1100)
  assert.deepEqual([a.isUp(B), b.isUp(A)], [true, true])
})

test('BFD mesh negotiates the slower interval and derives the detection time from the remote multiplier', async () => {
  const { clock, network, a, b } = await startPair({}, { intervalMs: 300, multiplier: 2 })
  assert.deepEqual(
    [...a.mesh.listStatuses(), ...b.mesh.listStatuses()].map(({ intervalMs, detectMs }) => [intervalMs, detectMs]),
    [
      [300, 600],
      [300, 1200],
    ],
  )
  kill({ clock, network }, b, B)
  await clock.advance(300)
  assert.equal(a.isUp(B), true)
  await clock.advance(305)
  assert.deepEqual(a.reports, [`up ${B}`, `lost ${B}`])
})

test('BFD mesh sessions survive an event loop that is blocked for one second', async () => {
  const { clock, a, b } = await startPair()
  a.fastPath.setBusy(true)
  await clock.advance(1000)
  a.fastPath.setBusy(false)
  await clock.advance(5000)
  assert.deepEqual([a.reports, b.reports], [[`up ${B}`], [`up ${A}`]])
})

test('BFD mesh reports a suspended speaker as lost, but that speaker reports no loss when it resumes', async () => {
  const { clock, network, a, b } = await startPair()
  b.clock.stop()
  network.suspend(B)
  await clock.advance(2000)
  assert.deepEqual(a.reports, [`up ${B}`, `lost ${B}`])
  network.resume(B)
  b.clock.continue()
  await clock.advance(1100)
  assert.deepEqual(b.reports, [`up ${A}`, 'paused true', `up ${A}`])
  assert.deepEqual([a.isUp(B), b.isUp(A)], [true, true])
})

test('BFD mesh keeps sessions with unchanged peers and replaces a session whose endpoint changes', async () => {
  const { clock, a, b } = await startPair()

  b.setPeers(A, '192.0.2.3')
  b.setPeers(A, '192.0.2.3')
  await clock.advance(1)
  assert.deepEqual(
    b.destinations.filter((address) => address !== A),
    ['192.0.2.3'],
    'the new peer gets one packet',
  )
  assert.equal(b.isUp(A), true)

  a.mesh.set([{ name: B, address: B, port: PORT + 1, instanceId: instanceIds.get(B) ?? '' }])
  assert.equal(a.isUp(B), false)
  assert.deepEqual(a.reports, [`up ${B}`])
})

const KEY_MISMATCH_CASES: Readonly<{ name: string; overridesA: Overrides; overridesB: Overrides }>[] = [
  { name: 'a different gossip key', overridesA: {}, overridesB: { key: Uint8Array.of(9) } },
  { name: 'no gossip key while the local speaker has one', overridesA: {}, overridesB: { key: null } },
]
for (const { name, overridesA, overridesB } of KEY_MISMATCH_CASES) {
  test(`BFD mesh rejects packets from a speaker with ${name}`, async () => {
    const { clock, a, b } = await startPair(overridesA, overridesB)
    await clock.advance(5000)
    assert.deepEqual([a.isUp(B), b.isUp(A), a.reports, b.reports], [false, false, [], []])
    const { reported, authFailed } = a.mesh.counters()
    assert.ok(reported === 0 && authFailed > 0)
  })
}

test('BFD mesh session comes Up between two speakers without a gossip key', async () => {
  const { a, b } = await startPair({ key: null }, { key: null })
  assert.deepEqual([a.isUp(B), b.isUp(A)], [true, true])
})

/** Sends each datagram to speaker A 100 times per second from the given socket, for `forMs` milliseconds. */
async function flood(
  { clock }: SimEnv,
  socket: DatagramSocket,
  datagrams: readonly Uint8Array[],
  forMs: number,
): Promise<void> {
  for (let sinceMs = 0; sinceMs < forMs; sinceMs += 10) {
    for (const datagram of datagrams) socket.send({ address: A, port: PORT }, datagram)
    await clock.advance(10)
  }
}

/** Recorded packets that an attacker replays to A with B's source address. */
const REPLAYS: Readonly<{ name: string; pick: (startPair: Pair, earlier: Pair) => readonly Uint8Array[] }>[] = [
  { name: 'all packets from B to A', pick: ({ b }) => b.sentDatagrams },
  { name: 'the first packet from B', pick: ({ b }) => b.sentDatagrams.slice(0, 1) },
  { name: 'a steady-state packet from B', pick: ({ b }) => b.sentDatagrams.slice(-1) },
  { name: 'all packets from an earlier process of B, including its AdminDown', pick: (_, { b }) => b.sentDatagrams },
  { name: 'the packets that A itself sent', pick: ({ a }) => a.sentDatagrams },
  { name: 'the packets of an earlier process of A', pick: (_, { a }) => a.sentDatagrams },
]
for (const { name, pick } of REPLAYS) {
  test(`the native thread of the BFD mesh drops a flood of replayed packets without changing the session state: ${name}`, async () => {
    const earlier = await startPair()
    earlier.b.mesh.close()
    const all = await startPair()
    const datagrams = [...pick(all, earlier)]
    assert.ok(all.b.socket && datagrams.length > 0)
    const { reported } = all.a.mesh.counters()
    await flood(all, all.b.socket, datagrams, 3000)
    assert.deepEqual([all.a.reports, all.b.reports], [[`up ${B}`], [`up ${A}`]])
    assert.deepEqual([all.a.isUp(B), all.b.isUp(A), all.a.mesh.counters().reported], [true, true, reported])
  })
}

/** Kills speaker B and returns a new socket bound to its address. */
async function killAndBindAddress(env: SimEnv, b: SimSpeaker): Promise<DatagramSocket> {
  kill(env, b, B)
  const local = { address: B, port: PORT }
  return await env.network.addHost(B).bindDatagrams({ local, onReceived: () => {}, onError: () => {} })
}

test('BFD mesh detects a dead speaker although its packets are replayed', async () => {
  const all = await startPair()
  const sent = [...all.b.sentDatagrams]
  const attacker = await killAndBindAddress(all, all.b)
  await flood(all, attacker, sent, 410)
  assert.deepEqual(all.a.reports, [`up ${B}`, `lost ${B}`])
  await flood(all, attacker, sent, 5000)
  assert.deepEqual(all.a.reports, [`up ${B}`, `lost ${B}`])
})

test('BFD mesh does not bring a reopened session Up on replayed packets of the same remote process', async () => {
  const all = await startPair()
  const sent = [...all.b.sentDatagrams]
  all.a.setPeers()
  const attacker = await killAndBindAddress(all, all.b)
  all.a.setPeers(B)
  await flood(all, attacker, sent, 3000)
  assert.deepEqual([all.a.isUp(B), all.a.reports], [false, [`up ${B}`]])
})

test('BFD mesh rejects packets that were addressed to a different speaker', async () => {
  const C = '192.0.2.3'
  const all = await startPair()
  const c = new SimSpeaker(all, C)
  all.b.setPeers(A, C)
  c.setPeers(B)
  await all.clock.advance(500)
  assert.ok(all.b.isUp(C) && all.b.socket)
  const { reported } = all.a.mesh.counters()
  await flood(all, all.b.socket, [...all.b.sentDatagrams], 1000)
  assert.deepEqual([all.a.reports, all.a.mesh.counters().reported], [[`up ${B}`], reported])
})

test('BFD mesh rejects forged packets with a missing or wrong authentication tag', async () => {
  const { clock, a, b } = await startPair()
  const last = decodeDatagram(b.sentDatagrams.at(-1) ?? new Uint8Array())
  const forged = encodeControlPacket({ ...last, state: 'Down', diag: 'none' })
  const seal = new SimBfdAuth(deriveBfdAuthKeys(Uint8Array.of(9), instanceIds.get(B) ?? '', instanceIds.get(A) ?? ''))
  const before = a.mesh.counters().authFailed
  for (const bytes of [forged, seal.sign(forged, 2 ** 50), forged.subarray(0, 12)]) {
    b.socket?.send({ address: A, port: PORT }, Uint8Array.of(255, ...bytes))
  }
  await clock.advance(5000)
  assert.deepEqual([a.reports, a.isUp(B)], [[`up ${B}`], true])
  assert.equal(a.mesh.counters().authFailed - before, 3)
})

test('BFD mesh completes the poll sequence despite packet loss', async () => {
  for (const seed of [1, 2, 3, 4, 5]) {
    const clock = new SimClock()
    const network = new SimNetwork(clock, { seed })
    const a = new SimSpeaker({ clock, network }, A)
    const b = new SimSpeaker({ clock, network }, B)
    network.setLoss('*', '*', 0.4)
    a.setPeers(B)
    b.setPeers(A)
    await clock.advance(10_000)
    network.setLoss('*', '*', 0)
    await clock.advance(3000)
    assert.deepEqual([a.isUp(B), b.isUp(A)], [true, true])
    for (const { sentDatagrams: sent } of [a, b]) {
      assert.equal(decodeDatagram(sent.at(-1) ?? new Uint8Array()).poll, false)
    }
  }
})

test('BFD mesh does not mistake a UDP echo server for a speaker', async () => {
  const { clock, network } = createSimEnv()
  const a = new SimSpeaker({ clock, network }, A)
  const echo: DatagramSocket = await network.addHost(B).bindDatagrams({
    local: { address: B, port: PORT },
    onReceived: (bytes, from) => echo.send(from, bytes),
    onError: () => {},
  })
  a.setPeers(B)
  await clock.advance(5000)
  assert.deepEqual([a.isUp(B), a.reports], [false, []])
  assert.ok(a.mesh.counters().authFailed >= 4)
})

test('BFD mesh allocates unique non-zero discriminators even if the random source is constant', async () => {
  const { clock, network } = createSimEnv()
  for (const randomValue of [0, 1 - 2 ** -53]) {
    const address = randomValue === 0 ? A : B
    const speaker = new SimSpeaker({ clock, network }, address, { random: () => randomValue, key: null })
    speaker.setPeers('192.0.2.7', '192.0.2.8', '192.0.2.9')
    await clock.advance(1)
    const ids = speaker.sentDatagrams.map((datagram) => decodeDatagram(datagram).myId)
    assert.equal(new Set(ids).size, 3)
    assert.ok(!ids.includes(0))
    speaker.mesh.close()
  }
})

test('BFD mesh skips a peer of the other IP family and logs that once', async () => {
  const { clock, network } = createSimEnv()
  const a = new SimSpeaker({ clock, network }, A)
  for (let times = 0; times < 3; times++) a.setPeers('2001:db8::2', B)
  assert.equal(a.isUp('2001:db8::2'), false)
  assert.equal(a.lines.filter((line) => line.includes('speakerBfdUnavailable')).length, 1)
  assert.deepEqual(
    [...a.mesh.listStatuses()].map(({ name }) => name),
    [B],
  )
})

test('BFD mesh sends nothing after close, but its state and counters remain readable', async () => {
  const { clock, a } = await startPair()
  a.mesh.close()
  a.mesh.close()
  a.setPeers(B)
  const sent = a.sentDatagrams.length
  await clock.advance(5000)
  assert.equal(a.sentDatagrams.length, sent)
  assert.deepEqual([a.isUp(B), [...a.mesh.listStatuses()]], [false, []])
  assert.ok(a.mesh.counters().sent > 0)
})
