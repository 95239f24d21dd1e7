// SPDX-License-Identifier: Apache-2.0
/**
 * Cache of the Services that this controller handles, with the pending status write of each. Every replica maintains
 * it; only the leader reconciles (service-reconciler.ts). LoadBalancer Services of other classes are stored separately:
 * their addresses are treated as in use, but their status is never written.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Applicant } from '../../ipam/allocator.ts'
import { withHolding } from '../../ipam/converge.ts'
import type { KubeObject, ObjectEvent } from '../../lib/object.ts'
import type { Problem } from '../../lib/problem.ts'
import { handles, parseService, type Service } from '../../model/service.ts'
import type { Configuration } from '../daemon/configuration.ts'
import { type Condition, type Holding, holdingOf, standInFor } from './holding.ts'
import type { RunningCluster } from './webhooks/losses.ts'

/**
 * A cached Service with its stored and pending status. If it is not `readable`, it is a placeholder (`standInFor`) and
 * is never written.
 */
export type ServiceEntry = Applicant & {
  object: KubeObject
  /** The Service status as stored in the API server. */
  held: Holding
  /** The status whose write is pending. Allocation already treats it as the Service's status. */
  writing: Holding | null
  /** The object version on which the pending write is based; null after a conflict, until a newer version arrives. */
  base: KubeObject | null
  /** The previous pending status, which the watch may still deliver. */
  before: Holding | null
  /** The new metallb.io/Announced condition to write, or null to leave it unchanged. */
  announced: Condition | null
  /** Whether the stored addresses come from this controller's last accepted write. */
  isWritten: boolean
}

/** A LoadBalancer Service whose class this controller does not handle. */
export type ForeignEntry = Readonly<{ service: Service; uid: string | undefined }>

/**
 * The effect of a watch event on the cached Service `key` (`namespace/name`). `same`: the event only echoes this
 * controller's write. `gone`: the Service was deleted or is no longer handled. `foreign`: a Service of another class
 * was changed or deleted. `isOverwritten`: another writer replaced the addresses that this controller wrote.
 */
export type ServiceChange = Readonly<{ key: string; type: 'changed' | 'same' | 'gone' | 'foreign'; isCorrected?: true }>

/** Caches Services from watch events and tracks the pending status write of each. */
export class Services {
  readonly #classes: readonly string[]
  readonly #fillDefaults: boolean
  readonly #entries = new Map<string, ServiceEntry>()
  readonly #foreign = new Map<string, ForeignEntry>()
  readonly #problems = new Map<string, readonly Problem[]>()

  constructor({ classes, fillDefaults }: { classes: readonly string[]; fillDefaults: boolean }) {
    this.#classes = classes
    this.#fillDefaults = fillDefaults
  }

  get size(): number {
    return this.#entries.size
  }

  get(key: string): ServiceEntry | undefined {
    return this.#entries.get(key)
  }

  keys(): Iterable<string> {
    return this.#entries.keys()
  }

  values(): Iterable<ServiceEntry> {
    return this.#entries.values()
  }

  /** The LoadBalancer Services of other classes, keyed by `namespace/name`. */
  get foreign(): ReadonlyMap<string, ForeignEntry> {
    return this.#foreign
  }

