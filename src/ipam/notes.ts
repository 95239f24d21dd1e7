// SPDX-License-Identifier: Apache-2.0
/**
 * Keeps the notes of who has or had an address up to date. Most Services have none, and cost nothing here.
 *
 *  the Service                    in a pool with keepFor             in any other pool
 *  has addresses                  InUse                              no note
 *  loses them, and gets none      Kept                               Remembered
 *  is deleted                     Kept                               no note
 *
 * A kept address is given up when its time is over, when another Service gets it, and when its own namespace keeps too many. If
 * its Service still exists after the time or beyond the limit, the address is remembered as in any other pool.
 *
 * Giving up an address cannot be undone, so the wall clock alone never decides it. A leader measures time with its monotonic
 * clock. For the time before its term it has only the stored timestamp, which it believes if the result is plausible.
 */

import { isDeepStrictEqual } from 'node:util'
import { type AddressNote, parseNamespace } from '../model/reservation.ts'
import type { Service } from '../model/service.ts'
import { describeService } from '../model/tenancy.ts'
import { addressesOf } from './address-lists.ts'
import type { Lease, Ledger } from './ledger.ts'
import { displacedBy, holdsAddress, ipsOf, sharesWith } from './promised.ts'
import { requestOf } from './request.ts'
import { type ServiceEvent, warning } from './review.ts'
import { termsOf } from './sharing.ts'

/** How many deleted Services keep their addresses. A pool of IPv6 never gets full, whatever a tenant creates and deletes. */
export const MOST_KEPT = { ofNamespace: 250, inAll: 5000 } as const
/** Above this total, a namespace grows only to the smaller limit, so that a few namespaces cannot use up the room of all others. */
const NEARLY_FULL = { inAll: 4000, ofNamespace: 10 } as const
/** Ports beyond this many characters are not noted. With a longer key, the address is kept as one that is not shared. */
const LONGEST_TERMS = 1000
const UNSHARED = { sharingKey: '', backendKey: '', ports: [] } as const

/** `startMs` is when this leader began to retain the address, on its monotonic clock. `ageMs` had passed before that. */
type Retention = Readonly<{ startMs: number; ageMs: number }>

export class Notes {
  /** Is told the addresses that are no longer retained for a Service, and why, unless the Service itself ended that. */
  onRelease: (service: string, addresses: readonly string[], reason: string) => void = () => {}
  /** The Services whose note has changed. Whoever stores the notes empties this set. */
  readonly changed = new Set<string>()
  readonly #ledger: Ledger
  readonly #free: (pools: readonly string[]) => void
  readonly #serviceOf: (key: string) => Service | undefined
  /** The Services with kept addresses, oldest first: all of them, and by namespace. */
  readonly #kept = new Map<string, Retention>()
  readonly #keptIn = new Map<string, Set<string>>()
  #nowMs = 0
  #monotonicMs = 0
  #nextEndMs = Number.POSITIVE_INFINITY

  /** `free` is told the pools where room was freed. `serviceOf` returns a Service as it is now. */
  constructor(
    ledger: Ledger,
    free: (pools: readonly string[]) => void,
    serviceOf: (key: string) => Service | undefined,
  ) {
    this.#serviceOf = serviceOf
    this.#ledger = ledger
    this.#free = free
  }

  /** No kept address is given up for its age before this time on the monotonic clock. */
  get nextEndMs(): number {
    return this.#nextEndMs
  }

