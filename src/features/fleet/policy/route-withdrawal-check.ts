// SPDX-License-Identifier: Apache-2.0
/**
 * Checks the precondition of `strict`: routers must drop the routes of a speaker that has frozen or lost power before
 * another cluster can acquire the Leases. That speaker sends no withdrawal, so only BFD or the BGP hold timer removes
 * its routes.
 */

import * as v from 'valibot'
import type { KubeObject } from '../../../lib/kube-object.ts'
import { parseDuration } from '../../../model/config/duration.ts'
import { parseLabelSelectors } from '../../../model/config/parse-selector.ts'
import { ProblemCollector } from '../../../model/config/problem-collector.ts'
import { LEASE_RENEW_DEADLINE_MS } from '../../../model/fleet/announce-permit-codec.ts'
import { type Labels, matchesAnySelector, type Selector } from '../../../model/label-selector.ts'
import { truncateName } from '../../../model/message-format.ts'
import type { BGPAdvertisementSpec } from '../../../model/resources.generated.ts'
import { lenientObject, RawText } from '../../../model/schema.ts'
import { ALLOCATED_FROM_POOL_ANNOTATION_NAME, ANNOTATION_PREFIX } from '../../../model/service/service-annotations.ts'
import type { MemberProblem } from './member-problems.ts'
import { LEASE_DURATION_MS } from './single-active-lease-election.ts'

/**
 * Interval at which a speaker checks its permits. It may freeze this long after a permit has expired, with its routes
 * still announced.
 */
const PERMIT_CHECK_MS = 1000
/** Maximum time for which a router may retain the routes of an unresponsive speaker of a strict Service, in ms. */
export const MAX_STALE_ROUTE_RETENTION_MS = LEASE_DURATION_MS - LEASE_RENEW_DEADLINE_MS - PERMIT_CHECK_MS
const LIMIT_TEXT = `${MAX_STALE_ROUTE_RETENTION_MS / 1000} s`

/**
 * The result of checking whether the router of one BGP session drops a frozen speaker's routes in time. A session that
 * is down carries no routes, and has no problem.
 */
export type SessionWithdrawalCheck = Readonly<{
  node: string
  bgpPeer: string
  isEstablished: boolean
  problem: MemberProblem | null
}>

const SessionStatus = lenientObject({
  node: RawText,
  bgpPeer: RawText,
  bgpStatus: RawText,
  holdTime: RawText,
  bfdStatus: RawText,
  bfdDetectionTime: RawText,
  gracefulRestartTime: RawText,
})

/**
 * Checks whether the router of a BGP session drops a frozen speaker's routes in time, using the negotiated timers in
 * the `status` of a BGPSessionState.
 */
export function checkSessionWithdrawalTime(value: unknown): SessionWithdrawalCheck {
  const status = v.parse(SessionStatus, value)
  const { node, bgpPeer } = status
  const isEstablished = status.bgpStatus === 'Established'
  const session = `BGPPeer ${truncateName(bgpPeer)} of node ${truncateName(node)}`
  return { node, bgpPeer, isEstablished, problem: isEstablished ? checkTimers(status, session) : null }
}

function checkTimers(status: v.InferOutput<typeof SessionStatus>, session: string): MemberProblem | null {
  const negotiatedHoldMs = parseDuration(status.holdTime)
  if (negotiatedHoldMs === undefined) {
    return describeUnknown(`the BGPSessionState for ${session} has no holdTime; upgrade the speakers and the CRDs`)
  }
  // RFC 4271 §4.2: with a hold time of zero, the session never expires.
  const holdMs = negotiatedHoldMs || Number.POSITIVE_INFINITY
  const { bfdStatus } = status
  const bfdMs = (bfdStatus === 'up' && parseDuration(status.bfdDetectionTime)) || Number.POSITIVE_INFINITY
  // RFC 4724 §4.2: the restart time begins when the router detects that the session has ended.
  const restartMs = parseDuration(status.gracefulRestartTime) ?? 0
  const retentionMs = Math.min(holdMs, bfdMs) + restartMs
  if (retentionMs <= MAX_STALE_ROUTE_RETENTION_MS) return null
  const causes = [
    ...(Math.min(holdMs, bfdMs) > MAX_STALE_ROUTE_RETENTION_MS ? [describeSlowDetection(bfdStatus)] : []),
    ...(restartMs > 0 ? ['graceful restart is on; turn it off in the BGPPeer'] : []),
  ]
  const time = Number.isFinite(retentionMs) ? `for ${retentionMs / 1000} s` : 'without a time limit'
  const message = `two clusters may serve at once if a speaker of this cluster hangs: ${session} keeps its routes ${time}, and strict allows ${LIMIT_TEXT}: ${causes.join('; ')}`
  return { code: 'slowWithdrawal', message }
}

function describeSlowDetection(bfdStatus: string): string {
  if (bfdStatus === 'up')
    return 'BFD is too slow; lower transmitInterval, detectMultiplier or the receive interval of the router'
  if (bfdStatus === 'down') return 'BFD is configured but not up; enable it on the router'
  return `it has no BFD; set its bfdProfile, or a holdTime of at most ${LIMIT_TEXT}`
}

