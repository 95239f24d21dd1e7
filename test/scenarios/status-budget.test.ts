// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the combined API server load of all speakers in a large cluster: the write rate and the number of status
 * objects.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createLog } from '../../src/lib/log.ts'
import type { Service } from '../../src/model/service.ts'
import { planBgp } from '../../src/plan/bgp.ts'
import { planL2 } from '../../src/plan/l2.ts'
import { reportsBgp } from '../../src/plan/reporter.ts'
import type { World } from '../../src/plan/world.ts'
import { WRITES_PER_SECOND } from '../../src/programs/daemon/status-budget.ts'
import { Reports } from '../../src/programs/speaker/status/reports.ts'
import { Sampling } from '../../src/programs/speaker/status/sampling.ts'
import { BGP_STATUS, bgpAnswerOf } from '../../src/programs/speaker/status/status-forms.ts'
import { bgpAd, l2Ad, node, peer, ready, service, world } from '../plan/sample-world.ts'
import { SimClock } from '../sim/clock.ts'
import { StatusStore } from '../sim/status-store.ts'
import { SimLinks } from '../sim/wire.ts'
import { READINGS } from '../speaker/peers-sample.ts'

const MINUTES_MS = 60_000

/**
 * Builds the planner input of a cluster. Every fourth Service has the policy Local, and each has endpoints on three
 * nodes.
 */
function clusterOf(nodes: number, services: number) {
  const names = Array.from({ length: nodes }, (_, at) => `node-${at}`)
  const all = Array.from({ length: services }, (_, at) => {
    const ips = [`10.0.${at >> 8}.${at & 255}`]
    const externalTrafficPolicy = at % 4 === 0 ? ('Local' as const) : ('Cluster' as const)
    const asked = service({ key: `default/web-${at}`, name: `web-${at}`, ips, externalTrafficPolicy })
    return { asked, endpoints: [0, 1, 2].map((next) => ready(names[(at + next) % nodes] ?? '')) }
  })
  const sketch = { nodes: names.map((name) => node(name)), bgp: [bgpAd(names)] }
  const peers = [peer('tor-1', names), peer('tor-2', names)]
  return { names, all, there: world({ ...sketch, peers }), silent: world({ ...sketch, bgp: [], peers }) }
}

class Cluster {
  readonly clock = new SimClock()
  readonly store = new StatusStore(this.clock)
  readonly #services: ReturnType<typeof clusterOf>['all']
  readonly #speakers = new Map<string, Reports>()
  world: World

  constructor({ all, silent }: ReturnType<typeof clusterOf>) {
    this.#services = all
    this.world = silent
  }

  async start(...names: readonly string[]): Promise<void> {
    for (const name of names) {
      const speaker = new Reports({
        api: this.store,
        namespace: 'metallb-system',
        node: name,
        links: new SimLinks([]),
        excludeInterfaces: [],
        ring: () => this.world.speakers,
        reportsBgp: (key) => this.#reports(name, key),
        whySilent: () => null,
        otherSender: () => null,
        reachable: async () => {},
        decided: async () => {},
        peers: { ...READINGS, node: name },
        clock: this.clock,
        log: createLog('none'),
      })
      this.#speakers.set(name, speaker)
      for (const each of this.world.model.peers) speaker.session({ type: 'up', peer: each.name, local: null })
      speaker.observer.problems([])
      this.#plan(name, speaker)
      await speaker.begin(null)
    }
  }

