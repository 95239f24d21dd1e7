// SPDX-License-Identifier: Apache-2.0
/**
 * Tests in simulated time how health check results and interface states, published in memberlist metadata, exclude
 * nodes from the Layer 2 election.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DETECTOR_GRACE_MS } from '../../src/speaker/membership/config.ts'
import { buildServiceObjects, formatSimNodeName, SimSpeakerCluster } from '../framework/fake/speaker-cluster.ts'

const PORT = 8080
/**
 * Time in milliseconds until a failing health check is known to all nodes: three probes at 2 s intervals, the first up
 * to 2 s away, plus one broadcast.
 */
const FALL_MS = 6_100
/** Time in milliseconds until a passing health check is known to all nodes: two probes plus one broadcast. */
const RISE_MS = 4_100

function buildHealthCheckAnnotation(port: number): Record<string, string> {
  return { 'metallb.io/healthCheckNodePort': String(port) }
}

function buildUniquePortAnnotation(service: number): Record<string, string> {
  return buildHealthCheckAnnotation(20_000 + service)
}

function buildSharedIpAnnotations(port?: number): Record<string, string> {
  return { 'metallb.io/allow-shared-ip': 'key', ...(port && buildHealthCheckAnnotation(port)) }
}

function startWithHealthChecks(seed: number): Promise<SimSpeakerCluster> {
  return SimSpeakerCluster.startAll({ nodes: 3, seed, getAnnotations: () => buildHealthCheckAnnotation(PORT) })
}

test('an address moves away when the health check fails only on its owner, and returns when it passes again', async () => {
  const cluster = await startWithHealthChecks(1)
  for (const { healthyPorts } of cluster.nodes) healthyPorts.add(PORT)
  await cluster.advance(RISE_MS)
  const [ip = ''] = cluster.ips
  const unhealthyNode = cluster.getOwner(ip)
  const record = cluster.startRecording([ip])
  unhealthyNode.healthyPorts.delete(PORT)
  assert.ok(await cluster.runUntil(() => !unhealthyNode.repliesToArp(ip), FALL_MS))
  await cluster.advance(100)
  assert.deepEqual(cluster.findOwnershipViolations(), [])
  assert.deepEqual(cluster.listOwnedAddresses(unhealthyNode), [])
  unhealthyNode.healthyPorts.add(PORT)
  assert.ok(await cluster.runUntil(() => cluster.listResponders(ip).join() === unhealthyNode.name, RISE_MS))
  assert.ok(
    record.stop().maxUnansweredMs <= 10 && record.maxDuplicateMs <= 10,
    `${record.maxUnansweredMs} ${record.maxDuplicateMs}`,
  )
})

test('addresses are spread over the nodes whose health check passes, and over all nodes if it passes nowhere', async () => {
  const cluster = await startWithHealthChecks(2)
  const listOwners = (): string[] => cluster.ips.map((ip) => cluster.getOwner(ip).name)
  const initialOwners = listOwners()
  for (const number of [0, 1]) cluster.getNode(number).healthyPorts.add(PORT)
  await cluster.advance(RISE_MS)
  assert.deepEqual([...new Set(listOwners())].toSorted(), [formatSimNodeName(0), formatSimNodeName(1)])
  const record = cluster.startRecording(cluster.ips, 10)
  for (const { healthyPorts } of cluster.nodes) healthyPorts.clear()
  await cluster.advance(FALL_MS)
  assert.deepEqual(listOwners(), initialOwners)
  assert.ok(record.stop().maxUnansweredMs <= 20, `${record.maxUnansweredMs} ms`)
})

test("when the last node that passes a Service's health check crashes, the failing nodes take over within the grace period plus half a second", async () => {
  const cluster = await startWithHealthChecks(3)
  cluster.getNode(2).healthyPorts.add(PORT)
  await cluster.advance(RISE_MS)
  assert.deepEqual(cluster.listOwnedAddresses(cluster.getNode(2)), cluster.ips)
  const record = cluster.startRecording()
  cluster.crash(cluster.getNode(2))
  await cluster.advance(DETECTOR_GRACE_MS + 1_000)
  assert.ok(cluster.hasUniqueOwners())
  assert.ok(record.stop().maxUnansweredMs <= DETECTOR_GRACE_MS + 420, `${record.maxUnansweredMs} ms`)
})

test('a shared address has one owner, which passes a Service’s health check whatever the other Service requests', async () => {
  const cluster = await SimSpeakerCluster.startAll({
    nodes: 3,
    services: 1,
    getAnnotations: () => buildSharedIpAnnotations(PORT),
  })
  const [ip = ''] = cluster.ips
  const first = cluster.getOwner(ip)

  for (const node of cluster.nodes) if (node !== first) node.healthyPorts.add(PORT)
  await cluster.advance(RISE_MS + FALL_MS)
  const second = cluster.getOwner(ip)
  assert.notEqual(second, first)

  for (const port of [PORT, PORT + 1, PORT, undefined]) {
    for (const each of buildServiceObjects(ip, buildSharedIpAnnotations(port))) {
      cluster.api.put({ ...each, metadata: { ...each.metadata, namespace: 'other' } })
    }
    await cluster.advance(100)
    assert.deepEqual(cluster.listResponders(ip), [second.name], `the other Service uses health check port ${port}`)
  }

  cluster.api.delete('Service', 'other', `web-${ip.replaceAll('.', '-')}`)
  await cluster.advance(100)
  assert.deepEqual(cluster.listResponders(ip), [second.name])
})

