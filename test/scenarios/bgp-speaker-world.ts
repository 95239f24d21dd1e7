// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture for BgpSpeaker tests: nodes with several peers on a simulated network, and routers that record the routes
 * they receive.
 */
import assert from 'node:assert/strict'
import type { OwnAddresses } from '../../src/bgp/attributes.ts'
import { encode } from '../../src/bgp/codec/codec.ts'
import {
  type AddressFamily,
  type Attributes,
  type Dialect,
  INITIAL_DIALECT,
  type Message,
  type Update,
} from '../../src/bgp/codec/message.ts'
import type { Config } from '../../src/bgp/negotiate.ts'
import type { PeerEvent, PeerSetup, PeerView } from '../../src/bgp/peer-setup.ts'
import type { PeerRoute } from '../../src/bgp/rib-offers.ts'
import type { Path } from '../../src/bgp/route.ts'
import { BgpSession, type Send } from '../../src/bgp/session.ts'
import { BgpSpeaker } from '../../src/bgp/speaker.ts'
import { formatIp, parseIp } from '../../src/lib/ip.ts'
import { formatCidr, parseCidr } from '../../src/lib/prefix.ts'
import { randomOf } from '../fuzz/mutations.ts'
import { SimClock } from '../sim/clock.ts'
import { PausingClock } from '../sim/clock-pausing.ts'
import { SimNetwork } from '../sim/network.ts'
import { PeerNetwork, type SimPeerSockets } from '../sim/peer-sockets.ts'

export const PORT = 179
const OUR_ASN = 64_500
const STEP_MS = 10

/** Simulated clock, network and seeded random source shared by the nodes and routers of a BgpSpeaker test. */
export class SpeakerWorld {
  readonly clock = new SimClock()
  readonly network: SimNetwork
  readonly peers: PeerNetwork
  readonly random: () => number

  constructor(seed = 1) {
    this.network = new SimNetwork(this.clock, { seed })
    this.peers = new PeerNetwork(this.clock, this.network)
    this.random = randomOf(seed)
  }

  /**
   * Advances simulated time until the condition holds, and fails after `limitMs`. It advances in steps so that the
   * speaker can send UPDATEs on the real event loop in between.
   */
  async until(condition: () => boolean, limitMs: number, what: string): Promise<void> {
    const untilMs = this.clock.monotonicMs() + limitMs
    while (!(await this.clock.runUntil(condition, STEP_MS))) {
      assert.ok(this.clock.monotonicMs() < untilMs, `timed out after ${limitMs / 1000} s waiting until ${what}`)
    }
  }
}

/** A simulated node that runs a BgpSpeaker and records its peer events and errors. */
export class NodeUnderTest {
  readonly address: string
  readonly sockets: SimPeerSockets
  readonly speaker: BgpSpeaker
  readonly process: PausingClock
  readonly events: PeerEvent[] = []
  readonly faults: Error[] = []
  own: OwnAddresses

  constructor(world: SpeakerWorld, address: string, { restarting = false }: Readonly<{ restarting?: boolean }> = {}) {
    this.address = address
    this.sockets = world.peers.host([address])
    this.process = new PausingClock(world.clock)
    const ip = parseIp(address) ?? null
    this.own = { ipv4: ip?.family === 'ipv4' ? ip : null, ipv6: ip?.family === 'ipv6' ? ip : null, linkLocal: null }
    this.speaker = new BgpSpeaker({
      sockets: this.sockets,
      clock: this.process,
      random: world.random,
      restarting,
      ownAddresses: () => this.own,
      onEvent: (event) => this.events.push(event),
      onFault: (fault) => this.faults.push(fault),
    })
  }

  view(name: string): PeerView {
    const view = [...this.speaker.peers()].find((one) => one.name === name)
    assert.ok(view, `peer ${name} does not exist`)
    return view
  }

  isUp(name: string): boolean {
    return this.view(name).session.state === 'Established'
  }

  /** Returns the session events of one peer as text, such as `up` or `down: <reason>`. */
  story(name: string): string[] {
    return this.events
      .filter(({ peer }) => peer === name)
      .map((one) => ('why' in one ? `${one.type}: ${one.why}` : one.type))
  }
}

