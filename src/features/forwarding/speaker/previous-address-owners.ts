// SPDX-License-Identifier: Apache-2.0
/**
 * Stores the connection forwarding history by address instead of by Service, so that it survives when an address moves
 * to another Service. The address is unassigned during such a move, so its history and forwarding rules are retained
 * for a while after its release.
 */

import type { Clock, Timer } from '../../../lib/clock.ts'
import type { NftablesAgentClient } from '../../../nftables-agent/agent-client.ts'
import type { ForwardingStateBetweenPlans } from '../plan.ts'

/**
 * How long the history and rules of a released address are retained. Matches the time that `kubectl metallb move` waits
 * for the controller.
 */
const RETAIN_MS = 60_000
const NO_HISTORY: ForwardingStateBetweenPlans = { owners: [] }

/** Tracks the previous owner nodes of each load balancer address, for connection forwarding. */
export class PreviousAddressOwnerTracker {
  readonly #rules: Pick<NftablesAgentClient, 'set' | 'retain'>
  readonly #clock: Clock
  /** Assigned addresses by Service key. */
  readonly #services = new Map<string, readonly string[]>()
  /**
   * Forwarding history by address. `references` counts the Services that have the address or released it within
   * RETAIN_MS.
   */
  readonly #addresses = new Map<string, { references: number; history: ForwardingStateBetweenPlans }>()
  readonly #timers = new Set<Timer>()
  #releases = 0

  constructor(rules: Pick<NftablesAgentClient, 'set' | 'retain'>, clock: Clock) {
    this.#rules = rules
    this.#clock = clock
  }

  /**
   * Records the current addresses of a Service (an empty list if it was deleted). Must be called before the Service's
   * forwarding rules are replaced.
   */
  assign(service: string, addresses: readonly string[]): void {
    const before = this.#services.get(service) ?? []
    if (addresses.length > 0) this.#services.set(service, addresses)
    else this.#services.delete(service)

    for (const address of new Set(addresses).difference(new Set(before))) {
      const entry = this.#addresses.get(address) ?? { references: 0, history: NO_HISTORY }
      entry.references++
      this.#addresses.set(address, entry)
    }

    const released = new Set(before).difference(new Set(addresses))
    if (released.size > 0) this.#retain(service, released)
  }

  /** Returns the forwarding history of the Service's first address that has a history, or an empty history. */
  get(service: string): ForwardingStateBetweenPlans {
    return this.#listEntries(service).find(({ history }) => history !== NO_HISTORY)?.history ?? NO_HISTORY
  }

  /** Stores the forwarding history for all addresses of the Service. */
  set(service: string, history: ForwardingStateBetweenPlans): void {
    for (const entry of this.#listEntries(service)) entry.history = history
  }

  /** Cancels all retention timers. */
  close(): void {
    for (const timer of this.#timers) timer.cancel()
  }

  #listEntries(service: string) {
    return (this.#services.get(service) ?? []).flatMap((address) => this.#addresses.get(address) ?? [])
  }

  /**
   * Keeps a copy of the Service's current rules in the agent for RETAIN_MS, under a key of its own. Afterwards, it
   * removes the copy and gives up the Service's references to the released addresses.
   */
  #retain(service: string, released: ReadonlySet<string>): void {
    const copyKey = `${service} ${this.#releases}`
    this.#releases++
    this.#rules.retain(service, copyKey)

    const timer = this.#clock.after(RETAIN_MS, () => {
      this.#timers.delete(timer)
      this.#rules.set(copyKey, { forwards: [], rejects: [] })

      for (const address of released) {
        const entry = this.#addresses.get(address)
        if (!entry) continue

        entry.references--
        if (entry.references === 0) this.#addresses.delete(address)
      }
    })
    this.#timers.add(timer)
  }
}
