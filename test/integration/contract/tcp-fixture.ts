// SPDX-License-Identifier: Apache-2.0
/**
 * Shared fixture for the BGP TCP tests: a listener that records its connections, and assertions on the outcome of
 * dialing it.
 */
import assert from 'node:assert/strict'
import { getErrorMessage } from '../../../src/lib/errors.ts'
import { dialTcp, type TcpDialOptions as TcpDial } from '../../../src/os/bgp-tcp-dial.ts'
import { type BgpTcpListener, type BgpTcpListenOptions, listenForBgpPeers } from '../../../src/os/bgp-tcp-listen.ts'
import type { TcpStream } from '../../../src/os/tcp-stream.ts'
import { waitUntil } from '../../framework/netns/poll.ts'
import { failOnError, StreamRecorder } from './sockets-fixture.ts'

export const MD5_PASSWORD = 'correct horse'

/** Timeout for events that must happen, generous enough for a loaded machine. */
export const TIMEOUT_MS = 10_000
/**
 * Timeout for connections that must be dropped. The first SYN decides the outcome, so a longer wait adds no certainty.
 */
const DROP_TIMEOUT_MS = 250

export type TcpTestServer = Readonly<{ listener: BgpTcpListener; accepted: TcpStream[]; errors: Error[] }>

/** Starts a listener on a free port that records accepted connections and errors. */
export async function startTcpServer(
  listen: Omit<BgpTcpListenOptions, 'local' | 'onStream' | 'onError'>,
  address: string,
): Promise<TcpTestServer> {
  const accepted: TcpStream[] = []
  const errors: Error[] = []
  const onStream = (stream: TcpStream) => void accepted.push(stream)
  const onError = (error: Error) => void errors.push(error)
  const listener = await listenForBgpPeers({ ...listen, local: { address, port: 0 }, onStream, onError })
  return { listener, accepted, errors }
}

export type TcpDialOptions = Omit<TcpDial, 'to' | 'timeoutMs'> & Readonly<{ address: string }>

export function dialServer(
  server: TcpTestServer,
  { address, ...rest }: TcpDialOptions,
  timeoutMs = TIMEOUT_MS,
): Promise<TcpStream> {
  return dialTcp({ ...rest, to: { address, port: server.listener.local.port }, timeoutMs })
}

/** Asserts that a connection is accepted and carries data both ways. Returns a recorder for each end. */
export async function assertConnects(
  server: TcpTestServer,
  options: TcpDialOptions,
): Promise<Readonly<{ near: StreamRecorder; far: StreamRecorder }>> {
  const before = server.accepted.length
  const stream = await dialServer(server, options)
  await waitUntil(() => server.accepted.length > before, 'the connection to be accepted', TIMEOUT_MS)
  const inbound = server.accepted.at(-1)
  assert.ok(inbound)
  const [near, far] = [new StreamRecorder(stream), new StreamRecorder(inbound)]
  near.stream.write(Buffer.from('ping'))
  far.stream.write(Buffer.from('pong'))
  await waitUntil(() => near.text === 'pong' && far.text === 'ping', 'bytes both ways', TIMEOUT_MS)
  assert.deepEqual([inbound.remote.port, inbound.local.port], [stream.local.port, stream.remote.port])
  return { near, far }
}

/** Asserts that the kernel drops the connection attempt, so that the dial times out. */
export async function assertDropped(server: TcpTestServer, options: TcpDialOptions): Promise<void> {
  const before = server.accepted.length
  await assertRejectsWithCode(dialServer(server, options, DROP_TIMEOUT_MS), 'timeout', /no answer within \d+ ms/)
  assert.equal(server.accepted.length, before)
}

/**
 * Asserts that the kernel completes the handshake but the connection is reset before `onStream` is called. A dropped
 * attempt would time out instead.
 */
export async function assertReset(
  server: TcpTestServer,
  options: TcpDialOptions,
  meanwhile?: () => Promise<void>,
): Promise<void> {
  const before = server.accepted.length
  const dialled = dialServer(server, options).then((stream) => new StreamRecorder(stream), getErrorMessage)
  await meanwhile?.()
  const outcome = await dialled
  if (typeof outcome === 'string') assert.match(outcome, /connection reset by peer/)
  else {
    await waitUntil(() => outcome.closed, 'the connection to close', TIMEOUT_MS)
    assert.match(outcome.error?.message ?? '', /connection reset by peer/)
  }
  assert.equal(server.accepted.length, before)
}

export async function assertRejectsWithCode(promise: Promise<unknown>, code: string, message: RegExp): Promise<void> {
  await assert.rejects(promise, (thrown: { name: string; kind: { code: string }; message: string }) => {
    assert.deepEqual([thrown.name, thrown.kind.code], ['OperationalError', code], thrown.message)
    assert.match(thrown.message, message)
    return true
  })
}

/** Closes the listener and all accepted connections, and fails if the listener reported an error. */
export function closeTcpServer({ listener, accepted, errors }: TcpTestServer): void {
  listener.close()
  for (const inbound of accepted) inbound.destroy()
  errors.forEach(failOnError)
}
