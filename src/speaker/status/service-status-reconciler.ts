// SPDX-License-Identifier: Apache-2.0
/**
 * Reconciles the ServiceL2Status or ServiceBGPStatus objects of this node's Services under a rate limit. Announcements
 * never wait for these writes, and only the latest state is written.
 *
 * A node watches only its own objects, because with a thousand nodes and ten thousand Services no speaker should cache
 * all objects. For a kind with only one object per Service, the node lists the objects of other nodes when it starts
 * announcing. One request covers all Services that the node takes over at that time. If there are only a few Services,
 * each gets its own request.
 *
 * When the node stops announcing, it lists the objects of other nodes again, and deletes those that were written before
 * its own last write. The node that wrote a deleted object may have been announcing all along. That node then writes
 * its object and its Event again, so that the newest object and the newest Event name the real owner.
 *
 * The writes of a mass move take minutes. A first announcement passes them, and their Events follow their statuses.
 */
import type { Clock } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import {
  compareResourceVersions,
  type EventWrite,
  type KubeObject,
  type ObjectWatchEvent,
} from '../../lib/kube-object.ts'
import type { Log } from '../../lib/log.ts'
import { WorkQueue } from '../../lib/workqueue.ts'
import { DRAIN_OVERLAP_MS } from '../standing/drain.ts'
import type { ClusterRateLimiter } from './cluster-rate-limiter.ts'
import {
  diffServiceStatus,
  parseL2OrBgpStatusObject,
  type ServiceStatusAction,
  type ServiceStatusObject,
} from './service-status-diff.ts'
import { LastValueInterner, type ServiceStatusKind } from './service-status-kinds.ts'

/** API client for one kind of Service status object. All methods throw KubeError on failure. */
export interface ServiceStatusClient<Answer> {
  /** Creates a status object for the Service, without a status, and returns its generated name. */
  create(service: string): Promise<string>
  /** Writes the status of an object. Returns false if the object no longer exists. */
  write(service: string, name: string, content: Answer): Promise<boolean>
  delete(name: string): Promise<void>
  /** Lists the status objects of other nodes for one Service, or for all Services if `service` is null. */
  listOtherNodes(service: string | null): Promise<readonly KubeObject[]>
}

export type ServiceStatusReconcilerOptions<Content> = Readonly<{
  statusKind: ServiceStatusKind<Content>
  api: ServiceStatusClient<Content>
  node: string
  rateLimiter: Pick<ClusterRateLimiter, 'waitForSlot'>
  clock: Clock
  log: Log
  /**
   * Called when this node starts announcing a Service that no earlier process on this node announced. If `postpone` is
   * given, it must get the Event in place of the usual queue.
   */
  onBegin(service: string, postpone?: (event: EventWrite) => void): void
  /** Writes a postponed Event at once. Throws KubeError on failure. */
  writeEvent(event: EventWrite): Promise<void>
}>

const WORKERS = 8
/**
 * Maximum number of API calls per sync of a Service: enough to create an object and write its status. A flapping
 * Service must not occupy a worker indefinitely.
 */
const MAX_ACTIONS_PER_SYNC = 2
/** Minimum interval between log lines about failed writes, across all Services. */
const ERROR_LOG_INTERVAL_MS = 60_000
/** Debounce delay for listing other nodes' objects, so that Services taken over together share one lookup. */
const LOOKUP_DEBOUNCE_MS = 2000
/** The only key in the lookup queue, because one run handles all the lookups that are due. */
const ALL_LOOKUPS_KEY = 'all'
/**
 * Time for which a new owner does not delete the objects of other nodes. During a drain's overlap, the previous owner
 * still announces. If its object were deleted, it would write the object again and emit an Event that looks as if the
 * Service had moved back.
 */
const PREVIOUS_OWNER_GRACE_MS = DRAIN_OVERLAP_MS + 500
/** Maximum number of Services that are looked up individually. Above it, all objects are listed at once. */
const MAX_INDIVIDUAL_LOOKUPS = 4
/** Number of moves without an object from which on their Events are postponed. */
const MIN_MASS_MOVE_SERVICES = 100

