// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture of a BGP speaker node and its routers in simulated time. It runs the real speaker and BGP session reconciler
 * on an in-memory API server, with simulated TCP, BFD, links and router advertisements.
 */
import assert from 'node:assert/strict'
import type { BgpSessionConfig } from '../../../src/bgp/capability-negotiation.ts'
import { L2Responder } from '../../../src/l2/responder.ts'
import type { KubeObject } from '../../../src/lib/kube-object.ts'
import { createLog, type Log } from '../../../src/lib/log.ts'
import { MetricRegistry } from '../../../src/lib/metric-registry.ts'
import type { OtherProcessTcpConnection } from '../../../src/net/bgp-sockets.ts'
import type { Link } from '../../../src/net/links.ts'
import { registerPeerMetrics } from '../../../src/speaker/bgp/metrics.ts'
import { BgpSessionReconciler } from '../../../src/speaker/bgp/session-reconciler.ts'
import type { BgpSessionReconcilerOptions } from '../../../src/speaker/bgp/session-reconciler-options.ts'
import { Speaker } from '../../../src/speaker/reconciler.ts'
import type { SpeakerOptions } from '../../../src/speaker/speaker-options.ts'
import { type BgpStatusContent, buildBgpStatusContent } from '../../../src/speaker/status/service-status-kinds.ts'
import * as objects from '../builders/model/kube-objects.ts'
import { SimBfdFastPath } from './bfd-fast-path.ts'
import * as bfd from './bfd-fixture.ts'
import type { SimPeerSockets } from './bgp-sockets.ts'
import { BgpSpeakerSimulation, SimBgpRouter, type SimRouterSession } from './bgp-speaker-fixture.ts'
import { buildLink } from './link-builder.ts'
import { MemoryApiServer } from './memory-api-server.ts'
import { SimNeighborFastPath } from './neighbor-fast-path.ts'
import { SimNetwork } from './network.ts'
import { SimLinks } from './network-links.ts'
import { SimRouterDiscovery } from './router-discovery.ts'

export const NODE_IPV4 = '10.0.0.11'
export const NODE_IPV6 = 'fd00::11'
export const NODE_LINK_LOCAL = 'fe80::11'
export const TOR_ADDRESS = '10.0.0.1'
export const SPINE_ADDRESS = '10.0.0.2'
export const SERVICE_PREFIX = '192.0.2.1/32'
export const LOCAL_ASN = 64_500
export const ROUTER_ASN = 64_600
/** The well-known GRACEFUL_SHUTDOWN community 65535:0 (RFC 8326). */
export const GRACEFUL_SHUTDOWN_COMMUNITY = 0xffff_0000
export const DRAIN_MS = 3000

export const ETH0 = buildLink({
  mac: '02:00:00:00:00:11',
  linkLocal: NODE_LINK_LOCAL,
  addresses: [
    { address: NODE_IPV4, prefixBits: 24 },
    { address: NODE_IPV6, prefixBits: 64 },
  ],
})

/** Builds a BGPPeer for the top-of-rack router, with optional overrides of its spec. */
export const buildTorPeer = (spec: object = {}, name = 'tor'): KubeObject =>
  objects.buildPeerObject(name, { myASN: LOCAL_ASN, peerASN: ROUTER_ASN, peerAddress: TOR_ADDRESS, ...spec })

export const buildSpinePeer = (spec: object = {}): KubeObject =>
  buildTorPeer({ peerAddress: SPINE_ADDRESS, ...spec }, 'spine')

/**
 * Builds the Node `iris1`, on which the speaker under test runs. The second Node, `iris2`, has no speaker in this
 * fixture.
 */
export const buildLocalNode = (labels: Record<string, string> = {}, status: object = {}): KubeObject =>
  objects.buildNodeObject('iris1', labels, { addresses: [{ type: 'InternalIP', address: NODE_IPV4 }], ...status })

/** Builds a LoadBalancer Service with the given addresses, and an EndpointSlice with one ready endpoint on `iris1`. */
export function buildServiceObjects(name: string, ips: readonly string[], spec: object = {}): readonly KubeObject[] {
  const meta = { namespace: 'default' }
  const sections = {
    spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec },
    status: { loadBalancer: { ingress: ips.map((ip) => ({ ip })) } },
  }
  const endpoints = [{ addresses: ['10.244.0.9'], nodeName: 'iris1', conditions: { ready: true } }]
  const slice = objects.buildCoreObject('EndpointSlice', name, { endpoints, addressType: 'IPv4' }, meta)
  const labels = { 'kubernetes.io/service-name': name }
  return [
    objects.buildCoreObject('Service', name, sections, meta),
    { ...slice, apiVersion: 'discovery.k8s.io/v1', metadata: { ...slice.metadata, labels } },
  ]
}

