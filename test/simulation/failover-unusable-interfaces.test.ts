// SPDX-License-Identifier: Apache-2.0
/**
 * Tests in simulated time that a node whose responder cannot use the advertised interface is not a candidate in the
 * Layer 2 election.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type LinkSpec, SimSpeakerCluster } from '../framework/fake/speaker-cluster.ts'
import { rankByHash } from '../framework/fake/upstream-speaker.ts'

const NODES = ['node0', 'node1', 'node2']
const BRIDGE_PORT = { name: 'eth0', hasMaster: true, master: 3, addresses: [] }

function assertElectedAmong(cluster: SimSpeakerCluster, names: readonly string[]): void {
  assert.deepEqual(
    cluster.ips.map((ip) => cluster.listResponders(ip)),
    cluster.ips.map((ip) => rankByHash(names, ip).slice(0, 1)),
  )
}

const CASES: readonly Readonly<{ name: string; interfaces: string[]; links: LinkSpec[]; logs: RegExp }>[] = [
  { name: 'a bridge port', interfaces: ['eth0'], links: [BRIDGE_PORT, 'br0'], logs: /eth0 is a port of br0; name br0/ },
  { name: 'a tunnel', interfaces: ['eth0'], links: [{ name: 'eth0', mac: null }], logs: /eth0 is not an Ethernet/ },
  { name: 'a NOARP interface', interfaces: ['eth0'], links: [{ name: 'eth0', noArp: true }], logs: /eth0 has .*NOARP/ },
  { name: 'its only interface', interfaces: [], links: [{ name: 'eth0', noArp: true }], logs: /eth0 has .*NOARP/ },
]
for (const { name, interfaces, links, logs } of CASES) {
  test(`the Layer 2 election skips a node that cannot reply to ARP on ${name}, until it can`, async () => {
    const cluster = await SimSpeakerCluster.startAll({ nodes: 3, services: 12, interfaces })
    // No node is in the pool's subnet, so only the interface affects the election.
    cluster.setLinks(cluster.getNode(0), links)
    await cluster.advance(20)
    assertElectedAmong(cluster, NODES.slice(1))
    assert.equal(cluster.getNode(0).log.filter((line) => !('service' in line) && logs.test(line.msg)).length, 1)
    cluster.setLinks(cluster.getNode(0), ['eth0'])
    await cluster.advance(20)
    assertElectedAmong(cluster, NODES)
  })
}

test('the Layer 2 election skips a node that cannot open its packet socket, until a retry succeeds', async (t) => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3, services: 12, interfaces: ['eth0'] })
  const attach = t.mock.method(cluster.getNode(0).neighborFastPath, 'attach', () => {
    throw new Error('too many open files')
  })
  cluster.setLinks(cluster.getNode(0), [{ name: 'eth0', index: 40 }])
  await cluster.advance(20)
  assertElectedAmong(cluster, NODES.slice(1))
  attach.mock.restore()
  await cluster.advance(1_100)
  assertElectedAmong(cluster, NODES)
})
