// SPDX-License-Identifier: Apache-2.0
/**
 * Gives kube-proxy time to learn of a new Pod on its node, before that node attracts the traffic of a Local Service.
 *
 * While a node has only terminating endpoints, its kube-proxy sends traffic to them, although they may have stopped
 * accepting connections. When a new Pod becomes ready there, the speaker reacts sooner than kube-proxy, and connections
 * would be refused in between. The node's endpoints are therefore treated as terminating for a little longer. All
 * speakers see the same EndpointSlice update, so their delays end at about the same time.
 *
 * Without the rules for a node's first Pod, kube-proxy drops the packets. That Pod is delayed too, but only while another
 * node has a ready one: clients repeat a dropped SYN, whereas a terminating Pod may refuse them.
 */
import type { Clock, Timer } from '../lib/clock.ts'
import type { Endpoint } from '../model/service/endpoint-slice.ts'
import type { SpeakerCachedService } from '../model/service/service.ts'
import { resolveAssignedAddresses } from '../plan/eligibility.ts'
import { mayBeBalanced } from '../plan/last-resort.ts'
import { DEFAULT_ELECTION_RULES } from '../plan/members/known-metadata.ts'
import type { ClusterState } from '../plan/planner-input.ts'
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

/** The election version from which the speakers delay a node's first Pod. With an older one, they would disagree. */
const FIRST_POD_DELAY_SINCE = 2

/**
 * Reports whether a node's first Pod of a Service is delayed. `cluster` is null before the first plan, when every Pod
 * would look new. A balanced address has a delay of its own.
 */
export function isFirstPodDelayed(service: SpeakerCachedService | undefined, cluster: ClusterState | null): boolean {
  if (!service || !cluster || cluster.rules.version < FIRST_POD_DELAY_SINCE) return false

  const assigned = resolveAssignedAddresses(service, cluster.model)
  return assigned.ok && !mayBeBalanced(service, assigned.pool)
}

type Delay = Readonly<{ timer: Timer; isFirstPod: boolean }>

function isReady({ canServe, isTerminating }: Endpoint): boolean {
  return canServe && !isTerminating
}

/** Reports whether a node without a delay has a ready Pod. */
function hasSettledPod(endpoints: readonly Endpoint[], delays: ReadonlyMap<string, Delay>): boolean {
  return endpoints.some((endpoint) => isReady(endpoint) && !delays.has(endpoint.nodeName ?? ''))
}

function findServingNodes(endpoints: readonly Endpoint[]): ReadonlySet<string> {
  return new Set(endpoints.flatMap(({ canServe, nodeName }) => (canServe && nodeName ? nodeName : [])))
}

/**
 * Keeps a node's endpoints marked as terminating for a short time after a new Pod becomes ready there, so that
 * kube-proxy can catch up.
 */
export class EndpointReadinessDelay {
  readonly #clock: Clock
  readonly #onExpired: (key: string) => void
  readonly #delaysFirstPod: (key: string) => boolean
  /** The delays by Service key and then by node name. */
  readonly #delays = new Map<string, Map<string, Delay>>()

  /**
   * Creates the delay tracker. `onExpired` is called with the key (`namespace/name`) of a Service that must be
   * replanned. `delaysFirstPod` applies `isFirstPodDelayed` to a Service.
   */
  constructor(clock: Clock, onExpired: (key: string) => void, delaysFirstPod: (key: string) => boolean) {
    this.#clock = clock
    this.#onExpired = onExpired
    this.#delaysFirstPod = delaysFirstPod
  }

  /**
   * Compares a Service's endpoints before and after a change, and starts the delay for each node that has got its first
   * endpoint, or no longer has only terminating ones.
   */
  update(key: string, before: readonly Endpoint[], now: readonly Endpoint[]): void {
    const delaysFirstPod = before.some(isReady) && this.#delaysFirstPod(key)
    const newNodes = delaysFirstPod ? findServingNodes(now).difference(findServingNodes(before)) : []
    for (const node of newNodes) this.#start(key, node, { isFirstPod: true })

    // The delay also starts when the old Pod is deleted, because kube-proxy may see the deletion as late as it sees the
    // new Pod.
    const noLongerTerminating = findTerminatingNodes(before).difference(findTerminatingNodes(now))
    for (const node of noLongerTerminating) this.#start(key, node, { isFirstPod: false })

    const delays = this.#delays.get(key)
    if (!delays || hasSettledPod(now, delays)) return

    // The first Pods now get traffic. If their delays went on, the first one to end would take it from the others again.
    for (const [node, { isFirstPod }] of delays) {
      if (isFirstPod) this.#end(key, node)
    }
  }

  /** Returns the endpoints, with those on the delayed nodes marked as terminating. */
  apply(key: string, endpoints: readonly Endpoint[]): readonly Endpoint[] {
    const delays = this.#delays.get(key)
    if (!delays) return endpoints

    const delaysFirstPods = hasSettledPod(endpoints, delays)
    return endpoints.map((endpoint) => {
      const delay = delays.get(endpoint.nodeName ?? '')
      const isDelayed = delay !== undefined && (delaysFirstPods || !delay.isFirstPod)
      return endpoint.canServe && isDelayed ? { ...endpoint, isTerminating: true } : endpoint
    })
  }

  close(): void {
    for (const delays of this.#delays.values()) {
      for (const { timer } of delays.values()) timer.cancel()
    }
    this.#delays.clear()
  }

  /** Starts or restarts the delay for the endpoints that the Service with this key has on one node. */
  #start(key: string, node: string, { isFirstPod }: Pick<Delay, 'isFirstPod'>): void {
    const delays = this.#delays.getOrInsertComputed(key, () => new Map<string, Delay>())
    delays.get(node)?.timer.cancel()

    const expire = () => {
      this.#end(key, node)
      this.#onExpired(key)
    }

    delays.set(node, { timer: this.#clock.after(ENDPOINT_READINESS_DELAY_MS, expire), isFirstPod })
  }

  #end(key: string, node: string): void {
    const delays = this.#delays.get(key)
    delays?.get(node)?.timer.cancel()
    delays?.delete(node)
    if (delays?.size === 0) this.#delays.delete(key)
  }
}
