// SPDX-License-Identifier: Apache-2.0
/** Tests the circuit breaker of connection forwarding with floods in both IP families. They arrive at node-1. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { BUCKET_COUNT } from '../../../src/features/forwarding/buckets.ts'
import {
  applyNftScript,
  buildForwardingList,
  buildForwardingNetwork,
  countBrokenConnections,
  destroySockets,
  getNodeAddress,
  listNftObjects,
  openConnectionsViaNode,
  routeServicesToNode,
  stopForwardingFixture,
  waitForCondition,
} from '../../framework/nftables/conn-forwarding-fixture.ts'
import {
  buildStraySegments,
  type ForgedTcpSegment,
  startFlood,
} from '../../framework/nftables/conn-forwarding-forged-packets.ts'

/** The first, next and owner target of each node, from node-1 on. 0 means none, and further nodes forward nothing. */
type Topology = readonly (readonly number[])[]

const FAMILIES = ['ipv4', 'ipv6'] as const
// biome-ignore format: one line for each topology
const TOPOLOGIES = {
  ring: [[2, 2, 0], [1, 3, 1], [1, 1, 1]],
  pair: [[2, 2, 0], [1, 1, 1]],
  ownerFirst: [[0, 2, 0], [1, 3, 1], [1, 0, 1]],
  ownerLast: [[2, 0, 0], [0, 3, 1], [2, 1, 1]],
  oneMigrated: [[0, 0, 4]],
  threeMigrated: [[2, 2, 4], [1, 3, 4], [1, 1, 4]],
} satisfies Record<string, Topology>
/** Conntrack finds a segment without flags invalid, as it does one that contradicts an entry. */
const MISMATCHED = { flags: 0 }

const agents = await buildForwardingNetwork()
const [ingress] = agents
after(stopForwardingFixture)

/** Gives all nodes new tables. Bucket 0 of a balanced address is the ring. */
async function configure(topology: Topology, { isBalanced = false, packetsPerSecond = 2000 } = {}): Promise<void> {
  for (const [at, agent] of agents.entries()) {
    const forwards = buildForwardingList(at + 1).forwards.map((entry) => {
      const resolve = (nodes: Topology) =>
        nodes[at]?.map((node) => (node ? getNodeAddress(node, entry.ip.family) : undefined)) ?? []
      const buckets = Array.from({ length: BUCKET_COUNT }, () => resolve(topology))
      return Object.assign(
        entry,
        isBalanced ? { targets: resolve(TOPOLOGIES.ring), buckets } : { targets: resolve(topology) },
      )
    })
    await agent.reset(packetsPerSecond)
    await agent.sendList({ forwards: topology[at] ? forwards : [], rejects: [] })
  }
  await routeServicesToNode(1)
}

function floodBothFamilies(shape: Partial<ForgedTcpSegment>, packetsPerSecond: number): () => void {
  return startFlood(
    'router',
    FAMILIES.flatMap((family) => buildStraySegments(10, family, shape)),
    packetsPerSecond,
  )
}

async function waitForBreaker(state: 'open' | 'closed', host = ingress.host): Promise<void> {
  for (const family of ['ip', 'ip6']) {
    const isOpen = async () => (await listNftObjects(host, 'set', family, 'metallb', 'flooded')).includes('expires')
    await waitForCondition(
      `the ${family} breaker of ${host} is ${state}`,
      async () => (await isOpen()) === (state === 'open'),
    )
  }
}

for (const { name, topology, isBalanced = false, shape = {} } of [
  { name: 'in a ring', topology: TOPOLOGIES.ring },
  { name: 'with two nodes', topology: TOPOLOGIES.pair },
  { name: 'if no other node has rules', topology: TOPOLOGIES.oneMigrated },
  { name: 'if the search ends at a node without rules', topology: TOPOLOGIES.threeMigrated },
  { name: 'if the sender chooses the TTL', topology: TOPOLOGIES.threeMigrated, shape: { ttl: 17 } },
  { name: 'of mismatched packets', topology: TOPOLOGIES.ring, shape: MISMATCHED },
  { name: "if a bucket's owner is searched first", topology: TOPOLOGIES.ownerFirst, isBalanced: true },
  { name: "if a bucket's owner is searched last", topology: TOPOLOGIES.ownerLast, isBalanced: true },
  { name: 'of mismatched packets in a bucket', topology: TOPOLOGIES.ownerFirst, isBalanced: true, shape: MISMATCHED },
]) {
  test(`the circuit breaker of the ingress node limits a flood ${name}`, async (t) => {
    await configure(topology, { isBalanced, packetsPerSecond: 10_000 })
    t.after(floodBothFamilies({ dataBytes: 1400, ...shape }, 2000))
    for (const family of FAMILIES) {
      await waitForCondition(
        `${family} packets are limited`,
        async () => (await ingress.countLimitedPackets(family)) > 500,
      )
    }
  })
}

// A balanced address has no timeout for retransmitted segments, which would hide a hang.
for (const ttl of [64, 22, 15, 14, 6]) {
  test(`no connection hangs while small packets with TTL ${ttl} keep the circuit breaker open`, async (t) => {
    await configure([])
    const [ordinary, moved, unknown] = [
      await openConnectionsViaNode(1, 3),
      await openConnectionsViaNode(3, 3),
      await openConnectionsViaNode(4, 3),
    ]
    await configure(TOPOLOGIES.ownerFirst, { isBalanced: true, packetsPerSecond: 100 })
    t.after(floodBothFamilies({ ttl }, 5000))
    await waitForBreaker('open')
    await sleep(1000) // The flood uses up the burst of the sample.
    await countBrokenConnections(moved) // They may be reset, but this throws if one hangs.
    assert.equal(await countBrokenConnections(unknown), unknown.length)
    assert.equal(await countBrokenConnections(ordinary), 0)
    destroySockets([...ordinary, ...moved])
  })
}

for (const name of ['oneMigrated', 'threeMigrated'] as const) {
  test(`uploads to a node without rules do not hang, and the circuit breaker closes afterwards (${name})`, async () => {
    await configure(TOPOLOGIES[name])
    const [busy, idle] = [await openConnectionsViaNode(4, 2), await openConnectionsViaNode(4, 2)]
    await routeServicesToNode(1)
    const upload = Buffer.alloc(2_000_000)
    for (const socket of busy) socket.resume().write(upload)
    await waitForCondition('each upload is reset or complete', () =>
      busy.every(({ destroyed, bytesRead }) => destroyed || bytesRead > upload.length),
    )
    for (const { host } of agents.slice(0, TOPOLOGIES[name].length)) await waitForBreaker('closed', host)
    assert.equal(await countBrokenConnections(idle), 0)
    destroySockets([...busy, ...idle])
  })
}

for (const packetsPerSecond of [100, 10_000_000]) {
  test(`with --packets-per-second=${packetsPerSecond}, moved uploads are not limited, and nft can reload the rules`, async () => {
    await configure(TOPOLOGIES.ring, { packetsPerSecond })
    const sockets = await openConnectionsViaNode(3, 1)
    await routeServicesToNode(1)
    const upload = Buffer.alloc(2_000_000)
    for (const socket of sockets) socket.resume().write(upload)
    await waitForCondition('the uploads are complete', () =>
      sockets.every(({ bytesRead }) => bytesRead > upload.length),
    )
    for (const family of FAMILIES) assert.equal(await ingress.countLimitedPackets(family), 0)
    await applyNftScript('pod-1', `${await listNftObjects(ingress.host, 'table', 'ip', 'metallb')}\nflush ruleset`)
    destroySockets(sockets)
  })
}
