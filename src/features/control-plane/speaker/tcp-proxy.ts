// SPDX-License-Identifier: Apache-2.0
/**
 * Relays the connections to one port of the VIP to the API server of another node, while this node's own API server is
 * not the best one. Unlike DNAT to that node, a proxy needs no masquerading, passes no FORWARD chain, and can reset its
 * connections. The proxy does not terminate TLS.
 */
import { connect, createServer, type Server, type Socket } from 'node:net'
import { ConnectionLimiter, getClientRateLimitKey } from '../../../lib/connection-limiter.ts'
import { startListening } from '../../../os/memberlist-sockets.ts'

export type TcpProxyOptions = Readonly<{
  /** The port of the backends. */
  targetPort: number
  /** Returns the addresses of the backends to try for a new connection, best first. */
  listCandidates(): readonly string[]
  maxConnections?: number
}>

/** Allows for three connections from each of the 5,000 nodes of the largest supported cluster. */
const MAX_CONNECTIONS = 16_384
/**
 * If a backend on the same LAN needs longer to accept a connection, the SYN was probably lost. The kernel would
 * retransmit the SYN only after a second.
 */
const CONNECT_TIMEOUT_MS = 500
/** Keepalives end the connections of clients that have moved to another node together with the VIP. */
const SOCKET_OPTIONS = { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: 30_000 } as const

type Relay = { readonly client: Socket; backend: Socket | null; backendAddress: string }

export class TcpProxy {
  readonly #options: TcpProxyOptions
  readonly #server: Server
  readonly #relays = new Set<Relay>()
  readonly #limiter: ConnectionLimiter<Relay>

  constructor(options: TcpProxyOptions) {
    this.#options = options
    this.#limiter = new ConnectionLimiter(options.maxConnections ?? MAX_CONNECTIONS)
    this.#server = createServer({ ...SOCKET_OPTIONS, pauseOnConnect: true }, (client) => this.#accept(client))
  }

  /** Resolves to the bound port. Throws an OperationalError, with the code `addressInUse` if the port is in use. */
  async listen(host: string, port: number): Promise<number> {
    await startListening(this.#server, { host, port, backlog: 4096 }, `listen on TCP port ${port}`)
    this.#server.on('error', () => {}) // A failed accept affects only that client, which retries.

    const address = this.#server.address()
    return typeof address === 'object' && address ? address.port : port
  }

  get connectionCount(): number {
    return this.#relays.size
  }

  /** Resets the connections to one backend, so that their clients reconnect. */
  resetConnections(address: string): void {
    for (const relay of this.#relays) {
      if (relay.backendAddress === address) this.#reset(relay)
    }
  }

  close(): void {
    this.#server.close()
    for (const relay of this.#relays) this.#reset(relay)
  }

  #accept(client: Socket): void {
    const relay: Relay = { client, backend: null, backendAddress: '' }
    this.#relays.add(relay)
    this.#watch(relay, client)

    // At the limit, a new connection evicts another one. All connections have the same weight and the same trust.
    const source = getClientRateLimitKey(client.remoteAddress ?? '')
    const evictedRelays = this.#limiter.admit(relay, { source, size: 1, trustLevel: 0 })
    for (const evicted of evictedRelays) this.#reset(evicted)

    const triedBackends = new Set<string>()
    this.#connect(relay, triedBackends)
  }

  /** Connects to the best backend that has not been tried. No data of the client has reached the earlier backends. */
  #connect(relay: Relay, tried: ReadonlySet<string>): void {
    const { listCandidates, targetPort } = this.#options
    const [host, next] = listCandidates().filter((address) => !tried.has(address))
    if (host === undefined) {
      this.#reset(relay)
      return
    }

    const backend = connect({ ...SOCKET_OPTIONS, host, port: targetPort })
    relay.backend = backend
    relay.backendAddress = host

    const tryNext = () => {
      clearTimeout(timer)
      backend.destroy()
      if (this.#relays.has(relay)) this.#connect(relay, new Set([...tried, host]))
    }
    // The last candidate gets no timeout, because there is no other backend to try.
    const timer = next === undefined ? undefined : setTimeout(tryNext, CONNECT_TIMEOUT_MS)
    backend.on('error', tryNext)

    backend.once('connect', () => {
      clearTimeout(timer)
      backend.off('error', tryNext)
      this.#watch(relay, backend)
      copyStream(relay.client, backend)
      copyStream(backend, relay.client)
    })
  }

  /** Passes a failure of one side on to the other, and forgets the relay when both have closed. */
  #watch(relay: Relay, socket: Socket): void {
    socket.on('error', () => this.#reset(relay))
    socket.on('close', () => {
      if (relay.client.destroyed && relay.backend?.destroyed) this.#forget(relay)
    })
  }

  #forget(relay: Relay): void {
    this.#relays.delete(relay)
    this.#limiter.remove(relay)
  }

  #reset(relay: Relay): void {
    this.#forget(relay)
    for (const socket of [relay.client, relay.backend]) {
      // libuv cannot reset a socket that is still connecting or is shutting down.
      if (socket?.readyState === 'open' || socket?.readyState === 'writeOnly') socket.resetAndDestroy()
      else socket?.destroy()
    }
  }
}

/**
 * Works like `source.pipe(target)`, but frees each chunk as soon as the kernel has it. Node allocates a buffer for
 * every read, and V8 collects them only after tens of megabytes, which is more than the Pod's memory request leaves.
 */
function copyStream(source: Socket, target: Socket): void {
  source.on('data', (chunk: Buffer) => {
    target.write(chunk, (error) => {
      if (error) return

      // A transfer to length 0 frees the buffer at once. This is safe only if the chunk fills the whole buffer, because
      // other chunks may share the buffer otherwise.
      const { buffer } = chunk
      const ownsWholeBuffer = buffer instanceof ArrayBuffer && buffer.byteLength === chunk.length
      if (ownsWholeBuffer) buffer.transfer(0)

      if (target.writableLength === 0) source.resume()
    })

    // Backpressure: the source is not read while the target still has data that the kernel has not taken.
    if (target.writableLength > 0) source.pause()
  })

  source.on('end', () => target.end())
  source.resume()
}