/**
 * A node publishes as many health check results as fit in its metadata. All nodes, including itself, treat the omitted
 * checks as failed.
 */
for (const { checkCount, minPublished } of [
  { checkCount: 240, minPublished: 120 },
  { checkCount: 400, minPublished: 150 },
] as const) {
  test(`with ${checkCount} health checks, half of which pass on one node only, that node owns at least ${minPublished} of those addresses`, async () => {
    const cluster = await SimSpeakerCluster.startAll({
      nodes: 3,
      services: checkCount,
      getAnnotations: buildUniquePortAnnotation,
    })
    const [healthyNode] = cluster.nodes
    for (let service = 0; service < checkCount / 2; service++) healthyNode?.healthyPorts.add(20_000 + service)
    await cluster.advance(RISE_MS)
    assert.deepEqual(cluster.findOwnershipViolations(), [])
    const healthy = cluster.ips.slice(0, checkCount / 2).filter((ip) => healthyNode?.repliesToArp(ip))
    assert.ok(healthy.length >= minPublished, `${healthy.length}`)
    assert.ok(
      cluster.ips.slice(checkCount / 2).some((ip) => cluster.getNode(1).repliesToArp(ip)),
      'addresses whose check passes nowhere must be spread over the nodes',
    )
  })
}

test('330 health checks in one namespace do not displace the health check of another namespace', async () => {
  const cluster = await SimSpeakerCluster.startAll({
    nodes: 3,
    services: 331,
    getNamespace: (service) => (service === 0 ? 'modest' : 'greedy'),
    getAnnotations: (service) =>
      service === 0 ? buildHealthCheckAnnotation(PORT) : buildUniquePortAnnotation(service),
  })
  const [ip = ''] = cluster.ips
  const owner = cluster.getOwner(ip)
  const record = cluster.startRecording([ip])
  for (const { healthyPorts } of cluster.nodes) healthyPorts.add(PORT)
  for (let service = 1; service <= 180; service++) owner.healthyPorts.add(20_000 + service)
  await cluster.advance(RISE_MS + FALL_MS)
  assert.deepEqual(record.stop().listSamples(ip).slice(1), [], 'the address must not move while its check passes')
  owner.healthyPorts.delete(PORT)
  assert.ok(
    await cluster.runUntil(() => !owner.repliesToArp(ip), FALL_MS),
    'the address must still move when its check fails',
  )
})

test('no address moves while health checks start to pass after all speakers start within a second', async () => {
  const cluster = new SimSpeakerCluster({ nodes: 3, getAnnotations: buildUniquePortAnnotation })
  const healthy = cluster.ips.map((_, service) => 20_000 + service)
  const starts: Promise<void>[] = []
  for (const number of [0, 1, 2]) {
    const node = await cluster.addSpeaker(number, { healthyPorts: healthy })
    starts.push(node.speaker.start())
    await cluster.advance(300)
  }
  await cluster.runUntilSettled(Promise.all(starts))
  assert.ok(await cluster.waitForUniqueOwners(500))
  const record = cluster.startRecording()
  await cluster.advance(FALL_MS)
  assert.deepEqual(
    cluster.ips.map((ip) => record.stop().listSamples(ip).length),
    cluster.ips.map(() => 1),
  )
})

test('a node announces only while it has the interface that the L2Advertisement names', async () => {
  const cluster = new SimSpeakerCluster({ nodes: 3, interfaces: ['eth1'] })
  const bothLinks = { links: ['eth0', 'eth1'] }
  await cluster.start([bothLinks, bothLinks, {}])
  await cluster.advance(3_000)
  assert.deepEqual(cluster.findOwnershipViolations(), [])
  assert.deepEqual(cluster.listOwnedAddresses(cluster.getNode(2)), [])
  const before = cluster.listOwnedAddresses(cluster.getNode(0))
  assert.ok(before.length > 0 && before.length < cluster.ips.length)
  const record = cluster.startRecording(cluster.ips, 1)
  cluster.setLinks(cluster.getNode(0), ['eth0'])
  await cluster.advance(20)
  assert.deepEqual(cluster.listOwnedAddresses(cluster.getNode(1)), cluster.ips)
  assert.ok(record.stop().maxUnansweredMs <= 5, `${record.maxUnansweredMs} ms`)
  cluster.setLinks(cluster.getNode(0), ['eth0', 'eth1'])
  await cluster.advance(20)
  assert.deepEqual(cluster.listOwnedAddresses(cluster.getNode(0)), before)
  assert.ok(cluster.hasUniqueOwners())
})

test('no node announces until one has the interface that the L2Advertisement names', async () => {
  const cluster = new SimSpeakerCluster({ nodes: 2, interfaces: ['eth1'] })
  await cluster.start([{}, {}])
  await cluster.advance(1_000)
  assert.deepEqual(
    cluster.ips.flatMap((ip) => cluster.listResponders(ip)),
    [],
  )
  cluster.setLinks(cluster.getNode(1), ['eth0', 'eth1'])
  await cluster.advance(20)
  assert.deepEqual(cluster.listOwnedAddresses(cluster.getNode(1)), cluster.ips)
})
