// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the outbound BGP routing information base (RFC 4271 §3.2): the desired and the advertised routes of each
 * peer. Services set all routes that they originate, and sessions fetch the difference as UPDATEs. A prefix that
 * several Services originate is one route with merged attributes.
 */
import assert from 'node:assert/strict'
import type { Cidr } from '../lib/prefix.ts'
import type { Egress, HeldBack, Outgoing } from './attributes.ts'
import { encode } from './codec/codec.ts'
import type { AddressFamily, Dialect } from './codec/message.ts'
import { reachUpdates, unreachUpdates } from './codec/update-encode.ts'
import { bgpPeerOf } from './rib-keys.ts'
import { type OfferedPrefix, Offers, type PeerRoute, pathFor } from './rib-offers.ts'
import { AdjRibOut } from './rib-out.ts'

/** A route with the attributes that were advertised to a BGP peer. */
export type SentRoute = Readonly<{ prefix: Cidr; outgoing: Outgoing }>
/** A route that is intended for a BGP peer but cannot be advertised, with the reason. */
export type HeldRoute = Readonly<{ prefix: Cidr; why: HeldBack }>

/**
 * Route counts for one BGP peer: advertised routes, prefixes awaiting evaluation (initially all), and distinct
 * attribute sets among the advertised routes.
 */
export type Counts = Readonly<{ sent: number; pending: number; attributeSets: number }>

/**
 * Number of prefixes evaluated between two yields. A slice takes well under a millisecond, and yielding costs almost
 * nothing.
 */
const SLICE_PREFIXES = 256

/**
 * Routing information base that tracks the routes originated by Services and generates the UPDATEs for each BGP peer.
 */
export class Rib {
  readonly #offers = new Offers()
  readonly #outs = new Map<string, AdjRibOut>()
  readonly #busy = new Set<AdjRibOut>()
  /** Number of rounds that are currently iterating over the prefixes. */
  #looking = 0
  /**
   * Prefixes to remove once no scan is running. A scan would visit a prefix twice if it were removed and added again.
   */
  readonly #leaving = new Set<OfferedPrefix>()
  readonly #slicePrefixes: number
  #planned = false

  constructor({ slicePrefixes = SLICE_PREFIXES }: Readonly<{ slicePrefixes?: number }> = {}) {
    this.#slicePrefixes = slicePrefixes
  }

