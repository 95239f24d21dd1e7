// SPDX-License-Identifier: Apache-2.0
/** Defines the state, events and actions of the BGP state machine, and constructors for the actions. */

import { type CapabilityFallback, INITIAL_CAPABILITY_FALLBACK } from './capability-fallback.ts'
import { type BgpSessionConfig, buildLocalOpen, type NegotiatedSession } from './capability-negotiation.ts'
import type {
  AddressFamily,
  BgpMessage,
  MalformedMessage,
  NotificationMessage,
  RouteRefreshMessage,
  UpdateMessage,
} from './codec/message-types.ts'
import { type BgpTimerName, computeOpenTimeoutMs, DIAL_RETRY_MS } from './timers.ts'

/** State of a BGP session (RFC 4271 §8.2.2). */
export type BgpState = 'Idle' | 'Connect' | 'Active' | 'OpenSent' | 'OpenConfirm' | 'Established'

/** Identifies a TCP connection with the BGP peer and the side that initiated it. A session never reuses an ID. */
export type BgpConnectionRef = Readonly<{ id: number; initiator: 'local' | 'peer' }>

/** Complete state of the BGP state machine for one peer. */
export type BgpFsmState = Readonly<{
  config: BgpSessionConfig
  state: BgpState
  /** If false, the session stays in Idle until it is started. */
  enabled: boolean
  /** Primary connection, which `state` describes. Null before OpenSent. */
  primary: BgpConnectionRef | null
  /** Negotiated session parameters. Null before OpenConfirm. */
  negotiated: NegotiatedSession | null
  /** Colliding connection on which the peer has not answered our OPEN yet (RFC 4271 §6.8), or null. */
  colliding: BgpConnectionRef | null
  /**
   * ID of the pending outbound connection attempt, or null. Set in Connect, and while an inbound connection is being
   * opened.
   */
  dialling: number | null
  /** ID to assign to the next connection. */
  nextId: number
  /** True if this speaker has restarted and the session has not been Established since (RFC 4724). */
  restarting: boolean
  /** Determines which capabilities our OPEN omits. It does not change while a connection waits for the peer's OPEN. */
  fallback: CapabilityFallback
  /** Monotonic time of the current event in milliseconds. The caller of `stepBgpSession` sets it. */
  nowMs: number
  /** Number of consecutive failed connection attempts. */
  attempts: number
  /** Number of connections that got no OPEN in time since the session was last Established. */
  openTimeouts: number
  /** Number of times the session was Established and went down before it was considered stable. */
  flaps: number
  /** Address families whose routes a restarting peer has not re-advertised yet. */
  stale: readonly AddressFamily[]
  /**
   * BFD status since the peer's graceful restart began:
   * - `noReport`: BFD has reported nothing.
   * - `recovered`: BFD is Up again, so a later loss indicates a path failure.
   * - `silent`: BFD went down on the re-established session, possibly because of the restart. The value is the reason.
   */
  bfd: 'noReport' | 'recovered' | Readonly<{ silent: string }>
}>

/**
 * Reason for deliberately stopping a BGP session. With `restart` this speaker is restarting and the peer should keep
 * its routes, so no NOTIFICATION is sent (RFC 4724 §4).
 */
export type BgpStopReason = Readonly<{
  kind: 'drain' | 'removed' | 'reconfigured' | 'restart'
  /** Shutdown communication for the peer's operators (RFC 9003). Sent only if the kind of stop can carry one. */
  text: string
}>

/** BGP session settings that can change without resetting the session. */
export type BgpRuntimeSettings = Pick<BgpSessionConfig, 'keepaliveMs' | 'connectMs'> &
  Partial<Pick<BgpSessionConfig, 'passive'>>

/** Input to the BGP state machine. */
export type BgpFsmEvent =
  | Readonly<{ type: 'start' }>
  | Readonly<{ type: 'stop'; reason: BgpStopReason }>
  /**
   * BFD reports that forwarding to the peer has failed. If `independent` is true (C bit, RFC 5882 §4.3), a restart of
   * the peer's BGP speaker cannot be the cause.
   */
  | Readonly<{ type: 'peerDown'; reason: string; independent: boolean }>
  /** BFD reports that forwarding to the peer works again. A session in backoff retries immediately. */
  | Readonly<{ type: 'peerUp' }>
  /** This node has lost the local address of the primary connection, or the device to which it is bound. */
  | Readonly<{ type: 'addressLost'; reason: string }>
  /** This node may have regained an address. A session in backoff retries immediately. */
  | Readonly<{ type: 'retry' }>
  /** Another speaker has confirmed that the peer accepts only an OPEN without capabilities. */
  | Readonly<{ type: 'fallbackConfirmed' }>
  /** The runtime settings have changed. All other settings affect the OPEN and require a new session. */
  | Readonly<{ type: 'configure'; intervals: BgpRuntimeSettings }>
  | Readonly<{ type: 'connected'; id: number }>
  | Readonly<{ type: 'connectFailed'; id: number; reason: string }>
  /** The peer has opened an inbound connection. The state machine responds with `adopt` or `refuse`. */
  | Readonly<{ type: 'accepted' }>
  | Readonly<{ type: 'closed'; id: number; reason: string }>
  | Readonly<{ type: 'message'; id: number; message: BgpMessage }>
  | Readonly<{ type: 'malformed'; id: number; malformed: MalformedMessage['malformed'] }>
  | Readonly<{ type: 'expired'; timer: BgpTimerName }>
  /** The peer's TCP stack has accepted data since the last check, or no data is queued. */
  | Readonly<{ type: 'sent' }>

