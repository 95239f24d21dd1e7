// SPDX-License-Identifier: Apache-2.0
/**
 * Cache of the Services that this controller handles, with the pending status write of each. Every replica maintains
 * it; only the leader reconciles (service-reconciler.ts). LoadBalancer Services of other classes are stored separately:
 * their addresses are treated as in use, but their status is never written.
 */

import { isDeepStrictEqual } from 'node:util'
import type { ImpactAnalysisInput } from '../admission/impact-warnings.ts'
import type { ConfigStore } from '../daemon/config-store.ts'
import type { AllocatorServiceEntry } from '../ipam/allocator.ts'
import { copyServiceWithAddresses } from '../ipam/converge-service.ts'
import {
  buildUnparsableServicePlaceholder,
  parseServiceStatus,
  type ServiceCondition,
  type ServiceStatusFields,
} from '../ipam/service-status.ts'
import type { Problem } from '../lib/config-problem.ts'
import type { KubeObject, ObjectWatchEvent } from '../lib/kube-object.ts'
import { isFleetManaged } from '../model/fleet/fleet-annotations.ts'
import type { CompatibilityMode } from '../model/service/compatibility.ts'
import {
  type CompatibilityOptions,
  isHandledLoadBalancerClass,
  parseService,
  type Service,
} from '../model/service/service.ts'
import { describeIneffectiveRequest } from '../model/service/service-annotations.ts'
import type { PendingStatusWrite } from './pending-status-write.ts'

/**
 * A cached Service with its stored and pending status. An entry that is not `readable` is a placeholder
 * (`buildUnparsableServicePlaceholder`), and its status is never written.
 */
export type CachedService = AllocatorServiceEntry & {
  object: KubeObject
  /** The Service status as stored in the API server. */
  current: ServiceStatusFields
  /** The pending write. Allocation already treats its desired status as the Service's status. */
  pending: PendingStatusWrite | null
  /**
   * The desired status of the previous write, which the pending write has replaced. The previous write may have been in
   * flight, so the watch may deliver its status even after `pending` is dropped.
   */
  previousPending: ServiceStatusFields | null
  /** The new metallb.io/Announced condition to write, or null to leave it unchanged. */
  pendingAnnounced: ServiceCondition | null
  /** Whether the stored addresses come from this controller's last accepted write. */
  isWritten: boolean
}

/** A LoadBalancer Service whose class this controller does not handle. */
export type OtherClassService = Readonly<{ service: Service; uid: string | undefined }>

/**
 * The effect of a watch event on the cached Service `key` (`namespace/name`).
 * - `same`: the event only echoes this controller's write.
 * - `gone`: the Service was deleted or is no longer handled.
 * - `foreign`: a Service of another class was changed or deleted.
 *
 * `isOverwritten` means that another writer replaced the addresses that this controller wrote.
 */
export type ServiceCacheChange = Readonly<{
  key: string
  type: 'changed' | 'same' | 'gone' | 'foreign'
  isOverwritten?: true
}>

/** Caches Services from watch events and tracks the pending status write of each. */
export class ServiceCache {
  /** The value of --compatibility. */
  readonly compatibility: readonly CompatibilityMode[]
  readonly #classes: readonly string[]
  readonly #fillDefaults: boolean
  readonly #entries = new Map<string, CachedService>()
  readonly #foreign = new Map<string, OtherClassService>()
  readonly #problems = new Map<string, readonly Problem[]>()
  readonly #diagnosedOtherServices = new Set<string>()

  constructor({
    classes,
    fillDefaults,
    compatibility = [],
  }: CompatibilityOptions & { classes: readonly string[]; fillDefaults: boolean }) {
    this.compatibility = compatibility
    this.#classes = classes
    this.#fillDefaults = fillDefaults
  }

  get size(): number {
    return this.#entries.size
  }

  get(key: string): CachedService | undefined {
    return this.#entries.get(key)
  }

