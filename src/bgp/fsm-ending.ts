// SPDX-License-Identifier: Apache-2.0
/** Ends sessions, and single connections of sessions that are being opened. */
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

/** The timers that stop with the connections; `stale` runs on. */
const OWN_TIMERS = TIMERS.filter((timer) => timer !== 'stale')

export type Ending = Readonly<{
  why: string
  /** The last message; null: none. */
  say: Notification | null
  /** Data that waits to be sent is dropped. */
  abort?: boolean
  /** The peer may be restarting: its routes stay in use for a while. */
  keepsRoutes?: boolean
  /** The session is not expected to come back. */
  isFinal?: boolean
}>

/** Ends all connections and puts the session in Idle. The pause there grows with each failure in a row. */
export function fall(session: Session, ending: Ending): Step {
  const wasUp = session.state === 'Established'
  const attempts = wasUp ? 0 : session.attempts + 1
  const flaps = wasUp ? session.flaps + 1 : session.flaps
  const [ended, actions] = end(session, ending)
  const pauseMs = Math.min(idleHoldMs(attempts + flaps), mostPauseMs(session.offer, attempts))
  return [{ ...ended, attempts, flaps }, [...actions, arm('idleHold', pauseMs)]]
}

/** Ends the session until it is started again. */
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
 * Handles a path that BFD has lost (RFC 9384). Without a connection nothing ends. During a restart of the peer (RFC
 * 5882 §4.3), BFD may be silent because of the restart, which then goes on. The restart is given up if BFD runs
 * independently of BGP, or if it was Up again since.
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

/** This node has lost the address of the connection. The next dial takes the address that the node has then. */
export function onAddressLost(session: Session, address: string): Step {
  return fall(session, { why: `this node no longer has the address ${address}`, say: ceaseByAddress(session) })
}

function lose(session: Session, why: string): Step {
  return session.call === null ? [session, []] : fall(session, { why, say: ceaseByBfd(session) })
}

/**
 * RFC 5882 §4.3.2: silence of BFD does not break off a restart. Once BGP is Established again, BFD gets some more time
 * to come back. A session that came up without BFD goes on without it, as always.
 */
function onSilence(session: Session, why: string): Step {
  if (session.state !== 'Established' || session.bfd !== 'unheard') return [session, []]
  return [{ ...session, bfd: { silent: why } }, [arm('stale', BFD_RETURN_MS)]]
}

/** The peer has sent all its routes again, or the time for that is over. If BFD is still silent, the session ends. */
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
  // BFD has reported nothing about the next restart yet.
  const bfd = wasUp ? 'unheard' : session.bfd
  return [{ ...session, ...none, state: 'Idle', stale, bfd }, actions]
}

/** RFC 4724 §4.2. */
function staleFamilies({ negotiated }: Session): Session['stale'] {
  const restart = negotiated?.peerRestart
  return restart && restart.restartSeconds > 0 ? restart.families.map(({ family }) => family) : []
}

/** The connection has ended without a NOTIFICATION. */
export function onClosed(session: Session, id: number, why: string): Step {
  const { call, rival, state } = session
  if (id === rival?.id) return [{ ...session, rival: null }, [disarm('rivalHold')]]
  if (id !== call?.id) return [session, []]
  // Of two connections the peer closes one, whatever it thinks of our OPEN (§6.8).
  if (state === 'OpenSent' && rival === null) return leaderLost(refused(session, null), why)
  if (state !== 'Established') return leaderLost(session, why)
  return rival === null ? fall(session, { why, say: null, keepsRoutes: true }) : replaced(session, rival, why)
}

/** RFC 4724 §4.2: the peer has restarted and connected again. Nothing is sent on the old connection. */
export function replaced(session: Session, by: Call, why: string): Step {
  const [fallen, actions] = fall({ ...session, rival: null }, { why, say: null, keepsRoutes: true })
  const next: Session = { ...fallen, state: 'OpenSent', call: by }
  return [next, [...actions, disarm('idleHold'), arm('hold', OPEN_HOLD_MS)]]
}

