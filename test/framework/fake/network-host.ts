// SPDX-License-Identifier: Apache-2.0
/** A host on the simulated network, with its sockets and the run state of its process. */
import assert from 'node:assert/strict'
import type { Clock } from '../../../src/lib/clock.ts'
import { OperationalError } from '../../../src/lib/errors.ts'
import { formatIp, parseIp } from '../../../src/net/ip.ts'
import type {
  BindOptions,
  ByteStream,
  DatagramSocket,
  NetworkErrorDetails,
  SocketAddress,
  SocketFactory,
  StreamServer,
} from '../../../src/net/socket-interfaces.ts'
import { PortTable } from './port-table.ts'
import { createStreamPair } from './tcp-stream.ts'

type DatagramHandler = (bytes: Uint8Array, from: SocketAddress) => void

/** Services that the simulated network provides to a host. */
export type SimHostDeps = Readonly<{
  clock: Clock
  findHost(address: string): SimHost | undefined
  sampleDelayMs(from: number, to: number): number | null
  isPartitioned(from: number, to: number): boolean
  /** Returns whether a firewall drops traffic from the given address to the destination. */
  isFirewalled(from: string, to: SocketAddress): boolean
  /** Offers a datagram to the network's packet tap. Returns true if the tap dropped it. */
  intercept(datagram: WireDatagram): boolean
}>

/** A datagram in transit on the simulated network. */
export type WireDatagram = Readonly<{ from: SocketAddress; to: SocketAddress; bytes: Uint8Array }>

export type DatagramCounters = { datagrams: number; bytes: number }

/** Number of small datagrams that Linux queues for a process that is not reading (net.core.rmem_default). */
const MAX_RECEIVE_QUEUE = 256
const MAX_DATAGRAM_BYTES = 65_507
/** Delay before the first SYN retransmission. It doubles with each further one. */
const SYN_RETRY_MS = 1000

export class SimHost implements SocketFactory {
  readonly id: number
  readonly addresses: readonly string[]
  readonly clock: Clock
  readonly sent: DatagramCounters = { datagrams: 0, bytes: 0 }
  readonly received: DatagramCounters = { datagrams: 0, bytes: 0 }
  readonly #deps: SimHostDeps
  readonly #datagrams: PortTable<DatagramHandler>
  readonly #servers: PortTable<(stream: ByteStream) => void>
  #state: 'running' | 'suspended' | 'dead' = 'running'
  /** UDP ports served by threads that keep running while the process is suspended. */
  #activePorts: readonly number[] = []
  readonly #deferred: (() => void)[] = []
  #waitingDatagrams = 0

  constructor(id: number, addresses: readonly string[], deps: SimHostDeps) {
    for (const address of addresses) {
      const ip = parseIp(address)
      assert.ok(ip !== undefined && formatIp(ip) === address, `${address} is not an IP address in canonical form`)
    }

    this.id = id
    this.addresses = addresses
    this.#deps = deps
    this.clock = deps.clock
    this.#datagrams = new PortTable('UDP', addresses)
    this.#servers = new PortTable('TCP', addresses)
  }

