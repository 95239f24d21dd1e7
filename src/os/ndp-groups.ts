// SPDX-License-Identifier: Apache-2.0
/**
 * Manages membership in the solicited-node multicast groups (RFC 4291 §2.7.1) of claimed IPv6 addresses, on every link
 * where they are announced. Addresses with the same last three bytes share a group.
 */
import type { LinkChoice } from '../lib/neighbors.ts'
import type { Link } from '../lib/net.ts'
import { systemFault } from './fault.ts'
import type { Native } from './native.ts'

const ENOMEM = -12
const ENODEV = -19
/** Retry interval after a failed join. The usual causes, no free descriptor or no kernel memory, are transient. */
const RETRY_MS = 1000
/**
 * Maximum number of groups joined or left per event-loop iteration. This takes about 3 ms, because the kernel searches
 * all memberships each time.
 */
const CHANGES_PER_TURN = 64

/** The solicited-node prefix ff02::1:ff00:0, and the number of trailing bytes that are copied from the address. */
const GROUP = Uint8Array.of(0xff, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0xff, 0, 0, 0)
const OWN_BYTES = 3

export class NdpGroups {
  readonly #native: Native
  readonly #links = new Map<number, LinkGroups>()
  #retrying: NodeJS.Timeout | undefined
  #working: NodeJS.Immediate | undefined

  constructor(native: Native) {
    this.#native = native
  }

  /**
   * Joins the groups of the claimed addresses on a link, in batches. Throws an OperationalError if the first batch
   * fails.
   */
  attach(link: Link, claimed: Iterable<readonly [key: Uint8Array, reach: LinkChoice]>): void {
    const groups = new LinkGroups(this.#native, link.index)
    for (const [key, reach] of claimed) if (reaches(reach, link.index)) groups.add(key)
    groups.work(CHANGES_PER_TURN)
    if (groups.failure < 0) {
      groups.close()
      throw systemFault(groups.failure, `join multicast groups on interface ${link.name}`)
    }
    this.#links.set(link.index, groups)
    this.#workLater()
  }

  detach(index: number): void {
    this.#links.get(index)?.close()
    this.#links.delete(index)
  }

  /** Rejoins the groups of a link that went down or was deleted, because it may have come back with the same index. */
  renew(index: number): void {
    this.#links.get(index)?.renew()
    this.work()
  }

  /** Updates the links on which an address, given as 16 bytes, is announced. Takes effect with `work`. */
  change(key: Uint8Array, before: LinkChoice | null, after: LinkChoice | null): void {
    for (const [index, groups] of this.#links) {
      if (reaches(after, index) && !reaches(before, index)) groups.add(key)
      if (!reaches(after, index) && reaches(before, index)) groups.remove(key)
    }
  }

  /**
   * Joins and leaves one batch of changed groups, and schedules the rest for later iterations. Failed joins are
   * retried.
   */
  work(): void {
    let left = CHANGES_PER_TURN
    for (const groups of this.#links.values()) left -= groups.work(left)
    this.#workLater()
    this.#retryLater()
  }

  #workLater(): void {
    if (this.#working || ![...this.#links.values()].some(({ isBehind }) => isBehind)) return
    this.#working = setImmediate(() => {
      this.#working = undefined
      this.work()
    })
  }

