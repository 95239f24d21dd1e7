// SPDX-License-Identifier: Apache-2.0
/**
 * Tracks the addresses that this node announces in layer 2 mode, across all Services. Services may share an address. It
 * stays claimed until the last of them releases it, and is announced on the union of their interfaces.
 */

/** An IP address that this node announces with ARP or NDP, and the interfaces on which it does so. */
export type Claim = Readonly<{ ip: string; interfaces: 'all' | readonly string[] }>

/** The claim of an address before and after a change. Null means that the address is not claimed. */
export type ClaimChange = Readonly<{ ip: string; before: Claim | null; after: Claim | null }>

/** Number of Services that claim an address on all interfaces, and on each named interface. */
type Wanted = { everywhere: number; interfaces: Map<string, number> }

export class Claims {
  readonly #services = new Map<string, readonly Claim[]>()
  readonly #wanted = new Map<string, Wanted>()

  /** Replaces the claims of a Service. Returns the addresses whose ownership or interfaces changed, in any order. */
  set(service: string, claims: readonly Claim[]): ClaimChange[] {
    const old = this.#services.get(service) ?? []
    const before = new Map([...old, ...claims].map(({ ip }) => [ip, this.get(ip)]))
    for (const claim of claims) this.#count(claim, 1)
    for (const claim of old) this.#count(claim, -1)
    if (claims.length > 0) this.#services.set(service, claims)
    else this.#services.delete(service)
    return [...before]
      .map(([ip, was]) => ({ ip, before: was, after: this.get(ip) }))
      .filter((change) => !sameClaim(change.before, change.after))
  }

  /**
   * Returns the merged claim of all Services for an address, with sorted interface names, or null if no Service claims
   * it.
   */
  get(ip: string): Claim | null {
    const wanted = this.#wanted.get(ip)
    if (!wanted) return null
    return { ip, interfaces: wanted.everywhere > 0 ? 'all' : [...wanted.interfaces.keys()].toSorted() }
  }

  /** Returns the number of claimed addresses. */
  get size(): number {
    return this.#wanted.size
  }

  *[Symbol.iterator](): Generator<Claim> {
    for (const ip of this.#wanted.keys()) {
      const claim = this.get(ip)
      if (claim) yield claim
    }
  }

  #count({ ip, interfaces }: Claim, by: 1 | -1): void {
    const wanted = this.#wanted.get(ip) ?? { everywhere: 0, interfaces: new Map<string, number>() }
    this.#wanted.set(ip, wanted)
    if (interfaces === 'all') wanted.everywhere += by
    else {
      for (const name of interfaces) {
        const count = (wanted.interfaces.get(name) ?? 0) + by
        if (count > 0) wanted.interfaces.set(name, count)
        else wanted.interfaces.delete(name)
      }
    }
    if (wanted.everywhere === 0 && wanted.interfaces.size === 0) this.#wanted.delete(ip)
  }
}

function sameClaim(a: Claim | null, b: Claim | null): boolean {
  if (!a || !b) return a === b
  // Assumes that no interface name contains a comma or is "all".
  return a.interfaces.toString() === b.interfaces.toString()
}
