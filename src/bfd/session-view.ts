// SPDX-License-Identifier: Apache-2.0
/** The state of a session with a BGP peer, for people. */
import type { BfdSessionCounters } from '../lib/bfd-counters.ts'
import type { BfdState, Diag } from './codec.ts'
import type { BfdProfileTimers } from './need.ts'
import type { PeerSession, SessionHistory } from './peer-session.ts'
import { detectUs, echoOf, intervalUs } from './timing.ts'

export type BfdView = Readonly<SessionHistory> &
  Readonly<{
    /** The names of the BGPPeers that share the session. */
    names: readonly string[]
    address: string
    local: string
    link: string | null
    device: string | null
    profile: string
    state: BfdState
    diag: Diag
    remoteState: BfdState
    /** `none` while the peer is not heard. */
    remoteDiag: Diag
    /** Between our packets now, before jitter; 0: none are sent regularly. */
    intervalMs: number
    /** How long the peer may be silent now; 0: it was not heard. */
    detectMs: number
    localDiscriminator: number
    /** 0: unknown. */
    remoteDiscriminator: number
    /** As configured. */
    timers: BfdProfileTimers
    /** The timers that the peer announces; null: it is not heard. `echoMs` 0: it returns no echoes. */
    remoteTimers: Readonly<{ transmitMs: number; receiveMs: number; detectMult: number; echoMs: number }> | null
    remoteControlPlaneIndependent: boolean
    /** The peer wants no packets except answers to its polls. */
    remoteDemand: boolean
    /** Our echoes; null: none are sent now. */
    echo: Readonly<{ intervalMs: number; detectMs: number }> | null
    /** Why the session could not be opened or changed. */
    fault: string | null
    /** Set while the peer sends single-hop BFD to a multihop session, or the reverse: what was seen, and the fix. */
    portMismatch: string | null
    counters: BfdSessionCounters
  }>

/** A snapshot of the session. */
export function viewOf(peer: PeerSession, portMismatch: string | null): BfdView {
  const { need, names } = peer.shared
  const { address, local, link, device, profile, timers } = need
  const { session } = peer
  const { state, diag, remoteState, localId, remoteId, remote } = session
  const echo = echoOf(session)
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
    intervalMs: intervalUs(session) / 1000,
    detectMs: detectUs(session) / 1000,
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
    fault: peer.fault,
    portMismatch,
    counters: peer.counters,
  }
}
