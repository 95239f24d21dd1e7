// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the BFD session state machine (RFC 5880 §6.8) as a pure function: asynchronous mode with the echo
 * function, without authentication.
 *
 * The local system never requests Demand mode. If the peer requests it, §6.8.7 forbids sending periodic packets between
 * its polls (MUST NOT). The peer keeps transmitting in that case, so failure detection continues.
 *
 * `stepBfdSession` applies an event and returns the next state and whether a poll must be answered. In addition, the
 * result of `buildControlPacket` is sent periodically at the rate computed by timing.ts. The state machine has no
 * socket, timer or clock: codec.ts decodes packets, and session.ts sends them.
 */
import type { BfdState, ControlPacket, Diag } from './codec.ts'
import type { BfdTimers, BfdVariables, Remote, Role } from './state.ts'
import { announcedTimers } from './timing.ts'

/** Input to the BFD session state machine. */
export type BfdEvent =
  | Readonly<{ type: 'packet'; packet: ControlPacket }>
  | Readonly<{ type: 'detectExpired' }>
  /**
   * No echo packet returned within the detection time. `neverReturned` is true if none has returned since the session
   * came Up.
   */
  | Readonly<{ type: 'echoExpired'; useless: boolean }>
  | Readonly<{ type: 'admin'; enabled: boolean }>
  | Readonly<{ type: 'configure'; timers: BfdTimers; role?: Role }>

/**
 * State transitions of RFC 5880 §6.8.6, indexed by local state and then by received state. A missing entry leaves the
 * state unchanged.
 */
const TRANSITIONS: Readonly<Record<BfdState, Partial<Record<BfdState, BfdState>>>> = {
  AdminDown: {},
  Down: { Down: 'Init', Init: 'Up' },
  Init: { AdminDown: 'Down', Init: 'Up', Up: 'Up' },
  Up: { AdminDown: 'Down', Down: 'Down' },
}

const ACTIVE: Role = { passive: false, echoUs: 0 }

/** Returns the state variables of a new BFD session, which is Down and has not received a packet yet. */
export function initialSession(localId: number, timers: BfdTimers, role: Role = ACTIVE): BfdVariables {
  return {
    state: 'Down',
    diag: 'none',
    localId,
    remoteId: 0,
    remoteState: 'Down',
    remote: null,
    timers,
    role,
    echoUseless: false,
    polling: false,
    earlier: null,
  }
}

/**
 * Applies an event to a BFD session. Returns the next state, and whether the peer sent a Poll that must be answered
 * immediately (RFC 5880 §6.8.7).
 */
export function step(session: BfdVariables, event: BfdEvent): [BfdVariables, isPolled: boolean] {
  const isPolled = event.type === 'packet' && event.packet.poll && session.state !== 'AdminDown'
  return [agree(session, advance(session, event)), isPolled]
}

/**
 * Returns false for a BFD control packet that may be spoofed and must be dropped. RFC 5880 §6.8.6 also accepts packets
 * without the local discriminator, but any host can forge those, so they may start a session and never end one.
 */
export function isProven({ state, remoteId }: BfdVariables, { state: said, yourId, myId }: ControlPacket): boolean {
  if (state === 'Up') return yourId !== 0 && myId === remoteId
  return yourId !== 0 || said !== 'AdminDown'
}

function advance(session: BfdVariables, event: BfdEvent): BfdVariables {
  switch (event.type) {
    case 'packet':
      return session.state === 'AdminDown' ? session : onPacket(session, event.packet)
    case 'detectExpired':
      return onDetectExpired(session)
    case 'echoExpired':
      if (session.state !== 'Up') return session
      return event.useless ? { ...session, echoUseless: true } : move(session, 'Down', 'echoFailed')
    case 'admin':
      if (!event.enabled) return move(session, 'AdminDown', 'adminDown')
      return session.state === 'AdminDown' ? move(session, 'Down', 'none') : session
    case 'configure':
      return { ...session, timers: event.timers, role: event.role ?? session.role }
  }
}

function onPacket(session: BfdVariables, packet: ControlPacket): BfdVariables {
  const polling = session.polling && !packet.final // RFC 5880 §6.5: a Final terminates the poll sequence.
  const heard: BfdVariables = {
    ...session,
    remoteId: packet.myId,
    remoteState: packet.state,
    remote: remoteOf(packet),
    polling,
    earlier: polling ? session.earlier : null,
  }
  const to = TRANSITIONS[session.state][packet.state] ?? session.state
  return move(heard, to, to === 'Down' ? 'neighborDown' : 'none')
}

function remoteOf(packet: ControlPacket): Remote {
  const { desiredMinTxUs, requiredMinRxUs, detectMult, requiredMinEchoRxUs } = packet
  const { diag, demand, controlPlaneIndependent } = packet
  return { desiredMinTxUs, requiredMinRxUs, detectMult, requiredMinEchoRxUs, diag, demand, controlPlaneIndependent }
}

function onDetectExpired(session: BfdVariables): BfdVariables {
  // RFC 5880 §6.8.1: clear the remote state, because the peer may have restarted.
  const forgotten: BfdVariables = { ...session, remoteId: 0, remote: null, remoteState: 'Down' }
  const alive = session.state === 'Init' || session.state === 'Up'
  return alive ? move(forgotten, 'Down', 'timeExpired') : forgotten
}

/** Starts a poll sequence if the advertised intervals changed while the session is Up (RFC 5880 §6.8.3). */
function agree(before: BfdVariables, next: BfdVariables): BfdVariables {
  if (before.state !== 'Up' || next.state !== 'Up') return next
  const [was, is] = [announcedTimers(before), announcedTimers(next)]
  if (was.desiredMinTxUs === is.desiredMinTxUs && was.requiredMinRxUs === is.requiredMinRxUs) return next
  return { ...next, polling: true, earlier: next.earlier ?? was }
}

function move(session: BfdVariables, to: BfdState, diag: Diag): BfdVariables {
  if (session.state === to) return session
  // A session that comes Up starts a poll sequence in order to transmit faster than once per second (RFC 5880 §6.8.3).
  // Any earlier poll sequence is abandoned.
  return { ...session, state: to, diag, polling: to === 'Up', earlier: null, echoUseless: false }
}

/** Builds the BFD control packet to transmit in the session's current state (RFC 5880 §6.8.7). */
export function packetOf(session: BfdVariables): ControlPacket {
  const { state, diag, polling, localId, remoteId, role } = session
  return {
    state,
    diag,
    poll: polling,
    final: false,
    controlPlaneIndependent: false, // The sending thread shares fate with this process.
    demand: false,
    myId: localId,
    yourId: remoteId,
    ...announcedTimers(session),
    requiredMinEchoRxUs: role.echoUs, // RFC 5880 §6.8.9: 0 forbids echo packets from the peer.
  }
}
