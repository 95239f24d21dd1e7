// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { type Cidr, isSameCidr } from '../net/prefix.ts'

/** A BGP route for one session, before the session adds the local AS path and next hop. */
export type BgpRoute = Readonly<{
  prefix: Cidr
  /** LOCAL_PREF from the BGPAdvertisement, or null if unset. Sent only to iBGP peers. */
  localPref: number | null
  /** Standard communities (RFC 1997) in ascending order. */
  communities: readonly number[]
  /** Large communities (RFC 8092) as `A:B:C`, in ascending numeric order. */
  largeCommunities: readonly string[]
  med: number | null
  /** AS numbers added to the AS_PATH after the local AS. */
  prepend: readonly number[]
}>

/** The attributes of a BGP route, without its prefix. */
export type BgpPath = Omit<BgpRoute, 'prefix'>

/**
 * Merges two routes for the same prefix that different advertisements or Services send on one session. The result has
 * all communities, the highest localPref, the lowest MED and the longest prepend. Unset values are ignored, and the
 * order of merging does not matter.
 */
export function mergeRoutes(a: BgpRoute, b: BgpRoute): BgpRoute {
  assert(isSameCidr(a.prefix, b.prefix), 'only routes with the same prefix can be merged')
  return { prefix: a.prefix, ...mergePaths([a, b]) }
}

/**
 * Merges the attributes of one or more routes for a prefix, by the rules of `mergeRoutes`. Sorts the communities only
 * once.
 */
export function mergePaths(paths: readonly BgpPath[]): BgpPath {
  const [first, ...others] = paths
  assert(first, 'cannot merge an empty list of paths')

  let { localPref, med, prepend } = first
  const communities = new Set(first.communities)
  const largeCommunities = new Set(first.largeCommunities)

  for (const path of others) {
    localPref = pickNonNull(localPref, path.localPref, Math.max)
    med = pickNonNull(med, path.med, Math.min)
    prepend = pickLongerPrepend(prepend, path.prepend)
    for (const value of path.communities) communities.add(value)
    for (const value of path.largeCommunities) largeCommunities.add(value)
  }

  return {
    localPref,
    communities: [...communities].toSorted((a, b) => a - b),
    largeCommunities: [...largeCommunities].toSorted(compareLargeCommunities),
    med,
    prepend,
  }
}

/** Returns a string key that is equal for two BGP paths exactly if their attributes are equal. */
export function formatPathKey({ localPref, med, communities, largeCommunities, prepend }: BgpPath): string {
  return `${localPref}|${med}|${communities.join(' ')}|${largeCommunities.join(' ')}|${prepend.join(' ')}`
}

/** Returns whether two BGP routes have the same prefix and attributes. */
export function areRoutesEqual(a: BgpRoute, b: BgpRoute): boolean {
  return (
    isSameCidr(a.prefix, b.prefix) &&
    a.localPref === b.localPref &&
    a.med === b.med &&
    areListsEqual(a.communities, b.communities) &&
    areListsEqual(a.largeCommunities, b.largeCommunities) &&
    areListsEqual(a.prepend, b.prepend)
  )
}

function compareLargeCommunities(a: string, b: string): number {
  const partsOfB = b.split(':')
  for (const [index, part] of a.split(':').entries()) {
    const difference = Number(part) - Number(partsOfB[index])
    if (difference !== 0) return difference
  }
  return 0
}

function pickNonNull(a: number | null, b: number | null, better: (a: number, b: number) => number): number | null {
  if (a === null || b === null) return a ?? b
  return better(a, b)
}

/**
 * Returns the longer of two AS path prepends. Ties go to the numerically lower list, so that the argument order does
 * not matter.
 */
function pickLongerPrepend(a: readonly number[], b: readonly number[]): readonly number[] {
  if (a.length !== b.length) return a.length > b.length ? a : b

  const firstDifference = a.findIndex((asn, index) => asn !== b[index])
  return (a[firstDifference] ?? 0) <= (b[firstDifference] ?? 0) ? a : b
}

function areListsEqual<T>(a: readonly T[], b: readonly T[]): boolean {
  return a.length === b.length && a.every((item, index) => item === b[index])
}
