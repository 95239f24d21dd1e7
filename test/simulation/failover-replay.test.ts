// SPDX-License-Identifier: Apache-2.0
/**
 * Tests replay attacks in simulated time: a host on the node network without the memberlist key records the members'
 * packets and resends them from their addresses.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runInBackground } from '../../src/lib/background-task.ts'
import type { ByteStream, SocketAddress } from '../../src/net/socket-interfaces.ts'
import type { WireDatagram } from '../framework/fake/network-host.ts'
import { formatSimNodeAddress, MEMBERLIST_PORT, SimSpeakerCluster } from '../framework/fake/speaker-cluster.ts'

const KEY = { key: new Uint8Array(32).fill(7) }
/** Time in milliseconds after which the memberlist has removed a dead member. */
const FORGOTTEN_MS = 60_000
const NEW_ADDRESS_INDEX = 3
const BFD_MESH_PORT = 7947

/** Captures all gossip datagrams sent between members from now on, in order. */
function captureGossip(cluster: SimSpeakerCluster): WireDatagram[] {
  const captured: WireDatagram[] = []
  cluster.network.onDatagram = (datagram) => {
    if (datagram.to.port === MEMBERLIST_PORT) captured.push(datagram)
    return false
  }
  return captured
}

/** Resends each captured datagram to each of the given addresses, spoofing its original source. */
function replay(cluster: SimSpeakerCluster, captured: readonly WireDatagram[], addresses: readonly string[]): void {
  for (const datagram of captured) {
    for (const address of addresses) {
      cluster.network.injectDatagram({ ...datagram, to: { address, port: MEMBERLIST_PORT } })
    }
  }
}

test('replaying all gossip of a long-dead node does not revive it', async () => {
  const cluster = new SimSpeakerCluster({ nodes: 3 })
  const captured = captureGossip(cluster)
  await cluster.start([KEY, KEY, KEY])
  await cluster.advance(5000)
  const dead = cluster.getNode(2)
  cluster.crash(dead)
  const replayed = captured.filter(({ from }) => from.address === dead.address)
  await cluster.advance(FORGOTTEN_MS)
  const record = cluster.startRecording(cluster.ips, 50)
  for (let times = 0; times < 3; times++) {
    replay(cluster, replayed, [formatSimNodeAddress(0), formatSimNodeAddress(1)])
    await cluster.advance(FORGOTTEN_MS)
  }
  assert.deepEqual([record.stop().maxUnansweredMs, record.changeCount], [0, 0])
})

for (const seed of [5, 6, 7]) {
  test(`a restarted speaker whose clock is behind refutes its replayed leave message within 2 s (seed ${seed})`, async () => {
    const cluster = await SimSpeakerCluster.startAll({ nodes: 3, seed }, KEY)
    const captured = captureGossip(cluster)

    const before = cluster.getNode(2)
    await cluster.terminate(before)
    const leave = captured.filter(({ from }) => from.address === before.address).slice(0, 1)

    for (const number of [0, 1]) {
      await cluster.terminate(cluster.getNode(number))
      await cluster.restart(number, KEY)
      await cluster.advance(5000)
    }

    cluster.clock.stepWallClock(-3_600_000)
    const restarted = await cluster.restart(2, KEY)
    await cluster.advance(5000)

    const owned = cluster.listOwnedAddresses(restarted)
    const record = cluster.startRecording(cluster.ips, 50)
    replay(cluster, leave, [formatSimNodeAddress(0), formatSimNodeAddress(1)])
    await cluster.advance(5000)

    assert.deepEqual(
      [record.stop().maxUnansweredMs, cluster.listOwnedAddresses(restarted), cluster.findOwnershipViolations()],
      [0, owned, []],
    )
    assert.ok(
      record.maxDuplicateMs > 0 && record.maxDuplicateMs <= 2100,
      `addresses had several owners for ${record.maxDuplicateMs} ms`,
    )
  })
}

/**
 * Time in milliseconds for memberlist to declare a member dead, plus 3 s in which a BFD session that is still Up
 * overrides it.
 */
const MEMBERLIST_OVERRIDE_MS = 11_000

for (const nodes of [3, 10]) {
  test(`memberlist declares one of ${nodes} nodes dead although an attacker keeps releasing its delayed BFD packets`, async () => {
    const cluster = await SimSpeakerCluster.startAll({ nodes, services: 30 }, KEY)
    const victim = cluster.getOwner(cluster.ips[0] ?? '')

    // The attacker holds back the victim's BFD packets, and releases one to each node every 250 ms.
    const delayed = new Map<string, WireDatagram[]>()
    cluster.network.onDatagram = (datagram) => {
      const { from, to } = datagram
      const isDelayed = to.port === BFD_MESH_PORT && from.address === victim.address
      if (isDelayed) delayed.set(to.address, [...(delayed.get(to.address) ?? []), datagram])
      return isDelayed
    }

    let packetsLeft = 0
    const releaseNext = () => {
      packetsLeft = 0
      for (const datagrams of delayed.values()) {
        const [next] = datagrams.splice(0, 1)
        if (next) cluster.network.injectDatagram(next)
        packetsLeft += datagrams.length
      }
      cluster.clock.after(250, releaseNext)
    }
    releaseNext()

    const before = cluster.startRecording()
    await cluster.advance(8000)
    assert.equal(before.stop().changeCount, 0)

    cluster.crash(victim)
    assert.ok(await cluster.waitForUniqueOwners(MEMBERLIST_OVERRIDE_MS))
    assert.ok(packetsLeft > 10, 'delayed BFD packets must still be arriving')
  })
}

