// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture for BgpSpeaker tests: nodes with several peers on a simulated network, and routers that record the routes
 * they receive.
 */
import assert from 'node:assert/strict'
import type { BgpSessionConfig } from '../../../src/bgp/capability-negotiation.ts'
import { encodeBgpMessage } from '../../../src/bgp/codec/codec.ts'
import {
  type AddressFamily,
  type BgpMessage,
  type CodecOptions,
  INITIAL_CODEC_OPTIONS,
  type PathAttributes,
  type UpdateMessage,
} from '../../../src/bgp/codec/message-types.ts'
import type { PeerRoute } from '../../../src/bgp/originated-routes.ts'
import type { NextHopAddresses } from '../../../src/bgp/outbound-attributes.ts'
import type { BgpPeerConfig, BgpPeerEvent, BgpPeerStatus } from '../../../src/bgp/peer-config.ts'
import type { BgpPath } from '../../../src/bgp/route.ts'
import { BgpServer } from '../../../src/bgp/server.ts'
import { BgpSession, type SendMessageFn } from '../../../src/bgp/session.ts'
import { formatIp, parseIp } from '../../../src/net/ip.ts'
import { formatCidr, parseCidr } from '../../../src/net/prefix.ts'
import { createSeededRandom } from '../seeded-random.ts'
import { SimBgpNetwork, type SimPeerSockets } from './bgp-sockets.ts'
import { SimClock } from './clock.ts'
import { SimNetwork } from './network.ts'
import { SuspendableClock } from './suspendable-clock.ts'

export const BGP_PORT = 179
const NODE_ASN = 64_500
const STEP_MS = 10

/** Simulated clock, network and seeded random source shared by the nodes and routers of a BgpSpeaker test. */
export class BgpSpeakerSimulation {
  readonly clock: SimClock
  readonly network: SimNetwork
  readonly peers: SimBgpNetwork
  readonly random: () => number

  constructor(seed = 1, clock = new SimClock()) {
    this.clock = clock
    this.network = new SimNetwork(this.clock, { seed })
    this.peers = new SimBgpNetwork(this.clock, this.network)
    this.random = createSeededRandom(seed)
  }

  /**
   * Advances simulated time until the condition holds, and fails after `limitMs`. It advances in steps so that the
   * speaker can send UPDATEs on the real event loop in between.
   */
  async waitUntil(condition: () => boolean, limitMs: number, description: string): Promise<void> {
    const untilMs = this.clock.monotonicMs() + limitMs
    while (!(await this.clock.runUntil(condition, STEP_MS))) {
      assert.ok(this.clock.monotonicMs() < untilMs, `timed out after ${limitMs / 1000} s waiting until ${description}`)
    }
  }
}

/** A simulated node that runs a BgpSpeaker and records its peer events and errors. */
export class SimBgpNode {
  readonly address: string
  readonly sockets: SimPeerSockets
  readonly speaker: BgpServer
  readonly process: SuspendableClock
  readonly events: BgpPeerEvent[] = []
  readonly errors: Error[] = []
  localAddresses: NextHopAddresses

  constructor(
    sim: BgpSpeakerSimulation,
    address: string,
    { restarting = false }: Readonly<{ restarting?: boolean }> = {},
  ) {
    this.address = address
    this.sockets = sim.peers.addHost([address])
    this.process = new SuspendableClock(sim.clock)
    const ip = parseIp(address) ?? null
    this.localAddresses = {
      ipv4: ip?.family === 'ipv4' ? ip : null,
      ipv6: ip?.family === 'ipv6' ? ip : null,
      linkLocal: null,
    }
    this.speaker = new BgpServer({
      sockets: this.sockets,
      clock: this.process,
      random: sim.random,
      restarting,
      resolveNextHops: () => this.localAddresses,
      onEvent: (event) => this.events.push(event),
      onError: (error) => this.errors.push(error),
    })
  }

  getPeerStatus(name: string): BgpPeerStatus {
    const view = [...this.speaker.peers()].find((one) => one.name === name)
    assert.ok(view, `peer ${name} does not exist`)
    return view
  }

  isUp(name: string): boolean {
    return this.getPeerStatus(name).session.state === 'Established'
  }

  /** Returns the session events of one peer as text, such as `up` or `down: <reason>`. */
  listPeerEvents(name: string): string[] {
    return this.events
      .filter(({ peer }) => peer === name)
      .map((one) => ('reason' in one ? `${one.type}: ${one.reason}` : one.type))
  }
}

export const NODE_SESSION_CONFIG: BgpSessionConfig = {
  localAsn: NODE_ASN,
  remoteAs: 'external',
  routerId: 1,
  holdMs: 90_000,
  keepaliveMs: null,
  connectMs: null,
  passive: false,
  families: ['ipv4'],
  extendedNextHop: false,
  gracefulRestart: null,
  hostname: null,
}

/** Builds the configuration of a BGP peer that the node dials at the given address. */
export function buildPeerConfig(name: string, address: string, config: Partial<BgpSessionConfig> = {}): BgpPeerConfig {
  const dial = { to: { address, port: BGP_PORT } }
  return { name, config: { ...NODE_SESSION_CONFIG, ...config }, transport: { dial, dialBlocker: null } }
}

