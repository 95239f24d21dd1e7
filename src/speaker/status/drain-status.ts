// SPDX-License-Identifier: Apache-2.0
/**
 * Reports when a drained node has given its addresses away, and which Services it keeps announcing because no other node
 * can. `kubectl metallb drain` waits for this status, and matches it to its request by the value of the drain
 * annotation.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Log } from '../../lib/log.ts'
import { formatList } from '../../model/message-format.ts'
import { computeSessionId } from '../../plan/last-routes.ts'
import type { ClusterState } from '../../plan/planner-input.ts'
import { ANNOUNCE_PROTOCOLS, type AnnounceDecisionLog, type AnnounceProtocol } from '../announce-decision-log.ts'

/** Options for tracking the drain status. `membership` is null or unset if the memberlist is disabled. */
export type DrainStatusTrackerOptions = Readonly<{ node: string; log: Log; membership?: object | null }>

/** Size limits of `status.drain` in the ConfigurationState CRD. */
const MAX_LISTED_SERVICES = 100
const MAX_LISTED_PEERS = 100
const MAX_ID_LENGTH = 1024

/** The `status.drain` field of a ConfigurationState. The CRD documents the individual fields. */
export type DrainStatus = Readonly<{
  id: string
  remaining: number
  layer2Services: readonly string[]
  bgpServices: readonly string[]
  bgpPeers?: readonly string[]
  memberlistDisabled: boolean
}>

/** A completed node drain. `status` is machine-readable, and `message` is used in logs, Events and the condition. */
export type DrainResult = Readonly<{ status: DrainStatus; message: string }>

/** Derives the drain status of this node from its announcement decisions. */
export class DrainStatusTracker {
  readonly #node: string
  readonly #log: Log
  readonly #hasMemberlist: boolean
  readonly #decisions: Readonly<Record<AnnounceProtocol, AnnounceDecisionLog>>
  #result: DrainResult | null = null
  #fingerprint = ''
  /** The node's BGP sessions that work. It is undefined if they are unknown, or if none works. */
  #liveSessions: ReadonlySet<number> | undefined

  constructor(
    { node, log, membership }: DrainStatusTrackerOptions,
    decisions: Readonly<Record<AnnounceProtocol, AnnounceDecisionLog>>,
  ) {
    this.#node = node
    this.#log = log
    this.#hasMemberlist = Boolean(membership)
    this.#decisions = decisions
  }

  /**
   * Recomputes the drain status; call it after all Services are planned. Returns null if nothing changed, and a null
   * `result` when the drain has ended.
   */
  update(cluster: ClusterState): Readonly<{ result: DrainResult | null }> | null {
    // `draining` means that a graceful shutdown still keeps this node's BGP routes announced.
    const local = cluster.metadata.get(this.#node)
    if (cluster.draining || !local?.drained) {
      const wasReported = this.#result !== null
      this.#result = null
      this.#fingerprint = ''
      return wasReported ? { result: null } : null
    }

    // Listing the Services is expensive, so it is skipped while the annotation, the sessions and all decisions are
    // unchanged.
    this.#liveSessions = local.liveBgpSessions
    const annotation = cluster.model.nodes.get(this.#node)?.drain ?? ''
    const changeCounts = ANNOUNCE_PROTOCOLS.map((protocol) => this.#decisions[protocol].changeCount)
    const fingerprint = [annotation, ...changeCounts, ...(this.#liveSessions ?? [])].join()
    if (fingerprint === this.#fingerprint) return null
    this.#fingerprint = fingerprint

    const message = this.#formatMessage(annotation)
    const result = { status: this.#buildStatus(annotation), message }
    const previous = this.#result
    if (isDeepStrictEqual(result, previous)) return null

    this.#result = result
    if (message !== previous?.message) this.#log.info(message, { event: 'nodeDrained', code: 'nodeLeaving' })
    return { result }
  }

  #buildStatus(annotation: string): DrainStatus {
    const layer2 = this.#listAnnounced(['layer2'])
    const bgp = this.#listAnnounced(['bgp'])
    const peers = new Set([...this.#listLivePeersByService().values()].flat())

    return {
      id: annotation.slice(0, MAX_ID_LENGTH),
      remaining: layer2.length + bgp.length,
      layer2Services: layer2.slice(0, MAX_LISTED_SERVICES),
      bgpServices: bgp.slice(0, MAX_LISTED_SERVICES),
      ...(peers.size > 0 && { bgpPeers: [...peers].toSorted().slice(0, MAX_LISTED_PEERS) }),
      memberlistDisabled: !this.#hasMemberlist,
    }
  }

  #formatMessage(annotation: string): string {
    const annotationNote = annotation === '' ? '' : ` (${annotation})`
    const drained = `node ${this.#node} is drained${annotationNote}`

    const remaining = this.#formatRemaining()
    return remaining === '' ? `${drained} and announces nothing` : `${drained}, but still announces ${remaining}`
  }

  /** Describes the Services that the node still announces and why. Returns '' if there are none. */
  #formatRemaining(): string {
    const parts: string[] = []

    const undrained = this.#hasMemberlist ? [] : this.#listAnnounced(['layer2'])
    if (undrained.length > 0) {
      parts.push(`${formatList(undrained)}, because Layer 2 cannot be drained without a memberlist`)
    }

    const withoutSuccessor = this.#listAnnounced(this.#hasMemberlist ? ANNOUNCE_PROTOCOLS : ['bgp'])
    if (withoutSuccessor.length > 0) {
      parts.push(`Services that no other node can take over: ${formatList(withoutSuccessor)}`)
    }

    return parts.join(', and ')
  }

  #listAnnounced(protocols: readonly AnnounceProtocol[]): readonly string[] {
    const services = protocols.flatMap((protocol) =>
      protocol === 'bgp' ? [...this.#listLivePeersByService().keys()] : this.#decisions.layer2.listAnnounced(),
    )
    return [...new Set(services)].toSorted()
  }

  /** Omits the Services whose routers are all down, because nothing is lost when this node stops announcing them. */
  #listLivePeersByService(): ReadonlyMap<string, readonly string[]> {
    const isLive = (peer: string) =>
      (['ipv4', 'ipv6'] as const).some((family) => this.#liveSessions?.has(computeSessionId(peer, family)) ?? true)

    const peersByService = new Map<string, readonly string[]>()
    for (const [key, { peers = [] }] of this.#decisions.bgp.all()) {
      const livePeers = peers.filter(isLive)
      if (livePeers.length > 0) peersByService.set(key, livePeers)
    }
    return peersByService
  }
}
