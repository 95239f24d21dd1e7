// SPDX-License-Identifier: Apache-2.0
/**
 * Says when a drained node has handed everything over, and what it goes on announcing because no other node can.
 * `kubectl metallb drain` waits for this, and knows by the value of the annotation that it is about its own drain.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Log } from '../../lib/log.ts'
import { list } from '../../model/wording.ts'
import type { World } from '../../plan/world.ts'
import { type Decisions, PROTOCOLS, type Protocol } from './decisions.ts'

/** `membership`: null or unset if there is no member list. */
export type DrainReportOptions = Readonly<{ node: string; log: Log; membership?: object | null }>

/** The limits of `status.drain` in the ConfigurationState CRD. */
const MAX_LISTED_SERVICES = 100
const MAX_ID_LENGTH = 1024

/** `ConfigurationState.status.drain`. The CRD describes the fields. */
export type DrainStatus = Readonly<{
  id: string
  remaining: number
  layer2Services: readonly string[]
  bgpServices: readonly string[]
  memberlistDisabled: boolean
}>

/** A completed drain: `status` is for programs, and `message` is for logs, Events and the condition. */
export type DrainResult = Readonly<{ status: DrainStatus; message: string }>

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

  /** Call this when all Services are planned. Returns null if nothing has changed, and a null `result` once the drain has ended. */
  news(world: World): Readonly<{ result: DrainResult | null }> | null {
    if (world.draining || !world.drained?.has(this.#node)) {
      const hasSaid = this.#result !== null
      this.#result = null
      this.#seen = ''
      return hasSaid ? { result: null } : null
    }
    const why = world.model.nodes.get(this.#node)?.drain ?? ''
    const seen = [why, ...PROTOCOLS.map((protocol) => this.#decisions[protocol].changes)].join()
    if (seen === this.#seen) return null // the Services are only looked at if one of them has changed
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

  /** What is left, and why; '' if nothing is. */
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
