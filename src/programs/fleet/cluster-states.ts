// SPDX-License-Identifier: Apache-2.0
import type { Clock } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import type { RemoteClusters } from './others/other-clusters.ts'

/** Since when a cluster can be read, or not. `problem` is '' if it can. */
type ClusterState = Readonly<{ isReached: boolean; sinceMs: number; problem: string; code: string }>

/** Remembers since when each other cluster can be read or not, and logs each change once. */
export class ClusterStates {
  readonly #states = new Map<string, ClusterState>()
  readonly #clock: Clock
  readonly #log: Log

  constructor(clock: Clock, log: Log) {
    this.#clock = clock
    this.#log = log
  }

  /** By cluster. */
  get all(): ReadonlyMap<string, ClusterState> {
    return this.#states
  }

  /** Looks at all clusters. */
  compare(others: RemoteClusters): void {
    const { names } = others
    for (const name of this.#states.keys()) if (!names.includes(name)) this.#states.delete(name)
    for (const name of names) {
      const problem = others.problemOf(name)
      const isReached = others.get(name)?.isAlive ?? false
      if (!problem && !isReached) continue // nobody knows yet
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
