// SPDX-License-Identifier: Apache-2.0
/**
 * FIFO queue for all ARP/NDP and data path probes that a running speaker sends. The speakers share one rate limit
 * through time slots, so that a cluster sends at most five probes per second, apart from the bursts in
 * docs/reference/network-traffic.md.
 */
import { isDeepStrictEqual } from 'node:util'
import { AddressProbe, type AddressProbeOptions } from '../../l2/address-probe.ts'
import { filterExcludedLinks, type InterfaceNamePattern, isUsableWithCarrier } from '../../l2/interface-filter.ts'
import { type Clock, sleep } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import type { Link, LinkMonitor } from '../../net/links.ts'
import type { ProbeSenderAddressPolicy } from '../layer2/probe-sender-policy.ts'
import { ClusterRateLimiter } from '../status/cluster-rate-limiter.ts'

export type ProbeQueueOptions = Readonly<{
  node: string
  /** Returns the nodes with a live speaker, which share the rate limit. */
  liveSpeakers(): ReadonlySet<string>
  links: LinkMonitor
  excludeInterfaces: readonly InterfaceNamePattern[]
  probeSources: Pick<ProbeSenderAddressPolicy, 'select' | 'isEnabled'>
  openPort: AddressProbeOptions['openSocket']
  clock: Clock
  log: Log
}>

/** Cluster-wide rate limit for ARP/NDP probes. */
const MAX_PROBES_PER_SECOND = 5
/**
 * Time to wait for the replies to a probe. Linux delays proxy ARP replies by a random time of up to 800 ms
 * (`proxy_delay`). Further probes are sent during the wait.
 */
const REPLY_TIMEOUT_MS = 900
/**
 * Time to wait for the replies to a burst probe. It is short because allocations wait for the burst, and a host that
 * really has the address replies without the proxy ARP delay.
 */
const BURST_REPLY_TIMEOUT_MS = 200
/**
 * Minimum time to wait for the replies to a routine probe in a small cluster. The replies are read at the start of the
 * first rate limit slot after this time, because waking the process costs more than a probe. With fewer than three
 * speakers, the wait skips slots, which keeps CPU usage near 0.1 % of a core. A routine probe can miss a slow reply,
 * which a later round detects.
 */
const ROUTINE_REPLY_WAIT_MS = 550
const SMALL_CLUSTER_SIZE = 5
/** Time within which a slot that was used to read replies can also be used to send a probe. */
const SLOT_REUSE_MS = 20
/** Maximum number of MAC addresses recorded per probe, because a malicious host can reply with any number of them. */
const MAX_REPLIES_PER_PROBE = 8

/** A sent probe and the MAC addresses that have replied to it so far. */
type PendingProbe = Readonly<{ ip: string; linkIndex: number; macs: Set<string> }>

/** Sends ARP/NDP probes under the cluster-wide rate limit and collects their replies. */
export class ProbeQueue {
  readonly #options: ProbeQueueOptions
  readonly #rateLimiter: ClusterRateLimiter
  /** Probe senders by interface index. */
  readonly #senders = new Map<number, AddressProbe>()
  #links: readonly Link[] | null = null
  readonly #pending = new Set<PendingProbe>()
  /** Resolves when the next probe may wait for its slot. */
  #queue: Promise<unknown> = Promise.resolve()
  /** Start time of the slot in which no probe has been sent yet. */
  #unusedSlotMs = Number.NEGATIVE_INFINITY
  #isClosed = false

  constructor(options: ProbeQueueOptions) {
    const { node, liveSpeakers, links, clock } = options
    this.#options = options
    this.#rateLimiter = new ClusterRateLimiter(clock, { node, liveSpeakers, perSecond: () => MAX_PROBES_PER_SECOND })
    links.onChange(() => this.#invalidateLinks())
  }

  /** The links on which this speaker can probe: those that Layer 2 may use and that have a carrier and an address. */
  get links(): readonly Link[] {
    const { links, excludeInterfaces } = this.#options
    this.#links ??= [...filterExcludedLinks(links.list(), excludeInterfaces).values()].filter(
      (link) => isUsableWithCarrier(link) && link.addresses.length > 0,
    )
    return this.#links
  }

  /** Whether ARP/NDP probes are enabled (--l2-probes). */
  get isEnabled(): boolean {
    return this.#options.probeSources.isEnabled
  }

  /**
   * Returns whether a probe for the address can be sent: probes are enabled and the link has a permanent source address
   * for it.
   */
  canProbe(ip: string, link: Link): boolean {
    return this.#options.probeSources.select(link, ip) !== null
  }