  /** Applies a new cluster state to all speakers at once, and replans all Services. */
  changes(there: World): void {
    this.world = there
    for (const [name, speaker] of this.#speakers) this.#plan(name, speaker)
  }

  /** Simulates the death of a node and the deletion of its speaker Pod. */
  async loses(name: string): Promise<void> {
    await this.#speakers.get(name)?.stop()
    this.#speakers.delete(name)
    this.store.collect(name)
    this.changes({ ...this.world, speakers: new Set(this.#speakers.keys()) })
  }

  /** Reports that a node has handed over everything that other nodes can announce. */
  drained(name: string): void {
    const status = { id: '', remaining: 0, layer2Services: [], bgpServices: [], memberlistDisabled: false }
    this.#speakers.get(name)?.observer.drained({ status, message: `node ${name} is drained and announces nothing` })
  }

  /** Advances simulated time by `ms` and returns the number of API writes during that time. */
  async pass(ms: number): Promise<number> {
    const before = this.store.writesMs.length
    await this.clock.advance(ms)
    return this.store.writesMs.length - before
  }

  async stop(): Promise<void> {
    await Promise.all(this.#speakers.values().map((speaker) => speaker.stop()))
  }

  #plan(name: string, { observer }: Reports): void {
    for (const { asked, endpoints } of this.#services) {
      const bgp = planBgp(asked, endpoints, { world: this.world, node: name })
      const l2 = this.world.model.l2ByPool.get('a')?.length
        ? planL2(asked, endpoints, { world: this.world, node: name })
        : null
      observer.planned({ key: asked.key, uid: '', l2, bgp, gate: null })
    }
  }

  #reports(name: string, key: string): boolean {
    const found = this.#services[Number(key.split('-')[1])]
    return found !== undefined && reportsBgp(found.asked, found.endpoints, { world: this.world, node: name })
  }
}

test('100 nodes write one ServiceBGPStatus for each of 1,000 Services, within the cluster-wide rate limit', async () => {
  const plan = clusterOf(100, 1000)
  const cluster = new Cluster(plan)
  const { store } = cluster
  await cluster.start(...plan.names)
  await cluster.pass(MINUTES_MS)
  assert.equal(store.of('ConfigurationState').length, 100)
  const before = store.events

  cluster.changes(plan.there)
  const written = await cluster.pass(5 * MINUTES_MS)
  const statuses = store.of('ServiceBGPStatus')
  assert.deepEqual([statuses.length, new Set(statuses.map((each) => each.service)).size], [1000, 1000])
  assert.ok(statuses.every(({ hasStatus }) => hasStatus))
  assert.equal(store.events - before, 1000)
  assert.equal(written, 3000, 'each Service needs three writes: the object, its status and one Event')

  cluster.changes(plan.there)
  assert.equal(await cluster.pass(MINUTES_MS), 0, 'replanning without a change must write nothing')

  const [gone = ''] = plan.names
  const own = statuses.filter((each) => each.node === gone).length
  await cluster.loses(gone)
  assert.equal(await cluster.pass(MINUTES_MS), 3 * own, 'other nodes must take over the statuses of the lost node')
  assert.equal(new Set(store.of('ServiceBGPStatus').map((each) => each.service)).size, 1000)

  cluster.changes(plan.there)
  await cluster.start(gone)
  await cluster.pass(20 * MINUTES_MS)
  assert.equal(store.of('ServiceBGPStatus').length, 1000)
  assert.ok(store.mostInSecond <= WRITES_PER_SECOND, `${store.mostInSecond} writes in one second`)
  await cluster.stop()
})

test('a small cluster writes one ServiceBGPStatus per Service and node, as MetalLB does', async () => {
  const plan = clusterOf(3, 100)
  const cluster = new Cluster(plan)
  await cluster.start(...plan.names)
  await cluster.pass(MINUTES_MS)
  const before = cluster.store.events
  cluster.changes(plan.there)
  await cluster.pass(MINUTES_MS)
  assert.equal(cluster.store.of('ServiceBGPStatus').length, 300)
  assert.equal(cluster.store.events - before, 100)
  await cluster.stop()
})

for (const nodes of [3, 10]) {
  test(`${nodes} nodes write the statuses and Events of 2,000 new Services within 90 s and within the rate limit`, async () => {
    const plan = clusterOf(nodes, 2000)
    const cluster = new Cluster(plan)
    await cluster.start(...plan.names)
    await cluster.pass(MINUTES_MS)
    cluster.changes(world({ nodes: plan.names.map((name) => node(name)), l2: [l2Ad(plan.names)] }))
    await cluster.pass(90_000)
    assert.equal(cluster.store.of('ServiceL2Status').filter(({ hasStatus }) => hasStatus).length, 2000)
    assert.equal(await cluster.pass(MINUTES_MS), 0)
    assert.ok(cluster.store.mostInSecond <= WRITES_PER_SECOND, `${cluster.store.mostInSecond} writes in one second`)
    await cluster.stop()
  })
}

test('the speakers write no status in the first second after announcing 2,000 Services', async () => {
  const plan = clusterOf(3, 2000)
  const cluster = new Cluster(plan)
  await cluster.start(...plan.names)
  await cluster.pass(MINUTES_MS)
  cluster.changes(plan.there)
  assert.equal(await cluster.pass(999), 0)
  assert.ok((await cluster.pass(3000)) > WRITES_PER_SECOND)
  await cluster.stop()
})

test('one of 300 nodes reports its drain immediately, although its rate limit allows only one write every 4 s', async () => {
  const plan = clusterOf(300, 3000)
  const cluster = new Cluster(plan)
  const [name = ''] = plan.names
  await cluster.start(name)
  await cluster.pass(MINUTES_MS)
  cluster.changes(plan.there)
  const before = cluster.store.events
  cluster.drained(name)
  await cluster.pass(100)
  assert.equal(cluster.store.events - before, 1)
  await cluster.stop()
})

test('1,000 nodes with 10,000 Services need about 13,000 status objects in total', () => {
  const { names, all, there } = clusterOf(1000, 10_000)
  const reporters = (asked: Service, endpoints: (typeof all)[number]['endpoints']) =>
    names.filter((name) => {
      const site = { world: there, node: name }
      return planBgp(asked, endpoints, site).announce && reportsBgp(asked, endpoints, site)
    })
  for (const { asked, endpoints } of all.filter((_, at) => at % 501 === 0)) {
    assert.equal(reporters(asked, endpoints).length, 1, asked.key)
  }
  const told = names.slice(0, 10).map((name) => toldBy(name, { all, there }))
  const mean = told.reduce((sum, count) => sum + count, 0) / told.length
  // The expected mean is ten: 10,000 Services on 1,000 nodes.
  assert.ok(mean > 5 && mean < 15, `each node writes ${mean} statuses on average`)
  const [states, sessions] = [names.length, names.length * there.model.peers.length]
  assert.ok(all.length + states + sessions <= 20_000)
})

/** Returns the number of Services for which a node of a large cluster writes the ServiceBGPStatus. */
function toldBy(name: string, { all, there }: Pick<ReturnType<typeof clusterOf>, 'all' | 'there'>): number {
  const told = new Set<string>()
  const clock = new SimClock()
  const sampling = new Sampling({
    form: BGP_STATUS,
    clock,
    ring: () => there.speakers,
    reports(key) {
      const found = all[Number(key.split('-')[1])]
      return found !== undefined && reportsBgp(found.asked, found.endpoints, { world: there, node: name })
    },
    isWritten: () => false,
    tell: (key, answer) => (answer ? told.add(key) : told.delete(key)),
  })
  for (const { asked, endpoints } of all) {
    sampling.set(asked.key, bgpAnswerOf(planBgp(asked, endpoints, { world: there, node: name })))
  }
  sampling.close()
  return told.size
}
