// SPDX-License-Identifier: Apache-2.0
/** Writes the status of Services, and tracks each pending write until the API server accepts or rejects it. */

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

type InFlightWrite = Readonly<{ key: string; base: KubeObject; desired: ServiceStatusFields; write: StatusWrite }>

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
    const isChanged = needsStatusUpdate(entry.pending ?? entry.current, desired)
    const isStale = entry.pending !== null && getResourceVersion(entry.base) !== getResourceVersion(entry.object)
    if (isChanged || (isStale && needsStatusUpdate(entry.current, desired))) this.write(entry, desired)
    else if (entry.base === null) entry.pending = null
    return isChanged
  }

  /** Queues a write of `desired`, based on the latest cached version of the Service. */
  write(entry: CachedService, desired: ServiceStatusFields): void {
    const { key } = entry.service
    const base = entry.object
    if (entry.pending !== desired) entry.previousPending = entry.pending
    entry.pending = desired
    entry.base = base
    const write = buildStatusWrite(base, desired, new Date(this.#options.clock.wallMs()).toISOString())
    const released = [...entry.current.ips, ...(entry.previousPending?.ips ?? [])].filter(
      (ip) => !desired.ips.includes(ip),
    )
    const acquired = desired.ips.filter((ip) => !entry.current.ips.includes(ip))
    this.#options.writer.enqueueStatus(
      write,
      (outcome) => this.#onWriteResult({ key, base, desired, write }, outcome),
      {
        released,
        acquired,
      },
    )
  }

  #onWriteResult({ key, base, desired, write }: InFlightWrite, outcome: StatusWriteOutcome): void {
    const entry = this.#options.services.get(key)
    if (!entry || this.#options.isClosed()) return
    const isLatest = entry.pending === desired
    if (outcome.type === 'outdated') {
      // The newer object will trigger a reconcile. If it has already arrived, that reconcile relied on this write and
      // must be repeated.
      if (isLatest && entry.base === base) entry.base = null
      if (entry.object === base) return
      return this.#options.requeue(key)
    }
    if (outcome.type === 'gone') return
    // An object received in the meantime is newer than this write if it has a resourceVersion. One read from a file may
    // be older.
    if (entry.object === base || getResourceVersion(base) === undefined) {
      entry.object = applyStatusWrite(entry.object, write, outcome.resourceVersion)
      if (isLatest) entry.current = desired
      this.#options.onWritten(key)
    }
    if (isLatest) {
      entry.pending = null
      entry.previousPending = null
      entry.isWritten = desired.isExternallyManaged !== true
    } else if (entry.pending && getResourceVersion(entry.base) !== getResourceVersion(entry.object)) {
      this.write(entry, entry.pending)
    }
  }
}

function getResourceVersion(object: KubeObject | null): string | undefined {
  return object?.metadata.resourceVersion
}
