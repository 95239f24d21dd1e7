// SPDX-License-Identifier: Apache-2.0
/** Builds the status of a BFD session with a BGP peer, as shown by the admin API and the CLI. */
import type { BfdSessionCounters } from '../net/bfd-counters.ts'
import type { BfdDiagnostic, BfdState } from './codec.ts'
import type { BfdProfileTimers } from './session-config.ts'
import type { BfdSessionHistory, SharedBfdSession } from './shared-session.ts'
import { computeDetectionTimeUs, computeEchoTimers, computeTxIntervalUs } from './timing.ts'

export type BfdSessionStatus = Readonly<BfdSessionHistory> &
  Readonly<{
    /** Names of the BGPPeers that share the BFD session. */
    names: readonly string[]
    address: string
    local: string
    link: string | null
    device: string | null
    profile: string
    state: BfdState
    diag: BfdDiagnostic
    remoteState: BfdState
    /** Diagnostic code last received from the peer, or `none` while no packets are received. */
    remoteDiag: BfdDiagnostic
    /** Current transmit interval in milliseconds, before jitter. 0 means that no periodic packets are sent. */
    intervalMs: number
    /** Current detection time in milliseconds, or 0 while no packets are received from the peer. */
    detectMs: number
    localDiscriminator: number
    /** The peer's discriminator, or 0 if unknown. */
    remoteDiscriminator: number
    /** Timers as configured in the BFDProfile. */
    timers: BfdProfileTimers
    /**
     * Timers that the peer advertises, or null while no packets are received. An `echoMs` of 0 means that it does not
     * loop echo packets back.
     */
    remoteTimers: Readonly<{ transmitMs: number; receiveMs: number; detectMult: number; echoMs: number }> | null
    remoteControlPlaneIndependent: boolean
    /** True if the peer is in Demand mode and wants no packets except responses to its polls. */
    remoteDemand: boolean
    /** Interval and detection time of the local echo function, or null if it is inactive. */
    echo: Readonly<{ intervalMs: number; detectMs: number }> | null
    /** Error that prevented opening or reconfiguring the session, or null. */
    error: string | null
    /** Description and remediation of a single-hop/multihop port mismatch with the peer, or null if there is none. */
    portMismatch: string | null
    counters: BfdSessionCounters
  }>

/** Returns a status snapshot of a BFD session. */
export function buildBfdSessionStatus(peer: SharedBfdSession, portMismatch: string | null): BfdSessionStatus {
  const { config, names } = peer.shared
  const { address, local, link, device, profile, timers } = config
  const { session } = peer
  const { state, diag, remoteState, localId, remoteId, remote } = session
  const echo = computeEchoTimers(session)

  return {
    names,
    address,
    local,
    link,
    device,
    profile,
    timers,
    state,
    diag,
    remoteState,
    remoteDiag: remote?.diag ?? 'none',
    intervalMs: computeTxIntervalUs(session) / 1000,
    detectMs: computeDetectionTimeUs(session) / 1000,
    localDiscriminator: localId,
    remoteDiscriminator: remoteId,
    remoteTimers: remote && {
      transmitMs: remote.desiredMinTxUs / 1000,
      receiveMs: remote.requiredMinRxUs / 1000,
      detectMult: remote.detectMult,
      echoMs: remote.requiredMinEchoRxUs / 1000,
    },
    remoteControlPlaneIndependent: remote?.controlPlaneIndependent ?? false,
    remoteDemand: remote?.demand ?? false,
    echo: echo && { intervalMs: echo.intervalUs / 1000, detectMs: echo.detectUs / 1000 },
    ...peer.history,
    error: peer.lastError,
    portMismatch,
    counters: peer.counters,
  }
}
