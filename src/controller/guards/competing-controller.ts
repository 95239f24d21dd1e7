// SPDX-License-Identifier: Apache-2.0
/**
 * Detects competing controllers that assign addresses to the same Services, such as k3s ServiceLB and Cilium LB IPAM.
 * Two controllers would overwrite each other forever, so this one yields a Service after its status has been
 * overwritten three times. It retries periodically, because nothing in the cluster signals that the other controller
 * has been disabled.
 */

import * as v from 'valibot'
import { OTHER_LOAD_BALANCER_REASON } from '../../findings/catalogue.ts'
import { describeCompetingLoadBalancer } from '../../findings/competing-load-balancers.ts'
import type { ServiceCondition } from '../../ipam/service-status.ts'
import { runInBackground } from '../../lib/background-task.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import { type EventWrite, type KubeObject, toObjectRef } from '../../lib/kube-object.ts'
import type { Log } from '../../lib/log.ts'
import { ServiceSpecFields } from '../../model/object-schemas.ts'

/** Number of overwrites after which a Service is yielded, each within OVERWRITE_WINDOW_MS of the previous one. */
const MAX_OVERWRITES = 3
/**
 * Maximum time between overwrites that are counted together. A competing controller reacts quickly, unlike a user who
 * occasionally edits a status.
 */
const OVERWRITE_WINDOW_MS = 3_600_000
/** Time after which a yielded Service is reconciled again. One more overwrite then yields it again. */
const RETRY_INTERVAL_MS = 300_000
/**
 * Delay before reporting a yielded Service. The other controller may write several times, and thousands of Services may
 * be yielded at once.
 */
const DEBOUNCE_MS = 1000

export type CompetingControllerOptions = Readonly<{
  clock: Clock
  log: Log
  /**
   * Resolves with the name of the controller that wrote the Service's addresses, or '' if unknown. Rejects with
   * OperationalError.
   */
  findWriter(service: KubeObject): Promise<string>
  recordEvent(event: EventWrite): void
  /** Writes the condition that explains why the Service is yielded, without changing its addresses. */
  writeCondition(key: string, condition: ServiceCondition): void
  /** Schedules a previously yielded Service for a normal reconcile. */
  requeue(key: string): void
}>

/**
 * Overwrite history of one Service: the number of recent overwrites, the time of the last one, and a timer that is set
 * while the Service is yielded.
 */
type OverwriteState = { overwrites: number; lastMs: number; timer: Timer | null }

/** Stops this controller from fighting over a Service's status with another load balancer controller. */
export class CompetingControllerGuard {
  readonly #options: CompetingControllerOptions
  readonly #states = new Map<string, OverwriteState>()
  /** The last looked-up controller name, shared by all Services for DEBOUNCE_MS. */
  #cachedWriter: Readonly<{ name: Promise<string>; untilMs: number }> | null = null

  constructor(options: CompetingControllerOptions) {
    this.#options = options
  }

  /** Returns whether the Service is currently yielded to a competing controller. */
  isYielded(key: string): boolean {
    return (this.#states.get(key)?.timer ?? null) !== null
  }

  /**
   * Records that another writer has replaced the addresses that this controller wrote. After MAX_OVERWRITES, it yields
   * the Service, and schedules a report of the conflict and a later retry.
   */
  onOverwritten(key: string, service: KubeObject): void {
    if (this.isYielded(key)) return

    const { clock } = this.#options
    const nowMs = clock.monotonicMs()
    const before = this.#states.get(key)
    const isWindowExpired = !before || nowMs - before.lastMs > OVERWRITE_WINDOW_MS
    const overwrites = isWindowExpired ? 1 : before.overwrites + 1

    const state: OverwriteState = { overwrites, lastMs: nowMs, timer: null }
    this.#states.set(key, state)
    if (overwrites < MAX_OVERWRITES) return

    // The Service is yielded for as long as it has a timer: first until it is reported, and then until the retry.
    state.timer = clock.after(DEBOUNCE_MS, () => {
      state.timer = clock.after(RETRY_INTERVAL_MS, () => this.#resume(key, state))
      runInBackground('identifying a competing controller', this.#report(key, service))
    })
  }

  /** Discards the overwrite history of a deleted Service. */
  forget(key: string): void {
    this.#states.get(key)?.timer?.cancel()
    this.#states.delete(key)
  }

  close(): void {
    for (const key of this.#states.keys()) this.forget(key)
  }

  #resume(key: string, state: OverwriteState): void {
    state.timer = null
    state.overwrites = MAX_OVERWRITES - 1
    state.lastMs = this.#options.clock.monotonicMs()
    this.#options.requeue(key)
  }

  async #report(key: string, service: KubeObject): Promise<void> {
    const { recordEvent, writeCondition, log } = this.#options
    const writer = await this.#findWriter(service)
    if (!this.isYielded(key)) return

    const hasClass = v.parse(ServiceSpecFields, service.spec).loadBalancerClass !== ''
    const { message } = describeCompetingLoadBalancer(writer, hasClass)
    const { uid } = service.metadata
    const target = { object: toObjectRef(service), ...(uid === undefined ? {} : { uid }) }

    recordEvent({ ...target, type: 'Warning', reason: 'otherLoadBalancer', message })
    log.warn(message, { event: OTHER_LOAD_BALANCER_REASON, service: key })
    writeCondition(key, { status: 'False', reason: OTHER_LOAD_BALANCER_REASON, message })
  }

  /**
   * Returns the name of the competing controller, or '' if it is unknown. Thousands of Services may be yielded at once,
   * so the name found for one Service is reused for all others for DEBOUNCE_MS.
   */
  #findWriter(service: KubeObject): Promise<string> {
    const { clock, findWriter } = this.#options
    const nowMs = clock.monotonicMs()

    if (!this.#cachedWriter || nowMs >= this.#cachedWriter.untilMs) {
      const name = findWriter(service).catch((error: unknown) => {
        if (error instanceof OperationalError) return ''
        throw error
      })
      this.#cachedWriter = { name, untilMs: nowMs + DEBOUNCE_MS }
    }
    return this.#cachedWriter.name
  }
}
