// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the limits of what an attacker who can send arbitrary packets can do to a memberlist, in simulated time. The
 * memberlist is unencrypted unless a test sets a key.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeMessage } from '../../src/gossip/codec.ts'
import { LAST_INCARNATION, MEMBERLIST_VERSIONS } from '../../src/gossip/member.ts'
import { MOST_MEMBERS } from '../../src/gossip/members.ts'
import type { GossipMessage } from '../../src/gossip/messages.ts'
import { type Envelope, sealPacket } from '../../src/gossip/packet.ts'
import { sealStream } from '../../src/gossip/stream.ts'
import type { ByteStream, Datagrams, Network } from '../../src/lib/sockets.ts'
import { type Node, Ring, randomFrom } from './gossip-ring.ts'

const PORT = 7946
const ADDRESS = '10.66.6.6'
const BARE: Envelope = { key: null, label: '', compress: true, verifyIncoming: false, verifyOutgoing: false }
const NOTHING = new Uint8Array(0)
const OWN = Uint8Array.of(10, 66, 6, 6)

/** A host that is not a member. It sends arbitrary packets and counts those that it receives. */
class Intruder {
  readonly network: Network
  readonly #datagrams: Datagrams
  readonly #heard: { packets: number }

  constructor(network: Network, datagrams: Datagrams, heard: { packets: number }) {
    this.network = network
    this.#datagrams = datagrams
    this.#heard = heard
  }

  static async into(ring: Ring): Promise<Intruder> {
    const network = ring.network.host(ADDRESS)
    const heard = { packets: 0 }
    const onReceived = (): unknown => heard.packets++
    const datagrams = await network.bindDatagrams({ local: { address: ADDRESS, port: PORT }, onReceived, onFault() {} })
    return new Intruder(network, datagrams, heard)
  }

  get packets(): number {
    return this.#heard.packets
  }

  send(to: Node, bytes: Uint8Array): void {
    this.#datagrams.send({ address: to.address, port: PORT }, bytes)
  }

  say(to: Node, ...messages: readonly GossipMessage[]): void {
    this.send(to, sealPacket(messages.map(encodeMessage), BARE))
  }

  connect(to: Node): Promise<ByteStream> {
    return this.network.connectStream({ address: to.address, port: PORT }, { timeoutMs: 1_000 })
  }
}

const source = { sourceAddress: OWN, sourcePort: PORT, sourceNode: 'intruder' }
const own = { address: OWN, port: PORT, meta: NOTHING, versions: MEMBERLIST_VERSIONS }
const alive = (node: string): GossipMessage => ({ type: 'alive', incarnation: 1, node, ...own })
const pushPull = (count: number): GossipMessage => {
  const nodes = Array.from({ length: count }, (_, index) => {
    const name = `n${index}`
    return { name, incarnation: 1, state: 'alive' as const, ...own }
  })
  return { type: 'pushPull', nodes, userState: NOTHING, join: true }
}

const SAMPLES: readonly GossipMessage[] = [
  { type: 'ping', sequence: 1, node: 'node0', ...source },
  { type: 'indirectPing', sequence: 2, target: OWN, port: PORT, node: 'node1', nack: true, ...source },
  { type: 'ack', sequence: 3, payload: Buffer.from('payload') },
  { type: 'nack', sequence: 4 },
  { type: 'suspect', incarnation: 1, node: 'node1', from: 'node2' },
  { type: 'dead', incarnation: 1, node: 'node2', from: 'node1' },
  alive('intruder'),
  { type: 'user', bytes: Buffer.from('anything') },
]

/** Opens idle TCP connections from the attacker to a node. `closed` counts those that the node has closed. */
async function hold(ring: Ring, intruder: Intruder, { to, count }: { to: Node; count: number }) {
  const held = { streams: [] as ByteStream[], over: 0 }
  held.streams = await ring.awaited(Promise.all(Array.from({ length: count }, () => intruder.connect(to))))
  for (const stream of held.streams) stream.listen({ onData() {}, onEnd() {}, onClose: () => held.over++ })
  return held
}

function mutated(bytes: Uint8Array, random: () => number): Uint8Array {
  const out = Uint8Array.from(bytes)
  const changes = Math.floor(random() * 4)
  for (let i = 0; i < changes; i++) out[Math.floor(random() * out.length)] = Math.floor(random() * 256)
  return random() < 0.3 ? out.subarray(0, Math.floor(random() * out.length)) : out
}

