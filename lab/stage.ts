// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture for the demo: a switch, three nodes with their Pods, three routers, a client, the controller and one speaker
 * per node.
 */
import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { get, type IncomingMessage } from 'node:http'
import { dirname, join } from 'node:path'
import { json } from 'node:stream/consumers'
import { listAt } from '../src/lib/unchecked.ts'
import { startForwarding } from './forwarding.ts'
import type { Host, HostPlan } from './host.ts'
import { apply, type Backend, readServices } from './manifests.ts'
import { Neighbors } from './neighbors.ts'
import { buildNetwork } from './network.ts'
import { Program } from './program.ts'
import { UPLINK_PLANS, type UplinkKind, uplinkHost } from './uplink-plans.ts'
import { prepareUplinks, type Uplink } from './uplinks.ts'
import { until } from './wait.ts'

export const BREAKABLE = ['controller', 'responder', 'forwarding', 'sessions'] as const
export type Breakable = (typeof BREAKABLE)[number]

export type Stage = Readonly<{
  /** Working directory of this run. */
  directory: string
  /** Manifest directory that the controller and speakers watch. It is a copy that the demo steps modify. */
  manifests: string
  client: Host
  nodes: readonly Host[]
  /** Monitor of the client's neighbor table. */
  neighbors: Neighbors
  controller: Program
  /** Speakers in the same order as `nodes`. A killed speaker may be replaced. */
  speakers: Program[]
  /** The routers, which are not started yet. */
  uplinks: readonly Uplink[]
  /** Whether each node runs the connection forwarding agent and its speaker has connection forwarding enabled. */
  finds: boolean
}>

export type StageOptions = Readonly<{
  broken?: Breakable | undefined
  routers?: UplinkKind | undefined
  finds?: boolean
}>

const ROOT = join(import.meta.dirname, '..')
export const BASICS = join(ROOT, 'examples', 'basics')
export const SHARE = join(import.meta.dirname, 'manifests', 'share')
export const FULL = join(import.meta.dirname, 'manifests', 'full')
export const ROUTERS = join(ROOT, 'examples', 'bgp-multi-router')
export const METALLB = join(ROOT, 'bin', 'metallb')
/** Firewall rules that drop outgoing BGP traffic. */
const NO_SESSIONS = 'table ip firewall { chain out { type filter hook output priority 0; tcp dport bgp drop; }; }\n'
/** Allows for seven processes starting at once on a machine that may be busy. */
const READY_MS = 20_000

/** Builds the demo network and starts its components, optionally disabling one. Resolves once they are ready. */
export async function buildStage(
  directory: string,
  { broken, routers, finds = false }: StageOptions = {},
): Promise<Stage> {
  const manifests = join(directory, 'manifests')
  mkdirSync(manifests)
  apply(join(BASICS, 'machines.yaml'), manifests)
  const pods = allPods()
  const plans = [CLIENT, ...NODES.map((node) => withPods(node, pods)), ...UPLINK_PLANS.map(uplinkHost)]
  const [client, ...others] = await buildNetwork(plans)
  assert(client)
  const nodes = others.slice(0, NODES.length)
  const uplinks = await prepareUplinks(others.slice(NODES.length), nodes, routers)
  const neighbors = new Neighbors(client)
  const controller = new Program({ name: 'controller', command: controllerCommand(manifests) }, directory)
  if (finds) for (const host of nodes) connectionsOn(host, directory)
  const speakers = nodes.map((host) => speakerOn(host, { directory, manifests, finds }))
  const backends = nodes.map(
    (host) => new Program({ name: `pods-${host.name}`, host, command: podsCommand(pods, host) }, directory),
  )
  const daemons = [controller, ...speakers].map((program) => program.said('"msg":"ready"', READY_MS))
  await Promise.all([neighbors.start(), ...daemons, ...backends.map((program) => program.said('ready', READY_MS))])
  await Promise.all(nodes.map(({ name }) => countsOnAll(name, manifests)))
  if (broken === 'controller') controller.signal('SIGSTOP')
  if (broken === 'responder') for (const speaker of speakers) speaker.signal('SIGSTOP')
  if (broken === 'sessions') await Promise.all(nodes.map((node) => node.run(['nft', '-f', '-'], NO_SESSIONS)))
  if (broken !== 'forwarding') startForwarding(nodes, manifests)
  return { directory, manifests, client, nodes, neighbors, controller, speakers, uplinks, finds }
}

/**
 * Waits until a speaker sees all speakers as ready. Speakers that start together become ready just before they learn
 * this about each other, and two of them could announce the same address in that window.
 */
async function countsOnAll(node: string, manifests: string): Promise<void> {
  const socketPath = join(runDirectory(manifests, node), 'speaker.sock')
  const countsAll = async () => {
    const answer = await new Promise<IncomingMessage>((resolve, reject) => {
      get({ socketPath, path: '/api/v1/members', agent: false }, resolve).on('error', reject)
    })
    const announcing = listAt(await json(answer), 'announcing')
    return announcing.length === NODES.length ? true : undefined
  }
  await until(countsAll, () => `The speaker of ${node} does not count on all other speakers.`, READY_MS)
}

