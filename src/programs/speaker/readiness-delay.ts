// SPDX-License-Identifier: Apache-2.0
/**
 * Gives kube-proxy time to switch from a terminating Pod to a new one on the same node.
 *
 * While a node has only terminating endpoints, its kube-proxy sends traffic to them, although they may have stopped
 * accepting. When a new Pod becomes ready there, the speaker reacts sooner than kube-proxy does, and connections would be
 * refused in between. So the node's endpoints count as terminating for a little longer. All speakers see the same update
 * of the EndpointSlice, so they end the delay at about the same time.
 */
import type { Clock, Timer } from '../../lib/clock.ts'
import type { Endpoint } from '../../model/endpoint.ts'
import { findTerminatingNodes } from '../../plan/terminating.ts'

/** kube-proxy's default minSyncPeriod of 1 s, and as much again for the sync itself. */
export const READINESS_DELAY_MS = 2000
const LOCAL = { externalTrafficPolicy: 'Local' } as const

export class ReadinessDelay {
  readonly #clock: Clock
  readonly #onExpired: (key: string) => void
  /** By Service and then by node. */
  readonly #timers = new Map<string, Map<string, Timer>>()

  /** `onExpired` gets the key (`namespace/name`) of a Service that must be planned again. */
  constructor(clock: Clock, onExpired: (key: string) => void) {
    this.#clock = clock
    this.#onExpired = onExpired
  }

  /** Takes the endpoints of a Service before and after a change. */
  update(key: string, before: readonly Endpoint[], now: readonly Endpoint[]): void {
    const candidates = findTerminatingNodes(LOCAL, before, {})
    if (candidates.size === 0) return
    // The delay also starts when the old Pod is gone, because kube-proxy may learn that as late as of the new one.
    for (const node of candidates.difference(findTerminatingNodes(LOCAL, now, {}))) this.#start(key, node)
  }

  /** Returns the endpoints, with those on the delayed nodes marked as terminating. */
  apply(key: string, endpoints: readonly Endpoint[]): readonly Endpoint[] {
    const nodes = this.#timers.get(key)
    if (!nodes) return endpoints
    return endpoints.map((one) =>
      one.canServe && nodes.has(one.nodeName ?? '') ? { ...one, isTerminating: true } : one,
    )
  }

  close(): void {
    for (const timers of this.#timers.values()) for (const timer of timers.values()) timer.cancel()
    this.#timers.clear()
  }

  #start(key: string, node: string): void {
    const timers = this.#timers.get(key) ?? new Map<string, Timer>()
    this.#timers.set(key, timers)
    timers.get(node)?.cancel()
    const expire = () => {
      timers.delete(node)
      if (timers.size === 0) this.#timers.delete(key)
      this.#onExpired(key)
    }
    timers.set(node, this.#clock.after(READINESS_DELAY_MS, expire))
  }
}
