// SPDX-License-Identifier: Apache-2.0
/** Fixture and helpers for the socket contract tests: a near and a far host, each with one address per IP family. */
import assert from 'node:assert/strict'
import type {
  ByteStream,
  DatagramSocket,
  NetworkErrorDetails,
  SocketAddress,
  SocketFactory,
} from '../../../src/net/socket-interfaces.ts'

export const NEAR_IPV4 = '127.0.0.1'
export const FAR_IPV4 = '127.0.0.2'
export const NEAR_IPV6 = 'fd00::1'
export const FAR_IPV6 = 'fd00::2'
export const NON_LOCAL_ADDRESS = '192.0.2.77'

export type SocketsFixture = Readonly<{
  near: SocketFactory
  far: SocketFactory
  /** Blocks or restores all traffic between the two IPv4 addresses. */
  setPartitioned(partitioned: boolean): Promise<void>
  /** Advances time until the promise settles. */
  waitForPromise<Value>(promise: Promise<Value>): Promise<Value>
  /** Advances time until the condition holds. Fails with `description` on timeout. */
  waitUntil(condition: () => boolean, description: string): Promise<void>
  /** Advances time far enough for everything that was sent to arrive. */
  waitForDelivery(): Promise<void>
}>

type ReceivedDatagram = { text: string; from: SocketAddress }

/** Records the data, end and close events of a byte stream. */
export class StreamRecorder {
  readonly stream: ByteStream
  bytes = 0
  text = ''
  log: string[] = []
  closed = false
  error: Error | null = null
  onBytes: (bytes: Uint8Array) => void = () => undefined

  constructor(stream: ByteStream) {
    this.stream = stream
    stream.listen({
      onData: (bytes) => {
        this.bytes += bytes.length
        if (this.text.length < 1000) this.text += Buffer.from(bytes).toString('latin1')
        if (this.log.at(-1) !== 'data') this.log.push('data')
        this.onBytes(bytes)
      },
      onEnd: () => this.log.push('end'),
      onClose: (error) => {
        this.log.push('close')
        this.closed = true
        this.error = error
      },
    })
  }
}

export const toLatin1Bytes = (text: string) => Buffer.from(text, 'latin1')
export const failOnError = (error: Error) => assert.fail(`unexpected error: ${error.message}`)

/** Asserts that the promise rejects with the given network error code and a well-formed message. */
export async function assertNetworkError(
  fixture: SocketsFixture,
  promise: Promise<unknown>,
  code: NetworkErrorDetails['code'],
): Promise<void> {
  await assert.rejects(
    fixture.waitForPromise(promise),
    (thrown: { name: string; kind: { code: string }; message: string }) => {
      assert.equal(thrown.name, 'OperationalError')
      assert.equal(thrown.kind.code, code, thrown.message)
      assert.match(thrown.message, /^(?:cannot .+: .+|'.*' is not an IP address)$/)
      return true
    },
  )
}

/** Binds a UDP socket that records every datagram it receives. */
export async function bindRecordingSocket(
  network: SocketFactory,
  address: string,
  port = 0,
): Promise<DatagramSocket & { received: ReceivedDatagram[] }> {
  const received: ReceivedDatagram[] = []
  const onReceived = (bytes: Uint8Array, from: SocketAddress) =>
    void received.push({ text: Buffer.from(bytes).toString('latin1'), from })
  const socket = await network.bindDatagrams({ local: { address, port }, onReceived, onError: failOnError })
  const { local } = socket
  return { received, local, send: (to, bytes) => socket.send(to, bytes), close: () => socket.close() }
}

/** Echoes the first chunk of data and ends the stream. */
export function echoOnce(stream: ByteStream): void {
  const recorder = new StreamRecorder(stream)
  recorder.onBytes = (bytes) => {
    stream.write(bytes)
    stream.end()
  }
}

type StreamPair = Readonly<{ near: ByteStream; far: ByteStream; server: { close(): void; local: SocketAddress } }>

/** Opens a TCP connection from the near to the far host, and returns both ends and the listener. */
export async function connectStreamPair(
  fixture: SocketsFixture,
  [near, far] = [NEAR_IPV4, FAR_IPV4],
): Promise<StreamPair> {
  const accepted = Promise.withResolvers<ByteStream>()
  const local = { address: far ?? FAR_IPV4, port: 0 }
  const server = await fixture.far.listenStreams({ local, onReceived: accepted.resolve, onError: failOnError })
  const dialled = fixture.near.connectStream(server.local, { timeoutMs: 5000 })
  const [stream, other] = await fixture.waitForPromise(Promise.all([dialled, accepted.promise]))
  assert.ok(near)
  return { near: stream, far: other, server }
}

export async function connectRecordedPair(fixture: SocketsFixture) {
  const { near, far, server } = await connectStreamPair(fixture)
  return { near: new StreamRecorder(near), far: new StreamRecorder(far), server }
}

export type DefineSocketsTest = (title: string, body: (fixture: SocketsFixture) => Promise<void>) => void