  keys(): Iterable<string> {
    return this.#entries.keys()
  }

  values(): Iterable<CachedService> {
    return this.#entries.values()
  }

  /** The LoadBalancer Services of other classes, keyed by `namespace/name`. */
  get foreign(): ReadonlyMap<string, OtherClassService> {
    return this.#foreign
  }

  /** The keys of the Services of types other than LoadBalancer that can cause or change a finding. */
  get diagnosedOtherServices(): ReadonlySet<string> {
    return this.#diagnosedOtherServices
  }

  /** Returns the parse errors of all unparsable Services. */
  problems(): readonly Problem[] {
    return [...this.#problems.values()].flat()
  }

  /** Applies a watch event. Returns the resulting change, or null if the cache is unaffected. */
  onEvent({ type, object }: ObjectWatchEvent): ServiceCacheChange | null {
    if (object.kind !== 'Service') return null

    const key = `${object.metadata.namespace}/${object.metadata.name}`
    this.#diagnosedOtherServices.delete(key)
    if (type === 'deleted') return this.#remove(key)

    const parsed = parseService(object, { fillDefaults: this.#fillDefaults, compatibility: this.compatibility })
    if (!parsed.ok) return this.#onUnparsable(object, key, parsed.problems)

    this.#problems.delete(key)
    if (isDiagnosedOtherType(parsed.service, object)) this.#diagnosedOtherServices.add(key)

    const isHandled =
      parsed.service.type !== 'LoadBalancer' || isHandledLoadBalancerClass(this.#classes, parsed.service)
    return isHandled
      ? this.#store(object, parsed.service, { readable: true })
      : this.#storeForeign(object, parsed.service)
  }

  /** Discards all pending writes and reverts to the stored statuses. Called when leadership is lost. */
  discardPendingWrites(): void {
    for (const entry of this.#entries.values()) {
      Object.assign(entry, {
        pending: null,
        previousPending: null,
        lastEvents: null,
        pendingAnnounced: null,
        isWritten: false,
      })
      entry.service = copyServiceWithAddresses(entry.service, entry.current)
    }
  }

  /**
   * Handles an unparsable Service. Its last valid version stays in use; without one, a placeholder protects its current
   * addresses.
   */
  #onUnparsable(object: KubeObject, key: string, problems: readonly Problem[]): ServiceCacheChange | null {
    const change = this.#entries.get(key)?.readable ? null : this.#storePlaceholder(object, key)
    this.#problems.set(key, problems)
    return change
  }

  #storePlaceholder(object: KubeObject, key: string): ServiceCacheChange | null {
    const service = buildUnparsableServicePlaceholder(object, { compatibility: this.compatibility })
    if (!service) return this.#remove(key)
    return isHandledLoadBalancerClass(this.#classes, service)
      ? this.#store(object, service, { readable: false })
      : this.#storeForeign(object, service)
  }

  #storeForeign({ metadata: { uid } }: KubeObject, service: Service): ServiceCacheChange {
    const { key } = service
    this.#foreign.set(key, { service, uid })
    const wasHandled = this.#entries.delete(key)
    return { key, type: wasHandled ? 'gone' : 'foreign' }
  }

  /** Caches a handled Service, and carries over the write state of its previous version. */
  #store(object: KubeObject, service: Service, { readable }: Pick<CachedService, 'readable'>): ServiceCacheChange {
    const { key } = service
    const cached = this.#findSameObject(key, object)
    const current = parseServiceStatus(object)
    const isOverwritten = cached !== undefined && service.type === 'LoadBalancer' && isReplaced(cached, current)

    const isPendingSuperseded = cached !== undefined && isSuperseded(cached, current)
    const pending = isPendingSuperseded ? null : (cached?.pending ?? null)

    const entry: CachedService = {
      object,
      service: copyServiceWithAddresses(service, pending?.desired ?? current),
      current,
      pending,
      previousPending: cached?.previousPending ?? null,
      readable,
      lastEvents: cached?.lastEvents ?? null,
      pendingAnnounced: cached?.pendingAnnounced ?? null,
      isWritten: cached?.isWritten === true && !isOverwritten,
    }

    this.#entries.set(key, entry)
    this.#foreign.delete(key)

    const type = cached && isWriteEcho(cached, entry) ? 'same' : 'changed'
    return { key, type, ...(isOverwritten && { isOverwritten }) }
  }

  /** Returns the cached entry, or undefined if the Service was recreated with a new UID. */
  #findSameObject(key: string, { metadata }: KubeObject): CachedService | undefined {
    const cached = this.#entries.get(key)
    return cached?.object.metadata.uid === metadata.uid ? cached : undefined
  }

