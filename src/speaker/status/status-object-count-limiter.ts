// SPDX-License-Identifier: Apache-2.0
/**
 * Limits the number of per-node status objects in the cluster. While the total is small, every node writes one object
 * for each Service that it announces. Above the limit, each Service gets an object from only one node, the Service's
 * reporter. That mode is called *sampling*.
 *
 * The nodes need not agree on the mode. Each node compares its number of Services with its own share of
 * `MAX_PER_NODE_BGP_STATUSES`, and samples if it exceeds that share. The objects of all nodes that do not sample
 * therefore stay within the limit.
 */

import { MAX_PER_NODE_BGP_STATUSES } from '../../daemon/write-rate-limits.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import { LastValueInterner, type ServiceStatusKind } from './service-status-kinds.ts'

/**
 * How long a node keeps its status object for a Service after another node becomes responsible for reporting that
 * Service. The new node may write its own object minutes later.
 */
export const STATUS_RETENTION_MS = 600_000

export type StatusObjectCountLimiterOptions<Content> = Readonly<{
  statusKind: Pick<ServiceStatusKind<Content>, 'same'>
  clock: Clock
  /** Returns the nodes with a live speaker. */
  liveSpeakers(): ReadonlySet<string>
  /**
   * Returns the number of Services that this node announces, including those not yet passed to `set`. Counting only the
   * calls of `set` would reach the limit midway through a bulk change. All earlier Services would then be re-evaluated
   * in a single event loop iteration.
   */
  countServices?(): number
  /** Returns whether this node is the Service's designated reporter when sampling is active. */
  isReporter(service: string): boolean
  /** Returns whether this node has a status object for the Service. */
  isWritten(service: string): boolean
  /** Sets the content of this node's status object for the Service; null if it should have none. */
  publish(service: string, content: Content | null): void
}>

/** Selects the Services for which this node writes a per-node status object. */
export class StatusObjectCountLimiter<Answer> {
  readonly #options: StatusObjectCountLimiterOptions<Answer>
  readonly #interner: LastValueInterner<Answer>
  /** Status content of each Service that this node announces. */
  readonly #contents = new Map<string, Answer>()
  /** Services for which this node writes a status object. */
  readonly #published = new Set<string>()
  /** Expiry timers of the status objects that are retained although another node is now their reporter. */
  readonly #retained = new Map<string, Timer>()
  #isSampling = false

  constructor(options: StatusObjectCountLimiterOptions<Answer>) {
    this.#options = options
    this.#interner = new LastValueInterner(options.statusKind)
  }

  /** Updates the status content of a Service after it was planned; null if this node does not announce it. */
  set(service: string, content: Answer | null): void {
    if (content === null) this.#contents.delete(service)
    else this.#contents.set(service, this.#interner.intern(content))

    // A change of the mode re-evaluates the announced Services, but not a Service that was just removed.
    const hasModeChanged = this.updateMode()
    if (!hasModeChanged || content === null) this.#decide(service)
  }

  /**
   * Turns sampling on or off, for example after the number of speakers has changed. Returns true if the mode changed
   * and all Services were re-evaluated.
   */
  updateMode(): boolean {
    // Hysteresis, so that a node restart does not change the mode.
    const limit = this.#isSampling ? MAX_PER_NODE_BGP_STATUSES / 2 : MAX_PER_NODE_BGP_STATUSES
    const services = this.#options.countServices?.() ?? this.#contents.size
    const estimatedClusterTotal = services * this.#options.liveSpeakers().size
    const isSampling = estimatedClusterTotal > limit
    if (isSampling === this.#isSampling) return false

    this.#isSampling = isSampling
    for (const service of this.#contents.keys()) this.#decide(service)
    return true
  }

  close(): void {
    for (const timer of this.#retained.values()) timer.cancel()
  }

  /**
   * Publishes or withdraws this node's status object for a Service. While sampling, only the Service's reporter writes
   * one. Any other node that announces the Service retains an existing object for a while, so that no gap arises
   * before the reporter has written its own.
   */
  #decide(service: string): void {
    const content = this.#contents.get(service) ?? null
    const isAnnounced = content !== null
    const shouldWrite = isAnnounced && (!this.#isSampling || this.#options.isReporter(service))
    const hasObject = this.#published.has(service) && this.#options.isWritten(service)
    const isRetained = isAnnounced && !shouldWrite && hasObject

    if (isRetained) this.#retain(service)
    else this.#release(service)

    const isPublished = shouldWrite || isRetained
    if (isPublished) this.#published.add(service)
    else this.#published.delete(service)
    this.#options.publish(service, isPublished ? content : null)
  }

  #retain(service: string): void {
    if (this.#retained.has(service)) return

    const end = () => {
      this.#published.delete(service)
      this.#decide(service)
    }
    this.#retained.set(service, this.#options.clock.after(STATUS_RETENTION_MS, end))
  }

  #release(service: string): void {
    this.#retained.get(service)?.cancel()
    this.#retained.delete(service)
  }
}
