// SPDX-License-Identifier: Apache-2.0
/** Nodes that live, but that clients do not reach: no carrier, another network, out of service. In simulated time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type LinkSketch, SpeakerCluster, serviceObjects } from '../sim/speaker-node-cluster.ts'
import { PlainMember, ranking } from '../sim/speaker-node-plain.ts'

const ALL = ['node0', 'node1', 'node2']
/** eth0 is for the ring, and eth1 is in the network of the pool. */
const links = (clients: Partial<Exclude<LinkSketch, string>> = {}): LinkSketch[] => [
  'eth0',
  { name: 'eth1', addresses: [{ address: '10.20.255.1', prefixBits: 16 }], ...clients },
]

function assertElectedAmong(cluster: SpeakerCluster, names: readonly string[]): void {
  assert.deepEqual(
    cluster.ips.map((ip) => cluster.answering(ip)),
    cluster.ips.map((ip) => ranking(names, ip).slice(0, 1)),
  )
}

/** Name, the interfaces of the advertisement, and what becomes of eth1. */
const LOSSES: [string, string[], Parameters<typeof links>[0]][] = [
  ['the named interface loses its carrier', ['eth1'], { carrier: false }],
  ['the named interface is set down', ['eth1'], { up: false, carrier: false }],
  ['the named interface gets a MAC address of VRRP', ['eth1'], { mac: '00:00:5e:00:01:33' }],
  ['the interface in the network of the pool loses its carrier', [], { carrier: false }],
  ['the node loses its address in the network of the pool', [], { addresses: [] }],
]
for (const [name, interfaces, loss] of LOSSES) {
  test(`${name}: others answer at once, and give the addresses back`, async () => {
    const cluster = await SpeakerCluster.of({ nodes: 3, services: 12, interfaces }, { links: links() })
    const node = cluster.node(0)
    assert.notDeepEqual(cluster.ownedBy(node), [])
    for (const [now, elected] of [
      [links(loss), ALL.slice(1)],
      [links(), ALL],
    ] as const) {
      cluster.plug(node, now)
      await cluster.advance(20)
      assertElectedAmong(cluster, elected)
    }
  })
}

test('no node has an address in the network of the pool: all are elected', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 3, services: 12 }, { links: links() })
  for (const node of cluster.nodes) cluster.plug(node, links({ addresses: [] }))
  await cluster.advance(20)
  assertElectedAmong(cluster, ALL)
})

test('a new pool in a network of all nodes: no node takes itself for the only one there', async () => {
  const dmz = { addresses: [{ address: '10.30.255.1', prefixBits: 16 }] }
  const cluster = await SpeakerCluster.of({ nodes: 3, services: 0 }, { links: links(dmz) })
  cluster.ips.push('10.30.0.1', '10.30.0.2')
  for (const each of cluster.ips.flatMap((ip) => serviceObjects(ip))) cluster.api.put(each)
  const metadata = { name: 'dmz', namespace: 'metallb-system', labels: {}, annotations: {} }
  const spec = { addresses: ['10.30.0.0/24'] }
  cluster.api.put({ apiVersion: 'metallb.io/v1beta1', kind: 'IPAddressPool', metadata, spec })
  const isDoubled = () => cluster.ips.some((ip) => cluster.answering(ip).length > 1)
  assert.equal(await cluster.until(isDoubled, 1_000), false)
  assertElectedAmong(cluster, ALL)
})

test('the only node in the network of the pool dies: the others take over', async () => {
  const cluster = new SpeakerCluster({ nodes: 3, services: 12 })
  await cluster.start([{ links: links() }, {}, {}])
  await cluster.advance(3_000)
  assertElectedAmong(cluster, ['node0'])
  cluster.crash(cluster.node(0))
  await cluster.advance(500)
  assertElectedAmong(cluster, ALL.slice(1))
})

/** Name, the interfaces of the advertisement, and what happens to node 0. */
const HINDRANCES: [string, string[], (cluster: SpeakerCluster) => void][] = [
  ['has no carrier', ['eth1'], (cluster) => cluster.plug(cluster.node(0), links({ carrier: false }))],
  ['is in another network', [], (cluster) => cluster.plug(cluster.node(0), ['eth0'])],
  ['is out of service', [], (cluster) => cluster.putOutOfService(0)],
]
for (const [hindrance, interfaces, hinder] of HINDRANCES) {
  test(`a node ${hindrance}: the election is MetalLB's until the speaker of MetalLB has left`, async () => {
    const cluster = new SpeakerCluster({ nodes: 3, services: 12, interfaces })
    await cluster.start([{ links: links() }, { links: links() }])
    const plain = await PlainMember.join(cluster, 2)
    hinder(cluster)
    await cluster.advance(1_000)
    for (const { speaker } of cluster.nodes) {
      const leaders = [...speaker.view.leaders()]
      assert.ok(leaders.some(({ leader }) => leader === 'node0'))
      for (const { ip, leader } of leaders) assert.equal(leader, plain.winnerOf(ip))
    }
    await cluster.awaited(plain.gossip.leave(1_000))
    plain.halt()
    await cluster.advance(20)
    assertElectedAmong(cluster, ['node1'])
  })
}
