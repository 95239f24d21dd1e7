// SPDX-License-Identifier: Apache-2.0
/** Tests in simulated time that each fault becomes one incident, with the gaps that a client sees. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { countRecentNodeLosses, type Incident } from '../../src/findings/incident-history.ts'
import { buildBgpAdvertisement, buildPeerObject } from '../framework/builders/model/kube-objects.ts'
import { IDLE_BGP_ANNOUNCER } from '../framework/builders/speaker/connection-forwarding-fixture.ts'
import { HistoryCluster } from '../framework/fake/history-cluster.ts'
import { buildServiceObjects, type SpeakerNodeSettings } from '../framework/fake/speaker-cluster.ts'

const MAX_GAP_ERROR_MS = 200
/** Longer than a report about a workload takes to reach the history. */
const SETTLE_MS = 15_000
const SOLO_IP = '10.20.9.9'
const SOLO = 'default/web-10-20-9-9'

async function start(nodes = 3, settings: SpeakerNodeSettings = {}): Promise<HistoryCluster> {
  const cluster = new HistoryCluster({ nodes })
  cluster.store.lead()
  await cluster.start(Array.from({ length: nodes }, () => settings))
  await cluster.advance(5000)
  return cluster
}

type Conditions = Readonly<{ ready: boolean; serving?: boolean; terminating?: boolean }>

/** Creates or updates the Service `SOLO`, whose Pods have these conditions and all run on one node. */
function putSolo(cluster: HistoryCluster, node: number, pods: readonly Conditions[], isLocal = true): void {
  const [service, slice] = buildServiceObjects(SOLO_IP, {}, { isLocal })
  assert.ok(service && slice)

  const endpoints = pods.map((conditions) => ({ addresses: ['10.1.0.1'], nodeName: `node${node}`, conditions }))
  cluster.api.put(service)
  cluster.api.put({ ...slice, endpoints })
}

function useOnlyBgp({ api }: HistoryCluster): void {
  const metadata = { name: 'a', namespace: 'metallb-system', labels: {}, annotations: {} }
  const nodeSelectors = [{ matchLabels: { none: 'none' } }]
  api.put(buildPeerObject('tor'))
  api.put(buildBgpAdvertisement('all'))
  api.put({ apiVersion: 'metallb.io/v1beta1', kind: 'L2Advertisement', metadata, spec: { nodeSelectors } })
}

/** Returns the incidents of some kinds, the oldest first. */
function listIncidents(cluster: HistoryCluster, kinds = /failure|workload/): readonly Incident[] {
  const { incidents, dropped } = cluster.store.read()
  assert.equal(dropped.until, null)
  return incidents.filter(({ kind }) => kinds.test(kind)).toReversed()
}

function summarize(incidents: readonly Incident[]): readonly string[] {
  return incidents.map(({ cause, node, peer, end }) => `${cause} ${node ?? peer ?? '-'}${end ? '' : ' open'}`)
}

function findOutage(incident: Incident | undefined, name = SOLO) {
  return incident?.services.find((service) => service.name === name && service.effect === 'unannounced')
}

function assertGap(actualMs: number | undefined, expectedMs: number): void {
  assert.ok(Math.abs((actualMs ?? Number.NaN) - expectedMs) <= MAX_GAP_ERROR_MS, `${actualMs} ms, not ${expectedMs} ms`)
}

test('a new cluster is no incident, and a Service that waits for its Pod or is scaled to zero writes nothing', async () => {
  const cluster = await start()
  const countWrites = () => [cluster.journalWriteCount, cluster.store.writeCount]
  const writeCounts = countWrites()

  for (const pods of [
    [],
    [{ ready: false }],
    [{ ready: true }],
    [{ ready: false, serving: true, terminating: true }],
    [{ ready: false, serving: false, terminating: true }],
    [],
    [{ ready: false }],
    [{ ready: true }],
  ]) {
    putSolo(cluster, 1, pods)
    await cluster.advance(SETTLE_MS)
  }

  assert.deepEqual([countWrites(), listIncidents(cluster, /./)], [writeCounts, []])
})

