// SPDX-License-Identifier: Apache-2.0
/**
 * Implements teardown in the BGP state machine: closing a session, or one connection of a session that is still being
 * opened.
 */
import { ERROR_CODES } from './codec/header.ts'
import type { Notification } from './codec/message.ts'
import { CEASE } from './codec/notification.ts'
import { notificationWords } from './codec/notification-words.ts'
import { OPEN_SUBCODES } from './codec/open.ts'
import {
  ceaseByAddress,
  ceaseByBfd,
  ceaseFor,
  HOLD_EXPIRED,
  isHardReset,
  MESSAGE_NAMES,
  unexpected,
} from './fsm-notification.ts'
import {
  type Action,
  arm,
  armDial,
  begin,
  type Call,
  close,
  disarm,
  notification,
  type Session,
  type Step,
  type StopReason,
  send,
} from './fsm-state.ts'
import { ownFeatures } from './negotiate.ts'
import { afterRefusal, mayConcernCapabilities, mostPauseMs } from './offer.ts'
import { BFD_RETURN_MS, connectRetryMs, idleHoldMs, OPEN_HOLD_MS, TIMERS } from './timing.ts'

/** Timers that stop when the connections close. The `stale` timer keeps running. */
const OWN_TIMERS = TIMERS.filter((timer) => timer !== 'stale')

/** Describes why and how a BGP session is closed. */
export type Ending = Readonly<{
  why: string
  /** NOTIFICATION to send before closing, or null to send none. */
  say: Notification | null
  /** If true, unsent data is discarded. */
  abort?: boolean
  /** If true, the peer may be restarting, so its routes are retained as stale for a while (RFC 4724). */
  keepsRoutes?: boolean
  /** If true, the session is not expected to be re-established. */
  isFinal?: boolean
}>

/**
 * Closes all connections and moves the BGP session to Idle. The idle hold time backs off with each consecutive failure.
 */
export function fall(session: Session, ending: Ending): Step {
  const wasUp = session.state === 'Established'
  const attempts = wasUp ? 0 : session.attempts + 1
  const flaps = wasUp ? session.flaps + 1 : session.flaps
  const [ended, actions] = end(session, ending)
  const pauseMs = Math.min(idleHoldMs(attempts + flaps), mostPauseMs(session.offer, attempts))
  return [{ ...ended, attempts, flaps }, [...actions, arm('idleHold', pauseMs)]]
}

/** Closes the BGP session and keeps it in Idle until it is started again. */
export function onStop(session: Session, reason: StopReason): Step {
  const say = session.call === null ? null : ceaseFor(session, reason)
  const why = reason.text === '' ? STOPPED[reason.kind] : `${STOPPED[reason.kind]}: ${reason.text}`
  const [ended, actions] = end(session, { why, say, isFinal: true })
  return [{ ...ended, enabled: false, attempts: 0, flaps: 0 }, actions]
}

const STOPPED: Readonly<Record<StopReason['kind'], string>> = {
  drain: 'drained by us',
  removed: 'the peer was removed from our configuration',
  reconfigured: 'our configuration of the peer has changed',
  handover: 'this speaker restarts',
}

/**
 * Handles a BFD down event by closing the BGP session, if it has a connection (RFC 9384). During a graceful restart of
 * the peer, the restart itself may have taken BFD down, so the restart continues (RFC 5882 §4.3). It is aborted if BFD
 * is control plane independent or has been Up again since the restart began.
 */
export function onPeerDown(
  session: Session,
  { why, independent }: Readonly<{ why: string; independent: boolean }>,
): Step {
  if (session.stale.length === 0) return lose(session, why)
  const isBack = session.state === 'Established' && session.bfd === 'back'
  if (!independent && !isBack) return onSilence(session, why)
  const [lost, actions] = lose({ ...session, stale: [] }, why)
  return [lost, [disarm('stale'), ...actions]]
}

/**
 * Closes the BGP session because this node lost the connection's local address. The next connection attempt uses
 * whichever address the node has by then.
 */
export function onAddressLost(session: Session, address: string): Step {
  return fall(session, { why: `this node no longer has the address ${address}`, say: ceaseByAddress(session) })
}

function lose(session: Session, why: string): Step {
  return session.call === null ? [session, []] : fall(session, { why, say: ceaseByBfd(session) })
}

