// SPDX-License-Identifier: Apache-2.0
/** Builds the status of a BGP session, as shown by the admin API, the CLI and metrics. */
import type { SocketAddress } from '../lib/sockets.ts'
import type { AddressFamily, Message, Open } from './codec/message.ts'
import type { Session, State } from './fsm.ts'
import { lacksOf, leftOutOf, ownOpen } from './negotiate.ts'
import type { Feature } from './offer.ts'
import type { TimerName } from './timing.ts'

export type MessageCounts = Record<Message['type'], number>

/** Counters of a BGP session since its creation. They are never reset. */
export type Counters = Readonly<{
  sent: MessageCounts
  received: MessageCounts
  /** Number of times the session became Established. `downs` counts how often it ended after that. */
  ups: number
  downs: number
  /** Number of failed connection attempts. */
  failures: number
  /**
   * Number of messages that could not be decoded. The next field counts UPDATEs with an error that does not reset the
   * session (RFC 7606).
   */
  malformed: number
  flaws: number
}>

/** An error message and its time in milliseconds since the Unix epoch. */
export type LastError = Readonly<{ why: string; atMs: number }>

export type SessionView = Readonly<{
  state: State
  /** Time at which the current state was entered, in milliseconds since the Unix epoch. */
  sinceMs: number
  /** False if the session has not been started or has been stopped. */
  enabled: boolean
  /** Local socket address, or null if there is no connection or the address is unknown. */
  local: SocketAddress | null
  remote: SocketAddress | null
  /** True if the peer initiated the connection. */
  isAccepted: boolean
  /** The local OPEN as it was or will be sent. `received` is the peer's OPEN, or null until it arrives. */
  sent: Open
  received: Open | null
  /** Capabilities omitted from `sent` because the peer rejected an earlier OPEN. */
  leftOut: readonly Feature[]
  /** Capabilities that the configuration requests but the session did not negotiate. */
  lacks: readonly Feature[]
  peerAsn: number | null
  families: readonly AddressFamily[]
  /** Negotiated hold time and keepalive interval in milliseconds. 0 disables the respective timer. */
  holdMs: number | null
  keepaliveMs: number | null
  /** Remaining time in milliseconds of each running timer. */
  timersMs: Partial<Record<TimerName, number>>
  /** Number of queued bytes that the peer has not accepted yet. */
  waitingBytes: number
  counters: Counters
  lastError: LastError | null
  /** Reason why the last Established session ended. Later failed attempts do not overwrite it. */
  lastDown: LastError | null
  /** Number of consecutive failed attempts. `flaps` is the number of consecutive short-lived sessions. */
  attempts: number
  flaps: number
  /** Address families whose routes a restarting peer has not re-advertised yet (RFC 4724). */
  stale: readonly AddressFamily[]
}>

/** Fields of the BGP session status that do not come from the state machine. */
type Surroundings = Pick<
  SessionView,
  'sinceMs' | 'local' | 'remote' | 'timersMs' | 'waitingBytes' | 'counters' | 'lastError' | 'lastDown'
>

/** Returns a status snapshot of a BGP session. */
export function viewOf(session: Session, around: Surroundings): SessionView {
  const { config, state, enabled, call, negotiated, attempts, flaps, stale } = session
  const sent = negotiated?.sent ?? ownOpen(config, session)
  return {
    state,
    enabled,
    isAccepted: call?.by === 'peer',
    sent,
    leftOut: leftOutOf(config, sent),
    lacks: negotiated ? lacksOf(config, negotiated) : [],
    received: negotiated?.received ?? null,
    peerAsn: negotiated?.peerAsn ?? null,
    families: [...(negotiated?.dialect.families ?? [])],
    holdMs: negotiated?.holdMs ?? null,
    keepaliveMs: negotiated?.keepaliveMs ?? null,
    attempts,
    flaps,
    stale,
    ...around,
    counters: structuredClone(around.counters),
  }
}

/**
 * Returns a message that lists the capabilities omitted from the OPEN and those missing from the session, or an empty
 * string if there are none.
 */
export function limitsText({ leftOut, lacks }: Pick<SessionView, 'leftOut' | 'lacks'>): string {
  const advice = 'enable that on the router, or change the BGPPeer'
  return [
    ...(leftOut.length === 0 ? [] : [`the router refused our OPEN, so we left out ${leftOut.join(', ')}`]),
    ...(lacks.length === 0 ? [] : [`the session lacks ${lacks.join(', ')}, which the BGPPeer asks for: ${advice}`]),
  ].join('; ')
}

/**
 * Returns the `warning` field for a session-up event if the session lacks a requested capability, and an empty object
 * otherwise.
 */
export function warningOf(session: SessionView): Readonly<{ warning?: string }> {
  return session.lacks.length === 0 ? {} : { warning: limitsText(session) }
}
