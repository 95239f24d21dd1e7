// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the limits of what an attacker who can send arbitrary packets can do to a memberlist, in simulated time. The
 * memberlist is unencrypted unless a test sets a key.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeGossipMessage } from '../../src/gossip/codec.ts'
import { MAX_INCARNATION, MEMBERLIST_VERSIONS } from '../../src/gossip/member.ts'
import { MAX_MEMBERS } from '../../src/gossip/member-table.ts'
import type { GossipMessage } from '../../src/gossip/messages.ts'
import { encodeGossipStream } from '../../src/gossip/tcp-stream-codec.ts'
import { encodeGossipPacket, type GossipWireConfig } from '../../src/gossip/udp-packet-codec.ts'
import type { ByteStream, DatagramSocket, SocketFactory } from '../../src/net/socket-interfaces.ts'
import { createSeededRandom } from '../framework/seeded-random.ts'
import { SimMemberlistCluster, type SimMemberlistNode } from './memberlist-fixture.ts'

const PORT = 7946
const ATTACKER_ADDRESS = '10.66.6.6'
const PLAINTEXT_ENVELOPE: GossipWireConfig = {
  key: null,
  label: '',
  compress: true,
  verifyIncoming: false,
  verifyOutgoing: false,
}
const NO_BYTES = new Uint8Array(0)
const ATTACKER_IP = Uint8Array.of(10, 66, 6, 6)

/** A host that is not a member. It sends arbitrary packets and counts those that it receives. */
class Attacker {
  readonly network: SocketFactory
  readonly #datagrams: DatagramSocket
  readonly #received: { packets: number }

  constructor(network: SocketFactory, datagrams: DatagramSocket, received: { packets: number }) {
    this.network = network
    this.#datagrams = datagrams
    this.#received = received
  }

  static async create(cluster: SimMemberlistCluster): Promise<Attacker> {
    const network = cluster.network.addHost(ATTACKER_ADDRESS)
    const received = { packets: 0 }
    const onReceived = (): unknown => received.packets++
    const datagrams = await network.bindDatagrams({
      local: { address: ATTACKER_ADDRESS, port: PORT },
      onReceived,
      onError() {},
    })
    return new Attacker(network, datagrams, received)
  }

  get packets(): number {
    return this.#received.packets
  }

  send(to: SimMemberlistNode, bytes: Uint8Array): void {
    this.#datagrams.send({ address: to.address, port: PORT }, bytes)
  }

  sendMessages(to: SimMemberlistNode, ...messages: readonly GossipMessage[]): void {
    this.send(to, encodeGossipPacket(messages.map(encodeGossipMessage), PLAINTEXT_ENVELOPE))
  }

  connect(to: SimMemberlistNode): Promise<ByteStream> {
    return this.network.connectStream({ address: to.address, port: PORT }, { timeoutMs: 1_000 })
  }
}

const source = { sourceAddress: ATTACKER_IP, sourcePort: PORT, sourceNode: 'intruder' }
const attackerNodeFields = { address: ATTACKER_IP, port: PORT, meta: NO_BYTES, versions: MEMBERLIST_VERSIONS }
const buildAlive = (node: string): GossipMessage => ({ type: 'alive', incarnation: 1, node, ...attackerNodeFields })
const buildPushPull = (count: number): GossipMessage => {
  const nodes = Array.from({ length: count }, (_, index) => {
    const name = `n${index}`
    return { name, incarnation: 1, state: 'alive' as const, ...attackerNodeFields }
  })
  return { type: 'pushPull', nodes, userState: NO_BYTES, join: true }
}

