// SPDX-License-Identifier: Apache-2.0
/**
 * Syncs the zones of one PowerDNS Pod. It reads a zone once and then writes only differences. Every two seconds it
 * polls the serial number to detect that another client has changed the zone, or that the server has restarted without
 * it.
 */
import { changed, changesOf, type RecordSet, type ZoneContent } from '../../../fleet/zone.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import { WorkQueue } from '../../../lib/workqueue.ts'
import type { Filler } from '../servers/fillers.ts'
import type { PowerDns } from './power-dns.ts'

export type ZoneWriterOptions = Readonly<{
  server: Pick<PowerDns, 'serialOf' | 'read' | 'create' | 'change'>
  /** Returns the SOA record for a new zone. */
  startOf(zone: string): RecordSet
  clock: Clock
  random(): number
}>

type Known = Readonly<{ sets: readonly RecordSet[]; serial: number | null }>

const LOOK_MS = 2000

/** Keeps the zones of one PowerDNS Pod in the desired state. */
export class ZoneWriter implements Filler {
  readonly #options: ZoneWriterOptions
  readonly #queue: WorkQueue
  readonly #wanted = new Map<string, ZoneContent>()
  /** Last known content of each zone on the server. */
  readonly #known = new Map<string, Known>()
  /** Zones whose serial number must be checked, because they may have been changed externally. */
  readonly #suspects = new Set<string>()
  /** The last write error of each failing zone. */
  readonly #failures = new Map<string, string>()
  #timer: Timer

  constructor(options: ZoneWriterOptions) {
    const { clock, random } = options
    this.#options = options
    this.#queue = new WorkQueue({
      name: 'writing the DNS zone',
      workers: 4,
      work: (zone) => this.#write(zone),
      onFault: (zone, { message }) => this.#failures.set(zone, message),
      clock,
      random,
    })
    this.#timer = clock.after(LOOK_MS, () => this.#look())
  }

  set(zone: string, content: ZoneContent): void {
    this.#wanted.set(zone, content)
    this.#queue.add(zone)
  }

  get failure(): string {
    return this.#failures.values().next().value ?? ''
  }

  /** Stops syncing. The server keeps its current records. */
  close(): void {
    this.#timer.cancel()
    this.#queue.close()
  }

  #look(): void {
    this.#timer = this.#options.clock.after(LOOK_MS, () => this.#look())
    for (const zone of this.#wanted.keys()) {
      this.#suspects.add(zone)
      this.#queue.add(zone)
    }
  }

  async #write(zone: string): Promise<void> {
    const { server, startOf } = this.#options
    const wanted = this.#wanted.get(zone)
    if (!wanted) return
    const known = await this.#lookAt(zone)
    const found = known?.sets ?? (await server.read(zone))
    const changes = found ? changesOf(found, wanted) : []
    if (!found) await server.create(zone, [startOf(zone), ...changed([], wanted)])
    else if (changes.length > 0) await server.change(zone, changes)
    const isAsKnown = known !== null && changes.length === 0
    const serial = isAsKnown ? known.serial : await server.serialOf(zone)
    this.#known.set(zone, { sets: changed(found ?? [], wanted), serial })
    this.#failures.delete(zone)
  }

  /**
   * Returns the cached content of a zone if it is still current, or null if it must be read. The entry is removed from
   * the cache until the sync succeeds.
   */
  async #lookAt(zone: string): Promise<Known | null> {
    const known = this.#known.get(zone) ?? null
    this.#known.delete(zone)
    if (!this.#suspects.delete(zone) || !known) return known
    return (await this.#options.server.serialOf(zone)) === known.serial ? known : null
  }
}
