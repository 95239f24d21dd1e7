// SPDX-License-Identifier: Apache-2.0
/**
 * Tests in simulated time how health check results and interface states, published in memberlist metadata, exclude
 * nodes from the Layer 2 election.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nameOf, SpeakerCluster, serviceObjects } from '../sim/speaker-node-cluster.ts'

const PORT = 8080
/**
 * Time in milliseconds until a failing health check is known to all nodes: three probes at 2 s intervals, the first up
 * to 2 s away, plus one broadcast.
 */
const FALL_MS = 6_100
/** Time in milliseconds until a passing health check is known to all nodes: two probes plus one broadcast. */
const RISE_MS = 4_100

function asksFor(port: number): Record<string, string> {
  return { 'metallb.io/healthCheckNodePort': String(port) }
}

function asksForItsOwn(service: number): Record<string, string> {
  return asksFor(20_000 + service)
}

function sharing(port?: number): Record<string, string> {
  return { 'metallb.io/allow-shared-ip': 'key', ...(port && asksFor(port)) }
}

function gated(seed: number): Promise<SpeakerCluster> {
  return SpeakerCluster.of({ nodes: 3, seed, annotationsOf: () => asksFor(PORT) })
}

test('an address moves away when the health check fails only on its owner, and returns when it passes again', async () => {
  const cluster = await gated(1)
  for (const { healthy } of cluster.nodes) healthy.add(PORT)
  await cluster.advance(RISE_MS)
  const [ip = ''] = cluster.ips
  const ill = cluster.ownerOf(ip)
  const record = cluster.record([ip])
  ill.healthy.delete(PORT)
  assert.ok(await cluster.until(() => !ill.answers(ip), FALL_MS))
  await cluster.advance(100)
  assert.deepEqual(cluster.notOwnedOnce(), [])
  assert.deepEqual(cluster.ownedBy(ill), [])
  ill.healthy.add(PORT)
  assert.ok(await cluster.until(() => cluster.answering(ip).join() === ill.name, RISE_MS))
  assert.ok(record.end().nobodyMs <= 10 && record.severalMs <= 10, `${record.nobodyMs} ${record.severalMs}`)
})

test('addresses are spread over the nodes whose health check passes, and over all nodes if it passes nowhere', async () => {
  const cluster = await gated(2)
  const owners = (): string[] => cluster.ips.map((ip) => cluster.ownerOf(ip).name)
  const without = owners()
  for (const number of [0, 1]) cluster.node(number).healthy.add(PORT)
  await cluster.advance(RISE_MS)
  assert.deepEqual([...new Set(owners())].toSorted(), [nameOf(0), nameOf(1)])
  const record = cluster.record(cluster.ips, 10)
  for (const { healthy } of cluster.nodes) healthy.clear()
  await cluster.advance(FALL_MS)
  assert.deepEqual(owners(), without)
  assert.ok(record.end().nobodyMs <= 20, `${record.nobodyMs} ms`)
})

test('when the last healthy node crashes, the unhealthy nodes take over within half a second', async () => {
  const cluster = await gated(3)
  cluster.node(2).healthy.add(PORT)
  await cluster.advance(RISE_MS)
  assert.deepEqual(cluster.ownedBy(cluster.node(2)), cluster.ips)
  const record = cluster.record()
  cluster.crash(cluster.node(2))
  await cluster.advance(1_000)
  assert.ok(cluster.isOwnedOnce())
  assert.ok(record.end().nobodyMs <= 420, `${record.nobodyMs} ms`)
})

test('a shared address has one owner, and its health check applies only while all Services use the same port', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 3, services: 1, annotationsOf: () => sharing(PORT) })
  const [ip = ''] = cluster.ips
  const first = cluster.ownerOf(ip)
  for (const node of cluster.nodes) if (node !== first) node.healthy.add(PORT)
  await cluster.advance(RISE_MS + FALL_MS)
  const second = cluster.ownerOf(ip)
  assert.notEqual(second, first)
  for (const [port, owner] of [
    [PORT, second],
    [PORT + 1, first],
    [PORT, second],
    [undefined, first],
  ] as const) {
    for (const each of serviceObjects(ip, sharing(port)))
      cluster.api.put({ ...each, metadata: { ...each.metadata, namespace: 'other' } })
    await cluster.advance(100)
    assert.deepEqual(cluster.answering(ip), [owner.name], `the other Service uses health check port ${port}`)
  }
  cluster.api.delete('Service', 'other', `web-${ip.replaceAll('.', '-')}`)
  await cluster.advance(100)
  assert.deepEqual(cluster.answering(ip), [second.name])
})

