// SPDX-License-Identifier: Apache-2.0
/** State of the sessions and sockets of the simulated BFD fast path. */
import type { BfdSessionCounters } from '../../../src/net/bfd-counters.ts'
import type { BfdFastPathPeer, BfdFastPathSession, FastPathId } from '../../../src/net/bfd-fast-path.ts'
import type { DatagramSocket, SocketAddress } from '../../../src/net/socket-interfaces.ts'
import { SimBfdAuth } from './bfd-auth.ts'
import { type BfdEchoState, createIdleEchoState, type DetectionTimer } from './bfd-echo.ts'
import { createSessionRateLimit, type SessionRateLimit } from './bfd-rate-limits.ts'

export const NEVER = Number.POSITIVE_INFINITY

export type Socket = {
  local: SocketAddress
  ttl: number
  bound: Promise<DatagramSocket>
  datagrams: DatagramSocket | null
}
type Counts = { -readonly [Name in keyof BfdSessionCounters]: number }
export type Session = {
  /** Rate limits for packets without and with the local discriminator. */
  rateLimits: readonly [SessionRateLimit, SessionRateLimit]
  socket: FastPathId
  peer: BfdFastPathPeer
  state: BfdFastPathSession
  generation: number
  sendAtMs: number
  timer: DetectionTimer
  /** Dedicated socket to send from, or null to use the socket on which the session was opened. */
  sourceSocket: Socket | null
  auth: SimBfdAuth | null
  echo: BfdEchoState
  counts: Counts
}

/** Returns a session that sends nothing and has no running timer. */
export function createIdleSession(socket: FastPathId, peer: BfdFastPathPeer, sourceSocket: Socket | null): Session {
  const empty = new Uint8Array(0)
  return {
    socket,
    peer,
    state: { packet: empty, intervalUs: 0, detectMult: 1, detectUs: 0, expected: empty },
    sourceSocket,
    auth: peer.auth ? new SimBfdAuth(peer.auth) : null,
    counts: { controlIn: 0, controlOut: 0, echoIn: 0, echoOut: 0, looped: 0 },
    sendAtMs: NEVER,
    timer: { detectMs: 0, lastReceivedMs: 0, expiresAtMs: NEVER },
    generation: 0,
    rateLimits: [createSessionRateLimit(), createSessionRateLimit()],
    echo: createIdleEchoState(),
  }
}

export function closeWhenBound({ bound, datagrams: open }: Socket): void {
  // A new session may take the same port in this tick.
  if (open) return open.close()

  bound.then(
    (datagrams) => datagrams.close(),
    () => {},
  )
}
