// SPDX-License-Identifier: Apache-2.0
/**
 * Compares the local pools with those of the remote clusters, and reports overlaps in the ConfigurationState `fleet`.
 */
import { isDeepStrictEqual } from 'node:util'
import { ConfigProblemLogger, formatConfigErrorSummary } from '../../../daemon/config-problem-logger.ts'
import { buildConfigurationStateStatus } from '../../../daemon/configuration-state-status.ts'
import type { Clock } from '../../../lib/clock.ts'
import type { Problem } from '../../../lib/config-problem.ts'
import type { KubeObject, StatusWrite } from '../../../lib/kube-object.ts'
import type { Log } from '../../../lib/log.ts'
import type { UnstructuredObject } from '../../../lib/unstructured.ts'
import { findCrossClusterPoolProblems } from '../policy/pool-overlaps.ts'

export type PoolOverlapCheckerOptions = Readonly<{
  self: string
  namespace: string
  writer: Readonly<{ enqueueStatus(write: StatusWrite): void }>
  /** Returns whether this replica is the leader and may write. */
  isLeader(): boolean
  clock: Clock
  log: Log
}>

/** Name of the fleet controller's ConfigurationState. */
const STATE_NAME = 'fleet'
const CONDITION_TYPE = 'fleetPoolsValid'

/** Reports local IPAddressPools that overlap the pools of remote clusters. */
export class PoolOverlapChecker {
  readonly #options: PoolOverlapCheckerOptions
  readonly #log: ConfigProblemLogger
  #problems: readonly Problem[] = []
  /** The fields that determine overlaps, from the pools that were compared last. */
  #compared: readonly unknown[] = []
  /** Status of the ConfigurationState in the API server, or null if it does not exist. */
  #storedStatus: UnstructuredObject | null = null
  /** The stored status, or the status queued for writing since then. */
  #latestStatus: UnstructuredObject | null = null

  constructor(options: PoolOverlapCheckerOptions) {
    this.#options = options
    this.#log = new ConfigProblemLogger(options.log, (problem) => problem)
  }

  /** Overlaps between the local pools and those of remote clusters. */
  get problems(): readonly Problem[] {
    return this.#problems
  }

  /** Records the status of the ConfigurationState from a watch event. */
  setStoredStatus(status: UnstructuredObject | null): void {
    this.#storedStatus = status
    this.#latestStatus = status
  }

  /** Discards the queued status, which may never have been sent. Call it when this replica becomes the leader. */
  onStartedLeading(): void {
    this.#latestStatus = this.#storedStatus
  }

  /**
   * Checks the local pools for overlaps with the remote pools, which are keyed by cluster. The leader also updates the
   * ConfigurationState.
   */
  checkOverlaps(localPools: readonly KubeObject[], remotePools: ReadonlyMap<string, readonly KubeObject[]>): void {
    const { self, namespace, writer, isLeader, clock } = this.#options

    // Problems are reported for the last cluster in the list, which is the local one.
    const remoteClusters = [...remotePools].map(([name, pools]) => ({ name: `cluster ${name}`, pools }))
    const clusters = [...remoteClusters, { name: self, pools: localPools }]

    // The search for overlaps is repeated only if a field that affects its result has changed.
    const comparedFields = clusters.map(({ name, pools }) => [name, ...pools.map(extractComparedFields)])
    if (!isDeepStrictEqual(comparedFields, this.#compared)) {
      this.#compared = comparedFields
      this.#problems = findCrossClusterPoolProblems(clusters)
    }

    if (!isLeader()) return
    this.#log.report(this.#problems)

    const summary = formatConfigErrorSummary(this.#problems)
    const status = buildConfigurationStateStatus({
      type: CONDITION_TYPE,
      summary,
      currentStatus: this.#latestStatus,
      wallMs: clock.wallMs(),
    })
    if (!status) return // The status is already up to date.

    this.#latestStatus = status
    writer.enqueueStatus({
      object: { kind: 'ConfigurationState', namespace, name: STATE_NAME },
      status,
      annotations: {},
    })
  }
}

function extractComparedFields({ metadata: { name, annotations }, spec }: KubeObject): readonly unknown[] {
  return [name, annotations, spec]
}
