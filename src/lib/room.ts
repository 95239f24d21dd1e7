// SPDX-License-Identifier: Apache-2.0
/** A connection tracked by ConnectionLimiter, with the attributes that determine its eviction order. */
import { formatIp, parseIp } from './ip.ts'
import { mask } from './prefix.ts'

export type Guest = Readonly<{
  /** Source key of the remote address, from `getSourceKey`. */
  source: string
  /** Cost of the connection in the unit of the limit: connections, or bytes of memory. */
  size: number
  /** Trust level of the connection. Connections with the lowest level are evicted first. */
  standing: number
}>

/**
 * Prefix length by which IPv6 clients are grouped, because one host may use any number of addresses in its /64 (RFC
 * 4291 §2.5.4).
 */
const STATION_BITS = 64

/**
 * Returns the key by which a client is rate limited: its IPv4 address or its IPv6 /64. Returns '' if the text is not an
 * IP address.
 */
export function sourceOf(address: string): string {
  const ip = parseIp(address.split('%', 1)[0] ?? '')
  if (ip === undefined) return ''
  return formatIp(ip.family === 'ipv4' ? ip : mask(ip, STATION_BITS))
}

/** Connections from one source that have the same trust level. */
type Group<Key> = { readonly standing: number; readonly keys: Set<Key>; taken: number }

/**
 * Limits the total cost of the connections to an unauthenticated server. A new connection is always admitted, and
 * others are evicted if the budget is exceeded: those with the lowest trust level first, among them those of the source
 * that uses the most, and of that source the one idle for longest. A client with many connections therefore evicts its
 * own, and a prompt client is served before it would be evicted. The running time grows with the number of sources, not
 * of connections.
 */
export class SharedRoom<Key> {
  /** Total budget for all connections. */
  limit: number
  readonly #guests = new Map<Key, Guest>()
  /** Groups ordered by last activity. The connections within each group are ordered the same way. */
  readonly #groups = new Map<string, Group<Key>>()
  #taken = 0

  constructor(limit: number) {
    this.limit = limit
  }

  /**
   * Admits a new connection. Removes and returns the connections that the caller must close to stay within the limit;
   * the new one is never among them.
   */
  admit(key: Key, guest: Guest): readonly Key[] {
    return this.#put(key, guest, key)
  }

  /**
   * Records activity on a connection and updates its attributes. Removes and returns the connections that the caller
   * must close, which may include this one.
   */
  change(key: Key, change: Partial<Guest>): readonly Key[] {
    const guest = this.#guests.get(key)
    return guest === undefined ? [] : this.#put(key, { ...guest, ...change }, null)
  }

  guests(): Iterable<Key> {
    return this.#guests.keys()
  }

  has(key: Key): boolean {
    return this.#guests.has(key)
  }

  /** Removes a connection that was closed by either side. */
  leave(key: Key): void {
    const guest = this.#guests.get(key)
    if (guest === undefined) return
    this.#taken -= guest.size
    this.#guests.delete(key)
    const group = this.#groupOf(guest)
    group.taken -= guest.size
    group.keys.delete(key)
    if (group.keys.size === 0) this.#groups.delete(idOf(guest))
  }

  #put(key: Key, guest: Guest, spared: Key | null): readonly Key[] {
    this.leave(key)
    this.#taken += guest.size
    this.#guests.set(key, guest)
    const group = this.#groupOf(guest)
    group.taken += guest.size
    group.keys.add(key)
    this.#groups.delete(idOf(guest))
    this.#groups.set(idOf(guest), group)
    const leaving: Key[] = []
    while (this.#taken > this.limit) {
      const next = this.#nextToGo(spared)
      if (next === undefined) break
      this.leave(next)
      leaving.push(next)
    }
    return leaving
  }

  #groupOf(guest: Guest): Group<Key> {
    return this.#groups.get(idOf(guest)) ?? { standing: guest.standing, keys: new Set(), taken: 0 }
  }

  #nextToGo(spared: Key | null): Key | undefined {
    let next: Group<Key> | undefined
    for (const group of this.#groups.values()) {
      if (group.keys.size === 1 && spared !== null && group.keys.has(spared)) continue
      const isLower = next === undefined || group.standing < next.standing
      if (isLower || (group.standing === next?.standing && group.taken > next.taken)) next = group
    }
    for (const key of next?.keys ?? []) if (key !== spared) return key
    return undefined
  }
}

function idOf({ source, standing }: Guest): string {
  return `${standing} ${source}`
}