const SAMPLES: readonly GossipMessage[] = [
  { type: 'ping', sequence: 1, node: 'node0', ...source },
  { type: 'indirectPing', sequence: 2, target: ATTACKER_IP, port: PORT, node: 'node1', nack: true, ...source },
  { type: 'ack', sequence: 3, payload: Buffer.from('payload') },
  { type: 'nack', sequence: 4 },
  { type: 'suspect', incarnation: 1, node: 'node1', from: 'node2' },
  { type: 'dead', incarnation: 1, node: 'node2', from: 'node1' },
  buildAlive('intruder'),
  { type: 'user', bytes: Buffer.from('anything') },
]

/** Opens idle TCP connections from the attacker to a node. `closed` counts those that the node has closed. */
async function holdConnections(
  cluster: SimMemberlistCluster,
  attacker: Attacker,
  { to, count }: { to: SimMemberlistNode; count: number },
) {
  const held = { streams: [] as ByteStream[], closed: 0 }
  held.streams = await cluster.runUntilSettled(Promise.all(Array.from({ length: count }, () => attacker.connect(to))))
  for (const stream of held.streams) stream.listen({ onData() {}, onEnd() {}, onClose: () => held.closed++ })
  return held
}

function corrupt(bytes: Uint8Array, random: () => number): Uint8Array {
  const out = Uint8Array.from(bytes)
  const changes = Math.floor(random() * 4)
  for (let i = 0; i < changes; i++) out[Math.floor(random() * out.length)] = Math.floor(random() * 256)
  return random() < 0.3 ? out.subarray(0, Math.floor(random() * out.length)) : out
}

test('memberlist survives 20,000 corrupted datagrams and 500 corrupted streams, and converges afterwards', async () => {
  const cluster = await SimMemberlistCluster.start(3)
  const attacker = await Attacker.create(cluster)
  const random = createSeededRandom(99)

  const packets = SAMPLES.map((message) => encodeGossipPacket([encodeGossipMessage(message)], PLAINTEXT_ENVELOPE))
  packets.push(
    encodeGossipPacket(SAMPLES.map(encodeGossipMessage), PLAINTEXT_ENVELOPE),
    encodeGossipPacket(SAMPLES.map(encodeGossipMessage), PLAINTEXT_ENVELOPE, { crc: true }),
  )
  const streams = [buildPushPull(3), ...SAMPLES].map((message) =>
    encodeGossipStream(encodeGossipMessage(message), PLAINTEXT_ENVELOPE),
  )

  for (let i = 0; i < 20_000; i++) {
    attacker.send(cluster.node(i % 3), corrupt(packets[i % packets.length] ?? NO_BYTES, random))
    if (i % 40 === 0) {
      const stream = await cluster.runUntilSettled(attacker.connect(cluster.node(i % 3)))
      stream.listen({ onData() {}, onEnd() {}, onClose() {} })
      stream.write(corrupt(streams[(i / 40) % streams.length] ?? NO_BYTES, random))
      stream.end()
      await cluster.clock.advance(5)
    }
  }
  await cluster.clock.advance(120_000)

  assert.ok(cluster.isConverged())
  const drops = cluster.nodes.flatMap(({ gossip }) => Object.values(gossip.counters().drops))
  assert.ok(drops.reduce((sum, count) => sum + count, 0) > 5_000, 'dropped packets must be counted')
  cluster.close()
})

test('fake members from push/pull or alive messages cannot grow the member table beyond its limit', async () => {
  const cluster = await SimMemberlistCluster.start(2)
  const attacker = await Attacker.create(cluster)
  const [first] = cluster.nodes
  assert.ok(first)

  const memberCounts: number[] = []
  // The accepted push/pull size grows with the number of known members.
  for (const count of [9_000, 3_000, 9_000]) {
    const stream = await cluster.runUntilSettled(attacker.connect(first))
    stream.listen({ onData() {}, onEnd() {}, onClose() {} })
    stream.write(encodeGossipStream(encodeGossipMessage(buildPushPull(count)), PLAINTEXT_ENVELOPE))
    await cluster.clock.advance(10)
    memberCounts.push(first.gossip.members().length)
  }
  assert.deepEqual(memberCounts, [2, 3_002, 9_002])

  for (let i = 0; i < 2_000; i++) {
    attacker.sendMessages(first, buildAlive(`m${i}`))
    if (i % 200 === 0) await cluster.clock.advance(1)
  }
  await cluster.clock.advance(20)

  assert.equal(first.gossip.members().length, MAX_MEMBERS)
  assert.ok(first.gossip.counters().queued <= MAX_MEMBERS)
  assert.equal(cluster.getMemberState(first, cluster.node(1)), 'alive')
  cluster.close()
})

