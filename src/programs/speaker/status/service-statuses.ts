// SPDX-License-Identifier: Apache-2.0
/**
 * Keeps the status objects of one form correct for this node's Services, at a limited rate. Announcements never wait
 * for it, and only the latest state is written.
 *
 * A node watches only its own objects: with a thousand nodes and ten thousand Services, nobody should hold all of them.
 * If there must be only one object for each Service, this node looks for those of other nodes when it begins to answer:
 * by one list for all Services of that moment, or by one for each if they are few.
 */
import type { Clock, Timer } from '../../../lib/clock.ts'
import { Fault } from '../../../lib/fault.ts'
import type { Log } from '../../../lib/log.ts'
import type { KubeObject, ObjectEvent } from '../../../lib/object.ts'
import { WorkQueue } from '../../../lib/workqueue.ts'
import type { Pace } from './pace.ts'
import { decideStatus, readStatus, type ServiceStatus, type StatusStep } from './service-status.ts'
import { type StatusForm, Usual } from './status-forms.ts'

/** The requests to the API server. All of them throw KubeFault. */
export interface ServiceStatusApi<Answer> {
  /** Returns the name of the new object, which has no status yet. */
  create(service: string): Promise<string>
  /** Returns false if the object does not exist any more. */
  write(service: string, name: string, answer: Answer): Promise<boolean>
  delete(name: string): Promise<void>
  /** Objects of other nodes: for one Service, or for all if it is null. */
  others(service: string | null): Promise<readonly KubeObject[]>
}

export type ServiceStatusesOptions<Answer> = Readonly<{
  form: StatusForm<Answer>
  api: ServiceStatusApi<Answer>
  node: string
  pace: Pick<Pace, 'turn'>
  clock: Clock
  log: Log
  /** This node has begun to announce a Service, and no earlier process on this node did. */
  onBegin(service: string): void
}>

const WORKERS = 8
/** Enough to create an object and write its status. A Service that keeps changing must not occupy a worker for ever. */
const MAX_STEPS_PER_TURN = 2
/** The same fault of many Services is logged once in this time. */
const SAY_AGAIN_MS = 60_000
/** Services that this node took over within this time are looked up together. */
const LOOK_MS = 2000
/** For more Services than this, one list of all objects is requested. */
const FEW = 4

export class ServiceStatuses<Answer> {
  readonly #options: ServiceStatusesOptions<Answer>
  readonly #wanted = new Map<string, Answer>()
  /** By Service. */
  readonly #known = new Map<string, readonly ServiceStatus<Answer>[]>()
  readonly #queue: WorkQueue
  /** Services for which objects of other nodes are still to be looked up. */
  readonly #unsure = new Set<string>()
  readonly #looking: WorkQueue
  readonly #usual: Usual<Answer>
  #lookTimer: Timer | undefined
  #started = false
  #saidAtMs = Number.NEGATIVE_INFINITY