/**
 * A node publishes as many health check results as fit in its metadata. All nodes, including itself, treat the omitted
 * checks as failed.
 */
for (const [gates, told] of [
  [240, 120],
  [400, 150],
] as const) {
  test(`with ${gates} health checks, half of which pass on one node only, that node owns at least ${told} of those addresses`, async () => {
    const cluster = await SpeakerCluster.of({ nodes: 3, services: gates, annotationsOf: asksForItsOwn })
    const [well] = cluster.nodes
    for (let service = 0; service < gates / 2; service++) well?.healthy.add(20_000 + service)
    await cluster.advance(RISE_MS)
    assert.deepEqual(cluster.notOwnedOnce(), [])
    const healthy = cluster.ips.slice(0, gates / 2).filter((ip) => well?.answers(ip))
    assert.ok(healthy.length >= told, `${healthy.length}`)
    assert.ok(
      cluster.ips.slice(gates / 2).some((ip) => cluster.node(1).answers(ip)),
      'addresses whose check passes nowhere must be spread over the nodes',
    )
  })
}

test('330 health checks in one namespace do not displace the health check of another namespace', async () => {
  const cluster = await SpeakerCluster.of({
    nodes: 3,
    services: 331,
    namespaceOf: (service) => (service === 0 ? 'modest' : 'greedy'),
    annotationsOf: (service) => (service === 0 ? asksFor(PORT) : asksForItsOwn(service)),
  })
  const [ip = ''] = cluster.ips
  const owner = cluster.ownerOf(ip)
  const record = cluster.record([ip])
  for (const { healthy } of cluster.nodes) healthy.add(PORT)
  for (let service = 1; service <= 180; service++) owner.healthy.add(20_000 + service)
  await cluster.advance(RISE_MS + FALL_MS)
  assert.deepEqual(record.end().of(ip).slice(1), [], 'the address must not move while its check passes')
  owner.healthy.delete(PORT)
  assert.ok(await cluster.until(() => !owner.answers(ip), FALL_MS), 'the address must still move when its check fails')
})

test('no address moves while health checks start to pass after all speakers start within a second', async () => {
  const cluster = new SpeakerCluster({ nodes: 3, annotationsOf: asksForItsOwn })
  const healthy = cluster.ips.map((_, service) => 20_000 + service)
  const starts: Promise<void>[] = []
  for (const number of [0, 1, 2]) {
    const node = await cluster.add(number, { healthy })
    starts.push(node.speaker.start())
    await cluster.advance(300)
  }
  await cluster.awaited(Promise.all(starts))
  assert.ok(await cluster.ownedOnceWithin(500))
  const record = cluster.record()
  await cluster.advance(FALL_MS)
  assert.deepEqual(
    cluster.ips.map((ip) => record.end().of(ip).length),
    cluster.ips.map(() => 1),
  )
})

test('a node announces only while it has the interface that the L2Advertisement names', async () => {
  const cluster = new SpeakerCluster({ nodes: 3, interfaces: ['eth1'] })
  const both = { links: ['eth0', 'eth1'] }
  await cluster.start([both, both, {}])
  await cluster.advance(3_000)
  assert.deepEqual(cluster.notOwnedOnce(), [])
  assert.deepEqual(cluster.ownedBy(cluster.node(2)), [])
  const before = cluster.ownedBy(cluster.node(0))
  assert.ok(before.length > 0 && before.length < cluster.ips.length)
  const record = cluster.record(cluster.ips, 1)
  cluster.plug(cluster.node(0), ['eth0'])
  await cluster.advance(20)
  assert.deepEqual(cluster.ownedBy(cluster.node(1)), cluster.ips)
  assert.ok(record.end().nobodyMs <= 5, `${record.nobodyMs} ms`)
  cluster.plug(cluster.node(0), ['eth0', 'eth1'])
  await cluster.advance(20)
  assert.deepEqual(cluster.ownedBy(cluster.node(0)), before)
  assert.ok(cluster.isOwnedOnce())
})

test('no node announces until one has the interface that the L2Advertisement names', async () => {
  const cluster = new SpeakerCluster({ nodes: 2, interfaces: ['eth1'] })
  await cluster.start([{}, {}])
  await cluster.advance(1_000)
  assert.deepEqual(
    cluster.ips.flatMap((ip) => cluster.answering(ip)),
    [],
  )
  cluster.plug(cluster.node(1), ['eth0', 'eth1'])
  await cluster.advance(20)
  assert.deepEqual(cluster.ownedBy(cluster.node(1)), cluster.ips)
})
