// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the outbound BGP routing information base (RFC 4271 §3.2): the desired and the advertised routes of each
 * peer. Services set all routes that they originate, and sessions fetch the difference as UPDATEs. A prefix that
 * several Services originate is one route with merged attributes.
 */
import assert from 'node:assert/strict'
import type { Cidr } from '../net/prefix.ts'
import { AdjRibOut } from './adj-rib-out.ts'
import { encodeBgpMessage } from './codec/codec.ts'
import type { AddressFamily, CodecOptions } from './codec/message-types.ts'
import { packAnnouncements, packWithdrawals } from './codec/update-encode.ts'
import { getMergedPath, type OriginatedPrefix, OriginatedRouteTable, type PeerRoute } from './originated-routes.ts'
import {
  canSendFamily,
  type OutboundAttributes,
  type OutboundSessionParams,
  type RouteSuppressionReason,
} from './outbound-attributes.ts'
import { getBgpPeerNameOfSession } from './peer-rename-tracker.ts'

/** A route with the attributes that were advertised to a BGP peer. */
export type AdvertisedRoute = Readonly<{ prefix: Cidr; outgoing: OutboundAttributes }>
/** A route that is intended for a BGP peer but cannot be advertised, with the reason. */
export type SuppressedRoute = Readonly<{ prefix: Cidr; reason: RouteSuppressionReason }>

/**
 * Route counts for one BGP peer: advertised routes, prefixes awaiting evaluation (initially all), and distinct
 * attribute sets among the advertised routes.
 */
export type PeerRouteCounts = Readonly<{ sent: number; pending: number; attributeSets: number }>

/**
 * Number of prefixes evaluated between two yields. A slice takes well under a millisecond, and yielding costs almost
 * nothing.
 */
const PREFIXES_PER_YIELD = 256

/**
 * Routing information base that tracks the routes originated by Services and generates the UPDATEs for each BGP peer.
 */
export class Rib {
  readonly #originated = new OriginatedRouteTable()
  /** Adj-RIB-Out of each established session, by session name. */
  readonly #adjRibsOut = new Map<string, AdjRibOut>()
  /** The Adj-RIBs-Out for which a round of UPDATEs is in progress. */
  readonly #busy = new Set<AdjRibOut>()
  /** Number of rounds that are currently iterating over the prefixes. */
  #activeScans = 0
  /**
   * Prefixes to remove once no scan is running. A scan would visit a prefix twice if it were removed and added again.
   */
  readonly #pendingRemoval = new Set<OriginatedPrefix>()
  readonly #slicePrefixes: number
  #planned = false

  constructor({ slicePrefixes = PREFIXES_PER_YIELD }: Readonly<{ slicePrefixes?: number }> = {}) {
    this.#slicePrefixes = slicePrefixes
  }

  /** Replaces the routes that a Service originates. An empty list removes the Service. */
  set(service: string, routes: readonly PeerRoute[]): void {
    const changed = this.#originated.set(service, routes)

    // Routes name a BGPPeer, which can have several sessions. Each of them must re-evaluate the changed prefixes.
    for (const { entry, pathGroup } of changed) {
      for (const [sessionName, adjRibOut] of this.#adjRibsOut) {
        if (pathGroup.peers.has(getBgpPeerNameOfSession(sessionName))) adjRibOut.markDirty(entry)
      }
    }

    for (const { entry } of changed) this.#removeIfUnused(entry)
  }

  /** True if any Service originates a route. */
  get hasRoutes(): boolean {
    return this.#originated.hasRoutes
  }

  /**
   * Records that all Services have been planned once. From then on, End-of-RIB is sent after the pending routes (RFC
   * 4724 §4.1).
   */
  setPlanned(): void {
    this.#planned = true
  }

  /** Creates an empty Adj-RIB-Out for a newly established session. */
  establish(peer: string, egress: OutboundSessionParams): void {
    this.close(peer)
    this.#adjRibsOut.set(peer, new AdjRibOut(egress))
  }

  /**
   * Updates the next hop addresses or drain state of an established session. Does nothing if the peer has no session.
   */
  updateEgress(peer: string, egress: Partial<Pick<OutboundSessionParams, 'localAddresses' | 'draining'>>): void {
    const out = this.#adjRibsOut.get(peer)
    out?.updateEgress({ ...out.egress, ...egress })
  }

