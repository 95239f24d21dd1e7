// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture of a BGP speaker node and its routers in simulated time. It runs the real speaker and BGP session reconciler
 * on an in-memory API server, with simulated TCP, BFD, links and router advertisements.
 */
import assert from 'node:assert/strict'
import type { Config } from '../../src/bgp/negotiate.ts'
import { Responder } from '../../src/l2/responder.ts'
import { createLog, type Log } from '../../src/lib/log.ts'
import { Metrics } from '../../src/lib/metrics.ts'
import type { Link } from '../../src/lib/net.ts'
import type { KubeObject } from '../../src/lib/object.ts'
import type { ForeignConnection } from '../../src/lib/peer-sockets.ts'
import { registerPeerMetrics } from '../../src/programs/speaker/routers/bgp-metrics.ts'
import { Peering } from '../../src/programs/speaker/routers/peering.ts'
import type { PeeringOptions } from '../../src/programs/speaker/routers/peering-options.ts'
import { Speaker } from '../../src/programs/speaker/speaker.ts'
import { type BgpAnswer, bgpAnswerOf } from '../../src/programs/speaker/status/status-forms.ts'
import * as objects from '../model/objects.ts'
import { SimBfdReflex } from '../sim/bfd-reflex.ts'
import { buildLink } from '../sim/link-builder.ts'
import { MemoryObjects } from '../sim/memory-objects.ts'
import { SimReflex } from '../sim/neighbor-reflex.ts'
import { SimNetwork } from '../sim/network.ts'
import type { SimPeerSockets } from '../sim/peer-sockets.ts'
import { SimRouters } from '../sim/routers.ts'
import { SimLinks } from '../sim/wire.ts'
import * as bfd from './bfd-routers.ts'
import { Router, type RouterSession, SpeakerWorld } from './bgp-speaker-world.ts'

export const NODE = '10.0.0.11'
export const NODE_SIX = 'fd00::11'
export const NODE_LOCAL = 'fe80::11'
export const TOR = '10.0.0.1'
export const SPINE = '10.0.0.2'
export const PREFIX = '192.0.2.1/32'
export const OUR_ASN = 64_500
export const THEIR_ASN = 64_600
/** The well-known GRACEFUL_SHUTDOWN community 65535:0 (RFC 8326). */
export const GSHUT = 0xffff_0000
export const DRAIN_MS = 3000

export const ETH0 = buildLink({
  mac: '02:00:00:00:00:11',
  linkLocal: NODE_LOCAL,
  addresses: [
    { address: NODE, prefixBits: 24 },
    { address: NODE_SIX, prefixBits: 64 },
  ],
})

/** Builds a BGPPeer for the top-of-rack router, with optional overrides of its spec. */
export const torPeer = (spec: object = {}, name = 'tor'): KubeObject =>
  objects.peer(name, { myASN: OUR_ASN, peerASN: THEIR_ASN, peerAddress: TOR, ...spec })

export const spinePeer = (spec: object = {}): KubeObject => torPeer({ peerAddress: SPINE, ...spec }, 'spine')

/**
 * Builds the Node `iris1`, on which the speaker under test runs. The second Node, `iris2`, has no speaker in this
 * fixture.
 */
export const iris1 = (labels: Record<string, string> = {}, status: object = {}): KubeObject =>
  objects.node('iris1', labels, { addresses: [{ type: 'InternalIP', address: NODE }], ...status })

/** Builds a LoadBalancer Service with the given addresses, and an EndpointSlice with one ready endpoint on `iris1`. */
export function service(name: string, ips: readonly string[], spec: object = {}): readonly KubeObject[] {
  const meta = { namespace: 'default' }
  const sections = {
    spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec },
    status: { loadBalancer: { ingress: ips.map((ip) => ({ ip })) } },
  }
  const endpoints = [{ addresses: ['10.244.0.9'], nodeName: 'iris1', conditions: { ready: true } }]
  const slice = objects.core('EndpointSlice', name, { endpoints, addressType: 'IPv4' }, meta)
  const labels = { 'kubernetes.io/service-name': name }
  return [
    objects.core('Service', name, sections, meta),
    { ...slice, apiVersion: 'discovery.k8s.io/v1', metadata: { ...slice.metadata, labels } },
  ]
}

