// SPDX-License-Identifier: Apache-2.0
/**
 * Tells whether a node whose speaker is gone has lost its Pods too, although its kernel answers. That happens when all
 * containers are killed, as by k3s-killall.sh.
 *
 * One Pod of each other node is that node's witness. It is probed on a closed port, so that only its kernel answers. A
 * NetworkPolicy may drop these probes, so a witness counts only if it has answered while its node was healthy.
 */

import type { Clock, Timer } from '../../../lib/clock.ts'
import type { ConfigModel } from '../../../model/config/config-model.ts'
import { formatIp, isSameIp, parseIp } from '../../../net/ip.ts'
import type { NodeProber } from '../../../speaker/membership/node-prober.ts'
import type { CachedService } from '../../../speaker/service-cache.ts'

export type PodWitnessesOptions = Readonly<{
  node: string
  nodeProber: Pick<NodeProber, 'watch'>
  clock: Clock
  /** Asks for a call of `update` for every Service, because a node has lost its witness. */
  onWitnessNeeded(): void
}>

type Witness = {
  readonly address: string
  /** Whether the Pod has answered its latest check. */
  isTrusted: boolean
  /** Ends the running check, or the wait for the next one. */
  stop(): void
}

/** The port of the discard service (RFC 863), on which practically no Pod listens. */
const PROBE_PORT = 9
/** The pause between the checks of a witness doubles within these limits. The first checks may precede the Pod network. */
const MIN_CHECK_INTERVAL_MS = 10_000
const MAX_CHECK_INTERVAL_MS = 300_000
/** Limits the rate of all checks together, whatever the number of nodes. */
const MIN_CHECK_GAP_MS = 1000
/** A search replans all Services, so the losses of witnesses during this time share one. */
const SEARCH_DELAY_MS = 30_000

export class PodWitnesses {
  readonly #options: PodWitnessesOptions
  readonly #byNode = new Map<string, Witness>()
  /** The nodes whose witness belongs to each Service. */
  readonly #nodesByService = new Map<string, Set<string>>()
  #nextCheckMs = 0
  #searchTimer: Timer | null = null
  #isClosed = false

  constructor(options: PodWitnessesOptions) {
    this.#options = options
  }

  /** Replaces the witnesses that have left a Service, and takes those that are missing from its ready Pods. */
  update(cached: CachedService, nodes: ConfigModel['nodes']): void {
    const { service, endpoints } = cached
    const lacksWitness = (name: string) => name !== this.#options.node && !this.#byNode.has(name) && nodes.has(name)

    // Listing the addresses takes time, and most Services neither have a witness nor are needed for one.
    const isNeeded = mayRedispatch(cached) && endpoints.some(({ nodeName }) => lacksWitness(nodeName ?? ''))
    if (this.#isClosed || !(isNeeded || this.#nodesByService.has(service.key))) return

    const pods = mayRedispatch(cached) ? listReadyPods(cached, nodes) : []
    this.#keepOnly(service.key, pods)
    for (const pod of pods) {
      if (lacksWitness(pod.node)) this.#add(service.key, pod)
    }
  }

  forgetService(key: string): void {
    this.#keepOnly(key, [])
  }

  /**
   * Probes the witness of a node until the returned function is called, and tells `listener` whether it is gone. A node
   * without a trusted witness is not probed.
   */
  watch(node: string, listener: (isGone: boolean) => void): () => void {
    const witness = this.#byNode.get(node)
    if (!witness?.isTrusted) return () => {}

    let isGone = false
    return this.#probe(witness, (state) => {
      // A Pod that has left its Service first was merely deleted. One that fell silent first still speaks for the others.
      isGone = state !== 'running' && (isGone || this.#byNode.get(node) === witness)
      listener(isGone)
    })
  }

