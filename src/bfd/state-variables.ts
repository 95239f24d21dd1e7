// SPDX-License-Identifier: Apache-2.0
/** Defines the state variables of a BFD session. Section numbers refer to RFC 5880. */
import type { BfdDiagnostic, BfdState } from './codec.ts'

/** The BFD timer parameters that one system advertises (RFC 5880 §4.1). Intervals are in microseconds. */
export type BfdTimers = Readonly<{ desiredMinTxUs: number; requiredMinRxUs: number; detectMult: number }>

/**
 * The role of the local system in a BFD session. A `passive` session sends nothing until it receives a packet from the
 * peer (RFC 5880 §6.1). `echoUs` is the desired interval between Echo packets in microseconds; 0 disables the Echo
 * function.
 */
export type BfdRole = Readonly<{ passive: boolean; echoUs: number }>

/** The fields of the last BFD Control packet received from the peer. */
export type BfdRemoteParameters = BfdTimers &
  Readonly<{ requiredMinEchoRxUs: number; diag: BfdDiagnostic; demand: boolean; controlPlaneIndependent: boolean }>

/** The state variables of one BFD session (RFC 5880 §6.8.1). */
export type BfdStateVariables = Readonly<{
  state: BfdState
  diag: BfdDiagnostic
  localId: number
  /** The discriminator of the peer (bfd.RemoteDiscr); 0 if it is unknown. */
  remoteId: number
  remoteState: BfdState
  /** Null if no packet has been received from the peer, or none within the Detection Time. */
  remote: BfdRemoteParameters | null
  /** The configured timers, which apply while the session is Up. */
  timers: BfdTimers
  role: BfdRole
  /**
   * Whether the peer accepts Echo packets but loops none back. If so, no more Echo packets are sent until the session
   * comes Up again.
   */
  echoUnsupported: boolean
  /** Whether a Poll Sequence is in progress (§6.5). */
  polling: boolean
  /** The timers advertised before the Poll Sequence, which stay in effect until it ends (§6.8.3); null if unchanged. */
  previousTimers: BfdTimers | null
}>