/**
 * Objects that every test starts with: two Nodes, a pool, and one Service at 192.0.2.1 that is advertised to all peers.
 */
export const BASE: readonly KubeObject[] = [
  objects.namespace('default'),
  objects.node('iris2'),
  iris1(),
  objects.pool('v4', ['192.0.2.0/24']),
  objects.bgp('all'),
  ...service('web', ['192.0.2.1']),
]

const QUIET = createLog('none')

/** The simulated network, clock and API server of a BGP peering test. */
export class PeeringWorld {
  readonly bgp = new SpeakerWorld()
  readonly clock = this.bgp.clock
  readonly datagrams = new SimNetwork(this.clock)
  readonly api = new MemoryObjects()
  /** Lists the TCP connections of other processes on the node. Tests replace this function. */
  listForeignConnections: () => readonly ForeignConnection[] = () => []

  constructor(...all: readonly KubeObject[]) {
    this.api.apply(...BASE, ...all)
  }

  until(condition: () => boolean, limitMs: number, what: string): Promise<void> {
    return this.bgp.until(condition, limitMs, what)
  }

  /** Advances simulated time by `ms`, in steps of 50 ms so that the real event loop runs in between. */
  async pass(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 50) await this.clock.advance(Math.min(50, left))
  }

  /** Starts a BGP router that accepts connections from the node. `nodes` lists the source addresses that it accepts. */
  router(address: string, config: Partial<Config> = {}, nodes: readonly string[] = [NODE]): Promise<Router> {
    return Router.at(this.bgp, address, nodes, { localAsn: THEIR_ASN, remoteAs: OUR_ASN, ...config })
  }

  /** Creates a simulated router for the remote end of a BFD session. */
  bfdRouter(address: string, ...others: readonly string[]): bfd.Router {
    return new bfd.Router({ clock: this.clock, network: this.datagrams }, address, others)
  }
}

export type Fields = Partial<
  Pick<PeeringOptions, 'drainMs' | 'ignoreExcludeLabel' | 'isRemoved' | 'listen' | 'tookBareOpen'>
> &
  Readonly<{ links?: readonly Link[]; addresses?: readonly string[] }>

/** The speaker under test on node `iris1`, with a record of its log, session events and status. */
export class PeeringNode {
  readonly world: PeeringWorld
  readonly links: SimLinks
  readonly routers = new SimRouters()
  readonly sockets: SimPeerSockets
  readonly peering: Peering
  readonly speaker: Speaker
  readonly lines: string[] = []
  readonly log: Log = createLog('all', (line) => this.lines.push(line))
  /**
   * Session events as text: `up <peer>`, `down <peer>: <reason>`, `failed ...`, or `impossible <peer>: <reason>` if no
   * session can exist.
   */
  readonly story: string[] = []
  readonly metrics = new Metrics()
  /** The desired ServiceBGPStatus of each Service, or null if it must have none. */
  readonly answers = new Map<string, BgpAnswer | null>()
  /** The drain status messages that the speaker has reported. */
  readonly drained: string[] = []
  /** Whether the speaker has created the BFD fast path. */
  hasReflex = false

  constructor(
    world: PeeringWorld,
    { links = [ETH0], addresses = [NODE, NODE_SIX, NODE_LOCAL], ...fields }: Fields = {},
  ) {
    this.world = world
    this.links = new SimLinks(links)
    this.sockets = world.bgp.peers.host(addresses)
    const network = world.datagrams.host(addresses)
    const { clock } = world
    this.peering = new Peering({
      node: 'iris1',
      links: this.links,
      sockets: this.sockets,
      listForeignConnections: () => world.listForeignConnections(),
      openRouters: () => this.routers,
      openReflex: () => {
        this.hasReflex = true
        return new SimBfdReflex({ clock, network, random: world.bgp.random })
      },
      clock,
      random: world.bgp.random,
      log: this.log,
      listen: null,
      drainMs: DRAIN_MS,
      ignoreExcludeLabel: fields.ignoreExcludeLabel ?? false,
      drainOnCordon: false,
      ...fields,
    })
    this.peering.onSession((news) => {
      if (news.type !== 'conflictsChanged')
        this.story.push(`${news.type} ${news.peer}${'why' in news ? `: ${news.why}` : ''}`)
    })
    this.speaker = this.#speaker(fields.ignoreExcludeLabel ?? false)
    registerPeerMetrics(this.metrics, this.peering.readings)
  }

