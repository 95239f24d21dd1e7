// SPDX-License-Identifier: Apache-2.0
import type { PeerEvent, Withheld } from '../../../bgp/peer-setup.ts'
import type { Model } from '../../../model/model.ts'
import type { PeerRoute } from '../../../plan/bgp.ts'

/**
 * `impossible`: no session is possible before the BGPPeer or this speaker is configured differently. Reported once.
 * `renamed`: another BGPPeer has taken over the sessions of this one.
 * `conflictsChanged`: a conflict with the session of another daemon has begun or ended.
 */
export type SessionNews =
  | PeerEvent
  | Readonly<{ type: 'impossible'; peer: string; why: string }>
  | Readonly<{ type: 'renamed'; peer: string }>
  | Readonly<{ type: 'conflictsChanged' }>

/**
 * How a session that is not attempted is reported. A conflict counts as a failed attempt, which becomes an Event only if
 * it lasts, because it is expected for some seconds during a migration from MetalLB.
 */
export const WITHHELD_EVENTS: Partial<Record<Withheld['reason'], 'impossible' | 'failed'>> = {
  notListening: 'impossible',
  bgpSessionConflict: 'failed',
}

/** The sessions with routers, as the Speaker sees them. */
export interface Routing {
  /** This node is leaving: it still announces, but asks routers to prefer others. */
  readonly isDraining: boolean
  /** Routers can connect to us. */
  readonly listens: boolean
  /** BGPPeers of this node that can have no session with it at present, and why. */
  readonly deaf: ReadonlyMap<string, string>
  /** The listener is called when `isDraining` or `deaf` has changed. */
  onChange(listener: () => void): void
  /** Takes a changed configuration. */
  configured(model: Model): void
  /** Replaces all that this node announces for the Service. */
  set(service: string, routes: readonly PeerRoute[]): void
  /** All Services were `set` once: any other route that a peer still has from us is stale. */
  planned(): void
  /** Everything that had to be planned was planned and `set`. */
  settled(): void
  /** Ends each session in the way that was agreed with the router. */
  stop(): Promise<void>
}
