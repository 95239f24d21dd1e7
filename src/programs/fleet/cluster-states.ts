// SPDX-License-Identifier: Apache-2.0
import type { Clock } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import type { RemoteClusters } from './others/other-clusters.ts'

/** Whether a remote cluster is readable, and since when. `problem` is '' if it is readable. */
type ClusterState = Readonly<{ isReached: boolean; sinceMs: number; problem: string; code: string }>

/** Tracks since when each remote cluster has been readable or unreadable, and logs each transition once. */
export class ClusterStates {
  readonly #states = new Map<string, ClusterState>()
  readonly #clock: Clock
  readonly #log: Log

  constructor(clock: Clock, log: Log) {
    this.#clock = clock
    this.#log = log
  }

  /** Connectivity of all remote clusters, keyed by cluster name. */
  get all(): ReadonlyMap<string, ClusterState> {
    return this.#states
  }

  /** Updates the connectivity of all remote clusters and drops those that were removed. */
  compare(others: RemoteClusters): void {
    const { names } = others
    for (const name of this.#states.keys()) if (!names.includes(name)) this.#states.delete(name)
    for (const name of names) {
      const problem = others.problemOf(name)
      const isReached = others.get(name)?.isAlive ?? false
      if (!problem && !isReached) continue // The cluster's state is not known yet.
      this.#set(name, { isReached, problem: problem?.message ?? '', code: problem?.code ?? '' })
    }
  }

  #set(cluster: string, state: Omit<ClusterState, 'sinceMs'>): void {
    const before = this.#states.get(cluster)
    const nowMs = this.#clock.wallMs()
    const sinceMs = before?.isReached === state.isReached ? before.sinceMs : nowMs
    this.#states.set(cluster, { ...state, sinceMs })
    if (before?.code === state.code) return
    if (state.code !== '') this.#log.warn(state.problem, { code: state.code, details: { cluster } })
    else if (before) {
      const awaySeconds = Math.round((nowMs - before.sinceMs) / 1000)
      this.#log.info(`cluster ${cluster} can be read again`, { details: { cluster, awaySeconds } })
    }
  }
}
