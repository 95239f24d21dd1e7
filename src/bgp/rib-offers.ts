// SPDX-License-Identifier: Apache-2.0
/**
 * Stores the BGP routes that Services originate, by prefix. Most Services advertise the same path to the same peers, so
 * paths are interned and each prefix costs one small object.
 */
import type { Cidr } from '../lib/prefix.ts'
import { Interned } from './rib-intern.ts'
import { type Path, pathKey, type Route, routesEqual, unitePaths } from './route.ts'

/** A BGP route and the name of the peer to which it is advertised. */
export type PeerRoute = Readonly<{ peer: string; route: Route }>

/** A set of path attributes and the peers to which it is advertised. */
type Offer = Readonly<{ key: string; peers: ReadonlySet<string>; path: Path }>

/**
 * A locally originated prefix with its reference-counted paths. It is kept while a Service originates it or it is
 * advertised to a peer.
 */
export type OfferedPrefix = Readonly<{ key: string; prefix: Cidr; offers: { readonly offer: Offer; uses: number }[] }>

/** The path that one Service contributes to one prefix. */
export type Contribution = Readonly<{ entry: OfferedPrefix; offer: Offer }>

export class Offers {
  readonly #services = new Map<string, readonly Contribution[]>()
  readonly #entries = new Map<string, OfferedPrefix>()
  readonly #offers = new Interned<Offer>()

  /**
   * Replaces the routes that a Service originates. Returns its old and new contributions, or an empty list if nothing
   * changed.
   */
  set(service: string, routes: readonly PeerRoute[]): readonly Contribution[] {
    const before = this.#services.get(service) ?? []
    const after = this.#contributions(routes)
    for (const contribution of after) count(contribution, 1)
    for (const contribution of before) {
      count(contribution, -1)
      this.#offers.release(contribution.offer)
    }
    if (after.length > 0) this.#services.set(service, after)
    else this.#services.delete(service)
    return sameContributions(before, after) ? [] : [...before, ...after]
  }

  /** Returns all originated prefixes. The iterator may include prefixes that are added during iteration. */
  entries(): Iterable<OfferedPrefix> {
    return this.#entries.values()
  }

  get size(): number {
    return this.#entries.size
  }

  /** True if any Service originates a route. */
  get hasOffers(): boolean {
    return this.#services.size > 0
  }

  /** Removes a prefix that no Service originates and that is not advertised to any peer. */
  forget(entry: OfferedPrefix): void {
    // A new entry may have replaced this one.
    if (this.#entries.get(entry.key) === entry) this.#entries.delete(entry.key)
  }

  #contributions(routes: readonly PeerRoute[]): readonly Contribution[] {
    return grouped(routes).map(({ route, prefix, path, peers }) => {
      const offer = this.#offers.use(`${peers.join()}|${path}`, (key) => offerOf(key, peers, route))
      return { entry: this.#entry(prefix, route.prefix), offer }
    })
  }

  #entry(key: string, prefix: Cidr): OfferedPrefix {
    const known = this.#entries.get(key)
    if (known) return known
    const entry: OfferedPrefix = { key, prefix, offers: [] }
    this.#entries.set(key, entry)
    return entry
  }
}

/** Equal routes and the peers to which they are advertised. `prefix` and `path` are string keys. */
type Group = Readonly<{ index: number; route: Route; prefix: string; path: string; peers: string[] }>

/**
 * Groups equal routes across peers. A Service usually sends the same routes to every peer in the same order, so the
 * group after the previous match is tried first, which avoids building keys.
 */
function grouped(routes: readonly PeerRoute[]): readonly Group[] {
  const groups: Group[] = []
  const byKey = new Map<string, Group>()
  let next = 0
  for (const { peer, route } of routes) {
    let group = groups[next]
    if (group === undefined || !routesEqual(group.route, route)) {
      const [prefix, path] = [prefixKey(route.prefix), pathKey(route)]
      const key = `${prefix}|${path}`
      group = byKey.get(key) ?? { index: groups.length, route, prefix, path, peers: [] }
      if (group.index === groups.length) {
        groups.push(group)
        byKey.set(key, group)
      }
    }
    group.peers.push(peer)
    next = (group.index + 1) % groups.length
  }
  return groups
}

/** Returns the path to advertise to a peer for a prefix, merged from all Services, or null if there is none. */
export function pathFor({ offers }: OfferedPrefix, peer: string): Path | null {
  const [first, second] = offers
  if (first && !second) return first.offer.peers.has(peer) ? first.offer.path : null
  const paths = offers.filter(({ offer }) => offer.peers.has(peer)).map(({ offer }) => offer.path)
  if (paths.length < 2) return paths[0] ?? null
  return unitePaths(paths)
}

function offerOf(key: string, peers: readonly string[], route: Route): Offer {
  const { localPref, communities, largeCommunities, med, prepend } = route
  return { key, peers: new Set(peers), path: { localPref, communities, largeCommunities, med, prepend } }
}

/**
 * Adjusts the reference count of a path on its prefix. A linear search suffices, because a prefix has one path per
 * distinct advertisement rather than per Service.
 */
function count({ entry: { offers }, offer }: Contribution, by: 1 | -1): void {
  const at = offers.findIndex((one) => one.offer === offer)
  const known = offers[at]
  if (!known) offers.push({ offer, uses: 1 })
  else {
    known.uses += by
    if (known.uses === 0) offers.splice(at, 1)
  }
}

function sameContributions(a: readonly Contribution[], b: readonly Contribution[]): boolean {
  return a.length === b.length && a.every(({ entry, offer }, at) => entry === b[at]?.entry && offer === b[at]?.offer)
}

function prefixKey({ family, first, prefixBits }: Cidr): string {
  return `${family === 'ipv4' ? 4 : 6}/${first.toString(16)}/${prefixBits}`
}
