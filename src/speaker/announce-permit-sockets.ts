// SPDX-License-Identifier: Apache-2.0
/**
 * Keeps one connected UDP socket per issuer of announce leases. Datagrams that wait for ARP or NDP resolution fill the
 * send buffer of their socket, so with a shared socket an unreachable issuer would delay the requests to all others. On
 * a connected socket the kernel also drops datagrams from other senders, so one issuer cannot flood the receive buffer
 * used for another.
 */
import { createSocket, type Socket } from 'node:dgram'
import type { Clock } from '../lib/clock.ts'
import type { Log } from '../lib/log.ts'
import { formatIp, type Ip } from '../net/ip.ts'

/**
 * A socket is closed after sending nothing, or receiving nothing, for this long. Its replacement selects the source
 * address again.
 */
const IDLE_TIMEOUT_MS = 5000

export type AnnouncePermitSocketPoolOptions = Readonly<{
  port: number
  clock: Clock
  log: Log
  onResponse(response: Buffer): void
}>

/** The socket for one issuer. `pending` queues requests until the socket is connected, and is null afterwards. */
type Connection = { readonly socket: Socket; pending: Buffer[] | null; sentMs: number; receivedMs: number }

/**
 * Manages the UDP sockets over which a speaker asks fleet controllers for time-limited permission to announce a
 * Service. There is one socket per lease issuer.
 */
export class AnnouncePermitSocketPool {
  readonly #options: AnnouncePermitSocketPoolOptions
  /** Connections by issuer address. */
  readonly #connections = new Map<string, Connection>()

  constructor(options: AnnouncePermitSocketPoolOptions) {
    this.#options = options
  }

  /** Sends a lease request over UDP, without a delivery guarantee. The sockets do not keep the process alive. */
  send(request: Buffer, to: Ip): void {
    const address = formatIp(to)
    const connection = this.#connections.get(address) ?? this.#connect(to)
    connection.sentMs = this.#options.clock.monotonicMs()
    if (connection.pending) connection.pending.push(request)
    else connection.socket.send(request, (error) => error && this.#close(address, connection))
  }

  /** Closes the idle sockets, which also discards their unsent requests. Returns the number of sockets that stay open. */
  closeIdle(): number {
    const nowMs = this.#options.clock.monotonicMs()
    for (const [address, connection] of this.#connections) {
      if (nowMs - Math.min(connection.sentMs, connection.receivedMs) > IDLE_TIMEOUT_MS) this.#close(address, connection)
    }
    return this.#connections.size
  }

  #connect(to: Ip): Connection {
    const { port, clock, log, onResponse } = this.#options
    const address = formatIp(to)
    const socket = createSocket(to.family === 'ipv6' ? 'udp6' : 'udp4').unref()
    const connection: Connection = { socket, pending: [], sentMs: 0, receivedMs: clock.monotonicMs() }
    this.#connections.set(address, connection)
    socket.on('message', (response) => {
      connection.receivedMs = clock.monotonicMs()
      onResponse(response)
    })
    // Errors are common while a fleet controller restarts, so they are logged at debug level. An expired lease is
    // logged separately.
    socket.on('error', ({ message }) => {
      log.debug?.(`permits cannot be requested from ${address}`, { error: message })
      this.#close(address, connection)
    })
    socket.on('connect', () => {
      const requests = connection.pending ?? []
      connection.pending = null
      for (const request of requests) this.send(request, to)
    })
    socket.connect(port, address)
    return connection
  }

  #close(address: string, connection: Connection): void {
    if (this.#connections.get(address) !== connection) return
    this.#connections.delete(address)
    connection.socket.close()
  }
}
