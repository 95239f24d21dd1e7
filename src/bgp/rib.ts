// SPDX-License-Identifier: Apache-2.0
/**
 * The routes that each peer should have, and those that it was sent (RFC 4271 §3.2). Services set all routes that they
 * want announced, and sessions fetch the difference. A prefix that several Services offer is one route with the merged
 * attributes of all.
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

/** A route as it was sent to a peer. */
export type SentRoute = Readonly<{ prefix: Cidr; outgoing: Outgoing }>
/** A route that a peer should have and is not sent. */
export type HeldRoute = Readonly<{ prefix: Cidr; why: HeldBack }>

/**
 * The number of routes that the peer has, of prefixes still to be checked for it (at first all), and of different
 * attributes among its routes.
 */
export type Counts = Readonly<{ sent: number; pending: number; attributeSets: number }>

/** Prefixes checked between two pauses. They take well below a millisecond, and the pauses cost next to nothing. */
const SLICE_PREFIXES = 256

export class Rib {
  readonly #offers = new Offers()
  readonly #outs = new Map<string, AdjRibOut>()
  readonly #busy = new Set<AdjRibOut>()
  /** The number of rounds that iterate over prefixes now. */
  #looking = 0
  /** Prefixes to drop when no round is running: a round would visit one twice that is dropped and added again. */
  readonly #leaving = new Set<OfferedPrefix>()
  readonly #slicePrefixes: number
  #planned = false

  constructor({ slicePrefixes = SLICE_PREFIXES }: Readonly<{ slicePrefixes?: number }> = {}) {
    this.#slicePrefixes = slicePrefixes
  }

  /** Replaces the routes that a Service wants announced. An empty list removes the Service. */
  set(service: string, routes: readonly PeerRoute[]): void {
    const touched = this.#offers.set(service, routes)
    for (const { entry, offer } of touched) {
      for (const [peer, out] of this.#outs) if (offer.peers.has(bgpPeerOf(peer))) out.touch(entry)
    }
    for (const { entry } of touched) this.#forgetIfGone(entry)
  }

  /** Whether any Service wants a route announced. */
  get hasRoutes(): boolean {
    return this.#offers.hasOffers
  }

  /** All Services have been planned once: from now on End-of-RIB is sent after the pending routes (RFC 4724 §4.1). */
  setPlanned(): void {
    this.#planned = true
  }

  /** A session is up. Its peer has no routes yet. */
  establish(peer: string, egress: Egress): void {
    this.close(peer)
    this.#outs.set(peer, new AdjRibOut(egress))
  }

  /** A session that stays up has other addresses, or drains. Ignored without a session. */
  change(peer: string, egress: Partial<Pick<Egress, 'own' | 'draining'>>): void {
    const out = this.#outs.get(peer)
    out?.change({ ...out.egress, ...egress })
  }

  /** The peer asks for all routes of a family again. */
  refresh(peer: string, family: AddressFamily): void {
    this.#outs.get(peer)?.refresh(family)
  }

  /** A session is down: its peer drops our routes, or keeps them without us. */
  close(peer: string): void {
    const out = this.#outs.get(peer)
    if (!out) return
    this.#outs.delete(peer)
    for (const entry of out.sent.keys()) this.#forgetIfGone(entry)
  }

  /** Whether `updates` may have messages for this peer. */
  isPending(peer: string): boolean {
    const out = this.#outs.get(peer)
    return out !== undefined && (out.isAllTouched || out.touched > 0 || (this.#planned && out.owesEndOfRib))
  }

  /**
   * Yields the UPDATEs, as bytes, that bring the peer up to date; null is a pause. The caller has to send them in this
   * order, and read the generator to its end before the next call, or end the session. The generator ends with the
   * session.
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

  /** The figures of one peer's session; all 0 without one. */
  counts(peer: string): Counts {
    const out = this.#outs.get(peer)
    if (!out) return { sent: 0, pending: 0, attributeSets: 0 }
    const pending = out.isAllTouched ? this.#offers.size : out.touched
    return { sent: out.sent.size, pending, attributeSets: out.attributeSets }
  }

  /** The routes that the peer was sent. */
  *sent(peer: string): Generator<SentRoute> {
    for (const [{ prefix }, outgoing] of this.#outs.get(peer)?.sent ?? []) yield { prefix, outgoing }
  }

  /** The routes that the peer should have and cannot be sent. Pending ones are not included. Visits all prefixes. */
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

  /** Drops a prefix once no Service offers it, no peer has it, and no round is running. */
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
 * The changes for one peer in one round, which are packed into few UPDATEs: routes with the same attributes share
 * messages. A prefix occurs at most once.
 */
export class Batch {
  /** By `key`, because equal values may be different objects. */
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

  /** After this batch the peer has all routes of the family (RFC 4724 §2). */
  end(family: AddressFamily): void {
    this.#ended.push(family)
  }

  /**
   * The messages as bytes. Announcements come before withdrawals, so that an address whose aggregate changes always has
   * a route. End-of-RIB comes last.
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