test('memberlist survives 20,000 corrupted datagrams and 500 corrupted streams, and converges afterwards', async () => {
  const ring = await Ring.of(3)
  const intruder = await Intruder.into(ring)
  const random = randomFrom(99)
  const packets = SAMPLES.map((message) => sealPacket([encodeMessage(message)], BARE))
  packets.push(
    sealPacket(SAMPLES.map(encodeMessage), BARE),
    sealPacket(SAMPLES.map(encodeMessage), BARE, { crc: true }),
  )
  const streams = [pushPull(3), ...SAMPLES].map((message) => sealStream(encodeMessage(message), BARE))
  for (let i = 0; i < 20_000; i++) {
    intruder.send(ring.node(i % 3), mutated(packets[i % packets.length] ?? NOTHING, random))
    if (i % 40 === 0) {
      const stream = await ring.awaited(intruder.connect(ring.node(i % 3)))
      stream.listen({ onData() {}, onEnd() {}, onClose() {} })
      stream.write(mutated(streams[(i / 40) % streams.length] ?? NOTHING, random))
      stream.end()
      await ring.clock.advance(5)
    }
  }
  await ring.clock.advance(120_000)
  assert.ok(ring.isWhole())
  const drops = ring.nodes.flatMap(({ gossip }) => Object.values(gossip.counters().drops))
  assert.ok(drops.reduce((sum, count) => sum + count, 0) > 5_000, 'dropped packets must be counted')
  ring.close()
})

test('fake members from push/pull or alive messages cannot grow the member table beyond its limit', async () => {
  const ring = await Ring.of(2)
  const intruder = await Intruder.into(ring)
  const [first] = ring.nodes
  assert.ok(first)
  const told: number[] = []
  // The accepted push/pull size grows with the number of known members.
  for (const count of [9_000, 3_000, 9_000]) {
    const stream = await ring.awaited(intruder.connect(first))
    stream.listen({ onData() {}, onEnd() {}, onClose() {} })
    stream.write(sealStream(encodeMessage(pushPull(count)), BARE))
    await ring.clock.advance(10)
    told.push(first.gossip.members().length)
  }
  assert.deepEqual(told, [2, 3_002, 9_002])
  for (let i = 0; i < 2_000; i++) {
    intruder.say(first, alive(`m${i}`))
    if (i % 200 === 0) await ring.clock.advance(1)
  }
  await ring.clock.advance(20)
  assert.equal(first.gossip.members().length, MOST_MEMBERS)
  assert.ok(first.gossip.counters().queued <= MOST_MEMBERS)
  assert.equal(ring.stateAt(first, ring.node(1)), 'alive')
  ring.close()
})

test('memberlist still acks a ping while a flood of suspect messages overflows its queue', async () => {
  const ring = await Ring.of(2)
  const intruder = await Intruder.into(ring)
  const before = intruder.packets
  for (let i = 0; i < 3_000; i++)
    intruder.say(ring.node(0), { type: 'suspect', incarnation: 1, node: `x${i}`, from: 'y' })
  intruder.say(ring.node(0), { type: 'ping', sequence: 7, node: 'node0', ...source })
  await ring.clock.advance(1)
  assert.equal(intruder.packets - before, 1)
  ring.close()
})

test('a member refutes a flood of suspect messages without amplifying it', async () => {
  const ring = await Ring.of(30)
  const intruder = await Intruder.into(ring)
  const victim = ring.node(4)
  const before = ring.network.statistics(victim.address).datagrams
  for (let incarnation = 1; incarnation <= 2_000; incarnation++) {
    intruder.say(victim, { type: 'suspect', incarnation, node: victim.name, from: 'node1' })
    await ring.clock.advance(5)
  }
  const sent = ring.network.statistics(victim.address).datagrams - before
  assert.ok(sent < 2_048 + 11 * (512 + 60), `${sent} datagrams sent for 2,000 forged messages`)
  await ring.clock.advance(10_000)
  assert.ok(ring.isWhole())
  ring.close()
})

