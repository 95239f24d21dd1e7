// SPDX-License-Identifier: Apache-2.0
/**
 * Records this node's latest announcement decision for each Service. Only changes are logged; the admin API and the
 * metrics read all decisions.
 */
import type { Log } from '../lib/log.ts'
import type { SpeakerCachedService } from '../model/service/service.ts'
import { getNeighborProtocol } from '../net/neighbor-fast-path.ts'
import type { RankReason } from '../plan/l2.ts'
import { findWithdrawalCause, type MoveCause } from '../plan/move-cause.ts'
import type { SkipReason } from '../plan/skip-reason.ts'
import type { ServicePlans } from './planner.ts'

/** The planner's result for one Service and one protocol. */
type DecisionInput = Readonly<{ rankReason?: RankReason }> &
  (
    | Readonly<{ announce: true; ips: readonly string[]; peers?: readonly string[] }>
    | Readonly<{ announce: false; reason: SkipReason; message: string; outrankedBy?: string | null | undefined }>
  )

export const ANNOUNCE_PROTOCOLS = ['layer2', 'bgp'] as const
export type AnnounceProtocol = (typeof ANNOUNCE_PROTOCOLS)[number]

/**
 * Whether this node announces a Service over one protocol. If it does not, `ips` is empty, `skipReason` holds the
 * reason, and `higherRanked` names a node that outranks this one in the election.
 */
export type AnnounceDecision = Readonly<{
  /** Identifies the decision when looking for changes: the announced addresses, or else the reason's code. */
  fingerprint: string
  ips: readonly string[]
  /** The BGPPeers that get the routes. */
  peers?: readonly string[] | undefined
  skipReason: Readonly<Record<string, string>>
  higherRanked?: string | undefined
}>

/** `before` is undefined for a first decision, and `now` is built from `input`. */
type DecisionChange = Readonly<{ before: AnnounceDecision | undefined; now: AnnounceDecision; input: DecisionInput }>

/** Stores the latest announcement decision per Service for one protocol, and logs each change. */
export class AnnounceDecisionLog {
  readonly #node: string
  readonly #protocol: AnnounceProtocol
  readonly #log: Log
  readonly #decisions = new Map<string, AnnounceDecision>()
  readonly #onRoutesWithdrawn: ((cause: MoveCause) => void) | undefined
  #changeCount = 0

  constructor(
    { node, log }: Readonly<{ node: string; log: Log }>,
    protocol: AnnounceProtocol,
    onRoutesWithdrawn?: (cause: MoveCause) => void,
  ) {
    this.#onRoutesWithdrawn = onRoutesWithdrawn
    this.#node = node
    this.#protocol = protocol
    this.#log = log
  }

  all(): Iterable<readonly [string, AnnounceDecision]> {
    return this.#decisions
  }

  /**
   * Yields the Services for which one of `nodes` outranks this node. The result includes every Service that this node
   * takes over if one of `nodes` fails. `candidates` restricts the Services to check; null checks all Services.
   */
  *listDeferredTo(nodes: ReadonlySet<string>, candidates: readonly string[] | null): Generator<string> {
    for (const key of candidates ?? this.#decisions.keys()) {
      const higherRanked = this.#decisions.get(key)?.higherRanked ?? ''
      if (nodes.has(higherRanked)) yield key
    }
  }

