// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimBfdReflex } from '../../test/sim/bfd-reflex.ts'
import { SimSeal } from '../../test/sim/bfd-seal.ts'
import { SimClock } from '../../test/sim/clock.ts'
import { PausingClock } from '../../test/sim/clock-pausing.ts'
import { SimNetwork } from '../../test/sim/network.ts'
import { createLog } from '../lib/log.ts'
import type { Datagrams, Network, SocketAddress } from '../lib/sockets.ts'
import { decode, encode } from './codec.ts'
import { sealOf, Watches, type WatchesOptions } from './watches.ts'

const PORT = 7947
const KEY = Uint8Array.of(1, 2, 3)
const A = '192.0.2.1'
const B = '192.0.2.2'

type Overrides = Partial<Pick<WatchesOptions, 'key' | 'intervalMs' | 'multiplier' | 'random'>>

/** Simulated memberlist metadata: the instance ID of the latest process at each address. */
const starts = new Map<string, string>()

/** Counter that gives every speaker instance a different random seed. */
let seeds = 0
function randomFrom(seed: number): () => number {
  let state = seed
  return () => {
    state = (Math.imul(state, 1_103_515_245) + 12_345) >>> 0
    return state / 2 ** 32
  }
}

/** The BFD mesh of one speaker on a simulated host. The speaker's name is its address. */
class Speaker {
  readonly reports: string[] = []
  readonly lines: string[] = []
  readonly clock: PausingClock
  readonly reflex: SimBfdReflex
  readonly watches: Watches
  /** Datagrams that the speaker has sent. They and its socket are exposed for replay attacks. */
  readonly said: Uint8Array[] = []
  socket: Datagrams | undefined