/**
 * Objects that every test starts with: two Nodes, a pool, and one Service at 192.0.2.1 that is advertised to all peers.
 */
const BASE_OBJECTS: readonly KubeObject[] = [
  objects.buildNamespaceObject('default'),
  objects.buildNodeObject('iris2'),
  buildLocalNode(),
  objects.buildPoolObject('v4', ['192.0.2.0/24']),
  objects.buildBgpAdvertisement('all'),
  ...buildServiceObjects('web', ['192.0.2.1']),
]

const NOOP_LOG = createLog('none')

/** The simulated network, clock and API server of a BGP peering test. */
export class PeeringSimulation {
  readonly bgp = new BgpSpeakerSimulation()
  readonly clock = this.bgp.clock
  readonly datagrams = new SimNetwork(this.clock)
  readonly api = new MemoryApiServer()
  /** Lists the TCP connections of other processes on the node. Tests replace this function. */
  listForeignConnections: () => readonly OtherProcessTcpConnection[] = () => []

  constructor(...extraObjects: readonly KubeObject[]) {
    this.api.apply(...BASE_OBJECTS, ...extraObjects)
  }

  waitUntil(condition: () => boolean, limitMs: number, description: string): Promise<void> {
    return this.bgp.waitUntil(condition, limitMs, description)
  }

  /** Advances simulated time by `ms`, in steps of 50 ms so that the real event loop runs in between. */
  async advance(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 50) await this.clock.advance(Math.min(50, left))
  }

  /** Starts a BGP router that accepts connections from the node. `nodes` lists the source addresses that it accepts. */
  startRouter(
    address: string,
    config: Partial<BgpSessionConfig> = {},
    nodes: readonly string[] = [NODE_IPV4],
  ): Promise<SimBgpRouter> {
    return SimBgpRouter.start(this.bgp, address, nodes, { localAsn: ROUTER_ASN, remoteAs: LOCAL_ASN, ...config })
  }

  /** Creates a simulated router for the remote end of a BFD session. */
  createBfdRouter(address: string, ...extraAddresses: readonly string[]): bfd.SimBfdRouter {
    return new bfd.SimBfdRouter({ clock: this.clock, network: this.datagrams }, address, extraAddresses)
  }
}

export type PeeringNodeOptions = Partial<
  Pick<
    BgpSessionReconcilerOptions,
    'clock' | 'drainMs' | 'ignoreExcludeLabel' | 'lacksReplacementPod' | 'listen' | 'acceptedOpenWithoutCapabilities'
  >
> &
  Partial<Pick<SpeakerOptions, 'source' | 'loadLastGoodConfig'>> &
  Readonly<{ links?: readonly Link[]; addresses?: readonly string[] }>

/** The parts of a `PeeringSimulation` that a node uses. */
export type PeeringEnvironment = Pick<
  PeeringSimulation,
  'bgp' | 'clock' | 'datagrams' | 'api' | 'listForeignConnections' | 'waitUntil'
>

/** The speaker under test on node `iris1`, with a record of its log, session events and status. */
export class PeeringNode {
  readonly sim: PeeringEnvironment
  readonly links: SimLinks
  readonly routers = new SimRouterDiscovery()
  readonly sockets: SimPeerSockets
  readonly peering: BgpSessionReconciler
  readonly speaker: Speaker
  readonly lines: string[] = []
  readonly log: Log = createLog('all', (line) => this.lines.push(line))
  /**
   * Session events as text: `up <peer>`, `down <peer>: <reason>`, `failed ...`, or `impossible <peer>: <reason>` if no
   * session can exist.
   */
  readonly sessionEvents: string[] = []
  readonly metrics = new MetricRegistry()
  /** The desired ServiceBGPStatus of each Service, or null if it must have none. */
  readonly bgpStatuses = new Map<string, BgpStatusContent | null>()
  /** The drain status messages that the speaker has reported. */
  readonly drained: string[] = []
  /** Whether the speaker has created the BFD fast path. */
  hasBfdFastPath = false

