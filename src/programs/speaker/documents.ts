// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the speaker's admin API endpoints under /api/v1/, which show what it announces and why it skips the other
 * Services.
 */
import type { UnstructuredObject } from '../../lib/unchecked.ts'
import { VERSION } from '../../lib/version.ts'
import type { AdminApiHandlers } from '../listeners/documents.ts'
import type { FlightRecorder } from '../listeners/history.ts'
import { ANNOUNCE_PROTOCOLS } from './decisions.ts'
import type { MembersResponse } from './ring/memberlist-debug.ts'
import { buildPeersResponse } from './routers/peers-document.ts'
import type { BgpPeerStats } from './routers/peers-readings.ts'
import type { SpeakerSnapshot } from './speaker-view.ts'

export type SpeakerEndpointSources = Readonly<{
  view: SpeakerSnapshot
  history: FlightRecorder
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
function* listAnnouncedAddresses({ counters }: SpeakerSnapshot): Generator<UnstructuredObject> {
  yield* counters().addresses
}

function* listServiceDecisions({ decisions }: SpeakerSnapshot): Generator<UnstructuredObject> {
  for (const protocol of ANNOUNCE_PROTOCOLS) {
    for (const [service, { ips, why }] of decisions(protocol)) {
      if (ips.length > 0) yield { service, protocol, announce: true, ips }
      else yield { service, protocol, announce: false, ...why }
    }
  }
}