  close(): void {
    for (const groups of this.#links.values()) groups.close()
    this.#links.clear()
    clearTimeout(this.#retrying)
    clearImmediate(this.#working)
  }

  #retryLater(): void {
    const failed = [...this.#links.values()].filter(({ failure }) => failure < 0)
    if (failed.length === 0 || this.#retrying) return
    this.#retrying = setTimeout(() => {
      this.#retrying = undefined
      for (const groups of this.#links.values()) groups.retry()
      this.#retryLater()
    }, RETRY_MS).unref()
  }
}

function reaches(reach: LinkChoice | null, index: number): boolean {
  return reach === 'all' || (reach?.includes(index) ?? false)
}

class LinkGroups {
  readonly #native: Native
  readonly #index: number
  /** Number of claimed addresses in each group, and the socket that has joined it. */
  readonly #counts = new Map<number, number>()
  readonly #socketOf = new Map<number, number>()
  /** Sockets that hold the memberships, newest first. The older ones are full. */
  #sockets: number[] = []
  /** The socket that receives all multicast groups. It is set only if joining individual groups failed. */
  #everything: number | undefined
  readonly #missing = new Set<number>()
  /** Groups to join or leave, depending on `#counts`. */
  readonly #changed = new Set<number>()
  /** Negative errno if some groups could not be joined even with the fallback, otherwise 0. */
  failure = 0

  constructor(native: Native, index: number) {
    this.#native = native
    this.#index = index
  }

  add(key: Uint8Array): void {
    const number = numberOf(key)
    const count = this.#counts.get(number) ?? 0
    this.#counts.set(number, count + 1)
    if (count === 0) this.#changed.add(number)
  }

  remove(key: Uint8Array): void {
    const number = numberOf(key)
    const count = this.#counts.get(number) ?? 0
    if (count > 1) {
      this.#counts.set(number, count - 1)
      return
    }
    this.#counts.delete(number)
    this.#changed.add(number)
  }

  get isBehind(): boolean {
    return this.#changed.size > 0
  }

  /** Joins or leaves up to `limit` groups and returns how many were processed. */
  work(limit: number): number {
    let done = 0
    for (const number of this.#changed) {
      if (done === limit) break
      done++
      this.#changed.delete(number)
      if (!this.#counts.has(number)) this.#leave(number)
      else if (!this.#socketOf.has(number)) this.#join(number)
    }
    return done
  }

  #leave(number: number): void {
    this.#missing.delete(number)
    const socket = this.#socketOf.get(number)
    // The memberships of a deleted link are already gone.
    if (socket !== undefined) this.#native.multicastLeave(socket, groupOf(number), this.#index)
    this.#socketOf.delete(number)
  }

  renew(): void {
    this.close()
    this.#socketOf.clear()
    this.failure = 0
    for (const number of this.#counts.keys()) this.#changed.add(number)
  }

  retry(): void {
    if (this.failure === 0) return
    this.failure = 0
    for (const number of this.#missing) this.#join(number)
  }

  close(): void {
    for (const socket of this.#sockets) this.#native.multicastClose(socket)
    if (this.#everything !== undefined) this.#native.multicastClose(this.#everything)
    this.#sockets = []
    this.#everything = undefined
  }

  #join(number: number): void {
    const group = groupOf(number)
    let result = ENOMEM
    for (const socket of this.#sockets) {
      result = this.#joinBy(socket, group)
      if (result !== ENOMEM) break
    }
    if (result === ENOMEM) {
      const socket = this.#native.multicastOpen()
      if (socket >= 0) this.#sockets.unshift(socket)
      result = socket < 0 ? socket : this.#joinBy(socket, group)
    }
    if (result === 0 || result === ENODEV || this.#joinEverything()) {
      this.#missing.delete(number)
      return
    }
    this.#missing.add(number)
    this.failure = result
  }

  #joinBy(socket: number, group: Uint8Array): number {
    const result = this.#native.multicastJoin(socket, group, this.#index)
    if (result === 0) this.#socketOf.set(numberOf(group), socket)
    return result
  }

  /**
   * Falls back to receiving all multicast groups on the link. A switch with MLD snooping may still filter the
   * solicitations.
   */
  #joinEverything(): boolean {
    if (this.#everything !== undefined) return true
    const socket = this.#native.multicastJoinAll(this.#index)
    if (socket >= 0) this.#everything = socket
    return socket >= 0 || socket === ENODEV // A deleted link needs no groups.
  }
}

function numberOf(key: Uint8Array): number {
  return key.subarray(-OWN_BYTES).reduce((number, byte) => (number << 8) | byte, 0)
}

function groupOf(number: number): Uint8Array {
  const group = GROUP.slice()
  group.set([number >>> 16, (number >>> 8) & 255, number & 255], group.length - OWN_BYTES)
  return group
}
