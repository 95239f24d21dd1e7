// SPDX-License-Identifier: Apache-2.0
/**
 * Gives kube-proxy time to switch from a terminating Pod to a new one on the same node.
 *
 * While a node has only terminating endpoints, its kube-proxy sends traffic to them, although they may have stopped
 * accepting connections. When a new Pod becomes ready there, the speaker reacts sooner than kube-proxy, and connections
 * would be refused in between. The node's endpoints are therefore treated as terminating for a little longer. All
 * speakers see the same EndpointSlice update, so their delays end at about the same time.
 */
import type { Clock, Timer } from '../lib/clock.ts'
import type { Endpoint } from '../model/service/endpoint-slice.ts'
import { DEFAULT_ELECTION_RULES } from '../plan/members/known-metadata.ts'
import { findNodesWithOnlyTerminatingEndpoints } from '../plan/terminating-endpoints.ts'

/**
 * How long a newly ready endpoint is still treated as terminating: kube-proxy's default minSyncPeriod of 1 s, plus 1 s
 * for the sync itself.
 */
const ENDPOINT_READINESS_DELAY_MS = 2000

/** Returns the nodes whose endpoints are all terminating, whatever the Service's traffic policy and the flags are. */
function findTerminatingNodes(endpoints: readonly Endpoint[]): ReadonlySet<string> {
  return findNodesWithOnlyTerminatingEndpoints({ externalTrafficPolicy: 'Local' }, endpoints, {
    rules: DEFAULT_ELECTION_RULES,
  })
}

/**
 * Keeps a node's endpoints marked as terminating for a short time after a replacement Pod becomes ready, so that
 * kube-proxy can catch up.
 */
export class EndpointReadinessDelay {
  readonly #clock: Clock
  readonly #onExpired: (key: string) => void
  /** Delay timers by Service key and then by node name. */
  readonly #timers = new Map<string, Map<string, Timer>>()

  /**
   * Creates the delay tracker. `onExpired` is called with the key (`namespace/name`) of a Service that must be
   * replanned.
   */
  constructor(clock: Clock, onExpired: (key: string) => void) {
    this.#clock = clock
    this.#onExpired = onExpired
  }

  /**
   * Compares a Service's endpoints before and after a change, and starts the delay for each node that no longer has
   * only terminating endpoints.
   */
  update(key: string, before: readonly Endpoint[], now: readonly Endpoint[]): void {
    const wereTerminating = findTerminatingNodes(before)
    if (wereTerminating.size === 0) return

    // The delay also starts when the old Pod is deleted, because kube-proxy may see the deletion as late as it sees the
    // new Pod.
    const stillTerminating = findTerminatingNodes(now)
    for (const node of wereTerminating.difference(stillTerminating)) this.#start(key, node)
  }

  /** Returns the endpoints, with those on the delayed nodes marked as terminating. */
  apply(key: string, endpoints: readonly Endpoint[]): readonly Endpoint[] {
    const nodes = this.#timers.get(key)
    if (!nodes) return endpoints

    return endpoints.map((endpoint) =>
      endpoint.canServe && nodes.has(endpoint.nodeName ?? '') ? { ...endpoint, isTerminating: true } : endpoint,
    )
  }

  close(): void {
    for (const timers of this.#timers.values()) {
      for (const timer of timers.values()) timer.cancel()
    }
    this.#timers.clear()
  }

  /** Starts or restarts the delay for the endpoints that the Service with this key has on one node. */
  #start(key: string, node: string): void {
    const timers = this.#timers.getOrInsertComputed(key, () => new Map<string, Timer>())
    timers.get(node)?.cancel()

    const expire = () => {
      timers.delete(node)
      if (timers.size === 0) this.#timers.delete(key)
      this.#onExpired(key)
    }

    timers.set(node, this.#clock.after(ENDPOINT_READINESS_DELAY_MS, expire))
  }
}
