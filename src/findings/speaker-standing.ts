// SPDX-License-Identifier: Apache-2.0
/**
 * Writes and reads `ConfigurationState.status.standing`, the state by which the speakers rank a node. It has the
 * speaker's memberlist metadata in the same encoding, so every reader ranks the node by exactly what the speakers know.
 */
import * as v from 'valibot'
import type { ConfigurationState, StatusField } from '../model/configuration-state.ts'
import { type EntriesOf, parseOrNull } from '../model/schema.ts'
import { decodeSpeakerMetadata, encodeSpeakerMetadata, type SpeakerMetadata } from '../plan/members/node-meta.ts'

/** `metadata` is null without a memberlist. The flags then decide, because the speaker assumes them for all nodes. */
export type SpeakerStanding = Readonly<{
  metadata: SpeakerMetadata | null
  ignoreExcludeLabel: boolean | null
  drainOnCordon: boolean
  prefersReady: boolean
}>

/** The standing of each node whose speaker has published one. That of a dead speaker is the last that it wrote. */
export type SpeakerStandings = ReadonlyMap<string, SpeakerStanding>

/** Replaces the metadata that ranks no node, so that it causes no write. The instance ID must also stay secret. */
const UNRANKED_METADATA = { instanceId: '', bfdPort: 0, macs: [], mtu: 0, reachableGateways: new Set<string>() }

/** Builds `status.standing`. */
export function buildStandingStatus({ metadata, ignoreExcludeLabel, drainOnCordon, prefersReady }: SpeakerStanding) {
  const bytes = metadata && encodeSpeakerMetadata({ ...metadata, ...UNRANKED_METADATA })

  return {
    ...(bytes && { metadata: bytes.toBase64() }),
    ...(ignoreExcludeLabel !== null && { ignoreExcludeLabel }),
    drainOnCordon,
    prefersReady,
  }
}

const Metadata = v.pipe(
  v.string(),
  v.transform((text) => decodeSpeakerMetadata(Buffer.from(text, 'base64'))),
  v.check((metadata) => metadata !== null),
)

const Standing = v.object({
  metadata: v.nullish(Metadata, null),
  ignoreExcludeLabel: v.nullish(v.boolean(), null),
  drainOnCordon: v.boolean(),
  prefersReady: v.boolean(),
} satisfies EntriesOf<StatusField<'standing'>>)

/** Parses the standings in untrusted ConfigurationStates. A node whose standing is missing or invalid has no entry. */
export function parseStandings(states: readonly ConfigurationState[]): SpeakerStandings {
  const standings = new Map<string, SpeakerStanding>()
  for (const { node, status } of states) {
    const standing = parseOrNull(Standing, status.standing)
    if (standing) standings.set(node, standing)
  }
  return standings
}