  /** Sets the wall clock (milliseconds since 1970) and the monotonic clock, and gives up the addresses whose time is over. */
  advance(nowMs: number, monotonicMs = nowMs): void {
    this.#nowMs = nowMs
    this.#monotonicMs = monotonicMs
    if (monotonicMs < this.#nextEndMs) return
    this.#nextEndMs = Number.POSITIVE_INFINITY
    for (const note of this.#keptNotes()) {
      const endMs = this.#computeEndMs(note)
      if (endMs <= monotonicMs) this.#endKeeping(note.service, 'keepFor has passed')
      else this.#nextEndMs = Math.min(this.#nextEndMs, endMs)
    }
  }

  /** A retention ends when this leader has measured all of keepFor itself, or earlier if both clocks say that it is over. */
  #computeEndMs({ service, sinceMs, keepMs }: AddressNote): number {
    const { startMs = this.#monotonicMs, ageMs = 0 } = this.#kept.get(service) ?? {}
    const byWallClockMs = this.#monotonicMs + sinceMs + keepMs - this.#nowMs
    return Math.min(startMs + keepMs, Math.max(startMs + keepMs - ageMs, byWallClockMs))
  }

  /**
   * Takes stored notes. Their Services may have been deleted while no controller led. Returns the Services whose retention starts
   * again, because its timestamp is in the future or older than keepFor: this leader's clock or the last one's may be wrong.
   */
  load(notes: readonly AddressNote[]): readonly string[] {
    const sorted = notes.toSorted((a, b) => a.sinceMs - b.sinceMs)
    const restarted: string[] = []
    for (const note of sorted) {
      const ageMs = this.#nowMs - note.sinceMs
      const isImplausible = note.state === 'Kept' && (ageMs < 0 || ageMs >= note.keepMs)
      if (isImplausible) restarted.push(note.service)
      // A timestamp in the future stays. If this clock is behind, an earlier one would make the next leader give up too soon.
      const sinceMs = isImplausible ? Math.max(note.sinceMs, this.#nowMs) : note.sinceMs
      this.#set(note.service, { ...note, sinceMs }, isImplausible ? 0 : ageMs)
    }
    for (const { service: key } of sorted) {
      const service = this.#serviceOf(key)
      if (!service) this.gone(key)
      else if (addressesOf(service).length === 0) this.leave(key)
    }
    this.advance(this.#nowMs, this.#monotonicMs)
    return restarted
  }

  /** The pools have changed: their keepFor also counts for what is kept already. */
  configured(): void {
    for (const note of this.#keptNotes()) this.#set(note.service, { ...note, keepMs: this.#keepMsOf(note) })
    this.advance(this.#nowMs, this.#monotonicMs)
  }

  /** The Service was deleted. */
  gone(key: string): void {
    this.leave(key)
    if (this.#ledger.promises.noteOf(key)?.state === 'Remembered') this.forget(key)
  }

  /** Removes the note about a Service. */
  forget(key: string): void {
    this.#set(key, null)
  }

  /** Removes the note about a Service, and reports the addresses that were retained for it. */
  release(key: string, reason: string): void {
    const note = this.#ledger.promises.noteOf(key)
    if (note?.state === 'Kept') this.onRelease(key, note.addresses, reason)
    this.forget(key)
  }

  /** Takes a verdict; `service` has the addresses from before. Returns an event if it ends the keeping of an address. */
  settled(service: Service, lease: Lease | null): readonly ServiceEvent[] {
    const { key } = service
    const { promises } = this.#ledger
    const before = promises.noteOf(key)
    const had = addressesOf(service)
    const events = lease
      ? this.#giveUpFor(
          service,
          lease.ips.filter((address) => !holdsAddress(this.#ledger, service, address)),
        )
      : []
    const keepMs = lease ? (this.#ledger.pool(lease.pool)?.keepMs ?? 0) : (before?.keepMs ?? 0)
    // A reservation remembers its addresses itself.
    const addresses = (lease?.ips ?? had.slice(0, 2)).filter((address) => promises.reservationsOf(address).length === 0)
    if (lease ? keepMs === 0 || addresses.length === 0 : had.length > 0 && addresses.length === 0) this.forget(key)
    else if (lease || (!before && had.length > 0)) {
      const sorted = addresses.toSorted((a, b) => Number(a.includes(':')) - Number(b.includes(':')))
      const sinceMs = before?.state === 'InUse' && before.addresses[0] === sorted[0] ? before.sinceMs : this.#nowMs
      this.#set(key, { service: key, addresses: sorted, state: 'InUse', sinceMs, keepMs, ...termsToNote(service) })
    }
    if (!lease) this.leave(key)
    return events
  }

  #giveUpFor(service: Service, addresses: readonly string[]): readonly ServiceEvent[] {
    return addresses.flatMap((address) => {
      const others = this.#ledger.promises.keptAt(address).filter((note) => note.service !== service.key)
      if (others.length === 0) return []
      const request = requestOf(service, this.#ledger)
      const ended = others.filter((note) => note.service === displacedBy(request) || !sharesWith(note, request.terms))
      for (const note of ended) this.#giveUp(note, address, `${service.key} got it`)
      const isAsked = addressesOf(service).includes(address) || (request.wanted.ok && request.wanted.ips.length > 0)
      const isOwn = this.#ledger.promises.keptAt(address).some((note) => note.service === service.key)
      const unasked = isOwn
        ? 'both Services had the address, and can no longer share it'
        : 'no other address was free, so add addresses to the pool'
      const why = isAsked ? 'this Service asks for it' : unasked
      return ended.slice(0, 1).map((note): ServiceEvent => {
        const owner = describeService(service.key, note.service)
        const event = warning('keptAddressGivenUp', `${address} is no longer kept for ${owner}: ${why}`)
        return isAsked ? { ...event, type: 'Normal' } : event
      })
    })
  }

  #giveUp(note: AddressNote, address: string, reason: string): void {
    this.onRelease(note.service, [address], reason)
    const addresses = note.addresses.filter((one) => one !== address)
    this.#set(note.service, addresses.length === 0 ? null : { ...note, addresses })
  }

  /** The Service no longer has the addresses of its note. It had them last, so older notes give way. */
  leave(key: string): void {
    const note = this.#ledger.promises.noteOf(key)
    if (note?.state !== 'InUse') return
    const keepMs = this.#keepMsOf(note)
    for (const address of note.addresses)
      for (const other of this.#ledger.promises.keptAt(address))
        if (!sharesWith(other, note)) this.#giveUp(other, address, `${key} had it last`)
    this.#set(key, { ...note, state: keepMs > 0 ? 'Kept' : 'Remembered', sinceMs: this.#nowMs, keepMs })
    if (keepMs > 0) this.#enforceLimits(parseNamespace(key))
  }

  /** Only the namespace that has just added an address pays for a limit, with its oldest one. That may be the new one. */
  #enforceLimits(namespace: string): void {
    const own = this.#keptIn.get(namespace) ?? new Set()
    const { ofNamespace } = this.#kept.size > NEARLY_FULL.inAll ? NEARLY_FULL : MOST_KEPT
    const [oldest] = own.size > ofNamespace || this.#kept.size > MOST_KEPT.inAll ? own : []
    const reason = `the limit is reached, with ${own.size} in its namespace and ${this.#kept.size} in all`
    if (oldest !== undefined) this.#endKeeping(oldest, reason)
  }

  #endKeeping(key: string, reason: string): void {
    const note = this.#ledger.promises.noteOf(key)
    if (note) this.onRelease(key, note.addresses, reason)
    this.#set(key, note && this.#serviceOf(key) ? { ...note, state: 'Remembered' } : null)
  }

  /** A pool that is missing may be created again, so the time that it last had still counts. */
  #keepMsOf(note: AddressNote): number {
    const [pool] = ipsOf(note).flatMap((ip) => this.#ledger.poolAt(ip) ?? [])
    return pool ? (pool.keepMs ?? 0) : note.keepMs
  }

  #keptNotes(): readonly AddressNote[] {
    return [...this.#kept.keys()].flatMap((key) => this.#ledger.promises.noteOf(key) ?? [])
  }

  #set(key: string, note: AddressNote | null, ageMs = 0): void {
    if (isDeepStrictEqual(this.#ledger.promises.noteOf(key) ?? null, note)) return
    this.changed.add(key)
    this.#free(this.#ledger.promises.setNote(key, note))
    const namespace = parseNamespace(key)
    const neighbours = this.#keptIn.get(namespace) ?? new Set()
    if (note?.state !== 'Kept') for (const keys of [this.#kept, neighbours]) keys.delete(key)
    else if (!this.#kept.has(key)) {
      this.#kept.set(key, { startMs: this.#monotonicMs, ageMs })
      neighbours.add(key)
    }
    if (neighbours.size === 0) this.#keptIn.delete(namespace)
    else this.#keptIn.set(namespace, neighbours)
    if (note?.state === 'Kept') this.#nextEndMs = Math.min(this.#nextEndMs, this.#computeEndMs(note))
  }
}

function termsToNote(service: Service): Pick<AddressNote, 'sharingKey' | 'backendKey' | 'ports'> {
  const { key, sharingKey, backendKey, ports } = termsOf(service)
  if (key === '' || key.length > LONGEST_TERMS) return UNSHARED
  // The key is noted however many ports there are. Otherwise a sharer could add ports until its note ends those of others.
  const fitting = Math.floor((LONGEST_TERMS - key.length) / 'SCTP/65535,'.length)
  return { sharingKey, backendKey, ports: ports.slice(0, Math.max(fitting, 1)) }
}