  /**
   * Sends one ARP/NDP probe for an address (canonical text) on a link in the next free slot. Resolves to the MAC
   * addresses that replied, excluding this node's. Never resolves after `close`, which stops the caller. `isRoutine`
   * marks a periodic probe that is not urgent. If `canProbe` is false, nothing is sent and the result is empty.
   */
  probe(ip: string, link: Link, isRoutine = false): Promise<ReadonlySet<string>> {
    if (!this.#isClosed && !this.canProbe(ip, link)) return Promise.resolve(new Set())

    const sent = this.#queue.then(() => this.#send(ip, link))

    // In a small cluster, a routine probe reads its replies at the start of this node's next slot. The following probe
    // is sent in the same slot, so that the process wakes once per probe instead of twice.
    const endsAtNextSlot = isRoutine && this.#options.liveSpeakers().size <= SMALL_CLUSTER_SIZE
    const replies = sent.then((probe) => (probe ? this.#collect(probe, endsAtNextSlot) : new Set<string>()))

    // With `endsAtNextSlot`, the following probe waits until these replies have been read, so that it can use the same
    // slot. Otherwise it waits only until this probe has been sent.
    this.#queue = endsAtNextSlot ? replies : sent
    return replies
  }

  /**
   * Sends one ARP/NDP probe without waiting for a rate limit slot, and resolves to the MAC addresses that reply within
   * 200 ms. The caller must limit the number of such probes (new-pool-probe-burst-planner.ts).
   */
  async probeImmediately(ip: string, link: Link): Promise<ReadonlySet<string>> {
    this.#readReplies(link.index) // Earlier replies must not be attributed to this probe.
    const probe = this.#isClosed ? null : this.#transmit(ip, link)
    if (!probe) return new Set()

    await sleep(this.#options.clock, BURST_REPLY_TIMEOUT_MS)
    return this.#finish(probe)
  }

  /** Resolves when it is the turn of a probe that the caller sends itself. Never resolves after `close`. */
  async waitForSlot(): Promise<void> {
    const slot = this.#queue.then(() => this.#takeSlot())
    this.#queue = slot
    await slot
  }

  close(): void {
    this.#isClosed = true
    this.#invalidateLinks()
  }

  /** Sends a probe in the next free slot. Resolves to null if it could not be sent. */
  async #send(ip: string, link: Link): Promise<PendingProbe | null> {
    const hasWaited = await this.#takeSlot()
    if (hasWaited) this.#readReplies(link.index) // Earlier replies must not be attributed to this probe.
    return this.#transmit(ip, link)
  }

  /**
   * Takes the current rate limit slot if it is unused, or else waits for the next slot. Resolves to whether it had to
   * wait. Never resolves after `close`.
   */
  async #takeSlot(): Promise<boolean> {
    const canReuseSlot = this.#options.clock.monotonicMs() - this.#unusedSlotMs <= SLOT_REUSE_MS
    this.#unusedSlotMs = Number.NEGATIVE_INFINITY
    if (!canReuseSlot) await this.#rateLimiter.waitForSlot()
    // After `close`, the promise never resolves, which stops the caller.
    if (this.#isClosed) return await new Promise(() => {})
    return !canReuseSlot
  }

  #transmit(ip: string, link: Link): PendingProbe | null {
    const isSent = this.#getSender(link)?.sendProbe(ip)
    if (!isSent) return null

    const probe = { ip, linkIndex: link.index, macs: new Set<string>() }
    this.#pending.add(probe)
    return probe
  }

  /**
   * Waits for the replies to a probe and returns their MAC addresses. With `endsAtNextSlot`, the wait lasts until a
   * rate limit slot begins, and that slot is left for the next probe to use (see `#takeSlot`).
   */
  async #collect(probe: PendingProbe, endsAtNextSlot: boolean): Promise<ReadonlySet<string>> {
    const { clock } = this.#options
    if (endsAtNextSlot) {
      await this.#rateLimiter.waitForSlot(ROUTINE_REPLY_WAIT_MS)
      this.#unusedSlotMs = clock.monotonicMs()
    } else {
      await sleep(clock, REPLY_TIMEOUT_MS)
    }

    return this.#finish(probe)
  }

  #finish(probe: PendingProbe): ReadonlySet<string> {
    this.#readReplies(probe.linkIndex)
    this.#pending.delete(probe)
    return probe.macs
  }

  /** Reads the replies that have arrived on the link and adds each to the matching pending probes. */
  #readReplies(linkIndex: number): void {
    for (const { ip, mac } of this.#senders.get(linkIndex)?.readReplies() ?? []) {
      for (const probe of this.#pending) {
        if (probe.ip !== ip || probe.linkIndex !== linkIndex || probe.macs.size >= MAX_REPLIES_PER_PROBE) continue

        // Another interface of this node may be in the same network.
        const isLocalMac = this.#options.links.list().some((link) => link.mac === mac)
        if (!isLocalMac) probe.macs.add(mac)
      }
    }
  }

  /** Returns the probe sender of a link, creating it if needed, or null if the link no longer exists. */
  #getSender({ index }: Link): AddressProbe | null {
    const link = this.links.find((candidate) => candidate.index === index)
    if (!link) return null

    const { probeSources, openPort, log } = this.#options
    const sender =
      this.#senders.get(index) ??
      new AddressProbe({ links: [link], selectSource: probeSources.select, openSocket: openPort, log })
    this.#senders.set(index, sender)
    return sender
  }

  /** Drops the cached links. Closes the probe sockets if the queue is closed or the usable links have changed. */
  #invalidateLinks(): void {
    const previousLinks = this.#links
    this.#links = null

    // Keep the sockets unless a relevant link changed: Pod links change constantly, and closing a socket discards its
    // replies.
    if (!this.#isClosed) {
      if (this.#senders.size === 0) return
      const currentLinks = this.links // The getter fills the cache again.
      if (isDeepStrictEqual(previousLinks, currentLinks)) return
    }

    for (const [index, sender] of this.#senders) {
      this.#readReplies(index)
      sender.close()
    }
    this.#senders.clear()
  }
}
