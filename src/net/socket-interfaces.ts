// SPDX-License-Identifier: Apache-2.0
/**
 * UDP and TCP socket interfaces for the protocol code. There is a Linux implementation and an in-memory one that
 * simulates loss, delay and partitions; the same contract tests cover both.
 */

/** An IP address in canonical text form and a port. */
export type SocketAddress = Readonly<{ address: string; port: number }>

/** A bound UDP socket. */
export interface DatagramSocket {
  /** The bound address, with the actual port if port 0 was requested. */
  readonly local: SocketAddress
  /** Sends a datagram without any delivery guarantee. Never throws. */
  send(to: SocketAddress, bytes: Uint8Array): void
  /** Closes the socket. Nothing is received after this returns. */
  close(): void
}

export type StreamListener = Readonly<{
  onData(bytes: Uint8Array): void
  /** Called when the remote side has finished sending. */
  onEnd(): void
  /** Called last, when the connection is closed. `error` is null if both sides closed it gracefully. */
  onClose(error: Error | null): void
}>

/** A TCP connection. Data that arrives before `listen` is called is buffered. */
export interface ByteStream {
  readonly remote: SocketAddress
  listen(listener: StreamListener): void
  /**
   * Queues bytes for sending. Returns false to signal backpressure (see `bufferedBytes`). It has no effect after `end`.
   */
  write(bytes: Uint8Array): boolean
  /** Number of bytes queued for sending. */
  readonly bufferedBytes: number
  /** Sends the queued data and then closes the connection for writing. */
  end(): void
  /** Closes the connection immediately; `onClose` is still called. */
  destroy(): void
}

export interface StreamServer {
  readonly local: SocketAddress
  /** Stops accepting connections. Established connections stay open. */
  close(): void
}

export type BindOptions<Handler> = Readonly<{
  local: SocketAddress
  onReceived: Handler
  /** Called for errors that occur after binding, for logging. The socket stays open if possible. */
  onError(error: Error): void
}>

/**
 * Opens UDP and TCP sockets. Its methods reject with OperationalError `addressInUse`, `noAddress`, `refused`,
 * `unreachable`, `timeout` or `system`.
 */
export interface SocketFactory {
  bindDatagrams(binding: BindOptions<(bytes: Uint8Array, from: SocketAddress) => void>): Promise<DatagramSocket>
  listenStreams(binding: BindOptions<(stream: ByteStream) => void>): Promise<StreamServer>
  connectStream(to: SocketAddress, options: Readonly<{ timeoutMs: number }>): Promise<ByteStream>
}

export type NetworkErrorDetails = Readonly<{
  code: 'addressInUse' | 'noAddress' | 'refused' | 'unreachable' | 'timeout' | 'system'
}>
