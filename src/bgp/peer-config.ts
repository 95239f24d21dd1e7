// SPDX-License-Identifier: Apache-2.0
/** Defines the configuration, status and events of one BGP peer of this node. */
import type { BgpDialOptions as PeerDial } from '../net/bgp-sockets.ts'
import type { SocketAddress } from '../net/socket-interfaces.ts'
import type { BgpSessionConfig } from './capability-negotiation.ts'
import type { AddressFamily } from './codec/message-types.ts'
import type { NextHopAddresses } from './outbound-attributes.ts'
import type { PeerRouteCounts } from './rib.ts'
import type { BgpSessionStatus } from './session-status.ts'

/** Reason why a BGP peer is not being dialed: an error code from docs/reference/errors.md and a message. */
export type BgpNotDialingReason = Readonly<{
  reason:
    | 'notListening'
    | 'sourceAddressMissing'
    | 'noNeighbor'
    | 'noDefaultGateway'
    | 'interfaceMissing'
    | 'waitsForBfd'
    | 'nodeLeaving'
    | 'bgpSessionConflict'
  message: string
}>

/**
 * Reasons for not dialing a peer that persist until an administrator changes the node. All other reasons may clear at
 * any moment.
 */
const PERSISTENT_BLOCKERS: ReadonlySet<BgpNotDialingReason['reason']> = new Set([
  'notListening',
  'sourceAddressMissing',
  'interfaceMissing',
])

/**
 * Returns why this node cannot establish a session with the BGP peer until an administrator changes the node, or null
 * if nothing of that kind blocks it.
 */
export function findPeerMisconfiguration({
  dialBlocker,
  session,
}: Pick<BgpPeerStatus, 'dialBlocker' | 'session'>): string | null {
  if (!dialBlocker || session.state === 'Established') return null
  return PERSISTENT_BLOCKERS.has(dialBlocker.reason) ? dialBlocker.message : null
}

export type BgpDialOptions = Omit<PeerDial, 'timeoutMs'>

/** Address and socket options for dialing a BGP peer, or the reason why it cannot be dialed. */
export type BgpPeerTransport =
  Readonly<{ dial: BgpDialOptions; dialBlocker: null }> | Readonly<{ dial: null; dialBlocker: BgpNotDialingReason }>

/** Desired configuration of one BGP peer: its name, session parameters and transport. */
export type BgpPeerConfig = Readonly<{ name: string; config: BgpSessionConfig; transport: BgpPeerTransport }>

/**
 * Status of a BGP peer. `dialBlocker` is the reason why this node cannot connect to the peer, or null if the peer is
 * being dialed or may connect to us.
 */
export type BgpPeerStatus = Readonly<{
  name: string
  /** Socket address of the peer, or null if unknown. */
  to: SocketAddress | null
  dialBlocker: BgpNotDialingReason | null
  session: BgpSessionStatus
  routes: PeerRouteCounts
  /** Whether the session can send routes, for each configured address family. Absent unless it is established. */
  canSend?: Partial<Record<AddressFamily, boolean>>
  /** Number of prefixes in UPDATEs received since the session came up. Received routes are never used. */
  received: Readonly<{ announced: number; withdrawn: number }>
}>

export type BgpPeerEvent =
  /** The session is Established. `warning` is set if it lacks a capability that the configuration requests. */
  | Readonly<{ type: 'up'; peer: string; local: SocketAddress | null; warning?: string }>
  /** An Established session has ended. */
  | Readonly<{ type: 'down'; peer: string; reason: string }>
  /** A connection attempt has failed before reaching Established, and will be retried. */
  | Readonly<{ type: 'failed'; peer: string; reason: string }>

/** Returns the local next hop addresses for a BGP peer. `local` is the local end of the connection. */
export type NextHopResolver = (peer: string, local: SocketAddress) => NextHopAddresses
