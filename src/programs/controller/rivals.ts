// SPDX-License-Identifier: Apache-2.0
/**
 * Detects competing controllers that assign addresses to the same Services, such as k3s ServiceLB and Cilium LB IPAM.
 * Two controllers would overwrite each other forever, so this one yields a Service after its status has been
 * overwritten three times. It retries periodically, because nothing in the cluster signals that the other controller
 * has been disabled.
 */
import { OTHER_LOAD_BALANCER } from '../../advice/codes.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import { Fault } from '../../lib/fault.ts'
import type { Log } from '../../lib/log.ts'
import type { EventWrite, KubeObject } from '../../lib/object.ts'
import { refOf } from '../../lib/object.ts'
import { supervise } from '../../lib/supervise.ts'
import type { Condition } from './holding.ts'
import { cureFor } from './other-writer.ts'

/** Number of overwrites after which a Service is yielded, each within OVERWRITE_WINDOW_MS of the previous one. */
const MOST_CHANGES = 3
/**
 * Maximum time between overwrites that are counted together. A competing controller reacts quickly, unlike a user who
 * occasionally edits a status.
 */
const CALM_MS = 3_600_000
/** Time after which a yielded Service is reconciled again. One more overwrite then yields it again. */
const AGAIN_MS = 300_000
/**
 * Delay before reporting a yielded Service. The other controller may write several times, and thousands of Services may
 * be yielded at once.
 */
const QUIET_MS = 1000

export type RivalsOptions = Readonly<{
  clock: Clock
  log: Log
  /**
   * Resolves with the name of the controller that wrote the Service's addresses, or '' if unknown. Rejects with
   * OperationalError.
   */
  findWriter(service: KubeObject): Promise<string>
  event(event: EventWrite): void
  /** Writes the condition that explains why the Service is yielded, without changing its addresses. */
  tell(key: string, condition: Condition): void
  /** Schedules a previously yielded Service for a normal reconcile. */
  release(key: string): void
}>

/**
 * Overwrite history of one Service: the number of recent overwrites, the time of the last one, and a timer that is set
 * while it is yielded.
 */
type Rivalry = { changes: number; lastMs: number; timer: Timer | null }

/** Stops this controller from fighting over a Service's status with another load balancer controller. */
export class Rivals {
  readonly #options: RivalsOptions
  readonly #rivalries = new Map<string, Rivalry>()
  /** The last looked-up controller name, shared by all Services for DEBOUNCE_MS. */
  #writer: Readonly<{ name: Promise<string>; untilMs: number }> | null = null

  constructor(options: RivalsOptions) {
    this.#options = options
  }

  /** Returns whether the Service is currently yielded to a competing controller. */
  has(key: string): boolean {
    return (this.#rivalries.get(key)?.timer ?? null) !== null
  }

  /** Records that another writer has replaced the addresses that this controller wrote. */
  corrected(key: string, service: KubeObject): void {
    if (this.has(key)) return
    const { clock } = this.#options
    const lastMs = clock.monotonicMs()
    const before = this.#rivalries.get(key)
    const isCalm = !before || lastMs - before.lastMs > CALM_MS
    const rivalry: Rivalry = { changes: isCalm ? 1 : before.changes + 1, lastMs, timer: null }
    this.#rivalries.set(key, rivalry)
    if (rivalry.changes < MOST_CHANGES) return
    rivalry.timer = clock.after(QUIET_MS, () => {
      rivalry.timer = clock.after(AGAIN_MS, () => this.#tryAgain(key, rivalry))
      supervise('finding another load balancer', this.#explain(key, service))
    })
  }

  /** Discards the overwrite history of a deleted Service. */
  forget(key: string): void {
    this.#rivalries.get(key)?.timer?.cancel()
    this.#rivalries.delete(key)
  }

  close(): void {
    for (const key of this.#rivalries.keys()) this.forget(key)
  }

  #tryAgain(key: string, rivalry: Rivalry): void {
    rivalry.timer = null
    rivalry.changes = MOST_CHANGES - 1
    rivalry.lastMs = this.#options.clock.monotonicMs()
    this.#options.release(key)
  }

  async #explain(key: string, service: KubeObject): Promise<void> {
    const { event, tell, log } = this.#options
    const writer = await this.#findWriter(service)
    if (!this.has(key)) return
    const message = `${writer || 'another program'} keeps changing the address of this Service, which is left to it and tried again every 5 minutes; ${cureFor(writer)}`
    const { uid } = service.metadata
    const about = { object: refOf(service), ...(uid === undefined ? {} : { uid }) }
    event({ ...about, type: 'Warning', reason: 'otherLoadBalancer', message })
    log.warn(message, { event: OTHER_LOAD_BALANCER, service: key })
    tell(key, { status: 'False', reason: OTHER_LOAD_BALANCER, message })
  }

  #findWriter(service: KubeObject): Promise<string> {
    const { clock, findWriter } = this.#options
    const nowMs = clock.monotonicMs()
    if (!this.#writer || nowMs >= this.#writer.untilMs) {
      const name = findWriter(service).catch((thrown: unknown) => {
        if (thrown instanceof Fault) return ''
        throw thrown
      })
      this.#writer = { name, untilMs: nowMs + QUIET_MS }
    }
    return this.#writer.name
  }
}
