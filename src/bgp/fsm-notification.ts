// SPDX-License-Identifier: Apache-2.0
/** The NOTIFICATIONs of the state machine: their codes, and which one to send. */
import { MESSAGE_TYPES } from './codec/header.ts'
import type { Message, Notification } from './codec/message.ts'
import { CEASE, LONGEST_TEXT_BYTES } from './codec/notification.ts'
import { writeText } from './codec/text.ts'
import { notification, type Session, type State, type StopReason } from './fsm-state.ts'

/** RFC 4271 §4.5. */
export const HOLD_EXPIRED = 4
const FSM_ERROR = 5

/** RFC 6608 §3: the subcode names the state. No messages arrive in states before OpenSent. */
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

/** RFC 6608: the data is the type of the message. */
export function unexpected(state: State, type: Message['type']): Notification {
  return notification(FSM_ERROR, UNEXPECTED_IN[state], Uint8Array.of(MESSAGE_TYPES[type]))
}

/** The NOTIFICATION to a peer whose session we end; null: none. */
export function ceaseFor(session: Session, { kind, text }: StopReason): Notification | null {
  switch (kind) {
    case 'handover':
      return null
    case 'reconfigured': // the session comes back soon, so the peer may keep our routes
      return notification(CEASE.code, CEASE.otherChange)
    case 'removed':
      return lasting(session, CEASE.deconfigured)
    case 'drain':
      return lasting(session, CEASE.shutdown, text)
  }
}

/** RFC 9384, inside a Hard Reset if the peer supports that: a broken path must not stay in use. */
export function ceaseByBfd(session: Session): Notification {
  return lasting(session, CEASE.bfdDown)
}

/** The same for an address that this node has lost: the routes with that next hop must not stay in use. */
export function ceaseByAddress(session: Session): Notification {
  return lasting(session, CEASE.otherChange)
}

/** RFC 8538 §3.1: a Hard Reset tells the peer not to keep our routes. */
function lasting({ negotiated, state }: Session, subcode: number, text = ''): Notification {
  if (state !== 'Established' || negotiated?.notificationRestart !== true) {
    return { ...notification(CEASE.code, subcode), reason: text }
  }
  const inner = text === '' ? [] : writeText(text, LONGEST_TEXT_BYTES)
  return notification(CEASE.code, CEASE.hardReset, Uint8Array.of(CEASE.code, subcode, ...inner))
}

/** Whether the NOTIFICATION is a Hard Reset (RFC 8538), after which the peer keeps no routes. */
export function isHardReset({ code, subcode }: Notification): boolean {
  return code === CEASE.code && subcode === CEASE.hardReset
}
