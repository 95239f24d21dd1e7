// SPDX-License-Identifier: Apache-2.0
/** Tests in simulated time that each move is recorded once, with its previous node, its cause and its gap. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AddressMove } from '../../src/findings/address-move.ts'
import { MetricRegistry } from '../../src/lib/metric-registry.ts'
import { buildBgpAdvertisement, buildPeerObject } from '../framework/builders/model/kube-objects.ts'
import { IDLE_BGP_ANNOUNCER } from '../framework/builders/speaker/connection-forwarding-fixture.ts'
import {
  buildServiceObjects,
  FAST_DETECTOR,
  SimSpeakerCluster,
  type SpeakerNodeSettings,
} from '../framework/fake/speaker-cluster.ts'
import type { SimSpeakerNode } from '../framework/fake/speaker-node.ts'

/** A node may fail up to one heartbeat after its last one. The client samples every 5 ms. */
const MAX_GAP_ERROR_MS = 120

type RecordedMove = AddressMove & Readonly<{ key: string; to: string }>

/** A cluster whose moves are collected from the start. `owner` announces the first address. */
class ObservedCluster {
  readonly cluster: SimSpeakerCluster
  readonly #moves: RecordedMove[] = []
  readonly #settings: SpeakerNodeSettings

  constructor(cluster: SimSpeakerCluster, settings: SpeakerNodeSettings) {
    this.cluster = cluster
    this.#settings = settings
    for (const node of cluster.nodes) this.#observe(node)
  }

  #observe({ name, speaker }: SimSpeakerNode): void {
    speaker.observe({ onMoved: (key, move) => this.#moves.push({ ...move, key, to: name }) })
  }

  async restart(number: number): Promise<void> {
    const node = await this.cluster.addSpeaker(number, this.#settings)
    this.#observe(node)
    await this.cluster.runUntilSettled(node.speaker.start())
  }

  /**
   * Runs a change, and checks that exactly the addresses whose owner has changed are recorded, each with the nodes that
   * a client saw. Returns the moves, and the longest time without an ARP reply.
   */
  async change(action: () => unknown, settleMs = 8000) {
    const { cluster } = this
    const listOwners = () => cluster.ips.map((ip) => cluster.listResponders(ip).join())
    const before = listOwners()
    const client = cluster.startRecording(cluster.ips.slice(0, 8))

    await action()
    await cluster.advance(settleMs)

    const expected = listOwners().flatMap((to, at) =>
      to === before[at] ? [] : `default/web-${cluster.ips[at]?.replaceAll('.', '-')} ${before[at]} ${to}`,
    )
    const moves = this.takeMoves()
    assert.deepEqual(moves.map(({ key, from, to }) => `${key} ${from} ${to}`).toSorted(), expected.toSorted())
    return { moves, unansweredMs: client.stop().maxUnansweredMs }
  }

  takeMoves(): readonly RecordedMove[] {
    return this.#moves.splice(0)
  }
}

async function start(nodes: number, settings: SpeakerNodeSettings = FAST_DETECTOR, services = 8) {
  const cluster = await SimSpeakerCluster.startAll({ nodes, services }, settings)
  const owner = cluster.getOwner(cluster.ips[0] ?? '')
  return { cluster, observed: new ObservedCluster(cluster, settings), owner, number: cluster.nodes.indexOf(owner) }
}

/** Returns the distinct causes, each with its gap. */
function summarize({ moves }: Readonly<{ moves: readonly RecordedMove[] }>): string {
  return [...new Set(moves.map(({ cause, gapMilliseconds = 'unknown' }) => `${cause} ${gapMilliseconds}`))].join()
}

test('a new cluster and a new Service record no move', async () => {
  const { cluster } = await start(5)
  cluster.addServices(8)
  await cluster.advance(3000)

  assert.deepEqual([cluster.findOwnershipViolations(), cluster.countLogEvents('serviceMoved')], [[], 0])
})

for (const { name, nodes, settings, fault } of [
  { name: 'a power loss', nodes: 5, settings: FAST_DETECTOR, fault: 'crash' },
  { name: 'a power loss in a cluster of two', nodes: 2, settings: FAST_DETECTOR, fault: 'crash' },
  { name: 'a power loss with the grace period', nodes: 3, settings: {}, fault: 'crash' },
  { name: 'a killed speaker', nodes: 3, settings: FAST_DETECTOR, fault: 'kill' },
] as const) {
  test(`${name} is recorded with the gap that a client sees, and the restart as a failback`, async () => {
    const { cluster, observed, owner, number } = await start(nodes, settings)

    const { moves, unansweredMs } = await observed.change(() => cluster[fault](owner))
    assert.notEqual(moves.length, 0)
    for (const { cause, gapMilliseconds = Number.NaN } of moves) {
      assert.equal(cause, 'speakerDied')
      assert.ok(
        Math.abs(gapMilliseconds - unansweredMs) <= MAX_GAP_ERROR_MS,
        `${gapMilliseconds} ms, ${unansweredMs} ms`,
      )
    }

    if (fault === 'kill') cluster.network.kill(owner.address) // The new speaker adds the host again.
    const failback = await observed.change(() => observed.restart(number))
    assert.deepEqual([summarize(failback), failback.unansweredMs], ['failback unknown', 0])
  })
}

test('a drain and a stopped speaker are recorded without a gap, and no gap is assumed for an undrain', async () => {
  const { cluster, observed, owner, number } = await start(3)

  for (const [action, expected] of [
    [() => cluster.setDrained(number), 'drained 0'],
    [() => cluster.setDrained(number, false), 'failback unknown'],
    [() => cluster.terminate(owner), 'speakerStopped 0'],
  ] as const) {
    const result = await observed.change(action)
    assert.deepEqual([summarize(result), result.unansweredMs], [expected, 0])
  }
})

test('a speaker that restarts within the grace period records no move', async () => {
  const { cluster, observed, owner, number } = await start(3, {})
  cluster.crash(owner)
  await observed.restart(number)
  await cluster.advance(8000)

  assert.deepEqual([cluster.findOwnershipViolations(), observed.takeMoves()], [[], []])
})

test('a delayed failback is recorded when it happens', async () => {
  const { cluster, observed, owner, number } = await start(3, { electionOptions: { failback: 'manual' } })
  await observed.change(() => cluster.terminate(owner))

  assert.equal(summarize(await observed.change(() => observed.restart(number))), '')
  assert.equal(summarize(await observed.change(() => cluster.requestFailback(number))), 'failback unknown')
})

test('a failing health check and its recovery are recorded', async () => {
  const annotations = { 'metallb.io/healthCheckNodePort': '8080' }
  const settings = { healthyPorts: [8080] }
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3, getAnnotations: () => annotations }, settings)
  await cluster.advance(10_000)
  const observed = new ObservedCluster(cluster, settings)
  const { healthyPorts } = cluster.getOwner(cluster.ips[0] ?? '')

  assert.equal(summarize(await observed.change(() => healthyPorts.clear(), 15_000)), 'healthCheckFailing unknown')
  assert.equal(summarize(await observed.change(() => healthyPorts.add(8080), 15_000)), 'failback unknown')
})

