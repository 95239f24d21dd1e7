// SPDX-License-Identifier: Apache-2.0
/**
 * Limits the resources used by connections to an unauthenticated HTTP server, so that clients that hold connections
 * open or send endless requests cannot starve others. Sending a request does not raise a connection's priority, because
 * anyone can send one.
 */
import type { Server, ServerResponse } from 'node:http'
import type { Server as SecureServer } from 'node:https'
import type { Socket } from 'node:net'
import { type Guest, SharedRoom, sourceOf } from './room.ts'

export type HttpRoomOptions = Readonly<{
  /** Total budget for all connections, in the same unit as the base cost of one connection below. */
  limit: number
  connection: number
}>

/**
 * Enforces a shared resource budget on the connections of an HTTP server, and evicts connections when it is exceeded.
 */
export class HttpRoom {
  readonly #room: SharedRoom<string>
  readonly #connection: number
  /**
   * Accepted sockets by remote address and port. Socket identity cannot be the key, because TLS wraps the accepted
   * socket.
   */
  readonly #sockets = new Map<string, Socket>()
  /** The response to the latest request on each connection. */
  readonly #answers = new WeakMap<Socket, ServerResponse>()

  constructor({ limit, connection }: HttpRoomOptions) {
    this.#room = new SharedRoom(limit)
    this.#connection = connection
  }

  /**
   * Applies the limits to a server, and must be called before it listens. Clients that pipeline requests are
   * disconnected.
   */
  guard(server: Server | SecureServer): void {
    server.on('connection', (socket: Socket) => this.#admit(socket))
    server.prependListener('request', ({ socket }, response) => {
      // Pipelining is allowed by RFC 9112 §9.3.2, but no legitimate client uses it and it would queue requests without
      // limit. A response is treated as complete from `end` on, because the client may receive it before the write is
      // confirmed.
      if (this.#answers.get(socket)?.writableEnded === false) socket.destroy()
      this.#answers.set(socket, response)
      this.#change(socket, {})
    })
  }

  /** Sets the cost of a connection's current request, in addition to the base cost. */
  keep({ socket }: Readonly<{ socket: Socket }>, size: number): void {
    this.#change(socket, { size: this.#connection + size })
  }

  #admit(socket: Socket): void {
    // A Unix socket, which has its own access control, or an already closed connection.
    if (socket.remoteAddress === undefined) return
    const end = endOf(socket)
    this.#sockets.set(end, socket)
    socket.once('close', () => {
      this.#room.leave(end)
      this.#sockets.delete(end)
    })
    const guest = { source: sourceOf(socket.remoteAddress), size: this.#connection, standing: 0 }
    this.#sendAway(this.#room.admit(end, guest))
  }

  #change(socket: Socket, change: Partial<Guest>): void {
    this.#sendAway(this.#room.change(endOf(socket), change))
  }

  #sendAway(ends: readonly string[]): void {
    for (const end of ends) this.#sockets.get(end)?.destroy()
  }
}

function endOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`
}
