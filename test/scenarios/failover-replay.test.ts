// SPDX-License-Identifier: Apache-2.0
/**
 * Tests replay attacks in simulated time: a host on the node network without the memberlist key records the members'
 * packets and resends them from their addresses.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ByteStream, SocketAddress } from '../../src/lib/sockets.ts'
import { supervise } from '../../src/lib/supervise.ts'
import type { WireDatagram } from '../sim/network-host.ts'
import { addressOf, RING_PORT, SpeakerCluster } from '../sim/speaker-node-cluster.ts'

const KEY = { key: new Uint8Array(32).fill(7) }
/** Time in milliseconds after which the memberlist has removed a dead member. */
const FORGOTTEN_MS = 60_000
const OTHER_PLACE = 3
const WATCH_PORT = 7947

/** Captures all gossip datagrams sent between members from now on, in order. */
function listen(cluster: SpeakerCluster): WireDatagram[] {
  const heard: WireDatagram[] = []
  cluster.network.onDatagram = (datagram) => {
    if (datagram.to.port === RING_PORT) heard.push(datagram)
    return false
  }
  return heard
}

/** Resends each captured datagram to each of the given addresses, spoofing its original source. */
function sendAgain(cluster: SpeakerCluster, heard: readonly WireDatagram[], addresses: readonly string[]): void {
  for (const datagram of heard) {
    for (const address of addresses) cluster.network.forge({ ...datagram, to: { address, port: RING_PORT } })
  }
}

test('replaying all gossip of a long-dead node does not revive it', async () => {
  const cluster = new SpeakerCluster({ nodes: 3 })
  const heard = listen(cluster)
  await cluster.start([KEY, KEY, KEY])
  await cluster.advance(5000)
  const dead = cluster.node(2)
  cluster.crash(dead)
  const said = heard.filter(({ from }) => from.address === dead.address)
  await cluster.advance(FORGOTTEN_MS)
  const record = cluster.record(cluster.ips, 50)
  for (let times = 0; times < 3; times++) {
    sendAgain(cluster, said, [addressOf(0), addressOf(1)])
    await cluster.advance(FORGOTTEN_MS)
  }
  assert.deepEqual([record.end().nobodyMs, record.changes], [0, 0])
})

for (const seed of [5, 6, 7]) {
  test(`a restarted speaker whose clock is behind refutes its replayed leave message within 2 s (seed ${seed})`, async () => {
    const cluster = await SpeakerCluster.of({ nodes: 3, seed }, KEY)
    const heard = listen(cluster)
    const before = cluster.node(2)
    await cluster.terminate(before)
    const leave = heard.filter(({ from }) => from.address === before.address).slice(0, 1)
    for (const number of [0, 1]) {
      await cluster.terminate(cluster.node(number))
      await cluster.restart(number, KEY)
      await cluster.advance(5000)
    }
    cluster.clock.stepWall(-3_600_000)
    const again = await cluster.restart(2, KEY)
    await cluster.advance(5000)
    const owned = cluster.ownedBy(again)
    const record = cluster.record(cluster.ips, 50)
    sendAgain(cluster, leave, [addressOf(0), addressOf(1)])
    await cluster.advance(5000)
    assert.deepEqual([record.end().nobodyMs, cluster.ownedBy(again), cluster.notOwnedOnce()], [0, owned, []])
    assert.ok(
      record.severalMs > 0 && record.severalMs <= 2100,
      `addresses had several owners for ${record.severalMs} ms`,
    )
  })
}

/**
 * Time in milliseconds for memberlist to declare a member dead, plus 3 s in which a BFD session that is still Up
 * overrides it.
 */
const LAST_WORD_MS = 11_000

for (const nodes of [3, 10]) {
  test(`memberlist declares one of ${nodes} nodes dead although an attacker keeps releasing its delayed BFD packets`, async () => {
    const cluster = await SpeakerCluster.of({ nodes, services: 30 }, KEY)
    const victim = cluster.ownerOf(cluster.ips[0] ?? '')
    const held = new Map<string, WireDatagram[]>()
    cluster.network.onDatagram = (datagram) => {
      const { from, to } = datagram
      const isHeld = to.port === WATCH_PORT && from.address === victim.address
      if (isHeld) held.set(to.address, [...(held.get(to.address) ?? []), datagram])
      return isHeld
    }
    let packetsLeft = 0
    const passOn = () => {
      packetsLeft = 0
      for (const datagrams of held.values()) {
        const [next] = datagrams.splice(0, 1)
        if (next) cluster.network.forge(next)
        packetsLeft += datagrams.length
      }
      cluster.clock.after(250, passOn)
    }
    passOn()
    const before = cluster.record()
    await cluster.advance(8000)
    assert.equal(before.end().changes, 0)
    cluster.crash(victim)
    assert.ok(await cluster.ownedOnceWithin(LAST_WORD_MS))
    assert.ok(packetsLeft > 10, 'delayed BFD packets must still be arriving')
  })
}

