// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import type { Socket } from 'node:net'
import { formatIp } from '../net/ip.ts'
import type { ByteStream, SocketAddress, StreamListener } from '../net/socket-interfaces.ts'
import { loadNativeAddon } from './native-addon.ts'
import { formatSocketAddress, toNetworkError } from './network-errors.ts'
import { getSocketDescriptor } from './socket-descriptor.ts'
import { parseScopedAddress } from './tcp-options.ts'

/** Number of queued bytes at which `write` returns false to signal backpressure. */
const HIGH_WATER_MARK_BYTES = 64 * 1024
/** Maximum number of bytes that Node reads at once. */
const READ_CHUNK_BYTES = 64 * 1024

export type SocketEndpoints = Readonly<{ local: SocketAddress; remote: SocketAddress }>

/**
 * Adapts a connected TCP socket to `ByteStream`. Before `listen` is called, Node buffers up to 64 KiB, and further data
 * waits in the kernel and applies backpressure. Bytes passed to `write` must not be modified afterwards. `destroy`
 * resets the connection, so that the peer does not mistake it for an orderly close; `onClose` then receives no error.
 */
export class TcpStream implements ByteStream {
  /** The local address of the connection. For BGP, it is the next hop of the announced routes. */
  readonly local: SocketAddress
  readonly remote: SocketAddress
  readonly #socket: Socket
  #listener: StreamListener | null = null
  #error: Error | null = null
  #isClosed = false

  constructor(socket: Socket, { local, remote }: SocketEndpoints) {
    this.#socket = socket
    this.local = local
    this.remote = remote

    socket.on('error', (error) => {
      this.#error ??= toNetworkError(error, `communicate with ${formatSocketAddress(remote)}`)
    })
    socket.once('close', () => {
      this.#isClosed = true
      this.#listener?.onClose(this.#error)
    })
  }

  listen(listener: StreamListener): void {
    assert.equal(this.#listener, null, 'a stream can have only one listener')
    this.#listener = listener
    if (this.#isClosed) {
      setImmediate(() => listener.onClose(this.#error))
      return
    }

    this.#socket.once('end', () => listener.onEnd())
    this.#socket.on('data', (bytes: Buffer) => {
      // Node may still have data after a listener has destroyed the stream.
      if (!this.#socket.destroyed) listener.onData(bytes)

      // libuv keeps reading as long as each read fills its buffer. Yield after a full read, so that one fast sender
      // cannot starve the event loop.
      if (bytes.length < READ_CHUNK_BYTES) return
      this.#socket.pause()
      setImmediate(() => this.#socket.resume())
    })
  }

  write(bytes: Uint8Array): boolean {
    if (this.#socket.destroyed || this.#socket.writableEnded) return false
    if (bytes.length > 0) this.#socket.write(bytes)
    return this.#socket.writableLength < HIGH_WATER_MARK_BYTES
  }

  get bufferedBytes(): number {
    return this.#socket.destroyed ? 0 : this.#socket.writableLength
  }

  /**
   * Allows the final bytes to be sent from the local address even after this machine has lost that address. If the
   * kernel rejects this, the peer detects the end of the connection through its timers.
   */
  keepSource(): void {
    const fd = getSocketDescriptor(this.#socket)
    if (fd !== null) loadNativeAddon().tcpKeepSource(fd)
  }

  /** Returns whether the kernel is retransmitting data that the peer has not acknowledged. */
  isRetransmitting(): boolean {
    const fd = getSocketDescriptor(this.#socket)
    return fd !== null && loadNativeAddon().tcpRetransmits(fd) > 0
  }

  end(): void {
    if (!this.#socket.destroyed) this.#socket.end()
  }

  destroy(): void {
    const socket = this.#socket
    if (socket.destroyed) return

    // libuv cannot reset a socket while its shutdown is in progress. By then the kernel already has all bytes.
    const isEnding = socket.writableEnded && !socket.writableFinished && socket.writableLength === 0
    if (isEnding) socket.destroy()
    else socket.resetAndDestroy()
  }
}

/** Returns the local and remote address of a socket, or null if the connection is already closed. */
export function getSocketEndpoints({
  localAddress,
  localPort,
  remoteAddress,
  remotePort,
}: Socket): SocketEndpoints | null {
  if (localAddress === undefined || localPort === undefined) return null
  if (remoteAddress === undefined || remotePort === undefined) return null
  return {
    local: { address: canonicalizeSocketAddress(localAddress), port: localPort },
    remote: { address: canonicalizeSocketAddress(remoteAddress), port: remotePort },
  }
}

/**
 * Returns an address in canonical form, keeping its zone. This also converts the IPv4-mapped addresses that dual-stack
 * sockets report.
 */
export function canonicalizeSocketAddress(address: string): string {
  const { ip, scope } = parseScopedAddress(address)
  return scope === null ? formatIp(ip) : `${formatIp(ip)}%${scope}`
}
