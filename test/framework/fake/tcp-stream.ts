// SPDX-License-Identifier: Apache-2.0
/** A simulated TCP connection: two stream ends with one channel in each direction. */
import { OperationalError } from '../../../src/lib/errors.ts'
import type {
  ByteStream,
  NetworkErrorDetails,
  SocketAddress,
  StreamListener,
} from '../../../src/net/socket-interfaces.ts'
import { SimTcpChannel, type StreamHost, type TcpSegment } from './tcp-channel.ts'

/** As in the real stream, `write` returns false once this many bytes are buffered. */
const HIGH_WATER_MARK_BYTES = 64 * 1024

/** Creates an established connection between two hosts. The first stream belongs to the client. */
export function createStreamPair(
  [clientHost, clientAddress]: readonly [StreamHost, SocketAddress],
  [serverHost, serverAddress]: readonly [StreamHost, SocketAddress],
): readonly [SimTcpStream, SimTcpStream] {
  const clientEnd = new SimTcpStream(clientHost, serverAddress)
  const serverEnd = new SimTcpStream(serverHost, clientAddress)
  clientEnd.join(serverEnd)
  serverEnd.join(clientEnd)
  return [clientEnd, serverEnd]
}

export class SimTcpStream implements ByteStream {
  readonly remote: SocketAddress
  readonly #host: StreamHost
  #out: SimTcpChannel | null = null
  #listener: StreamListener | null = null
  readonly #unread: (TcpSegment | Error)[] = []
  #unreadBytes = 0
  #hasEnded = false
  #receivedFin = false
  #closed = false
  #onRead: () => void = () => undefined

  constructor(host: StreamHost, remote: SocketAddress) {
    this.#host = host
    this.remote = remote
  }

  join(other: SimTcpStream): void {
    const out = new SimTcpChannel({
      from: this.#host,
      to: other.#host,
      getUnreadBytes: () => other.#unreadBytes,
      deliver: (segment) => other.#arrive(segment),
      onReset: () => this.#arrive('reset'),
      onTimeout: () => this.#arrive(createTimeoutError(this.remote)),
      onDrain: () => this.#closeIfFinished(),
    })

    this.#out = out
    other.#onRead = () => {
      out.pump()
      this.#closeIfFinished()
    }
  }

  listen(listener: StreamListener): void {
    this.#listener = listener
    this.#defer(() => this.#flushUnread())
  }

  write(bytes: Uint8Array): boolean {
    if (this.#hasEnded || this.#closed) return false
    if (bytes.length > 0) this.#out?.enqueue(bytes)
    return this.bufferedBytes < HIGH_WATER_MARK_BYTES
  }

  get bufferedBytes(): number {
    return this.#closed ? 0 : (this.#out?.queuedBytes ?? 0)
  }

  isRetransmitting(): boolean {
    return this.#out?.isRetransmitting ?? false
  }

  end(): void {
    if (this.#hasEnded || this.#closed) return

    this.#hasEnded = true
    this.#out?.enqueue('fin')
    this.#closeIfFinished()
  }

  destroy(): void {
    if (this.#closed) return
    this.#out?.reset()
    this.#close(null)
  }

  #arrive(item: TcpSegment | Error): boolean {
    if (this.#closed) return false

    this.#unread.push(item)
    if (item instanceof Uint8Array) this.#unreadBytes += item.length
    this.#host.run(() => this.#flushUnread())
    return true
  }

  #flushUnread(): void {
    while (this.#listener !== null && !this.#closed) {
      const next = this.#unread.shift()
      if (next === undefined) return
      if (next instanceof Error) this.#close(next)
      else if (next === 'reset') this.#close(createResetError(this.remote))
      else this.#dispatch(next, this.#listener)
    }
  }

  #dispatch(next: Uint8Array | 'fin', listener: StreamListener): void {
    if (next === 'fin') {
      this.#receivedFin = true
      listener.onEnd()
      this.#closeIfFinished()
    } else {
      this.#unreadBytes -= next.length
      listener.onData(next)
      this.#onRead()
    }
  }

  /** Closes the stream cleanly once both sides have ended and all outgoing data is in flight. */
  #closeIfFinished(): void {
    const haveBothEnded = this.#hasEnded && this.#receivedFin
    if (!this.#closed && haveBothEnded && this.bufferedBytes === 0) this.#close(null)
  }

  #close(error: Error | null): void {
    this.#closed = true
    this.#unread.length = 0
    this.#unreadBytes = 0
    this.#defer(() => this.#listener?.onClose(error))
  }

  #defer(action: () => void): void {
    this.#host.clock.after(0, () => this.#host.run(action))
  }
}

function createResetError({ address, port }: SocketAddress): OperationalError<NetworkErrorDetails> {
  return new OperationalError(
    { code: 'system' },
    `cannot communicate with ${address} port ${port}: connection reset by peer`,
  )
}

function createTimeoutError({ address, port }: SocketAddress): OperationalError<NetworkErrorDetails> {
  return new OperationalError(
    { code: 'timeout' },
    `cannot communicate with ${address} port ${port}: connection timed out`,
  )
}
