// SPDX-License-Identifier: Apache-2.0
/**
 * Tracks the addresses that this node announces in layer 2 mode, across all Services. Services may share an address. A
 * shared address is announced on the union of the Services' interfaces, until the last Service releases it.
 */
import { isDeepStrictEqual } from 'node:util'

/** An IP address that this node announces with ARP or NDP, and the interfaces on which it may do so. */
export type AddressClaim = Readonly<{
  ip: string
  /** 'all' means that an advertisement names no interface, so that `selectInterfaces` chooses among all of them. */
  interfaces: 'all' | readonly string[]
  /** With 'all', the interfaces that other advertisements name. They are always used. */
  namedInterfaces?: readonly string[]
}>

/**
 * The layer 2 announcement of an IP address by this node, before and after a change. Null means that the node does not
 * announce the address.
 */
export type AddressClaimChange = Readonly<{ ip: string; before: AddressClaim | null; after: AddressClaim | null }>

/** Number of Services that claim an address on all interfaces, and on each named interface. */
type ClaimRefCounts = { allInterfaces: number; interfaces: Map<string, number> }

export class ClaimedAddressTable {
  readonly #services = new Map<string, readonly AddressClaim[]>()
  readonly #refCounts = new Map<string, ClaimRefCounts>()
  #restrictions: ClaimedAddressTable | undefined

  /** Replaces the claims of a Service. Returns the addresses whose ownership or interfaces changed, in any order. */
  set(service: string, claims: readonly AddressClaim[]): AddressClaimChange[] {
    const oldClaims = this.#services.get(service) ?? []
    const affectedIps = [...oldClaims, ...claims].map(({ ip }) => ip)
    const mergedClaimsBefore = new Map(affectedIps.map((ip) => [ip, this.get(ip)]))

    for (const claim of claims) this.#adjustRefCounts(claim, 1)
    for (const claim of oldClaims) this.#adjustRefCounts(claim, -1)
    if (claims.length > 0) this.#services.set(service, claims)
    else this.#services.delete(service)

    return [...mergedClaimsBefore]
      .map(([ip, before]) => ({ ip, before, after: this.get(ip) }))
      .filter(({ before, after }) => !isDeepStrictEqual(before, after))
  }

  /**
   * Replaces the restrictions of a Service. A restriction names an address in canonical form and a list of interfaces.
   * While the address is claimed, it is announced only on those interfaces, even for other Services that share it.
   * Returns the changes like `set`.
   */
  restrict(service: string, restrictions: readonly AddressClaim[]): AddressClaimChange[] {
    // Restrictions merge across Services just like claims, so they are kept in a table of the same kind.
    this.#restrictions ??= new ClaimedAddressTable()
    const restrictionChanges = this.#restrictions.set(service, restrictions)

    return restrictionChanges.flatMap(({ ip, before: oldRestriction, after: newRestriction }) => {
      // A changed restriction matters only for a claimed address. Without a restriction, the claim itself applies.
      const unrestrictedClaim = this.#merge(ip)
      if (!unrestrictedClaim) return []
      return { ip, before: oldRestriction ?? unrestrictedClaim, after: newRestriction ?? unrestrictedClaim }
    })
  }

  /** Returns the claims that were last set for a Service. */
  list(service: string): readonly AddressClaim[] {
    return this.#services.get(service) ?? []
  }

  isRestricted(ip: string): boolean {
    return Boolean(this.#restrictions?.get(ip))
  }

  /**
   * Returns the merged claim of all Services for an address, with sorted interface names, or null if no Service claims
   * it.
   */
  get(ip: string): AddressClaim | null {
    const claim = this.#merge(ip)
    if (!claim) return null
    return this.#restrictions?.get(ip) ?? claim
  }

  #merge(ip: string): AddressClaim | null {
    const refCounts = this.#refCounts.get(ip)
    if (!refCounts) return null

    const named = [...refCounts.interfaces.keys()].toSorted()
    if (refCounts.allInterfaces === 0) return { ip, interfaces: named }
    return { ip, interfaces: 'all', ...(named.length > 0 && { namedInterfaces: named }) }
  }

  /** Returns the number of claimed addresses. */
  get size(): number {
    return this.#refCounts.size
  }

  *[Symbol.iterator](): Generator<AddressClaim> {
    for (const ip of this.#refCounts.keys()) {
      const claim = this.get(ip)
      if (claim) yield claim
    }
  }

  #adjustRefCounts({ ip, interfaces, namedInterfaces = [] }: AddressClaim, delta: 1 | -1): void {
    const refCounts = this.#refCounts.getOrInsertComputed(ip, () => ({
      allInterfaces: 0,
      interfaces: new Map<string, number>(),
    }))

    if (interfaces === 'all') refCounts.allInterfaces += delta

    for (const name of interfaces === 'all' ? namedInterfaces : interfaces) {
      const count = (refCounts.interfaces.get(name) ?? 0) + delta
      if (count > 0) refCounts.interfaces.set(name, count)
      else refCounts.interfaces.delete(name)
    }

    if (refCounts.allInterfaces === 0 && refCounts.interfaces.size === 0) this.#refCounts.delete(ip)
  }
}
