// SPDX-License-Identifier: Apache-2.0
/**
 * Limits the resources used by connections to an unauthenticated HTTP server, so that clients that hold connections
 * open or send endless requests cannot starve others. Sending a request does not raise a connection's priority, because
 * anyone can send one.
 */
import type { Server, ServerResponse } from 'node:http'
import type { Server as SecureServer } from 'node:https'
import type { Socket } from 'node:net'
import { ConnectionLimiter, getClientRateLimitKey, type TrackedConnection } from './connection-limiter.ts'

export type HttpConnectionLimiterOptions = Readonly<{
  /** Total budget for all connections, in the same unit as `costPerConnection`. */
  limit: number
  costPerConnection: number
}>

/**
 * Enforces a shared resource budget on the connections of an HTTP server, and evicts connections when it is exceeded.
 */
export class HttpConnectionLimiter {
  readonly #limiter: ConnectionLimiter<string>
  readonly #costPerConnection: number
  /**
   * Accepted sockets by remote address and port. Socket identity cannot be the key, because TLS wraps the accepted
   * socket.
   */
  readonly #sockets = new Map<string, Socket>()
  /** The response to the latest request on each connection. */
  readonly #responses = new WeakMap<Socket, ServerResponse>()

  constructor({ limit, costPerConnection }: HttpConnectionLimiterOptions) {
    this.#limiter = new ConnectionLimiter(limit)
    this.#costPerConnection = costPerConnection
  }

  /**
   * Applies the limits to a server, and must be called before it listens. Clients that pipeline requests are
   * disconnected.
   */
  attach(server: Server | SecureServer): void {
    server.on('connection', (socket: Socket) => this.#admit(socket))
    server.prependListener('request', ({ socket }, response) => {
      // Pipelining is allowed by RFC 9112 §9.3.2, but no legitimate client uses it and it would queue requests without
      // limit. A response is treated as complete from `end` on, because the client may receive it before the write is
      // confirmed.
      const previousResponse = this.#responses.get(socket)
      const isPipelined = previousResponse !== undefined && !previousResponse.writableEnded
      if (isPipelined) socket.destroy()
      this.#responses.set(socket, response)

      // An update without changes only records that the connection is active.
      this.#update(socket, {})
    })
  }

  /** Sets the cost of a connection's current request, in addition to the base cost. */
  setRequestCost({ socket }: Readonly<{ socket: Socket }>, size: number): void {
    this.#update(socket, { size: this.#costPerConnection + size })
  }

  #admit(socket: Socket): void {
    // There is no remote address for a Unix socket, which has its own access control, or for a closed connection.
    if (socket.remoteAddress === undefined) return

    const key = formatRemoteKey(socket)
    this.#sockets.set(key, socket)
    socket.once('close', () => {
      this.#limiter.remove(key)
      this.#sockets.delete(key)
    })

    const tracked = {
      source: getClientRateLimitKey(socket.remoteAddress),
      size: this.#costPerConnection,
      trustLevel: 0,
    }
    this.#evict(this.#limiter.admit(key, tracked))
  }

  #update(socket: Socket, change: Partial<TrackedConnection>): void {
    this.#evict(this.#limiter.update(formatRemoteKey(socket), change))
  }

  #evict(keys: readonly string[]): void {
    for (const key of keys) this.#sockets.get(key)?.destroy()
  }
}

function formatRemoteKey({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`
}
