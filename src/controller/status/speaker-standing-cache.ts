// SPDX-License-Identifier: Apache-2.0
import { isDeepStrictEqual } from 'node:util'
import { buildPublishedClusterState } from '../../cluster-state/published-cluster-state.ts'
import { parseStandings, type SpeakerStanding } from '../../findings/speaker-standing.ts'
import { setEvictingOldest } from '../../lib/bounded-map.ts'
import type { ObjectWatchEvent } from '../../lib/kube-object.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import { findGoneSpeakers, parseConfigurationState, type SpeakerPresence } from '../../model/configuration-state.ts'
import type { ClusterState } from '../../plan/planner-input.ts'

/** Kubernetes supports this many nodes. A compromised speaker can create objects with arbitrary names. */
const MAX_SPEAKERS = 5000

type SpeakerEntry = SpeakerPresence & Readonly<{ standing: SpeakerStanding | undefined }>

/** Keeps what the speakers' ConfigurationStates say about their rank and their presence. */
export class SpeakerStandingCache {
  readonly #speakers = new Map<string, SpeakerEntry>()
  #clusterState: ClusterState | null = null

  /** Handles a watch event, and returns whether a speaker has appeared, stopped or disappeared. */
  onEvent({ type, object }: ObjectWatchEvent): boolean {
    if (object.kind !== 'ConfigurationState') return false

    const state = parseConfigurationState(object)
    const { node, hasStopped } = state
    const before = this.#speakers.get(node)
    const now = type === 'applied' ? { node, hasStopped, standing: parseStandings([state]).get(node) } : undefined
    if (isDeepStrictEqual(before, now)) return false

    if (now) setEvictingOldest(this.#speakers, { key: node, value: now, maxSize: MAX_SPEAKERS })
    else this.#speakers.delete(node)

    this.#clusterState = null
    return before?.hasStopped !== now?.hasStopped
  }

  /** Reports whether the node's speaker has a ConfigurationState. */
  has(node: string): boolean {
    return this.#speakers.has(node)
  }

  listSpeakers(): Iterable<SpeakerPresence> {
    return this.#speakers.values()
  }

  /** Returns the planner's input. The speaker of a reachable node counts as alive until it says that it has stopped. */
  getClusterState(model: ConfigModel): ClusterState {
    if (this.#clusterState?.model === model) return this.#clusterState

    const speakers = [...this.#speakers.values()]
    const standings = new Map(speakers.flatMap(({ node, standing }) => (standing ? [[node, standing] as const] : [])))
    this.#clusterState = buildPublishedClusterState(model, { standings, dead: findGoneSpeakers(speakers, model.nodes) })
    return this.#clusterState
  }
}