/** Side effect that the BGP state machine asks its runner to perform. */
export type BgpFsmAction =
  | Readonly<{ type: 'connect'; id: number }>
  | Readonly<{ type: 'adopt'; id: number }>
  | Readonly<{ type: 'refuse'; message: BgpMessage }>
  | Readonly<{ type: 'send'; id: number; message: BgpMessage }>
  /** Closes a connection or cancels a pending dial. With `abort`, unsent data is discarded. */
  | Readonly<{ type: 'close'; id: number; abort: boolean }>
  | Readonly<{ type: 'arm'; timer: BgpTimerName; ms: number }>
  | Readonly<{ type: 'disarm'; timers: readonly BgpTimerName[] }>
  | Readonly<{ type: 'established'; negotiated: NegotiatedSession }>
  /** An Established session has ended. */
  | Readonly<{ type: 'down'; reason: string }>
  /** A connection attempt has failed before reaching Established. */
  | Readonly<{ type: 'failed'; reason: string }>
  | Readonly<{ type: 'deliver'; message: UpdateMessage | RouteRefreshMessage }>

/** Result of one BGP state transition: the next state and the actions to execute in order. */
export type BgpFsmStep = [BgpFsmState, BgpFsmAction[]]

/** Returns the state of a BGP session that has not been started yet. */
export function createInitialBgpSession(
  config: BgpSessionConfig,
  restarting: boolean,
  fallback = INITIAL_CAPABILITY_FALLBACK,
): BgpFsmState {
  return {
    config,
    state: 'Idle',
    enabled: false,
    primary: null,
    negotiated: null,
    colliding: null,
    dialling: null,
    nextId: 1,
    restarting: restarting && config.gracefulRestart !== null,
    fallback,
    nowMs: 0,
    attempts: 0,
    openTimeouts: 0,
    flaps: 0,
    stale: [],
    bfd: 'noReport',
  }
}

/** Starts BGP connection setup from Idle or Active: dials the peer, or waits in Active if the session is passive. */
export function startConnecting(session: BgpFsmState): BgpFsmStep {
  if (session.config.passive) return [{ ...session, state: 'Active' }, []]
  return dialPeer(session)
}

/** Starts a new outbound connection to the BGP peer and enters Connect. */
export function dialPeer(session: BgpFsmState): BgpFsmStep {
  const { nextId } = session
  const next: BgpFsmState = { ...session, state: 'Connect', dialling: nextId, nextId: nextId + 1 }
  return [next, [{ type: 'connect', id: nextId }, buildConnectRetryTimerAction(session)]]
}

/**
 * Returns the action that starts the BGP connect retry timer. The timer runs for the configured interval, but at least
 * as long as one connection attempt may take.
 */
export function buildConnectRetryTimerAction({ config }: BgpFsmState): BgpFsmAction {
  return buildStartTimerAction('connectRetry', Math.max(config.connectMs ?? 0, DIAL_RETRY_MS))
}

/** Returns the action that starts the wait for the peer's OPEN on the primary or the colliding connection. */
export function buildOpenTimerAction(timer: 'hold' | 'collisionHold', { openTimeouts }: BgpFsmState): BgpFsmAction {
  return buildStartTimerAction(timer, computeOpenTimeoutMs(openTimeouts))
}

/** Returns the action that starts a BGP session timer, or restarts it if it is running. */
export function buildStartTimerAction(timer: BgpTimerName, ms: number): BgpFsmAction {
  return { type: 'arm', timer, ms }
}

/** Returns the action that stops BGP session timers. Timers that are not running are ignored. */
export function buildStopTimersAction(...timers: readonly BgpTimerName[]): BgpFsmAction {
  return { type: 'disarm', timers }
}

/** Returns the action that sends a BGP message on a connection. */
export function buildSendMessageAction({ id }: BgpConnectionRef, message: BgpMessage): BgpFsmAction {
  return { type: 'send', id, message }
}

/** Returns the state machine action that sends our BGP OPEN, built for the session's current state. */
export function buildSendOpenAction(session: BgpFsmState, connection: BgpConnectionRef): BgpFsmAction {
  return buildSendMessageAction(connection, buildLocalOpen(session.config, session))
}

/** Returns the action that closes a BGP connection or cancels a pending dial. */
export function buildCloseConnectionAction(id: number, abort = false): BgpFsmAction {
  return { type: 'close', id, abort }
}

/** Builds a NOTIFICATION message without a shutdown communication (RFC 4271 §4.5). */
export function buildNotification(
  code: number,
  subcode: number,
  data: Uint8Array = new Uint8Array(0),
): NotificationMessage {
  return { type: 'notification', code, subcode, data, reason: '' }
}
