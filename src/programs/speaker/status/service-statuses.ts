// SPDX-License-Identifier: Apache-2.0
/**
 * Reconciles the ServiceL2Status or ServiceBGPStatus objects of this node's Services under a rate limit. Announcements
 * never wait for it, and only the latest state is written.
 *
 * A node watches only its own objects, because with a thousand nodes and ten thousand Services no speaker should cache
 * all of them. For a kind with only one object per Service, the node lists other nodes' objects when it starts
 * announcing: with one request for all Services taken over at that time, or one per Service if there are few.
 */
import type { Clock, Timer } from '../../../lib/clock.ts'
import { Fault } from '../../../lib/fault.ts'
import type { Log } from '../../../lib/log.ts'
import type { KubeObject, ObjectEvent } from '../../../lib/object.ts'
import { WorkQueue } from '../../../lib/workqueue.ts'
import type { Pace } from './pace.ts'
import { decideStatus, readStatus, type ServiceStatus, type StatusStep } from './service-status.ts'
import { type StatusForm, Usual } from './status-forms.ts'

/** API client for one kind of Service status object. All methods throw KubeError on failure. */
export interface ServiceStatusApi<Answer> {
  /** Creates a status object for the Service, without a status, and returns its generated name. */
  create(service: string): Promise<string>
  /** Writes the status of an object. Returns false if the object no longer exists. */
  write(service: string, name: string, answer: Answer): Promise<boolean>
  delete(name: string): Promise<void>
  /** Lists the status objects of other nodes for one Service, or for all Services if `service` is null. */
  others(service: string | null): Promise<readonly KubeObject[]>
}

export type ServiceStatusesOptions<Answer> = Readonly<{
  form: StatusForm<Answer>
  api: ServiceStatusApi<Answer>
  node: string
  pace: Pick<Pace, 'turn'>
  clock: Clock
  log: Log
  /** Called when this node starts announcing a Service that no earlier process on this node announced. */
  onBegin(service: string): void
}>

const WORKERS = 8
/**
 * Maximum number of API calls per sync of a Service: enough to create an object and write its status. A flapping
 * Service must not occupy a worker indefinitely.
 */
const MAX_STEPS_PER_TURN = 2
/** Minimum interval between log lines about failed writes, across all Services. */
const SAY_AGAIN_MS = 60_000
/** Debounce delay for listing other nodes' objects, so that Services taken over together share one lookup. */
const LOOK_MS = 2000
/** Maximum number of Services that are looked up individually. Above it, all objects are listed at once. */
const FEW = 4

/** Creates, updates and deletes this node's ServiceL2Status or ServiceBGPStatus objects. */
export class ServiceStatuses<Answer> {
  readonly #options: ServiceStatusesOptions<Answer>
  readonly #wanted = new Map<string, Answer>()
  /** Known status objects by Service key. */
  readonly #known = new Map<string, readonly ServiceStatus<Answer>[]>()
  readonly #queue: WorkQueue
  /** Services for which the objects of other nodes still have to be listed. */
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

  /**
   * Handles a watch event and returns whether it concerns this kind of status object. Objects of other nodes are
   * ignored.
   */
  take({ type, object }: ObjectEvent): boolean {
    if (object.kind !== this.#options.form.resource.kind) return false
    this.#take(object, type === 'applied')
    return true
  }

  /**
   * Starts reconciling. Must be called after the existing objects have been listed. Objects that a previous process
   * left for Services not yet passed to `set` are deleted.
   */
  begin(): void {
    this.#started = true
    for (const service of new Set([...this.#wanted.keys(), ...this.#known.keys()])) this.#queue.add(service)
  }

  /** Sets the desired status content for a Service, or null if this node does not announce it. */
  set(service: string, answer: Answer | null): void {
    if (answer === null) {
      this.#unsure.delete(service)
      // This is the common case for most Services on most nodes.
      if (!this.#wanted.delete(service) && !this.#known.has(service)) return
      for (const { name, node } of this.#known.get(service) ?? []) {
        // Another node's object is not watched, so it may be stale.
        if (node !== this.#options.node) this.#forget(service, name)
      }
    } else {
      if (this.#options.form.isOnlyOne && !this.#wanted.has(service)) this.#lookSoon(service)
      this.#wanted.set(service, this.#usual.share(answer))
    }
    if (this.#started) this.#queue.add(service)
  }

  /** Returns whether this node has a status object for the Service, even an outdated one. */
  has(service: string): boolean {
    return this.#known.get(service)?.some(({ node }) => node === this.#options.node) === true
  }

  /** Stops all status writes and lookups. */
  close(): void {
    this.#lookTimer?.cancel()
    this.#looking.close()
    this.#queue.close()
  }

  /** Resolves when no lookup or status write is queued or running. */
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

  /** Records another node's object, which must be deleted if this node announces the Service. */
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
      const step = this.#next(service) // Recompute, because the state may have changed during the wait.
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
    // Ignore the creation event, which can arrive after the status was written.
    if (present && before?.status && !status.status) return
    if (present) this.#learn(service, { ...status, status: status.status && this.#usual.share(status.status) })
    else this.#forget(service, status.name)
    if (this.#started) this.#queue.add(service)
  }

  /** Handles an object without labels, as the watch event for a deletion may deliver. */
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