test('a Pod that moves is recorded, even if the Service had no endpoint in between', async () => {
  const { cluster, observed } = await start(3, FAST_DETECTOR, 1)
  const putPod = (node: number) => {
    for (const object of buildServiceObjects(cluster.ips[0] ?? '', {}, { node, isLocal: true })) cluster.api.put(object)
  }
  await observed.change(() => putPod(0))

  assert.equal(summarize(await observed.change(() => putPod(1))), 'podMoved unknown')

  const afterOutage = await observed.change(async () => {
    putPod(9) // No such node exists.
    await cluster.advance(5000)
    putPod(2)
  })
  assert.equal(summarize(afterOutage), 'podMoved unknown')
})

for (const { name, begin, end } of [
  {
    name: 'a pause',
    begin: (cluster: SimSpeakerCluster, node: SimSpeakerNode) => cluster.stop(node),
    end: (cluster: SimSpeakerCluster, node: SimSpeakerNode) => cluster.resume(node),
  },
  {
    name: 'a pulled cable',
    begin(cluster: SimSpeakerCluster, node: SimSpeakerNode) {
      cluster.setLinks(node, [{ name: 'eth0', carrier: false }])
      cluster.isolate(node)
    },
    end(cluster: SimSpeakerCluster, node: SimSpeakerNode) {
      cluster.network.heal()
      cluster.setLinks(node, ['eth0'])
    },
  },
]) {
  for (const outageMs of [10_000, 60_000]) {
    test(`${name} of ${outageMs} ms is recorded as a lost speaker, and its end as a failback`, async () => {
      const { cluster, observed, owner } = await start(3)

      assert.match(summarize(await observed.change(() => begin(cluster, owner), outageMs)), /^speakerDied \d/)
      assert.equal(summarize(await observed.change(() => end(cluster, owner))), 'failback unknown')
    })
  }
}

