// SPDX-License-Identifier: Apache-2.0
/** A BGP peer of this node: its setup, its state and its events. */
import type { PeerDial } from '../lib/peer-sockets.ts'
import type { SocketAddress } from '../lib/sockets.ts'
import type { OwnAddresses } from './attributes.ts'
import type { Config } from './negotiate.ts'
import type { Counts } from './rib.ts'
import type { SessionView } from './view.ts'

/** Why a peer is not dialled: a code from docs/errors.md, and a message. */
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

/** Reasons that last until somebody changes the node. The others may end at any moment. */
const LASTING: ReadonlySet<Withheld['reason']> = new Set(['notListening', 'sourceAddressMissing', 'interfaceMissing'])

/** Why this node cannot have a session with the peer until somebody changes the node; null: it can. */
export function whyDeaf({ withheld, session }: Pick<PeerView, 'withheld' | 'session'>): string | null {
  return withheld && LASTING.has(withheld.reason) && session.state !== 'Established' ? withheld.message : null
}

export type Dial = Omit<PeerDial, 'timeoutMs'>

/** The peer's address and how to dial it, or why it cannot be dialled. */
export type PeerReach = Readonly<{ dial: Dial; withheld: null }> | Readonly<{ dial: null; withheld: Withheld }>

export type PeerSetup = Readonly<{ name: string; config: Config; reach: PeerReach }>

/** The state of a peer. `withheld` null: it is dialled, or waits to be dialled. */
export type PeerView = Readonly<{
  name: string
  /** The peer's address, if it is known. */
  to: SocketAddress | null
  withheld: Withheld | null
  session: SessionView
  routes: Counts
  /** Routes in received UPDATEs since the session came up. None of them is used. */
  received: Readonly<{ announced: number; withdrawn: number }>
}>

export type PeerEvent =
  /** `warning`: the session lacks something that its configuration asks for. */
  | Readonly<{ type: 'up'; peer: string; local: SocketAddress | null; warning?: string }>
  /** The session was Established. */
  | Readonly<{ type: 'down'; peer: string; why: string }>
  /** The session was not Established; the next attempt follows. */
  | Readonly<{ type: 'failed'; peer: string; why: string }>

/** Our next hops for this peer; `local` is our end of the connection. */
export type OwnAddressesOf = (peer: string, local: SocketAddress) => OwnAddresses
