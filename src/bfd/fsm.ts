// SPDX-License-Identifier: Apache-2.0
/**
 * One BFD session as a pure state machine: RFC 5880 §6.8, asynchronous mode, with echoes, without authentication.
 *
 * We never ask for demand mode. A peer may ask for it: then it wants no packets between its polls, and §6.8.7 forbids
 * us to send them (MUST NOT). The peer goes on sending, as we have not asked for less, and so does detection.
 *
 * `step` takes an event and returns the next session, and whether to answer a poll. Apart from that, `packetOf` is sent
 * at the rate of timing.ts. The state machine has no socket, timer or clock: codec.ts decodes the bytes, and session.ts
 * sends.
 */
import type { BfdState, ControlPacket, Diag } from './codec.ts'
import type { BfdTimers, BfdVariables, Remote, Role } from './state.ts'
import { announcedTimers } from './timing.ts'

export type BfdEvent =
  | Readonly<{ type: 'packet'; packet: ControlPacket }>
  | Readonly<{ type: 'detectExpired' }>
  /** None of our echoes came back within the detection time. `useless`: none has come back since the session is Up. */
  | Readonly<{ type: 'echoExpired'; useless: boolean }>
  | Readonly<{ type: 'admin'; enabled: boolean }>
  | Readonly<{ type: 'configure'; timers: BfdTimers; role?: Role }>

/** §6.8.6. Row: our state; column: the state that the peer announces. Without an entry the state stays. */
const TRANSITIONS: Readonly<Record<BfdState, Partial<Record<BfdState, BfdState>>>> = {
  AdminDown: {},
  Down: { Down: 'Init', Init: 'Up' },
  Init: { AdminDown: 'Down', Init: 'Up', Up: 'Up' },
  Up: { AdminDown: 'Down', Down: 'Down' },
}

const ACTIVE: Role = { passive: false, echoUs: 0 }

/** A session that has not heard the peer yet. */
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

/** The next session, and whether the peer has asked by a poll for an answer at once (§6.8.7). */
export function step(session: BfdVariables, event: BfdEvent): [BfdVariables, isPolled: boolean] {
  const isPolled = event.type === 'packet' && event.packet.poll && session.state !== 'AdminDown'
  return [agree(session, advance(session, event)), isPolled]
}

/**
 * Whether the peer must have sent the packet. §6.8.6 also accepts one without our discriminator, which any host can
 * send in the name of the peer. We let such a packet begin a session, and never end one.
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
  const polling = session.polling && !packet.final // §6.5: the answer ends the sequence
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
  // §6.8.1: the peer may have restarted.
  const forgotten: BfdVariables = { ...session, remoteId: 0, remote: null, remoteState: 'Down' }
  const alive = session.state === 'Init' || session.state === 'Up'
  return alive ? move(forgotten, 'Down', 'timeExpired') : forgotten
}

/** §6.8.3: a change of the announced timers starts a poll sequence, if the session is Up. */
function agree(before: BfdVariables, next: BfdVariables): BfdVariables {
  if (before.state !== 'Up' || next.state !== 'Up') return next
  const [was, is] = [announcedTimers(before), announcedTimers(next)]
  if (was.desiredMinTxUs === is.desiredMinTxUs && was.requiredMinRxUs === is.requiredMinRxUs) return next
  return { ...next, polling: true, earlier: next.earlier ?? was }
}

function move(session: BfdVariables, to: BfdState, diag: Diag): BfdVariables {
  if (session.state === to) return session
  // §6.8.3: a session that comes Up polls, because it wants to send faster than once a second. Earlier polls are void.
  return { ...session, state: to, diag, polling: to === 'Up', earlier: null, echoUseless: false }
}

/** The packet that the session sends now (§6.8.7). */
export function packetOf(session: BfdVariables): ControlPacket {
  const { state, diag, polling, localId, remoteId, role } = session
  return {
    state,
    diag,
    poll: polling,
    final: false,
    controlPlaneIndependent: false, // a thread of this process sends, and ends with it
    demand: false,
    myId: localId,
    yourId: remoteId,
    ...announcedTimers(session),
    requiredMinEchoRxUs: role.echoUs, // §6.8.9: 0 asks the peer to send none
  }
}
