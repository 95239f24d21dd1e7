// SPDX-License-Identifier: Apache-2.0
/**
 * Implements address retention: maintains the records of which Service has or had an address. Most Services have no
 * record and cost nothing here.
 *
 *   the Service                    in a pool with retainFor    in any other pool
 *   has addresses                  InUse                       no record
 *   loses them and gets no others  Kept (retained)             Remembered
 *   is deleted                     Kept (retained)             no record
 *
 * A retained address is released when its retention period expires, when another Service gets it, or when its namespace
 * retains too many addresses. If the Service still exists at expiry or beyond the limit, the address is remembered as
 * in any other pool.
 *
 * Releasing an address cannot be undone, so the wall clock alone never triggers it. The leader measures time with its
 * monotonic clock. For the time before its term it has only the stored timestamp, which it trusts if the result is
 * plausible.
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

/**
 * Maximum number of deleted Services whose addresses are retained. Without a limit, a tenant that creates and deletes
 * Services could retain addresses without bound, because an IPv6 pool never fills up.
 */
export const MOST_KEPT = { ofNamespace: 250, inAll: 5000 } as const
/**
 * Above this total of retained Services, a namespace can grow only to the smaller limit, so that a few namespaces
 * cannot use up the quota of all others.
 */
const NEARLY_FULL = { inAll: 4000, ofNamespace: 10 } as const
/**
 * Maximum length in characters of the sharing key and ports in a retention record. Further ports are not recorded. With
 * a longer key, the address is retained as unshared.
 */
const LONGEST_TERMS = 1000
const UNSHARED = { sharingKey: '', backendKey: '', ports: [] } as const

/**
 * Timing of one retention. `startMs` is when this leader began to retain the address, on its monotonic clock; `ageMs`
 * is the time that had elapsed before that.
 */
type Retention = Readonly<{ startMs: number; ageMs: number }>

/**
 * Retains the addresses of deleted Services for the pool's retainFor period, and remembers the previous addresses of
 * other Services.
 */
export class Notes {
  /**
   * Called with the addresses that are no longer retained for a Service and the reason, unless the Service itself ended
   * the retention.
   */
  onRelease: (service: string, addresses: readonly string[], reason: string) => void = () => {}
  /** Keys of the Services whose retention record changed. The component that persists the records clears this set. */
  readonly changed = new Set<string>()
  readonly #ledger: Ledger
  readonly #free: (pools: readonly string[]) => void
  readonly #serviceOf: (key: string) => Service | undefined
  /** Services with retained addresses, oldest first: across the cluster, and by namespace. */
  readonly #kept = new Map<string, Retention>()
  readonly #keptIn = new Map<string, Set<string>>()
  #nowMs = 0
  #monotonicMs = 0
  #nextEndMs = Number.POSITIVE_INFINITY

  /**
   * Creates a tracker. `onFreed` is called with the pools in which capacity was freed, and `getService` returns the
   * current version of a Service.
   */
  constructor(
    ledger: Ledger,
    free: (pools: readonly string[]) => void,
    serviceOf: (key: string) => Service | undefined,
  ) {
    this.#serviceOf = serviceOf
    this.#ledger = ledger
    this.#free = free
  }

  /** Earliest time on the monotonic clock, in milliseconds, at which a retained address can expire. */
  get nextEndMs(): number {
    return this.#nextEndMs
  }

  /**
   * Sets the wall clock (milliseconds since the Unix epoch) and the monotonic clock, and releases the addresses whose
   * retention has expired.
   */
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

  /**
   * Returns the monotonic time at which a retention expires: when this leader has measured the whole retainFor period
   * itself, or earlier if both clocks agree that it is over.
   */
  #computeEndMs({ service, sinceMs, keepMs }: AddressNote): number {
    const { startMs = this.#monotonicMs, ageMs = 0 } = this.#kept.get(service) ?? {}
    const byWallClockMs = this.#monotonicMs + sinceMs + keepMs - this.#nowMs
    return Math.min(startMs + keepMs, Math.max(startMs + keepMs - ageMs, byWallClockMs))
  }

  /**
   * Loads stored retention records, whose Services may have been deleted while there was no leader. Returns the
   * Services whose retention restarts because its timestamp is in the future or older than retainFor, which suggests
   * that the clock of this or the previous leader is wrong.
   */
  load(notes: readonly AddressNote[]): readonly string[] {
    const sorted = notes.toSorted((a, b) => a.sinceMs - b.sinceMs)
    const restarted: string[] = []
    for (const note of sorted) {
      const ageMs = this.#nowMs - note.sinceMs
      const isImplausible = note.state === 'Kept' && (ageMs < 0 || ageMs >= note.keepMs)
      if (isImplausible) restarted.push(note.service)
      // Keep a timestamp that is in the future. If this clock is behind, an earlier timestamp would make the next
      // leader release the address too soon.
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

  /** Applies the current retainFor of each pool to the addresses that are already retained. */
  configured(): void {
    for (const note of this.#keptNotes()) this.#set(note.service, { ...note, keepMs: this.#keepMsOf(note) })
    this.advance(this.#nowMs, this.#monotonicMs)
  }

  /**
   * Handles the deletion of a Service: retains its addresses if their pool has retainFor, and otherwise removes its
   * record.
   */
  gone(key: string): void {
    this.leave(key)
    if (this.#ledger.promises.noteOf(key)?.state === 'Remembered') this.forget(key)
  }

  /** Removes the retention record of a Service. */
  forget(key: string): void {
    this.#set(key, null)
  }

  /** Removes the retention record of a Service, and reports its retained addresses to `onRelease`. */
  release(key: string, reason: string): void {
    const note = this.#ledger.promises.noteOf(key)
    if (note?.state === 'Kept') this.onRelease(key, note.addresses, reason)
    this.forget(key)
  }

  /**
   * Updates the retention record after a Service was converged; `service` still has its previous addresses. Returns an
   * event if the new allocation ends the retention of an address.
   */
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
    // A reservation tracks its addresses itself.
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

  /**
   * Starts the retention of addresses that a Service has lost, or only remembers them if the pool has no retainFor. The
   * Service was their last user, so it supersedes older records that cannot share with it.
   */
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

  /**
   * Enforces the retention limits by evicting the oldest entry of the namespace that just added one, which may be the
   * new entry. Other namespaces are never affected.
   */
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

  /**
   * Returns the retention period of a record in milliseconds. A missing pool may be recreated, so its last known period
   * still applies.
   */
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
  // Record the sharing key regardless of the number of ports. Otherwise a sharer could add ports until its record
  // superseded those of other Services.
  const fitting = Math.floor((LONGEST_TERMS - key.length) / 'SCTP/65535,'.length)
  return { sharingKey, backendKey, ports: ports.slice(0, Math.max(fitting, 1)) }
}
