// SPDX-License-Identifier: Apache-2.0
/**
 * Schedules the ARP or NDP probes that check whether another host uses an address before this node announces it, as RFC
 * 5227 §2.1.1 requires. The address is free after two unanswered probes. A host that replied is probed again by
 * unicast, to detect when it releases the address. The next probe is then broadcast, because another host may have
 * taken over.
 */

/** An ARP or NDP probe to send for `ip`. `to` is the MAC address for a unicast probe, or null to probe all hosts. */
export type AddressProbeRequest = Readonly<{ ip: string; to: string | null }>

type ProbedAddress = { unanswered: number; dueMs: number; responderMac: string | null; isInUse: boolean }

const MAX_UNANSWERED_PROBES = 2
/**
 * Interval between probes for an address that is in use. The other members of the holder's memberlist take over within
 * 0.5 s.
 */
const IN_USE_INTERVAL_MS = 500

export class DuplicateAddressProbeSchedule {
  readonly #replyTimeoutMs: number
  readonly #addresses = new Map<string, ProbedAddress>()

  /** Creates a schedule that waits the given number of milliseconds for the reply to each probe. */
  constructor(replyTimeoutMs: number) {
    this.#replyTimeoutMs = replyTimeoutMs
  }

  get size(): number {
    return this.#addresses.size
  }

  /** Returns whether the address is still being probed, so that another host may be using it. */
  has(ip: string): boolean {
    return this.#addresses.has(ip)
  }

  start(ip: string, nowMs: number): void {
    if (!this.#addresses.has(ip))
      this.#addresses.set(ip, { unanswered: 0, dueMs: nowMs, responderMac: null, isInUse: false })
  }

  stop(ip: string): void {
    this.#addresses.delete(ip)
  }

  /** Records that the host with the given MAC address replied for an address. Returns true for the first reply. */
  recordReply(ip: string, mac: string): boolean {
    const state = this.#addresses.get(ip)
    if (!state) return false
    const isFirstReply = !state.isInUse
    state.responderMac = mac
    state.isInUse = true
    return isFirstReply
  }

  /** Returns up to `limit` probes that are due, and removes the addresses that have proved to be free. */
  takeDue(nowMs: number, limit: number): AddressProbeRequest[] {
    const probes: AddressProbeRequest[] = []
    for (const [ip, state] of this.#addresses) {
      if (probes.length === limit) break
      if (state.dueMs > nowMs) continue
      const to = state.responderMac
      if (to === null && state.unanswered === MAX_UNANSWERED_PROBES) {
        this.#addresses.delete(ip)
        continue
      }
      state.unanswered = to === null ? state.unanswered + 1 : 1
      state.responderMac = null
      state.dueMs = nowMs + (state.isInUse ? IN_USE_INTERVAL_MS : this.#replyTimeoutMs)
      probes.push({ ip, to })
    }
    return probes
  }
}