test('a member suspected with the maximum incarnation cannot refute, but is not declared dead while it acks', async () => {
  const ring = await Ring.of(3)
  const intruder = await Intruder.into(ring)
  const victim = ring.node(1)
  const lie: GossipMessage = { type: 'suspect', incarnation: LAST_INCARNATION, node: victim.name, from: 'node2' }
  for (const node of ring.nodes) intruder.say(node, lie)
  await ring.clock.advance(90_000)
  const itself = victim.gossip.members().find(({ name }) => name === victim.name)
  assert.deepEqual([itself?.incarnation, itself?.state], [LAST_INCARNATION, 'alive'])
  assert.deepEqual([ring.stateAt(ring.node(0), victim), ring.told('dead')], ['suspect', []])
  ring.crash(victim)
  assert.ok(await ring.clock.runUntil(() => ring.stateAt(ring.node(0), victim) === 'dead', 15_000))
  ring.close()
})

test("memberlist replies to a non-member's ping with one small ack, and ignores pings for another node", async () => {
  const ring = await Ring.of(2)
  const intruder = await Intruder.into(ring)
  // A broadcast is queued, and it must not be piggybacked on an ack to a non-member.
  ring.node(0).gossip.setMeta(Buffer.from('x'.repeat(500)))
  for (let sequence = 0; sequence < 100; sequence++) {
    intruder.say(ring.node(0), { type: 'ping', sequence, node: 'node0', ...source })
  }
  await ring.clock.advance(5)
  assert.equal(intruder.packets, 100)
  const { received } = ring.network.statistics(ADDRESS)
  assert.ok(received.bytes / received.datagrams < 64)
  intruder.say(ring.node(0), { type: 'ping', sequence: 1, node: 'somebody else', ...source })
  await ring.clock.advance(5)
  assert.equal(intruder.packets, 100)
  ring.close()
})

test('memberlist limits inbound streams to 256, concurrent push/pull replies to 128, and closes all at the timeout', async () => {
  const ring = await Ring.of(2)
  const intruder = await Intruder.into(ring)
  const state = { open: 0, answered: 0, over: 0 }
  const streams: ByteStream[] = []
  for (let i = 0; i < 300; i++) {
    const stream = await ring.awaited(intruder.connect(ring.node(0)))
    state.open++
    let isAnswered = false
    const onData = (): void => {
      state.answered += isAnswered ? 0 : 1
      isAnswered = true
    }
    stream.listen({ onData, onEnd() {}, onClose: () => state.over++ })
    streams.push(stream)
  }
  await ring.clock.advance(100)
  assert.equal(state.open - state.over, 256)
  for (const stream of streams) stream.write(sealStream(encodeMessage(pushPull(1)), BARE))
  await ring.clock.advance(100)
  assert.ok(state.answered <= 128, `${state.answered} replies`)
  assert.ok(state.answered > 100)
  await ring.clock.advance(11_000)
  assert.equal(state.over, 300)
  assert.equal(await ring.awaited(ring.node(1).gossip.resync()), true)
  ring.close()
})

test('memberlist buffers at most 2 MiB of incomplete stream messages across all connections', async () => {
  const ring = await Ring.of(2)
  const intruder = await Intruder.into(ring)
  const held = await hold(ring, intruder, { to: ring.node(0), count: 40 })
  const begun = Buffer.alloc(150_000)
  // A push/pull message with a three-entry map whose first key is an incomplete string.
  Buffer.from([6, 0x83]).copy(begun)
  Buffer.from([0xdb, 0, 3, 0, 0]).copy(begun, 2)
  for (const stream of held.streams) stream.write(begun)
  await ring.clock.advance(500)
  const keptBytes = (40 - held.over) * begun.length
  assert.ok(keptBytes > 2 ** 20 && keptBytes <= 2 ** 21, `${keptBytes} bytes`)
  await ring.clock.advance(11_000)
  assert.equal(held.over, 40)
  assert.equal(await ring.awaited(ring.node(1).gossip.resync()), true)
  ring.close()
})

const KEY = new Uint8Array(32).fill(7)