for (const nodes of [1, 3]) {
  test(`a power loss of ${nodes === 1 ? 'the only node' : 'all nodes'} is one incident, with all its Services`, async () => {
    const cluster = await start(nodes)
    const numbers = Array.from({ length: nodes }, (_, number) => number)
    putSolo(cluster, 0, [])
    await cluster.advance(SETTLE_MS)

    const fromMs = cluster.clock.wallMs()
    cluster.store.resign()
    for (const number of numbers) cluster.crash(cluster.getNode(number))
    await cluster.advance(600_000)

    const toMs = Math.floor(cluster.clock.wallMs())
    cluster.store.lead({ getLeaderGap: () => ({ fromMs, toMs }) })
    for (const number of numbers) await cluster.restart(number)
    await cluster.advance(SETTLE_MS)

    const { start: begin, end = '', services } = listIncidents(cluster)[0] ?? assert.fail()
    assert.deepEqual(summarize(listIncidents(cluster)), ['allSpeakersDown -'])
    assert.equal(Date.parse(begin), Math.floor(fromMs))
    assert.ok(Date.parse(end) >= toMs && Date.parse(end) < toMs + 10_000)
    assert.equal(services.length, cluster.ips.length + 1)
  })
}

test("a handover on a cluster's only node is no incident", async () => {
  const cluster = await start(1)
  await cluster.advance(SETTLE_MS)

  const nowMs = cluster.clock.wallMs()
  cluster.store.lead({ getLeaderGap: () => ({ fromMs: nowMs - 1000, toMs: nowMs }) })
  cluster.hasHandover = true
  cluster.crash(cluster.getNode(0))
  await cluster.restart(0)
  await cluster.advance(SETTLE_MS)

  assert.deepEqual(listIncidents(cluster, /./), [])
})

// node0 is the first witness, so the next one must report its death.
for (const number of [0, 2]) {
  test(`a power loss of node${number} is one incident, with its moves, its Local Service and its Pods`, async () => {
    const cluster = await start()
    putSolo(cluster, number, [{ ready: true }])
    await cluster.advance(3000)
    const node = cluster.getNode(number)
    const moving = cluster.listOwnedAddresses(node).filter((ip) => ip !== SOLO_IP)
    const clients = [cluster.startRecording(moving, 20), cluster.startRecording([SOLO_IP], 20)] as const

    cluster.crash(node)
    await cluster.advance(20_000)
    assert.deepEqual(summarize(listIncidents(cluster)), [`speakerDied node${number} open`])
    assert.equal(findOutage(listIncidents(cluster)[0])?.isDown, true)

    putSolo(cluster, number, [{ ready: false }])
    for (const ip of number === 0 ? cluster.ips : []) {
      for (const object of buildServiceObjects(ip, {}, { node: 1 })) cluster.api.put(object)
    }
    await cluster.advance(5000)
    await cluster.restart(number)
    await cluster.advance(5000)
    putSolo(cluster, number, [{ ready: true }])
    await cluster.advance(SETTLE_MS)

    const [incident] = listIncidents(cluster)
    assert.deepEqual(summarize(listIncidents(cluster, /./)), [`speakerDied node${number}`, `failback node${number}`])
    assertGap(findOutage(incident)?.gapMilliseconds, clients[1].stop().maxUnansweredMs)
    assertGap(incident?.podsStayedMilliseconds, 20_000)
    assert.deepEqual([incident?.marksDeadNodePods, findOutage(incident)?.isDown], [false, undefined])

    const moves = incident?.services.filter(({ effect }) => effect === 'moved') ?? []
    assert.ok(moves.length > 0 && moves.length === moving.length)
    for (const { gapMilliseconds } of moves) assertGap(gapMilliseconds, clients[0].stop().maxUnansweredMs)
  })
}

test('two witnesses that die together are both recorded', async () => {
  const cluster = await start(5)
  putSolo(cluster, 0, [{ ready: true }])
  await cluster.advance(3000)

  cluster.crash(cluster.getNode(0))
  await cluster.advance(400)
  cluster.crash(cluster.getNode(1))
  await cluster.advance(SETTLE_MS)

  const incidents = listIncidents(cluster)
  assert.deepEqual(summarize(incidents), ['speakerDied node0 open', 'speakerDied node1 open'])
  assert.equal(findOutage(incidents[0])?.isDown, true)
})

