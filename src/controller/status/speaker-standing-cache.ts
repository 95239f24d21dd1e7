// SPDX-License-Identifier: Apache-2.0
import { buildPublishedClusterState } from '../../cluster-state/published-cluster-state.ts'
import { parseStandings, type SpeakerStanding } from '../../findings/speaker-standing.ts'
import { setEvictingOldest } from '../../lib/bounded-map.ts'
import type { ObjectWatchEvent } from '../../lib/kube-object.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import { parseConfigurationState } from '../../model/configuration-state.ts'
import type { ClusterState } from '../../plan/planner-input.ts'

/** Kubernetes supports this many nodes. A compromised speaker can create objects with arbitrary names. */
const MAX_STANDINGS = 5000

/** Keeps the standings in the speakers' ConfigurationStates, and the planner's input that follows from them. */
export class SpeakerStandingCache {
  readonly #standings = new Map<string, SpeakerStanding>()
  #clusterState: ClusterState | null = null

  /** Handles a watch event. Ignores all objects except ConfigurationStates. */
  onEvent({ type, object }: ObjectWatchEvent): void {
    if (object.kind !== 'ConfigurationState') return

    const state = parseConfigurationState(object)
    const standing = type === 'applied' && parseStandings([state]).get(state.node)
    if (standing) setEvictingOldest(this.#standings, { key: state.node, value: standing, maxSize: MAX_STANDINGS })
    else this.#standings.delete(state.node)

    this.#clusterState = null
  }

  /** Returns the planner's input. It assumes that the speaker of every reachable node is alive. */
  getClusterState(model: ConfigModel): ClusterState {
    if (this.#clusterState?.model !== model) {
      this.#clusterState = buildPublishedClusterState(model, { standings: this.#standings })
    }
    return this.#clusterState
  }
}
