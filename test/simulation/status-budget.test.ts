// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the combined API server load of all speakers in a large cluster: the write rate and the number of status
 * objects.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MAX_SPEAKER_WRITES_PER_SECOND } from '../../src/daemon/write-rate-limits.ts'
import { createLog } from '../../src/lib/log.ts'
import type { Service } from '../../src/model/service/service.ts'
import { planBgp } from '../../src/plan/bgp.ts'
import { isBgpStatusReporter } from '../../src/plan/elect-bgp-status-writer.ts'
import { planL2 } from '../../src/plan/l2.ts'
import type { ClusterState } from '../../src/plan/planner-input.ts'
import { BGP_STATUS_KIND, buildBgpStatusContent } from '../../src/speaker/status/service-status-kinds.ts'
import { StatusObjectCountLimiter } from '../../src/speaker/status/status-object-count-limiter.ts'
import { SpeakerStatusReporter } from '../../src/speaker/status/status-reporter.ts'
import {
  buildBgpAdvertisement,
  buildClusterState,
  buildL2Advertisement,
  buildNode,
  buildPeer,
  buildReadyEndpoint,
  buildService,
} from '../framework/builders/plan/cluster-state-fixture.ts'
import { SAMPLE_PEER_STATS } from '../framework/builders/speaker/bgp-peers-fixture.ts'
import { SimClock } from '../framework/fake/clock.ts'
import { SimLinks } from '../framework/fake/network-links.ts'
import { StatusWriteRecorder } from '../framework/fake/status-write-recorder.ts'

const MINUTE_MS = 60_000

/**
 * Builds the planner input of a cluster. Every fourth Service has the policy Local, and each has endpoints on three
 * nodes.
 */
function buildClusterInput(nodes: number, services: number) {
  const names = Array.from({ length: nodes }, (_, at) => `node-${at}`)
  const all = Array.from({ length: services }, (_, at) => {
    const ips = [`10.0.${at >> 8}.${at & 255}`]
    const externalTrafficPolicy = at % 4 === 0 ? ('Local' as const) : ('Cluster' as const)
    const parsedService = buildService({ key: `default/web-${at}`, name: `web-${at}`, ips, externalTrafficPolicy })
    return { parsedService, endpoints: [0, 1, 2].map((next) => buildReadyEndpoint(names[(at + next) % nodes] ?? '')) }
  })
  const sketch = { nodes: names.map((name) => buildNode(name)), bgp: [buildBgpAdvertisement(names)] }
  const peers = [buildPeer('tor-1', names), buildPeer('tor-2', names)]
  return {
    names,
    all,
    advertised: buildClusterState({ ...sketch, peers }),
    unadvertised: buildClusterState({ ...sketch, bgp: [], peers }),
  }
}

class StatusWriterCluster {
  readonly clock = new SimClock()
  readonly store = new StatusWriteRecorder(this.clock)
  readonly #services: ReturnType<typeof buildClusterInput>['all']
  readonly #speakers = new Map<string, SpeakerStatusReporter>()
  cluster: ClusterState

  constructor({ all, unadvertised }: ReturnType<typeof buildClusterInput>) {
    this.#services = all
    this.cluster = unadvertised
  }

  async start(...names: readonly string[]): Promise<void> {
    for (const name of names) {
      const speaker = new SpeakerStatusReporter({
        api: this.store,
        namespace: 'metallb-system',
        node: name,
        links: new SimLinks([]),
        excludeInterfaces: [],
        liveSpeakers: () => this.cluster.speakers,
        reportsBgp: (key) => this.#isReporter(name, key),
        explainNotAnnounced: () => null,
        otherSender: () => null,
        waitUntilReachable: async () => {},
        waitUntilPlanned: async () => {},
        peers: { ...SAMPLE_PEER_STATS, node: name },
        clock: this.clock,
        log: createLog('none'),
      })
      this.#speakers.set(name, speaker)
      for (const each of this.cluster.model.peers) speaker.onSessionEvent({ type: 'up', peer: each.name, local: null })
      speaker.observer.onConfigProblems([])
      this.#plan(name, speaker)
      await speaker.start(null)
    }
  }