  /** Starts the BGP sessions and the speaker. */
  async start(): Promise<this> {
    await this.peering.start()
    await this.speaker.start()
    return this
  }

  /** Stops the speaker as on SIGTERM, and returns the simulated milliseconds that the shutdown took. */
  async stop(limitMs = 30_000): Promise<number> {
    const beganMs = this.world.clock.monotonicMs()
    let isStopped = false
    const stop = async () => {
      await this.speaker.stop()
      isStopped = true
    }
    const stopped = stop()
    await this.world.until(() => isStopped, limitMs, 'the speaker has stopped')
    await stopped
    return this.world.clock.monotonicMs() - beganMs
  }

  state(name = 'tor'): string {
    const view = [...this.peering.readings.peers()].find((one) => one.name === name)
    return view ? (view.withheld?.reason ?? view.session.state) : 'none'
  }

  isUp(name = 'tor'): boolean {
    return [...this.peering.readings.peers()].some((one) => one.name === name && one.session.state === 'Established')
  }

  /** Returns how many times the session with the BGPPeer was established. */
  ups(name = 'tor'): number {
    return this.story.filter((line) => line === `up ${name}`).length
  }

  bfdStates(): string[] {
    return [...this.peering.readings.bfd()].map(({ state }) => state)
  }

  /** Returns the names of the logged events, in order. */
  events(): string[] {
    return this.lines.map((line) => /"event":"(\w+)"/.exec(line)?.[1] ?? '')
  }

  #speaker(ignoreExcludeLabel: boolean): Speaker {
    const { clock, api } = this.world
    const responder = new Responder({
      reflex: new SimReflex(),
      links: this.links,
      clock,
      log: QUIET,
      excludeInterfaces: [],
    })
    const speaker = new Speaker({
      source: api.open(),
      responder,
      log: this.log,
      routing: this.peering,
      namespace: objects.NAMESPACE,
      node: 'iris1',
      classes: [],
      ignoreExcludeLabel,
      drainOnCordon: false,
    })
    speaker.observe({
      planned: ({ key, bgp }) => this.answers.set(key, bgpAnswerOf(bgp)),
      problems: () => {},
      drained: (result) => this.drained.push(result?.message ?? ''),
    })
    return speaker
  }
}

/** Starts a node and the top-of-rack router, and waits until the router has received the route to 192.0.2.1. */
export async function connected(
  spec: object = {},
  config: Partial<Config> = {},
  fields: Fields & Readonly<{ objects?: readonly KubeObject[] }> = {},
): Promise<Readonly<{ world: PeeringWorld; node: PeeringNode; tor: RouterSession; router: Router }>> {
  const { objects: more = [], ...rest } = fields
  const world = new PeeringWorld(torPeer(spec), ...more)
  const router = await world.router(TOR, config)
  const tor = router.of(NODE)
  const node = await new PeeringNode(world, rest).start()
  await world.until(() => tor.prefixes.includes(PREFIX), 60_000, 'the router has the route')
  return { world, node, tor, router }
}

/** Returns the BGP communities of a route that the router has received, by default the route to 192.0.2.1. */
export function communitiesOf(session: RouterSession, prefix = PREFIX): readonly number[] {
  return session.routes.get(prefix)?.attributes.communities ?? []
}

/** Returns the latest event of the router's BGP session, such as `up` or `down: <reason>`. Fails if there is none. */
export function lastOf(session: RouterSession): string {
  return session.log.at(-1) ?? assert.fail("the router's session has no events")
}
