// SPDX-License-Identifier: Apache-2.0
/**
 * Worker process that runs in a sandbox. Compares the latency through a node that has the agent's tables for 10,000
 * Services with the latency through an identical node that has none, and prints the result as JSON.
 *
 * Requests arrive on the interface `dmz`. Without the return path, replies take the default route, which has as many
 * hops. Each argument is a variant such as `duplicate:ping,traffic`: the return path's method, and the tables.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { getNestedField } from '../../src/lib/unstructured.ts'
import type { IpFamily } from '../../src/net/ip.ts'
import type { NftablesAgentClient } from '../../src/nftables-agent/agent-client.ts'
import { SERVICE_TABLES } from '../../src/nftables-agent/agent-protocol.ts'
import { mustParseIp } from '../framework/builders/must-parse-ip.ts'
import { runIpBatch } from '../framework/netns/ip-batch.ts'
import { buildNativeTestTool } from '../framework/netns/network-namespace.ts'
import { run } from '../framework/netns/run-command.ts'
import {
  applyNftScript,
  buildNetworkWithOffload,
  stopForwardingFixture,
} from '../framework/nftables/conn-forwarding-fixture.ts'
import { addDmzNetwork, type FeatureSettings, writeFeatures } from '../framework/nftables/nftables-features-fixture.ts'
import { selectByScale } from './bench-scale.ts'

/** Median nanoseconds of a new TCP connection, of a packet to the Pod, and of a packet from the Pod. */
export type Latencies = Readonly<Record<'connect' | 'request' | 'reply', number>>
export type FeatureOverheadRun = Readonly<{
  variant: string
  family: IpFamily
  /** The node that had the tables. */
  node: number
  withRules: Latencies
  withoutRules: Latencies
}>

const LATENCY_TOOL = buildNativeTestTool('test/bench/node-latency.c')
const SERVICES = 10_000
const RUNS_PER_NODE = selectByScale({ test: 3, bench: 5, record: 9 })
const BATCHES = 20
const SAMPLES = BATCHES * 50
const FAMILIES = ['ipv4', 'ipv6'] as const
const NODES = [1, 2] as const
const CPUS = /Cpus_allowed_list:.*/.exec(readFileSync('/proc/self/status', 'utf8'))?.[0].match(/\d+/g) ?? []
/** Waking a server costs more on another CPU than on the client's, so both servers must run on the same one. */
const [CLIENT_CPU = '0', SERVER_CPU = '0'] = [CPUS[0], CPUS.at(-1)]

const getServiceAddress = (node: number, family: IpFamily) =>
  family === 'ipv4' ? `203.0.113.${node}` : `2001:db8:113::${node}`

/** Both families have all Services. The tool connects to the first two, which are translated on one node each. */
const services = FAMILIES.flatMap((family) =>
  Array.from({ length: SERVICES }, (_, index) => {
    if (index < NODES.length) return { ip: mustParseIp(getServiceAddress(index + 1, family)), ports: [80, 82] }
    const first = mustParseIp(family === 'ipv4' ? '198.18.0.0' : '2001:db8:18::')
    return { ip: { family, bits: first.bits + BigInt(index) }, ports: [80] }
  }),
)

async function routeServiceToNode(node: number): Promise<void> {
  const [ipv4, ipv6] = FAMILIES.map((family) => getServiceAddress(node, family))
  await runIpBatch('router', [`route add ${ipv4} via 10.1.0.${node}`, `route add ${ipv6} via fd03::${node}`])
  await applyNftScript(
    `node-${node}`,
    `insert rule inet proxy services ip daddr ${ipv4} tcp dport 80-82 dnat ip to 10.244.${node}.2
    insert rule inet proxy services ip6 daddr ${ipv6} tcp dport 80-82 dnat ip6 to fd02:${node}::2`,
  )
}

