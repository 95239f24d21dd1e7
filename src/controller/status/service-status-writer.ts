// SPDX-License-Identifier: Apache-2.0
/** Writes the status of Services, and tracks each pending write until the API server accepts or rejects it. */

import type { PendingStatusWrite, QueuedStatusWrite } from '../../cluster-state/pending-status-write.ts'
import type { CachedService, ServiceCache } from '../../cluster-state/service-cache.ts'
import type { StatusWriteQueue } from '../../daemon/status-write-queue.ts'
import {
  applyStatusWrite,
  buildStatusWrite,
  needsStatusUpdate,
  type ServiceStatusFields,
} from '../../ipam/service-status.ts'
import type { Clock } from '../../lib/clock.ts'
import type { KubeObject, StatusWrite, StatusWriteOutcome } from '../../lib/kube-object.ts'

export type ServiceStatusWriterOptions = Readonly<{
  services: Pick<ServiceCache, 'get'>
  writer: Pick<StatusWriteQueue, 'enqueueStatus'>
  clock: Clock
  /** Returns whether the leadership term has ended. Results that arrive after that are ignored. */
  isClosed(): boolean
  /** Schedules the Service `namespace/name` for another reconcile after a resourceVersion conflict. */
  requeue(key: string): void
  /** Called after a successful write has been applied to the cached Service `namespace/name`. */
  onWritten(key: string): void
}>

/** A write that was passed to the queue, with the Service `namespace/name` and the request that it was built into. */
type SubmittedWrite = Readonly<{ key: string; queued: QueuedStatusWrite; request: StatusWrite }>

/** Drives the pending write of each Service through the phases in cluster-state/pending-status-write.ts. */
export class ServiceStatusWriter {
  readonly #options: ServiceStatusWriterOptions

  constructor(options: ServiceStatusWriterOptions) {
    this.#options = options
  }

  /**
   * Writes `desired` if it differs from the pending write or the stored status. Returns whether the desired status has
   * changed.
   */
  sync(entry: CachedService, desired: ServiceStatusFields): boolean {
    const { pending, current } = entry
    if (needsStatusUpdate(pending?.desired ?? current, desired)) {
      this.write(entry, desired)
      return true
    }
    if (!pending) return false

    // The pending write already has the desired content. However, the write cannot succeed if the Service has changed
    // since the write was built. The write is then built again, unless the Service already has the desired content.
    const needsRewrite = isStale(pending, entry.object) && needsStatusUpdate(current, desired)
    if (needsRewrite) {
      this.write(entry, desired)
      return false
    }

    // A write that was rejected and need not be repeated is finished.
    if (pending.phase === 'conflicted') entry.pending = null
    return false
  }

  /** Queues a write of `desired`, which replaces the pending write. */
  write(entry: CachedService, desired: ServiceStatusFields): void {
    entry.previousPending = entry.pending?.desired ?? null
    this.#enqueue(entry, desired)
  }

  /** Queues a write that is based on the latest cached version of the Service, and makes it the pending write. */
  #enqueue(entry: CachedService, desired: ServiceStatusFields): void {
    const { clock, writer } = this.#options
    const queued: QueuedStatusWrite = { phase: 'queued', desired, base: entry.object }
    entry.pending = queued

    // If this write releases an address that another Service acquires, the queue sends this write sooner. The queue
    // needs these lists for that. The addresses of the replaced write count as former addresses too, because that write
    // may be in flight.
    const formerIps = [...entry.current.ips, ...(entry.previousPending?.ips ?? [])]
    const released = formerIps.filter((ip) => !desired.ips.includes(ip))
    const acquired = desired.ips.filter((ip) => !entry.current.ips.includes(ip))

    const request = buildStatusWrite(queued.base, desired, new Date(clock.wallMs()).toISOString())
    const submitted = { key: entry.service.key, queued, request }
    writer.enqueueStatus(request, (outcome) => this.#onOutcome(submitted, outcome), { released, acquired })
  }

  /** Handles the outcome of a write. A later write may have replaced it as the pending write while it was in flight. */
  #onOutcome(submitted: SubmittedWrite, outcome: StatusWriteOutcome): void {
    const entry = this.#options.services.get(submitted.key)
    if (!entry || this.#options.isClosed()) return

    if (outcome.type === 'outdated') this.#onConflict(entry, submitted)
    else if (outcome.type === 'written') this.#onAccepted(entry, submitted, outcome.resourceVersion)
  }

  #onConflict(entry: CachedService, { key, queued }: SubmittedWrite): void {
    if (entry.pending === queued) entry.pending = { phase: 'conflicted', desired: queued.desired }

    // The conflict means that a newer version of the Service exists. That version triggers a reconcile when the watch
    // delivers it. If it has already arrived, its reconcile assumed that this write would succeed, and must be
    // repeated.
    const hasNewerServiceArrived = entry.object !== queued.base
    if (hasNewerServiceArrived) this.#options.requeue(key)
  }

  /**
   * Applies an accepted write to the cached Service without waiting for its watch event. If a later write has replaced
   * it in the meantime, that one stays pending.
   */
  #onAccepted(entry: CachedService, { key, queued, request }: SubmittedWrite, resourceVersion?: string): void {
    const { base, desired } = queued
    const isLatestWrite = entry.pending === queued

    // The cache lacks this write if it still holds the Service on which the write was based. A Service from a manifest
    // file has no resourceVersion and may have been read before the write, so the write is always applied to it.
    const isFromFile = base.metadata.resourceVersion === undefined
    const isCacheBehind = entry.object === base || isFromFile
    if (isCacheBehind) {
      entry.object = applyStatusWrite(entry.object, request, resourceVersion)
      if (isLatestWrite) entry.current = desired
      this.#options.onWritten(key)
    }

    if (isLatestWrite) {
      entry.pending = null
      entry.previousPending = null

      const hasWrittenAddresses = !desired.isExternallyManaged
      entry.isWritten = hasWrittenAddresses
    } else if (entry.pending && isStale(entry.pending, entry.object)) {
      // The later write is based on an older resourceVersion, and would fail with a conflict.
      this.#enqueue(entry, entry.pending.desired)
    }
  }
}

/** Returns whether a pending write is not based on the resourceVersion of the cached Service. */
function isStale(pending: PendingStatusWrite, service: KubeObject): boolean {
  const baseVersion = pending.phase === 'queued' ? pending.base.metadata.resourceVersion : undefined
  return baseVersion !== service.metadata.resourceVersion
}
