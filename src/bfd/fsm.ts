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
 * socket, timer or clock: codec.ts decodes packets, and session-runner.ts sends them.
 */
import type { BfdControlPacket, BfdDiagnostic, BfdState } from './codec.ts'
import type { BfdRemoteParameters, BfdRole, BfdStateVariables, BfdTimers } from './state-variables.ts'
import { getAdvertisedTimers } from './timing.ts'

/** Input to the BFD session state machine. */
export type BfdEvent =
  | Readonly<{ type: 'packet'; packet: BfdControlPacket }>
  | Readonly<{ type: 'detectExpired' }>
  /**
   * No echo packet returned within the detection time. `neverReturned` is true if none has returned since the session
   * came Up.
   */
  | Readonly<{ type: 'echoExpired'; neverReturned: boolean }>
  | Readonly<{ type: 'admin'; enabled: boolean }>
  | Readonly<{ type: 'configure'; timers: BfdTimers; role?: BfdRole }>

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

const ACTIVE_ROLE: BfdRole = { passive: false, echoUs: 0 }

/** Returns the state variables of a new BFD session, which is Down and has not received a packet yet. */
export function createInitialBfdState(
  localId: number,
  timers: BfdTimers,
  role: BfdRole = ACTIVE_ROLE,
): BfdStateVariables {
  return {
    state: 'Down',
    diag: 'none',
    localId,
    remoteId: 0,
    remoteState: 'Down',
    remote: null,
    timers,
    role,
    echoUnsupported: false,
    polling: false,
    previousTimers: null,
  }
}

/**
 * Applies an event to a BFD session. Returns the next state, and whether the peer sent a Poll that must be answered
 * immediately (RFC 5880 §6.8.7).
 */
export function stepBfdSession(session: BfdStateVariables, event: BfdEvent): [BfdStateVariables, isPolled: boolean] {
  const isPolled = event.type === 'packet' && event.packet.poll && session.state !== 'AdminDown'
  return [pollIfTimersChanged(session, applyEvent(session, event)), isPolled]
}

/**
 * Returns false for a BFD control packet that may be spoofed and must be dropped.
 *
 * This check is stricter than RFC 5880 §6.8.6, which also accepts packets without the local discriminator. Any host can
 * forge such a packet. Here, such a packet may therefore start a session but never end one.
 */
export function passesBfdSpoofingCheck(
  { state, remoteId }: BfdStateVariables,
  { state: remoteState, yourId, myId }: BfdControlPacket,
): boolean {
  const hasOurDiscriminator = yourId !== 0
  if (state === 'Up') return hasOurDiscriminator && myId === remoteId
  return hasOurDiscriminator || remoteState !== 'AdminDown'
}

function applyEvent(session: BfdStateVariables, event: BfdEvent): BfdStateVariables {
  switch (event.type) {
    case 'packet':
      return session.state === 'AdminDown' ? session : onPacket(session, event.packet)
    case 'detectExpired':
      return onDetectExpired(session)
    case 'echoExpired':
      if (session.state !== 'Up') return session
      return event.neverReturned ? { ...session, echoUnsupported: true } : transition(session, 'Down', 'echoFailed')
    case 'admin':
      if (!event.enabled) return transition(session, 'AdminDown', 'adminDown')
      return session.state === 'AdminDown' ? transition(session, 'Down', 'none') : session
    case 'configure':
      return { ...session, timers: event.timers, role: event.role ?? session.role }
  }
}

/** Records the peer's parameters from a control packet, and makes the state transition of RFC 5880 §6.8.6, if any. */
function onPacket(session: BfdStateVariables, packet: BfdControlPacket): BfdStateVariables {
  const polling = session.polling && !packet.final // RFC 5880 §6.5: a Final terminates the poll sequence.
  const updated: BfdStateVariables = {
    ...session,
    remoteId: packet.myId,
    remoteState: packet.state,
    remote: extractRemoteParameters(packet),
    polling,
    previousTimers: polling ? session.previousTimers : null,
  }

  const nextState = TRANSITIONS[session.state][packet.state] ?? session.state
  const diag = nextState === 'Down' ? 'neighborDown' : 'none'
  return transition(updated, nextState, diag)
}

function extractRemoteParameters(packet: BfdControlPacket): BfdRemoteParameters {
  const { desiredMinTxUs, requiredMinRxUs, detectMult, requiredMinEchoRxUs } = packet
  const { diag, demand, controlPlaneIndependent } = packet
  return { desiredMinTxUs, requiredMinRxUs, detectMult, requiredMinEchoRxUs, diag, demand, controlPlaneIndependent }
}

function onDetectExpired(session: BfdStateVariables): BfdStateVariables {
  // RFC 5880 §6.8.1: clear the remote state, because the peer may have restarted.
  const cleared: BfdStateVariables = { ...session, remoteId: 0, remote: null, remoteState: 'Down' }
  const alive = session.state === 'Init' || session.state === 'Up'
  return alive ? transition(cleared, 'Down', 'timeExpired') : cleared
}

/** Starts a poll sequence if the advertised intervals changed while the session is Up (RFC 5880 §6.8.3). */
function pollIfTimersChanged(before: BfdStateVariables, next: BfdStateVariables): BfdStateVariables {
  if (before.state !== 'Up' || next.state !== 'Up') return next

  const oldTimers = getAdvertisedTimers(before)
  const newTimers = getAdvertisedTimers(next)
  const hasChanged =
    oldTimers.desiredMinTxUs !== newTimers.desiredMinTxUs || oldTimers.requiredMinRxUs !== newTimers.requiredMinRxUs
  if (!hasChanged) return next

  // If an earlier poll sequence is still running, the peer has acknowledged only the timers that were advertised before
  // that sequence began.
  const acknowledgedTimers = next.previousTimers ?? oldTimers
  return { ...next, polling: true, previousTimers: acknowledgedTimers }
}

function transition(session: BfdStateVariables, to: BfdState, diag: BfdDiagnostic): BfdStateVariables {
  if (session.state === to) return session
  // A session that comes Up starts a poll sequence in order to transmit faster than once per second (RFC 5880 §6.8.3).
  // Any earlier poll sequence is abandoned.
  return { ...session, state: to, diag, polling: to === 'Up', previousTimers: null, echoUnsupported: false }
}

/** Builds the BFD control packet to transmit in the session's current state (RFC 5880 §6.8.7). */
export function buildControlPacket(session: BfdStateVariables): BfdControlPacket {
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
    ...getAdvertisedTimers(session),
    requiredMinEchoRxUs: role.echoUs, // RFC 5880 §6.8.9: 0 forbids echo packets from the peer.
  }
}
