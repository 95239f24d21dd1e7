// SPDX-License-Identifier: Apache-2.0
/**
 * Implements connection setup in the BGP state machine, from the TCP handshake until both OPENs are accepted, including
 * collision detection (RFC 4271 §6.2, §6.8).
 */
import { ERROR_CODES } from './codec/header.ts'
import type { Message, Notification, Open } from './codec/message.ts'
import { CEASE } from './codec/notification.ts'
import { dropRival, fall, leaderLost, onNotification, onUnexpected, replaced, toActive } from './fsm-ending.ts'
import { unexpected } from './fsm-notification.ts'
import {
  type Action,
  arm,
  type Call,
  close,
  disarm,
  notification,
  type Session,
  type Step,
  send,
  sendOpen,
} from './fsm-state.ts'
import { lacksOf, leftOutOf, type Negotiated, negotiate, ownOpen } from './negotiate.ts'
import { afterShowing, afterSuccess, featuresOf, offerAt } from './offer.ts'
import { OPEN_HOLD_MS, SETTLED_MS, STALE_ROUTES_MS, sendHoldMs } from './timing.ts'

const KEEPALIVE: Message = { type: 'keepalive' }

/** Handles a successful outbound TCP connection to the BGP peer. */
export function onConnected(session: Session, id: number): Step {
  // This connection attempt was abandoned earlier.
  if (session.dialling !== id) return [session, [close(id)]]
  const next: Session = { ...session, dialling: null }
  if (session.rival !== null) return [next, [close(id)]]
  const call: Call = { id, by: 'us' }
  return session.state === 'Connect' ? opened(next, call, [disarm('connectRetry')]) : rivalOpened(next, call, [])
}

/** Handles a failed outbound TCP connection attempt to the BGP peer. */
export function onConnectFailed(session: Session, id: number, why: string): Step {
  if (session.dialling !== id) return [session, []]
  // The inbound connection from the peer continues.
  if (session.state !== 'Connect') return [{ ...session, dialling: null }, []]
  const [waiting, actions] = toActive({ ...session, dialling: null, attempts: session.attempts + 1 })
  return [waiting, [{ type: 'failed', why }, ...actions]]
}

/** Handles an inbound TCP connection from the BGP peer by adopting or rejecting it. */
export function onAccepted(session: Session): Step {
  const { state, rival, nextId } = session
  if (state === 'Idle') return [session, [refuse(CEASE.rejected)]] // RFC 4271 §8.2.2: Idle refuses all connections.
  if (rival !== null) return [session, [refuse(CEASE.collision)]]
  const call: Call = { id: nextId, by: 'peer' }
  const next: Session = { ...session, nextId: nextId + 1 }
  const adopt: Action = { type: 'adopt', id: nextId }
  // A pending outbound attempt continues. If it were abandoned here, the peer might abandon its connection at the same
  // time.
  if (session.call === null) return opened(next, call, [adopt, disarm('connectRetry')])
  // RFC 4271 §6.8: the collision is resolved when the peer's OPEN arrives.
  return rivalOpened(next, call, [adopt])
}

/** Sends our OPEN on the primary connection and enters OpenSent. */
function opened(before: Session, call: Call, actions: readonly Action[]): Step {
  const session = { ...before, offer: offerAt(before.offer, before.nowMs) }
  return [{ ...session, state: 'OpenSent', call }, [...actions, sendOpen(session, call), arm('hold', OPEN_HOLD_MS)]]
}

function rivalOpened(session: Session, call: Call, actions: readonly Action[]): Step {
  return [{ ...session, rival: call }, [...actions, sendOpen(session, call), arm('rivalHold', OPEN_HOLD_MS)]]
}

function refuse(subcode: number): Action {
  return { type: 'refuse', message: notification(CEASE.code, subcode) }
}

/** Handles a BGP message received on the primary connection before the session is Established. */
export function onOpeningMessage(session: Session, call: Call, message: Message): Step {
  if (message.type === 'notification') return onNotification(session, message)
  if (session.state === 'OpenSent' && message.type === 'open') return onOpen(session, call, message)
  if (session.state === 'OpenConfirm' && message.type === 'keepalive') return establish(session, call)
  return onUnexpected(session, message.type)
}

function onOpen(session: Session, call: Call, open: Open): Step {
  const outcome = negotiate(session.config, ownOpen(session.config, session), open)
  if (!outcome.ok) {
    return fall(session, { why: outcome.why, say: notification(ERROR_CODES.open, outcome.subcode, outcome.data) })
  }
  const { negotiated } = outcome
  const again = offerAgain(session, negotiated)
  if (again) return again
  if (session.rival === null) return confirm(session, call, negotiated)
  if (isWinner(session, { call, other: session.rival }, negotiated)) {
    const [alone, actions] = dropRival(session, collision())
    const [confirmed, more] = confirm(alone, call, negotiated)
    return [confirmed, [...actions, ...more]]
  }
  const [next, actions] = leaderLost(session, 'collision')
  return [next, [send(call, collision()), ...actions]]
}

/**
 * Aborts the attempt if the session would lack a capability that our OPEN omitted but the peer's OPEN contains. That
 * capability cannot have caused the earlier rejection, so the next OPEN includes it. Returns null if the attempt can
 * continue.
 */