test('a switch that is off for a while records no move', async () => {
  const { cluster, observed } = await start(3)
  // With an address in the pool's network, a node without a carrier leaves its addresses to its peers.
  const setCarrier = (carrier: boolean) => {
    for (const node of cluster.nodes) {
      cluster.setLinks(node, [{ name: 'eth0', carrier, addresses: [{ address: node.address, prefixBits: 8 }] }])
    }
  }
  setCarrier(true)
  await cluster.advance(5000)
  observed.takeMoves()

  setCarrier(false)
  for (const node of cluster.nodes) cluster.isolate(node)
  await cluster.advance(20_000)
  cluster.network.heal()
  setCarrier(true)
  await cluster.advance(15_000)

  assert.deepEqual([cluster.findOwnershipViolations(), observed.takeMoves()], [[], []])
})

for (const outageMs of [20_000, 90_000]) {
  test(`after a partition of ${outageMs} ms, only the node that was cut off records a failback`, async () => {
    const { cluster, observed, owner } = await start(3)
    const owned = cluster.listOwnedAddresses(owner)
    cluster.isolate(owner)
    await cluster.advance(outageMs)
    observed.takeMoves()

    cluster.network.heal()
    await cluster.advance(15_000)

    assert.deepEqual(
      observed.takeMoves().map(({ to, cause }) => `${to} ${cause}`),
      owned.map(() => `${owner.name} failback`),
    )
  })
}

test('a cluster with a partial BFD mesh records the true previous nodes, and only the gaps that it knows', async () => {
  const { cluster, observed, owner, number } = await start(34, FAST_DETECTOR, 100)
  await observed.change(() => cluster.setDrained(number), 4000)
  assert.equal(summarize(await observed.change(() => cluster.setDrained(number, false), 4000)), 'failback unknown')

  const monitors = cluster.nodes.filter(({ membership }) => membership.speakerList.getBfdState(owner.name) === 'Up')
  const { moves } = await observed.change(() => cluster.crash(owner), 2000)

  assert.ok(moves.some(({ gapMilliseconds }) => gapMilliseconds === undefined))
  for (const { to, cause, gapMilliseconds } of moves) {
    assert.deepEqual([cause, gapMilliseconds !== undefined], ['speakerDied', monitors.some(({ name }) => name === to)])
  }
})

test('BGP routes are counted once by cause, whether their node withdraws them or dies', async () => {
  const { cluster } = await start(4, { ...FAST_DETECTOR, bgpAnnouncer: IDLE_BGP_ANNOUNCER })
  cluster.api.put(buildPeerObject('tor'))
  cluster.api.put(buildBgpAdvertisement('all'))
  await cluster.advance(1000)

  cluster.setDrained(1)
  await cluster.advance(5000)
  cluster.crash(cluster.getNode(0))
  await cluster.advance(5000)

  const series: string[] = []
  for (const { name, speaker } of cluster.nodes) {
    const metrics = new MetricRegistry()
    speaker.moveStats.register(metrics)
    const lines = (await metrics.render()).match(/(?<=^metallb_speaker_moves_total\{protocol="bgp",).* [1-9]\d*$/gm)
    series.push(...(lines ?? []).map((line) => `${name} ${line}`))
  }
  assert.deepEqual(series, ['node1 cause="speakerDied"} 8', 'node1 cause="drained"} 8'])
  assert.equal(cluster.countLogEvents('routesWithdrawn'), 8)
})

for (const [services, records] of [
  [500, 500],
  [501, 1],
] as const) {
  test(`a dead speaker's routes for ${services} Services make ${records} log lines`, async () => {
    const { cluster } = await start(3, { ...FAST_DETECTOR, bgpAnnouncer: IDLE_BGP_ANNOUNCER }, services)
    cluster.api.put(buildPeerObject('tor'))
    cluster.api.put(buildBgpAdvertisement('all'))
    await cluster.advance(1000)

    cluster.crash(cluster.getNode(0))
    await cluster.advance(5000)

    assert.equal(cluster.countLogEvents('routesWithdrawn'), records)
  })
}