  /** Schedules all routes of a family to be advertised to the peer again after a ROUTE-REFRESH. */
  refresh(peer: string, family: AddressFamily): void {
    this.#adjRibsOut.get(peer)?.refresh(family)
  }

  /**
   * Discards the Adj-RIB-Out of a session that went down. The peer either drops our routes or retains them as stale.
   */
  close(peer: string): void {
    const out = this.#adjRibsOut.get(peer)
    if (!out) return

    this.#adjRibsOut.delete(peer)
    for (const entry of out.sent.keys()) this.#removeIfUnused(entry)
  }

  /** Returns whether `generateUpdates` may have messages for the peer. */
  isPending(peer: string): boolean {
    const out = this.#adjRibsOut.get(peer)
    if (out === undefined) return false

    const hasDirtyPrefixes = out.isAllDirty || out.dirtyCount > 0
    return hasDirtyPrefixes || (this.#planned && out.hasPendingEndOfRib)
  }

  /**
   * Yields the encoded UPDATEs that bring a peer up to date, and null where the caller may yield to the event loop. The
   * caller must send the UPDATEs in order. Before the next call, it must either exhaust the generator or end the
   * session. The generator stops when the session ends.
   */
  *generateUpdates(peer: string): Generator<Uint8Array | null, void> {
    const adjRibOut = this.#adjRibsOut.get(peer)
    if (!adjRibOut) return

    assert(!this.#busy.has(adjRibOut), 'only one round of UPDATEs may run per session')
    this.#busy.add(adjRibOut)
    try {
      const batch = yield* this.#scan(peer, adjRibOut)
      for (const bytes of batch.pack(adjRibOut.egress.codecOptions)) {
        const hasSessionEnded = this.#adjRibsOut.get(peer) !== adjRibOut
        if (hasSessionEnded) return
        yield bytes
      }
    } finally {
      this.#busy.delete(adjRibOut)
    }
  }

  /** Returns the route counts of a peer's session. All are 0 if there is no session. */
  getCounts(peer: string): PeerRouteCounts {
    const out = this.#adjRibsOut.get(peer)
    if (!out) return { sent: 0, pending: 0, attributeSets: 0 }

    const pending = out.isAllDirty ? this.#originated.size : out.dirtyCount
    return { sent: out.sent.size, pending, attributeSets: out.attributeSets }
  }

  /** Reports whether the peer's session is established, and can carry routes of the address family. */
  canSend(peer: string, family: AddressFamily): boolean {
    const adjRibOut = this.#adjRibsOut.get(peer)
    return adjRibOut !== undefined && canSendFamily(family, adjRibOut.egress)
  }

  /** Yields the routes that are currently advertised to the peer. */
  *sent(peer: string): Generator<AdvertisedRoute> {
    for (const [{ prefix }, outgoing] of this.#adjRibsOut.get(peer)?.sent ?? []) yield { prefix, outgoing }
  }

  /**
   * Yields the routes that are intended for the peer but cannot be advertised, each with the reason. Without an
   * established session, that is all of the peer's routes. Scans all prefixes.
   */
  *listSuppressed(peer: string): Generator<SuppressedRoute> {
    const adjRibOut = this.#adjRibsOut.get(peer)
    const bgpPeer = getBgpPeerNameOfSession(peer)

    for (const entry of this.#originated.entries()) {
      const { prefix } = entry
      const path = getMergedPath(entry, bgpPeer)
      const isIntendedForPeer = path !== null
      if (!isIntendedForPeer) continue

      const attributesOrReason = adjRibOut ? adjRibOut.getOutboundAttributes(path, prefix.family) : 'notEstablished'
      if (typeof attributesOrReason === 'string') yield { prefix, reason: attributesOrReason }
    }
  }

  /** Runs `#buildBatch`, and defers the removal of prefixes for as long as it iterates over them. */
  *#scan(peer: string, adjRibOut: AdjRibOut): Generator<null, UpdateBatch> {
    this.#activeScans++
    try {
      return yield* this.#buildBatch(peer, adjRibOut)
    } finally {
      this.#activeScans--
      this.#flushPendingRemovals()
    }
  }

  /**
   * Updates the peer's Adj-RIB-Out for the pending prefixes, and returns the changes as a batch, with any End-of-RIB
   * markers that are due. Prefixes that are no longer used are queued for removal.
   *
   * Yields after each slice of prefixes so that the event loop can run. The batch is empty if the session ends
   * meanwhile.
   */
  *#buildBatch(peer: string, adjRibOut: AdjRibOut): Generator<null, UpdateBatch> {
    const batch = new UpdateBatch()
    // Read before the scan yields, so that End-of-RIB follows only a round that began after all Services were planned.
    const planned = this.#planned
    const bgpPeer = getBgpPeerNameOfSession(peer)
    const { all, dirty, refreshed } = adjRibOut.beginRound()
    const pendingPrefixes = all ? this.#originated.entries() : dirty

    let scanned = 0
    for (const entry of pendingPrefixes) {
      // The change is `withdraw`, the attributes to announce, or null if the peer is up to date.
      const change = adjRibOut.updatePrefix(entry, getMergedPath(entry, bgpPeer), refreshed)
      if (change === 'withdraw') batch.withdraw(entry.prefix)
      else if (change) batch.announce(entry.prefix, change)
      this.#removeIfUnused(entry)

      scanned++
      if (scanned % this.#slicePrefixes === 0) {
        yield null
        const hasSessionEnded = this.#adjRibsOut.get(peer) !== adjRibOut
        if (hasSessionEnded) return new UpdateBatch()
      }
    }

    if (planned) {
      for (const family of adjRibOut.takeEndOfRib()) batch.addEndOfRib(family)
    }
    return batch
  }

  /** Removes a prefix once no Service originates it, no peer has it advertised, and no scan is running. */
  #removeIfUnused(entry: OriginatedPrefix): void {
    if (entry.pathGroups.length > 0) return
    for (const out of this.#adjRibsOut.values()) {
      if (out.sent.has(entry)) return
    }

    if (this.#activeScans > 0) this.#pendingRemoval.add(entry)
    else this.#originated.removePrefix(entry)
  }

  #flushPendingRemovals(): void {
    if (this.#activeScans > 0) return

    for (const entry of this.#pendingRemoval) this.#removeIfUnused(entry)
    this.#pendingRemoval.clear()
  }
}

/**
 * Collects one round of route changes for a BGP peer and packs them into few UPDATEs, in which routes with equal
 * attributes share messages. Each prefix occurs at most once.
 */
export class UpdateBatch {
  /** Announcements grouped by attribute `key`, because equal attributes may be different objects. */
  readonly #announced = new Map<string, { readonly outgoing: OutboundAttributes; readonly prefixes: Cidr[] }>()
  readonly #withdrawn: Readonly<Record<AddressFamily, Cidr[]>> = { ipv4: [], ipv6: [] }
  readonly #endOfRibFamilies: AddressFamily[] = []

  announce(prefix: Cidr, outgoing: OutboundAttributes): void {
    const group = this.#announced.get(outgoing.key)
    if (group) group.prefixes.push(prefix)
    else this.#announced.set(outgoing.key, { outgoing, prefixes: [prefix] })
  }

  withdraw(prefix: Cidr): void {
    this.#withdrawn[prefix.family].push(prefix)
  }

  /**
   * Adds an End-of-RIB marker, which signals that the peer has all routes of the family after this batch (RFC 4724 §2).
   */
  addEndOfRib(family: AddressFamily): void {
    this.#endOfRibFamilies.push(family)
  }

  /**
   * Yields the batch as encoded UPDATEs. Announcements precede withdrawals, so that an address stays reachable while
   * its aggregate changes. End-of-RIB comes last.
   */
  *pack(codecOptions: CodecOptions): Generator<Uint8Array> {
    for (const { outgoing, prefixes } of this.#announced.values()) {
      const { family, nextHops, attributes } = outgoing
      yield* packAnnouncements({ family, nextHops, prefixes }, attributes, codecOptions)
    }

    for (const family of ['ipv4', 'ipv6'] as const) {
      const prefixes = this.#withdrawn[family]
      if (prefixes.length > 0) yield* packWithdrawals({ family, prefixes }, codecOptions)
    }

    for (const family of this.#endOfRibFamilies) {
      yield encodeBgpMessage(
        { type: 'update', reach: [], unreach: [], attributes: {}, endOfRib: family, updateError: null },
        codecOptions,
      )
    }
  }
}
