// SPDX-License-Identifier: Apache-2.0
/** Checks with ARP or NDP whether one gateway answers, on which interface, and with which MAC address. */

import { isDeepStrictEqual } from 'node:util'
import { Job } from '../../../daemon/job.ts'
import { type Clock, sleep } from '../../../lib/clock.ts'
import type { Link } from '../../../net/links.ts'

/** The interface on which a gateway has answered, and its MAC address. */
export type GatewayLocation = Readonly<{ link: string; mac: string }>

/**
 * What is known about a gateway.
 *
 * - `pending`: the first probes have no result yet.
 * - `answering`, `silent`: the result of the last probes.
 * - `kept`: it answered when this node last had a sender address for a probe.
 * - `skipped`: this node has no sender address, and no earlier reply to rely on.
 */
export type GatewayObservation = Readonly<{
  state: 'pending' | 'answering' | 'silent' | 'kept' | 'skipped'
  /** Where it answered last, or null if it never did. */
  location: GatewayLocation | null
  /** Other interfaces on which its address was answered too, by ARP flux or proxy ARP. Null before the first search. */
  otherLinks: readonly string[] | null
}>

export interface GatewayProbeTransport {
  /** Sends a probe, to one MAC address or to all hosts. Returns false if the node has no sender address on the link. */
  send(link: Link, to: string | null): boolean
  /** Returns the MAC addresses that have answered on the link since the last `send`. */
  readReplies(link: Link): readonly string[]
}

export type GatewayMonitorOptions = Readonly<{
  transport: GatewayProbeTransport
  /** Returns the interfaces on which the gateway may be, most likely first. */
  listLinks(): readonly Link[]
  /** Where the previous speaker process found the gateway, or null. */
  previous: GatewayLocation | null
  /** Returns the number of speakers, all of which may probe the same gateway. */
  countSpeakers(): number
  onChange(): void
  clock: Clock
}>

/** Timeouts of the consecutive probes that must all be lost before a gateway counts as silent. */
const PROBE_TIMEOUTS_MS = [100, 300, 600, 1000]
const SILENT_PROBE_TIMEOUT_MS = 600
/** The first wait for a reply, which then doubles. Clients wait for it when an address has moved to this node. */
const FIRST_READ_DELAY_MS = 5
/** The interval grows with the cluster, so that up to 100 speakers send a gateway at most ten probes a second. */
const INTERVAL_MS = { min: 2000, perSpeaker: 100, max: 10_000 } as const
/** Rate limit for the rounds that `probeSoon` starts. */
const MIN_ROUND_GAP_MS = 200

const UNKNOWN: GatewayObservation = { state: 'pending', location: null, otherLinks: null }

/** Returns the time between two rounds of probes of a gateway. */
export function getProbeIntervalMs(speakerCount: number): number {
  return Math.min(INTERVAL_MS.max, Math.max(INTERVAL_MS.min, INTERVAL_MS.perSpeaker * speakerCount))
}

export class GatewayMonitor {
  observation: GatewayObservation
  readonly #options: GatewayMonitorOptions
  readonly #job: Job
  #isProbing = false
  #lastSentMs = Number.NEGATIVE_INFINITY
  #isClosed = false

  constructor(options: GatewayMonitorOptions) {
    this.#options = options
    this.#job = new Job({ name: 'probing a gateway', run: () => this.#runRound(), clock: options.clock })
    this.observation = options.previous ? { ...UNKNOWN, state: 'kept', location: options.previous } : UNKNOWN
    this.#job.triggerAfter(0)
  }

  /**
   * Brings the next probe forward unless the gateway is known to answer. Call this method when the interfaces or the
   * announced addresses have changed. It also forgets a location whose interface is no longer a candidate, and does not
   * call `onChange` for that.
   */
  probeSoon(): void {
    const { clock } = this.#options
    this.#forgetImpossibleLocation()
    if (this.observation.state === 'answering' || this.#isProbing) return
    this.#job.triggerAfter(Math.max(0, this.#lastSentMs + MIN_ROUND_GAP_MS - clock.monotonicMs()))
  }

  close(): void {
    this.#isClosed = true
    this.#job.close()
  }

  #forgetImpossibleLocation(): void {
    const { location } = this.observation
    if (!location) return

    const isPossible = this.#options.listLinks().some(({ name }) => name === location.link)
    if (!isPossible) this.observation = UNKNOWN
  }

  async #runRound(): Promise<void> {
    const { countSpeakers, onChange } = this.#options
    this.#isProbing = true
    const next = await this.#probe()
    this.#isProbing = false
    if (this.#isClosed) return

    const previous = this.observation
    this.observation = next
    this.#forgetImpossibleLocation() // The interfaces may have changed during the round.

    this.#job.triggerAfter(getProbeIntervalMs(countSpeakers()))
    if (!isDeepStrictEqual(this.observation, previous)) onChange()
  }

