// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the BGP finite state machine (RFC 4271 §8) as a pure function, with RFC 4724 and 8538 (graceful restart),
 * 5492 (capabilities), 6286 (router IDs), 6608 (unexpected messages), 9384 (BFD) and 9687 (send hold timer).
 *
 * `stepBgpSession` applies an event and returns the next state and the actions to execute. It has no socket, timer or
 * clock: session.ts executes the actions, negotiate.ts validates OPENs, and capability-fallback.ts decides which
 * capabilities our OPEN omits. Until both sides have sent their OPENs there may be one connection in each direction:
 * `primary`, which `state` describes, and `colliding`.
 *
 * Deviations from the RFC: DelayOpen (§8.1.1, optional) is not implemented. A dial that fails, or that a peer in Idle
 * rejects (NOTIFICATION 6/5), leads to Active instead of Idle, so that the peer can connect to us. The timeout for the
 * peer's OPEN is one minute instead of four, and also applies to its first KEEPALIVE if the hold time is 0.
 */
import type { Message, Update } from './codec/message.ts'
import {
  dropRival,
  fall,
  onAddressLost,
  onClosed,
  onHoldExpired,
  onNotification,
  onPeerDown,
  onStop,
  onUnexpected,
  restartOver,
} from './fsm-ending.ts'
import { HOLD_EXPIRED } from './fsm-notification.ts'
import { onAccepted, onConnected, onConnectFailed, onOpeningMessage, onRivalMessage } from './fsm-opening.ts'
import {
  type Action,
  arm,
  armDial,
  begin,
  type Call,
  close,
  dial,
  disarm,
  type Event,
  type Intervals,
  notification,
  type Session,
  type Step,
  send,
} from './fsm-state.ts'
import { afterVouching } from './offer.ts'
import { connectRetryMs, keepaliveMs, STALE_ROUTES_MS, sendHoldMs, type TimerName } from './timing.ts'

export type { Action, Call, Event, Intervals, Session, State, Step, StopReason } from './fsm-state.ts'
export { initialSession } from './fsm-state.ts'

/** Applies an event to the BGP state machine. Returns the next state and the actions to execute in order. */
export function step(session: Session, event: Event): Step {
  switch (event.type) {
    case 'start':
      return session.enabled ? [session, []] : begin({ ...session, enabled: true })
    case 'stop':
      return session.enabled ? onStop(session, event.reason) : [session, []]
    case 'peerDown':
      return onPeerDown(session, event)
    case 'peerUp':
      return onPeerUp(session)
    case 'addressLost':
      return onAddressLost(session, event.address)
    case 'retry':
      return hurry(session)
    case 'vouched':
      return [{ ...session, offer: afterVouching(session.offer) }, []]
    case 'configure':
      return onConfigure(session, event.intervals)
    case 'connected':
      return onConnected(session, event.id)
    case 'connectFailed':
      return onConnectFailed(session, event.id, event.why)
    case 'accepted':
      return onAccepted(session)
    case 'closed':
      return onClosed(session, event.id, event.why)
    case 'message':
      return onMessage(session, event.id, event.message)
    case 'malformed':
      return onMalformed(session, event.id, event.malformed)
    case 'expired':
      return onExpired(session, event.timer)
    case 'sent':
      return session.state === 'Established' ? [session, [armSendHold(session)]] : [session, []]
  }
}

function onMessage(session: Session, id: number, message: Message): Step {
  const { call, rival, state } = session
  if (id === rival?.id) return onRivalMessage(session, rival, message)
  if (id !== call?.id) return [session, []]
  if (state !== 'Established') return onOpeningMessage(session, call, message)
  switch (message.type) {
    case 'notification':
      return onNotification(session, message)
    case 'open': // RFC 4271 §6.8 allows a second connection, but not a second OPEN on the same one.
      return onUnexpected(session, 'open')
    case 'keepalive':
      return [session, armHold(session)]
    case 'routeRefresh':
      return [session, [...armHold(session), ...(isAnswered(session, message) ? [deliver(message)] : [])]]
    case 'update':
      return onUpdate(session, message)
  }
}

function onUpdate(session: Session, update: Update): Step {
  const actions = [...armHold(session), deliver(update)]
  if (update.endOfRib === null || !session.stale.includes(update.endOfRib)) return [session, actions]
  const stale = session.stale.filter((family) => family !== update.endOfRib)
  if (stale.length > 0) return [{ ...session, stale }, actions]
  const [next, more] = restartOver(session)
  return [next, [...actions, disarm('stale'), ...more]]
}

/**
 * Returns whether a ROUTE-REFRESH should be handled. It is ignored if the capability or family was not negotiated (RFC
 * 2918 §4), or if it has an RFC 7313 subtype.
 */
function isAnswered({ negotiated }: Session, { family, subtype }: Extract<Message, { type: 'routeRefresh' }>): boolean {
  if (negotiated?.routeRefresh !== true || family === null || subtype !== 0) return false
  return negotiated.dialect.families.has(family)
}

function deliver(message: Extract<Action, { type: 'deliver' }>['message']): Action {
  return { type: 'deliver', message }
}

/**
 * Returns the action that restarts the hold timer, if there is one. Any received message shows that the peer is alive.
 */