test('with encryption, 300 idle unauthenticated connections per member do not block a join and are closed quickly', async () => {
  const ring = await Ring.of(3, { key: KEY })
  const intruder = await Intruder.into(ring)
  const held = await Promise.all(ring.nodes.map((to) => hold(ring, intruder, { to, count: 300 })))
  const newcomer = await ring.add({ key: KEY })
  const there = ring.nodes.slice(0, 3).map(({ address }) => ({ address, port: PORT }))
  assert.equal(await ring.awaited(newcomer.gossip.join(there)), 3)
  await ring.clock.advance(3_500)
  assert.deepEqual(
    held.map(({ over }) => over),
    [300, 300, 300],
  )
  ring.close()
})

test('with encryption, an oversized stream frame is rejected as soon as its header arrives', async () => {
  const ring = await Ring.of(3, { key: KEY })
  const intruder = await Intruder.into(ring)
  const held = await hold(ring, intruder, { to: ring.node(0), count: 1 })
  const header = Buffer.from([10, 0, 0, 0, 0, 1])
  header.writeUInt32BE(19 * 2 ** 20, 1)
  held.streams[0]?.write(header)
  await ring.clock.advance(10)
  assert.deepEqual([ring.node(0).gossip.counters().drops.tooLarge, held.over], [1, 1])
  ring.close()
})

test("with encryption, incomplete frames from an unauthenticated client do not block a member's push/pull", async () => {
  const ring = await Ring.of(3, { key: KEY, meta: new Uint8Array(512).map((_, i) => i * 37) })
  const intruder = await Intruder.into(ring)
  const held = await hold(ring, intruder, { to: ring.node(0), count: 250 })
  const begun = Buffer.alloc(100_000, 1)
  begun.writeUIntBE(0x0a_00_02_00_00, 0, 5) // The header declares a length of 128 KiB.
  for (const stream of held.streams) stream.write(begun)
  await ring.clock.advance(200)
  assert.ok(held.over > 200, `${held.over} of 250 connections were closed`)
  assert.equal(await ring.awaited(ring.node(1).gossip.join([{ address: ring.node(0).address, port: PORT }])), 1)
  ring.close()
})

test("with encryption, slow connections from a Node's address that send a byte every 20 ms do not block push/pull", async () => {
  const ring = await Ring.of(3, { key: KEY, hosts: () => new Set([ADDRESS]) })
  const intruder = await Intruder.into(ring)
  const held = await hold(ring, intruder, { to: ring.node(0), count: 300 })
  const frame = Buffer.alloc(10_000, 1)
  frame.writeUIntBE(0x0a_00_02_00_00, 0, 5) // The header declares a length of 128 KiB.
  for (let at = 0; at < 400; at++) {
    for (const stream of held.streams) stream.write(frame.subarray(at, at + 1))
    await ring.clock.advance(20)
    if (at % 100 === 50) {
      const to = { address: ring.node(0).address, port: PORT }
      assert.equal(await ring.awaited(ring.node(1).gossip.join([to])), 1)
    }
  }
  assert.ok(held.over < 300, 'slow connections must stay open during the test')
  await ring.clock.advance(3_000)
  assert.equal(held.over, 300, 'no connection may stay open longer than 10 s')
  ring.close()
})

for (const [who, hosts, answered] of [
  ['a cluster node', new Set([ADDRESS]), true],
  ['an external host', new Set<string>(), false],
] as const) {
  test(`with encryption and connections from 300 external addresses, ${who} ${answered ? 'can' : 'cannot'} complete a slow push/pull`, async () => {
    const ring = await Ring.of(2, { key: KEY, hosts: () => hosts })
    const to = { address: ring.node(0).address, port: PORT }
    const slow = await ring.awaited((await Intruder.into(ring)).connect(ring.node(0)))
    let heardBytes = 0
    slow.listen({ onData: ({ length }) => (heardBytes += length), onEnd() {}, onClose() {} })
    const message = sealStream(encodeMessage(pushPull(1)), { ...BARE, key: KEY, verifyOutgoing: true })
    slow.write(message.subarray(0, 50))
    for (let number = 0; number < 300; number++) {
      const stranger = ring.network.host(`10.77.${number >> 8}.${number & 255}`)
      const stream = await ring.awaited(stranger.connectStream(to, { timeoutMs: 1_000 }))
      stream.listen({ onData() {}, onEnd() {}, onClose() {} })
    }
    slow.write(message.subarray(50))
    await ring.clock.advance(100)
    assert.equal(heardBytes > 0, answered)
    ring.close()
  })
}
