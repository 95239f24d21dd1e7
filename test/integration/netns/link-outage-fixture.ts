// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture with four speakers that use connection forwarding and a BIRD router, on the network of
 * conn-forwarding-fixture.ts. The router reaches the layer 2 addresses by ARP and NDP, and spreads the BGP address by
 * ECMP. Each node serves from its local Pod.
 */
import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { rankL2Candidates } from '../../../src/plan/l2-election.ts'
import { formatEcmpHashSysctls } from '../../framework/netns/ecmp-hash.ts'
import { LoggedProcess } from '../../framework/netns/logged-process.ts'
import { run } from '../../framework/netns/run-command.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'
import {
  applyNftScript,
  buildForwardingNetwork,
  buildNetnsCommand,
  listNftObjects,
  type NftablesAgentFixture,
  NODES,
  SERVICE_IPS,
  stopForwardingFixture,
  waitForCondition,
} from '../../framework/nftables/conn-forwarding-fixture.ts'

const DIRECTORY = getSandboxDirectory() ?? ''
const MANIFESTS = join(DIRECTORY, 'manifests')
const NAMES = NODES.map((node) => `node-${node}`)
const START_TIMEOUT_MS = 60_000

/** Returns the first address with the prefix for which the election chooses `owner`. */
function findAddress(prefix: string, owner: string): string {
  const candidates = Array.from({ length: 100 }, (_, at) => `${prefix}${100 + at}`)
  return candidates.find((ip) => rankL2Candidates({ candidates: NAMES, ads: [], ip })[0] === owner) ?? ''
}

/** Layer 2 addresses that node-1 announces. */
export const NODE_1_ADDRESSES = [findAddress('10.0.0.', 'node-1'), findAddress('fd00::', 'node-1')]
const L2_ADDRESSES = [...NODE_1_ADDRESSES, findAddress('10.0.0.', 'node-2')]
/** Address in the subnet of `addClientNics` for which the election chooses node-1. */
export const SECOND_NIC_ADDRESS = findAddress('10.0.1.', 'node-1')
const [BGP_ADDRESS] = SERVICE_IPS
export const SERVICE_ADDRESSES = [...L2_ADDRESSES, BGP_ADDRESS]

let agents: readonly NftablesAgentFixture[] = []
const processes = new Map<string, LoggedProcess>()

function startProcess(name: string, command: readonly string[]): LoggedProcess {
  const child = new LoggedProcess({ name, command }, DIRECTORY)
  processes.set(name, child)
  return child
}

function buildMetallbObject(kind: string, name: string, spec: object): object {
  const apiVersion = `metallb.io/${kind === 'BGPPeer' ? 'v1beta2' : 'v1beta1'}`
  return { apiVersion, kind, metadata: { name, namespace: 'metallb-system' }, spec }
}

function buildService(ip: string, at: number): object[] {
  const metadata = { name: `echo-${at}`, namespace: 'default' }
  const spec = { type: 'LoadBalancer', externalTrafficPolicy: 'Local', ports: [{ protocol: 'TCP', port: 80 }] }
  const isIpv6 = ip.includes(':')
  const endpoints = NODES.map((node) => ({
    addresses: [isIpv6 ? `fd02:${node}::2` : `10.244.${node}.2`],
    nodeName: `node-${node}`,
  }))
  return [
    { apiVersion: 'v1', kind: 'Service', metadata, spec, status: { loadBalancer: { ingress: [{ ip }] } } },
    {
      apiVersion: 'discovery.k8s.io/v1',
      kind: 'EndpointSlice',
      metadata: { ...metadata, labels: { 'kubernetes.io/service-name': metadata.name } },
      addressType: isIpv6 ? 'IPv6' : 'IPv4',
      endpoints,
    },
  ]
}

