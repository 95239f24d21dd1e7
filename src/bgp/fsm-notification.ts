// SPDX-License-Identifier: Apache-2.0
/** Builds the NOTIFICATION messages that the BGP state machine sends. */
import { BGP_MESSAGE_TYPES } from './codec/header.ts'
import type { BgpMessage, NotificationMessage } from './codec/message-types.ts'
import { CEASE, MAX_SHUTDOWN_COMMUNICATION_BYTES } from './codec/notification.ts'
import { encodeLengthPrefixedText } from './codec/text-fields.ts'
import { type BgpFsmState, type BgpState, type BgpStopReason, buildNotification } from './fsm-state.ts'

/** NOTIFICATION error code for Hold Timer Expired (RFC 4271 §4.5). */
export const HOLD_TIMER_EXPIRED_CODE = 4
const FSM_ERROR_CODE = 5

/**
 * FSM Error subcode for an unexpected message in each state (RFC 6608 §3). No messages arrive in states before
 * OpenSent.
 */
const FSM_ERROR_SUBCODES: Readonly<Record<BgpState, number>> = {
  Idle: 0,
  Connect: 0,
  Active: 0,
  OpenSent: 1,
  OpenConfirm: 2,
  Established: 3,
}
export const BGP_MESSAGE_NAMES: Readonly<Record<BgpMessage['type'], string>> = {
  open: 'OPEN',
  update: 'UPDATE',
  notification: 'NOTIFICATION',
  keepalive: 'KEEPALIVE',
  routeRefresh: 'ROUTE-REFRESH',
}

/**
 * Builds the FSM Error NOTIFICATION for a message that is unexpected in `state`. Its data is the message type (RFC
 * 6608).
 */
export function buildFsmErrorNotification(state: BgpState, type: BgpMessage['type']): NotificationMessage {
  return buildNotification(FSM_ERROR_CODE, FSM_ERROR_SUBCODES[state], Uint8Array.of(BGP_MESSAGE_TYPES[type]))
}

/**
 * Builds the Cease NOTIFICATION for a BGP session that is stopped locally. Returns null for a graceful restart, where
 * none is sent.
 */
export function buildStopNotification(session: BgpFsmState, { kind, text }: BgpStopReason): NotificationMessage | null {
  switch (kind) {
    case 'restart':
      return null
    case 'reconfigured': // The session returns soon, so the peer may keep our routes.
      return buildNotification(CEASE.code, CEASE.otherChange)
    case 'removed':
      return buildHardCease(session, CEASE.deconfigured)
    case 'drain':
      return buildHardCease(session, CEASE.shutdown, text)
  }
}

/**
 * Builds the Cease/BFD Down NOTIFICATION (RFC 9384). It is wrapped in a Hard Reset if the peer supports that, because a
 * failed path must not stay in use.
 */
export function buildBfdDownNotification(session: BgpFsmState): NotificationMessage {
  return buildHardCease(session, CEASE.bfdDown)
}

/**
 * Builds the Cease NOTIFICATION for a lost local address. It is wrapped in a Hard Reset if the peer supports that,
 * because routes with that next hop must not stay in use.
 */
export function buildAddressLostNotification(session: BgpFsmState): NotificationMessage {
  return buildHardCease(session, CEASE.otherChange)
}

/**
 * Builds a Cease NOTIFICATION after which the peer must not retain our routes. Wraps it in a Hard Reset if the
 * established session negotiated the N bit (RFC 8538 §3.1).
 */
function buildHardCease({ negotiated, state }: BgpFsmState, subcode: number, text = ''): NotificationMessage {
  if (state !== 'Established' || negotiated?.notificationRestart !== true) {
    return { ...buildNotification(CEASE.code, subcode), reason: text }
  }

  // The data of a Hard Reset is the code, subcode and data of the wrapped NOTIFICATION.
  const wrappedData = text === '' ? [] : encodeLengthPrefixedText(text, MAX_SHUTDOWN_COMMUNICATION_BYTES)
  return buildNotification(CEASE.code, CEASE.hardReset, Uint8Array.of(CEASE.code, subcode, ...wrappedData))
}

/** Returns whether a NOTIFICATION is a Hard Reset (RFC 8538), after which no routes are retained. */
export function isHardReset({ code, subcode }: NotificationMessage): boolean {
  return code === CEASE.code && subcode === CEASE.hardReset
}