test('memberlist still acks a ping while a flood of suspect messages overflows its queue', async () => {
  const cluster = await SimMemberlistCluster.start(2)
  const attacker = await Attacker.create(cluster)
  const before = attacker.packets
  for (let i = 0; i < 3_000; i++) {
    attacker.sendMessages(cluster.node(0), { type: 'suspect', incarnation: 1, node: `x${i}`, from: 'y' })
  }
  attacker.sendMessages(cluster.node(0), { type: 'ping', sequence: 7, node: 'node0', ...source })
  await cluster.clock.advance(1)
  assert.equal(attacker.packets - before, 1)
  cluster.close()
})

test('a memberlist member refutes a flood of suspect messages without amplifying it', async () => {
  const cluster = await SimMemberlistCluster.start(30)
  const attacker = await Attacker.create(cluster)
  const victim = cluster.node(4)
  const before = cluster.network.getStatistics(victim.address).datagrams
  for (let incarnation = 1; incarnation <= 2_000; incarnation++) {
    attacker.sendMessages(victim, { type: 'suspect', incarnation, node: victim.name, from: 'node1' })
    await cluster.clock.advance(5)
  }
  const sent = cluster.network.getStatistics(victim.address).datagrams - before
  assert.ok(sent < 2_048 + 11 * (512 + 60), `${sent} datagrams sent for 2,000 forged messages`)
  await cluster.clock.advance(10_000)
  assert.ok(cluster.isConverged())
  cluster.close()
})

test('a memberlist member suspected with the maximum incarnation cannot refute, but is not declared dead while it acks', async () => {
  const cluster = await SimMemberlistCluster.start(3)
  const attacker = await Attacker.create(cluster)
  const victim = cluster.node(1)
  const forged: GossipMessage = { type: 'suspect', incarnation: MAX_INCARNATION, node: victim.name, from: 'node2' }
  for (const node of cluster.nodes) attacker.sendMessages(node, forged)
  await cluster.clock.advance(90_000)
  const itself = victim.gossip.members().find(({ name }) => name === victim.name)
  assert.deepEqual([itself?.incarnation, itself?.state], [MAX_INCARNATION, 'alive'])
  assert.deepEqual([cluster.getMemberState(cluster.node(0), victim), cluster.listTransitions('dead')], ['suspect', []])
  cluster.crash(victim)
  assert.ok(await cluster.clock.runUntil(() => cluster.getMemberState(cluster.node(0), victim) === 'dead', 15_000))
  cluster.close()
})

test("memberlist replies to a non-member's ping with one small ack, and ignores pings for another node", async () => {
  const cluster = await SimMemberlistCluster.start(2)
  const attacker = await Attacker.create(cluster)
  // A broadcast is queued, and it must not be piggybacked on an ack to a non-member.
  cluster.node(0).gossip.setMeta(Buffer.from('x'.repeat(500)))
  for (let sequence = 0; sequence < 100; sequence++) {
    attacker.sendMessages(cluster.node(0), { type: 'ping', sequence, node: 'node0', ...source })
  }
  await cluster.clock.advance(5)
  assert.equal(attacker.packets, 100)
  const { received } = cluster.network.getStatistics(ATTACKER_ADDRESS)
  assert.ok(received.bytes / received.datagrams < 64)
  attacker.sendMessages(cluster.node(0), { type: 'ping', sequence: 1, node: 'somebody else', ...source })
  await cluster.clock.advance(5)
  assert.equal(attacker.packets, 100)
  cluster.close()
})