/** Writes the objects that all speakers read. */
export function writeManifests({ drainedNode }: Readonly<{ drainedNode?: number }> = {}): void {
  const nodes = NODES.map((node) => ({
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name: `node-${node}`, annotations: node === drainedNode ? { 'metallb.io/drain': 'test' } : {} },
    status: { addresses: [`10.0.0.${node}`, `fd00::${node}`].map((address) => ({ type: 'InternalIP', address })) },
  }))
  const items = [
    ...nodes,
    buildMetallbObject('IPAddressPool', 'lan', { addresses: ['10.0.0.100-10.0.1.199', 'fd00::100-fd00::199'] }),
    buildMetallbObject('IPAddressPool', 'routed', { addresses: [`${BGP_ADDRESS}/32`] }),
    buildMetallbObject('L2Advertisement', 'lan', { ipAddressPools: ['lan'] }),
    buildMetallbObject('BGPAdvertisement', 'routed', { ipAddressPools: ['routed'] }),
    // The session survives an outage of 1 s, and expires early in one of 10 s.
    buildMetallbObject('BGPPeer', 'router', {
      myASN: 64_512,
      peerASN: 64_513,
      peerAddress: '10.0.0.254',
      holdTime: '6s',
    }),
    ...[...SERVICE_ADDRESSES, SECOND_NIC_ADDRESS].flatMap((ip, at) => buildService(ip, at)),
  ]
  const draft = join(DIRECTORY, 'objects.json')
  writeFileSync(draft, JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
  renameSync(draft, join(MANIFESTS, 'objects.json'))
}

async function startRouter(): Promise<void> {
  await run(buildNetnsCommand('router', 'sysctl', '-w', ...formatEcmpHashSysctls('ipv4')))
  const sessions = NODES.map(
    (node) => `protocol bgp node${node} { local 10.0.0.254 as 64513; neighbor 10.0.0.${node} as 64512; passive;
      error wait time 1, 2; ipv4 { import all; export none; }; }`,
  )
  const kernel = 'protocol kernel { merge paths on; ipv4 { export all; }; }'
  const file = join(DIRECTORY, 'bird.conf')
  writeFileSync(file, ['log stderr all; router id 10.0.0.254; protocol device {}', kernel, ...sessions].join('\n'))
  startProcess('bird', buildNetnsCommand('router', 'bird', '-f', '-c', file, '-s', join(DIRECTORY, 'bird.sock')))
}

/**
 * Returns nftables rules that DNAT the layer 2 addresses to the node's Pod and record the client port of each
 * connection that begins on the node.
 */
function buildNodeRules(node: number): string {
  return `table inet outage {
    set opened { type inet_service; flags dynamic; }
    chain record { type filter hook prerouting priority -400; tcp dport 80 tcp flags syn add @opened { tcp sport }; }
    chain services {
      type nat hook prerouting priority -100
      ip daddr 10.0.0.100-10.0.0.199 tcp dport 80 dnat ip to 10.244.${node}.2
      ip6 daddr fd00::100-fd00::199 tcp dport 80 dnat ip6 to fd02:${node}::2
    }
  }`
}

/** Stops the node's speaker if it runs, and starts a new one. Resolves when that is ready. */
export async function restartSpeaker(node: number): Promise<void> {
  const name = `speaker-${node}`
  processes.get(name)?.signal('SIGTERM')
  await processes.get(name)?.waitForExit()
  const flags = [
    `--manifests=${MANIFESTS}`,
    `--node-name=node-${node}`,
    `--run-dir=${join(DIRECTORY, `run-${node}`)}`,
    `--ml-bindaddr=10.0.0.${node}`,
    '--connection-forwarding',
    `--nftables-agent-socket=${agents[node - 1]?.socketPath}`,
    '--data-path-probes=false', // The cases measure only the traffic of their own clients.
  ]
  const command = buildNetnsCommand(
    `node-${node}`,
    join(import.meta.dirname, '../../../bin/metallb'),
    'speaker',
    ...flags,
  )
  await startProcess(name, command).waitForLog('"msg":"ready"', START_TIMEOUT_MS)
}

/** Starts the router, agents and speakers. Resolves when the router has a next hop for every node. */
export async function startCluster(): Promise<void> {
  agents = await buildForwardingNetwork()
  mkdirSync(MANIFESTS)
  writeManifests()
  await startRouter()
  const starts = agents.map(async (agent, at) => {
    await Promise.all([applyNftScript(agent.host, buildNodeRules(at + 1)), agent.restart()])
    await restartSpeaker(at + 1)
  })
  await Promise.all(starts)
  await waitForCondition('the router has all next hops', async () => (await countNextHops()) === NODES.length)
}

/**
 * Gives each node a second NIC on a separate switch with the subnet 10.0.1.0/24. Node N has the MAC address
 * 02:00:00:00:01:0N. That switch drops the roll call, so the speakers fall back on the passive mode.
 */
