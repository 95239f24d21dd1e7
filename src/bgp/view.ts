// SPDX-License-Identifier: Apache-2.0
/** The state of a session, for people. */
import type { SocketAddress } from '../lib/sockets.ts'
import type { AddressFamily, Message, Open } from './codec/message.ts'
import type { Session, State } from './fsm.ts'
import { lacksOf, leftOutOf, ownOpen } from './negotiate.ts'
import type { Feature } from './offer.ts'
import type { TimerName } from './timing.ts'

export type MessageCounts = Record<Message['type'], number>

/** Counted since the session was opened, and never reset. */
export type Counters = Readonly<{
  sent: MessageCounts
  received: MessageCounts
  /** How often the session became Established, and how often it ended after that. */
  ups: number
  downs: number
  /** Failed attempts. */
  failures: number
  /** Messages that cannot be decoded, and UPDATEs with a flaw that does not end the session (RFC 7606). */
  malformed: number
  flaws: number
}>

/** An error, and its time in milliseconds since 1970. */
export type LastError = Readonly<{ why: string; atMs: number }>

export type SessionView = Readonly<{
  state: State
  /** The start of this state, in milliseconds since 1970. */
  sinceMs: number
  /** False: the session was not started, or it was stopped. */
  enabled: boolean
  /** Null: there is no connection, or the address is unknown. */
  local: SocketAddress | null
  remote: SocketAddress | null
  /** The peer has opened the connection. */
  isAccepted: boolean
  /** Our OPEN, as it was or will be sent, and the peer's, if it has arrived. */
  sent: Open
  received: Open | null
  /** What `sent` leaves out, because the peer has refused an OPEN. */
  leftOut: readonly Feature[]
  /** What the configuration asks for, and the session does not have. */
  lacks: readonly Feature[]
  peerAsn: number | null
  families: readonly AddressFamily[]
  /** As negotiated; 0: no limit, or no KEEPALIVEs. */
  holdMs: number | null
  keepaliveMs: number | null
  /** The milliseconds left of each running timer. */
  timersMs: Partial<Record<TimerName, number>>
  /** Bytes that the peer has not taken yet. */
  waitingBytes: number
  counters: Counters
  lastError: LastError | null
  /** Why the last Established session ended, whatever happened since. */
  lastDown: LastError | null
  /** Failed attempts in a row, and sessions in a row that did not last. */
  attempts: number
  flaps: number
  /** Families whose routes a restarting peer has not sent again yet (RFC 4724). */
  stale: readonly AddressFamily[]
}>

/** The fields that do not come from the state machine. */
type Surroundings = Pick<
  SessionView,
  'sinceMs' | 'local' | 'remote' | 'timersMs' | 'waitingBytes' | 'counters' | 'lastError' | 'lastDown'
>

/** A snapshot of the session. */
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

/** Says what a session was not offered, and what it lacks; '' if neither applies. */
export function limitsText({ leftOut, lacks }: Pick<SessionView, 'leftOut' | 'lacks'>): string {
  const advice = 'enable that on the router, or change the BGPPeer'
  return [
    ...(leftOut.length === 0 ? [] : [`the router refused our OPEN, so we left out ${leftOut.join(', ')}`]),
    ...(lacks.length === 0 ? [] : [`the session lacks ${lacks.join(', ')}, which the BGPPeer asks for: ${advice}`]),
  ].join('; ')
}

/** The warning about a session that lacks something, as a field of its event; else no field. */
export function warningOf(session: SessionView): Readonly<{ warning?: string }> {
  return session.lacks.length === 0 ? {} : { warning: limitsText(session) }
}
