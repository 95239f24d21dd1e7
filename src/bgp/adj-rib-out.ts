// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the Adj-RIB-Out of one established BGP session (RFC 4271 §3.2): the advertised routes, and the prefixes
 * that still need to be re-evaluated. A route is recorded as advertised as soon as its change is returned, because
 * changes are either sent in order or the session ends.
 */

import type { AddressFamily } from './codec/message-types.ts'
import type { OriginatedPrefix } from './originated-routes.ts'
import {
  buildOutboundAttributes,
  type OutboundAttributes,
  type OutboundSessionParams,
  type RouteSuppressionReason,
} from './outbound-attributes.ts'
import { RefCountedInterner } from './ref-counted-interner.ts'
import type { BgpPath } from './route.ts'

/**
 * Prefixes to evaluate for one round of BGP UPDATEs to a peer: all of them, or only the changed (`dirty`) ones.
 * Prefixes of the address families in `refreshed` are sent even if unchanged.
 */
export type PendingUpdatePrefixes = Readonly<{
  all: boolean
  dirty: ReadonlySet<OriginatedPrefix>
  refreshed: ReadonlySet<AddressFamily>
}>

export class AdjRibOut {
  #egress: OutboundSessionParams
  /** Cache of the outbound attributes for each path. An entry lasts as long as its path. */
  #attributeCache = newCache()
  readonly #sent = new Map<OriginatedPrefix, OutboundAttributes>()
  readonly #interner = new RefCountedInterner<OutboundAttributes>()
  #isAllDirty = true
  #dirty = new Set<OriginatedPrefix>()
  #refreshed = new Set<AddressFamily>()
  readonly #pendingEndOfRib: Set<AddressFamily>

  constructor(egress: OutboundSessionParams) {
    this.#egress = egress
    this.#pendingEndOfRib = new Set(egress.codecOptions.families)
  }

  get egress(): OutboundSessionParams {
    return this.#egress
  }

  /** Updates the BGP session's next hops and drain state, and marks all prefixes for re-evaluation. */
  updateEgress(egress: OutboundSessionParams): void {
    this.#egress = egress
    this.#attributeCache = newCache()
    this.#isAllDirty = true
  }

  /** Schedules all routes of a family to be advertised again after a ROUTE-REFRESH (RFC 2918 §4). */
  refresh(family: AddressFamily): void {
    if (!this.#egress.codecOptions.families.has(family)) return

    this.#refreshed.add(family)
    this.#isAllDirty = true
  }

  /** Marks a prefix for re-evaluation because its originated paths have changed. */
  markDirty(entry: OriginatedPrefix): void {
    this.#dirty.add(entry)
  }

  get isAllDirty(): boolean {
    return this.#isAllDirty
  }

  get dirtyCount(): number {
    return this.#dirty.size
  }

  get hasPendingEndOfRib(): boolean {
    return this.#pendingEndOfRib.size > 0
  }

  /** Returns the prefixes to evaluate now and clears the dirty set. Later changes belong to the next round. */
  beginRound(): PendingUpdatePrefixes {
    const round = { all: this.#isAllDirty, dirty: this.#dirty, refreshed: this.#refreshed }

    this.#isAllDirty = false
    this.#dirty = new Set()
    this.#refreshed = new Set()
    return round
  }

  /** Returns the families whose End-of-RIB marker is pending, and records it as sent. */
  takeEndOfRib(): AddressFamily[] {
    const pending = [...this.#pendingEndOfRib]
    this.#pendingEndOfRib.clear()
    return pending
  }

  /** Returns the attributes to advertise for a path, or the reason why it is suppressed. The result is cached. */
  getOutboundAttributes(path: BgpPath, family: AddressFamily): OutboundAttributes | RouteSuppressionReason {
    const cached = this.#attributeCache[family].get(path)
    if (cached !== undefined) return cached

    const outgoing = buildOutboundAttributes(path, family, this.#egress)
    this.#attributeCache[family].set(path, outgoing)
    return outgoing
  }

  /**
   * Updates the Adj-RIB-Out entry for a prefix. `path` is null if no Service originates the prefix for this peer.
   * `refreshed` holds the address families that the peer has asked to receive again.
   *
   * Returns the attributes to announce, `withdraw`, or null if the peer is already up to date.
   */
  updatePrefix(
    entry: OriginatedPrefix,
    path: BgpPath | null,
    refreshed: ReadonlySet<AddressFamily>,
  ): OutboundAttributes | 'withdraw' | null {
    const { family } = entry.prefix
    const advertised = this.#sent.get(entry)

    const attributesOrReason = path && this.getOutboundAttributes(path, family)
    const isSuppressed = typeof attributesOrReason === 'string'
    const desired = isSuppressed ? null : attributesOrReason

    const isUnchanged = advertised !== undefined && advertised.key === desired?.key
    if (isUnchanged) return refreshed.has(family) ? advertised : null

    if (advertised) this.#interner.release(advertised)
    if (desired) {
      const interned = this.#interner.intern(desired)
      this.#sent.set(entry, interned)
      return interned
    }

    const wasAdvertised = this.#sent.delete(entry)
    return wasAdvertised ? 'withdraw' : null
  }

  /** Number of distinct sets of path attributes among the advertised routes. */
  get attributeSets(): number {
    return this.#interner.size
  }

  /** Routes currently advertised to the peer, by prefix. */
  get sent(): ReadonlyMap<OriginatedPrefix, OutboundAttributes> {
    return this.#sent
  }
}

function newCache(): Readonly<Record<AddressFamily, WeakMap<BgpPath, OutboundAttributes | RouteSuppressionReason>>> {
  return { ipv4: new WeakMap(), ipv6: new WeakMap() }
}
