// SPDX-License-Identifier: Apache-2.0
/**
 * Other programs that give our Services addresses, such as the ServiceLB of k3s and the LB IPAM of Cilium. Each of them
 * would correct the other for ever. So after the third correction of ours, a Service is left to the other program, and
 * tried again now and then: when that program is turned off, nothing in the cluster says so.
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

/** Corrections by somebody else after which a Service is left alone, each within CALM_MS of the one before. */
const MOST_CHANGES = 3
/** Another load balancer answers us soon. Somebody who writes a status by hand now and then is none. */
const CALM_MS = 3_600_000
/** Then we write once more; one further correction is enough to leave it again. */
const AGAIN_MS = 300_000
/** The other program may write more than once, and thousands of Services may be left together. */
const QUIET_MS = 1000

export type RivalsOptions = Readonly<{
  clock: Clock
  log: Log
  /** Name of the program that wrote the addresses of this Service; '' if unknown. Throws Fault. */
  findWriter(service: KubeObject): Promise<string>
  event(event: EventWrite): void
  /** Writes why the Service is left alone, and leaves its addresses as they are. */
  tell(key: string, condition: Condition): void
  /** The Service is ours again. */
  release(key: string): void
}>

/** `changes`: corrections that count; `lastMs`: time of the last one; `timer`: set while the Service is left alone. */
type Rivalry = { changes: number; lastMs: number; timer: Timer | null }

export class Rivals {
  readonly #options: RivalsOptions
  readonly #rivalries = new Map<string, Rivalry>()
  /** The last answer, which serves all Services that ask within QUIET_MS. */
  #writer: Readonly<{ name: Promise<string>; untilMs: number }> | null = null

  constructor(options: RivalsOptions) {
    this.#options = options
  }

  /** Whether this Service is left to another program. */
  has(key: string): boolean {
    return (this.#rivalries.get(key)?.timer ?? null) !== null
  }

  /** Somebody else has replaced the addresses that we wrote. */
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

  /** The Service is gone. */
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
