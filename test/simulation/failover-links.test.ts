// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the Layer 2 election in simulated time with nodes that are alive but unreachable for clients: no carrier,
 * another subnet, or out of service.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DETECTOR_GRACE_MS } from '../../src/speaker/membership/config.ts'
import { buildServiceObjects, type LinkSpec, SimSpeakerCluster } from '../framework/fake/speaker-cluster.ts'
import { rankByHash, SimUpstreamSpeaker } from '../framework/fake/upstream-speaker.ts'

const ALL = ['node0', 'node1', 'node2']
/** eth0 carries the memberlist traffic, and eth1 is in the pool's subnet. */
const buildLinks = (clientLink: Partial<Exclude<LinkSpec, string>> = {}): LinkSpec[] => [
  'eth0',
  { name: 'eth1', addresses: [{ address: '10.20.255.1', prefixBits: 16 }], ...clientLink },
]

function assertElectedAmong(cluster: SimSpeakerCluster, names: readonly string[]): void {
  assert.deepEqual(
    cluster.ips.map((ip) => cluster.listResponders(ip)),
    cluster.ips.map((ip) => rankByHash(names, ip).slice(0, 1)),
  )
}

/** Case name, the interfaces of the L2Advertisement, and the change to eth1. */
const LOSSES: Readonly<{ name: string; interfaces: string[]; loss: Parameters<typeof buildLinks>[0] }>[] = [
  { name: 'the advertised interface loses its carrier', interfaces: ['eth1'], loss: { carrier: false } },
  { name: 'the advertised interface is set down', interfaces: ['eth1'], loss: { up: false, carrier: false } },
  {
    name: 'the advertised interface gets a VRRP MAC address',
    interfaces: ['eth1'],
    loss: { mac: '00:00:5e:00:01:33' },
  },
  { name: "the interface in the pool's subnet loses its carrier", interfaces: [], loss: { carrier: false } },
  { name: "the node loses its address in the pool's subnet", interfaces: [], loss: { addresses: [] } },
]
for (const { name, interfaces, loss } of LOSSES) {
  const graceMs = loss?.carrier === false ? DETECTOR_GRACE_MS : 0
  test(`peers take over ${graceMs ? 'after the grace period' : 'immediately'} when ${name}, and hand the addresses back on recovery`, async () => {
    const cluster = await SimSpeakerCluster.startAll({ nodes: 3, services: 12, interfaces }, { links: buildLinks() })
    const node = cluster.getNode(0)
    assert.notDeepEqual(cluster.listOwnedAddresses(node), [])
    for (const { currentLinks, elected, waitMs } of [
      { currentLinks: buildLinks(loss), elected: ALL.slice(1), waitMs: graceMs },
      { currentLinks: buildLinks(), elected: ALL, waitMs: 0 },
    ] as const) {
      cluster.setLinks(node, currentLinks)
      await cluster.advance(waitMs + 20)
      assertElectedAmong(cluster, elected)
    }
  })
}

test("all nodes are eligible in the Layer 2 election if none has an address in the pool's subnet", async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3, services: 12 }, { links: buildLinks() })
  for (const node of cluster.nodes) cluster.setLinks(node, buildLinks({ addresses: [] }))
  await cluster.advance(20)
  assertElectedAmong(cluster, ALL)
})

test('adding a pool in a subnet of all nodes never gives an address two owners', async () => {
  const dmz = { addresses: [{ address: '10.30.255.1', prefixBits: 16 }] }
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3, services: 0 }, { links: buildLinks(dmz) })
  cluster.ips.push('10.30.0.1', '10.30.0.2')
  for (const each of cluster.ips.flatMap((ip) => buildServiceObjects(ip))) cluster.api.put(each)
  const metadata = { name: 'dmz', namespace: 'metallb-system', labels: {}, annotations: {} }
  const spec = { addresses: ['10.30.0.0/24'] }
  cluster.api.put({ apiVersion: 'metallb.io/v1beta1', kind: 'IPAddressPool', metadata, spec })
  const hasDuplicateOwner = () => cluster.ips.some((ip) => cluster.listResponders(ip).length > 1)
  assert.equal(await cluster.runUntil(hasDuplicateOwner, 1_000), false)
  assertElectedAmong(cluster, ALL)
})

test("nodes outside the pool's subnet take over when the only node in it crashes", async () => {
  const cluster = new SimSpeakerCluster({ nodes: 3, services: 12 })
  await cluster.start([{ links: buildLinks() }, {}, {}])
  await cluster.advance(3_000)
  assertElectedAmong(cluster, ['node0'])
  cluster.crash(cluster.getNode(0))
  await cluster.advance(DETECTOR_GRACE_MS + 500)
  assertElectedAmong(cluster, ALL.slice(1))
})

/** Case name, the interfaces of the L2Advertisement, and the change that makes node 0 ineligible. */
const INELIGIBILITY_CASES: Readonly<{
  condition: string
  interfaces: string[]
  makeIneligible: (cluster: SimSpeakerCluster) => void
}>[] = [
  {
    condition: 'has no carrier',
    interfaces: ['eth1'],
    makeIneligible: (cluster) => cluster.setLinks(cluster.getNode(0), buildLinks({ carrier: false })),
  },
  {
    condition: 'is in another subnet',
    interfaces: [],
    makeIneligible: (cluster) => cluster.setLinks(cluster.getNode(0), ['eth0']),
  },
  { condition: 'is out of service', interfaces: [], makeIneligible: (cluster) => cluster.putOutOfService(0) },
]
for (const { condition, interfaces, makeIneligible } of INELIGIBILITY_CASES) {
  test(`with a node that ${condition}, MetalLB's Layer 2 election applies until the MetalLB speaker leaves`, async () => {
    const cluster = new SimSpeakerCluster({ nodes: 3, services: 12, interfaces })
    await cluster.start([{ links: buildLinks() }, { links: buildLinks() }])
    const upstream = await SimUpstreamSpeaker.join(cluster, 2)
    makeIneligible(cluster)
    await cluster.advance(DETECTOR_GRACE_MS + 1_000)
    for (const { speaker } of cluster.nodes) {
      const leaders = [...speaker.view.leaders()]
      assert.ok(leaders.some(({ leader }) => leader === 'node0'))
      for (const { ip, leader } of leaders) assert.equal(leader, upstream.electOwner(ip))
    }
    await cluster.runUntilSettled(upstream.gossip.leave(1_000))
    upstream.halt()
    await cluster.advance(20)
    assertElectedAmong(cluster, ['node1'])
  })
}