function describeUnknown(reason: string): MemberProblem {
  return {
    code: 'withdrawalUnknown',
    message: `it is not known whether routers drop the routes of this cluster within ${LIMIT_TEXT}, as strict needs: ${reason}`,
  }
}

/** The Services and BGPPeers to which a BGPAdvertisement applies. An empty list means no restriction. */
export type BgpAdvertisementScope = Readonly<{
  pools: readonly string[]
  poolSelectors: readonly Selector[]
  serviceSelectors: readonly Selector[]
  peers: readonly string[]
}>

/**
 * Parses the pools, selectors and peers of a BGPAdvertisement. An invalid selector requirement matches everything here;
 * the controller reports the error.
 */
export function parseBgpAdvertisementScope({ spec: rawSpec, metadata }: KubeObject): BgpAdvertisementScope {
  const spec = (rawSpec ?? {}) as BGPAdvertisementSpec
  const reporter = new ProblemCollector(metadata.namespace).forName('BGPAdvertisement', metadata.name)
  return {
    pools: spec.ipAddressPools ?? [],
    poolSelectors: parseLabelSelectors(spec.ipAddressPoolSelectors, 'spec.ipAddressPoolSelectors', reporter),
    serviceSelectors: parseLabelSelectors(spec.serviceSelectors, 'spec.serviceSelectors', reporter),
    peers: spec.peers ?? [],
  }
}

/**
 * Returns, for each BGPPeer, the session that is worst at dropping a failed speaker's routes in time. A session with
 * slow timers is worse than one with unknown timers, and any established session takes precedence over one that is
 * down.
 */
export function findSlowestWithdrawingSessions(
  sessions: Iterable<SessionWithdrawalCheck>,
): ReadonlyMap<string, SessionWithdrawalCheck> {
  // Sorting by node keeps the message independent of the order of watch events.
  const sorted = [...sessions].toSorted((a, b) => rateSession(a) - rateSession(b) || (a.node < b.node ? 1 : -1))
  return new Map(sorted.map((session) => [session.bgpPeer, session]))
}

function rateSession({ isEstablished, problem }: SessionWithdrawalCheck): number {
  return Number(isEstablished) + Number(problem !== null) + Number(problem?.code === 'slowWithdrawal')
}

export type RouteWithdrawalCheckInput = Readonly<{
  advertisements: readonly BgpAdvertisementScope[]
  /** IPAddressPools, keyed by name. */
  pools: ReadonlyMap<string, Pick<KubeObject, 'metadata'>>
  /** The worst session of each BGPPeer, from `findSlowestWithdrawingSessions`. */
  sessions: ReadonlyMap<string, SessionWithdrawalCheck>
}>

/**
 * Returns why BGP routers may keep the routes of a single-active Service for too long, or null if all sessions that can
 * get these routes are known to drop them in time. The check also runs while the cluster is not serving, so a standby
 * cluster is checked before a failover.
 */
export function findSlowRouteWithdrawalProblem(
  service: KubeObject['metadata'],
  inputs: RouteWithdrawalCheckInput,
): MemberProblem | null {
  const peers = selectPeers(service, inputs)
  const sessions = [...inputs.sessions.values()].filter(({ bgpPeer }) => peers?.has(bgpPeer) ?? true)
  const [worst] = sessions.toSorted((a, b) => rateSession(b) - rateSession(a) || (a.bgpPeer < b.bgpPeer ? -1 : 1))
  if (worst?.isEstablished) return worst.problem
  return describeUnknown('no BGPSessionState shows an established session for this Service; see kubectl metallb peers')
}

/**
 * Returns the names of the BGPPeers that can receive routes of the Service, or null for all peers. All peers are
 * assumed if the advertisements do not match the Service or the sessions, as happens while a pool or peer is renamed.
 * Node selectors are ignored, which also errs on the safe side.
 */
function selectPeers(
  { labels, annotations }: KubeObject['metadata'],
  { advertisements, pools, sessions }: RouteWithdrawalCheckInput,
): ReadonlySet<string> | null {
  const pool = pools.get(annotations[ANNOTATION_PREFIX + ALLOCATED_FROM_POOL_ANNOTATION_NAME] ?? '')?.metadata
  const applying = advertisements.filter(
    (scope) =>
      matchesAnySelector(scope.serviceSelectors, labels) && (!pool || selectsPool(scope, pool.name, pool.labels)),
  )
  const isUnrestricted = ({ peers }: BgpAdvertisementScope) =>
    peers.length === 0 || peers.some((name) => !sessions.has(name))
  return applying.length === 0 || applying.some(isUnrestricted) ? null : new Set(applying.flatMap(({ peers }) => peers))
}

function selectsPool({ pools, poolSelectors }: BgpAdvertisementScope, name: string, labels: Labels): boolean {
  if (poolSelectors.length === 0) return pools.length === 0 || pools.includes(name)
  return pools.includes(name) || matchesAnySelector(poolSelectors, labels)
}
