// SPDX-License-Identifier: Apache-2.0
/**
 * Keeps the zones of a DNS server as we want them. It reads a zone once, and then writes only differences. Every two
 * seconds it asks for the serial number, by which it notices that somebody else has changed the zone, or that the server
 * has restarted without it.
 */
import { changed, changesOf, type RecordSet, type ZoneContent } from '../../../fleet/zone.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import { WorkQueue } from '../../../lib/workqueue.ts'
import type { Filler } from '../servers/fillers.ts'
import type { PowerDns } from './power-dns.ts'

export type ZoneWriterOptions = Readonly<{
  server: Pick<PowerDns, 'serialOf' | 'read' | 'create' | 'change'>
  /** The record with which a new zone begins. */
  startOf(zone: string): RecordSet
  clock: Clock
  random(): number
}>

type Known = Readonly<{ sets: readonly RecordSet[]; serial: number | null }>

const LOOK_MS = 2000

export class ZoneWriter implements Filler {
  readonly #options: ZoneWriterOptions
  readonly #queue: WorkQueue
  readonly #wanted = new Map<string, ZoneContent>()
  /** What the server has, as far as we know. */
  readonly #known = new Map<string, Known>()
  /** Zones that may have changed without us. */
  readonly #suspects = new Set<string>()
  /** Why a zone cannot be written. */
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

  /** The server keeps what it has. */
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

  /** What the server has; null: it has to be read. It is forgotten until the work succeeds. */
  async #lookAt(zone: string): Promise<Known | null> {
    const known = this.#known.get(zone) ?? null
    this.#known.delete(zone)
    if (!this.#suspects.delete(zone) || !known) return known
    return (await this.#options.server.serialOf(zone)) === known.serial ? known : null
  }
}