/**
 * Handles BFD going down during the peer's graceful restart, which must not abort the restart (RFC 5882 §4.3.2). Once
 * BGP is Established again, BFD gets a grace period to recover. A session that came up without BFD continues without
 * it, as usual.
 */
function onSilence(session: Session, why: string): Step {
  if (session.state !== 'Established' || session.bfd !== 'unheard') return [session, []]
  return [{ ...session, bfd: { silent: why } }, [arm('stale', BFD_RETURN_MS)]]
}

/**
 * Ends the peer's graceful restart after its End-of-RIB or when the stale timer expires. Closes the session if BFD is
 * still down.
 */
export function restartOver(session: Session): Step {
  const over: Session = { ...session, stale: [], bfd: 'unheard' }
  return typeof session.bfd === 'object' ? lose(over, session.bfd.silent) : [over, []]
}

function end(session: Session, { why, say, abort = false, keepsRoutes = false, isFinal = false }: Ending): Step {
  const { call, rival, dialling } = session
  const wasUp = session.state === 'Established'
  const stale = isFinal ? [] : wasUp ? (keepsRoutes ? staleFamilies(session) : []) : session.stale
  const isNewlyStale = wasUp && stale.length > 0
  const actions: Action[] = [
    ...(call === null || say === null ? [] : [send(call, say)]),
    ...(call === null ? [] : [close(call.id, abort)]),
    ...(rival === null ? [] : [close(rival.id)]),
    ...(dialling === null ? [] : [close(dialling)]),
    disarm(...OWN_TIMERS),
    ...(isNewlyStale ? [arm('stale', 1000 * (session.negotiated?.peerRestart?.restartSeconds ?? 0))] : []),
    ...(stale.length === 0 && session.stale.length > 0 ? [disarm('stale')] : []),
    ...(wasUp ? [{ type: 'down', why } as const] : isFinal ? [] : [{ type: 'failed', why } as const]),
  ]
  const none = { call: null, negotiated: null, rival: null, dialling: null } as const
  // Reset the BFD state, because BFD has reported nothing about the next restart yet.
  const bfd = wasUp ? 'unheard' : session.bfd
  return [{ ...session, ...none, state: 'Idle', stale, bfd }, actions]
}

/**
 * Returns the address families for which the peer supports graceful restart, whose routes become stale (RFC 4724 §4.2).
 */
function staleFamilies({ negotiated }: Session): Session['stale'] {
  const restart = negotiated?.peerRestart
  return restart && restart.restartSeconds > 0 ? restart.families.map(({ family }) => family) : []
}

/** Handles a BGP connection that closed without a NOTIFICATION. */
export function onClosed(session: Session, id: number, why: string): Step {
  const { call, rival, state } = session
  if (id === rival?.id) return [{ ...session, rival: null }, [disarm('rivalHold')]]
  if (id !== call?.id) return [session, []]
  // Record an OPEN rejection only if there is no collision. In a collision the peer closes one connection regardless of
  // our OPEN (RFC 4271 §6.8).
  if (state === 'OpenSent' && rival === null) return leaderLost(refused(session, null), why)
  if (state !== 'Established') return leaderLost(session, why)
  return rival === null ? fall(session, { why, say: null, keepsRoutes: true }) : replaced(session, rival, why)
}

/**
 * Replaces the established connection with a new one from a peer that has restarted (RFC 4724 §4.2). Nothing is sent on
 * the old connection.
 */
export function replaced(session: Session, by: Call, why: string): Step {
  const [fallen, actions] = fall({ ...session, rival: null }, { why, say: null, keepsRoutes: true })
  const next: Session = { ...fallen, state: 'OpenSent', call: by }
  return [next, [...actions, disarm('idleHold'), arm('hold', OPEN_HOLD_MS)]]
}

/**
 * Handles the loss of the primary BGP connection and continues with the colliding connection or pending dial, if any.
 * `hasOtherSession` means that the peer has a session with another process on this node, such as the previous speaker,
 * which may end at any moment.
 */
