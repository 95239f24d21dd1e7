// SPDX-License-Identifier: Apache-2.0
/** Writes the status of Services, and tracks each pending write until the API server accepts or rejects it. */
import type { Clock } from '../../lib/clock.ts'
import type { KubeObject, StatusWrite, WriteOutcome } from '../../lib/object.ts'
import type { Writer } from '../daemon/writer.ts'
import { differs, type Holding, writeOf, written } from './holding.ts'
import type { ServiceEntry, Services } from './services.ts'

export type ServiceStatusWriterOptions = Readonly<{
  services: Pick<Services, 'get'>
  writer: Pick<Writer, 'status'>
  clock: Clock
  /** Returns whether the leadership term has ended. Results that arrive after that are ignored. */
  isClosed(): boolean
  /** Schedules the Service `namespace/name` for another reconcile after a resourceVersion conflict. */
  requeue(key: string): void
  /** Called after a successful write has been applied to the cached Service `namespace/name`. */
  onWritten(key: string): void
}>

type Sent = Readonly<{ key: string; base: KubeObject; desired: Holding; write: StatusWrite }>

export class ServiceStatusWriter {
  readonly #options: ServiceStatusWriterOptions

  constructor(options: ServiceStatusWriterOptions) {
    this.#options = options
  }

  /**
   * Writes `desired` if it differs from the pending write or the stored status. Returns whether the desired status has
   * changed.
   */
  sync(entry: ServiceEntry, desired: Holding): boolean {
    const isNews = differs(entry.writing ?? entry.held, desired)
    const isStale = entry.writing !== null && versionOf(entry.base) !== versionOf(entry.object)
    if (isNews || (isStale && differs(entry.held, desired))) this.write(entry, desired)
    else if (entry.base === null) entry.writing = null
    return isNews
  }

  /** Queues a write of `desired`, based on the latest cached version of the Service. */
  write(entry: ServiceEntry, desired: Holding): void {
    const { key } = entry.service
    const base = entry.object
    if (entry.writing !== desired) entry.before = entry.writing
    entry.writing = desired
    entry.base = base
    const write = writeOf(base, desired, new Date(this.#options.clock.wallMs()).toISOString())
    const released = [...entry.held.ips, ...(entry.before?.ips ?? [])].filter((ip) => !desired.ips.includes(ip))
    const acquired = desired.ips.filter((ip) => !entry.held.ips.includes(ip))
    this.#options.writer.status(write, (outcome) => this.#wrote({ key, base, desired, write }, outcome), {
      released,
      acquired,
    })
  }

  #wrote({ key, base, desired, write }: Sent, outcome: WriteOutcome): void {
    const entry = this.#options.services.get(key)
    if (!entry || this.#options.isClosed()) return
    const isLatest = entry.writing === desired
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
    if (entry.object === base || versionOf(base) === undefined) {
      entry.object = written(entry.object, write, outcome.resourceVersion)
      if (isLatest) entry.held = desired
      this.#options.onWritten(key)
    }
    if (isLatest) {
      entry.writing = null
      entry.before = null
      entry.isWritten = desired.isTheirs !== true
    } else if (entry.writing && versionOf(entry.base) !== versionOf(entry.object)) this.write(entry, entry.writing)
  }
}

function versionOf(object: KubeObject | null): string | undefined {
  return object?.metadata.resourceVersion
}
