// SPDX-License-Identifier: Apache-2.0
/** Defines the configuration, status and events of one BGP peer of this node. */
import type { PeerDial } from '../lib/peer-sockets.ts'
import type { SocketAddress } from '../lib/sockets.ts'
import type { OwnAddresses } from './attributes.ts'
import type { Config } from './negotiate.ts'
import type { Counts } from './rib.ts'
import type { SessionView } from './view.ts'

/** Reason why a BGP peer is not being dialed: an error code from docs/errors.md and a message. */
export type Withheld = Readonly<{
  reason:
    | 'notListening'
    | 'sourceAddressMissing'
    | 'noNeighbour'
    | 'interfaceMissing'
    | 'waitsForBfd'
    | 'nodeLeaving'
    | 'bgpSessionConflict'
  message: string
}>

/** Dial blockers that persist until an administrator changes the node. The others may clear at any moment. */
const LASTING: ReadonlySet<Withheld['reason']> = new Set(['notListening', 'sourceAddressMissing', 'interfaceMissing'])

/**
 * Returns why this node cannot establish a session with the BGP peer until an administrator changes the node, or null
 * if nothing of that kind blocks it.
 */
export function whyDeaf({ withheld, session }: Pick<PeerView, 'withheld' | 'session'>): string | null {
  return withheld && LASTING.has(withheld.reason) && session.state !== 'Established' ? withheld.message : null
}

export type Dial = Omit<PeerDial, 'timeoutMs'>

/** Address and socket options for dialing a BGP peer, or the reason why it cannot be dialed. */
export type PeerReach = Readonly<{ dial: Dial; withheld: null }> | Readonly<{ dial: null; withheld: Withheld }>

/** Desired configuration of one BGP peer: its name, session parameters and transport. */
export type PeerSetup = Readonly<{ name: string; config: Config; reach: PeerReach }>

/** Status of a BGP peer. `withheld` is null if the peer is being dialed or may connect to us. */
export type PeerView = Readonly<{
  name: string
  /** Socket address of the peer, or null if unknown. */
  to: SocketAddress | null
  withheld: Withheld | null
  session: SessionView
  routes: Counts
  /** Number of prefixes in UPDATEs received since the session came up. Received routes are never used. */
  received: Readonly<{ announced: number; withdrawn: number }>
}>

export type PeerEvent =
  /** The session is Established. `warning` is set if it lacks a capability that the configuration requests. */
  | Readonly<{ type: 'up'; peer: string; local: SocketAddress | null; warning?: string }>
  /** An Established session has ended. */
  | Readonly<{ type: 'down'; peer: string; why: string }>
  /** A connection attempt has failed before reaching Established, and will be retried. */
  | Readonly<{ type: 'failed'; peer: string; why: string }>

/** Returns the local next hop addresses for a BGP peer. `local` is the local end of the connection. */
export type OwnAddressesOf = (peer: string, local: SocketAddress) => OwnAddresses