  constructor(world: World, address: string, overrides: Overrides = {}) {
    this.clock = new PausingClock(world.clock)
    const random = randomFrom(++seeds)
    const start = `start ${seeds}`
    starts.set(address, start)
    this.reflex = new SimBfdReflex({ clock: this.clock, network: this.#tapped(world.network.host(address)), random })
    this.watches = new Watches({
      reflex: this.reflex,
      local: { address, port: PORT },
      start,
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

  watch(...addresses: readonly string[]): void {
    const watched = addresses.map((address) => ({
      name: address,
      address,
      port: PORT,
      start: starts.get(address) ?? '',
    }))
    this.watches.set(watched)
  }

  isUp(name: string): boolean {
    return this.watches.isUp(name)
  }

  #tapped(network: Network): Pick<Network, 'bindDatagrams'> {
    const bindDatagrams: Network['bindDatagrams'] = async (binding) => {
      const socket = await network.bindDatagrams(binding)
      const send = (to: SocketAddress, bytes: Uint8Array) => {
        this.said.push(bytes)
        socket.send(to, bytes)
      }
      this.socket = { local: socket.local, send, close: () => socket.close() }
      return this.socket
    }
    return { bindDatagrams }
  }
}

type World = Readonly<{ clock: SimClock; network: SimNetwork }>
type Pair = World & Readonly<{ a: Speaker; b: Speaker }>

function newWorld(): World {
  const clock = new SimClock()
  return { clock, network: new SimNetwork(clock) }
}

/** Starts two speakers with a BFD mesh session between them. */
async function pair(ofA: Overrides = {}, ofB: Overrides = {}): Promise<Pair> {
  const { clock, network } = newWorld()
  const a = new Speaker({ clock, network }, A, ofA)
  const b = new Speaker({ clock, network }, B, ofB)
  a.watch(B)
  b.watch(A)
  await clock.advance(500)
  return { clock, network, a, b }
}

/** Kills a speaker's process and its host simultaneously. */
function kill({ network }: World, speaker: Speaker, address: string): void {
  network.kill(address)
  speaker.clock.kill()
}

/**
 * Decodes the BFD packet in a simulated datagram, which has a TTL byte before the packet and an authentication tag
 * after it.
 */
const packetIn = (datagram: Uint8Array) => {
  const packet = decode(datagram.subarray(1))
  assert.ok(!('malformed' in packet))
  return packet
}

test('BFD mesh session comes Up as soon as both speakers configure each other, and negotiates intervals', async () => {
  const { clock, network } = newWorld()
  const a = new Speaker({ clock, network }, A)
  const b = new Speaker({ clock, network }, B)
  a.watch(B)
  await clock.advance(5000)
  assert.deepEqual([a.isUp(B), a.reports], [false, []])
  b.watch(A)
  await clock.advance(20)
  assert.deepEqual([a.isUp(B), b.isUp(A)], [true, true])
  assert.deepEqual([a.reports, b.reports], [[`up ${B}`], [`up ${A}`]])
  const state = { name: B, state: 'Up', diag: 'none', intervalMs: 100, detectMs: 400 }
  assert.deepEqual([...a.watches.states()], [state])
})

test('BFD mesh reports nothing to JavaScript and repeats one packet in steady state', async () => {
  const { clock, a, b } = await pair()
  const [told, said] = [a.watches.counters().told, b.said.length]
  await clock.advance(10_000)
  assert.equal(a.watches.counters().told, told)
  const packets = new Set(b.said.slice(said).map((bytes) => JSON.stringify(packetIn(bytes))))
  assert.equal(packets.size, 1)
  assert.ok(b.said.length - said >= 100 && b.said.length - said <= 134, `${b.said.length - said} packets in 10 s`)
  assert.equal(packetIn(b.said.at(-1) ?? new Uint8Array()).poll, false)
})

test('BFD mesh reports a crashed speaker as lost once, within the detection time', async () => {
  const { clock, network, a, b } = await pair()
  kill({ clock, network }, b, B)
  const sinceMs = clock.monotonicMs()
  assert.ok(await clock.runUntil(() => !a.isUp(B), 1000))
  const tookMs = clock.monotonicMs() - sinceMs
  assert.ok(tookMs > 290 && tookMs <= 401, `${tookMs} ms`)
  await clock.advance(30_000)
  assert.deepEqual(a.reports, [`up ${B}`, `lost ${B}`])
})

test('BFD mesh does not report a speaker as lost if its session never came Up', async () => {
  const { clock, network } = newWorld()
  const a = new Speaker({ clock, network }, A)
  const b = new Speaker({ clock, network }, B)
  network.setLoss(A, B, 1)
  a.watch(B)
  b.watch(A)
  await clock.advance(5000)
  kill({ clock, network }, b, B)
  await clock.advance(20_000)
  assert.deepEqual(a.reports, [])
})

test('BFD mesh ignores a restarted speaker until its instance ID is known, then reconnects without reporting a loss', async () => {
  const { clock, network, a, b } = await pair()
  kill({ clock, network }, b, B)
  const again = new Speaker({ clock, network }, B)
  again.watch(A)
  await clock.advance(100)
  assert.deepEqual([a.isUp(B), again.isUp(A)], [true, false])
  a.watch(B)
  assert.equal(a.isUp(B), false)
  await clock.advance(20)
  assert.deepEqual([a.isUp(B), again.isUp(A)], [true, true])
  await clock.advance(5000)
  assert.deepEqual([a.reports, again.reports], [[`up ${B}`, `up ${B}`], [`up ${A}`]])
})

test('BFD mesh does not report a speaker as lost if it shuts down or removes the session', async () => {
  for (const end of ['close', 'set'] as const) {
    const { clock, a, b } = await pair()
    if (end === 'close') b.watches.close()
    else b.watch()
    b.watches.close()
    await clock.advance(5000)
    assert.deepEqual([a.isUp(B), a.reports], [false, [`up ${B}`]], end)
  }
})

test('BFD mesh sends AdminDown three times on close', async () => {
  const { b } = await pair()
  const before = b.said.length
  b.watches.close()
  const farewells = b.said.slice(before).map((datagram) => packetIn(datagram).state)
  assert.deepEqual(farewells, ['AdminDown', 'AdminDown', 'AdminDown'])
})

test('BFD mesh reports one-way packet loss only on the receiving side, and both sides recover afterwards', async () => {
  const { clock, network, a, b } = await pair()
  network.setLoss(B, A, 1)
  await clock.advance(3000)
  assert.deepEqual([a.reports, b.reports], [[`up ${B}`, `lost ${B}`], [`up ${A}`]])
  assert.deepEqual([a.isUp(B), b.isUp(A)], [false, false])
  const said = a.said.length + b.said.length
  await clock.advance(10_000)
  assert.ok(a.said.length + b.said.length - said <= 2 * 14, 'each side must send at most once per second while not Up')
  network.setLoss(B, A, 0)
  await clock.advance(1100)
  assert.deepEqual([a.isUp(B), b.isUp(A)], [true, true])
})

test('BFD mesh detects a network partition on both sides and recovers when it heals', async () => {
  const { clock, network, a, b } = await pair()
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
  const { clock, network, a, b } = await pair({}, { intervalMs: 300, multiplier: 2 })
  assert.deepEqual(
    [...a.watches.states(), ...b.watches.states()].map(({ intervalMs, detectMs }) => [intervalMs, detectMs]),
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
  const { clock, a, b } = await pair()
  a.reflex.setBusy(true)
  await clock.advance(1000)
  a.reflex.setBusy(false)
  await clock.advance(5000)
  assert.deepEqual([a.reports, b.reports], [[`up ${B}`], [`up ${A}`]])
})

test('BFD mesh reports a suspended speaker as lost, but that speaker reports no loss when it resumes', async () => {
  const { clock, network, a, b } = await pair()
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
  const { clock, a, b } = await pair()
  const said = b.said.length
  b.watch(A, '192.0.2.3')
  b.watch(A, '192.0.2.3')
  await clock.advance(1)
  assert.equal(b.said.length - said, 1, 'expected exactly one packet, to the new peer')
  assert.equal(b.isUp(A), true)
  a.watches.set([{ name: B, address: B, port: PORT + 1, start: starts.get(B) ?? '' }])
  assert.equal(a.isUp(B), false)
  assert.deepEqual(a.reports, [`up ${B}`])
})

const STRANGERS: [string, Overrides, Overrides][] = [
  ['a different gossip key', {}, { key: Uint8Array.of(9) }],
  ['no gossip key while the local speaker has one', {}, { key: null }],
]
for (const [name, ofA, ofB] of STRANGERS) {
  test(`BFD mesh rejects packets from a speaker with ${name}`, async () => {
    const { clock, a, b } = await pair(ofA, ofB)
    await clock.advance(5000)
    assert.deepEqual([a.isUp(B), b.isUp(A), a.reports, b.reports], [false, false, [], []])
    const { told, unproven } = a.watches.counters()
    assert.ok(told === 0 && unproven > 0)
  })
}

test('BFD mesh session comes Up between two speakers without a gossip key', async () => {
  const { a, b } = await pair({ key: null }, { key: null })
  assert.deepEqual([a.isUp(B), b.isUp(A)], [true, true])
})

/** Sends each datagram to speaker A 100 times per second from the given socket, for `forMs` milliseconds. */
async function flood(
  { clock }: World,
  socket: Datagrams,
  datagrams: readonly Uint8Array[],
  forMs: number,
): Promise<void> {
  for (let sinceMs = 0; sinceMs < forMs; sinceMs += 10) {
    for (const datagram of datagrams) socket.send({ address: A, port: PORT }, datagram)
    await clock.advance(10)
  }
}

/** Recorded packets that an attacker replays to A with B's source address. */
const REPLAYS: [string, (pair: Pair, earlier: Pair) => readonly Uint8Array[]][] = [
  ['all packets from B to A', ({ b }) => b.said],
  ['the first packet from B', ({ b }) => b.said.slice(0, 1)],
  ['a steady-state packet from B', ({ b }) => b.said.slice(-1)],
  ['all packets from an earlier process of B, including its AdminDown', (_, { b }) => b.said],
  ['the packets that A itself sent', ({ a }) => a.said],
  ['the packets of an earlier process of A', (_, { a }) => a.said],
]
for (const [name, pick] of REPLAYS) {
  test(`BFD mesh fast path drops a replay flood without a state change: ${name}`, async () => {
    const earlier = await pair()
    earlier.b.watches.close()
    const all = await pair()
    const datagrams = [...pick(all, earlier)]
    assert.ok(all.b.socket && datagrams.length > 0)
    const { told } = all.a.watches.counters()
    await flood(all, all.b.socket, datagrams, 3000)
    assert.deepEqual([all.a.reports, all.b.reports], [[`up ${B}`], [`up ${A}`]])
    assert.deepEqual([all.a.isUp(B), all.b.isUp(A), all.a.watches.counters().told], [true, true, told])
  })
}

/** Kills speaker B and returns a new socket bound to its address. */
async function successorOf(world: World, b: Speaker): Promise<Datagrams> {
  kill(world, b, B)
  const local = { address: B, port: PORT }
  return await world.network.host(B).bindDatagrams({ local, onReceived: () => {}, onFault: () => {} })
}

test('BFD mesh detects a dead speaker although its packets are replayed', async () => {
  const all = await pair()
  const said = [...all.b.said]
  const attacker = await successorOf(all, all.b)
  await flood(all, attacker, said, 410)
  assert.deepEqual(all.a.reports, [`up ${B}`, `lost ${B}`])
  await flood(all, attacker, said, 5000)
  assert.deepEqual(all.a.reports, [`up ${B}`, `lost ${B}`])
})

test('BFD mesh does not bring a reopened session Up on replayed packets of the same remote process', async () => {
  const all = await pair()
  const said = [...all.b.said]
  all.a.watch()
  const attacker = await successorOf(all, all.b)
  all.a.watch(B)
  await flood(all, attacker, said, 3000)
  assert.deepEqual([all.a.isUp(B), all.a.reports], [false, [`up ${B}`]])
})

test('BFD mesh rejects packets that were addressed to a different speaker', async () => {
  const C = '192.0.2.3'
  const all = await pair()
  const c = new Speaker(all, C)
  all.b.watch(A, C)
  c.watch(B)
  await all.clock.advance(500)
  assert.ok(all.b.isUp(C) && all.b.socket)
  const { told } = all.a.watches.counters()
  await flood(all, all.b.socket, [...all.b.said], 1000)
  assert.deepEqual([all.a.reports, all.a.watches.counters().told], [[`up ${B}`], told])
})

test('BFD mesh rejects forged packets with a missing or wrong authentication tag', async () => {
  const { clock, a, b } = await pair()
  const last = packetIn(b.said.at(-1) ?? new Uint8Array())
  const forged = encode({ ...last, state: 'Down', diag: 'none' })
  const seal = new SimSeal(sealOf(Uint8Array.of(9), starts.get(B) ?? '', starts.get(A) ?? ''))
  const before = a.watches.counters().unproven
  for (const bytes of [forged, seal.put(forged, 2 ** 50), forged.subarray(0, 12)]) {
    b.socket?.send({ address: A, port: PORT }, Uint8Array.of(255, ...bytes))
  }
  await clock.advance(5000)
  assert.deepEqual([a.reports, a.isUp(B)], [[`up ${B}`], true])
  assert.equal(a.watches.counters().unproven - before, 3)
})

test('BFD mesh completes the poll sequence despite packet loss', async () => {
  for (const seed of [1, 2, 3, 4, 5]) {
    const clock = new SimClock()
    const network = new SimNetwork(clock, { seed })
    const a = new Speaker({ clock, network }, A)
    const b = new Speaker({ clock, network }, B)
    network.setLoss('*', '*', 0.4)
    a.watch(B)
    b.watch(A)
    await clock.advance(10_000)
    network.setLoss('*', '*', 0)
    await clock.advance(3000)
    assert.deepEqual([a.isUp(B), b.isUp(A)], [true, true])
    for (const { said } of [a, b]) assert.equal(packetIn(said.at(-1) ?? new Uint8Array()).poll, false)
  }
})

test('BFD mesh does not mistake a UDP echo server for a speaker', async () => {
  const { clock, network } = newWorld()
  const a = new Speaker({ clock, network }, A)
  const echo: Datagrams = await network.host(B).bindDatagrams({
    local: { address: B, port: PORT },
    onReceived: (bytes, from) => echo.send(from, bytes),
    onFault: () => {},
  })
  a.watch(B)
  await clock.advance(5000)
  assert.deepEqual([a.isUp(B), a.reports], [false, []])
  assert.ok(a.watches.counters().unproven >= 4)
})

test('BFD mesh allocates unique non-zero discriminators even if the random source is constant', async () => {
  const { clock, network } = newWorld()
  for (const chance of [0, 1 - 2 ** -53]) {
    const address = chance === 0 ? A : B
    const one = new Speaker({ clock, network }, address, { random: () => chance, key: null })
    one.watch('192.0.2.7', '192.0.2.8', '192.0.2.9')
    await clock.advance(1)
    const ids = one.said.map((datagram) => packetIn(datagram).myId)
    assert.equal(new Set(ids).size, 3)
    assert.ok(!ids.includes(0))
    one.watches.close()
  }
})

test('BFD mesh skips a peer of the other IP family and logs that once', async () => {
  const { clock, network } = newWorld()
  const a = new Speaker({ clock, network }, A)
  for (let times = 0; times < 3; times++) a.watch('2001:db8::2', B)
  assert.equal(a.isUp('2001:db8::2'), false)
  assert.equal(a.lines.filter((line) => line.includes('notWatched')).length, 1)
  assert.deepEqual(
    [...a.watches.states()].map(({ name }) => name),
    [B],
  )
})

test('BFD mesh sends nothing after close, but its state and counters remain readable', async () => {
  const { clock, a } = await pair()
  a.watches.close()
  a.watches.close()
  a.watch(B)
  const said = a.said.length
  await clock.advance(5000)
  assert.equal(a.said.length, said)
  assert.deepEqual([a.isUp(B), [...a.watches.states()]], [false, []])
  assert.ok(a.watches.counters().sent > 0)
})
