// SPDX-License-Identifier: Apache-2.0
/** Configures the two clusters of topology.ts, sends packets into them, and reports what they deliver. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import {
  listDeadPodEntries,
  toRedispatchEntry,
  toRetryEntry,
} from '../../../../src/features/retry/speaker/nftables-entries.ts'
import { systemClock } from '../../../../src/lib/clock.ts'
import type { Ip } from '../../../../src/net/ip.ts'
import { parseCidr } from '../../../../src/net/prefix.ts'
import { NftablesAgentClient } from '../../../../src/nftables-agent/agent-client.ts'
import type {
  BucketTargets,
  ForwardingEntry,
  ForwardingInterface,
} from '../../../../src/nftables-agent/agent-protocol.ts'
import { mustParseIp } from '../../../framework/builders/must-parse-ip.ts'
import { buildNativeTestTool } from '../../../framework/netns/network-namespace.ts'
import { run } from '../../../framework/netns/run-command.ts'
import {
  AGENT_BINARY,
  applyNftScript,
  buildNetnsCommand,
  listNftObjects,
  NftablesAgentFixture,
  stopForwardingFixture,
} from '../../../framework/nftables/conn-forwarding-fixture.ts'
import { TCP_FLAGS } from '../../../framework/nftables/conn-forwarding-forged-packets.ts'
import {
  encodePacket,
  type Flow,
  listFlows,
  type Packet,
  type PacketNumbers,
  PROTOCOLS,
  type TestCase,
} from './packets.ts'
import { encodeChoices, FIRST_SOURCE_PORT, type Firewall, formatNodeRuleset, SOURCE_PORT_STEP } from './rulesets.ts'
import {
  ABSENT_MAC,
  type AddressName,
  buildTopology,
  type ClusterName,
  type Endpoint,
  FAMILIES,
  type Family,
  getAddress,
  getMac,
  getNamespace,
  getOtherNode,
  LOAD_BALANCER_ADDRESSES,
  listHosts,
  NODES,
  type NodeNumber,
  RESTRICTED_PORT,
  SERVICE_PORT,
} from './topology.ts'

/** The configuration of the clusters. The reference has only the first two fields. */
export type Scenario = Readonly<{
  firewalls: Readonly<Record<NodeNumber, Firewall>>
  /** One of COPY_TTLS. From that copy on, kube-proxy chooses the second endpoint of a flow. */
  secondChoiceTtl: number
  avoided: readonly Endpoint[]
  /** The network in which the nodes forward packets to each other. The addresses are announced on `uplink`. */
  forwardingLink: 'uplink' | 'internal'
  /** The interfaces of a node for the address `loadBalancer`, if they differ from those that the other nodes expect. */
  links?: Readonly<Partial<Record<NodeNumber, readonly ForwardingInterface[]>>>
  /** Whether a forwarded packet goes back and forth until it has used up its hops. */
  hasForwardingLoop: boolean
  /** The agents' flag of this name. A low value opens the circuit breaker. */
  packetsPerSecond: number
}>

export type Delivery = Readonly<{
  flow: Flow
  isIcmpError: boolean
  hasSyn: boolean
  host: string
  /** The host, with the addresses and the port that it saw. */
  receiver: string
}>

/** The numbers of copies and resets, under keys such as "redispatched ipv4", "forwarded ipv6" and "resets ipv4". */
export type PacketCounts = Record<string, number>

/** The fragments of a test case have IDs from 0 to this number - 1. */
export const IDS_PER_TEST_CASE = 2
/** The TTLs of redispatch's first, second and third copy. */
export const COPY_TTLS = [35, 34, 33] as const
const LOOPBACK_INDEX = '1'
const BUCKETS = 256
const DESTINATION_UNREACHABLE = { [PROTOCOLS.icmp]: 3, [PROTOCOLS.icmpv6]: 1 } as Readonly<Record<number, number>>

/** An incomplete datagram must be gone before its ID is used again. */
const REASSEMBLY_TIMEOUTS = ['net.ipv4.ipfrag_time=1', 'net.netfilter.nf_conntrack_frag6_timeout=1']

/** Returns the network in which the nodes forward the packets of an address. Direct server return stays on the uplink. */
export function getForwardingLink({ forwardingLink }: Scenario, address: AddressName): Scenario['forwardingLink'] {
  return address === 'balanced' ? 'uplink' : forwardingLink
}