function offerAgain(session: Session, negotiated: Negotiated): Step | null {
  const { config } = session
  const [leftOut, theirs] = [leftOutOf(config, negotiated.sent), featuresOf(negotiated.received.capabilities)]
  const missed = lacksOf(config, negotiated).filter((one) => leftOut.includes(one) && theirs.includes(one))
  const offer = afterShowing(session.offer, missed)
  if (offer === null) return null
  const why = `the peer supports ${missed.join(', ')}, which our OPEN had left out; the next OPEN offers more`
  return fall({ ...session, offer, attempts: 1 }, { why, say: notification(CEASE.code, CEASE.otherChange) })
}

function confirm(session: Session, call: Call, negotiated: Negotiated): Step {
  const { holdMs, keepaliveMs } = negotiated
  // RFC 4271 §4.2 runs no hold timer with hold time 0, but the confirming KEEPALIVE still needs a timeout.
  const timers =
    holdMs === 0
      ? [disarm('keepalive'), arm('hold', OPEN_HOLD_MS)]
      : [arm('hold', holdMs), arm('keepalive', keepaliveMs)]
  return [{ ...session, state: 'OpenConfirm', call, negotiated }, [send(call, KEEPALIVE), ...timers]]
}

/**
 * Handles a BGP message received on the colliding connection. An error there does not affect the primary connection.
 */
export function onRivalMessage(session: Session, rival: Call, message: Message): Step {
  if (message.type === 'notification') return dropRival(session, null)
  if (message.type !== 'open') return dropRival(session, unexpected('OpenSent', message.type))
  const outcome = negotiate(session.config, ownOpen(session.config, session), message)
  if (!outcome.ok) return dropRival(session, notification(ERROR_CODES.open, outcome.subcode, outcome.data))
  const { negotiated } = outcome
  if (session.state === 'Established') return onSecondSession(session, rival, negotiated)
  const again = offerAgain(session, negotiated)
  if (again) return again
  const { call } = session
  if (call === null || !isWinner(session, { call: rival, other: call }, negotiated)) {
    return dropRival(session, collision())
  }
  const [next, actions] = leaderLost(session, 'collision')
  const [confirmed, more] = confirm(next, rival, negotiated)
  return [confirmed, [send(call, collision()), ...actions, ...more]]
}

/**
 * Handles an OPEN on a second connection while Established. The existing session is kept (RFC 4271 §6.8) unless the
 * OPEN signals a restart (RFC 4724 §4.2).
 */
function onSecondSession(session: Session, rival: Call, negotiated: Negotiated): Step {
  if (negotiated.peerRestart?.restarting !== true) return dropRival(session, collision())
  const [next, actions] = replaced(session, rival, 'the peer has restarted')
  const [confirmed, more] = confirm(next, rival, negotiated)
  return [confirmed, [...actions, ...more]]
}

/**
 * Returns whether `connection` wins a BGP connection collision. The connection initiated by the speaker with the higher
 * router ID wins (RFC 4271 §6.8), with the higher AS number as the tiebreaker (RFC 6286 §2.3). The first OPEN decides,
 * because it carries the peer's router ID. Waiting for confirmation could let one connection become Established while
 * the peer chooses the other.
 */
function isWinner(
  { config }: Session,
  { call, other }: Readonly<{ call: Call; other: Call }>,
  { peerRouterId, peerAsn }: Negotiated,
): boolean {
  // A speaker that opens a second connection has abandoned its first.
  if (call.by === other.by) return call.id > other.id
  const isHigher = config.routerId === peerRouterId ? config.localAsn > peerAsn : config.routerId > peerRouterId
  return call.by === (isHigher ? 'us' : 'peer')
}

function collision(): Notification {
  return notification(CEASE.code, CEASE.collision)
}

function establish(session: Session, call: Call): Step {
  const { negotiated, dialling } = session
  if (negotiated === null) return [session, []]
  const [alone, actions] = dropRival(session, collision())
  const stale = stillStale(session, negotiated)
  const offer = afterSuccess(session.offer, session.nowMs)
  const fresh = { dialling: null, restarting: false, attempts: 0, stale, offer } as const
  return [
    { ...alone, ...fresh, state: 'Established', call },
    [
      ...actions,
      ...(dialling === null ? [] : [close(dialling)]),
      negotiated.holdMs === 0 ? disarm('hold') : arm('hold', negotiated.holdMs),
      arm('sendHold', sendHoldMs(negotiated.holdMs)),
      arm('settled', SETTLED_MS),
      ...(stale.length > 0 ? [arm('stale', STALE_ROUTES_MS)] : []),
      ...(stale.length === 0 && session.stale.length > 0 ? [disarm('stale')] : []),
      { type: 'established', negotiated },
    ],
  ]
}

/**
 * Returns the stale families for which the peer preserved forwarding state. Only their routes stay in use (RFC 4724
 * §4.2).
 */
function stillStale({ stale }: Session, { peerRestart }: Negotiated): Session['stale'] {
  const preserved = peerRestart?.families.filter((one) => one.preserved).map(({ family }) => family) ?? []
  return stale.filter((family) => preserved.includes(family))
}
