// SPDX-License-Identifier: Apache-2.0
/**
 * Keeps the notes of who has or had an address up to date. Most Services have none, and cost nothing here.
 *
 *  the Service                    in a pool with keepFor             in any other pool
 *  has addresses                  InUse                              no note
 *  loses them, and gets none      Kept                               Remembered
 *  is deleted                     Kept                               no note
 *
 * A kept address is given up when its time is over, when another Service gets it, and when too many are kept. If
 * its Service still exists after the time or beyond the limit, the address is remembered as in any other pool.
 */

import { isDeepStrictEqual } from 'node:util'
import type { AddressNote } from '../model/reservation.ts'
import type { Service } from '../model/service.ts'
import { describeService } from '../model/tenancy.ts'
import { addressesOf } from './address-lists.ts'
import type { Lease, Ledger } from './ledger.ts'
import { displacedBy, ipsOf, sharesWith } from './promised.ts'
import { requestOf } from './request.ts'
import { type ServiceEvent, warning } from './review.ts'
import { termsOf } from './sharing.ts'

/** How many deleted Services keep their addresses. A pool of IPv6 never gets full, whatever a tenant creates and deletes. */
export const MOST_KEPT = { ofNamespace: 250, inAll: 5000 } as const
/** Ports beyond this many characters are not noted. With a longer key, the address is kept as one that is not shared. */
const LONGEST_TERMS = 1000
const UNSHARED = { sharingKey: '', backendKey: '', ports: [] } as const

export class Notes {
  /** The Services whose note has changed. Whoever stores the notes empties this set. */
  readonly changed = new Set<string>()
  readonly #ledger: Ledger
  readonly #free: (pools: readonly string[]) => void
  readonly #serviceOf: (key: string) => Service | undefined
  /** The Services with kept addresses, oldest first: all of them, and by namespace. */
  readonly #kept = new Set<string>()
  readonly #keptIn = new Map<string, Set<string>>()
  #nowMs = 0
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

  /** No kept address is given up for its age before this time, in milliseconds since 1970. */
  get nextEndMs(): number {
    return this.#nextEndMs
  }

  /** Sets the time, in milliseconds since 1970, and gives up the addresses whose time is over. */
  advance(nowMs: number): void {
    this.#nowMs = nowMs
    if (nowMs < this.#nextEndMs) return
    this.#nextEndMs = Number.POSITIVE_INFINITY
    for (const { service, sinceMs, keepMs } of this.#keptNotes()) {
      if (sinceMs + keepMs <= nowMs) this.#endKeeping(service)
      else this.#nextEndMs = Math.min(this.#nextEndMs, sinceMs + keepMs)
    }
  }

  /** Takes stored notes. Their Services may have been deleted while no controller led. */
  load(notes: readonly AddressNote[]): void {
    const sorted = notes.toSorted((a, b) => a.sinceMs - b.sinceMs)
    for (const note of sorted) this.#set(note.service, note)
    for (const { service: key } of sorted) {
      const service = this.#serviceOf(key)
      if (!service) this.gone(key)
      else if (addressesOf(service).length === 0) this.#leave(key)
    }
    this.advance(this.#nowMs)
  }

  /** The pools have changed: their keepFor also counts for what is kept already. */
  configured(): void {
    for (const note of this.#keptNotes()) this.#set(note.service, { ...note, keepMs: this.#keepMsOf(note) })
    this.advance(this.#nowMs)
  }

  /** The Service was deleted. */
  gone(key: string): void {
    this.#leave(key)
    if (this.#ledger.promises.noteOf(key)?.state === 'Remembered') this.forget(key)
  }

  /** Removes the note about a Service. */
  forget(key: string): void {
    this.#set(key, null)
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
          lease.ips.filter((address) => !had.includes(address)),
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
    if (!lease) this.#leave(key)
    return events
  }

  #giveUpFor(service: Service, addresses: readonly string[]): readonly ServiceEvent[] {
    return addresses.flatMap((address) => {
      const others = this.#ledger.promises.keptAt(address).filter((note) => note.service !== service.key)
      if (others.length === 0) return []
      const request = requestOf(service, this.#ledger)
      const ended = others.filter((note) => note.service === displacedBy(request) || !sharesWith(note, request.terms))
      for (const note of ended) this.#giveUp(note, address)
      const isAsked = request.wanted.ok && request.wanted.ips.length > 0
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

  #giveUp(note: AddressNote, address: string): void {
    const addresses = note.addresses.filter((one) => one !== address)
    this.#set(note.service, addresses.length === 0 ? null : { ...note, addresses })
  }

  /** The Service no longer has the addresses of its note. It had them last, so older notes give way. */
  #leave(key: string): void {
    const note = this.#ledger.promises.noteOf(key)
    if (note?.state !== 'InUse') return
    const keepMs = this.#keepMsOf(note)
    for (const address of note.addresses)
      for (const other of this.#ledger.promises.keptAt(address))
        if (!sharesWith(other, note)) this.#giveUp(other, address)
    this.#set(key, { ...note, state: keepMs > 0 ? 'Kept' : 'Remembered', sinceMs: this.#nowMs, keepMs })
    const neighbours = this.#keptIn.get(namespaceOf(key))
    const [oldest] =
      neighbours && neighbours.size > MOST_KEPT.ofNamespace
        ? neighbours
        : this.#kept.size > MOST_KEPT.inAll
          ? this.#kept
          : []
    if (oldest !== undefined) this.#endKeeping(oldest)
  }

  #endKeeping(key: string): void {
    const note = this.#ledger.promises.noteOf(key)
    this.#set(key, note && this.#serviceOf(key) ? { ...note, state: 'Remembered' } : null)
  }

  /** A pool that is missing may be created again, so the time that it last had still counts. */
  #keepMsOf(note: AddressNote): number {
    const [pool] = ipsOf(note).flatMap((ip) => this.#ledger.poolAt(ip) ?? [])
    return pool ? (pool.keepMs ?? 0) : note.keepMs
  }

  #keptNotes(): readonly AddressNote[] {
    return [...this.#kept].flatMap((key) => this.#ledger.promises.noteOf(key) ?? [])
  }

  #set(key: string, note: AddressNote | null): void {
    if (isDeepStrictEqual(this.#ledger.promises.noteOf(key) ?? null, note)) return
    this.changed.add(key)
    this.#free(this.#ledger.promises.setNote(key, note))
    const namespace = namespaceOf(key)
    const neighbours = this.#keptIn.get(namespace) ?? new Set()
    for (const keys of [this.#kept, neighbours]) {
      if (note?.state === 'Kept') keys.add(key)
      else keys.delete(key)
    }
    if (neighbours.size === 0) this.#keptIn.delete(namespace)
    else this.#keptIn.set(namespace, neighbours)
    if (note?.state === 'Kept') this.#nextEndMs = Math.min(this.#nextEndMs, note.sinceMs + note.keepMs)
  }
}

function namespaceOf(key: string): string {
  return key.slice(0, key.indexOf('/'))
}

function termsToNote(service: Service): Pick<AddressNote, 'sharingKey' | 'backendKey' | 'ports'> {
  const { key, sharingKey, backendKey, ports } = termsOf(service)
  if (key === '' || key.length > LONGEST_TERMS) return UNSHARED
  // The key is noted however many ports there are. Otherwise a sharer could add ports until its note ends those of others.
  const fitting = Math.floor((LONGEST_TERMS - key.length) / 'SCTP/65535,'.length)
  return { sharingKey, backendKey, ports: ports.slice(0, Math.max(fitting, 1)) }
}
