// SPDX-License-Identifier: Apache-2.0
/**
 * BGP TCP sockets on the simulated network, with peer allowlists, TCP MD5 passwords and source addresses. TTL limits
 * and routing are not simulated. A device can be listened on, but no connection arrives through one.
 */
import { OperationalError } from '../../../src/lib/errors.ts'
import type {
  BgpDialOptions,
  BgpListenOptions,
  BgpListenSocket,
  BgpPeerSecurity,
  BgpSockets,
  BgpStream,
} from '../../../src/net/bgp-sockets.ts'
import type { ByteStream, SocketAddress, SocketFactory, StreamServer } from '../../../src/net/socket-interfaces.ts'
import type { SimClock } from './clock.ts'
import type { SimNetwork } from './network.ts'

/** Simulated network whose hosts open BGP sockets to each other. */
export class SimBgpNetwork {
  readonly #clock: SimClock
  readonly #network: SimNetwork
  readonly #hosts = new Map<string, SimPeerSockets>()

  constructor(clock: SimClock, network: SimNetwork) {
    this.#clock = clock
    this.#network = network
  }

  /** Adds a host with the given addresses, replacing a killed one. */
  addHost(addresses: readonly string[]): SimPeerSockets {
    const host = new SimPeerSockets(this.#network.addHost(addresses), addresses, this)
    for (const address of addresses) this.#hosts.set(address, host)
    return host
  }

  /** Returns whether both ends use the same TCP MD5 password. A listener with a different one does not respond. */
  passwordsMatch(dial: BgpDialOptions, from: string): boolean {
    const access = this.#hosts.get(stripZone(dial.to.address))?.findAccess(from)
    return access === undefined || access.md5 === dial.md5
  }

  /** Resolves after `ms` of simulated time. */
  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#clock.after(ms, () => resolve()))
  }
}

export class SimPeerSockets implements BgpSockets {
  /** All outgoing connection attempts, in order. */
  readonly dials: BgpDialOptions[] = []
  /** Devices on which listening fails. The empty string is the listener that is not bound to a device. */
  readonly missingDevices = new Set<string>()
  /** Number of times the peer allowlist was updated. */
  setPeersCalls = 0
  /** Peer allowlist of each device. */
  readonly #access = new Map<string, ReadonlyMap<string, BgpPeerSecurity>>()
  readonly #streams: ByteStream[] = []
  readonly #network: SocketFactory
  readonly #addresses: readonly string[]
  readonly #bgpNetwork: SimBgpNetwork

  constructor(network: SocketFactory, addresses: readonly string[], bgpNetwork: SimBgpNetwork) {
    this.#network = network
    this.#addresses = addresses
    this.#bgpNetwork = bgpNetwork
  }

  /** Devices that have a listener. The empty string is the listener that is not bound to a device. */
  get devices(): string[] {
    return [...this.#access.keys()]
  }

  /** Peers that may connect to the listener that is not bound to a device. */
  get peers(): ReadonlyMap<string, BgpPeerSecurity> {
    return this.#access.get('') ?? new Map()
  }

  /** Returns the peers that may connect through a device. */
  listAllowedPeers(device = ''): Iterable<string> {
    return this.#access.get(device)?.keys() ?? []
  }

  findAccess(address: string): BgpPeerSecurity | undefined {
    for (const [peerAddress, access] of this.peers) {
      if (stripZone(peerAddress) === address) return access
    }
    return undefined
  }

  async dial(dial: BgpDialOptions): Promise<BgpStream> {
    this.dials.push(dial)

    const to = { ...dial.to, address: stripZone(dial.to.address) }
    const from = dial.from ?? this.#selectLocalAddress(to.address)
    if (!this.#addresses.includes(stripZone(from))) {
      throw new OperationalError({ code: 'noAddress' }, `cannot connect from ${from}: this machine has no such address`)
    }

    if (this.#bgpNetwork.passwordsMatch(dial, from)) {
      const stream = await this.#network.connectStream(to, { timeoutMs: dial.timeoutMs })
      this.#streams.push(stream)

      // The listener may have changed its password while the SYN was being retransmitted.
      if (this.#bgpNetwork.passwordsMatch(dial, from)) return toPeerStream(stream, { address: from, port: 40_000 })
      stream.destroy()
    }

    await this.#bgpNetwork.sleep(dial.timeoutMs)
    throw new OperationalError({ code: 'timeout' }, `cannot connect to ${to.address} port ${to.port}: no answer`)
  }

  /** Resets all connections, as the kernel does for a process that has died. */
  resetConnections(): void {
    for (const stream of this.#streams.splice(0)) stream.destroy()
  }

  async listen({ local, device = '', peers, onStream, onError }: BgpListenOptions): Promise<BgpListenSocket> {
    if (this.missingDevices.has(device)) {
      throw new OperationalError({ code: 'noAddress' }, `there is no device ${device}`)
    }

    const server = device === '' ? await this.#serve({ local, peers, onStream, onError }) : null
    this.#access.set(device, peers)

    return {
      local: server?.local ?? local,
      setPeers: (others) => {
        this.#access.set(device, others)
        this.setPeersCalls++
      },
      close: () => {
        this.#access.delete(device)
        server?.close()
      },
    }
  }

  async #serve({ local, onStream, onError }: BgpListenOptions): Promise<StreamServer> {
    const onReceived = (stream: ByteStream): void => {
      if (this.findAccess(stream.remote.address) === undefined) return stream.destroy()

      this.#streams.push(stream)
      onStream(toPeerStream(stream, { address: this.#selectLocalAddress(stream.remote.address), port: local.port }))
    }

    if (local.address !== '::') return this.#network.listenStreams({ local, onReceived, onError })

    const servers: StreamServer[] = []
    for (const address of this.#addresses) {
      const port = servers[0]?.local.port ?? local.port
      servers.push(await this.#network.listenStreams({ local: { address, port }, onReceived, onError }))
    }

    return {
      local: { address: '::', port: servers[0]?.local.port ?? local.port },
      close: () => servers.forEach((server) => server.close()),
    }
  }

  #selectLocalAddress(address: string): string {
    const localAddress = this.#addresses.find((candidate) => candidate.includes(':') === address.includes(':'))
    if (localAddress === undefined) {
      throw new OperationalError({ code: 'unreachable' }, `no address of ours has the family of ${address}`)
    }
    return localAddress
  }
}

function toPeerStream(stream: ByteStream, local: SocketAddress): BgpStream {
  return Object.assign(stream, { local })
}

function stripZone(address: string): string {
  return address.replace(/%.*$/, '')
}