/**
 * The leading connection has ended; another one may go on. `isElsewhere`: the peer has a session with another program on
 * this node, such as the speaker before us. That may end at any moment.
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
  // §8.2.2, event 18: only OpenSent goes on without a pause in Idle.
  if (state !== 'OpenSent' && !isElsewhere) return fall(session, { why, say: null })
  const [waiting, actions] = toActive({ ...bare, attempts: session.attempts + 1 })
  return [waiting, [...over, failed, ...actions]]
}

/** Waits for the next dial, or for the peer to dial. */
export function toActive(session: Session): Step {
  const { attempts, offer } = session
  const { passive, connectMs } = session.config
  if (passive) return begin(session)
  const waitMs = connectMs ?? Math.min(connectRetryMs(attempts, null), mostPauseMs(offer, attempts))
  return [{ ...session, state: 'Active', dialling: null }, [arm('connectRetry', waitMs)]]
}

/** Ends the second connection, which is being opened; the first one goes on. */
export function dropRival(session: Session, say: Notification | null): Step {
  const { rival } = session
  if (rival === null) return [session, []]
  const word = say === null ? [] : [send(rival, say)]
  return [{ ...session, rival: null }, [...word, close(rival.id), disarm('rivalHold')]]
}

/** §6.5: the peer was silent for too long. */
export function onHoldExpired(session: Session): Step {
  const say = notification(HOLD_EXPIRED, 0)
  if (session.state === 'OpenSent') return fall(session, { why: `no OPEN within ${OPEN_HOLD_MS / 1000} s`, say })
  const { holdMs = 0, notificationRestart = false } = session.negotiated ?? {}
  if (holdMs === 0) return fall(session, { why: `no KEEPALIVE within ${OPEN_HOLD_MS / 1000} s`, say })
  const why = `hold time expired: nothing was heard from the peer for ${holdMs / 1000} s`
  return fall(session, { why, say, keepsRoutes: notificationRestart })
}

/** RFC 6608: the state does not allow this message. */
export function onUnexpected(session: Session, type: Parameters<typeof unexpected>[1]): Step {
  const why = `the peer sent ${MESSAGE_NAMES[type]} in state ${session.state}`
  return fall(session, { why, say: unexpected(session.state, type) })
}

/** §6.4: a NOTIFICATION on the leading connection. It is never answered with another one. */
export function onNotification(session: Session, message: Notification): Step {
  const { code, subcode } = message
  const isAboutAs = code === ERROR_CODES.open && subcode === OPEN_SUBCODES.peerAs
  const ours = isAboutAs
    ? `; this node is AS ${session.config.localAsn}: correct spec.myASN, or the AS that the router expects`
    : ''
  const why = `the peer says: ${notificationWords(message)}${ours}`
  const isOpening = session.state !== 'Established'
  if (isOpening && code === CEASE.code && subcode === CEASE.collision) return leaderLost(session, why, true)
  // The peer waits in Idle. If both sides waited there in turn and rejected each other, they would never connect.
  if (session.state === 'OpenSent' && code === CEASE.code && subcode === CEASE.rejected) return leaderLost(session, why)
  if (isOpening && mayConcernCapabilities(message)) return fall(refused(session, message), { why, say: null })
  const keepsRoutes = session.negotiated?.notificationRestart === true && !isHardReset(message)
  return fall(session, { why, say: null, keepsRoutes })
}

/** Notes that the peer has refused our OPEN with this answer, or without any. */
function refused(session: Session, answer: Notification | null): Session {
  const { config, offer, attempts, nowMs } = session
  const attempt = { ours: ownFeatures(config), answer, attempts: attempts + 1, nowMs }
  return { ...session, offer: afterRefusal(offer, attempt) }
}
