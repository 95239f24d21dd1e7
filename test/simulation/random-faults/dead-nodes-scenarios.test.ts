// SPDX-License-Identifier: Apache-2.0
/** Plays single, scripted faults on two replicas that mark the Pods of dead nodes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runInBackground } from '../../../src/lib/background-task.ts'
import { SimClock } from '../../framework/fake/clock.ts'
import { DeadNodesCluster } from './dead-nodes-cluster.ts'

const FOREVER_MS = 600_000

/** Starts five nodes. `initial` are the conditions from the start. */
async function start({ seed = 1, initial = new Array<string>() } = {}) {
  const clock = new SimClock()
  const journal: string[] = []
  const context = { clock, seed, note: (line: string) => void journal.push(line), recordException() {} }
  const cluster = new DeadNodesCluster({ nodeCount: 5, latencyMs: 20 }, context)
  const impose = (conditions: readonly string[], durationMs = FOREVER_MS) =>
    runInBackground('a fault', cluster.impose(conditions, durationMs))

  impose(initial)
  for (const replica of [0, 1]) cluster.startReplica(replica)
  await clock.advance(2500)

  const listMarked = (service: string) => cluster.listMarked().filter((name) => name.startsWith(`${service}-on-`))
  const listMarks = () => journal.filter((line) => line.endsWith('is marked'))
  const listFindings = () => cluster.findings[0]?.map(({ code, concerns }) => `${code} ${concerns?.join()}`)
  return { cluster, clock, impose, listMarked, listMarks, listFindings }
}

// A first TLS handshake takes 1.5 s here, so a second opinion that needed one would be too late.
test("a dead node's Pods are marked within 3 s, with an Event and a finding, until it returns", async () => {
  const { cluster, clock, impose, listMarked, listFindings } = await start()

  impose(['node2 is cut off'], 3000)
  await clock.advance(3000)
  assert.deepEqual(listMarked('web'), ['web-on-node2'])
  assert.deepEqual(listFindings(), ['podsMarked Node node2'])
  assert.partialDeepStrictEqual(cluster.events, [{ reason: 'PodsMarked', involvedObject: { name: 'node2' } }])

  await clock.advance(1500)
  assert.deepEqual(cluster.listMarked(), [])
  assert.deepEqual(listFindings(), [])
})

test('two replicas that lose different nodes at once never both mark the Pods of one Service', async () => {
  for (let seed = 1; seed <= 20; seed++) {
    const { cluster, clock, impose, listMarks } = await start({ seed })

    impose(['replica', 'API server'].flatMap((who) => [`${who} 0 misses node2`, `${who} 1 misses node3`]))
    await clock.advance(3000)

    assert.ok(listMarks().includes('speaker-node2 is marked') && listMarks().includes('speaker-node3 is marked'))
    assert.deepEqual(cluster.violations, [])
  }
})

test('two nodes that die together lose only the Pods that have a substitute on a third', async () => {
  const { clock, impose, listMarked } = await start()

  impose(['node2 is cut off', 'node3 is cut off'])
  await clock.advance(3000)

  assert.deepEqual(listMarked('web'), ['web-on-node2', 'web-on-node3'])
  assert.deepEqual(listMarked('web-node2-node3'), [])
})

test('a substitute whose node dies is marked only after the first node has returned', async () => {
  const { cluster, clock, impose, listMarked } = await start()
  impose(['node2 is cut off'], 8000)
  await clock.advance(3000)

  impose(['node3 is cut off'])
  await clock.advance(4000)
  assert.deepEqual(listMarked('web-node2-node3'), ['web-node2-node3-on-node2'])

  await clock.advance(8000)
  assert.deepEqual(listMarked('web-node2-node3'), ['web-node2-node3-on-node3'])
  assert.deepEqual(cluster.violations, [])
})

test('a mark is removed when its substitute stops being ready', async () => {
  const { cluster, clock, impose, listMarked } = await start()
  impose(['node2 is cut off'])
  await clock.advance(3000)
  assert.equal(listMarked('web-node2-node3').length, 1)

  cluster.setReady(cluster.getPod('web-node2-node3-on-node3'), 'ContainersNotReady')
  await clock.advance(6000)

  assert.deepEqual(listMarked('web-node2-node3'), [])
  assert.deepEqual(listMarked('web'), ['web-on-node2'])
})

