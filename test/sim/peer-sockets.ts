// SPDX-License-Identifier: Apache-2.0
/**
 * BGP TCP sockets on the simulated network, with peer allowlists, TCP MD5 passwords and source addresses. TTL limits
 * and routing are not simulated. A device can be listened on, but no connection arrives through one.
 */
import { Fault } from '../../src/lib/fault.ts'
import type {
  PeerAccess,
  PeerDial,
  PeerListen,
  PeerListener,
  PeerSockets,
  PeerStream,
} from '../../src/lib/peer-sockets.ts'
import type { ByteStream, Network, SocketAddress, StreamServer } from '../../src/lib/sockets.ts'
import type { SimClock } from './clock.ts'
import type { SimNetwork } from './network.ts'

/** Simulated network whose hosts open BGP sockets to each other. */
export class PeerNetwork {
  readonly #clock: SimClock
  readonly #network: SimNetwork
  readonly #hosts = new Map<string, SimPeerSockets>()

  constructor(clock: SimClock, network: SimNetwork) {
    this.#clock = clock
    this.#network = network
  }

  /** Adds a host with the given addresses, replacing a killed one. */
  host(addresses: readonly string[]): SimPeerSockets {
    const host = new SimPeerSockets(this.#network.host(addresses), addresses, this)
    for (const address of addresses) this.#hosts.set(address, host)
    return host
  }

  /** Returns whether both ends use the same TCP MD5 password. A listener with a different one does not respond. */
  agree(dial: PeerDial, from: string): boolean {
    const access = this.#hosts.get(bare(dial.to.address))?.accessFor(from)
    return access === undefined || access.md5 === dial.md5
  }

  /** Resolves after `ms` of simulated time. */
  after(ms: number): Promise<void> {
    return new Promise((resolve) => this.#clock.after(ms, () => resolve()))
  }
}

export class SimPeerSockets implements PeerSockets {
  /** All outgoing connection attempts, in order. */
  readonly dials: PeerDial[] = []
  /** Devices on which listening fails. The empty string is the listener that is not bound to a device. */
  readonly missing = new Set<string>()
  /** Number of times the peer allowlist was updated. */
  listsSaid = 0
  /** Peer allowlist of each device. */
  readonly #access = new Map<string, ReadonlyMap<string, PeerAccess>>()
  readonly #network: Network
  readonly #addresses: readonly string[]
  readonly #around: PeerNetwork

  constructor(network: Network, addresses: readonly string[], around: PeerNetwork) {
    this.#network = network
    this.#addresses = addresses
    this.#around = around
  }

  /** Devices that have a listener. The empty string is the listener that is not bound to a device. */
  get devices(): string[] {
    return [...this.#access.keys()]
  }

  /** Peers that may connect to the listener that is not bound to a device. */
  get peers(): ReadonlyMap<string, PeerAccess> {
    return this.#access.get('') ?? new Map()
  }

  /** Returns the peers that may connect through a device. */
  peersOf(device = ''): Iterable<string> {
    return this.#access.get(device)?.keys() ?? []
  }

  accessFor(address: string): PeerAccess | undefined {
    for (const [place, access] of this.peers) if (bare(place) === address) return access
    return undefined
  }

  async dial(dial: PeerDial): Promise<PeerStream> {
    this.dials.push(dial)
    const to = { ...dial.to, address: bare(dial.to.address) }
    const from = dial.from ?? this.#ownFor(to.address)
    if (!this.#addresses.includes(bare(from)))
      throw new Fault({ code: 'noAddress' }, `cannot connect from ${from}: this machine has no such address`)
    if (!this.#around.agree(dial, from)) {
      await this.#around.after(dial.timeoutMs)
      throw new Fault({ code: 'timeout' }, `cannot connect to ${to.address} port ${to.port}: no answer`)
    }
    const stream = await this.#network.connectStream(to, { timeoutMs: dial.timeoutMs })
    return streamOf(stream, { address: from, port: 40_000 })
  }

  async listen({ local, device = '', peers, onStream, onFault }: PeerListen): Promise<PeerListener> {
    if (this.missing.has(device)) throw new Fault({ code: 'noAddress' }, `there is no device ${device}`)
    const server = device === '' ? await this.#serve({ local, peers, onStream, onFault }) : null
    this.#access.set(device, peers)
    return {
      local: server?.local ?? local,
      setPeers: (others) => {
        this.#access.set(device, others)
        this.listsSaid++
      },
      close: () => {
        this.#access.delete(device)
        server?.close()
      },
    }
  }

  async #serve({ local, onStream, onFault }: PeerListen): Promise<StreamServer> {
    const onReceived = (stream: ByteStream): void => {
      if (this.accessFor(stream.remote.address) === undefined) return stream.destroy()
      onStream(streamOf(stream, { address: this.#ownFor(stream.remote.address), port: local.port }))
    }
    if (local.address !== '::') return this.#network.listenStreams({ local, onReceived, onFault })
    const servers: StreamServer[] = []
    for (const address of this.#addresses) {
      const port = servers[0]?.local.port ?? local.port
      servers.push(await this.#network.listenStreams({ local: { address, port }, onReceived, onFault }))
    }
    return {
      local: { address: '::', port: servers[0]?.local.port ?? local.port },
      close: () => servers.forEach((server) => server.close()),
    }
  }

  #ownFor(address: string): string {
    const own = this.#addresses.find((one) => one.includes(':') === address.includes(':'))
    if (own === undefined) throw new Fault({ code: 'unreachable' }, `no address of ours has the family of ${address}`)
    return own
  }
}

function streamOf(stream: ByteStream, local: SocketAddress): PeerStream {
  return Object.assign(stream, { local })
}

function bare(address: string): string {
  return address.replace(/%.*$/, '')
}
