// SPDX-License-Identifier: Apache-2.0
/** Builds the standings that speakers publish. */
import { buildStandingStatus, type SpeakerStanding } from '../../../../src/findings/speaker-standing.ts'
import { createInitialSpeakerMetadata, type SpeakerMetadata } from '../../../../src/plan/members/node-meta.ts'

/** Builds the standing of a healthy speaker with the default flags, apart from the given metadata and flags. */
export function buildStanding(
  metadata: Partial<SpeakerMetadata> = {},
  flags: Partial<SpeakerStanding> = {},
): SpeakerStanding {
  const initial = createInitialSpeakerMetadata({ bfdPort: 0, instanceId: '' })
  const healthy = { ...initial, announces: true, prefersReady: true }

  return {
    metadata: { ...healthy, ...metadata },
    ignoreExcludeLabel: null,
    drainOnCordon: false,
    prefersReady: true,
    ...flags,
  }
}

/** Builds the facts about running speakers. Those without an entry in `standings` are healthy. */
export function buildSpeakerFacts(nodes: readonly string[], standings: Readonly<Record<string, SpeakerStanding>> = {}) {
  return {
    speakers: new Map(nodes.map((node) => [node, {}])),
    standings: new Map(nodes.map((node) => [node, standings[node] ?? buildStanding()])),
  }
}

/** Builds the field `standing` of a ConfigurationState's status. */
export function buildStandingField(...overrides: Parameters<typeof buildStanding>) {
  return { standing: buildStandingStatus(buildStanding(...overrides)) }
}
