// SPDX-License-Identifier: Apache-2.0
/**
 * Manages membership in the solicited-node multicast groups (RFC 4291 §2.7.1) of claimed IPv6 addresses, on every link
 * where they are announced. Addresses with the same last three bytes share a group.
 */

import { constants } from 'node:os'
import type { Link } from '../net/links.ts'
import type { LinkSelection } from '../net/neighbor-fast-path.ts'
import { createSystemError } from './errors.ts'
import type { NativeAddon } from './native-addon.ts'

const { ENOMEM, ENODEV } = constants.errno
/** Retry interval after a failed join. The usual causes, no free descriptor or no kernel memory, are transient. */
const RETRY_MS = 1000
/**
 * Maximum number of groups joined or left per event-loop iteration. This takes about 3 ms, because the kernel searches
 * all memberships each time.
 */
const MAX_CHANGES_PER_TICK = 64

/** The solicited-node prefix ff02::1:ff00:0, and the number of trailing bytes that are copied from the address. */
const SOLICITED_NODE_PREFIX = Uint8Array.of(0xff, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0xff, 0, 0, 0)
const ADDRESS_SUFFIX_BYTES = 3

export class NdpMulticastGroups {
  readonly #native: NativeAddon
  readonly #links = new Map<number, LinkGroups>()
  #retryTimer: NodeJS.Timeout | undefined
  #immediate: NodeJS.Immediate | undefined

  constructor(native: NativeAddon) {
    this.#native = native
  }

  /**
   * Joins the groups of the claimed addresses on a link, in batches. Throws an OperationalError if the first batch
   * fails.
   */
  attach(link: Link, claimed: Iterable<readonly [key: Uint8Array, reach: LinkSelection]>): void {
    const groups = new LinkGroups(this.#native, link.index)
    for (const [key, links] of claimed) {
      if (includesLink(links, link.index)) groups.add(key)
    }

    groups.processChanges(MAX_CHANGES_PER_TICK)
    if (groups.failure < 0) {
      groups.close()
      throw createSystemError(groups.failure, `join multicast groups on interface ${link.name}`)
    }

    this.#links.set(link.index, groups)
    this.#scheduleProcessing()
  }

  detach(index: number): void {
    this.#links.get(index)?.close()
    this.#links.delete(index)
  }

  /** Rejoins the groups of a link that went down or was deleted, because it may have come back with the same index. */
  renew(index: number): void {
    this.#links.get(index)?.renew()
    this.processChanges()
  }

  /** Updates the links on which an address, given as 16 bytes, is announced. Takes effect with `processChanges`. */
  change(key: Uint8Array, before: LinkSelection | null, after: LinkSelection | null): void {
    for (const [index, groups] of this.#links) {
      const wasAnnounced = includesLink(before, index)
      const isAnnounced = includesLink(after, index)
      if (isAnnounced && !wasAnnounced) groups.add(key)
      if (wasAnnounced && !isAnnounced) groups.remove(key)
    }
  }

  /**
   * Joins and leaves one batch of changed groups, and schedules the rest for later iterations. Failed joins are
   * retried.
   */
  processChanges(): void {
    let remaining = MAX_CHANGES_PER_TICK
    for (const groups of this.#links.values()) {
      const processed = groups.processChanges(remaining)
      remaining -= processed
    }

    this.#scheduleProcessing()
    this.#retryLater()
  }

  #scheduleProcessing(): void {
    if (this.#immediate) return
    const hasWork = [...this.#links.values()].some(({ hasPendingChanges }) => hasPendingChanges)
    if (!hasWork) return

    this.#immediate = setImmediate(() => {
      this.#immediate = undefined
      this.processChanges()
    })
  }