test('memberlist limits inbound streams to 256, concurrent push/pull replies to 128, and closes all at the timeout', async () => {
  const cluster = await SimMemberlistCluster.start(2)
  const attacker = await Attacker.create(cluster)

  const state = { open: 0, answered: 0, closed: 0 }
  const streams: ByteStream[] = []
  for (let i = 0; i < 300; i++) {
    const stream = await cluster.runUntilSettled(attacker.connect(cluster.node(0)))
    state.open++
    let isAnswered = false
    const onData = (): void => {
      state.answered += isAnswered ? 0 : 1
      isAnswered = true
    }
    stream.listen({ onData, onEnd() {}, onClose: () => state.closed++ })
    streams.push(stream)
  }
  await cluster.clock.advance(100)
  assert.equal(state.open - state.closed, 256)

  for (const stream of streams) {
    stream.write(encodeGossipStream(encodeGossipMessage(buildPushPull(1)), PLAINTEXT_ENVELOPE))
  }
  await cluster.clock.advance(100)
  assert.ok(state.answered <= 128, `${state.answered} replies`)
  assert.ok(state.answered > 100)

  await cluster.clock.advance(11_000)
  assert.equal(state.closed, 300)
  assert.equal(await cluster.runUntilSettled(cluster.node(1).gossip.resync()), true)
  cluster.close()
})

test('memberlist buffers at most 2 MiB of incomplete stream messages across all connections', async () => {
  const cluster = await SimMemberlistCluster.start(2)
  const attacker = await Attacker.create(cluster)
  const held = await holdConnections(cluster, attacker, { to: cluster.node(0), count: 40 })
  const partialFrame = Buffer.alloc(150_000)
  // A push/pull message with a three-entry map whose first key is an incomplete string.
  Buffer.from([6, 0x83]).copy(partialFrame)
  Buffer.from([0xdb, 0, 3, 0, 0]).copy(partialFrame, 2)
  for (const stream of held.streams) stream.write(partialFrame)
  await cluster.clock.advance(500)
  const keptBytes = (40 - held.closed) * partialFrame.length
  assert.ok(keptBytes > 2 ** 20 && keptBytes <= 2 ** 21, `${keptBytes} bytes`)
  await cluster.clock.advance(11_000)
  assert.equal(held.closed, 40)
  assert.equal(await cluster.runUntilSettled(cluster.node(1).gossip.resync()), true)
  cluster.close()
})

const KEY = new Uint8Array(32).fill(7)

test('with encryption, 300 idle unauthenticated connections per member do not block a join and are closed quickly', async () => {
  const cluster = await SimMemberlistCluster.start(3, { key: KEY })
  const attacker = await Attacker.create(cluster)
  const held = await Promise.all(cluster.nodes.map((to) => holdConnections(cluster, attacker, { to, count: 300 })))
  const newcomer = await cluster.add({ key: KEY })
  const seeds = cluster.nodes.slice(0, 3).map(({ address }) => ({ address, port: PORT }))
  assert.equal(await cluster.runUntilSettled(newcomer.gossip.join(seeds)), 3)
  await cluster.clock.advance(3_500)
  assert.deepEqual(
    held.map(({ closed }) => closed),
    [300, 300, 300],
  )
  cluster.close()
})

test('with gossip encryption, an oversized stream frame is rejected as soon as its header arrives', async () => {
  const cluster = await SimMemberlistCluster.start(3, { key: KEY })
  const attacker = await Attacker.create(cluster)
  const held = await holdConnections(cluster, attacker, { to: cluster.node(0), count: 1 })
  const header = Buffer.from([10, 0, 0, 0, 0, 1])
  header.writeUInt32BE(19 * 2 ** 20, 1)
  held.streams[0]?.write(header)
  await cluster.clock.advance(10)
  assert.deepEqual([cluster.node(0).gossip.counters().drops.tooLarge, held.closed], [1, 1])
  cluster.close()
})