  constructor(options: ServiceStatusesOptions<Answer>) {
    const { clock, form } = options
    this.#options = options
    this.#usual = new Usual(form)
    const common = { onFault: (_: string, fault: Error) => this.#complain(fault), clock, random: Math.random }
    const { kind } = form.resource
    this.#queue = new WorkQueue({ ...common, name: kind, workers: WORKERS, work: (service) => this.#work(service) })
    this.#looking = new WorkQueue({ ...common, name: `others’ ${kind}`, workers: 1, work: () => this.#look() })
  }

  /** Returns true if the event is about such an object. Objects of other nodes are ignored. */
  take({ type, object }: ObjectEvent): boolean {
    if (object.kind !== this.#options.form.resource.kind) return false
    this.#take(object, type === 'applied')
    return true
  }

  /**
   * The existing objects were read; nothing is written before. A Service that was not `set` by now is not wanted, and
   * what an earlier process of this node left for it is deleted.
   */
  begin(): void {
    this.#started = true
    for (const service of new Set([...this.#wanted.keys(), ...this.#known.keys()])) this.#queue.add(service)
  }

  /** Sets what this node announces for the Service, or null. */
  set(service: string, answer: Answer | null): void {
    if (answer === null) {
      this.#unsure.delete(service)
      if (!this.#wanted.delete(service) && !this.#known.has(service)) return // most Services on most nodes
      for (const { name, node } of this.#known.get(service) ?? []) {
        if (node !== this.#options.node) this.#forget(service, name) // another node's object, which is not watched here
      }
    } else {
      if (this.#options.form.isOnlyOne && !this.#wanted.has(service)) this.#lookSoon(service)
      this.#wanted.set(service, this.#usual.share(answer))
    }
    if (this.#started) this.#queue.add(service)
  }

  /** Whether this node has an object for the Service, right or wrong. */
  has(service: string): boolean {
    return this.#known.get(service)?.some(({ node }) => node === this.#options.node) === true
  }

  /** Ends all writes. */
  close(): void {
    this.#lookTimer?.cancel()
    this.#looking.close()
    this.#queue.close()
  }

  /** Resolves when everything that is known to be wrong is corrected. */
  async settled(): Promise<void> {
    await this.#looking.idle()
    await this.#queue.idle()
  }

  /** Logs a failure that will be retried, at most once a minute. */
  #complain(fault: Error): void {
    const { clock, form, log } = this.#options
    const nowMs = clock.monotonicMs()
    if (nowMs - this.#saidAtMs < SAY_AGAIN_MS) return
    this.#saidAtMs = nowMs
    log.warn(`${form.resource.kind} objects cannot be written, will be retried`, { error: fault.message })
  }

  #lookSoon(service: string): void {
    this.#unsure.add(service)
    this.#lookTimer ??= this.#options.clock.after(LOOK_MS, () => {
      this.#lookTimer = undefined
      this.#looking.add('all')
    })
  }

  async #look(): Promise<void> {
    const { api, pace } = this.#options
    const services = [...this.#unsure]
    for (const service of services.length > FEW ? [null] : services) {
      await pace.turn()
      for (const object of await api.others(service)) this.#found(object)
    }
    for (const service of services) this.#unsure.delete(service)
  }

  /** Takes an object of another node, which must go if this node announces the Service. */
  #found(object: KubeObject): void {
    const read = readStatus(this.#options.form, object)
    if (!read || read.status.node === this.#options.node || !this.#wanted.has(read.service)) return
    this.#learn(read.service, read.status)
    if (this.#started) this.#queue.add(read.service)
  }

  async #work(service: string): Promise<void> {
    const { form, log, pace } = this.#options
    for (let steps = 0; this.#next(service); steps++) {
      if (steps === MAX_STEPS_PER_TURN) return this.#queue.add(service)
      await pace.turn()
      const step = this.#next(service) // the right step may have changed during the wait
      if (!step) break
      try {
        await this.#carryOut(service, step)
      } catch (thrown) {
        if (!(thrown instanceof Fault) || thrown.kind.code !== 'invalid') throw thrown
        log.error(`the API server refuses a ${form.resource.kind}`, { service, error: thrown.message })
        return
      }
    }
  }

  #next(service: string): StatusStep<Answer> | undefined {
    const { form, node } = this.#options
    const known = this.#known.get(service) ?? []
    return decideStatus(this.#wanted.get(service) ?? null, { form, node, known })[0]
  }

  async #carryOut(service: string, step: StatusStep<Answer>): Promise<void> {
    const { api, node } = this.#options
    switch (step.type) {
      case 'create':
        this.#learn(service, { name: await api.create(service), node, status: null })
        return this.#options.onBegin(service)
      case 'write':
        if (!(await api.write(service, step.name, step.answer))) return this.#forget(service, step.name)
        return this.#learn(service, { name: step.name, node, status: step.answer })
      case 'delete':
        await api.delete(step.name)
        return this.#forget(service, step.name)
    }
  }

  #take(object: KubeObject, present: boolean): void {
    const read = readStatus(this.#options.form, object)
    if (!read) return this.#takeBare(object.metadata.name, present)
    const { service, status } = read
    if (present && status.node !== this.#options.node) return
    const before = this.#known.get(service)?.find(({ name }) => name === status.name)
    // The event of its creation, which arrives after we wrote its status.
    if (present && before?.status && !status.status) return
    if (present) this.#learn(service, { ...status, status: status.status && this.#usual.share(status.status) })
    else this.#forget(service, status.name)
    if (this.#started) this.#queue.add(service)
  }

  /** The event of a deleted object may lack its labels. */
  #takeBare(name: string, present: boolean): void {
    if (present) return
    for (const [service, statuses] of this.#known) {
      if (!statuses.some((status) => status.name === name)) continue
      this.#forget(service, name)
      if (this.#started) this.#queue.add(service)
    }
  }

  #learn(service: string, status: ServiceStatus<Answer>): void {
    const others = (this.#known.get(service) ?? []).filter(({ name }) => name !== status.name)
    this.#known.set(service, [...others, status])
  }

  #forget(service: string, gone: string): void {
    const left = (this.#known.get(service) ?? []).filter(({ name }) => name !== gone)
    if (left.length > 0) this.#known.set(service, left)
    else this.#known.delete(service)
  }
}
