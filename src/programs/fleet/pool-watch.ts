// SPDX-License-Identifier: Apache-2.0
/**
 * Compares the local pools with those of the remote clusters, and reports overlaps in the ConfigurationState `fleet`.
 */
import { isDeepStrictEqual } from 'node:util'
import { type ClusterPools, fleetProblems } from '../../fleet/overlaps.ts'
import type { Clock } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import type { KubeObject, StatusWrite } from '../../lib/object.ts'
import type { Problem } from '../../lib/problem.ts'
import type { Fields } from '../../lib/unchecked.ts'
import { nextConfigurationState } from '../daemon/configuration-state.ts'
import { ProblemLog, summaryOf } from '../daemon/problem-log.ts'

export type PoolWatchOptions = Readonly<{
  self: string
  namespace: string
  writer: Readonly<{ status(write: StatusWrite): void }>
  /** Returns whether this replica is the leader and may write. */
  leads(): boolean
  clock: Clock
  log: Log
}>

/** Name of the fleet controller's ConfigurationState. */
const NAME = 'fleet'
const CONDITION = 'fleetPoolsValid'

/** Reports local IPAddressPools that overlap the pools of remote clusters. */
export class PoolWatch {
  readonly #options: PoolWatchOptions
  readonly #log: ProblemLog
  #problems: readonly Problem[] = []
  /** The fields that determine overlaps, from the pools that were compared last. */
  #compared: readonly unknown[] = []
  /** Status of the ConfigurationState in the API server, or null if it does not exist. */
  #found: Fields | null = null
  /** The stored status, or the status queued for writing since then. */
  #said: Fields | null = null

  constructor(options: PoolWatchOptions) {
    this.#options = options
    this.#log = new ProblemLog(options.log, (problem) => problem)
  }

  /** Overlaps between the local pools and those of remote clusters. */
  get problems(): readonly Problem[] {
    return this.#problems
  }

  /** Records the status of the ConfigurationState from a watch event. */
  take(status: Fields | null): void {
    this.#found = this.#said = status
  }

  /** Discards the queued status, which may never have been sent. Call it when this replica becomes the leader. */
  begin(): void {
    this.#said = this.#found
  }

  /**
   * Checks the local pools for overlaps with the remote pools, which are keyed by cluster. The leader also updates the
   * ConfigurationState.
   */
  compare(own: readonly KubeObject[], others: ReadonlyMap<string, readonly KubeObject[]>): void {
    const { self, namespace, writer, leads, clock } = this.#options
    const clusters = [...others].map(([name, pools]) => ({ name: `cluster ${name}`, pools }))
    const all = [...clusters, { name: self, pools: own }]
    const compared = all.map(({ name, pools }) => [name, ...pools.map(comparedOf)])
    if (!isDeepStrictEqual(compared, this.#compared)) {
      this.#compared = compared
      this.#problems = overlapsOfLast(all)
    }
    if (!leads()) return
    this.#log.report(this.#problems)
    const summary = summaryOf(this.#problems)
    const status = nextConfigurationState({ type: CONDITION, summary, said: this.#said, wallMs: clock.wallMs() })
    if (!status) return
    this.#said = status
    writer.status({ object: { kind: 'ConfigurationState', namespace, name: NAME }, status, annotations: {} })
  }
}

function comparedOf({ metadata: { name, annotations }, spec }: KubeObject): readonly unknown[] {
  return [name, annotations, spec]
}

/**
 * Returns all overlaps that involve the last cluster in the list. An overlap is attributed to the later of its
 * clusters, so none is missed.
 */
function overlapsOfLast(clusters: readonly ClusterPools[]): readonly Problem[] {
  return fleetProblems(clusters).flatMap(({ cluster, problem }) => {
    return cluster === clusters.length - 1 && problem.code === 'poolOverlapsCluster' ? problem : []
  })
}