  close(): void {
    for (const groups of this.#links.values()) groups.close()
    this.#links.clear()
    clearTimeout(this.#retryTimer)
    clearImmediate(this.#immediate)
  }

  /** Retries the failed joins after RETRY_MS, and keeps doing so while any link has some. */
  #retryLater(): void {
    const failed = [...this.#links.values()].filter(({ failure }) => failure < 0)
    if (failed.length === 0 || this.#retryTimer) return

    this.#retryTimer = setTimeout(() => {
      this.#retryTimer = undefined
      for (const groups of this.#links.values()) groups.retry()
      this.#retryLater()
    }, RETRY_MS).unref()
  }
}

/** A fallback link, whose index is negated, must receive the solicitations too. */
function includesLink(links: LinkSelection | null, index: number): boolean {
  return links === 'all' || (links?.some((entry) => Math.abs(entry) === index) ?? false)
}

/** The multicast memberships of one link. A group is identified by the last three bytes of its address, as a number. */
class LinkGroups {
  readonly #native: NativeAddon
  readonly #index: number
  /** Number of claimed addresses in each group. */
  readonly #counts = new Map<number, number>()
  /** The socket that has joined each group. */
  readonly #socketByGroup = new Map<number, number>()
  /** Sockets that hold the memberships, newest first. The older ones are full. */
  #sockets: number[] = []
  /** The socket that receives all multicast groups. It is set only if joining individual groups failed. */
  #allMulticastSocket: number | undefined
  /** Groups that could not be joined, and that `retry` tries again. */
  readonly #missing = new Set<number>()
  /** Groups to join or leave, depending on `#counts`. */
  readonly #changed = new Set<number>()
  /** Negative errno if some groups could not be joined even with the fallback, otherwise 0. */
  failure = 0

  constructor(native: NativeAddon, index: number) {
    this.#native = native
    this.#index = index
  }

  add(key: Uint8Array): void {
    const groupId = getGroupId(key)
    const count = this.#counts.get(groupId) ?? 0
    this.#counts.set(groupId, count + 1)
    if (count === 0) this.#changed.add(groupId)
  }

  /** Releases an address. Its group is left once no other claimed address is in it. */
  remove(key: Uint8Array): void {
    const groupId = getGroupId(key)
    const count = this.#counts.get(groupId) ?? 0
    if (count > 1) {
      this.#counts.set(groupId, count - 1)
      return
    }

    this.#counts.delete(groupId)
    this.#changed.add(groupId)
  }

  get hasPendingChanges(): boolean {
    return this.#changed.size > 0
  }

  /** Joins or leaves up to `limit` groups and returns how many were processed. */
  processChanges(limit: number): number {
    let done = 0
    for (const groupId of this.#changed) {
      if (done === limit) break

      done++
      this.#changed.delete(groupId)
      if (!this.#counts.has(groupId)) this.#leave(groupId)
      else if (!this.#socketByGroup.has(groupId)) this.#join(groupId)
    }
    return done
  }

  #leave(groupId: number): void {
    this.#missing.delete(groupId)
    const socket = this.#socketByGroup.get(groupId)
    // The memberships of a deleted link are already gone.
    if (socket !== undefined) this.#native.multicastLeave(socket, toGroupAddress(groupId), this.#index)
    this.#socketByGroup.delete(groupId)
  }

  renew(): void {
    this.close()
    this.#socketByGroup.clear()
    this.failure = 0
    for (const groupId of this.#counts.keys()) this.#changed.add(groupId)
  }

  retry(): void {
    if (this.failure === 0) return
    this.failure = 0
    for (const groupId of this.#missing) this.#join(groupId)
  }

  close(): void {
    for (const socket of this.#sockets) this.#native.multicastClose(socket)
    if (this.#allMulticastSocket !== undefined) this.#native.multicastClose(this.#allMulticastSocket)
    this.#sockets = []
    this.#allMulticastSocket = undefined
  }

  /**
   * Joins a group. One socket can hold only a limited number of memberships and then fails with ENOMEM, so further
   * sockets are opened as needed. If joining still fails, all multicast is received instead. If even that fails, the
   * group is recorded for `retry`.
   */
  #join(groupId: number): void {
    const group = toGroupAddress(groupId)
    let result = -ENOMEM

    for (const socket of this.#sockets) {
      result = this.#joinWithSocket(socket, group)
      if (result !== -ENOMEM) break
    }

    // Every existing socket is full, or there is none yet.
    if (result === -ENOMEM) {
      const socket = this.#native.multicastOpen()
      if (socket >= 0) this.#sockets.unshift(socket)
      result = socket < 0 ? socket : this.#joinWithSocket(socket, group)
    }

    // A deleted link (ENODEV) needs no groups.
    const isJoinedOrUnneeded = result === 0 || result === -ENODEV
    if (isJoinedOrUnneeded || this.#joinAllMulticast()) {
      this.#missing.delete(groupId)
      return
    }

    this.#missing.add(groupId)
    this.failure = result
  }

  #joinWithSocket(socket: number, group: Uint8Array): number {
    const result = this.#native.multicastJoin(socket, group, this.#index)
    if (result === 0) this.#socketByGroup.set(getGroupId(group), socket)
    return result
  }

  /**
   * Falls back to receiving all multicast groups on the link. A switch with MLD snooping may still filter the
   * solicitations.
   */
  #joinAllMulticast(): boolean {
    if (this.#allMulticastSocket !== undefined) return true

    const socket = this.#native.multicastJoinAll(this.#index)
    if (socket >= 0) this.#allMulticastSocket = socket
    return socket >= 0 || socket === -ENODEV // A deleted link needs no groups.
  }
}

function getGroupId(key: Uint8Array): number {
  return key.subarray(-ADDRESS_SUFFIX_BYTES).reduce((groupId, byte) => (groupId << 8) | byte, 0)
}

function toGroupAddress(groupId: number): Uint8Array {
  const group = SOLICITED_NODE_PREFIX.slice()
  group.set([groupId >>> 16, (groupId >>> 8) & 255, groupId & 255], group.length - ADDRESS_SUFFIX_BYTES)
  return group
}
