// SPDX-License-Identifier: Apache-2.0
/**
 * Stores the BGP routes that Services originate, by prefix. Most Services advertise the same path to the same peers, so
 * paths are interned and each prefix costs one small object.
 */
import type { Cidr } from '../net/prefix.ts'
import { RefCountedInterner } from './ref-counted-interner.ts'
import { areRoutesEqual, type BgpPath, type BgpRoute, formatPathKey, mergePaths } from './route.ts'

/** A BGP route and the name of the peer to which it is advertised. */
export type PeerRoute = Readonly<{ peer: string; route: BgpRoute }>

/** A set of path attributes and the peers to which it is advertised. */
type PathGroup = Readonly<{ key: string; peers: ReadonlySet<string>; path: BgpPath }>

/**
 * A BGP prefix that this node originates, with its reference-counted paths. The entry is kept as long as a Service
 * originates the prefix or the prefix is advertised to a peer.
 */
export type OriginatedPrefix = Readonly<{
  key: string
  prefix: Cidr
  pathGroups: { readonly pathGroup: PathGroup; refCount: number }[]
}>

/** The BGP path attributes that one Service contributes to one prefix. */
export type ServicePrefixPath = Readonly<{ entry: OriginatedPrefix; pathGroup: PathGroup }>

export class OriginatedRouteTable {
  readonly #services = new Map<string, readonly ServicePrefixPath[]>()
  readonly #entries = new Map<string, OriginatedPrefix>()
  readonly #pathGroups = new RefCountedInterner<PathGroup>()

  /**
   * Replaces the routes that a Service originates. A contribution is a prefix with the path that this Service gives it.
   * Returns the Service's old and new contributions, or an empty list if nothing changed.
   */
  set(service: string, routes: readonly PeerRoute[]): readonly ServicePrefixPath[] {
    const before = this.#services.get(service) ?? []
    const after = this.#buildContributions(routes)

    // Each contribution is counted twice: on its prefix, and in the interner of path groups. `#buildContributions` has
    // already added the interner's references for the new contributions.
    for (const contribution of after) adjustRefCount(contribution, 1)
    for (const contribution of before) {
      adjustRefCount(contribution, -1)
      this.#pathGroups.release(contribution.pathGroup)
    }

    if (after.length > 0) this.#services.set(service, after)
    else this.#services.delete(service)
    return areContributionsEqual(before, after) ? [] : [...before, ...after]
  }

  /** Returns all originated prefixes. The iterator may include prefixes that are added during iteration. */
  entries(): Iterable<OriginatedPrefix> {
    return this.#entries.values()
  }

  get size(): number {
    return this.#entries.size
  }

  /** True if any Service originates a route. */
  get hasRoutes(): boolean {
    return this.#services.size > 0
  }

  /** Removes a prefix that no Service originates and that is not advertised to any peer. */
  removePrefix(entry: OriginatedPrefix): void {
    // A new entry may have replaced this one.
    if (this.#entries.get(entry.key) === entry) this.#entries.delete(entry.key)
  }

  /** Converts a Service's routes to contributions. Each holds a reference to its interned path group. */
  #buildContributions(routes: readonly PeerRoute[]): readonly ServicePrefixPath[] {
    return groupEqualRoutes(routes).map(({ route, prefixKey, pathKey, peers }) => {
      const groupKey = `${peers.join()}|${pathKey}`
      const pathGroup = this.#pathGroups.internByKey(groupKey, (key) => createPathGroup(key, peers, route))
      return { entry: this.#getOrCreateEntry(prefixKey, route.prefix), pathGroup }
    })
  }

  #getOrCreateEntry(key: string, prefix: Cidr): OriginatedPrefix {
    const existing = this.#entries.get(key)
    if (existing) return existing

    const entry: OriginatedPrefix = { key, prefix, pathGroups: [] }
    this.#entries.set(key, entry)
    return entry
  }
}

/** Equal routes and the peers to which they are advertised. `index` is the group's position in the list of groups. */
type RouteGroup = Readonly<{ index: number; route: BgpRoute; prefixKey: string; pathKey: string; peers: string[] }>

/**
 * Groups equal routes across peers.
 *
 * A Service usually sends the same routes to every peer in the same order, such as A, B, A, B for two peers. The
 * function therefore guesses that each route belongs to the group after the previous route's group. After the last
 * group, it guesses the first group again. String keys for a lookup are built only if the guess is wrong.
 */
function groupEqualRoutes(routes: readonly PeerRoute[]): readonly RouteGroup[] {
  const groups: RouteGroup[] = []
  const byKey = new Map<string, RouteGroup>()
  let expectedIndex = 0

  for (const { peer, route } of routes) {
    let group = groups[expectedIndex]
    if (group === undefined || !areRoutesEqual(group.route, route)) {
      const prefixKey = formatPrefixKey(route.prefix)
      const pathKey = formatPathKey(route)
      const key = `${prefixKey}|${pathKey}`

      group = byKey.get(key)
      if (group === undefined) {
        group = { index: groups.length, route, prefixKey, pathKey, peers: [] }
        groups.push(group)
        byKey.set(key, group)
      }
    }

    group.peers.push(peer)
    expectedIndex = (group.index + 1) % groups.length
  }
  return groups
}

/**
 * Returns the BGP path attributes to advertise to a peer for a prefix, merged from all Services, or null if no Service
 * sends it to that peer.
 */
export function getMergedPath({ pathGroups }: OriginatedPrefix, peer: string): BgpPath | null {
  // Most prefixes have a single path, which needs neither filtering nor merging.
  const [first, second] = pathGroups
  if (first && !second) return first.pathGroup.peers.has(peer) ? first.pathGroup.path : null

  const paths = pathGroups.filter(({ pathGroup }) => pathGroup.peers.has(peer)).map(({ pathGroup }) => pathGroup.path)
  if (paths.length < 2) return paths[0] ?? null
  return mergePaths(paths)
}

function createPathGroup(key: string, peers: readonly string[], route: BgpRoute): PathGroup {
  const { localPref, communities, largeCommunities, med, prepend } = route
  return { key, peers: new Set(peers), path: { localPref, communities, largeCommunities, med, prepend } }
}

/**
 * Adjusts the reference count of a path on its prefix. A linear search suffices, because a prefix has one path per
 * distinct advertisement rather than per Service. A `delta` of -1 requires that the path was counted before.
 */
function adjustRefCount({ entry: { pathGroups }, pathGroup }: ServicePrefixPath, delta: 1 | -1): void {
  const index = pathGroups.findIndex((reference) => reference.pathGroup === pathGroup)
  const existing = pathGroups[index]
  if (!existing) {
    pathGroups.push({ pathGroup, refCount: 1 })
    return
  }

  existing.refCount += delta
  if (existing.refCount === 0) pathGroups.splice(index, 1)
}

function areContributionsEqual(a: readonly ServicePrefixPath[], b: readonly ServicePrefixPath[]): boolean {
  return (
    a.length === b.length &&
    a.every(({ entry, pathGroup }, index) => entry === b[index]?.entry && pathGroup === b[index]?.pathGroup)
  )
}

function formatPrefixKey({ family, first, prefixBits }: Cidr): string {
  return `${family === 'ipv4' ? 4 : 6}/${first.toString(16)}/${prefixBits}`
}