  close(): void {
    this.#isClosed = true
    this.#searchTimer?.cancel()
    for (const witness of this.#byNode.values()) witness.stop()
  }

  #add(service: string, { node, address }: ReadyPod): void {
    const witness = { address, isTrusted: false, stop: () => {} }
    this.#byNode.set(node, witness)
    this.#nodesByService.getOrInsert(service, new Set()).add(node)
    this.#queueCheck(witness, MIN_CHECK_INTERVAL_MS)
  }

  /** Drops the witnesses of a Service that are not among `pods`. */
  #keepOnly(service: string, pods: readonly ReadyPod[]): void {
    const nodes = this.#nodesByService.get(service) ?? new Set()
    const podsByNode = Map.groupBy(pods, ({ node }) => node)

    for (const node of nodes) {
      const witness = this.#byNode.get(node)
      if (podsByNode.get(node)?.some(({ address }) => address === witness?.address)) continue

      witness?.stop()
      this.#byNode.delete(node)
      nodes.delete(node)
      if (!podsByNode.has(node)) this.#scheduleSearch()
    }

    if (nodes.size === 0) this.#nodesByService.delete(service)
  }

  #scheduleSearch(): void {
    if (this.#isClosed) return

    this.#searchTimer ??= this.#options.clock.after(SEARCH_DELAY_MS, () => {
      this.#searchTimer = null
      this.#options.onWitnessNeeded()
    })
  }

  /** Checks a witness as soon as the rate limit allows, and again `intervalMs` later. */
  #queueCheck(witness: Witness, intervalMs: number): void {
    const nowMs = this.#options.clock.monotonicMs()
    const startMs = Math.max(nowMs, this.#nextCheckMs)
    this.#nextCheckMs = startMs + MIN_CHECK_GAP_MS
    this.#after(witness, Math.ceil(startMs - nowMs), () => this.#check(witness, intervalMs))
  }

  #check(witness: Witness, intervalMs: number): void {
    witness.stop = this.#probe(witness, (state, isAnswered) => {
      // The trust outlasts a lost packet, and the moment until the memberlist notices that the speaker is gone.
      if (witness.isTrusted && !isAnswered && state !== 'down') return

      witness.stop()
      witness.isTrusted = isAnswered
      this.#after(witness, intervalMs, () => this.#queueCheck(witness, Math.min(2 * intervalMs, MAX_CHECK_INTERVAL_MS)))
    })
  }

  #after(witness: Witness, delayMs: number, run: () => void): void {
    const timer = this.#options.clock.after(delayMs, run)
    witness.stop = () => timer.cancel()
  }

  #probe({ address }: Witness, listener: Parameters<NodeProber['watch']>[1]): () => void {
    // The space keeps the name apart from those of nodes.
    return this.#options.nodeProber.watch({ name: `Pod ${address}`, address, port: PROBE_PORT }, listener)
  }
}

type ReadyPod = Readonly<{ node: string; address: string }>

/** Reports whether the flows of a Service can go to another node's Pod, and then be sent to a different one. */
function mayRedispatch({ service, endpoints }: CachedService): boolean {
  if (service.externalTrafficPolicy !== 'Cluster' || service.hasAffinity) return false
  return endpoints.some(({ nodeName }) => nodeName !== endpoints[0]?.nodeName)
}

/** Returns the ready Pods of a Service. Those in the host's network are left out, because the node answers for them. */
function listReadyPods(
  { endpoints, listPodAddresses }: CachedService,
  nodes: ConfigModel['nodes'],
): readonly ReadyPod[] {
  const addresses = listPodAddresses?.() ?? []

  return endpoints.flatMap(({ nodeName, canServe, isTerminating }, index) => {
    const node = nodes.get(nodeName ?? '')
    const ip = parseIp(addresses[index] ?? '')
    if (!node || !ip || !canServe || isTerminating) return []

    return node.addresses.some((own) => isSameIp(own, ip)) ? [] : { node: node.name, address: formatIp(ip) }
  })
}
