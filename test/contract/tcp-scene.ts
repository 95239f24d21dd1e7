// SPDX-License-Identifier: Apache-2.0
/**
 * Shared fixture for the BGP TCP tests: a listener that records its connections, and assertions on the outcome of
 * dialing it.
 */
import assert from 'node:assert/strict'
import { reasonOf } from '../../src/lib/fault.ts'
import { openTcp, type TcpDial } from '../../src/os/bgp-tcp.ts'
import { listenTcp, type TcpListen, type TcpListener } from '../../src/os/bgp-tcp-listen.ts'
import type { TcpStream } from '../../src/os/tcp-stream.ts'
import { until } from '../lab/wire-namespace.ts'
import { Listening, noFault } from './sockets-bench.ts'

export const SECRET = 'correct horse'

/** Timeout for events that must happen, generous enough for a loaded machine. */
export const LONG_MS = 10_000
/**
 * Timeout for connections that must be dropped. The first SYN decides the outcome, so a longer wait adds no certainty.
 */
const SHORT_MS = 250

export type House = Readonly<{ listener: TcpListener; visitors: TcpStream[]; faults: Error[] }>

/** Starts a listener on a free port that records accepted connections and errors. */
export async function openHouse(
  listen: Omit<TcpListen, 'local' | 'onStream' | 'onFault'>,
  address: string,
): Promise<House> {
  const visitors: TcpStream[] = []
  const faults: Error[] = []
  const onStream = (stream: TcpStream) => void visitors.push(stream)
  const onFault = (fault: Error) => void faults.push(fault)
  const listener = await listenTcp({ ...listen, local: { address, port: 0 }, onStream, onFault })
  return { listener, visitors, faults }
}

export type Call = Omit<TcpDial, 'to' | 'timeoutMs'> & Readonly<{ address: string }>

export function call(house: House, { address, ...rest }: Call, timeoutMs = LONG_MS): Promise<TcpStream> {
  return openTcp({ ...rest, to: { address, port: house.listener.local.port }, timeoutMs })
}

/** Asserts that a connection is accepted and carries data both ways. Returns a recorder for each end. */
export async function talks(house: House, calling: Call): Promise<Readonly<{ near: Listening; far: Listening }>> {
  const before = house.visitors.length
  const stream = await call(house, calling)
  await until(() => house.visitors.length > before, 'the connection to be accepted', LONG_MS)
  const visitor = house.visitors.at(-1)
  assert.ok(visitor)
  const [near, far] = [new Listening(stream), new Listening(visitor)]
  near.stream.write(Buffer.from('ping'))
  far.stream.write(Buffer.from('pong'))
  await until(() => near.text === 'pong' && far.text === 'ping', 'bytes both ways', LONG_MS)
  assert.deepEqual([visitor.remote.port, visitor.local.port], [stream.local.port, stream.remote.port])
  return { near, far }
}

/** Asserts that the kernel drops the connection attempt, so that the dial times out. */
export async function isDropped(house: House, calling: Call): Promise<void> {
  const before = house.visitors.length
  await failsWith(call(house, calling, SHORT_MS), 'timeout', /no answer within \d+ ms/)
  assert.equal(house.visitors.length, before)
}

/**
 * Asserts that the kernel completes the handshake but the connection is reset before `onStream` is called. A dropped
 * attempt would time out instead.
 */
export async function isReset(house: House, calling: Call, meanwhile?: () => Promise<void>): Promise<void> {
  const before = house.visitors.length
  const dialled = call(house, calling).then((stream) => new Listening(stream), reasonOf)
  await meanwhile?.()
  const outcome = await dialled
  if (typeof outcome === 'string') assert.match(outcome, /broke the connection/)
  else {
    await until(() => outcome.closed, 'the connection to close', LONG_MS)
    assert.match(outcome.fault?.message ?? '', /broke the connection/)
  }
  assert.equal(house.visitors.length, before)
}

export async function failsWith(promise: Promise<unknown>, code: string, message: RegExp): Promise<void> {
  await assert.rejects(promise, (thrown: { name: string; kind: { code: string }; message: string }) => {
    assert.deepEqual([thrown.name, thrown.kind.code], ['Fault', code], thrown.message)
    assert.match(thrown.message, message)
    return true
  })
}

/** Closes the listener and all accepted connections, and fails if the listener reported an error. */
export function closeHouse({ listener, visitors, faults }: House): void {
  listener.close()
  for (const visitor of visitors) visitor.destroy()
  faults.forEach(noFault)
}