  constructor(
    sim: PeeringEnvironment,
    { links = [ETH0], addresses = [NODE_IPV4, NODE_IPV6, NODE_LINK_LOCAL], ...options }: PeeringNodeOptions = {},
  ) {
    this.sim = sim
    this.links = new SimLinks(links)
    this.sockets = sim.bgp.peers.addHost(addresses)
    const network = sim.datagrams.addHost(addresses)
    const { clock = sim.clock } = options
    this.peering = new BgpSessionReconciler({
      node: 'iris1',
      links: this.links,
      sockets: this.sockets,
      listForeignConnections: () => sim.listForeignConnections(),
      openRouters: () => this.routers,
      openFastPath: () => {
        this.hasBfdFastPath = true
        return new SimBfdFastPath({ clock, network, random: sim.bgp.random })
      },
      clock,
      random: sim.bgp.random,
      log: this.log,
      listen: null,
      drainMs: DRAIN_MS,
      ignoreExcludeLabel: options.ignoreExcludeLabel ?? false,
      drainOnCordon: false,
      ...options,
    })
    this.peering.onSession((event) => {
      if (event.type !== 'conflictsChanged') {
        this.sessionEvents.push(`${event.type} ${event.peer}${'reason' in event ? `: ${event.reason}` : ''}`)
      }
    })
    this.speaker = this.#createSpeaker(options)
    registerPeerMetrics(this.metrics, this.peering.stats)
  }

  /** Starts the BGP sessions and the speaker. */
  async start(): Promise<this> {
    await this.peering.start()
    await this.speaker.start()
    return this
  }

  /** Stops the speaker as on SIGTERM, and returns the simulated milliseconds that the shutdown took. */
  async stop(limitMs = 30_000): Promise<number> {
    const startMs = this.sim.clock.monotonicMs()
    let isStopped = false
    const stop = async () => {
      await this.speaker.stop()
      isStopped = true
    }
    const stopped = stop()
    await this.sim.waitUntil(() => isStopped, limitMs, 'the speaker has stopped')
    await stopped
    return this.sim.clock.monotonicMs() - startMs
  }

  getPeerState(name = 'tor'): string {
    const view = [...this.peering.stats.peers()].find((one) => one.name === name)
    return view ? (view.dialBlocker?.reason ?? view.session.state) : 'none'
  }

  isUp(name = 'tor'): boolean {
    return [...this.peering.stats.peers()].some((one) => one.name === name && one.session.state === 'Established')
  }

  /** Returns how many times the session with the BGPPeer was established. */
  countEstablished(name = 'tor'): number {
    return this.sessionEvents.filter((line) => line === `up ${name}`).length
  }

  listBfdStates(): string[] {
    return [...this.peering.stats.bfd()].map(({ state }) => state)
  }

  /** Returns the names of the logged events, in order. */
  listLogEvents(): string[] {
    return this.lines.map((line) => /"event":"(\w+)"/.exec(line)?.[1] ?? '')
  }

  #createSpeaker(options: PeeringNodeOptions): Speaker {
    const { clock = this.sim.clock, source = this.sim.api.createClient(), loadLastGoodConfig } = options
    const responder = new L2Responder({
      fastPath: new SimNeighborFastPath(),
      links: this.links,
      clock,
      log: NOOP_LOG,
      excludeInterfaces: [],
    })
    const speaker = new Speaker({
      source,
      loadLastGoodConfig,
      responder,
      log: this.log,
      clock,
      bgpAnnouncer: this.peering,
      namespace: objects.NAMESPACE,
      node: 'iris1',
      classes: [],
      ignoreExcludeLabel: options.ignoreExcludeLabel ?? false,
      drainOnCordon: false,
    })
    speaker.observe({
      onPlanned: ({ key, bgp }) => this.bgpStatuses.set(key, buildBgpStatusContent(bgp)),
      onConfigProblems: () => {},
      onDrainChanged: (result) => this.drained.push(result?.message ?? ''),
    })
    return speaker
  }
}

/** Starts a node and the top-of-rack router, and waits until the router has received the route to 192.0.2.1. */
export async function startConnectedNode(
  spec: object = {},
  config: Partial<BgpSessionConfig> = {},
  options: PeeringNodeOptions & Readonly<{ objects?: readonly KubeObject[] }> = {},
): Promise<Readonly<{ sim: PeeringSimulation; node: PeeringNode; tor: SimRouterSession; router: SimBgpRouter }>> {
  const { objects: more = [], ...rest } = options
  const sim = new PeeringSimulation(buildTorPeer(spec), ...more)
  const router = await sim.startRouter(TOR_ADDRESS, config)
  const tor = router.getSession(NODE_IPV4)
  const node = await new PeeringNode(sim, rest).start()
  await sim.waitUntil(() => tor.prefixes.includes(SERVICE_PREFIX), 60_000, 'the router has the route')
  return { sim, node, tor, router }
}

/** Returns the BGP communities of a route that the router has received, by default the route to 192.0.2.1. */
export function getRouteCommunities(session: SimRouterSession, prefix = SERVICE_PREFIX): readonly number[] {
  return session.routes.get(prefix)?.attributes.communities ?? []
}

/** Returns the latest event of the router's BGP session, such as `up` or `down: <reason>`. Fails if there is none. */
export function getLastSessionEvent(session: SimRouterSession): string {
  return session.log.at(-1) ?? assert.fail("the router's session has no events")
}
