// SPDX-License-Identifier: Apache-2.0

import type { BgpStopReason } from '../../bgp/fsm.ts'
import type { BgpSessionStatus } from '../../bgp/session-status.ts'
import { truncateUtf8 } from '../../lib/truncate-utf8.ts'
import type { Peer } from '../../model/peer/peer.ts'
import type { NodeDrainReason } from './graceful-shutdown.ts'

/**
 * Maximum length of a BGP shutdown communication in bytes (RFC 8203). RFC 9003 allows more, but some routers implement
 * only RFC 8203.
 */
const MAX_SHUTDOWN_MESSAGE_BYTES = 128

/**
 * Chooses how a stopping speaker ends its session with a BGP peer. A peer that retains the routes through graceful
 * restart (RFC 4724) gets no NOTIFICATION, unless the node is leaving. All other peers get a shutdown communication
 * after the routes are drained.
 */
export function chooseSessionStopReason(
  { gracefulRestart }: Pick<Peer, 'gracefulRestart'>,
  drainReason: NodeDrainReason | null,
  session: Pick<BgpSessionStatus, 'received'>,
): BgpStopReason {
  if (gracefulRestart && drainReason === null && mayKeepRoutes(session)) return { kind: 'restart', text: '' }
  return createDrainStopReason(drainReason?.message ?? 'the speaker is stopping')
}

/**
 * Returns a stop reason for a BGP session that first drains its routes and then ends it with `message` as the shutdown
 * communication.
 */
export function createDrainStopReason(message: string): BgpStopReason {
  return { kind: 'drain', text: truncateUtf8(`metallb: ${message}`, MAX_SHUTDOWN_MESSAGE_BYTES) }
}

/**
 * Returns false for a peer whose OPEN lacks the graceful restart capability, because it drops the routes when the
 * connection closes. A peer that has sent no OPEN yet has no routes to drop.
 */
function mayKeepRoutes({ received }: Pick<BgpSessionStatus, 'received'>): boolean {
  return received === null || received.capabilities.some(({ type }) => type === 'gracefulRestart')
}