async function pinPod(node: number): Promise<void> {
  const pid = await run(['ip', 'netns', 'pids', `pod-${node}`])
  await run(['taskset', '--cpu-list', '--pid', SERVER_CPU, pid.trim()])
}

async function countPacketsSentToGateway(node: number): Promise<number> {
  const [link]: unknown[] = JSON.parse(await run(['ip', '-n', `node-${node}`, '-s', '-j', 'link', 'show', 'dmz']))
  return Number(getNestedField(link, 'stats64', 'tx', 'packets'))
}

async function measure(node: number, family: IpFamily, { tables }: FeatureSettings) {
  const paths = [node, 3 - node].flatMap((one) => [getServiceAddress(one, family), `/run/netns/pod-${one}`])
  const before = await countPacketsSentToGateway(node)
  const output = await run(['taskset', '--cpu-list', CLIENT_CPU, LATENCY_TOOL, String(BATCHES), ...paths])
  // Each sample has two replies: a SYN-ACK and a data segment.
  const isRedirected = (await countPacketsSentToGateway(node)) - before >= 2 * SAMPLES
  assert.equal(isRedirected, tables.includes('returnPath'), 'exactly the return path sends the replies to the gateway')
  const [withRules, withoutRules] = output.split('\n', 2).map((line): Latencies => {
    const [connect = Number.NaN, request = Number.NaN, reply = Number.NaN] = line.split(' ').map(Number)
    return { connect, request, reply }
  })
  assert.ok(withRules && withoutRules, output)
  return { withRules, withoutRules }
}

async function assertTrafficWasCounted(client: NftablesAgentClient): Promise<void> {
  const reading = await client.readTraffic()
  assert.ok(reading.ok, JSON.stringify(reading))
  const ports = [...reading.ports]
  assert.equal(ports.length, 2 * FAMILIES.length, 'two ports of each family have traffic')
  const samples = RUNS_PER_NODE * SAMPLES
  for (const { values } of ports) {
    const [packetsIn = 0, , packetsOut = 0, , connections = 0] = values
    assert.ok(Math.min(packetsIn, packetsOut) >= samples, `too few packets: ${values.join()}`)
    if (connections < samples) {
      assert.ok(packetsIn + packetsOut < 2.2 * samples, `a timed call sends several packets: ${values.join()}`)
    }
  }
}

function parseVariant(variant: string): FeatureSettings {
  const [method, names = ''] = variant.split(':')
  assert.ok(method === 'duplicate' || method === 'policyRouting', `${variant} names no method`)
  return { method, tables: SERVICE_TABLES.filter((table) => names.split(',').includes(table)), services }
}

const agents = (await buildNetworkWithOffload()).slice(0, NODES.length)
await addDmzNetwork(NODES)
// The fixture's routes make the client acknowledge each segment at once, which would add a packet to each timed reply.
await run(['ip', '-batch', '-'], 'route replace default via 198.51.100.1\nroute replace ::/0 via fd01::1')
await Promise.all(NODES.map(pinPod))
await Promise.all([...NODES.map(routeServiceToNode), ...agents.map((agent) => agent.restart())])
const runs: FeatureOverheadRun[] = []
for (const variant of process.argv.slice(2)) {
  const settings = parseVariant(variant)
  // The nodes swap roles, so that a difference between them cancels out.
  for (const [index, agent] of agents.entries()) {
    const node = index + 1
    const client = await writeFeatures(agent, settings)
    assert.deepEqual(client.state, { code: 'writing' })
    for (let count = 0; count < RUNS_PER_NODE; count++) {
      for (const family of FAMILIES) runs.push({ variant, family, node, ...(await measure(node, family, settings)) })
    }
    if (settings.tables.includes('traffic')) await assertTrafficWasCounted(client)
    await client.remove()
    client.close()
    assert.deepEqual(await agent.listTableFamilies(), [])
  }
}
process.stdout.write(JSON.stringify(runs), stopForwardingFixture)
