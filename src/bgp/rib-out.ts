// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the Adj-RIB-Out of one established BGP session (RFC 4271 §3.2): the advertised routes, and the prefixes
 * that still need to be re-evaluated. A route is recorded as advertised as soon as its change is returned, because
 * changes are either sent in order or the session ends.
 */
import { attributesFor, type Egress, type HeldBack, type Outgoing } from './attributes.ts'
import type { AddressFamily } from './codec/message.ts'
import { Interned } from './rib-intern.ts'
import type { OfferedPrefix } from './rib-offers.ts'
import type { Path } from './route.ts'

/**
 * Prefixes to evaluate in one round of UPDATEs: all of them, or only the `dirty` ones. Prefixes of `refreshed` families
 * are sent even if unchanged.
 */
export type Round = Readonly<{ all: boolean; some: ReadonlySet<OfferedPrefix>; refreshed: ReadonlySet<AddressFamily> }>

export class AdjRibOut {
  #egress: Egress
  /** Cache of the outbound attributes for each path. An entry lasts as long as its path. */
  #outgoing = newCache()
  readonly #sent = new Map<OfferedPrefix, Outgoing>()
  readonly #kept = new Interned<Outgoing>()
  #all = true
  #some = new Set<OfferedPrefix>()
  #refreshed = new Set<AddressFamily>()
  readonly #endOfRibOwed: Set<AddressFamily>

  constructor(egress: Egress) {
    this.#egress = egress
    this.#endOfRibOwed = new Set(egress.dialect.families)
  }

  get egress(): Egress {
    return this.#egress
  }

  /** Replaces the egress context after a change of next hops or drain state, and marks all prefixes dirty. */
  change(egress: Egress): void {
    this.#egress = egress
    this.#outgoing = newCache()
    this.#all = true
  }

  /** Schedules all routes of a family to be advertised again after a ROUTE-REFRESH (RFC 2918 §4). */
  refresh(family: AddressFamily): void {
    if (!this.#egress.dialect.families.has(family)) return
    this.#refreshed.add(family)
    this.#all = true
  }

  /** Marks a prefix for re-evaluation because its originated paths have changed. */
  touch(entry: OfferedPrefix): void {
    this.#some.add(entry)
  }

  get isAllTouched(): boolean {
    return this.#all
  }

  get touched(): number {
    return this.#some.size
  }

  get owesEndOfRib(): boolean {
    return this.#endOfRibOwed.size > 0
  }

  /** Returns the prefixes to evaluate now and clears the dirty set. Later changes belong to the next round. */
  begin(): Round {
    const round = { all: this.#all, some: this.#some, refreshed: this.#refreshed }
    this.#all = false
    this.#some = new Set()
    this.#refreshed = new Set()
    return round
  }

  /** Returns the families whose End-of-RIB marker is pending, and records it as sent. */
  takeEndOfRib(): AddressFamily[] {
    const owed = [...this.#endOfRibOwed]
    this.#endOfRibOwed.clear()
    return owed
  }

  /** Returns the attributes to advertise for a path, or the reason why it is suppressed. The result is cached. */
  outgoingFor(path: Path, family: AddressFamily): Outgoing | HeldBack {
    const known = this.#outgoing[family].get(path)
    if (known !== undefined) return known
    const outgoing = attributesFor(path, family, this.#egress)
    this.#outgoing[family].set(path, outgoing)
    return outgoing
  }

  /**
   * Updates the Adj-RIB-Out entry for a prefix. Returns the attributes to announce, `withdraw`, or null if the peer is
   * already up to date.
   */
  tell(entry: OfferedPrefix, path: Path | null, refreshed: ReadonlySet<AddressFamily>): Outgoing | 'withdraw' | null {
    const { family } = entry.prefix
    const before = this.#sent.get(entry)
    const wanted = path && this.outgoingFor(path, family)
    const after = typeof wanted === 'string' ? null : wanted
    if (before && before.key === after?.key) return refreshed.has(family) ? before : null
    if (before) this.#kept.release(before)
    if (after) {
      const outgoing = this.#kept.take(after)
      this.#sent.set(entry, outgoing)
      return outgoing
    }
    return this.#sent.delete(entry) ? 'withdraw' : null
  }

  get attributeSets(): number {
    return this.#kept.size
  }

  /** Routes currently advertised to the peer, by prefix. */
  get sent(): ReadonlyMap<OfferedPrefix, Outgoing> {
    return this.#sent
  }
}

function newCache(): Readonly<Record<AddressFamily, WeakMap<Path, Outgoing | HeldBack>>> {
  return { ipv4: new WeakMap(), ipv6: new WeakMap() }
}
