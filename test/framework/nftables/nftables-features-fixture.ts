// SPDX-License-Identifier: Apache-2.0
/** Gives a node's nftables agent the entries of several features at once, on the network of conn-forwarding-fixture.ts. */
import assert from 'node:assert/strict'
import { listPingEntries } from '../../../src/features/ping/speaker/nftables-entries.ts'
import {
  listDeadPodEntries,
  toRedispatchEntry,
  toRetryEntry,
} from '../../../src/features/retry/speaker/nftables-entries.ts'
import {
  type GatewayRoute,
  listAddressEntries,
  listGatewayEntries,
} from '../../../src/features/return-path/speaker/nftables-entries.ts'
import { awaitWithTimeout, systemClock } from '../../../src/lib/clock.ts'
import type { Ip } from '../../../src/net/ip.ts'
import { NftablesAgentClient } from '../../../src/nftables-agent/agent-client.ts'
import type { AgentTable } from '../../../src/nftables-agent/agent-protocol.ts'
import { encodeTrafficKey, toTrafficEntry } from '../../../src/nftables-agent/traffic-protocol.ts'
import { mustParseIp } from '../builders/must-parse-ip.ts'
import { runIpBatch } from '../netns/ip-batch.ts'
import { buildAddressCommands, type NftablesAgentFixture, TIMEOUT_MS } from './conn-forwarding-fixture.ts'

export type FeatureSettings = Readonly<{
  tables: readonly AgentTable[]
  method: GatewayRoute['method']
  /** The address and the TCP ports of each Service. */
  services: readonly Readonly<{ ip: Ip; ports: readonly number[] }>[]
}>

const GATEWAYS = { ipv4: mustParseIp('10.1.0.254'), ipv6: mustParseIp('fd03::254') }
const OTHER_NODE = { ipv4: mustParseIp('10.0.0.3'), ipv6: mustParseIp('fd00::3') }
const DEAD_POD = { ipv4: mustParseIp('10.244.9.2'), ipv6: mustParseIp('fd02:9::2') }
const INGRESS_LINKS = [{ name: 'dmz', role: 'asymmetric' }] as const

/** Connects the nodes to the router by a second switch, on their interface `dmz`. Their default routes stay on `uplink`. */
export async function addDmzNetwork(nodes: readonly number[]): Promise<void> {
  await runIpBatch('router', [
    'link add dmz type bridge mcast_snooping 0',
    ...buildAddressCommands('dmz', '10.1.0.254/24', 'fd03::254'),
    ...nodes.flatMap((node) => [
      `link add dmz${node} type veth peer name dmz netns node-${node}`,
      `link set dmz${node} master dmz up`,
    ]),
  ])
  for (const node of nodes) {
    await runIpBatch(`node-${node}`, buildAddressCommands('dmz', `10.1.0.${node}/24`, `fd03::${node}`))
  }
}

/** Connects to an agent as a new speaker, and waits until the agent has processed the entries. Close the result. */
export async function writeFeatures(
  { socketPath, host }: NftablesAgentFixture,
  { tables, method, services }: FeatureSettings,
): Promise<NftablesAgentClient> {
  const client = new NftablesAgentClient({ socketPath, tables, clock: systemClock, onChange: () => {} })
  const setEntries: typeof client.setEntries = (table, owner, entries) => {
    if (tables.includes(table)) client.setEntries(table, owner, entries)
  }
  const getRoute = ({ family }: Ip): GatewayRoute => {
    return { slot: 1, gateway: GATEWAYS[family], interfaceName: 'dmz', method, isReachable: true, mac: null }
  }
  const node = host.replace('node-', '')
  const ownAddresses = { ipv4: mustParseIp(`10.0.0.${node}`), ipv6: mustParseIp(`fd00::${node}`) }
  for (const gateway of Object.values(GATEWAYS)) {
    setEntries('returnPath', `gateway-${gateway.family}-1`, listGatewayEntries(getRoute(gateway)))
  }
  for (const [index, { ip, ports }] of services.entries()) {
    const key = `team-${index % 100}/web-${index}`
    const forwards = ports.map((port) => ({ ip, port, targets: [OTHER_NODE[ip.family]], links: INGRESS_LINKS }))
    const counted = ports.map((port) => toTrafficEntry(encodeTrafficKey(ip, 'TCP', port)))
    const retried = ports.map((port) => toRetryEntry({ ip, port }))
    const anySource = { family: ip.family, first: 0n, prefixBits: 0 }
    if (tables.includes('forwarding')) client.set(key, { forwards, rejects: [ip] })
    setEntries('ping', key, listPingEntries(ip, ownAddresses[ip.family], [anySource]))
    setEntries('returnPath', key, listAddressEntries(ip, getRoute(ip)))
    setEntries('traffic', key, counted)
    setEntries('retry', key, retried)
    setEntries('redispatch', key, [toRedispatchEntry({ ip, pod: DEAD_POD[ip.family] })])
    setEntries('deadPods', key, listDeadPodEntries({ ip, pod: DEAD_POD[ip.family], verdict: 'dead' }))
  }
  client.start()
  const written = client.waitUntilWritten().then(() => true)
  assert.ok(await awaitWithTimeout(systemClock, TIMEOUT_MS, written), `the agent on ${host} does not answer`)
  return client
}