  /** Replaces the routes that a Service originates. An empty list removes the Service. */
  set(service: string, routes: readonly PeerRoute[]): void {
    const touched = this.#offers.set(service, routes)
    for (const { entry, offer } of touched) {
      for (const [peer, out] of this.#outs) if (offer.peers.has(bgpPeerOf(peer))) out.touch(entry)
    }
    for (const { entry } of touched) this.#forgetIfGone(entry)
  }

  /** True if any Service originates a route. */
  get hasRoutes(): boolean {
    return this.#offers.hasOffers
  }

  /**
   * Records that all Services have been planned once. From then on, End-of-RIB is sent after the pending routes (RFC
   * 4724 §4.1).
   */
  setPlanned(): void {
    this.#planned = true
  }

  /** Creates an empty Adj-RIB-Out for a newly established session. */
  establish(peer: string, egress: Egress): void {
    this.close(peer)
    this.#outs.set(peer, new AdjRibOut(egress))
  }

  /**
   * Updates the next hop addresses or drain state of an established session. Does nothing if the peer has no session.
   */
  change(peer: string, egress: Partial<Pick<Egress, 'own' | 'draining'>>): void {
    const out = this.#outs.get(peer)
    out?.change({ ...out.egress, ...egress })
  }

  /** Schedules all routes of a family to be advertised to the peer again after a ROUTE-REFRESH. */
  refresh(peer: string, family: AddressFamily): void {
    this.#outs.get(peer)?.refresh(family)
  }

  /**
   * Discards the Adj-RIB-Out of a session that went down. The peer either drops our routes or retains them as stale.
   */
  close(peer: string): void {
    const out = this.#outs.get(peer)
    if (!out) return
    this.#outs.delete(peer)
    for (const entry of out.sent.keys()) this.#forgetIfGone(entry)
  }

  /** Returns whether `generateUpdates` may have messages for the peer. */
  isPending(peer: string): boolean {
    const out = this.#outs.get(peer)
    return out !== undefined && (out.isAllTouched || out.touched > 0 || (this.#planned && out.owesEndOfRib))
  }

  /**
   * Yields the encoded UPDATEs that bring a peer up to date, and null where the caller may yield to the event loop. The
   * caller must send them in order, and either exhaust the generator before the next call or end the session. The
   * generator stops when the session ends.
   */
  *updates(peer: string): Generator<Uint8Array | null, void> {
    const out = this.#outs.get(peer)
    if (!out) return
    assert(!this.#busy.has(out), 'one round of UPDATEs at a time')
    this.#busy.add(out)
    try {
      const batch = yield* this.#look(peer, out)
      for (const bytes of batch.pack(out.egress.dialect)) {
        if (this.#outs.get(peer) !== out) return
        yield bytes
      }
    } finally {
      this.#busy.delete(out)
    }
  }

  /** Returns the route counts of a peer's session. All are 0 if there is no session. */
  counts(peer: string): Counts {
    const out = this.#outs.get(peer)
    if (!out) return { sent: 0, pending: 0, attributeSets: 0 }
    const pending = out.isAllTouched ? this.#offers.size : out.touched
    return { sent: out.sent.size, pending, attributeSets: out.attributeSets }
  }

  /** Yields the routes that are currently advertised to the peer. */
  *sent(peer: string): Generator<SentRoute> {
    for (const [{ prefix }, outgoing] of this.#outs.get(peer)?.sent ?? []) yield { prefix, outgoing }
  }

  /**
   * Yields the routes that are intended for the peer but cannot be advertised, excluding pending ones. Scans all
   * prefixes.
   */
  *held(peer: string): Generator<HeldRoute> {
    const [out, bgpPeer] = [this.#outs.get(peer), bgpPeerOf(peer)]
    for (const entry of this.#offers.entries()) {
      const path = pathFor(entry, bgpPeer)
      if (!path) continue
      const why = out ? out.outgoingFor(path, entry.prefix.family) : 'notEstablished'
      if (typeof why === 'string') yield { prefix: entry.prefix, why }
    }
  }

  *#look(peer: string, out: AdjRibOut): Generator<null, Batch> {
    this.#looking++
    try {
      return yield* this.#lookAtAll(peer, out)
    } finally {
      this.#looking--
      this.#forgetLeaving()
    }
  }

  *#lookAtAll(peer: string, out: AdjRibOut): Generator<null, Batch> {
    const batch = new Batch()
    const [planned, bgpPeer] = [this.#planned, bgpPeerOf(peer)]
    const { all, some, refreshed } = out.begin()
    let looked = 0
    for (const entry of all ? this.#offers.entries() : some) {
      const news = out.tell(entry, pathFor(entry, bgpPeer), refreshed)
      if (news === 'withdraw') batch.withdraw(entry.prefix)
      else if (news) batch.announce(entry.prefix, news)
      this.#forgetIfGone(entry)
      if (++looked % this.#slicePrefixes !== 0) continue
      yield null
      if (this.#outs.get(peer) !== out) return new Batch()
    }
    if (planned) for (const family of out.takeEndOfRib()) batch.end(family)
    return batch
  }

  /** Removes a prefix once no Service originates it, no peer has it advertised, and no scan is running. */
  #forgetIfGone(entry: OfferedPrefix): void {
    if (entry.offers.length > 0) return
    for (const out of this.#outs.values()) if (out.sent.has(entry)) return
    if (this.#looking > 0) this.#leaving.add(entry)
    else this.#offers.forget(entry)
  }

  #forgetLeaving(): void {
    if (this.#looking > 0) return
    for (const entry of this.#leaving) this.#forgetIfGone(entry)
    this.#leaving.clear()
  }
}

/**
 * Collects one round of route changes for a BGP peer and packs them into few UPDATEs, in which routes with equal
 * attributes share messages. Each prefix occurs at most once.
 */
export class Batch {
  /** Announcements grouped by attribute `key`, because equal attributes may be different objects. */
  readonly #announced = new Map<string, { readonly outgoing: Outgoing; readonly prefixes: Cidr[] }>()
  readonly #withdrawn: Readonly<Record<AddressFamily, Cidr[]>> = { ipv4: [], ipv6: [] }
  readonly #ended: AddressFamily[] = []

  announce(prefix: Cidr, outgoing: Outgoing): void {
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
  end(family: AddressFamily): void {
    this.#ended.push(family)
  }

  /**
   * Yields the batch as encoded UPDATEs. Announcements precede withdrawals, so that an address stays reachable while
   * its aggregate changes. End-of-RIB comes last.
   */
  *pack(dialect: Dialect): Generator<Uint8Array> {
    for (const { outgoing, prefixes } of this.#announced.values()) {
      const { family, nextHops, attributes } = outgoing
      yield* reachUpdates({ family, nextHops, prefixes }, attributes, dialect)
    }
    for (const family of ['ipv4', 'ipv6'] as const) {
      const prefixes = this.#withdrawn[family]
      if (prefixes.length > 0) yield* unreachUpdates({ family, prefixes }, dialect)
    }
    for (const family of this.#ended) {
      yield encode({ type: 'update', reach: [], unreach: [], attributes: {}, endOfRib: family, flaw: null }, dialect)
    }
  }
}