/** Returns a copy of a BGP peer configuration in which dialing is blocked because BFD is not up. */
export function withDialBlocked(peerConfig: BgpPeerConfig): BgpPeerConfig {
  const dialBlocker = { reason: 'waitsForBfd', message: 'BFD is not up' } as const
  return { ...peerConfig, transport: { dial: null, dialBlocker } }
}

/** A simulated BGP router with one passive session per node, each with its table of received routes. */
export class SimBgpRouter {
  readonly address: string
  readonly sessions = new Map<string, SimRouterSession>()

  constructor(address: string) {
    this.address = address
  }

  /** Creates a router that listens at `address` and accepts BGP connections from the given nodes. */
  static async start(
    sim: BgpSpeakerSimulation,
    address: string,
    nodes: readonly string[],
    config: Partial<BgpSessionConfig> = {},
  ): Promise<SimBgpRouter> {
    const router = new SimBgpRouter(address)
    const sockets = sim.peers.addHost([address])
    for (const node of nodes) router.sessions.set(node, new SimRouterSession(sim, config))
    await sockets.listen({
      local: { address, port: BGP_PORT },
      peers: new Map(nodes.map((node) => [node, {}])),
      onStream: (stream) => router.getSession(stream.remote.address).session.accept(stream),
      onError: assert.fail,
    })
    return router
  }

  getSession(node: string): SimRouterSession {
    const session = this.sessions.get(node)
    assert.ok(session, `router ${this.address} has no session for ${node}`)
    return session
  }
}

/** The router's side of one BGP session. Records the received UPDATEs and the resulting routes. */
export class SimRouterSession {
  readonly session: BgpSession
  readonly process: SuspendableClock
  /** All UPDATEs received on the current connection. */
  updates: UpdateMessage[] = []
  readonly log: string[] = []
  /** The routes that the node currently advertises, by prefix. */
  readonly routes = new Map<string, Readonly<{ attributes: PathAttributes; nextHops: readonly string[] }>>()
  #codecOptions: CodecOptions = INITIAL_CODEC_OPTIONS
  #send: SendMessageFn = () => assert.fail('cannot send: the session was never established')

  constructor(sim: BgpSpeakerSimulation, config: Partial<BgpSessionConfig>) {
    this.process = new SuspendableClock(sim.clock)
    this.session = new BgpSession({
      config: { ...NODE_SESSION_CONFIG, localAsn: 64_600, remoteAs: NODE_ASN, routerId: 99, passive: true, ...config },
      restarting: false,
      clock: this.process,
      random: sim.random,
      connect: () => assert.fail('simulated routers must not dial'),
      onEstablished: ({ codecOptions }, send) => {
        this.log.push('up')
        this.#codecOptions = codecOptions
        this.#send = send
        this.updates = []
        this.routes.clear()
      },
      onDown: (reason) => this.log.push(`down: ${reason}`),
      onFailed: (reason) => this.log.push(`failed: ${reason}`),
      onUpdate: (update) => this.#applyUpdate(update),
      onRefresh: () => undefined,
    })
    this.session.start()
  }

  sendMessage(message: BgpMessage): void {
    this.#send(encodeBgpMessage(message, this.#codecOptions))
  }

  get prefixes(): string[] {
    return [...this.routes.keys()].toSorted()
  }

  get endsOfRib(): AddressFamily[] {
    return this.updates.flatMap(({ endOfRib }) => (endOfRib === null ? [] : [endOfRib]))
  }

  /** Number of BGP messages received so far, excluding KEEPALIVEs. */
  get receivedMessageCount(): number {
    const { open, update, notification, routeRefresh } = this.session.getStatus().counters.received
    return open + update + notification + routeRefresh
  }

  #applyUpdate(update: UpdateMessage): void {
    this.updates.push(update)
    for (const { prefixes } of update.unreach) for (const prefix of prefixes) this.routes.delete(formatCidr(prefix))
    for (const { prefixes, nextHops } of update.reach) {
      const route = { attributes: update.attributes, nextHops: nextHops.map(formatIp) }
      for (const prefix of prefixes) this.routes.set(formatCidr(prefix), route)
    }
  }
}

const DEFAULT_PATH: BgpPath = { localPref: null, communities: [], largeCommunities: [], med: null, prepend: [] }

/** Builds routes that advertise one prefix to each of the given BGP peers. */
export function buildPeerRoutes(peers: readonly string[], prefix: string, path: Partial<BgpPath> = {}): PeerRoute[] {
  const cidr = parseCidr(prefix)
  assert.ok(cidr, `${prefix} is not a valid prefix`)
  return peers.map((peer) => ({ peer, route: { prefix: cidr, ...DEFAULT_PATH, ...path } }))
}

/** Returns the n-th /32 prefix in 203.0.0.0/8, for tests that need many distinct routes. */
export function getHostPrefix(n: number): string {
  return `203.${(n >> 16) & 255}.${(n >> 8) & 255}.${n & 255}/32`
}
