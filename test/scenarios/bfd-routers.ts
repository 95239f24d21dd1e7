// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture of two simulated hosts that run BFD with each other. It records their session reports and every packet that
 * they send.
 */
import { type ControlPacket, decode } from '../../src/bfd/codec.ts'
import { type BfdNeed, type BfdProfileTimers, BfdSessions, type BfdView } from '../../src/bfd/sessions.ts'
import { createLog } from '../../src/lib/log.ts'
import type { Datagrams, Network, SocketAddress } from '../../src/lib/sockets.ts'
import { SimBfdReflex } from '../sim/bfd-reflex.ts'
import { SimClock } from '../sim/clock.ts'
import { PausingClock } from '../sim/clock-pausing.ts'
import { SimNetwork } from '../sim/network.ts'

export const A = '192.0.2.1'
export const B = '192.0.2.2'
/** Default BFD profile of the tests: an interval of 100 ms and a detect multiplier of 3. */
export const PROFILE: BfdProfileTimers = {
  transmitMs: 100,
  receiveMs: 100,
  detectMult: 3,
  echoMs: null,
  passive: false,
  minTtl: 254,
}
const CONTROL_PORTS = new Set([3784, 4784])
const ECHO_PORT = 3785

export type World = Readonly<{ clock: SimClock; network: SimNetwork }>

export function newWorld(): World {
  const clock = new SimClock()
  return { clock, network: new SimNetwork(clock) }
}

/**
 * Builds the BFD session configuration that a BGPPeer named `peer` requests: by default a single-hop session with
 * `address`.
 */
export function need(
  address: string,
  timers: Partial<BfdProfileTimers> = {},
  fields: Partial<Omit<BfdNeed, 'timers'>> = {},
): BfdNeed {
  const local = address === A ? B : A
  const profile = 'fast'
  return {
    name: 'peer',
    address,
    local,
    link: 'eth0',
    device: null,
    profile,
    ...fields,
    timers: { ...PROFILE, ...timers },
  }
}

/** Counter that gives each router instance its own seed, so that discriminators differ between routers and restarts. */
let seeds = 0
function randomFrom(seed: number): () => number {
  let state = seed
  return () => {
    state = (Math.imul(state, 1_103_515_245) + 12_345) >>> 0
    return state / 2 ** 32
  }
}

export type Said = Readonly<{ atMs: number; to: SocketAddress; packet: ControlPacket; datagram: Uint8Array }>

export class Router {
  /** Session transitions reported so far, as `up <peer>` or `down <peer>: <reason>`. */
  readonly reports: string[] = []
  readonly lines: string[] = []
  readonly said: Said[] = []
  readonly clock: PausingClock
  readonly reflex: SimBfdReflex
  readonly sessions: BfdSessions
  readonly address: string
  /** The router's UDP sockets by port, used to spoof packets from its address. */
  readonly sockets = new Map<number, Datagrams>()
  /** Number of intermediate routers between this router and every other host. */
  hops = 0
  /**
   * Whether to drop everything that this router sends to the Echo port 3785, both originated and looped-back packets.
   */
  losesEchoes = false
  /** Number of datagrams that this router sent to the Echo port. */
  echoes = 0
  /** For each session failure, the peer's Control Plane Independent (C) bit. */
  readonly independent: boolean[] = []

  constructor({ clock, network }: World, address: string, others: readonly string[] = []) {
    this.address = address
    this.clock = new PausingClock(clock)
    const random = randomFrom(++seeds)
    this.reflex = new SimBfdReflex({
      clock: this.clock,
      network: this.#tapped(network.host([address, ...others])),
      random,
    })
    this.sessions = new BfdSessions({
      reflex: this.reflex,
      clock: this.clock,
      random,
      log: createLog('all', (line) => this.lines.push(line)),
      onUp: (names) => this.reports.push(`up ${names.join(' ')}`),
      onDown: (names, why, { peerIndependent }) => {
        this.reports.push(`down ${names.join(' ')}: ${why}`)
        this.independent.push(peerIndependent)
      },
    })
  }

  configure(...needs: readonly BfdNeed[]): void {
    this.sessions.configure(needs)
  }

  get isUp(): boolean | null {
    return this.sessions.isUp('peer')
  }

  /** Status of the router's only BFD session. Throws unless there is exactly one. */
  get view(): BfdView {
    const [view, ...others] = [...this.sessions.views()]
    if (!view || others.length > 0) throw new Error('this router does not have exactly one session')
    return view
  }

  /** Names of the logged events, in order. */
  get events(): string[] {
    return this.lines.map((line) => /"event":"(\w+)"/.exec(line)?.[1] ?? '')
  }

  /** Sends raw bytes from this router's address, to arrive with the given TTL. */
  forge(to: string, bytes: Uint8Array, ttl = 255): void {
    this.sockets.get(3784)?.send({ address: to, port: 3784 }, Uint8Array.of(ttl, ...bytes))
  }

  /**
   * Wraps the network to record sent packets and apply the hop count. The simulated wire format prefixes each packet
   * with a TTL byte.
   */
  #tapped(network: Network): Pick<Network, 'bindDatagrams'> {
    const bindDatagrams: Network['bindDatagrams'] = async (binding) => {
      const socket = await network.bindDatagrams(binding)
      const send = (to: SocketAddress, datagram: Uint8Array) => {
        const packet = decode(datagram.subarray(1))
        const isControl = CONTROL_PORTS.has(to.port) && !('malformed' in packet)
        if (isControl) this.said.push({ atMs: this.clock.monotonicMs(), to, packet, datagram })
        if (to.port === ECHO_PORT) this.echoes++
        if (to.port === ECHO_PORT && this.losesEchoes) return
        socket.send(to, Uint8Array.of((datagram[0] ?? 0) - this.hops, ...datagram.subarray(1)))
      }
      this.sockets.set(socket.local.port, socket)
      return { local: socket.local, send, close: () => socket.close() }
    }
    return { bindDatagrams }
  }
}

export type Pair = World & Readonly<{ a: Router; b: Router }>

/**
 * Starts two BFD routers with the given session configurations and advances the clock by 500 ms, so that the session
 * can come Up.
 */
export async function pair(ofA: BfdNeed = need(B), ofB: BfdNeed = need(A)): Promise<Pair> {
  const world = newWorld()
  const [a, b] = [new Router(world, A), new Router(world, B)]
  a.configure(ofA)
  b.configure(ofB)
  await world.clock.advance(500)
  return { ...world, a, b }
}

/** Kills a router's process and host abruptly, without a final packet. */
export function kill({ network }: World, router: Router): void {
  network.kill(router.address)
  router.clock.kill()
}