export async function addClientNics(): Promise<void> {
  const cables = NODES.flatMap((node) => [
    `link add client${node} type veth peer name lan address 02:00:00:00:01:0${node} netns node-${node}`,
    `link set client${node} master clients up`,
  ])
  const bridge = ['link add clients up type bridge', 'address add 10.0.1.254/24 dev clients']
  await run(['ip', '-n', 'router', '-batch', '-'], [...bridge, ...cables].join('\n'))
  await applyNftScript(
    'router',
    'table bridge clients { chain forward { type filter hook forward priority 0; iifname "client*" udp dport 7948 drop; }; }',
  )
  for (const node of NODES) {
    await run(['ip', '-n', `node-${node}`, '-batch', '-'], `address add 10.0.1.${node}/24 dev lan\nlink set lan up`)
  }
}

/** Sends one ARP request on the second switch, and returns the numbers of the nodes that reply. */
export async function listArpResponders(address: string): Promise<number[]> {
  const record = `arp operation reply arp saddr ip ${address} add @senders { arp saddr ether }`
  await applyNftScript(
    'router',
    `table arp replies; delete table arp replies
    table arp replies {
      set senders { type ether_addr; flags dynamic; }
      chain input { type filter hook input priority 0; ${record}; }
    }`,
  )
  await run(['ip', '-n', 'router', '-batch', '-'], `neigh flush dev clients\nneigh replace ${address} dev clients use`)
  await sleep(200)
  return (
    (await listNftObjects('router', 'set', 'arp', 'replies', 'senders'))
      .match(/(?<=02:00:00:00:01:0)\d/g)
      ?.map(Number) ?? []
  )
}

export function stopCluster(): void {
  for (const child of processes.values()) child.signal('SIGKILL')
  stopForwardingFixture()
}

/** Counts the lines of a speaker's log that have this `event` field. */
export function countLogEvents(node: number, event: string): number {
  return readLog(node).split(`"event":"${event}"`).length - 1
}

export function readLog(node: number): string {
  return processes.get(`speaker-${node}`)?.log ?? ''
}

export async function countNextHops(): Promise<number> {
  return (await run(['ip', '-n', 'router', 'route', 'show', BGP_ADDRESS])).match(/via/g)?.length ?? 0
}

/** Sets the switch port of a node down or up, which takes the node's carrier away or returns it. */
export async function setSwitchPort(node: number, state: 'up' | 'down'): Promise<void> {
  await run(['ip', '-n', 'router', 'link', 'set', `port${node}0`, state])
}

/** Lets the switch port of a node pass or drop all frames. The node keeps its carrier. */
export async function setSwitchPortForwarding(node: number, isForwarding: boolean): Promise<void> {
  await run([
    'ip',
    '-n',
    'router',
    'link',
    'set',
    `port${node}0`,
    ...(isForwarding ? ['master', 'switch'] : ['nomaster']),
  ])
}

/** Records the gratuitous ARP that a node sends through the switch. The returned function lists its addresses. */
export async function recordGratuitousArp(node: number): Promise<() => Promise<ReadonlySet<string>>> {
  const [{ address: mac }] = JSON.parse(await run(['ip', '-n', `node-${node}`, '-json', 'link', 'show', 'uplink']))
  const record = `arp saddr ether ${mac} arp daddr ip 10.0.0.100-10.0.0.199 add @addresses { arp saddr ip }`
  await applyNftScript(
    'router',
    `table arp gratuitous {
      set addresses { type ipv4_addr; flags dynamic; }
      chain input { type filter hook input priority 0; iifname switch ${record}; }
    }`,
  )

  // A speaker's probes for these addresses have its node address as the sender.
  return async () => {
    const listing = await listNftObjects('router', 'set', 'arp', 'gratuitous', 'addresses')
    return new Set(listing.match(/10\.0\.0\.1\d\d/g))
  }
}

/** Returns the client ports of the connections whose SYN has reached the node since `clearOpenedPorts`. */
export async function listOpenedPorts(node: number): Promise<ReadonlySet<number>> {
  const [, elements = ''] =
    /elements = \{([^}]*)/.exec(await listNftObjects(`node-${node}`, 'set', 'inet', 'outage', 'opened')) ?? []
  return new Set(elements.match(/\d+/g)?.map(Number))
}

export async function clearOpenedPorts(node: number): Promise<void> {
  await applyNftScript(`node-${node}`, 'flush set inet outage opened')
}