test('a witness that takes over later does not add the gaps again', async () => {
  const cluster = await start(4)
  putSolo(cluster, 3, [{ ready: true }])
  await cluster.advance(3000)
  cluster.crash(cluster.getNode(3))
  await cluster.advance(20_000)
  putSolo(cluster, 2, [{ ready: true }])
  await cluster.advance(5000)

  await cluster.terminate(cluster.getNode(0))
  await cluster.restart(3)
  await cluster.advance(SETTLE_MS)

  assert.deepEqual(summarize(listIncidents(cluster)), ['speakerDied node3'])
  assertGap(findOutage(listIncidents(cluster)[0])?.gapMilliseconds, 20_000)
})

for (const { name, nodes, hasCarrier } of [
  { name: 'is cut off', nodes: 3, hasCarrier: true },
  { name: 'is cut off from its only peer', nodes: 2, hasCarrier: true },
  { name: 'is unplugged', nodes: 3, hasCarrier: false },
]) {
  test(`a node that ${name} three times has three losses, and blames no other node`, async () => {
    const cluster = await start(nodes)
    putSolo(cluster, 1, [{ ready: true }])
    const node = cluster.getNode(0)

    for (const outageMs of [10_000, 40_000, 10_000]) {
      await cluster.advance(8000)
      cluster.setLinks(node, [{ name: 'eth0', carrier: hasCarrier }])
      cluster.isolate(node)
      await cluster.advance(outageMs)
      cluster.network.heal()
      cluster.setLinks(node, ['eth0'])
    }
    await cluster.advance(SETTLE_MS)

    const incidents = listIncidents(cluster)
    assert.deepEqual(summarize(incidents), Array(3).fill('speakerDied node0'))
    assert.ok(incidents.every((incident) => incident.podsStayedThroughout && !findOutage(incident)))
  })
}

test('a drain and a rollout are planned incidents', async () => {
  const cluster = await start()

  cluster.setDrained(0)
  await cluster.advance(10_000)
  cluster.setDrained(0, false)
  for (const number of [0, 1, 2]) {
    await cluster.advance(6000)
    await cluster.terminate(cluster.getNode(number))
    await cluster.advance(3000)
    await cluster.restart(number)
  }
  await cluster.advance(SETTLE_MS)

  assert.deepEqual(listIncidents(cluster), [])
  assert.deepEqual(summarize(listIncidents(cluster, /planned/).filter(({ cause }) => cause !== 'failback')), [
    'drained node0',
    'speakerStopped node0',
    'speakerStopped node1',
    'speakerStopped node2',
  ])
})

for (const { hasLocalPod, kind, losses } of [
  { hasLocalPod: false, kind: 'planned', losses: [] },
  { hasLocalPod: true, kind: 'failure', losses: [['node2', 1]] },
]) {
  test(`the power loss of a drained node ${hasLocalPod ? 'with' : 'without'} a Service has the kind ${kind}`, async () => {
    const cluster = await start()
    if (hasLocalPod) putSolo(cluster, 2, [{ ready: true }])
    cluster.setDrained(2)
    await cluster.advance(10_000)

    cluster.crash(cluster.getNode(2))
    await cluster.advance(20_000)
    await cluster.restart(2)
    await cluster.advance(SETTLE_MS)

    const incidents = listIncidents(cluster, /./)
    assert.deepEqual(summarize(incidents), ['drained node2 open', 'speakerDied node2'])
    assert.equal(incidents[1]?.kind, kind)
    assert.deepEqual([...countRecentNodeLosses(incidents, cluster.clock.wallMs())], losses)
  })
}