  #remove(key: string): ServiceCacheChange | null {
    this.#problems.delete(key)

    const wasForeign = this.#foreign.delete(key)
    if (wasForeign) return { key, type: 'foreign' }

    const wasHandled = this.#entries.delete(key)
    return wasHandled ? { key, type: 'gone' } : null
  }
}

/**
 * Reports whether a Service is not a LoadBalancer, but can cause or change a finding. Of the Services of other types,
 * the CLI reads only these. A new check that concerns such Services therefore needs a condition here.
 */
function isDiagnosedOtherType(service: Service, { metadata }: KubeObject): boolean {
  if (service.type === 'LoadBalancer') return false

  const hasAddress = service.externalIps.length > 0 || service.ingress.length > 0
  const isDeletionBlocked = metadata.deletionTimestamp !== undefined && metadata.finalizers !== undefined
  return hasAddress || isDeletionBlocked || isFleetManaged(service) || describeIneffectiveRequest(service) !== null
}

type ClusterView = Readonly<{
  services: Pick<ServiceCache, 'values'>
  configuration: Pick<ConfigStore, 'objects' | 'namespace'>
}>

/**
 * Returns the configuration objects and the handled Services with their addresses, for the webhook's impact warnings.
 */
export function buildImpactAnalysisInput({
  services,
  configuration: { objects, namespace },
}: ClusterView): ImpactAnalysisInput {
  return { objects, namespace, services: Array.from(services.values(), ({ service }) => service) }
}

/**
 * Returns whether an updated Service only repeats the stored or pending state, which makes it the watch echo of this
 * controller's write.
 */
function isWriteEcho(before: CachedService, now: CachedService): boolean {
  // After a conflict, any event must trigger a reconcile.
  const isAwaited = before.pending?.phase === 'conflicted'
  if (isAwaited || before.readable !== now.readable) return false

  const hasKnownStatus = isDeepStrictEqual(now.current, before.pending?.desired ?? before.current)
  return hasKnownStatus && isDeepStrictEqual({ ...now.service, version: before.service.version }, before.service)
}

/**
 * Returns whether another writer, such as a paused former leader, assigned addresses to the Service while a write is
 * pending. Clients may already have seen those addresses, so the next reconcile starts from them.
 */
function isSuperseded(entry: CachedService, now: ServiceStatusFields): boolean {
  return entry.object.metadata.resourceVersion !== undefined && now.ips.length > 0 && !isExpected(entry, now)
}

/** Returns whether another writer has replaced or removed the addresses that this controller wrote or is writing. */
function isReplaced(entry: CachedService, now: ServiceStatusFields): boolean {
  if (entry.isWritten && now.hasUnusableIngress) return true
  return (entry.isWritten || entry.pending !== null) && !isExpected(entry, now)
}

/** Reports whether `now` has the addresses of the stored status, or of one of this controller's latest writes. */
function isExpected({ current, pending, previousPending }: CachedService, now: ServiceStatusFields): boolean {
  return [current, pending?.desired, previousPending].some((cached) => isDeepStrictEqual(cached?.ips, now.ips))
}