test("with encryption, incomplete frames from an unauthenticated client do not block a member's push/pull", async () => {
  const cluster = await SimMemberlistCluster.start(3, { key: KEY, meta: new Uint8Array(512).map((_, i) => i * 37) })
  const attacker = await Attacker.create(cluster)
  const held = await holdConnections(cluster, attacker, { to: cluster.node(0), count: 250 })
  const partialFrame = Buffer.alloc(100_000, 1)
  partialFrame.writeUIntBE(0x0a_00_02_00_00, 0, 5) // The header declares a length of 128 KiB.
  for (const stream of held.streams) stream.write(partialFrame)
  await cluster.clock.advance(200)
  assert.ok(held.closed > 200, `${held.closed} of 250 connections were closed`)
  assert.equal(
    await cluster.runUntilSettled(cluster.node(1).gossip.join([{ address: cluster.node(0).address, port: PORT }])),
    1,
  )
  cluster.close()
})

test("with encryption, slow connections from a Node's address that send a byte every 20 ms do not block push/pull", async () => {
  const cluster = await SimMemberlistCluster.start(3, { key: KEY, hosts: () => new Set([ATTACKER_ADDRESS]) })
  const attacker = await Attacker.create(cluster)
  const held = await holdConnections(cluster, attacker, { to: cluster.node(0), count: 300 })
  const frame = Buffer.alloc(10_000, 1)
  frame.writeUIntBE(0x0a_00_02_00_00, 0, 5) // The header declares a length of 128 KiB.
  for (let at = 0; at < 400; at++) {
    for (const stream of held.streams) stream.write(frame.subarray(at, at + 1))
    await cluster.clock.advance(20)
    if (at % 100 === 50) {
      const to = { address: cluster.node(0).address, port: PORT }
      assert.equal(await cluster.runUntilSettled(cluster.node(1).gossip.join([to])), 1)
    }
  }
  assert.ok(held.closed < 300, 'slow connections must stay open during the test')
  await cluster.clock.advance(3_000)
  assert.equal(held.closed, 300, 'no connection may stay open longer than 10 s')
  cluster.close()
})

for (const { client, hosts, answered } of [
  { client: 'a cluster node', hosts: new Set([ATTACKER_ADDRESS]), answered: true },
  { client: 'an external host', hosts: new Set<string>(), answered: false },
] as const) {
  test(`with gossip encryption and connections from 300 external addresses, ${client} ${answered ? 'can' : 'cannot'} complete a slow push/pull`, async () => {
    const cluster = await SimMemberlistCluster.start(2, { key: KEY, hosts: () => hosts })
    const to = { address: cluster.node(0).address, port: PORT }

    // The client sends the start of its message before the flood, and the rest after it.
    const slow = await cluster.runUntilSettled((await Attacker.create(cluster)).connect(cluster.node(0)))
    let receivedBytes = 0
    slow.listen({ onData: ({ length }) => (receivedBytes += length), onEnd() {}, onClose() {} })
    const message = encodeGossipStream(encodeGossipMessage(buildPushPull(1)), {
      ...PLAINTEXT_ENVELOPE,
      key: KEY,
      verifyOutgoing: true,
    })
    slow.write(message.subarray(0, 50))

    for (let number = 0; number < 300; number++) {
      const externalHost = cluster.network.addHost(`10.77.${number >> 8}.${number & 255}`)
      const stream = await cluster.runUntilSettled(externalHost.connectStream(to, { timeoutMs: 1_000 }))
      stream.listen({ onData() {}, onEnd() {}, onClose() {} })
    }

    slow.write(message.subarray(50))
    await cluster.clock.advance(100)
    assert.equal(receivedBytes > 0, answered)
    cluster.close()
  })
}