/** Restarts the speakers that have exited, waits until they are ready, and returns their node names. */
export async function reviveSpeakers({ nodes, speakers, ...place }: Stage): Promise<string[]> {
  const ended = nodes.filter((_, index) => speakers[index]?.hasEnded)
  for (const host of ended) speakers[nodes.indexOf(host)] = speakerOn(host, place)
  await Promise.all(speakers.map((speaker) => speaker.said('"msg":"ready"', READY_MS)))
  return ended.map(({ name }) => name)
}

function speakerOn(
  host: Host,
  { directory, manifests, finds }: Pick<Stage, 'directory' | 'manifests' | 'finds'>,
): Program {
  const finding = finds ? ['--connections=find', `--connections-socket=${socketOf(host, directory)}`] : []
  const command = [...speakerCommand(manifests, host), ...finding]
  return new Program({ name: `speaker-${host.name}`, host, command }, directory)
}

/** Starts the connection forwarding agent on a node, with CAP_NET_ADMIN as its only capability. */
function connectionsOn(host: Host, directory: string): Program {
  const capabilities = ['setpriv', '--bounding-set', '-all,+net_admin', '--inh-caps', '-all,+net_admin']
  const command = [...capabilities, join(ROOT, 'build/native/connections'), `--socket=${socketOf(host, directory)}`]
  return new Program({ name: `connections-${host.name}`, host, command }, directory)
}

function socketOf({ name }: Host, directory: string): string {
  return join(directory, `connections-${name}.socket`)
}

/** Returns the name of the node with this MAC address, or a placeholder if there is none. */
export function nodeOf({ nodes }: Stage, mac: string): string {
  return nodes.find(({ plan }) => plan.mac === mac)?.name ?? 'no node of the lab'
}

const CLIENT: HostPlan = {
  name: 'client',
  address: '192.168.1.100',
  mac: '02:00:00:00:01:00',
  ownAddresses: [],
  routes: [],
  settings: {
    'conf/eth0/arp_accept': 1, // Accept gratuitous ARP.
    'neigh/eth0/locktime': 0, // Accept the latest reply even immediately after another one.
    'neigh/eth0/retrans_time_ms': 100, // Three ARP requests take 300 ms instead of 3 s.
  },
}

const NODES = [1, 2, 3].map((number) => ({
  name: `node-${number}`,
  address: `192.168.1.${10 + number}`,
  mac: `02:00:00:00:00:${10 + number}`,
  podRange: `10.244.${number}.0/24`,
}))

/** Routes to the client's subnets behind the routers. */
const BEHIND_ROUTERS = UPLINK_PLANS.flatMap(({ address, cable }) => (cable ? { to: cable.range, via: address } : []))

function withPods({ name, address, mac }: (typeof NODES)[number], pods: readonly Backend[]): HostPlan {
  const own = new Set(pods.filter(({ node }) => node === name).map(({ ip }) => ip))
  const others = NODES.filter((other) => other.name !== name)
  return {
    name,
    address,
    mac,
    ownAddresses: [...own],
    routes: [...others.map((other) => ({ to: other.podRange, via: other.address })), ...BEHIND_ROUTERS],
    settings: { ip_forward: 1, 'conf/all/send_redirects': 0, 'conf/eth0/send_redirects': 0 },
  }
}

/** Returns the backend Pods of all demo Services. A Pod with two ports is listed twice. */
function allPods(): Backend[] {
  const services = [BASICS, SHARE, FULL, ROUTERS].flatMap((directory) => readServices(directory))
  const backends = services.flatMap(({ ports }) => ports.flatMap((port) => port.backends))
  return [...new Map(backends.map((backend) => [`${backend.ip}:${backend.port}`, backend])).values()]
}

function controllerCommand(manifests: string): string[] {
  const capabilities = ['setpriv', '--bounding-set', '-all', '--inh-caps', '-all']
  return [...capabilities, METALLB, 'controller', '--manifests', manifests, '--run-dir', runDirectory(manifests)]
}

/** Returns the command that runs a speaker with CAP_NET_RAW as its only capability, even as root. */
function speakerCommand(manifests: string, { name, plan }: Host): string[] {
  const capabilities = ['setpriv', '--bounding-set', '-all,+net_raw', '--inh-caps', '-all,+net_raw']
  const place = ['--node-name', name, '--ml-bindaddr', plan.address, '--run-dir', runDirectory(manifests, name)]
  return [...capabilities, METALLB, 'speaker', '--manifests', manifests, ...place]
}

/**
 * Returns a host's `--run-dir`, next to the manifest directory. Each host needs a separate one because they share a
 * file system.
 */
export function runDirectory(manifests: string, host = 'controller'): string {
  return join(dirname(manifests), `run-${host}`)
}

function podsCommand(pods: readonly Backend[], { name }: Host): string[] {
  const own = pods.filter(({ node }) => node === name)
  return [process.execPath, join(import.meta.dirname, 'backends.ts'), JSON.stringify(own)]
}