  async bindDatagrams({ local, onReceived }: BindOptions<DatagramHandler>): Promise<DatagramSocket> {
    const bound = this.#datagrams.bind(local, onReceived)
    let open = true
    return {
      local: bound.local,
      send: (to, bytes) => {
        if (open && this.#isPortActive(bound.local.port)) this.#sendDatagram(bound.local, to, bytes)
      },
      close: () => {
        open = false
        bound.close()
      },
    }
  }

  async listenStreams({ local, onReceived }: BindOptions<(stream: ByteStream) => void>): Promise<StreamServer> {
    return this.#servers.bind(local, onReceived)
  }

  connectStream(to: SocketAddress, { timeoutMs }: Readonly<{ timeoutMs: number }>): Promise<ByteStream> {
    if (parseIp(to.address) === undefined) return Promise.reject(createInvalidAddressError(to))

    const address = this.#selectSourceAddress(to)
    const { promise, resolve, reject } = Promise.withResolvers<ByteStream>()
    if (address === undefined) {
      reject(createConnectError('unreachable', to, 'this host has no address of its family'))
      return promise
    }

    const attempt = {
      to,
      from: { address, port: this.#servers.allocateEphemeralPort() },
      isDone: false,
      retryMs: SYN_RETRY_MS,
    }

    const settle = (outcome: () => void) => {
      if (attempt.isDone) return
      attempt.isDone = true
      timer.cancel()
      this.run(outcome)
    }

    const timer = this.clock.after(timeoutMs, () =>
      settle(() => reject(createConnectError('timeout', to, `no answer within ${timeoutMs} ms`))),
    )
    const refuse = () => settle(() => reject(createConnectError('refused', to, 'connection refused')))
    this.#dial(attempt, { accept: (stream) => settle(() => resolve(stream)), refuse })
    return promise
  }

  get isDead(): boolean {
    return this.#state === 'dead'
  }

  /** Whether this host was killed and a new one has started with its addresses. */
  get isReplaced(): boolean {
    return this.isDead && this.addresses.some((address) => this.#deps.findHost(address) !== this)
  }

  sampleDelayTo(other: Pick<SimHost, 'id'>): number | null {
    return this.#deps.sampleDelayMs(this.id, other.id)
  }

  isPartitionedFrom(other: Pick<SimHost, 'id'>): boolean {
    return this.#deps.isPartitioned(this.id, other.id)
  }

  kill(): void {
    this.#state = 'dead'
    this.#deferred.length = 0
  }

  suspend(activePorts: readonly number[]): void {
    if (this.#state === 'running') this.#state = 'suspended'
    this.#activePorts = activePorts
  }

  resume(): void {
    if (this.#state !== 'suspended') return

    this.#state = 'running'
    this.#waitingDatagrams = 0
    for (const action of this.#deferred.splice(0)) this.clock.after(0, () => this.run(action))
  }

  /**
   * Runs an action in the host's process: immediately if it is running, on resume if it is suspended, and never if it
   * is dead.
   */
  run(action: () => void): void {
    if (this.#state === 'running') action()
    else if (this.#state === 'suspended') this.#deferred.push(action)
  }

  #isPortActive(port: number): boolean {
    return this.#state === 'running' || (this.#state === 'suspended' && this.#activePorts.includes(port))
  }

  /** Receives a datagram, without verifying its source address. */
  receiveDatagram({ from, to, bytes }: WireDatagram): void {
    const bound = this.#datagrams.findBinding(to)
    if (bound === undefined || this.isDead) return

    const deliver = () => {
      if (bound.isClosed) return
      this.received.datagrams++
      this.received.bytes += bytes.length
      bound.handler(bytes, from)
    }

    if (this.#isPortActive(to.port)) return deliver()
    if (this.#waitingDatagrams >= MAX_RECEIVE_QUEUE) return

    this.#waitingDatagrams++
    this.run(deliver)
  }

  #sendDatagram(local: SocketAddress, to: SocketAddress, bytes: Uint8Array): void {
    const target = this.#deps.findHost(to.address)
    const isValidPort = to.port >= 1 && to.port <= 65_535
    const isValidAddress = target !== undefined || parseIp(to.address) !== undefined
    if (!isValidPort || !isValidAddress) return
    if (bytes.length > MAX_DATAGRAM_BYTES || isIpv6(local.address) !== isIpv6(to.address)) return

    const wildcard = local.address === '0.0.0.0' || local.address === '::'
    const address = wildcard ? this.#selectSourceAddress(to) : local.address
    if (address === undefined) return

    this.sent.datagrams++
    this.sent.bytes += bytes.length

    const delayMs = target === undefined ? null : this.sampleDelayTo(target)
    if (target === undefined || delayMs === null || this.#deps.isFirewalled(address, to)) return

    const datagram = { from: { address, port: local.port }, to, bytes: new Uint8Array(bytes) }
    const isDroppedByTap = this.#deps.intercept(datagram)
    if (isDroppedByTap) return

    this.clock.after(delayMs, () => {
      if (!this.isPartitionedFrom(target)) target.receiveDatagram(datagram)
    })
  }

  #selectSourceAddress(to: SocketAddress): string | undefined {
    if (this.addresses.includes(to.address)) return to.address
    return this.addresses.find((address) => isIpv6(address) === isIpv6(to.address))
  }

  /** Simulates the three-way handshake as a single exchange, which is retried if it is lost. */
  #dial(attempt: Attempt, callbacks: DialCallbacks): void {
    if (attempt.isDone || this.isDead) return

    const target = this.#deps.findHost(attempt.to.address)
    const thereMs = target === undefined || target.isDead ? null : this.sampleDelayTo(target)
    const backMs = target === undefined ? null : target.sampleDelayTo(this)
    const isFirewalled = this.#deps.isFirewalled(attempt.from.address, attempt.to)
    const isLost = target === undefined || thereMs === null || backMs === null
    if (isLost || isFirewalled) {
      this.clock.after(attempt.retryMs, () => this.#dial(attempt, callbacks))
      attempt.retryMs *= 2
      return
    }

    this.clock.after(thereMs + backMs, () => {
      if (attempt.isDone || this.isDead || target.isDead) return

      const server = target.#servers.findBinding(attempt.to)
      if (server === undefined) return callbacks.refuse()

      const [clientEnd, serverEnd] = createStreamPair([this, attempt.from], [target, attempt.to])
      target.run(() => server.handler(serverEnd))
      callbacks.accept(clientEnd)
    })
  }
}

type Attempt = { readonly to: SocketAddress; readonly from: SocketAddress; isDone: boolean; retryMs: number }
type DialCallbacks = Readonly<{ accept(stream: ByteStream): void; refuse(): void }>

function isIpv6(address: string): boolean {
  return address.includes(':')
}

function createConnectError(
  code: NetworkErrorDetails['code'],
  { address, port }: SocketAddress,
  reason: string,
): OperationalError<NetworkErrorDetails> {
  return new OperationalError({ code }, `cannot connect to ${address} port ${port}: ${reason}`)
}

function createInvalidAddressError({ address }: SocketAddress): OperationalError<NetworkErrorDetails> {
  return new OperationalError({ code: 'noAddress' }, `'${address}' is not an IP address`)
}