  /** Applies a new cluster state to all speakers at once, and replans all Services. */
  replan(advertised: ClusterState): void {
    this.cluster = advertised
    for (const [name, speaker] of this.#speakers) this.#plan(name, speaker)
  }

  /** Simulates the death of a node and the deletion of its speaker Pod. */
  async removeNode(name: string): Promise<void> {
    await this.#speakers.get(name)?.stop()
    this.#speakers.delete(name)
    this.store.garbageCollect(name)
    this.replan({ ...this.cluster, speakers: new Set(this.#speakers.keys()) })
  }

  /** Reports that a node has handed over everything that other nodes can announce. */
  markDrained(name: string): void {
    const status = { id: '', remaining: 0, layer2Services: [], bgpServices: [], memberlistDisabled: false }
    this.#speakers
      .get(name)
      ?.observer.onDrainChanged({ status, message: `node ${name} is drained and announces nothing` })
  }

  /** Advances simulated time by `ms` and returns the number of API writes during that time. */
  async advanceAndCountWrites(ms: number): Promise<number> {
    const before = this.store.writeTimesMs.length
    await this.clock.advance(ms)
    return this.store.writeTimesMs.length - before
  }

  async stop(): Promise<void> {
    await Promise.all(this.#speakers.values().map((speaker) => speaker.stop()))
  }

  #plan(name: string, { observer }: SpeakerStatusReporter): void {
    for (const { parsedService, endpoints } of this.#services) {
      const bgp = planBgp(parsedService, endpoints, { clusterState: this.cluster, node: name })
      const l2 = this.cluster.model.l2ByPool.get('a')?.length
        ? planL2(parsedService, endpoints, { clusterState: this.cluster, node: name })
        : null
      observer.onPlanned({ key: parsedService.key, uid: '', l2, bgp, healthCheck: null })
    }
  }

  #isReporter(name: string, key: string): boolean {
    const found = this.#services[Number(key.split('-')[1])]
    return (
      found !== undefined &&
      isBgpStatusReporter(found.parsedService, found.endpoints, { clusterState: this.cluster, node: name })
    )
  }
}

test('100 nodes write one ServiceBGPStatus for each of 1,000 Services, within the cluster-wide rate limit', async () => {
  const plan = buildClusterInput(100, 1000)
  const cluster = new StatusWriterCluster(plan)
  const { store } = cluster
  await cluster.start(...plan.names)
  await cluster.advanceAndCountWrites(MINUTE_MS)
  assert.equal(store.listByKind('ConfigurationState').length, 100)
  const before = store.events

  cluster.replan(plan.advertised)
  const written = await cluster.advanceAndCountWrites(5 * MINUTE_MS)
  const statuses = store.listByKind('ServiceBGPStatus')
  assert.deepEqual([statuses.length, new Set(statuses.map((each) => each.service)).size], [1000, 1000])
  assert.ok(statuses.every(({ hasStatus }) => hasStatus))
  assert.equal(store.events - before, 1000)
  assert.equal(written, 3000, 'each Service needs three writes: the object, its status and one Event')

  cluster.replan(plan.advertised)
  assert.equal(await cluster.advanceAndCountWrites(MINUTE_MS), 0, 'replanning without a change must write nothing')

  const [gone = ''] = plan.names
  const reportedByGone = statuses.filter((each) => each.node === gone).length
  await cluster.removeNode(gone)
  assert.equal(
    await cluster.advanceAndCountWrites(MINUTE_MS),
    3 * reportedByGone,
    'other nodes must take over the statuses of the lost node',
  )
  assert.equal(new Set(store.listByKind('ServiceBGPStatus').map((each) => each.service)).size, 1000)

  cluster.replan(plan.advertised)
  await cluster.start(gone)
  await cluster.advanceAndCountWrites(20 * MINUTE_MS)
  assert.equal(store.listByKind('ServiceBGPStatus').length, 1000)
  assert.ok(
    store.maxWritesPerSecond <= MAX_SPEAKER_WRITES_PER_SECOND,
    `${store.maxWritesPerSecond} writes in one second`,
  )
  await cluster.stop()
})

test('a small cluster writes one ServiceBGPStatus per Service and node, as MetalLB does', async () => {
  const plan = buildClusterInput(3, 100)
  const cluster = new StatusWriterCluster(plan)
  await cluster.start(...plan.names)
  await cluster.advanceAndCountWrites(MINUTE_MS)
  const before = cluster.store.events
  cluster.replan(plan.advertised)
  await cluster.advanceAndCountWrites(MINUTE_MS)
  assert.equal(cluster.store.listByKind('ServiceBGPStatus').length, 300)
  assert.equal(cluster.store.events - before, 100)
  await cluster.stop()
})

for (const nodes of [3, 10]) {
  test(`${nodes} nodes write the statuses and Events of 2,000 new Services within 90 s and within the rate limit`, async () => {
    const plan = buildClusterInput(nodes, 2000)
    const cluster = new StatusWriterCluster(plan)
    await cluster.start(...plan.names)
    await cluster.advanceAndCountWrites(MINUTE_MS)
    cluster.replan(
      buildClusterState({ nodes: plan.names.map((name) => buildNode(name)), l2: [buildL2Advertisement(plan.names)] }),
    )
    await cluster.advanceAndCountWrites(90_000)
    assert.equal(cluster.store.listByKind('ServiceL2Status').filter(({ hasStatus }) => hasStatus).length, 2000)
    assert.equal(await cluster.advanceAndCountWrites(MINUTE_MS), 0)
    assert.ok(
      cluster.store.maxWritesPerSecond <= MAX_SPEAKER_WRITES_PER_SECOND,
      `${cluster.store.maxWritesPerSecond} writes in one second`,
    )
    await cluster.stop()
  })
}

test('the speakers write no status in the first second after announcing 2,000 Services', async () => {
  const plan = buildClusterInput(3, 2000)
  const cluster = new StatusWriterCluster(plan)
  await cluster.start(...plan.names)
  await cluster.advanceAndCountWrites(MINUTE_MS)
  cluster.replan(plan.advertised)
  assert.equal(await cluster.advanceAndCountWrites(999), 0)
  assert.ok((await cluster.advanceAndCountWrites(3000)) > MAX_SPEAKER_WRITES_PER_SECOND)
  await cluster.stop()
})

test('one of 300 nodes writes its drain status immediately, although its rate limit allows only one status write every 4 s', async () => {
  const plan = buildClusterInput(300, 3000)
  const cluster = new StatusWriterCluster(plan)
  const [name = ''] = plan.names
  await cluster.start(name)
  await cluster.advanceAndCountWrites(MINUTE_MS)
  cluster.replan(plan.advertised)
  const before = cluster.store.events
  cluster.markDrained(name)
  await cluster.advanceAndCountWrites(100)
  assert.equal(cluster.store.events - before, 1)
  await cluster.stop()
})

test('1,000 nodes with 10,000 Services need about 13,000 status objects in total', () => {
  const { names, all, advertised } = buildClusterInput(1000, 10_000)
  const listReporters = (parsedService: Service, endpoints: (typeof all)[number]['endpoints']) =>
    names.filter((name) => {
      const context = { clusterState: advertised, node: name }
      return (
        planBgp(parsedService, endpoints, context).announce && isBgpStatusReporter(parsedService, endpoints, context)
      )
    })
  for (const { parsedService, endpoints } of all.filter((_, at) => at % 501 === 0)) {
    assert.equal(listReporters(parsedService, endpoints).length, 1, parsedService.key)
  }
  const statusCounts = names.slice(0, 10).map((name) => countReportedServices(name, { all, advertised }))
  const mean = statusCounts.reduce((sum, count) => sum + count, 0) / statusCounts.length
  // The expected mean is ten: 10,000 Services on 1,000 nodes.
  assert.ok(mean > 5 && mean < 15, `each node writes ${mean} statuses on average`)
  const [states, sessions] = [names.length, names.length * advertised.model.peers.length]
  assert.ok(all.length + states + sessions <= 20_000)
})

/** Returns the number of Services for which a node of a large cluster writes the ServiceBGPStatus. */
function countReportedServices(
  name: string,
  { all, advertised }: Pick<ReturnType<typeof buildClusterInput>, 'all' | 'advertised'>,
): number {
  const reported = new Set<string>()
  const clock = new SimClock()
  const sampling = new StatusObjectCountLimiter({
    statusKind: BGP_STATUS_KIND,
    clock,
    liveSpeakers: () => advertised.speakers,
    isReporter(key) {
      const found = all[Number(key.split('-')[1])]
      return (
        found !== undefined &&
        isBgpStatusReporter(found.parsedService, found.endpoints, { clusterState: advertised, node: name })
      )
    },
    isWritten: () => false,
    publish: (key, status) => (status ? reported.add(key) : reported.delete(key)),
  })
  for (const { parsedService, endpoints } of all) {
    sampling.set(
      parsedService.key,
      buildBgpStatusContent(planBgp(parsedService, endpoints, { clusterState: advertised, node: name })),
    )
  }
  sampling.close()
  return reported.size
}
