// SPDX-License-Identifier: Apache-2.0
/**
 * Implements teardown in the BGP state machine: closing a session, or one connection of a session that is still being
 * opened.
 */

import { advanceFallbackOnRejection, getMaxFallbackDelayMs, mayBeCapabilityRejection } from './capability-fallback.ts'
import { listLocalCapabilityNames } from './capability-negotiation.ts'
import { NOTIFICATION_ERROR_CODES } from './codec/header.ts'
import type { NotificationMessage } from './codec/message-types.ts'
import { CEASE } from './codec/notification.ts'
import { formatNotification } from './codec/notification-names.ts'
import { OPEN_ERROR_SUBCODES } from './codec/open.ts'
import {
  BGP_MESSAGE_NAMES,
  buildAddressLostNotification,
  buildBfdDownNotification,
  buildFsmErrorNotification,
  buildStopNotification,
  HOLD_TIMER_EXPIRED_CODE,
  isHardReset,
} from './fsm-notification.ts'
import {
  type BgpConnectionRef,
  type BgpFsmAction,
  type BgpFsmState,
  type BgpFsmStep,
  type BgpStopReason,
  buildCloseConnectionAction,
  buildConnectRetryTimerAction,
  buildNotification,
  buildOpenTimerAction,
  buildSendMessageAction,
  buildStartTimerAction,
  buildStopTimersAction,
  startConnecting,
} from './fsm-state.ts'
import {
  BFD_RECOVERY_TIMEOUT_MS,
  BGP_TIMER_NAMES,
  computeConnectRetryMs,
  computeIdleHoldMs,
  computeOpenTimeoutMs,
  MAX_OPEN_TIMEOUT_MS,
} from './timers.ts'

/** Timers that stop when the connections close. The `stale` timer keeps running. */
const CONNECTION_TIMERS = BGP_TIMER_NAMES.filter((timer) => timer !== 'stale')