function armHold({ negotiated }: Session): Action[] {
  return negotiated === null || negotiated.holdMs === 0 ? [] : [arm('hold', negotiated.holdMs)]
}

function armSendHold({ negotiated }: Session): Action {
  return arm('sendHold', sendHoldMs(negotiated?.holdMs ?? 0))
}

function onMalformed(
  session: Session,
  id: number,
  malformed: Extract<Event, { type: 'malformed' }>['malformed'],
): Step {
  const { code, subcode, data, why } = malformed
  const say = notification(code, subcode, data)
  if (id === session.rival?.id) return dropRival(session, say)
  if (id !== session.call?.id) return [session, []]
  const keepsRoutes = session.negotiated?.notificationRestart === true
  return fall(session, { why: `the peer sent what cannot be read: ${why}`, say, keepsRoutes })
}

function onExpired(session: Session, timer: TimerName): Step {
  const { state, call } = session
  switch (timer) {
    case 'idleHold':
      return state === 'Idle' && session.enabled ? begin(session) : [session, []]
    case 'connectRetry':
      return onConnectRetry(session)
    case 'hold':
      return call === null ? [session, []] : onHoldExpired(session)
    case 'rivalHold':
      return dropRival(session, notification(HOLD_EXPIRED, 0))
    case 'keepalive':
      return call === null ? [session, []] : [session, sendKeepalive(session, call)]
    case 'sendHold':
      return state === 'Established' ? onSendHoldExpired(session) : [session, []]
    case 'settled':
      return [{ ...session, flaps: 0 }, []]
    case 'stale':
      return restartOver(session)
  }
}

/** Handles expiry of the connect retry timer: abandons any pending dial and dials again (RFC 4271 §8.2.2, event 9). */
function onConnectRetry(session: Session): Step {
  if (session.state === 'Active') return begin(session)
  if (session.state !== 'Connect' || session.dialling === null) return [session, []]
  const [next, actions] = dial({ ...session, attempts: session.attempts + 1 })
  return [next, [close(session.dialling), ...actions]]
}

function sendKeepalive({ negotiated }: Session, call: Call): Action[] {
  if (negotiated === null || negotiated.keepaliveMs === 0) return []
  return [send(call, { type: 'keepalive' }), arm('keepalive', negotiated.keepaliveMs)]
}

/**
 * Aborts the session when the send hold timer expires (RFC 9687 §4.2). No NOTIFICATION is sent, because it would queue
 * behind data that the peer is not reading.
 */
function onSendHoldExpired(session: Session): Step {
  const seconds = sendHoldMs(session.negotiated?.holdMs ?? 0) / 1000
  return fall(session, { why: `the peer has read nothing for ${seconds} s`, say: null, abort: true })
}

/**
 * Handles BFD reporting that the peer is reachable again. This never closes a connection.
 *
 * A session that is backing off before it dials or accepts connections resumes immediately. A pending dial is left
 * alone, because the kernel retransmits its SYN every few seconds.
 */
function onPeerUp(before: Session): Step {
  if (before.stale.length === 0) return hurry(before)
  const [session, actions] = hurry({ ...before, bfd: 'back' })
  const isForgiven = typeof before.bfd === 'object'
  return [session, [...(isForgiven ? [arm('stale', STALE_ROUTES_MS)] : []), ...actions]]
}

function hurry(session: Session): Step {
  const { state, enabled, config } = session
  if (state === 'Active' && !config.passive) return begin(session)
  if (state !== 'Idle' || !enabled) return [session, []]
  const [next, actions] = begin(session)
  return [next, [disarm('idleHold'), ...actions]]
}

/** Applies new runtime settings to the BGP session. A running timer restarts only if its interval has changed. */
function onConfigure(session: Session, intervals: Intervals): Step {
  const config = { ...session.config, ...intervals }
  const next: Session = { ...session, config }
  if (session.negotiated !== null) return withKeepalive(next)
  if (config.passive !== session.config.passive) return onPassive(next)
  if (config.connectMs === session.config.connectMs) return [next, []]
  if (session.state === 'Connect') return [next, [armDial(next)]]
  if (session.state !== 'Active' || config.passive) return [next, []]
  return [next, [arm('connectRetry', connectRetryMs(session.attempts, config.connectMs))]]
}

/**
 * Handles a change of passive mode. A session that becomes active dials immediately, and one that becomes passive
 * cancels its pending dial.
 */
function onPassive(session: Session): Step {
  const { state, config, dialling } = session
  if (state === 'Active') return config.passive ? [session, [disarm('connectRetry')]] : begin(session)
  if (state !== 'Connect' || dialling === null) return [session, []]
  return [{ ...session, state: 'Active', dialling: null }, [close(dialling), disarm('connectRetry')]]
}

function withKeepalive(session: Session): Step {
  const { negotiated, config } = session
  if (negotiated === null) return [session, []]
  const ms = keepaliveMs(negotiated.holdMs, config.keepaliveMs)
  if (ms === negotiated.keepaliveMs) return [session, []]
  return [{ ...session, negotiated: { ...negotiated, keepaliveMs: ms } }, [arm('keepalive', ms)]]
}
