// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the speaker's admin API endpoints under /api/v1/, which show what it announces and why it skips the other
 * Services.
 */
import type { Fields } from '../../lib/unchecked.ts'
import { VERSION } from '../../lib/version.ts'
import type { Documents } from '../listeners/documents.ts'
import type { History } from '../listeners/history.ts'
import { PROTOCOLS } from './decisions.ts'
import type { MembersDocument } from './ring/memberlist-debug.ts'
import { peersDocument } from './routers/peers-document.ts'
import type { PeerReadings } from './routers/peers-readings.ts'
import type { SpeakerView } from './speaker-view.ts'

export type DocumentSources = Readonly<{
  view: SpeakerView
  history: History
  members(): MembersDocument
  peers: PeerReadings
}>

/** Creates the handlers of the speaker's admin API: `state`, `plan`, `peers`, `members` and `history`. */
export function speakerDocuments({ view, history, members, peers }: DocumentSources): Documents {
  const { node, configuration } = view
  return {
    state: () => ({
      program: 'speaker',
      version: VERSION,
      node,
      configured: configuration.model !== null,
      problems: configuration.problems,
      addresses: addressesOf(view),
      conflicts: view.conflicts.active(),
    }),
    plan: () => ({ node, services: servicesOf(view) }),
    peers: () => peersDocument(peers),
    members,
    history: () => history.document(),
  }
}

/** Yields the addresses for which this node replies to ARP/NDP, with their counters. */
function* addressesOf({ counters }: SpeakerView): Generator<Fields> {
  yield* counters().addresses
}

function* servicesOf({ decisions }: SpeakerView): Generator<Fields> {
  for (const protocol of PROTOCOLS) {
    for (const [service, { ips, why }] of decisions(protocol)) {
      if (ips.length > 0) yield { service, protocol, announce: true, ips }
      else yield { service, protocol, announce: false, ...why }
    }
  }
}
