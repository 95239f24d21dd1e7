// SPDX-License-Identifier: Apache-2.0
/** Builds the NOTIFICATION messages that the BGP state machine sends. */
import { MESSAGE_TYPES } from './codec/header.ts'
import type { Message, Notification } from './codec/message.ts'
import { CEASE, LONGEST_TEXT_BYTES } from './codec/notification.ts'
import { writeText } from './codec/text.ts'
import { notification, type Session, type State, type StopReason } from './fsm-state.ts'

/** NOTIFICATION error code for Hold Timer Expired (RFC 4271 §4.5). */
export const HOLD_EXPIRED = 4
const FSM_ERROR = 5

/**
 * FSM Error subcode for an unexpected message in each state (RFC 6608 §3). No messages arrive in states before
 * OpenSent.
 */
const UNEXPECTED_IN: Readonly<Record<State, number>> = {
  Idle: 0,
  Connect: 0,
  Active: 0,
  OpenSent: 1,
  OpenConfirm: 2,
  Established: 3,
}
export const MESSAGE_NAMES: Readonly<Record<Message['type'], string>> = {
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
export function unexpected(state: State, type: Message['type']): Notification {
  return notification(FSM_ERROR, UNEXPECTED_IN[state], Uint8Array.of(MESSAGE_TYPES[type]))
}

/**
 * Builds the Cease NOTIFICATION for a BGP session that is stopped locally. Returns null for a graceful restart, where
 * none is sent.
 */
export function ceaseFor(session: Session, { kind, text }: StopReason): Notification | null {
  switch (kind) {
    case 'handover':
      return null
    case 'reconfigured': // The session returns soon, so the peer may keep our routes.
      return notification(CEASE.code, CEASE.otherChange)
    case 'removed':
      return lasting(session, CEASE.deconfigured)
    case 'drain':
      return lasting(session, CEASE.shutdown, text)
  }
}

/**
 * Builds the Cease/BFD Down NOTIFICATION (RFC 9384). It is wrapped in a Hard Reset if the peer supports that, because a
 * failed path must not stay in use.
 */
export function ceaseByBfd(session: Session): Notification {
  return lasting(session, CEASE.bfdDown)
}

/**
 * Builds the Cease NOTIFICATION for a lost local address. It is wrapped in a Hard Reset if the peer supports that,
 * because routes with that next hop must not stay in use.
 */
export function ceaseByAddress(session: Session): Notification {
  return lasting(session, CEASE.otherChange)
}

/**
 * Builds a Cease NOTIFICATION after which the peer must not retain our routes. Wraps it in a Hard Reset if the
 * established session negotiated the N bit (RFC 8538 §3.1).
 */
function lasting({ negotiated, state }: Session, subcode: number, text = ''): Notification {
  if (state !== 'Established' || negotiated?.notificationRestart !== true) {
    return { ...notification(CEASE.code, subcode), reason: text }
  }
  const inner = text === '' ? [] : writeText(text, LONGEST_TEXT_BYTES)
  return notification(CEASE.code, CEASE.hardReset, Uint8Array.of(CEASE.code, subcode, ...inner))
}

/** Returns whether a NOTIFICATION is a Hard Reset (RFC 8538), after which no routes are retained. */
export function isHardReset({ code, subcode }: Notification): boolean {
  return code === CEASE.code && subcode === CEASE.hardReset
}