/** Describes why and how a BGP session is closed. */
export type CloseReason = Readonly<{
  reason: string
  /** NOTIFICATION to send before closing, or null to send none. */
  notification: NotificationMessage | null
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
export function transitionToIdle(session: BgpFsmState, closeReason: CloseReason): BgpFsmStep {
  const wasUp = session.state === 'Established'
  const attempts = wasUp ? 0 : session.attempts + 1
  const flaps = wasUp ? session.flaps + 1 : session.flaps

  const [ended, actions] = closeAllConnections(session, closeReason)
  const backoffMs = Math.min(computeIdleHoldMs(attempts + flaps), getMaxFallbackDelayMs(session.fallback, attempts))
  return [{ ...ended, attempts, flaps }, [...actions, buildStartTimerAction('idleHold', backoffMs)]]
}

/** Closes the BGP session and keeps it in Idle until it is started again. */
export function handleSessionStop(session: BgpFsmState, stop: BgpStopReason): BgpFsmStep {
  const outgoing = session.primary === null ? null : buildStopNotification(session, stop)
  const reason = stop.text === '' ? STOP_MESSAGES[stop.kind] : `${STOP_MESSAGES[stop.kind]}: ${stop.text}`

  const [ended, actions] = closeAllConnections(session, { reason, notification: outgoing, isFinal: true })
  return [{ ...ended, enabled: false, attempts: 0, flaps: 0 }, actions]
}

const STOP_MESSAGES: Readonly<Record<BgpStopReason['kind'], string>> = {
  drain: 'this node is being drained',
  removed: 'the peer was removed from the configuration',
  reconfigured: 'the peer configuration has changed',
  restart: 'this speaker is restarting',
}

/**
 * Handles a BFD down event by closing the BGP session, if it has a connection (RFC 9384). During a graceful restart of
 * the peer, the restart itself may have taken BFD down, so the restart continues (RFC 5882 §4.3). The restart is
 * aborted only if BFD is control plane independent or has been Up again since the restart began.
 */
export function handleBfdDown(
  session: BgpFsmState,
  { reason, independent }: Readonly<{ reason: string; independent: boolean }>,
): BgpFsmStep {
  const isPeerRestarting = session.stale.length > 0
  if (!isPeerRestarting) return closeOnBfdDown(session, reason)

  const hasBfdRecovered = session.state === 'Established' && session.bfd === 'recovered'
  const hasForwardingFailed = independent || hasBfdRecovered
  if (!hasForwardingFailed) return onBfdDownDuringRestart(session, reason)

  // The forwarding path has really failed, so the restart is aborted and the stale routes are dropped.
  const [lost, actions] = closeOnBfdDown({ ...session, stale: [] }, reason)
  return [lost, [buildStopTimersAction('stale'), ...actions]]
}

/**
 * Closes the BGP session because this node lost the connection's local address or device. The next connection attempt
 * uses whichever address the node has by then.
 */
export function handleLocalAddressLost(session: BgpFsmState, reason: string): BgpFsmStep {
  return transitionToIdle(session, { reason, notification: buildAddressLostNotification(session) })
}

function closeOnBfdDown(session: BgpFsmState, reason: string): BgpFsmStep {
  if (session.primary === null) return [session, []]
  return transitionToIdle(session, { reason, notification: buildBfdDownNotification(session) })
}

/**
 * Handles BFD going down during the peer's graceful restart, which must not abort the restart (RFC 5882 §4.3.2). Once
 * BGP is Established again, BFD gets a grace period to recover. As usual, a BGP session that came up while BFD was down
 * continues without BFD.
 */
function onBfdDownDuringRestart(session: BgpFsmState, reason: string): BgpFsmStep {
  if (session.state !== 'Established' || session.bfd !== 'noReport') return [session, []]
  return [{ ...session, bfd: { silent: reason } }, [buildStartTimerAction('stale', BFD_RECOVERY_TIMEOUT_MS)]]
}

/**
 * Ends the peer's graceful restart after its End-of-RIB or when the stale timer expires. Closes the session if BFD is
 * still down.
 */
export function finishPeerGracefulRestart(session: BgpFsmState): BgpFsmStep {
  const finished: BgpFsmState = { ...session, stale: [], bfd: 'noReport' }
  const { bfd } = session
  const isBfdStillDown = typeof bfd === 'object'
  return isBfdStillDown ? closeOnBfdDown(finished, bfd.silent) : [finished, []]
}

/**
 * Closes the primary connection, the colliding connection and the pending dial, whichever exist, and enters Idle.
 * Keeps the routes of a restarting peer as stale. Reports an established session as `down`, and any other as `failed`
 * unless the close is final. The caller decides whether and when the session reconnects.
 */
function closeAllConnections(session: BgpFsmState, closeReason: CloseReason): BgpFsmStep {
  const { reason, notification, abort = false, isFinal = false } = closeReason
  const { primary, colliding, dialling } = session
  const wasUp = session.state === 'Established'
  const stale = getStaleFamiliesAfterClose(session, closeReason)

  const actions: BgpFsmAction[] = []
  if (primary !== null) {
    if (notification !== null) actions.push(buildSendMessageAction(primary, notification))
    actions.push(buildCloseConnectionAction(primary.id, abort))
  }
  if (colliding !== null) actions.push(buildCloseConnectionAction(colliding.id))
  if (dialling !== null) actions.push(buildCloseConnectionAction(dialling))

  actions.push(buildStopTimersAction(...CONNECTION_TIMERS))

  // The stale timer limits how long the routes of a restarting peer are retained (RFC 4724 §4.2).
  const peerRestartBegins = wasUp && stale.length > 0
  if (peerRestartBegins) {
    const restartSeconds = session.negotiated?.peerRestart?.restartSeconds ?? 0
    actions.push(buildStartTimerAction('stale', 1000 * restartSeconds))
  }
  const peerRestartEnds = stale.length === 0 && session.stale.length > 0
  if (peerRestartEnds) actions.push(buildStopTimersAction('stale'))

  if (wasUp) actions.push({ type: 'down', reason })
  else if (!isFinal) actions.push({ type: 'failed', reason })

  const cleared = { primary: null, negotiated: null, colliding: null, dialling: null } as const
  // `bfd` holds what BFD has reported since the peer's restart began. A new restart may begin now, so it is reset.
  const bfd = wasUp ? 'noReport' : session.bfd
  return [{ ...session, ...cleared, state: 'Idle', stale, bfd }, actions]
}

/** Returns the address families whose routes are retained as stale once the connections have closed. */
function getStaleFamiliesAfterClose(session: BgpFsmState, { keepsRoutes, isFinal }: CloseReason): BgpFsmState['stale'] {
  if (isFinal) return []
  if (session.state !== 'Established') return session.stale
  return keepsRoutes ? getRestartFamilies(session) : []
}

/**
 * Returns the address families for which the peer supports graceful restart, whose routes become stale (RFC 4724 §4.2).
 */
function getRestartFamilies({ negotiated }: BgpFsmState): BgpFsmState['stale'] {
  const restart = negotiated?.peerRestart
  return restart && restart.restartSeconds > 0 ? restart.families.map(({ family }) => family) : []
}

/** Handles a BGP connection that closed without a NOTIFICATION. */
export function handleConnectionClosed(session: BgpFsmState, id: number, reason: string): BgpFsmStep {
  const { primary, colliding, state } = session
  if (id === colliding?.id) return [{ ...session, colliding: null }, [buildStopTimersAction('collisionHold')]]
  if (id !== primary?.id) return [session, []]

  // Some peers reject our OPEN by closing the connection. A close during a collision is not such a rejection, because
  // the peer then closes one connection regardless of our OPEN (RFC 4271 §6.8).
  if (state === 'OpenSent' && colliding === null) {
    return handlePrimaryConnectionLost(recordOpenRejection(session), reason)
  }

  if (state !== 'Established') return handlePrimaryConnectionLost(session, reason)

  // An established connection that closes without a NOTIFICATION may mean that the peer is restarting (RFC 4724 §4.2).
  // If the peer has already opened a second connection, the session continues on that one.
  return colliding === null
    ? transitionToIdle(session, { reason, notification: null, keepsRoutes: true })
    : replaceConnectionAfterPeerRestart(session, colliding, reason)
}

/**
 * Replaces the established connection with a new one from a peer that has restarted (RFC 4724 §4.2). Nothing is sent on
 * the old connection.
 */
export function replaceConnectionAfterPeerRestart(
  session: BgpFsmState,
  replacement: BgpConnectionRef,
  reason: string,
): BgpFsmStep {
  // The replacement is the colliding connection. It is removed from the state first, so that it is not closed as well.
  const [idle, actions] = transitionToIdle(
    { ...session, colliding: null },
    { reason, notification: null, keepsRoutes: true },
  )

  // Our OPEN was already sent on the replacement, so the session does not wait in Idle.
  const next: BgpFsmState = { ...idle, state: 'OpenSent', primary: replacement }
  return [next, [...actions, buildStopTimersAction('idleHold'), buildOpenTimerAction('hold', session)]]
}

/**
 * Handles the loss of the primary BGP connection and continues with the colliding connection or pending dial, if any.
 * With neither, the session goes to Active if it is in OpenSent or `hasOtherSession` is set, and otherwise to Idle.
 *
 * `hasOtherSession` means that the peer has a session with another process on this node, such as the previous speaker.
 * The other session may end at any moment. This session therefore waits in Active instead of Idle, because Active
 * accepts connections.
 */
export function handlePrimaryConnectionLost(
  session: BgpFsmState,
  reason: string,
  { hasOtherSession = false } = {},
): BgpFsmStep {
  const { primary, colliding, state } = session
  const teardown = [
    ...(primary === null ? [] : [buildCloseConnectionAction(primary.id)]),
    buildStopTimersAction('hold', 'keepalive', 'collisionHold'),
  ]
  const failed = { type: 'failed', reason } as const
  const disconnected: BgpFsmState = { ...session, negotiated: null, primary: null, colliding: null }

  if (colliding !== null) {
    return [
      { ...disconnected, state: 'OpenSent', primary: colliding },
      [...teardown, buildOpenTimerAction('hold', session)],
    ]
  }
  if (session.dialling !== null) {
    return [{ ...disconnected, state: 'Connect' }, [...teardown, failed, buildConnectRetryTimerAction(session)]]
  }

  // RFC 4271 §8.2.2, event 18: only OpenSent goes to Active without passing through Idle.
  if (state !== 'OpenSent' && !hasOtherSession) return transitionToIdle(session, { reason, notification: null })

  const [waiting, actions] = transitionToActive({ ...disconnected, attempts: session.attempts + 1 })
  return [waiting, [...teardown, failed, ...actions]]
}

/** Moves the BGP session to Active, where it waits for the connect retry timer or an inbound connection. */
export function transitionToActive(session: BgpFsmState): BgpFsmStep {
  const { attempts, fallback } = session
  const { passive, connectMs } = session.config
  if (passive) return startConnecting(session)

  const waitMs = connectMs ?? Math.min(computeConnectRetryMs(attempts), getMaxFallbackDelayMs(fallback, attempts))
  return [{ ...session, state: 'Active', dialling: null }, [buildStartTimerAction('connectRetry', waitMs)]]
}

/** Closes the colliding connection, optionally after sending a NOTIFICATION. The primary connection is unaffected. */
export function closeCollidingConnection(
  session: BgpFsmState,
  outgoing: NotificationMessage | null = null,
): BgpFsmStep {
  const { colliding } = session
  if (colliding === null) return [session, []]

  const sendActions = outgoing === null ? [] : [buildSendMessageAction(colliding, outgoing)]
  return [
    { ...session, colliding: null },
    [...sendActions, buildCloseConnectionAction(colliding.id), buildStopTimersAction('collisionHold')],
  ]
}

/** Handles expiry of the BGP hold timer by closing the session with a NOTIFICATION (RFC 4271 §6.5). */
export function handleHoldTimerExpired(session: BgpFsmState): BgpFsmStep {
  const outgoing = buildNotification(HOLD_TIMER_EXPIRED_CODE, 0)
  if (session.state === 'OpenSent') {
    return transitionToIdle(
      { ...session, openTimeouts: session.openTimeouts + 1 },
      { reason: `no OPEN within ${computeOpenTimeoutMs(session.openTimeouts) / 1000} s`, notification: outgoing },
    )
  }

  const { holdMs = 0, notificationRestart = false } = session.negotiated ?? {}

  // With a negotiated hold time of 0, the timer runs only in OpenConfirm, to limit the wait for the first KEEPALIVE.
  if (holdMs === 0) {
    return transitionToIdle(session, {
      reason: `no KEEPALIVE within ${MAX_OPEN_TIMEOUT_MS / 1000} s`,
      notification: outgoing,
    })
  }

  const reason = `hold time expired: no message received from the peer for ${holdMs / 1000} s`
  return transitionToIdle(session, { reason, notification: outgoing, keepsRoutes: notificationRestart })
}

/**
 * Closes the BGP session with an FSM error because the received message is not allowed in the current state (RFC 6608).
 */
export function handleUnexpectedMessage(
  session: BgpFsmState,
  type: Parameters<typeof buildFsmErrorNotification>[1],
): BgpFsmStep {
  const reason = `the peer sent ${BGP_MESSAGE_NAMES[type]} in state ${session.state}`
  return transitionToIdle(session, { reason, notification: buildFsmErrorNotification(session.state, type) })
}

/**
 * Handles a NOTIFICATION received on the primary connection. It is never answered with another NOTIFICATION (RFC 4271
 * §6.4).
 */
export function handleReceivedNotification(session: BgpFsmState, message: NotificationMessage): BgpFsmStep {
  const { code, subcode } = message
  const isBadPeerAs = code === NOTIFICATION_ERROR_CODES.open && subcode === OPEN_ERROR_SUBCODES.peerAs
  const localAsHint = isBadPeerAs
    ? `; this node is AS ${session.config.localAsn}: correct spec.myASN, or the AS that the router expects`
    : ''
  const reason = `received NOTIFICATION: ${formatNotification(message)}${localAsHint}`

  const isOpening = session.state !== 'Established'
  if (isOpening && code === CEASE.code && subcode === CEASE.collision) {
    return handlePrimaryConnectionLost(session, reason, { hasOtherSession: true })
  }

  // This NOTIFICATION means that the peer is in Idle, where it rejects connections. This session does not enter Idle in
  // response. Otherwise the two sides could take turns in Idle, reject each other, and never connect.
  if (session.state === 'OpenSent' && code === CEASE.code && subcode === CEASE.rejected) {
    return handlePrimaryConnectionLost(session, reason)
  }

  if (isOpening && mayBeCapabilityRejection(message)) {
    return transitionToIdle(recordOpenRejection(session, message), { reason, notification: null })
  }

  const keepsRoutes = session.negotiated?.notificationRestart === true && !isHardReset(message)
  return transitionToIdle(session, { reason, notification: null, keepsRoutes })
}

/**
 * Updates the capability fallback after the peer rejected our OPEN with `response`, or closed the connection if that is
 * null.
 */
function recordOpenRejection(session: BgpFsmState, response: NotificationMessage | null = null): BgpFsmState {
  const { config, fallback, attempts, nowMs } = session
  const attempt = { localCapabilities: listLocalCapabilityNames(config), response, attempts: attempts + 1, nowMs }
  return { ...session, fallback: advanceFallbackOnRejection(fallback, attempt) }
}
