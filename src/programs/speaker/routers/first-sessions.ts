// SPDX-License-Identifier: Apache-2.0
import type { PeerView } from '../../../bgp/peer-setup.ts'
import { list } from '../../../model/wording.ts'
import { isEstablished } from './peers-readings.ts'

/**
 * Longer than routers need for a new session. A router that does not answer must not stop a rolling update, so this is
 * also what it costs on each node.
 */
const PATIENCE_MS = 10_000

/**
 * What a speaker waits for after its start, or null: one session with each router, so that a rolling update takes the
 * routes of the next node only when this one has its own again. `sinceMs` is the time since it knows its BGPPeers.
 */
export function firstSessionsLack(
  peers: Iterable<Pick<PeerView, 'name' | 'withheld' | 'session'>>,
  sinceMs: number,
): string | null {
  if (sinceMs >= PATIENCE_MS) return null
  const missing = [...peers].filter((peer) => isExpected(peer) && peer.session.counters.ups === 0)
  return missing.length === 0 ? null : `waits for the first session with ${list(missing.map(({ name }) => name))}`
}

/** A conflict counts: during a migration, MetalLB's FRR has the session until the controller removes it from this node. */
function isExpected({ withheld }: Pick<PeerView, 'withheld'>): boolean {
  return withheld === null || withheld.reason === 'bgpSessionConflict'
}

/** Whether this node has BGP peers, and a session with none of them, so that it announces no routes. */
export function isUnheard(peers: readonly Readonly<{ session: Pick<PeerView['session'], 'state'> }>[]): boolean {
  return peers.length > 0 && !peers.some(isEstablished)
}