/** Owns the two clusters, the agents of the tested one, and the process that sends and observes packets. */
export class Lab {
  readonly #driver = spawn(buildNativeTestTool('test/integration/netns/packet-driver.c'), [
    ...listHosts('tested'),
    ...listHosts('reference'),
  ])
  readonly #output = createInterface({ input: this.#driver.stdout })[Symbol.asyncIterator]()
  readonly #agents = NODES.map((node) => ({ node, agent: new NftablesAgentFixture(node) }))
  #speakers: readonly NftablesAgentClient[] = []
  /** For each cluster and each value of a port's low bits, the number of ports that have a conntrack entry. */
  readonly #usedPorts = new Map<string, number>()
  #nextId = 0

  static async start(): Promise<Lab> {
    await buildTopology()

    const lab = new Lab()
    lab.#driver.stderr.pipe(process.stderr)
    return lab
  }

  /** Replaces all rules, and makes the nodes forget all flows. */
  async configure(scenario: Scenario): Promise<void> {
    for (const speaker of this.#speakers) speaker.close()
    const command = [AGENT_BINARY, `--packets-per-second=${scenario.packetsPerSecond}`]
    await Promise.all(this.#agents.map(({ agent }) => agent.restart(command)))

    await Promise.all(
      NODES.flatMap((node) => [resetNode('tested', node, scenario), resetNode('reference', node, scenario)]),
    )
    this.#usedPorts.clear()

    this.#speakers = this.#agents.map(({ node, agent }) => startSpeaker(node, agent.socketPath, scenario))
    await Promise.all(this.#speakers.map((speaker) => speaker.waitUntilWritten()))
  }

  /** Sends test cases into a cluster, and returns the deliveries of their packets. */
  async send(cluster: ClusterName, testCases: readonly TestCase[]): Promise<readonly Delivery[]> {
    const { input, sourcePorts } = this.#encode(cluster, testCases)
    const output = await this.#exchange(input)

    const flowsByPort = new Map([...sourcePorts].map(([flow, port]) => [port, flow]))
    return output.flatMap((line) => parseDelivery(line, flowsByPort) ?? [])
  }

  /**
   * Sends test cases into the tested cluster twice, with the same ports. In between, it ends the timers of the
   * connections to dead Pods, so that their repeated data gets a reset.
   */
  async provokeResets(testCases: readonly TestCase[]): Promise<void> {
    const { input } = this.#encode('tested', testCases)
    await this.#exchange(input)

    const sets = ['ip', 'ip6'].flatMap((ip) => ['started', 'waiting'].map((set) => `${ip} metallb_dead_pods ${set}`))
    for (const node of NODES) await applyNftScript(`node-${node}`, sets.map((set) => `flush set ${set}`).join('\n'))
    await this.#exchange(input)
  }

  /** Returns how many copies and resets a node has sent since `configure`. */
  async countPackets(node: NodeNumber): Promise<PacketCounts> {
    const listing = await listNftObjects(`node-${node}`, 'counters')
    const counts: PacketCounts = {}

    for (const [, ip, body = ''] of listing.matchAll(/table (ip6?) observer \{(.*?)\n\}/gs)) {
      for (const [, name, packets] of body.matchAll(/counter (\w+) \{\s*packets (\d+)/g)) {
        counts[`${name} ${ip === 'ip' ? 'ipv4' : 'ipv6'}`] = Number(packets)
      }
    }
    return counts
  }

  stop(): void {
    for (const speaker of this.#speakers) speaker.close()
    this.#driver.kill()
    stopForwardingFixture()
  }

  /** Returns the input for packet-driver.c, and the new source port of each flow. */
  #encode(cluster: ClusterName, testCases: readonly TestCase[]) {
    const sourcePorts = new Map(testCases.flatMap(listFlows).map((flow) => [flow, this.#takeSourcePort(cluster, flow)]))

    const lines = testCases.flatMap((testCase) => {
      const firstId = this.#takeIds()
      const encode = (packet: Packet) =>
        encodeFrame(cluster, packet, { firstId, sourcePort: sourcePorts.get(packet.flow) ?? 0 })
      return testCase.map((batch) => `${batch.map(encode).join(' ')}\n`)
    })
    return { input: lines.join(''), sourcePorts }
  }

  #takeSourcePort(cluster: ClusterName, flow: Flow): number {
    const lowBits = encodeChoices(flow)
    const key = `${cluster} ${lowBits}`
    const usedCount = this.#usedPorts.get(key) ?? 0
    this.#usedPorts.set(key, usedCount + 1)

    const port = FIRST_SOURCE_PORT + usedCount * SOURCE_PORT_STEP + lowBits
    assert.ok(port <= 0xffff, 'the scenario has used up its source ports; send fewer flows')
    return port
  }

  #takeIds(): number {
    const firstId = this.#nextId
    this.#nextId = (firstId + IDS_PER_TEST_CASE) % 0x1_0000
    return firstId
  }

  /** Passes batches to packet-driver.c, and returns the lines of their deliveries. */
  async #exchange(input: string): Promise<readonly string[]> {
    this.#driver.stdin.write(`${input}\n`)

    const lines: string[] = []

    for (;;) {
      const { value: line, done } = await this.#output.next()
      assert.ok(!done, 'packet-driver has exited')
      if (line === 'done') return lines

      lines.push(line)
    }
  }
}

async function resetNode(cluster: ClusterName, node: NodeNumber, scenario: Scenario): Promise<void> {
  const firewall = scenario.firewalls[node]
  const interfaces = ['all', 'uplink', 'internal', 'cali1']
  const filters = interfaces.map((name) => `net.ipv4.conf.${name}.rp_filter=${firewall.reversePathFilter}`)

  const script = `nft -f -; conntrack --flush; sysctl ${[...filters, ...REASSEMBLY_TIMEOUTS].join(' ')}`
  const command = buildNetnsCommand(getNamespace(cluster, `node-${node}`), 'sh', '-ec', script)
  await run(command, formatNodeRuleset(node, firewall, scenario.secondChoiceTtl))
}

/** Gives an agent the entries of all features that are on by default, and of direct server return. */
function startSpeaker(node: NodeNumber, socketPath: string, scenario: Scenario): NftablesAgentClient {
  const tables = ['forwarding', 'retry', 'redispatch', 'deadPods'] as const
  const speaker = new NftablesAgentClient({ socketPath, tables, clock: systemClock, onChange() {} })

  for (const family of FAMILIES) {
    for (const name of LOAD_BALANCER_ADDRESSES) {
      const service = `default/${name}-${family}`
      const ip = getIp(name, family)
      const avoided = scenario.avoided.map((pod) => toRedispatchEntry({ ip, pod: getIp(pod, family) }))
      const dead = scenario.avoided.flatMap((pod) =>
        listDeadPodEntries({ ip, pod: getIp(pod, family), verdict: 'dead' }),
      )

      speaker.set(service, { forwards: listForwardingEntries(node, name, family, scenario), rejects: [] })
      speaker.setEntries('retry', service, [toRetryEntry({ ip, port: SERVICE_PORT })])
      speaker.setEntries('redispatch', service, avoided)
      speaker.setEntries('deadPods', service, dead)
    }
  }

  speaker.start()
  return speaker
}

function listForwardingEntries(
  node: NodeNumber,
  name: AddressName,
  family: Family,
  scenario: Scenario,
): readonly ForwardingEntry[] {
  const forwardingLink = getForwardingLink(scenario, name)
  const other = getIp(`node-${getOtherNode(node)}/${forwardingLink}`, family)
  const targets = toTargets(scenario.hasForwardingLoop ? { first: other, next: other } : { first: other, owner: other })

  // node-2 owns all buckets, so that the path of a flow does not depend on its source port.
  const bucket = toTargets(node === 2 ? { first: other } : { owner: other })
  const buckets = name === 'balanced' ? Array.from({ length: BUCKETS }, () => bucket) : undefined

  const links: ForwardingInterface[] = [{ name: 'uplink', role: 'ingress' }]
  if (forwardingLink === 'internal') links.push({ name: 'internal', role: 'transit' })

  const otherLinks = name === 'balanced' ? undefined : scenario.links?.[node]
  const entry = { ip: getIp(name, family), targets, buckets, links: otherLinks ?? links }
  const clientRange = parseCidr(`${getAddress('client', family)}/${family === 'ipv4' ? 32 : 128}`)
  return [
    { ...entry, port: SERVICE_PORT },
    { ...entry, port: RESTRICTED_PORT, sourceRanges: [clientRange ?? assert.fail()] },
  ]
}

function toTargets({ first, next, owner }: Readonly<{ first?: Ip; next?: Ip; owner?: Ip }>): BucketTargets {
  return [first, next, owner]
}

const getIp = (name: AddressName, family: Family) => mustParseIp(getAddress(name, family))

/** Returns the Ethernet frame in hex. */
function encodeFrame(cluster: ClusterName, packet: Packet, numbers: PacketNumbers): string {
  const macs = getMac(cluster, packet.ingress.node, packet.ingress.link) + ABSENT_MAC
  const etherType = packet.flow.family === 'ipv4' ? '0800' : '86dd'

  return macs.replaceAll(':', '') + etherType + encodePacket(packet, numbers).toString('hex')
}

/** Parses a line of packet-driver.c. Returns null for a reply to a flow, and for the ICMP messages of the hosts. */
function parseDelivery(line: string, flowsByPort: ReadonlyMap<number, Flow>): Delivery | null {
  const [namespace = '', protocolText, interfaceIndex, source, destination, headerHex = ''] = line.split(' ')
  const protocol = Number(protocolText)
  const header = Buffer.from(headerHex, 'hex')

  const isIcmpError = protocol === PROTOCOLS.icmp || protocol === PROTOCOLS.icmpv6
  if (isIcmpError && header[0] !== DESTINATION_UNREACHABLE[protocol]) return null

  const flow = flowsByPort.get(header.readUInt16BE(isIcmpError ? 4 : 0))
  if (!flow) {
    const isReply = flowsByPort.has(header.readUInt16BE(2))
    assert.ok(isIcmpError || isReply, `a delivery belongs to no flow, so it cannot be judged: ${line}`)
    return null
  }

  const host = namespace.replace('reference-', '')
  const port = isIcmpError ? 'ICMP' : `port ${header.readUInt16BE(2)}`
  // A socket that is bound to `lo` trusts its packets to be local.
  const origin = interfaceIndex === LOOPBACK_INDEX ? `${source} on lo` : source

  const hasSyn = protocol === PROTOCOLS.tcp && (header.readUInt8(13) & TCP_FLAGS.syn) !== 0
  return { flow, isIcmpError, hasSyn, host, receiver: `${host} at ${destination} ${port} from ${origin}` }
}
