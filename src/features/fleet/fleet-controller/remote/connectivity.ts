// SPDX-License-Identifier: Apache-2.0
import type { Clock } from '../../../../lib/clock.ts'
import type { Log } from '../../../../lib/log.ts'
import type { RemoteClusterReader } from './remote-cluster-manager.ts'

/** Whether a remote cluster is readable, and since when. `problem` is '' if it is readable. */
type ClusterConnectivity = Readonly<{ isReachable: boolean; sinceMs: number; problem: string; code: string }>

/** Tracks since when each remote cluster has been readable or unreadable, and logs each transition once. */
export class ClusterConnectivityTracker {
  readonly #states = new Map<string, ClusterConnectivity>()
  readonly #clock: Clock
  readonly #log: Log

  constructor(clock: Clock, log: Log) {
    this.#clock = clock
    this.#log = log
  }

  /** Connectivity of all remote clusters, keyed by cluster name. */
  get all(): ReadonlyMap<string, ClusterConnectivity> {
    return this.#states
  }

  /** Updates the connectivity of all remote clusters and drops those that were removed. */
  update(remotes: RemoteClusterReader): void {
    const { names } = remotes
    for (const name of this.#states.keys()) {
      if (!names.includes(name)) this.#states.delete(name)
    }

    for (const name of names) {
      const problem = remotes.getProblem(name)
      const isReachable = remotes.get(name)?.isAlive ?? false

      // The state is unknown while the connection is being established, or while the cache is only briefly stale.
      const isStateKnown = isReachable || problem
      if (isStateKnown) this.#set(name, { isReachable, problem: problem?.message ?? '', code: problem?.code ?? '' })
    }
  }

  /** Stores the connectivity of a cluster. Logs a new kind of problem, and the recovery from one. */
  #set(cluster: string, state: Omit<ClusterConnectivity, 'sinceMs'>): void {
    const previous = this.#states.get(cluster)
    const nowMs = this.#clock.wallMs()
    const sinceMs = previous?.isReachable === state.isReachable ? previous.sinceMs : nowMs
    this.#states.set(cluster, { ...state, sinceMs })

    if (previous?.code === state.code) return
    const hasProblem = state.code !== ''
    if (hasProblem) {
      this.#log.warn(state.problem, { code: state.code, details: { cluster } })
    } else if (previous) {
      const outageSeconds = Math.round((nowMs - previous.sinceMs) / 1000)
      this.#log.info(`cluster ${cluster} can be read again`, { details: { cluster, outageSeconds } })
    }
  }
}