for (const { name, conditions } of [
  { name: 'a partial partition', conditions: ['replica 0 misses node2'] },
  { name: 'a killed speaker', conditions: ['node2 has no speaker'] },
  { name: 'both of them', conditions: ['replica 0 misses node2', 'node2 has no speaker'] },
  {
    name: 'a partial partition with stalled API servers',
    conditions: ['replica 0 misses node2', 'the API servers stall'],
  },
  { name: 'the loss of most nodes', conditions: ['node2 is cut off', 'node3 is cut off', 'node4 is cut off'] },
]) {
  test(`no Pod is marked after ${name}`, async () => {
    const { clock, impose, listMarks } = await start()

    impose(conditions, 15_000)
    await clock.advance(20_000)

    assert.deepEqual(listMarks(), [])
  })
}

test('a Pod is marked only once if its kubelet is alive behind a new firewall', async () => {
  const { cluster, clock, impose, listMarks } = await start()

  impose(['replica 0 misses node2', 'API server 0 misses node2'])
  await clock.advance(60_000)

  assert.deepEqual(listMarks(), [...new Set(listMarks())])
  assert.ok(listMarks().includes('speaker-node2 is marked'))
  assert.deepEqual(cluster.listMarked(), [])
})

// Kubernetes replaces a DaemonSet's outdated Pod as soon as it is not ready, regardless of maxUnavailable.
test('a speaker is not marked while a newer revision fails on another node, and a finding says so', async () => {
  const { cluster, clock, impose, listMarks, listMarked, listFindings } = await start()
  const updated = cluster.getPod('speaker-node3')
  updated.revision = 2
  cluster.setReady(updated, 'ContainersNotReady')

  impose(['node2 is cut off'])
  await clock.advance(5000)
  assert.deepEqual(listMarks(), [])
  assert.deepEqual(listFindings(), ['podMarkingBlocked Node node2'])

  cluster.setReady(updated, true)
  await clock.advance(2000)
  assert.deepEqual(listMarked('web'), ['web-on-node2'])
  assert.deepEqual(listFindings(), ['podsMarked Node node2'])
})

test("a dead node's Pods are marked although its speaker's Pod changes during the second opinion", async () => {
  const { cluster, clock, impose, listMarked } = await start()

  impose(['node2 is cut off'])
  for (let step = 0; step < 30; step++) {
    cluster.getPod('speaker-node2').version++
    await clock.advance(100)
  }
  await clock.advance(2000)

  assert.deepEqual(listMarked('web'), ['web-on-node2'])
})

test("a dead node's Pods are marked although listing them takes seconds", async () => {
  const { clock, impose, listMarked } = await start()

  impose(['node2 is cut off', 'Pods are listed slowly'])
  await clock.advance(7000)

  assert.deepEqual(listMarked('web'), ['web-on-node2'])
})

test("a node that still runs MetalLB's speaker causes no finding", async () => {
  const { cluster, clock, listFindings } = await start()
  cluster.getPod('speaker-node2').name = 'upstream-speaker'

  cluster.startReplica(0)
  await clock.advance(60_000)

  assert.deepEqual(listFindings(), [])
})

test('no mark remains after both replicas have gone for good', async () => {
  const { cluster, clock, impose } = await start()
  impose(['node2 is cut off'], 3000)
  await clock.advance(2900)
  assert.notDeepEqual(cluster.listMarked(), [])

  for (const replica of [0, 1]) cluster.killReplica(replica)
  await clock.advance(11_000)

  assert.deepEqual(cluster.listMarked(), [])
})

test('a replica has at most eight writes in flight', async () => {
  const { cluster, clock, impose } = await start()
  for (let index = 0; index < 50; index++) cluster.addService(`web-${index}`, ['node0', 'node2'])

  impose(['node0 is cut off'])
  await clock.advance(4000)

  assert.ok(cluster.listMarked().length > 50)
  assert.equal(cluster.maxParallelWrites, 8)
})

for (const { blocked, port } of [
  { blocked: 'replica 0 misses node2', port: /memberlist port/ },
  { blocked: 'API server 0 misses node2', port: /HTTPS port/ },
]) {
  test(`a finding names the port before any node dies, if ${blocked}`, async () => {
    const { cluster, clock, listMarks, listFindings } = await start({ initial: [blocked] })

    await clock.advance(30_000)

    assert.deepEqual(listFindings(), ['podMarkingBlocked Node node2'])
    assert.match(cluster.findings[0]?.[0]?.message ?? '', port)
    assert.deepEqual(listMarks(), [])
  })
}
