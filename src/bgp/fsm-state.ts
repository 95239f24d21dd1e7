// SPDX-License-Identifier: Apache-2.0
/** The state of a session, its events and its actions. */
import type { AddressFamily, Malformed, Message, Notification, RouteRefresh, Update } from './codec/message.ts'
import { type Config, type Negotiated, ownOpen } from './negotiate.ts'
import { FULL_OFFER, type OpenOffer } from './offer.ts'
import { DIAL_MS, type TimerName } from './timing.ts'

/** RFC 4271 §8.2.2. */
export type State = 'Idle' | 'Connect' | 'Active' | 'OpenSent' | 'OpenConfirm' | 'Established'

/** A TCP connection with the peer, and the side that opened it. A session never uses a number twice. */
export type Call = Readonly<{ id: number; by: 'us' | 'peer' }>

export type Session = Readonly<{
  config: Config
  state: State
  /** False: the session stays in Idle until it is started. */
  enabled: boolean
  /** The leading connection, which `state` describes; null before OpenSent. */
  call: Call | null
  /** From OpenConfirm on. */
  negotiated: Negotiated | null
  /** A second connection, on which the peer has not answered our OPEN yet (§6.8). */
  rival: Call | null
  /** The number of a dial under way: in Connect, and while the peer's own connection is being opened. */
  dialling: number | null
  /** The number of the next connection. */
  nextId: number
  /** This program has restarted, and the session has not been Established since (RFC 4724). */
  restarting: boolean
  /** What our OPEN leaves out. It does not change while a connection waits for the peer's OPEN. */
  offer: OpenOffer
  /** The time of the event at hand, by the monotonic clock. Whoever calls `step` sets it. */
  nowMs: number
  /** Failed attempts in a row. */
  attempts: number
  /** How often the session was Established and ended before it had settled. */
  flaps: number
  /** Families whose routes a restarting peer has not confirmed yet. */
  stale: readonly AddressFamily[]
  /**
   * What BFD has reported since the peer's restart began. `back`: it is Up again, so that a later loss concerns the
   * path. `silent`: it was lost on the session that came back, possibly because of the restart.
   */
  bfd: 'unheard' | 'back' | Readonly<{ silent: string }>
}>

/**
 * Why a session is ended on purpose. `handover`: this program restarts and the peer keeps our routes, so nothing is
 * sent (RFC 4724 §4).
 */
export type StopReason = Readonly<{
  kind: 'drain' | 'removed' | 'reconfigured' | 'handover'
  /** For the peer's operators (RFC 9003), if the kind can carry a text. */
  text: string
}>

/** Settings that can change without a new session. */
export type Intervals = Pick<Config, 'keepaliveMs' | 'connectMs'> & Partial<Pick<Config, 'passive'>>

export type Event =
  | Readonly<{ type: 'start' }>
  | Readonly<{ type: 'stop'; reason: StopReason }>
  /**
   * BFD reports that forwarding to the peer is broken. `independent` (C bit, RFC 5882 §4.3): a restart of the peer's
   * BGP speaker cannot be the cause.
   */
  | Readonly<{ type: 'peerDown'; why: string; independent: boolean }>
  /** BFD reports that forwarding to the peer works again: a waiting session stops waiting. */
  | Readonly<{ type: 'peerUp' }>
  /** This node no longer has the address of the leading connection. */
  | Readonly<{ type: 'addressLost'; address: string }>
  /** This node may have an address again: a waiting session stops waiting. */
  | Readonly<{ type: 'retry' }>
  /** The peer has taken only an OPEN without capabilities from another speaker. */
  | Readonly<{ type: 'vouched' }>
  /** Other intervals. All other settings are in the OPEN and need a new session. */
  | Readonly<{ type: 'configure'; intervals: Intervals }>
  | Readonly<{ type: 'connected'; id: number }>
  | Readonly<{ type: 'connectFailed'; id: number; why: string }>
  /** The peer has dialled us; the answer is `adopt` or `refuse`. */
  | Readonly<{ type: 'accepted' }>
  | Readonly<{ type: 'closed'; id: number; why: string }>
  | Readonly<{ type: 'message'; id: number; message: Message }>
  | Readonly<{ type: 'malformed'; id: number; malformed: Malformed['malformed'] }>
  | Readonly<{ type: 'expired'; timer: TimerName }>
  /** The peer's kernel has taken data since the last time, or none waits. */
  | Readonly<{ type: 'sent' }>

export type Action =
  | Readonly<{ type: 'connect'; id: number }>
  | Readonly<{ type: 'adopt'; id: number }>
  | Readonly<{ type: 'refuse'; message: Message }>
  | Readonly<{ type: 'send'; id: number; message: Message }>
  /** Also ends a dial under way. `abort`: data that waits to be sent is dropped. */
  | Readonly<{ type: 'close'; id: number; abort: boolean }>
  | Readonly<{ type: 'arm'; timer: TimerName; ms: number }>
  | Readonly<{ type: 'disarm'; timers: readonly TimerName[] }>
  | Readonly<{ type: 'established'; negotiated: Negotiated }>
  /** The session was Established. */
  | Readonly<{ type: 'down'; why: string }>
  /** The session was not Established. */
  | Readonly<{ type: 'failed'; why: string }>
  | Readonly<{ type: 'deliver'; message: Update | RouteRefresh }>

export type Step = [Session, Action[]]

/** A session that has not been started. */
export function initialSession(config: Config, restarting: boolean, offer = FULL_OFFER): Session {
  return {
    config,
    state: 'Idle',
    enabled: false,
    call: null,
    negotiated: null,
    rival: null,
    dialling: null,
    nextId: 1,
    restarting: restarting && config.gracefulRestart !== null,
    offer,
    nowMs: 0,
    attempts: 0,
    flaps: 0,
    stale: [],
    bfd: 'unheard',
  }
}

/** Starts from Idle or Active: dials, or waits for the peer to dial. */
export function begin(session: Session): Step {
  if (session.config.passive) return [{ ...session, state: 'Active' }, []]
  return dial(session)
}

/** Dials the peer, as a new connection. */
export function dial(session: Session): Step {
  const { nextId } = session
  const next: Session = { ...session, state: 'Connect', dialling: nextId, nextId: nextId + 1 }
  return [next, [{ type: 'connect', id: nextId }, armDial(session)]]
}

/** Arms the timer for the next dial: the configured interval, but at least as long as one dial may take. */
export function armDial({ config }: Session): Action {
  return arm('connectRetry', Math.max(config.connectMs ?? 0, DIAL_MS))
}

/** Starts a timer; a running one starts again. */
export function arm(timer: TimerName, ms: number): Action {
  return { type: 'arm', timer, ms }
}

/** Stops timers; those that do not run are ignored. */
export function disarm(...timers: readonly TimerName[]): Action {
  return { type: 'disarm', timers }
}

/** Sends a message on a connection. */
export function send({ id }: Call, message: Message): Action {
  return { type: 'send', id, message }
}

/** Sends our OPEN for the session's current state. */
export function sendOpen(session: Session, call: Call): Action {
  return send(call, ownOpen(session.config, session))
}

/** Ends a connection, or a dial under way. */
export function close(id: number, abort = false): Action {
  return { type: 'close', id, abort }
}

/** A NOTIFICATION without text (RFC 4271 §4.5). */
export function notification(code: number, subcode: number, data: Uint8Array = new Uint8Array(0)): Notification {
  return { type: 'notification', code, subcode, data, reason: '' }
}