test('a handover that restarts the only BGP session of a Service is planned', async () => {
  const settings = { bgpAnnouncer: IDLE_BGP_ANNOUNCER }
  const cluster = await start(3, settings)
  useOnlyBgp(cluster)
  putSolo(cluster, 1, [{ ready: true }])
  await cluster.advance(5000)

  await cluster.runUntilSettled(cluster.getNode(1).speaker.stop({ hasSuccessor: true }))
  cluster.crash(cluster.getNode(1))
  const { speaker, membership } = await cluster.addSpeaker(1, settings)
  membership.speakerList.updateMetadata({ noBgpSession: true })
  await cluster.runUntilSettled(speaker.start())
  await cluster.advance(3000)
  membership.speakerList.updateMetadata({ noBgpSession: false })
  await cluster.advance(SETTLE_MS)

  assert.deepEqual(summarize(listIncidents(cluster, /./)), ['speakerStopped node1'])
})

test('Pods that are unready or replaced make one record for their Service, with the sum of the gaps', async () => {
  const cluster = await start()

  for (const [pods, durationMs] of [
    [[{ ready: true }], 3000],
    [[{ ready: false }], 20_000],
    [[{ ready: true }], 3000],
    [[{ ready: false }], 500],
    [[{ ready: true }], 3000],
    [[], 2000],
    [[{ ready: false }], 3000],
    [[{ ready: true }], SETTLE_MS],
  ] as const) {
    putSolo(cluster, 1, pods, false)
    await cluster.advance(durationMs)
  }

  const incidents = listIncidents(cluster, /./)
  assert.deepEqual([summarize(incidents), incidents[0]?.kind, incidents[0]?.count], [['noEndpoints -'], 'workload', 2])
  assertGap(findOutage(incidents[0])?.gapMilliseconds, 25_000)
})

test('a Service whose only Pod dies with its node belongs to the incident of that node', async () => {
  const cluster = await start()
  putSolo(cluster, 2, [{ ready: true }], false)
  await cluster.advance(3000)

  cluster.crash(cluster.getNode(2))
  await cluster.advance(50_000)
  putSolo(cluster, 2, [{ ready: false }], false)
  await cluster.advance(10_000)
  putSolo(cluster, 1, [{ ready: true }], false)
  await cluster.advance(SETTLE_MS)

  const incidents = listIncidents(cluster)
  assert.deepEqual(summarize(incidents), ['speakerDied node2 open'])
  assertGap(findOutage(incidents[0])?.gapMilliseconds, 10_000)
  assertGap(incidents[0]?.podsStayedMilliseconds, 50_000)
})

test('with BGP, only the loss of the last session is an outage, and a dead node reroutes', async () => {
  const cluster = await start(3, { bgpAnnouncer: IDLE_BGP_ANNOUNCER })
  const setSession = (number: number, isUp: boolean) =>
    cluster.getNode(number).membership.speakerList.updateMetadata({ noBgpSession: !isUp })
  useOnlyBgp(cluster)

  for (const number of [0, 1, 2]) {
    await cluster.advance(10_000)
    setSession(number, false)
  }
  await cluster.advance(25_000)
  for (const number of [0, 1, 2]) setSession(number, true)
  await cluster.advance(5000)
  cluster.crash(cluster.getNode(2))
  await cluster.advance(SETTLE_MS)

  const [sessions, death] = listIncidents(cluster)
  assert.deepEqual(summarize(listIncidents(cluster, /./)), ['noSession tor', 'speakerDied node2 open'])
  assert.equal(sessions?.services.length, cluster.ips.length)
  for (const { gapMilliseconds } of sessions.services) assertGap(gapMilliseconds, 25_000)
  assert.deepEqual(
    death?.services.map(({ effect }) => effect),
    cluster.ips.map(() => 'rerouted'),
  )
})

test('an incident that no controller saw is recorded by the next leader, and a further one changes nothing', async () => {
  const cluster = await start()
  cluster.store.resign()
  cluster.crash(cluster.getNode(1))
  await cluster.advance(20_000)
  await cluster.restart(1)
  await cluster.advance(10_000)

  const writer = cluster.store.lead()
  await cluster.advance(3000)
  const history = cluster.store.read()
  assert.deepEqual(summarize(listIncidents(cluster)), ['speakerDied node1'])
  assert.deepEqual(writer.countRecentNodeLosses(), new Map([['node1', 1]]))

  cluster.store.lead()
  await cluster.advance(3000)
  assert.deepEqual(cluster.store.read(), history)
})
