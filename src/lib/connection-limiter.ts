// SPDX-License-Identifier: Apache-2.0
import { formatIp, parseIp } from '../net/ip.ts'
import { maskIp } from '../net/prefix.ts'

/**
 * A client connection that counts against a server's connection limit, with the attributes that determine its eviction
 * order.
 */
export type TrackedConnection = Readonly<{
  /** The client of a connection, identified by its IPv4 address or IPv6 /64 (see `getClientRateLimitKey`). */
  source: string
  /** Cost of the connection in the unit of the limit: connections, or bytes of memory. */
  size: number
  /** Trust level of the connection. Connections with the lowest level are evicted first. */
  trustLevel: number
}>

/**
 * Prefix length by which IPv6 clients are grouped, because one host may use any number of addresses in its /64 (RFC
 * 4291 §2.5.4).
 */
const IPV6_SOURCE_PREFIX_BITS = 64

/**
 * Returns the key by which a client is rate limited: its IPv4 address or its IPv6 /64. Returns '' if the text is not an
 * IP address.
 */
export function getClientRateLimitKey(address: string): string {
  // An IPv6 address may end in a zone, as in `fe80::1%eth0`.
  const ip = parseIp(address.split('%', 1)[0] ?? '')
  if (ip === undefined) return ''
  return formatIp(ip.family === 'ipv4' ? ip : maskIp(ip, IPV6_SOURCE_PREFIX_BITS))
}

/** Connections from one source that have the same trust level. */
type SourceGroup<Key> = { readonly trustLevel: number; readonly keys: Set<Key>; used: number }

/**
 * Limits the total cost of the connections to an unauthenticated server. A new connection is always admitted, and
 * others are evicted if the budget is exceeded.
 *
 * Connections with the lowest trust level are evicted first. Among those connections, the limiter picks the source
 * address that uses most of the budget, and evicts the longest-idle connection of that source. A client with many
 * connections therefore evicts its own connections. A client that sends its request promptly is served before its
 * connection would be evicted. The running time grows with the number of sources, not of connections.
 */
export class ConnectionLimiter<Key> {
  /** Total budget for all connections. */
  limit: number
  readonly #connections = new Map<Key, TrackedConnection>()
  /** Groups ordered by last activity. The connections within each group are ordered the same way. */
  readonly #groups = new Map<string, SourceGroup<Key>>()
  #used = 0

  constructor(limit: number) {
    this.limit = limit
  }

  /**
   * Admits a new connection. Removes and returns the connections that the caller must close to stay within the limit;
   * the new one is never among them.
   */
  admit(key: Key, connection: TrackedConnection): readonly Key[] {
    return this.#put(key, connection, key)
  }

  /**
   * Records activity on a connection and updates its attributes. Removes and returns the connections that the caller
   * must close, which may include this one.
   */
  update(key: Key, change: Partial<TrackedConnection>): readonly Key[] {
    const connection = this.#connections.get(key)
    return connection === undefined ? [] : this.#put(key, { ...connection, ...change })
  }

  keys(): Iterable<Key> {
    return this.#connections.keys()
  }

  has(key: Key): boolean {
    return this.#connections.has(key)
  }

  /** Removes a connection that was closed by either side. */
  remove(key: Key): void {
    const connection = this.#connections.get(key)
    if (connection === undefined) return

    this.#used -= connection.size
    this.#connections.delete(key)

    const group = this.#getGroup(connection)
    group.used -= connection.size
    group.keys.delete(key)
    if (group.keys.size === 0) this.#groups.delete(getGroupKey(connection))
  }

  /**
   * Inserts or replaces a connection as the most recently active one, and then evicts connections until the budget is
   * met. Returns their keys. The connection `protectedKey`, if given, is never evicted.
   */
  #put(key: Key, connection: TrackedConnection, protectedKey: Key | null = null): readonly Key[] {
    this.remove(key)
    this.#used += connection.size
    this.#connections.set(key, connection)

    const group = this.#getGroup(connection)
    group.used += connection.size
    group.keys.add(key)
    // Reinserting the group moves it to the end of the activity order.
    this.#groups.delete(getGroupKey(connection))
    this.#groups.set(getGroupKey(connection), group)

    const evicted: Key[] = []
    while (this.#used > this.limit) {
      const next = this.#findEvictionCandidate(protectedKey)
      if (next === undefined) break
      this.remove(next)
      evicted.push(next)
    }
    return evicted
  }

  #getGroup(connection: TrackedConnection): SourceGroup<Key> {
    return this.#groups.get(getGroupKey(connection)) ?? { trustLevel: connection.trustLevel, keys: new Set(), used: 0 }
  }

  /** Returns the longest-idle connection of the group that is first in eviction order. It is never `protectedKey`. */
  #findEvictionCandidate(protectedKey: Key | null): Key | undefined {
    let victimGroup: SourceGroup<Key> | undefined
    for (const group of this.#groups.values()) {
      const hasOnlyProtectedKey = group.keys.size === 1 && protectedKey !== null && group.keys.has(protectedKey)
      if (hasOnlyProtectedKey) continue
      if (victimGroup === undefined || isEvictedBefore(group, victimGroup)) victimGroup = group
    }
    if (victimGroup === undefined) return undefined

    // The longest-idle connection comes first.
    for (const key of victimGroup.keys) {
      if (key !== protectedKey) return key
    }
    return undefined
  }
}

/** Reports whether group `a` is less trusted than group `b`, or is equally trusted and uses more of the budget. */
function isEvictedBefore<Key>(a: SourceGroup<Key>, b: SourceGroup<Key>): boolean {
  if (a.trustLevel !== b.trustLevel) return a.trustLevel < b.trustLevel
  return a.used > b.used
}

function getGroupKey({ source, trustLevel }: TrackedConnection): string {
  return `${trustLevel} ${source}`
}