/** Creates, updates and deletes this node's ServiceL2Status or ServiceBGPStatus objects. */
export class ServiceStatusReconciler<Answer> {
  readonly #options: ServiceStatusReconcilerOptions<Answer>
  readonly #desired = new Map<string, Answer>()
  /** Known status objects by Service key. */
  readonly #known = new Map<string, readonly ServiceStatusObject<Answer>[]>()
  /** The names of the objects that must be replaced by new ones. */
  readonly #outdated = new Set<string>()
  /** Services that have moved to this node, and have no new object yet. */
  readonly #moved = new Set<string>()
  /** The Events of a mass move by Service key. Each waits for its Service's next turn in the queue. */
  readonly #postponedEvents = new Map<string, EventWrite>()
  readonly #queue: WorkQueue
  /** Services for which the objects of other nodes still have to be listed, with the earliest monotonic time for it. */
  readonly #pendingLookups = new Map<string, number>()
  /**
   * The resourceVersion of this node's last write by Service key. An entry is kept until the lookup that follows the
   * end of the announcement.
   */
  readonly #writtenVersions = new Map<string, string>()
  readonly #lookupQueue: WorkQueue
  readonly #interner: LastValueInterner<Answer>
  #isStarted = false
  #lastErrorLogMs = Number.NEGATIVE_INFINITY

