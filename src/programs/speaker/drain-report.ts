// SPDX-License-Identifier: Apache-2.0
/**
 * Reports when a drained node has completed its handover, and which Services it keeps announcing because no other node
 * can. `kubectl metallb drain` waits for this status, and matches it to its request by the value of the drain
 * annotation.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Log } from '../../lib/log.ts'
import { list } from '../../model/wording.ts'
import type { World } from '../../plan/world.ts'
import { type Decisions, PROTOCOLS, type Protocol } from './decisions.ts'

/** Options for tracking the drain status. `membership` is null or unset if the memberlist is disabled. */
export type DrainReportOptions = Readonly<{ node: string; log: Log; membership?: object | null }>

/** Size limits of `status.drain` in the ConfigurationState CRD. */
const MAX_LISTED_SERVICES = 100
const MAX_ID_LENGTH = 1024

/** The `status.drain` field of a ConfigurationState. The CRD documents the individual fields. */
export type DrainStatus = Readonly<{
  id: string
  remaining: number
  layer2Services: readonly string[]
  bgpServices: readonly string[]
  memberlistDisabled: boolean
}>

/** A completed node drain. `status` is machine-readable, and `message` is used in logs, Events and the condition. */
export type DrainResult = Readonly<{ status: DrainStatus; message: string }>

/** Derives the drain status of this node from its announcement decisions. */
export class DrainReport {
  readonly #node: string
  readonly #log: Log
  readonly #hasRing: boolean
  readonly #decisions: Readonly<Record<Protocol, Decisions>>
  #result: DrainResult | null = null
  #seen = ''

  constructor({ node, log, membership }: DrainReportOptions, decisions: Readonly<Record<Protocol, Decisions>>) {
    this.#node = node
    this.#log = log
    this.#hasRing = Boolean(membership)
    this.#decisions = decisions
  }

  /**
   * Recomputes the drain status; call it after all Services are planned. Returns null if nothing changed, and a null
   * `result` when the drain has ended.
   */
  news(world: World): Readonly<{ result: DrainResult | null }> | null {
    if (world.draining || !world.drained?.has(this.#node)) {
      const hasSaid = this.#result !== null
      this.#result = null
      this.#seen = ''
      return hasSaid ? { result: null } : null
    }
    const why = world.model.nodes.get(this.#node)?.drain ?? ''
    const seen = [why, ...PROTOCOLS.map((protocol) => this.#decisions[protocol].changes)].join()
    if (seen === this.#seen) return null // Skip listing the Services unless a decision has changed.
    this.#seen = seen
    const kept = this.#kept()
    const drained = `node ${this.#node} is drained${why === '' ? '' : ` (${why})`}`
    const message = `${drained}${kept === '' ? ' and announces nothing' : `, but goes on announcing ${kept}`}`
    const [previous, result] = [this.#result, { status: this.#buildStatus(why), message }]
    if (isDeepStrictEqual(result, previous)) return null
    this.#result = result
    if (message !== previous?.message) this.#log.info(message, { event: 'nodeDrained', code: 'nodeLeaving' })
    return { result }
  }

  #buildStatus(annotation: string): DrainStatus {
    const [layer2, bgp] = [this.#announcedBy(['layer2']), this.#announcedBy(['bgp'])]
    return {
      id: annotation.slice(0, MAX_ID_LENGTH),
      remaining: layer2.length + bgp.length,
      layer2Services: layer2.slice(0, MAX_LISTED_SERVICES),
      bgpServices: bgp.slice(0, MAX_LISTED_SERVICES),
      memberlistDisabled: !this.#hasRing,
    }
  }

  /** Describes the Services that the node still announces and why. Returns '' if there are none. */
  #kept(): string {
    const [layer2, last] = this.#hasRing ? [[], PROTOCOLS] : [this.#announcedBy(['layer2']), ['bgp'] as const]
    const undrained = layer2.length > 0 ? [`${list(layer2)}, as Layer 2 is not drained without a member list`] : []
    const lasting = this.#announcedBy(last)
    return [...undrained, ...(lasting.length > 0 ? [`what no other node can: ${list(lasting)}`] : [])].join(', and ')
  }

  #announcedBy(protocols: readonly Protocol[]): readonly string[] {
    return [...new Set(protocols.flatMap((protocol) => this.#decisions[protocol].announced()))].toSorted()
  }
}
