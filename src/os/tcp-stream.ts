// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import type { Socket } from 'node:net'
import { formatIp } from '../lib/ip.ts'
import type { ByteStream, SocketAddress, StreamListener } from '../lib/sockets.ts'
import { descriptorOf } from './descriptor.ts'
import { loadNative } from './native.ts'
import { networkFault, placeOf } from './network-fault.ts'
import { parseScoped } from './tcp-options.ts'

/** Number of queued bytes from which `write` returns false. */
const GOOD_BYTES = 64 * 1024
/** What Node reads at once. */
const READ_BYTES = 64 * 1024

export type Ends = Readonly<{ local: SocketAddress; remote: SocketAddress }>

/**
 * A connected socket as a `ByteStream`. Before `listen`, Node reads up to its limit of 64 KiB; the rest waits in the
 * kernel and slows the sender down. Bytes passed to `write` must not change. `destroy` resets the connection, so that
 * the other side does not take it for a regular end; `onClose` gets no fault then, as we caused it.
 */
export class TcpStream implements ByteStream {
  /** Our own address on the connection: for BGP, the next hop of the routes that we announce. */
  readonly local: SocketAddress
  readonly remote: SocketAddress
  readonly #socket: Socket
  #listener: StreamListener | null = null
  #fault: Error | null = null
  #isOver = false

  constructor(socket: Socket, { local, remote }: Ends) {
    this.#socket = socket
    this.local = local
    this.remote = remote
    socket.on('error', (error) => {
      this.#fault ??= networkFault(error, `go on with ${placeOf(remote)}`)
    })
    socket.once('close', () => {
      this.#isOver = true
      this.#listener?.onClose(this.#fault)
    })
  }

  listen(listener: StreamListener): void {
    assert.equal(this.#listener, null, 'a stream has one listener')
    this.#listener = listener
    if (this.#isOver) {
      setImmediate(() => listener.onClose(this.#fault))
      return
    }
    this.#socket.once('end', () => listener.onEnd())
    this.#socket.on('data', (bytes: Buffer) => {
      // Node may still have data after a listener has destroyed the stream.
      if (!this.#socket.destroyed) listener.onData(bytes)
      // While its buffer gets full, libuv reads on. Whoever sends without end must wait for everybody else.
      if (bytes.length < READ_BYTES) return
      this.#socket.pause()
      setImmediate(() => this.#socket.resume())
    })
  }

  write(bytes: Uint8Array): boolean {
    if (this.#socket.destroyed || this.#socket.writableEnded) return false
    if (bytes.length > 0) this.#socket.write(bytes)
    return this.#socket.writableLength < GOOD_BYTES
  }

  get bufferedBytes(): number {
    return this.#socket.destroyed ? 0 : this.#socket.writableLength
  }

  /** See `PeerStream`. If the kernel refuses, the other side learns of the end by its own timers. */
  keepSource(): void {
    const fd = descriptorOf(this.#socket)
    if (fd !== null) loadNative().tcpKeepSource(fd)
  }

  /** See `PeerStream`. */
  isUnanswered(): boolean {
    const fd = descriptorOf(this.#socket)
    return fd !== null && loadNative().tcpRetransmits(fd) > 0
  }

  end(): void {
    if (!this.#socket.destroyed) this.#socket.end()
  }

  destroy(): void {
    const socket = this.#socket
    if (socket.destroyed) return
    // While the kernel processes the end, libuv refuses to reset; by then, the kernel has all bytes.
    const isEnding = socket.writableEnded && !socket.writableFinished && socket.writableLength === 0
    if (isEnding) socket.destroy()
    else socket.resetAndDestroy()
  }
}

/** Returns both ends; null if the connection is already closed. */
export function endsOf({ localAddress, localPort, remoteAddress, remotePort }: Socket): Ends | null {
  if (localAddress === undefined || localPort === undefined) return null
  if (remoteAddress === undefined || remotePort === undefined) return null
  return {
    local: { address: canonical(localAddress), port: localPort },
    remote: { address: canonical(remoteAddress), port: remotePort },
  }
}

/** The address as in lib/ip.ts, with its interface. Sockets for both families report IPv4 addresses as IPv6. */
export function canonical(address: string): string {
  const { ip, scope } = parseScoped(address)
  return scope === null ? formatIp(ip) : `${formatIp(ip)}%${scope}`
}