  constructor(options: ServiceStatusReconcilerOptions<Answer>) {
    const { clock, statusKind } = options
    this.#options = options
    this.#interner = new LastValueInterner(statusKind)

    const common = { onError: (_: string, error: Error) => this.#logRetry(error), clock, random: Math.random }
    const { kind } = statusKind.resource
    this.#queue = new WorkQueue({ ...common, name: kind, workers: WORKERS, work: (service) => this.#sync(service) })
    this.#lookupQueue = new WorkQueue({
      ...common,
      name: `${kind} of other nodes`,
      workers: 1,
      work: () => this.#lookUpOtherNodes(),
    })
  }

  /**
   * Handles a watch event and returns whether it concerns this kind of status object. Objects of other nodes are
   * ignored.
   */
  onEvent({ type, object }: ObjectWatchEvent): boolean {
    if (object.kind !== this.#options.statusKind.resource.kind) return false

    if (type === 'applied') this.#onObjectApplied(object)
    else this.#onObjectDeleted(object)
    return true
  }

  /**
   * Starts reconciling. Must be called after the existing objects have been listed. Objects that a previous process
   * left for Services not yet passed to `set` are deleted.
   */
  start(): void {
    this.#isStarted = true
    for (const service of new Set([...this.#desired.keys(), ...this.#known.keys()])) this.#queue.add(service)
  }

  /** Sets the desired status content for a Service, or null if this node does not announce it. */
  set(service: string, content: Answer | null): void {
    const isNewOwner = content !== null && this.#options.statusKind.isOnePerService && !this.#desired.has(service)

    if (content === null) {
      this.#moved.delete(service)

      // Most Services on most nodes have neither a desired status nor an object, so there is nothing to do.
      const wasDesired = this.#desired.delete(service)
      if (!wasDesired && !this.#known.has(service)) return

      // The objects of other nodes are not watched, so what is known about them would become stale.
      for (const { name, node } of this.#known.get(service) ?? []) {
        if (node !== this.#options.node) this.#forget(service, name)
      }
    } else {
      // A new owner looks for an object that the previous owner may have left behind.
      if (isNewOwner) this.#scheduleLookup(service, PREVIOUS_OWNER_GRACE_MS)

      this.#desired.set(service, this.#interner.intern(content))
    }

    if (this.#isStarted) this.#queue.add(service)
    // This counts as a first announcement unless `recreate` follows.
    if (isNewOwner) this.#queue.setPreferred(service, true)
  }

  /**
   * Replaces the object that this node may have for a Service, as if the announcement had just begun. Such an object is
   * left from before another node announced the Service. It is deleted last, so that readers always find an announcer.
   */
  recreate(service: string): void {
    if (!this.#desired.has(service)) return

    for (const { name } of this.#known.get(service) ?? []) this.#outdated.add(name)
    this.#moved.add(service)
    this.#queue.setPreferred(service, false)
    if (this.#isStarted) this.#queue.add(service)
  }

  /** Returns whether this node has a status object for the Service, even an outdated one. */
  has(service: string): boolean {
    return this.#known.get(service)?.some(({ node }) => node === this.#options.node) === true
  }

  /** Stops all status writes and lookups. */
  close(): void {
    this.#lookupQueue.close()
    this.#queue.close()
  }

  /** Resolves when no lookup or status write is queued or running. */
  async waitUntilIdle(): Promise<void> {
    await this.#lookupQueue.idle()
    await this.#queue.idle()
  }

  /** Logs a failure that will be retried, at most once a minute. */
  #logRetry(error: Error): void {
    const { clock, statusKind, log } = this.#options
    const nowMs = clock.monotonicMs()
    if (nowMs - this.#lastErrorLogMs < ERROR_LOG_INTERVAL_MS) return

    this.#lastErrorLogMs = nowMs
    log.warn(`${statusKind.resource.kind} objects cannot be written, will be retried`, { error: error.message })
  }

  #scheduleLookup(service: string, graceMs = 0): void {
    this.#pendingLookups.set(service, this.#options.clock.monotonicMs() + graceMs)
    this.#lookupQueue.addAfter(ALL_LOOKUPS_KEY, LOOKUP_DEBOUNCE_MS)
  }

  #isInGracePeriod(service: string): boolean {
    return this.#options.clock.monotonicMs() < (this.#pendingLookups.get(service) ?? 0)
  }

  /** Lists the objects of other nodes for the Services whose lookup is due, and gets the outdated ones deleted. */
  async #lookUpOtherNodes(): Promise<void> {
    const { api, rateLimiter } = this.#options
    const services = [...this.#pendingLookups.keys()].filter((service) => !this.#isInGracePeriod(service))

    // The lookup `null` lists the objects of all Services.
    const lookups = services.length > MAX_INDIVIDUAL_LOOKUPS ? [null] : services
    for (const service of lookups) {
      await rateLimiter.waitForSlot()
      const objects = await api.listOtherNodes(service)
      for (const object of objects) await this.#handleRemoteObject(object)
    }

    for (const service of services) {
      // A lookup that was scheduled anew during the requests above stays pending.
      if (!this.#isInGracePeriod(service)) this.#pendingLookups.delete(service)

      const hasAnnouncementEnded = !this.#desired.has(service) && !this.has(service)
      if (hasAnnouncementEnded) this.#writtenVersions.delete(service)
    }

    if (this.#pendingLookups.size > 0) this.#lookupQueue.addAfter(ALL_LOOKUPS_KEY, LOOKUP_DEBOUNCE_MS)
  }

  /**
   * Deletes another node's status object in two cases. If this node announces the Service, the deletion is left to the
   * Service's next sync. If this node has stopped announcing the Service, the object is deleted here, but only if it is
   * older than this node's last write.
   */
  async #handleRemoteObject(object: KubeObject): Promise<void> {
    const { statusKind, node, api, rateLimiter } = this.#options
    const parsed = parseL2OrBgpStatusObject(statusKind, object)
    if (!parsed || parsed.status.node === node || this.#isInGracePeriod(parsed.service)) return

    const { service, status } = parsed
    if (this.#desired.has(service)) {
      // Once the object is known, the next sync of the Service deletes it.
      this.#upsert(service, status)
      if (this.#isStarted) this.#queue.add(service)
      return
    }

    const ownVersion = this.#writtenVersions.get(service) ?? ''
    const isOlderThanOwnObject = compareResourceVersions(object.metadata.resourceVersion ?? '', ownVersion) < 0
    if (isOlderThanOwnObject) {
      await rateLimiter.waitForSlot()
      await api.delete(status.name)
    }
  }

  /**
   * Makes the API calls that bring a Service's objects up to date, one per rate limit slot. If more than a few are
   * needed, the Service goes to the back of the queue.
   */
  async #sync(service: string): Promise<void> {
    const { statusKind, log, rateLimiter } = this.#options
    const dueEvent = this.#postponedEvents.get(service)

    for (let steps = 0; this.#getNextAction(service); steps++) {
      if (steps === MAX_ACTIONS_PER_SYNC) {
        this.#queue.add(service)
        return
      }

      await rateLimiter.waitForSlot()
      const action = this.#getNextAction(service) // Recompute, because the state may have changed during the wait.
      if (!action) break

      try {
        await this.#applyAction(service, action)
      } catch (thrown) {
        if (!(thrown instanceof OperationalError) || thrown.kind.code !== 'invalid') throw thrown
        log.error(`the API server refuses a ${statusKind.resource.kind}`, { service, error: thrown.message })
        return
      }
    }

    // After this node has stopped announcing, it looks for objects that other nodes wrote before this node's last
    // write.
    const hasStoppedAnnouncing = !this.#desired.has(service) && this.#writtenVersions.has(service)
    if (hasStoppedAnnouncing) this.#scheduleLookup(service)

    if (dueEvent && dueEvent === this.#postponedEvents.get(service)) await this.#writePostponedEvent(service, dueEvent)
  }

  /** Writes an Event, unless the Service has moved on. The newest Event would then name the wrong node. */
  async #writePostponedEvent(service: string, event: EventWrite): Promise<void> {
    if (this.#desired.has(service)) await this.#options.rateLimiter.waitForSlot()
    if (this.#desired.has(service)) await this.#options.writeEvent(event)

    this.#postponedEvents.delete(service)
  }

  /** Has the Event for a new object emitted. In a mass move, the Service first goes to the back of the queue. */
  #onCreated(service: string): void {
    const isMassMove = this.#moved.size >= MIN_MASS_MOVE_SERVICES || this.#postponedEvents.size > 0
    const hasMoved = this.#moved.delete(service)
    const postpone = (event: EventWrite) => {
      this.#postponedEvents.set(service, event)
      this.#queue.add(service)
    }

    this.#options.onBegin(service, hasMoved && isMassMove ? postpone : undefined)
  }

  #getNextAction(service: string): ServiceStatusAction<Answer> | undefined {
    const { statusKind, node } = this.#options
    const known = this.#known.get(service) ?? []
    const current = known.filter(({ name }) => !this.#outdated.has(name))
    const [action] = diffServiceStatus(this.#desired.get(service) ?? null, { statusKind, node, known: current })

    const outdated = known.find(({ name }) => this.#outdated.has(name))
    return action ?? (outdated && { type: 'delete', name: outdated.name })
  }

  async #applyAction(service: string, action: ServiceStatusAction<Answer>): Promise<void> {
    const { api, node } = this.#options

    switch (action.type) {
      case 'create': {
        const name = await api.create(service)
        this.#upsert(service, { name, node, status: null })
        this.#onCreated(service)
        break
      }
      case 'write': {
        const exists = await api.write(service, action.name, action.content)
        if (!exists) {
          this.#forget(service, action.name)
          break
        }

        // The watch may have reported the object's deletion before this response arrived.
        const isStillKnown = this.#known.get(service)?.some(({ name }) => name === action.name)
        if (isStillKnown) this.#upsert(service, { name: action.name, node, status: action.content })
        break
      }
      case 'delete':
        await api.delete(action.name)
        this.#forget(service, action.name)
        break
    }
  }

  /** Records a created or changed status object of this node, and queues its Service. */
  #onObjectApplied(object: KubeObject): void {
    const { statusKind, node } = this.#options
    const parsed = parseL2OrBgpStatusObject(statusKind, object)
    if (parsed?.status.node !== node) return

    const { service, status: observed } = parsed
    if (statusKind.isOnePerService) this.#writtenVersions.set(service, object.metadata.resourceVersion ?? '')

    // An object is created without a status. The event for that may arrive after the status was written.
    const before = this.#known.get(service)?.find(({ name }) => name === observed.name)
    const isLateCreationEvent = before?.status && !observed.status
    if (isLateCreationEvent) return

    const status = observed.status && this.#interner.intern(observed.status)
    this.#upsert(service, { ...observed, status })
    if (this.#isStarted) this.#queue.add(service)
  }

  /** Forgets a deleted status object, and queues its Service. */
  #onObjectDeleted(object: KubeObject): void {
    const { name } = object.metadata
    const service = parseL2OrBgpStatusObject(this.#options.statusKind, object)?.service
    if (service === undefined) {
      this.#onUnlabeledObjectDeleted(name)
      return
    }

    this.#forget(service, name)
    if (this.#isStarted) this.#queue.add(service)
  }

  /** Handles the event for a deletion that lacks the object's labels, so that its Service must be searched for. */
  #onUnlabeledObjectDeleted(name: string): void {
    for (const [service, statuses] of this.#known) {
      if (!statuses.some((status) => status.name === name)) continue
      this.#forget(service, name)
      if (this.#isStarted) this.#queue.add(service)
    }
  }

  #upsert(service: string, status: ServiceStatusObject<Answer>): void {
    const others = (this.#known.get(service) ?? []).filter(({ name }) => name !== status.name)
    this.#known.set(service, [...others, status])
  }

  #forget(service: string, deletedName: string): void {
    this.#outdated.delete(deletedName)

    const remaining = (this.#known.get(service) ?? []).filter(({ name }) => name !== deletedName)
    if (remaining.length > 0) this.#known.set(service, remaining)
    else this.#known.delete(service)
  }
}