  /** Returns the keys of the Services that this node announces. */
  listAnnounced(): readonly string[] {
    return [...this.#decisions].flatMap(([key, { ips }]) => (ips.length > 0 ? [key] : []))
  }

  /** Number of decisions so far that differed from the previous decision for the same Service. */
  get changeCount(): number {
    return this.#changeCount
  }

  /**
   * Records a decision for a Service. A null input means that no advertisement of this protocol selects the Service.
   */
  record(key: string, input: DecisionInput | null): void {
    const before = this.#decisions.get(key)
    if (!before && input === null) return

    const now = buildDecision(input ?? NOT_ADVERTISED)
    if (input === null) this.#decisions.delete(key)
    else this.#decisions.set(key, now)

    this.#logChange(key, { before, now, input: input ?? NOT_ADVERTISED })
  }

  /** Records that the Service was deleted. */
  recordDeletion(key: string): void {
    const before = this.#decisions.get(key)
    this.#decisions.delete(key)
    if (before) this.#logChange(key, { before, now: buildDecision(DELETED), input: DELETED })
  }

  /** Counts and logs a decision that differs from the previous one. */
  #logChange(service: string, { before, now, input }: DecisionChange): void {
    const isSameOutcome = before?.fingerprint === now.fingerprint
    if (isSameOutcome && before.peers?.join() === now.peers?.join()) return
    this.#changeCount++

    const cause = before && hasLostRoutes(before, now) ? findWithdrawalCause(input) : undefined
    if (cause) this.#onRoutesWithdrawn?.(cause)

    const protocol = this.#protocol
    const origin = `from node "${this.#node}" with protocol "${protocol}"`
    const isAnnounced = now.ips.length > 0
    if (isAnnounced && before && cause) {
      const fields = { event: 'routesWithdrawn', service, ips: before.ips, node: this.#node, cause }
      this.#log.info(`some routes are withdrawn ${origin} (${cause})`, fields)
    }
    if (isSameOutcome) return

    if (isAnnounced) {
      const details = protocol === 'layer2' ? formatLeaderMessage(now.ips) : now.ips.join(', ')
      const fields = { event: 'serviceAnnounced', service, ips: now.ips, protocol }
      this.#log.info(`announcing ${origin}: ${details}`, fields)
      return
    }

    const { reason: code = '', message = '' } = now.skipReason
    const wasAnnounced = before !== undefined && before.ips.length > 0
    if (wasAnnounced) {
      const fields = { event: 'serviceWithdrawn', service, ips: before.ips, protocol, code, ...(cause && { cause }) }
      this.#log.info(`withdrawn ${origin}: ${message}`, fields)
    } else {
      this.#log.debug?.(`not announcing ${origin}: ${message}`, { service, protocol, code })
    }
  }
}

const DELETED = { announce: false, reason: 'serviceDeleted', message: 'the Service was deleted' } as const
const NOT_ADVERTISED = {
  announce: false,
  reason: 'noMatchingAdvertisement',
  message: 'no advertisement of this protocol selects the Service any more',
} as const

/** Reports whether a BGP decision drops an address or a peer of the previous one. */
function hasLostRoutes({ ips, peers }: AnnounceDecision, now: AnnounceDecision): boolean {
  if (!peers) return false
  return ips.some((ip) => !now.ips.includes(ip)) || peers.some((peer) => !now.peers?.includes(peer))
}

/** Formats the log message for winning the Layer 2 election. */
function formatLeaderMessage(ips: readonly string[]): string {
  const protocols = [...new Set(ips.map(getNeighborProtocol))].join(' and ')
  return `leader for ${ips.join(', ')}; gratuitous ${protocols} packets announce it`
}

function buildDecision(input: DecisionInput): AnnounceDecision {
  if (!input.announce) {
    const { reason, message, outrankedBy } = input
    return { fingerprint: reason, ips: [], skipReason: { reason, message }, higherRanked: outrankedBy ?? undefined }
  }
  return { fingerprint: input.ips.join(), ips: input.ips, peers: input.peers, skipReason: {} }
}

/** Records the plans of a Service in the log of each protocol. */
export function recordDecisions(
  logs: Readonly<Record<AnnounceProtocol, AnnounceDecisionLog>>,
  { key, ingress }: SpeakerCachedService,
  { l2, bgp }: ServicePlans,
): void {
  const l2Decision = l2.announce ? { announce: l2.announce, ips: l2.claims.map(({ ip }) => ip) } : l2
  logs.layer2.record(key, l2Decision)

  const ips = ingress.map(({ ip }) => ip)
  const bgpDecision = bgp?.announce ? { ...bgp, ips, peers: bgp.routes.map(({ peer }) => peer) } : bgp
  logs.bgp.record(key, bgpDecision)
}
