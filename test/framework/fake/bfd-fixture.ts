// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture of two simulated hosts that run BFD with each other. It records their session reports and every packet that
 * they send.
 */
import { type BfdControlPacket, decodeControlPacket } from '../../../src/bfd/codec.ts'
import {
  type BfdProfileTimers,
  type BfdSessionConfig,
  BfdSessionManager,
  type BfdSessionStatus,
} from '../../../src/bfd/session-manager.ts'
import { createLog } from '../../../src/lib/log.ts'
import type { DatagramSocket, SocketAddress, SocketFactory } from '../../../src/net/socket-interfaces.ts'
import { createSeededRandom } from '../seeded-random.ts'
import { SimBfdFastPath } from './bfd-fast-path.ts'
import { SimClock } from './clock.ts'
import { SimNetwork } from './network.ts'
import { SuspendableClock } from './suspendable-clock.ts'

export const ADDRESS_A = '192.0.2.1'
export const ADDRESS_B = '192.0.2.2'
/** Default BFD profile of the tests: an interval of 100 ms and a detect multiplier of 3. */
const DEFAULT_BFD_PROFILE: BfdProfileTimers = {
  transmitMs: 100,
  receiveMs: 100,
  detectMult: 3,
  echoMs: null,
  passive: false,
  minTtl: 254,
}
const CONTROL_PORTS = new Set([3784, 4784])
const ECHO_PORT = 3785

export type BfdSimulation = Readonly<{ clock: SimClock; network: SimNetwork }>

export function createBfdSimulation(): BfdSimulation {
  const clock = new SimClock()
  return { clock, network: new SimNetwork(clock) }
}

/**
 * Builds the BFD session configuration that a BGPPeer named `peer` requests: by default a single-hop session with
 * `address`.
 */
export function buildBfdConfig(
  address: string,
  timers: Partial<BfdProfileTimers> = {},
  fields: Partial<Omit<BfdSessionConfig, 'timers'>> = {},
): BfdSessionConfig {
  const local = address === ADDRESS_A ? ADDRESS_B : ADDRESS_A
  const profile = 'fast'
  return {
    name: 'peer',
    address,
    local,
    link: 'eth0',
    device: null,
    profile,
    ...fields,
    timers: { ...DEFAULT_BFD_PROFILE, ...timers },
  }
}

/** Counter that gives each router instance its own seed, so that discriminators differ between routers and restarts. */
let lastSeed = 0
export type SentBfdPacket = Readonly<{
  atMs: number
  to: SocketAddress
  packet: BfdControlPacket
  datagram: Uint8Array
}>

export class SimBfdRouter {
  /** Session transitions reported so far, as `up <peer>` or `down <peer>: <reason>`. */
  readonly reports: string[] = []
  readonly lines: string[] = []
  readonly sent: SentBfdPacket[] = []
  readonly clock: SuspendableClock
  readonly fastPath: SimBfdFastPath
  readonly sessions: BfdSessionManager
  readonly address: string
  /** The router's UDP sockets by port, used to spoof packets from its address. */
  readonly sockets = new Map<number, DatagramSocket>()
  /** Number of intermediate routers between this router and every other host. */
  hops = 0
  /**
   * Whether to drop everything that this router sends to the Echo port 3785, both originated and looped-back packets.
   */
  dropsEchoes = false
  /** Number of datagrams that this router sent to the Echo port. */
  echoes = 0
  /** For each session failure, the peer's Control Plane Independent (C) bit. */
  readonly peerIndependentFlags: boolean[] = []

  constructor({ clock, network }: BfdSimulation, address: string, extraAddresses: readonly string[] = []) {
    this.address = address
    this.clock = new SuspendableClock(clock)
    const random = createSeededRandom(++lastSeed)
    this.fastPath = new SimBfdFastPath({
      clock: this.clock,
      network: this.#tapNetwork(network.addHost([address, ...extraAddresses])),
      random,
    })
    this.sessions = new BfdSessionManager({
      fastPath: this.fastPath,
      clock: this.clock,
      random,
      log: createLog('all', (line) => this.lines.push(line)),
      onUp: (names) => this.reports.push(`up ${names.join(' ')}`),
      onDown: (names, reason, { peerIndependent }) => {
        this.reports.push(`down ${names.join(' ')}: ${reason}`)
        this.peerIndependentFlags.push(peerIndependent)
      },
    })
  }

  configure(...configs: readonly BfdSessionConfig[]): void {
    this.sessions.configure(configs)
  }

  get isUp(): boolean | null {
    return this.sessions.isUp('peer')
  }

  /** Status of the router's only BFD session. Throws unless there is exactly one. */
  get view(): BfdSessionStatus {
    const [view, ...extraAddresses] = [...this.sessions.listStatuses()]
    if (!view || extraAddresses.length > 0) throw new Error('this router does not have exactly one session')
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
  #tapNetwork(network: SocketFactory): Pick<SocketFactory, 'bindDatagrams'> {
    const bindDatagrams: SocketFactory['bindDatagrams'] = async (binding) => {
      const socket = await network.bindDatagrams(binding)
      const send = (to: SocketAddress, datagram: Uint8Array) => {
        const packet = decodeControlPacket(datagram.subarray(1))
        const isControl = CONTROL_PORTS.has(to.port) && !('malformed' in packet)
        if (isControl) this.sent.push({ atMs: this.clock.monotonicMs(), to, packet, datagram })
        if (to.port === ECHO_PORT) this.echoes++
        if (to.port === ECHO_PORT && this.dropsEchoes) return
        socket.send(to, Uint8Array.of((datagram[0] ?? 0) - this.hops, ...datagram.subarray(1)))
      }
      this.sockets.set(socket.local.port, socket)
      return { local: socket.local, send, close: () => socket.close() }
    }
    return { bindDatagrams }
  }
}

export type BfdRouterPair = BfdSimulation & Readonly<{ a: SimBfdRouter; b: SimBfdRouter }>

/**
 * Starts two BFD routers with the given session configurations and advances the clock by 500 ms, so that the session
 * can come Up.
 */
export async function startBfdPair(
  configA: BfdSessionConfig = buildBfdConfig(ADDRESS_B),
  configB: BfdSessionConfig = buildBfdConfig(ADDRESS_A),
): Promise<BfdRouterPair> {
  const sim = createBfdSimulation()
  const [a, b] = [new SimBfdRouter(sim, ADDRESS_A), new SimBfdRouter(sim, ADDRESS_B)]
  a.configure(configA)
  b.configure(configB)
  await sim.clock.advance(500)
  return { ...sim, a, b }
}

/** Kills a router's process and host abruptly, without a final packet. */
export function killRouter({ network }: BfdSimulation, router: SimBfdRouter): void {
  network.kill(router.address)
  router.clock.kill()
}
