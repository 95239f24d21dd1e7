// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the speaker's admin API endpoints under /api/v1/, which show what it announces and why it skips the other
 * Services.
 */
import type { UnstructuredObject } from '../lib/unstructured.ts'
import { VERSION } from '../lib/version.ts'
import type { AdminApiHandlers } from '../server/admin-endpoints.ts'
import type { RecentLogBuffer } from '../server/recent-log-buffer.ts'
import { ANNOUNCE_PROTOCOLS } from './announce-decision-log.ts'
import type { BgpPeerStats } from './bgp/peer-stats.ts'
import { buildPeersResponse } from './bgp/peers-response.ts'
import type { MembersResponse } from './membership/memberlist-debug.ts'
import type { SpeakerStateView } from './read-only-state-view.ts'

export type SpeakerEndpointSources = Readonly<{
  view: SpeakerStateView
  history: RecentLogBuffer
  members(): MembersResponse
  peers: BgpPeerStats
}>

/** Creates the handlers of the speaker's admin API: `state`, `plan`, `peers`, `members` and `history`. */
export function createSpeakerEndpoints({ view, history, members, peers }: SpeakerEndpointSources): AdminApiHandlers {
  const { node, configuration } = view
  return {
    state: () => ({
      program: 'speaker',
      version: VERSION,
      node,
      configured: configuration.model !== null,
      problems: configuration.problems,
      addresses: listAnnouncedAddresses(view),
      conflicts: view.conflicts.active(),
    }),
    plan: () => ({ node, services: listServiceDecisions(view) }),
    peers: () => buildPeersResponse(peers),
    members,
    history: () => history.buildResponse(),
  }
}

/** Yields the addresses for which this node replies to ARP/NDP, with their counters. */
function* listAnnouncedAddresses({ counters }: SpeakerStateView): Generator<UnstructuredObject> {
  yield* counters().addresses
}

function* listServiceDecisions({ decisions }: SpeakerStateView): Generator<UnstructuredObject> {
  for (const protocol of ANNOUNCE_PROTOCOLS) {
    for (const [service, { ips, skipReason }] of decisions(protocol)) {
      if (ips.length > 0) yield { service, protocol, announce: true, ips }
      else yield { service, protocol, announce: false, ...skipReason }
    }
  }
}