  /**
   * Probes the gateway until it answers or all attempts have timed out, and returns the new observation. A gateway that
   * is already silent gets only one attempt. As in the kernel's neighbor discovery, a known gateway is first asked by
   * unicast. So while its MAC address answers, no other host is asked or believed.
   */
  async #probe(): Promise<GatewayObservation> {
    const { clock } = this.#options
    const timeoutsMs = this.observation.state === 'silent' ? [SILENT_PROBE_TIMEOUT_MS] : PROBE_TIMEOUTS_MS

    for (const [attempt, timeoutMs] of timeoutsMs.entries()) {
      const { state, location, otherLinks } = this.observation
      const isLocationTrusted = state === 'answering' || state === 'kept'
      const hasSearchedAllLinks = otherLinks !== null
      const isUnicast = isLocationTrusted && hasSearchedAllLinks && attempt === 0
      const unicastMac = isUnicast && location ? location.mac : null

      const candidateLinks = this.#isClosed ? [] : this.#selectLinks(isLocationTrusted)
      const probedLinks = this.#sendProbes(candidateLinks, unicastMac)
      // Without a probe, an earlier answer stays valid.
      if (probedLinks.length === 0) return { ...this.observation, state: isLocationTrusted ? 'kept' : 'skipped' }

      this.#lastSentMs = clock.monotonicMs()
      const replies = await this.#collectReplies(probedLinks, unicastMac, timeoutMs)
      const found = selectReply(replies, location)
      if (!found) continue

      const answeringLinks = [...(otherLinks ?? []), ...replies.map(({ link }) => link)]
      const others = answeringLinks.filter((link) => link !== found.link)
      return { state: 'answering', location: found, otherLinks: [...new Set(others)] }
    }

    return { ...this.observation, state: 'silent' }
  }

  /** Sends a probe on each link, and returns the links on which that was possible. */
  #sendProbes(links: readonly Link[], to: string | null): readonly Link[] {
    const probed: Link[] = []
    for (const link of links) {
      const isSent = this.#options.transport.send(link, to)
      if (isSent) probed.push(link)
    }
    return probed
  }

  /**
   * Returns the interfaces to probe. The first search covers all interfaces. Afterwards, only the gateway's interface
   * is probed for as long as the gateway's location is trusted.
   *
   * If the location is no longer trusted, the search resumes, but without the `otherLinks`. These interfaces answered
   * in addition to the gateway's interface, so their replies would hide a failure of the gateway's interface.
   */
  #selectLinks(isLocationTrusted: boolean): readonly Link[] {
    const { location, otherLinks } = this.observation
    const links = this.#options.listLinks()
    const isFirstSearch = otherLinks === null
    if (isFirstSearch) return links

    return links.filter(({ name }) => {
      if (name === location?.link) return true
      return !isLocationTrusted && !otherLinks.includes(name)
    })
  }

  /**
   * Polls for replies, and returns them in the order of `links` as soon as there are any. Returns none after the
   * timeout. Only replies from the MAC address `from` count, or those of any host if it is null.
   */
  async #collectReplies(links: readonly Link[], from: string | null, timeoutMs: number): Promise<GatewayLocation[]> {
    const { transport, clock } = this.#options
    // Reading does not consume the replies. Each call returns all of them since the probe was sent.
    const read = () =>
      links.flatMap((link) =>
        transport.readReplies(link).flatMap((mac) => (from === null || mac === from ? { link: link.name, mac } : [])),
      )

    let waitedMs = 0
    while (waitedMs < timeoutMs && !this.#isClosed) {
      // Each delay is as long as all earlier ones together (5, 5, 10, 20 ms and so on), but ends at the timeout.
      const delayMs = Math.min(Math.max(FIRST_READ_DELAY_MS, waitedMs), timeoutMs - waitedMs)
      await sleep(clock, delayMs)
      waitedMs += delayMs

      if (read().length === 0) continue
      if (links.length > 1) await sleep(clock, FIRST_READ_DELAY_MS) // A more likely interface may answer a moment later.
      return read()
    }
    return []
  }
}

/** Prefers the known interface and MAC address, so that a second host that answers changes nothing. */
function selectReply(replies: readonly GatewayLocation[], known: GatewayLocation | null): GatewayLocation | undefined {
  const onKnownLink = replies.filter(({ link }) => link === known?.link)
  return onKnownLink.find(({ mac }) => mac === known?.mac) ?? onKnownLink[0] ?? replies[0]
}
