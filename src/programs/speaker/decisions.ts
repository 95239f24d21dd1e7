// SPDX-License-Identifier: Apache-2.0
/**
 * Records this node's latest announcement decision for each Service. Only changes are logged; the admin API and the
 * metrics read all decisions.
 */
import type { Log } from '../../lib/log.ts'
import { protocolOf } from '../../lib/neighbors.ts'
import type { SilenceReason } from '../../plan/silence.ts'

/** The planner's result for one Service and one protocol. */
type Outcome =
  | Readonly<{ announce: true; ips: readonly string[] }>
  | Readonly<{ announce: false; reason: SilenceReason; message: string; ahead?: string | null | undefined }>

export const PROTOCOLS = ['layer2', 'bgp'] as const
export type Protocol = (typeof PROTOCOLS)[number]

/**
 * Whether this node announces a Service over one protocol. If it does not, `ips` is empty, `skipReason` holds the
 * reason, and `higherRanked` names a node that outranks this one in the election.
 */
export type Words = Readonly<{
  text: string
  ips: readonly string[]
  why: Readonly<Record<string, string>>
  ahead?: string | undefined
}>

/** Stores the latest announcement decision per Service for one protocol, and logs each change. */
export class Decisions {
  readonly #node: string
  readonly #protocol: Protocol
  readonly #log: Log
  readonly #said = new Map<string, Words>()
  #changes = 0

  constructor({ node, log }: Readonly<{ node: string; log: Log }>, protocol: Protocol) {
    this.#node = node
    this.#protocol = protocol
    this.#log = log
  }

  all(): Iterable<readonly [string, Words]> {
    return this.#said
  }

  /**
   * Yields the Services for which one of `nodes` outranks this node. They include every Service that this node takes
   * over if one of those nodes fails. `candidates` restricts the Services to check; null checks all.
   */
  *leftTo(nodes: ReadonlySet<string>, among: readonly string[] | null): Generator<string> {
    for (const key of among ?? this.#said.keys()) if (nodes.has(this.#said.get(key)?.ahead ?? '')) yield key
  }

  /** Returns the keys of the Services that this node announces. */
  announced(): readonly string[] {
    return [...this.#said].flatMap(([key, { ips }]) => (ips.length > 0 ? [key] : []))
  }

  /** Number of decisions so far that differed from the previous decision for the same Service. */
  get changes(): number {
    return this.#changes
  }

  /**
   * Records a decision for a Service. A null input means that no advertisement of this protocol selects the Service.
   */
  decided(key: string, outcome: Outcome | null): void {
    const before = this.#said.get(key)
    if (!before && outcome === null) return
    const now = wordsFor(outcome ?? UNASKED)
    if (outcome === null) this.#said.delete(key)
    else this.#said.set(key, now)
    this.#changed(key, before, now)
  }

  /** Records that the Service was deleted. */
  gone(key: string): void {
    const before = this.#said.get(key)
    this.#said.delete(key)
    if (before) this.#changed(key, before, wordsFor(DELETED))
  }

  #changed(service: string, before: Words | undefined, now: Words): void {
    if (before?.text === now.text) return
    this.#changes++
    const protocol = this.#protocol
    const place = `from node "${this.#node}" with protocol "${protocol}"`
    if (now.ips.length > 0) {
      const msg = `announcing ${place}: ${protocol === 'layer2' ? leading(now.ips, before?.ahead) : now.ips.join(', ')}`
      this.#log.info(msg, { event: 'serviceAnnounced', service, ips: now.ips, protocol })
      return
    }
    const { reason: code = '', message = '' } = now.why
    if (before && before.ips.length > 0) {
      const about = { event: 'serviceWithdrawn', service, ips: before.ips, protocol, code }
      this.#log.info(`withdrawn ${place}: ${message}`, about)
    } else this.#log.debug?.(`not announcing ${place}: ${message}`, { service, protocol, code })
  }
}

const DELETED = { announce: false, reason: 'serviceDeleted', message: 'the Service was deleted' } as const
const UNASKED = {
  announce: false,
  reason: 'noMatchingAdvertisement',
  message: 'no advertisement of this protocol selects the Service any more',
} as const

/**
 * Formats the log message for winning the Layer 2 election. `previousLeader` is the node that announced the addresses
 * before, if that was another node.
 */
function leading(ips: readonly string[], former: string | undefined): string {
  const instead = former === undefined ? '' : ` in place of ${former}`
  const protocols = [...new Set(ips.map(protocolOf))].join(' and ')
  return `leader for ${ips.join(', ')}${instead}; gratuitous ${protocols} packets announce it`
}

function wordsFor(outcome: Outcome): Words {
  if (!outcome.announce) {
    const { reason, message, ahead } = outcome
    return { text: reason, ips: [], why: { reason, message }, ahead: ahead ?? undefined }
  }
  return { text: outcome.ips.join(), ips: outcome.ips, why: {} }
}