/** Starts a TCP proxy that forwards every connection from one endpoint to another, and counts the connections. */
async function startTcpRelay(
  cluster: SimSpeakerCluster,
  at: SocketAddress,
  to: SocketAddress,
): Promise<{ passed: number }> {
  const network = cluster.network.addHost(at.address)
  const count = { passed: 0 }
  const pass = async (caller: ByteStream): Promise<void> => {
    count.passed++
    const called = await network.connectStream(to, { timeoutMs: 1000 })
    pipeStream(caller, called)
    pipeStream(called, caller)
  }
  const onReceived = (caller: ByteStream): void => runInBackground('a relay', pass(caller))
  await network.listenStreams({ local: at, onReceived, onError() {} })
  return count
}

function pipeStream(one: ByteStream, other: ByteStream): void {
  one.listen({ onData: (bytes) => other.write(bytes), onEnd: () => other.end(), onClose: () => other.destroy() })
}

test('a node that changed its IP keeps its name when an attacker at the old IP replays its gossip and relays the conflict check back to it', async () => {
  const cluster = new SimSpeakerCluster({ nodes: 3 })
  const captured = captureGossip(cluster)
  await cluster.start([KEY, KEY, KEY])
  await cluster.advance(5000)

  const before = cluster.getNode(1)
  cluster.crash(before)
  const replayed = captured.filter(({ from }) => from.address === before.address)
  const restarted = await cluster.restart(NEW_ADDRESS_INDEX, { ...KEY, name: before.name })
  await cluster.advance(FORGOTTEN_MS)
  const owned = cluster.listOwnedAddresses(restarted)

  const [oldEndpoint, newEndpoint] = [before, restarted].map(({ address }) => ({ address, port: MEMBERLIST_PORT }))
  assert.ok(oldEndpoint && newEndpoint && owned.length > 0)
  const relayed = await startTcpRelay(cluster, oldEndpoint, newEndpoint)

  const record = cluster.startRecording(cluster.ips, 50)
  for (let times = 0; times < 5; times++) {
    replay(cluster, replayed, [restarted.address])
    await cluster.advance(3000)
  }

  assert.ok(relayed.passed > 0, 'the node must have contacted its old address')
  assert.deepEqual(
    [cluster.countLogEvents('nameInUse'), record.stop().changeCount, cluster.listOwnedAddresses(restarted)],
    [0, 0, owned],
  )
})

for (const { clocks, behindMs, maxDisruptionMs } of [
  { clocks: 'right', behindMs: 0, maxDisruptionMs: 0 },
  { clocks: 'an hour behind', behindMs: 3_600_000, maxDisruptionMs: 1000 },
] as const) {
  test(`replaying all gossip about crashes and restarts in random order leaves the owners unchanged (clocks: ${clocks})`, async (context) => {
    const cluster = new SimSpeakerCluster({ nodes: 4 })
    const captured = captureGossip(cluster)
    await cluster.start([KEY, KEY, KEY, KEY])
    await cluster.advance(5000)

    cluster.crash(cluster.getNode(3))
    await cluster.advance(5000)
    cluster.clock.stepWallClock(-behindMs)
    for (const number of [3, 0, 1, 2]) {
      if (number < 3) await cluster.terminate(cluster.getNode(number))
      await cluster.restart(number, KEY)
      await cluster.advance(5000)
    }

    const replayed = captured.splice(0).toSorted(() => cluster.random() - 0.5)
    const owned = cluster.ips.map((ip) => cluster.listResponders(ip))
    const record = cluster.startRecording(cluster.ips, 10)
    for (let at = 0; at < replayed.length; at += 20) {
      const addresses = cluster.nodes.map(({ address }) => address)
      replay(cluster, replayed.slice(at, at + 20), addresses)
      await cluster.advance(50)
    }
    await cluster.advance(5000)

    context.diagnostic(
      `${replayed.length} packets; unannounced for ${record.stop().maxUnansweredMs} ms, several owners for ${record.maxDuplicateMs} ms`,
    )
    assert.ok(record.maxUnansweredMs <= maxDisruptionMs && record.maxDuplicateMs <= maxDisruptionMs)
    const after = cluster.ips.map((ip) => cluster.listResponders(ip))
    assert.deepEqual(after, owned)
  })
}

test('replayed gossip about a dead node misleads a freshly started speaker only once, for at most 8 s', async (context) => {
  const cluster = new SimSpeakerCluster({ nodes: 4 })
  const captured = captureGossip(cluster)
  await cluster.start([KEY, KEY, KEY, KEY])
  await cluster.advance(5000)

  const dead = cluster.getNode(3)
  cluster.crash(dead)
  const replayed = captured.filter(({ from }) => from.address === dead.address)
  await cluster.advance(FORGOTTEN_MS)
  await cluster.terminate(cluster.getNode(0))
  await cluster.restart(0, KEY)
  await cluster.advance(5000)

  const spans: number[] = []
  for (let times = 0; times < 3; times++) {
    const record = cluster.startRecording(cluster.ips, 100)
    replay(cluster, replayed, [formatSimNodeAddress(0)])
    await cluster.advance(FORGOTTEN_MS)
    spans.push(record.stop().maxUnansweredMs)
  }

  context.diagnostic(`addresses were unannounced for ${spans.join(', ')} ms`)
  assert.ok((spans[0] ?? 0) <= 8000)
  assert.deepEqual(spans.slice(1), [0, 0])
})