  /** Returns the parse errors of all unparsable Services. */
  problems(): readonly Problem[] {
    return [...this.#problems.values()].flat()
  }

  /** Applies a watch event. Returns the resulting change, or null if the cache is unaffected. */
  take({ type, object }: ObjectEvent): ServiceChange | null {
    if (object.kind !== 'Service') return null
    const key = `${object.metadata.namespace}/${object.metadata.name}`
    if (type === 'deleted') return this.#forget(key)
    const parsed = parseService(object, { fillDefaults: this.#fillDefaults })
    if (!parsed.ok) return this.#takeUnreadable(object, key, parsed.problems)
    this.#problems.delete(key)
    const isOurs = parsed.service.type !== 'LoadBalancer' || handles(this.#classes, parsed.service)
    return isOurs ? this.#remember(object, parsed.service, true) : this.#keepForeign(object, parsed.service)
  }

  /** Discards all pending writes and reverts to the stored statuses. Called when leadership is lost. */
  dropWrites(): void {
    for (const entry of this.#entries.values()) {
      Object.assign(entry, { writing: null, base: null, before: null, said: null, announced: null, isWritten: false })
      entry.service = withHolding(entry.service, entry.held)
    }
  }

  /**
   * Handles an unparsable Service. Its last valid version stays in use; without one, a placeholder protects its current
   * addresses.
   */
  #takeUnreadable(object: KubeObject, key: string, problems: readonly Problem[]): ServiceChange | null {
    const known = this.#entries.get(key)
    const service = known?.readable ? null : standInFor(object)
    const change = service ? this.#keepStandIn(object, service) : known?.readable ? null : this.#forget(key)
    this.#problems.set(key, problems)
    return change
  }

  #keepStandIn(object: KubeObject, service: Service): ServiceChange {
    return handles(this.#classes, service) ? this.#remember(object, service, false) : this.#keepForeign(object, service)
  }

  #keepForeign({ metadata: { uid } }: KubeObject, service: Service): ServiceChange {
    const { key } = service
    this.#foreign.set(key, { service, uid })
    return { key, type: this.#entries.delete(key) ? 'gone' : 'foreign' }
  }

  #remember(object: KubeObject, service: Service, readable: boolean): ServiceChange {
    const { key } = service
    const known = this.#sameObject(key, object)
    const held = holdingOf(object)
    const isCorrected = known !== undefined && service.type === 'LoadBalancer' && isReplaced(known, held)
    const writing = known && isOverruled(known, held) ? null : (known?.writing ?? null)
    const entry: ServiceEntry = {
      object,
      service: withHolding(service, writing ?? held),
      held,
      writing,
      base: known?.base ?? null,
      before: known?.before ?? null,
      readable,
      said: known?.said ?? null,
      announced: known?.announced ?? null,
      isWritten: known?.isWritten === true && !isCorrected,
    }
    this.#entries.set(key, entry)
    this.#foreign.delete(key)
    return { key, type: known && isEcho(known, entry) ? 'same' : 'changed', ...(isCorrected && { isCorrected }) }
  }

  /** Returns the cached entry, or undefined if the Service was recreated with a new UID. */
  #sameObject(key: string, { metadata }: KubeObject): ServiceEntry | undefined {
    const known = this.#entries.get(key)
    return known?.object.metadata.uid === metadata.uid ? known : undefined
  }

  #forget(key: string): ServiceChange | null {
    this.#problems.delete(key)
    if (this.#foreign.delete(key)) return { key, type: 'foreign' }
    return this.#entries.delete(key) ? { key, type: 'gone' } : null
  }
}

type Known = Readonly<{
  services: Pick<Services, 'values'>
  configuration: Pick<Configuration, 'objects' | 'namespace'>
}>

/**
 * Returns the configuration objects and the handled Services with their addresses, for the webhook's impact warnings.
 */
export function runningIn({ services, configuration: { objects, namespace } }: Known): RunningCluster {
  return { objects, namespace, services: Array.from(services.values(), ({ service }) => service) }
}

/**
 * Returns whether an updated Service only repeats the stored or pending state, which makes it the watch echo of this
 * controller's write.
 */
function isEcho(before: ServiceEntry, now: ServiceEntry): boolean {
  const { version } = before.service
  // After a conflict, any event must trigger a reconcile.
  const isAwaited = before.writing !== null && before.base === null
  return (
    !isAwaited &&
    before.readable === now.readable &&
    isDeepStrictEqual(now.held, before.writing ?? before.held) &&
    isDeepStrictEqual({ ...now.service, version }, before.service)
  )
}

/**
 * Returns whether another writer, such as a paused former leader, assigned addresses to the Service while a write is
 * pending. Clients may already have seen those addresses, so the next reconcile starts from them.
 */
function isOverruled(entry: ServiceEntry, now: Holding): boolean {
  return entry.object.metadata.resourceVersion !== undefined && now.ips.length > 0 && !isExpected(entry, now)
}

/** Returns whether another writer has replaced or removed the addresses that this controller wrote or is writing. */
function isReplaced(entry: ServiceEntry, now: Holding): boolean {
  if (entry.isWritten && now.isMixed) return true
  return (entry.isWritten || entry.writing !== null) && !isExpected(entry, now)
}

function isExpected({ held, writing, before }: ServiceEntry, now: Holding): boolean {
  return [held, writing, before].some((known) => known !== null && known.ips.join() === now.ips.join())
}
