// SPDX-License-Identifier: Apache-2.0
/**
 * Worker process of load-balancing-packets.bench.ts, which runs in a sandbox and prints `PacketCost[]` as JSON.
 *
 * The router sends TCP segments to three nodes. node-1 balances them, and node-2 translates and masquerades them. Both
 * send them on to node-4, but the switch drops them. node-3 drops them on arrival, which gives the time of the sender.
 */
import assert from 'node:assert/strict'
import { BUCKET_COUNT } from '../../src/features/forwarding/buckets.ts'
import type { ForwardingEntry } from '../../src/nftables-agent/agent-protocol.ts'
import { buildNativeTestTool } from '../framework/netns/network-namespace.ts'
import { run } from '../framework/netns/run-command.ts'
import {
  applyNftScript,
  buildForwardingNetwork,
  buildNetnsCommand,
  listNftObjects,
  mustParseIp,
  runIpBatch,
  stopForwardingFixture,
} from '../integration/netns/conn-forwarding-fixture.ts'
import { buildSegment } from '../integration/netns/conn-forwarding-forged-packets.ts'
import { median } from './measurement.ts'

/** The median time of a node for one packet. */
export type PacketCost = Readonly<{ family: string; balancedNs: number; masqueradedNs: number }>

const TOOL = buildNativeTestTool('test/bench/packet-cost.c')
const ADDRESSES = 100
/** A round sends one packet of each flow to each node. It must be short enough to be rarely preempted. */
const FLOWS = 64
const ROUNDS = 1000
const NODES = [1, 2, 3]
/** The number of a node completes its address, and that of the Service which is routed to it. */
const FAMILIES = [
  { family: 'IPv4', ip: 'ip', client: '198.51.100.7', services: '203.0.113.', nodes: '10.0.0.', pod: '10.244.4.2' },
  { family: 'IPv6', ip: 'ip6', client: 'fd01::7', services: '2001:db8:113::', nodes: 'fd00::', pod: 'fd02:4::2' },
] as const
type Family = (typeof FAMILIES)[number]

function buildEntries({ services, nodes }: Family): ForwardingEntry[] {
  const target = mustParseIp(`${nodes}4`)
  const targets = [target, target, target]
  return Array.from({ length: ADDRESSES }, (_, index) => ({
    ip: mustParseIp(`${services}${index + 1}`),
    port: 80,
    targets,
    buckets: Array.from({ length: BUCKET_COUNT }, () => targets),
    links: [{ name: 'uplink', role: 'ingress' }],
  }))
}

/** Counts and drops the packets that arrive on a link and match. Returns a function that reads their number. */
async function addSink(host: string, link: string, match: string): Promise<() => Promise<number>> {
  const table = `table netdev ${link}`
  await applyNftScript(
    host,
    `add ${table}; delete ${table}
    ${table} { chain sink { type filter hook ingress device ${link} priority 0; ${match} tcp dport 80 counter drop; }; }`,
  )
  return async () => Number(/packets (\d+)/.exec(await listNftObjects(host, table))?.[1])
}

async function measure({ family, ip, client, services, nodes, pod }: Family): Promise<PacketCost> {
  await runIpBatch(
    'router',
    NODES.map((node) => `route add ${services}${node} via ${nodes}${node}`),
  )
  for (const node of NODES) {
    // Packets that wait for a neighbor lookup may be dropped.
    for (const peer of [4, 254]) await run(buildNetnsCommand(`node-${node}`, 'ping', '-c', '1', `${nodes}${peer}`))
  }
  await applyNftScript(
    'node-2',
    `insert rule inet proxy services ${ip} daddr ${services}2 meta mark set 0x4000 dnat ${ip} to ${pod}`,
  )
  const sinks = [
    // This TTL marks a packet for the owner of its bucket.
    await addSink('router', 'port10', ip === 'ip' ? 'ip ttl 24' : 'ip6 hoplimit 24'),
    await addSink('router', 'port20', `${ip} saddr ${nodes}2`),
    await addSink('node-3', 'uplink', `${ip} saddr ${client}`),
  ]
  const packets = NODES.flatMap((node) =>
    Array.from({ length: FLOWS }, (_, flow) =>
      buildSegment({ source: client, destination: `${services}${node}`, sourcePort: 10_000 + flow }),
    ),
  )
  const output = await run(
    buildNetnsCommand('router', TOOL, String(NODES.length), String(ROUNDS)),
    packets.map((packet) => packet.toString('hex')).join('\n'),
  )
  for (const [index, countPackets] of sinks.entries())
    assert.equal(await countPackets(), FLOWS * ROUNDS, `not all ${family} packets took the path of node-${index + 1}`)
  const rounds = output.trim().split('\n')
  const getMedianNs = (node: number) => median(rounds.map((line) => Number(line.split(' ')[node - 1])))
  return { family, balancedNs: getMedianNs(1) - getMedianNs(3), masqueradedNs: getMedianNs(2) - getMedianNs(3) }
}

const [agent] = await buildForwardingNetwork()
await agent.restart()
await agent.sendList({ forwards: FAMILIES.flatMap(buildEntries), rejects: [] })
// Packets leave by the link on which they arrived, and checking for ICMP redirects would slow the baseline down.
for (const link of ['all', 'uplink'])
  await run(buildNetnsCommand('node-2', 'sysctl', '-w', `net.ipv4.conf.${link}.send_redirects=0`))
const costs: PacketCost[] = []
for (const family of FAMILIES) costs.push(await measure(family))
process.stdout.write(JSON.stringify(costs), stopForwardingFixture)