export const NODE_CONFIG: Config = {
  localAsn: OUR_ASN,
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
export function setupOf(name: string, address: string, config: Partial<Config> = {}): PeerSetup {
  const dial = { to: { address, port: PORT } }
  return { name, config: { ...NODE_CONFIG, ...config }, reach: { dial, withheld: null } }
}

/** Returns a copy of a BGP peer configuration in which dialing is blocked because BFD is not up. */
export function withheldOf(setup: PeerSetup): PeerSetup {
  const withheld = { reason: 'waitsForBfd', message: 'BFD is not up' } as const
  return { ...setup, reach: { dial: null, withheld } }
}

/** A simulated BGP router with one passive session per node, each with its table of received routes. */
export class Router {
  readonly address: string
  readonly sessions = new Map<string, RouterSession>()

  constructor(address: string) {
    this.address = address
  }

  /** Creates a router that listens at `address` and accepts BGP connections from the given nodes. */
  static async at(
    world: SpeakerWorld,
    address: string,
    nodes: readonly string[],
    config: Partial<Config> = {},
  ): Promise<Router> {
    const router = new Router(address)
    const sockets = world.peers.host([address])
    for (const node of nodes) router.sessions.set(node, new RouterSession(world, config))
    await sockets.listen({
      local: { address, port: PORT },
      peers: new Map(nodes.map((node) => [node, {}])),
      onStream: (stream) => router.of(stream.remote.address).session.accept(stream),
      onFault: assert.fail,
    })
    return router
  }

  of(node: string): RouterSession {
    const session = this.sessions.get(node)
    assert.ok(session, `router ${this.address} has no session for ${node}`)
    return session
  }
}

/** The router's side of one BGP session. Records the received UPDATEs and the resulting routes. */
export class RouterSession {
  readonly session: BgpSession
  readonly process: PausingClock
  /** All UPDATEs received on the current connection. */
  updates: Update[] = []
  readonly log: string[] = []
  /** The routes that the node currently advertises, by prefix. */
  readonly routes = new Map<string, Readonly<{ attributes: Attributes; nextHops: readonly string[] }>>()
  #dialect: Dialect = INITIAL_DIALECT
  #send: Send = () => assert.fail('cannot send: the session was never established')

  constructor(world: SpeakerWorld, config: Partial<Config>) {
    this.process = new PausingClock(world.clock)
    this.session = new BgpSession({
      config: { ...NODE_CONFIG, localAsn: 64_600, remoteAs: OUR_ASN, routerId: 99, passive: true, ...config },
      restarting: false,
      clock: this.process,
      random: world.random,
      connect: () => assert.fail('simulated routers must not dial'),
      onEstablished: ({ dialect }, send) => {
        this.log.push('up')
        this.#dialect = dialect
        this.#send = send
        this.updates = []
        this.routes.clear()
      },
      onDown: (why) => this.log.push(`down: ${why}`),
      onFailed: (why) => this.log.push(`failed: ${why}`),
      onUpdate: (update) => this.#take(update),
      onRefresh: () => undefined,
    })
    this.session.start()
  }

  say(message: Message): void {
    this.#send(encode(message, this.#dialect))
  }

  get prefixes(): string[] {
    return [...this.routes.keys()].toSorted()
  }

  get endsOfRib(): AddressFamily[] {
    return this.updates.flatMap(({ endOfRib }) => (endOfRib === null ? [] : [endOfRib]))
  }

  /** Number of BGP messages received so far, excluding KEEPALIVEs. */
  get heard(): number {
    const { open, update, notification, routeRefresh } = this.session.view().counters.received
    return open + update + notification + routeRefresh
  }

  #take(update: Update): void {
    this.updates.push(update)
    for (const { prefixes } of update.unreach) for (const prefix of prefixes) this.routes.delete(formatCidr(prefix))
    for (const { prefixes, nextHops } of update.reach) {
      const route = { attributes: update.attributes, nextHops: nextHops.map(formatIp) }
      for (const prefix of prefixes) this.routes.set(formatCidr(prefix), route)
    }
  }
}

const PLAIN: Path = { localPref: null, communities: [], largeCommunities: [], med: null, prepend: [] }

/** Builds routes that advertise one prefix to each of the given BGP peers. */
export function routesTo(peers: readonly string[], prefix: string, path: Partial<Path> = {}): PeerRoute[] {
  const cidr = parseCidr(prefix)
  assert.ok(cidr, `${prefix} is not a valid prefix`)
  return peers.map((peer) => ({ peer, route: { prefix: cidr, ...PLAIN, ...path } }))
}

/** Returns the n-th /32 prefix in 203.0.0.0/8, for tests that need many distinct routes. */
export function hostPrefix(n: number): string {
  return `203.${(n >> 16) & 255}.${(n >> 8) & 255}.${n & 255}/32`
}