/** Starts a TCP proxy that forwards every connection from one endpoint to another, and counts the connections. */
async function relay(cluster: SpeakerCluster, at: SocketAddress, to: SocketAddress): Promise<{ passed: number }> {
  const network = cluster.network.host(at.address)
  const count = { passed: 0 }
  const pass = async (caller: ByteStream): Promise<void> => {
    count.passed++
    const called = await network.connectStream(to, { timeoutMs: 1000 })
    join(caller, called)
    join(called, caller)
  }
  const onReceived = (caller: ByteStream): void => supervise('a relay', pass(caller))
  await network.listenStreams({ local: at, onReceived, onFault() {} })
  return count
}

function join(one: ByteStream, other: ByteStream): void {
  one.listen({ onData: (bytes) => other.write(bytes), onEnd: () => other.end(), onClose: () => other.destroy() })
}

test('a moved node keeps its name when an attacker at its old address replays its gossip and relays the conflict check back to it', async () => {
  const cluster = new SpeakerCluster({ nodes: 3 })
  const heard = listen(cluster)
  await cluster.start([KEY, KEY, KEY])
  await cluster.advance(5000)
  const before = cluster.node(1)
  cluster.crash(before)
  const said = heard.filter(({ from }) => from.address === before.address)
  const again = await cluster.restart(OTHER_PLACE, { ...KEY, name: before.name })
  await cluster.advance(FORGOTTEN_MS)
  const owned = cluster.ownedBy(again)
  const [old, place] = [before, again].map(({ address }) => ({ address, port: RING_PORT }))
  assert.ok(old && place && owned.length > 0)
  const relayed = await relay(cluster, old, place)
  const record = cluster.record(cluster.ips, 50)
  for (let times = 0; times < 5; times++) {
    sendAgain(cluster, said, [again.address])
    await cluster.advance(3000)
  }
  assert.ok(relayed.passed > 0, 'the node must have contacted its old address')
  assert.deepEqual([cluster.said('nameInUse'), record.end().changes, cluster.ownedBy(again)], [0, 0, owned])
})

for (const [clocks, behindMs, mostMs] of [
  ['right', 0, 0],
  ['an hour behind', 3_600_000, 1000],
] as const) {
  test(`replaying all gossip about crashes and restarts in random order leaves the owners unchanged (clocks: ${clocks})`, async (context) => {
    const cluster = new SpeakerCluster({ nodes: 4 })
    const heard = listen(cluster)
    await cluster.start([KEY, KEY, KEY, KEY])
    await cluster.advance(5000)
    cluster.crash(cluster.node(3))
    await cluster.advance(5000)
    cluster.clock.stepWall(-behindMs)
    for (const number of [3, 0, 1, 2]) {
      if (number < 3) await cluster.terminate(cluster.node(number))
      await cluster.restart(number, KEY)
      await cluster.advance(5000)
    }
    const said = heard.splice(0).toSorted(() => cluster.random() - 0.5)
    const owned = cluster.ips.map((ip) => cluster.answering(ip))
    const record = cluster.record(cluster.ips, 10)
    for (let at = 0; at < said.length; at += 20) {
      const addresses = cluster.nodes.map(({ address }) => address)
      sendAgain(cluster, said.slice(at, at + 20), addresses)
      await cluster.advance(50)
    }
    await cluster.advance(5000)
    context.diagnostic(
      `${said.length} packets; unannounced for ${record.end().nobodyMs} ms, several owners for ${record.severalMs} ms`,
    )
    assert.ok(record.nobodyMs <= mostMs && record.severalMs <= mostMs)
    const after = cluster.ips.map((ip) => cluster.answering(ip))
    assert.deepEqual(after, owned)
  })
}

test('replayed gossip of a dead node misleads a freshly started speaker only once, for at most 8 s', async (context) => {
  const cluster = new SpeakerCluster({ nodes: 4 })
  const heard = listen(cluster)
  await cluster.start([KEY, KEY, KEY, KEY])
  await cluster.advance(5000)
  const dead = cluster.node(3)
  cluster.crash(dead)
  const said = heard.filter(({ from }) => from.address === dead.address)
  await cluster.advance(FORGOTTEN_MS)
  await cluster.terminate(cluster.node(0))
  await cluster.restart(0, KEY)
  await cluster.advance(5000)
  const spans: number[] = []
  for (let times = 0; times < 3; times++) {
    const record = cluster.record(cluster.ips, 100)
    sendAgain(cluster, said, [addressOf(0)])
    await cluster.advance(FORGOTTEN_MS)
    spans.push(record.end().nobodyMs)
  }
  context.diagnostic(`addresses were unannounced for ${spans.join(', ')} ms`)
  assert.ok((spans[0] ?? 0) <= 8000)
  assert.deepEqual(spans.slice(1), [0, 0])
})