export function leaderLost(session: Session, why: string, isElsewhere = false): Step {
  const { call, rival, state } = session
  const over = [...(call === null ? [] : [close(call.id)]), disarm('hold', 'keepalive', 'rivalHold')]
  const failed = { type: 'failed', why } as const
  const bare: Session = { ...session, negotiated: null, call: null, rival: null }
  if (rival !== null) {
    return [{ ...bare, state: 'OpenSent', call: rival }, [...over, arm('hold', OPEN_HOLD_MS)]]
  }
  if (session.dialling !== null) return [{ ...bare, state: 'Connect' }, [...over, failed, armDial(session)]]
  // RFC 4271 §8.2.2, event 18: only OpenSent goes to Active without passing through Idle.
  if (state !== 'OpenSent' && !isElsewhere) return fall(session, { why, say: null })
  const [waiting, actions] = toActive({ ...bare, attempts: session.attempts + 1 })
  return [waiting, [...over, failed, ...actions]]
}

/** Moves the BGP session to Active, where it waits for the connect retry timer or an inbound connection. */
export function toActive(session: Session): Step {
  const { attempts, offer } = session
  const { passive, connectMs } = session.config
  if (passive) return begin(session)
  const waitMs = connectMs ?? Math.min(connectRetryMs(attempts, null), mostPauseMs(offer, attempts))
  return [{ ...session, state: 'Active', dialling: null }, [arm('connectRetry', waitMs)]]
}

/** Closes the colliding connection, optionally after sending a NOTIFICATION. The primary connection is unaffected. */
export function dropRival(session: Session, say: Notification | null): Step {
  const { rival } = session
  if (rival === null) return [session, []]
  const word = say === null ? [] : [send(rival, say)]
  return [{ ...session, rival: null }, [...word, close(rival.id), disarm('rivalHold')]]
}

/** Handles expiry of the BGP hold timer by closing the session with a NOTIFICATION (RFC 4271 §6.5). */
export function onHoldExpired(session: Session): Step {
  const say = notification(HOLD_EXPIRED, 0)
  if (session.state === 'OpenSent') return fall(session, { why: `no OPEN within ${OPEN_HOLD_MS / 1000} s`, say })
  const { holdMs = 0, notificationRestart = false } = session.negotiated ?? {}
  if (holdMs === 0) return fall(session, { why: `no KEEPALIVE within ${OPEN_HOLD_MS / 1000} s`, say })
  const why = `hold time expired: nothing was heard from the peer for ${holdMs / 1000} s`
  return fall(session, { why, say, keepsRoutes: notificationRestart })
}

/**
 * Closes the BGP session with an FSM error because the received message is not allowed in the current state (RFC 6608).
 */
export function onUnexpected(session: Session, type: Parameters<typeof unexpected>[1]): Step {
  const why = `the peer sent ${MESSAGE_NAMES[type]} in state ${session.state}`
  return fall(session, { why, say: unexpected(session.state, type) })
}

/**
 * Handles a NOTIFICATION received on the primary connection. It is never answered with another NOTIFICATION (RFC 4271
 * §6.4).
 */
export function onNotification(session: Session, message: Notification): Step {
  const { code, subcode } = message
  const isAboutAs = code === ERROR_CODES.open && subcode === OPEN_SUBCODES.peerAs
  const ours = isAboutAs
    ? `; this node is AS ${session.config.localAsn}: correct spec.myASN, or the AS that the router expects`
    : ''
  const why = `the peer says: ${notificationWords(message)}${ours}`
  const isOpening = session.state !== 'Established'
  if (isOpening && code === CEASE.code && subcode === CEASE.collision) return leaderLost(session, why, true)
  // The peer is in Idle, so skip Idle here. If both sides alternated in Idle and rejected each other, they would never
  // connect.
  if (session.state === 'OpenSent' && code === CEASE.code && subcode === CEASE.rejected) return leaderLost(session, why)
  if (isOpening && mayConcernCapabilities(message)) return fall(refused(session, message), { why, say: null })
  const keepsRoutes = session.negotiated?.notificationRestart === true && !isHardReset(message)
  return fall(session, { why, say: null, keepsRoutes })
}

/**
 * Updates the capability fallback after the peer rejected our OPEN with `response`, or closed the connection if that is
 * null.
 */
function refused(session: Session, answer: Notification | null): Session {
  const { config, offer, attempts, nowMs } = session
  const attempt = { ours: ownFeatures(config), answer, attempts: attempts + 1, nowMs }
  return { ...session, offer: afterRefusal(offer, attempt) }
}
