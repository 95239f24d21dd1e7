// SPDX-License-Identifier: Apache-2.0
/**
 * Computes the withdrawal time: how long routers keep the routes of a speaker that has frozen or lost power. That
 * speaker sends no withdrawal, so only BFD or the BGP hold timer removes its routes. With `strict`, no other cluster
 * may acquire the Leases until then.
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
import { clampLeaseDurationMs, LEASE_DURATION_MS, MAX_LEASE_EXTENSION_MS } from './single-active-lease-election.ts'

/**
 * Interval at which a speaker checks its permits. It may freeze this long after a permit has expired, with its routes
 * still announced.
 */
const PERMIT_CHECK_MS = 1000
/** Longest withdrawal time that a Lease of the minimum duration covers, in ms. */
export const MAX_STALE_ROUTE_RETENTION_MS = LEASE_DURATION_MS - LEASE_RENEW_DEADLINE_MS - PERMIT_CHECK_MS
const LIMIT_TEXT = `${MAX_STALE_ROUTE_RETENTION_MS / 1000} s`

/** Returns the Lease duration in ms that outlasts routes which stay for `withdrawalMs`, as far as its limit allows. */
export function computeLeaseDurationMs(withdrawalMs: number): number {
  return clampLeaseDurationMs(LEASE_DURATION_MS + withdrawalMs - MAX_STALE_ROUTE_RETENTION_MS)
}

/** A withdrawal time, which is null if unknown and may be infinite, and what to report about it. */
export type RouteWithdrawal = Readonly<{ withdrawalMs: number | null; problem: MemberProblem | null }>

/**
 * The result of checking whether the router of one BGP session drops a frozen speaker's routes in time. A session that
 * is down carries no routes, and has no problem.
 */
export type SessionWithdrawalCheck = RouteWithdrawal &
  Readonly<{
    node: string
    bgpPeer: string
    isEstablished: boolean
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
  return {
    node,
    bgpPeer,
    isEstablished,
    ...(isEstablished ? checkTimers(status, session) : { withdrawalMs: null, problem: null }),
  }
}

function checkTimers(status: v.InferOutput<typeof SessionStatus>, session: string): RouteWithdrawal {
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
  const withdrawalMs = Math.min(holdMs, bfdMs) + restartMs
  if (withdrawalMs <= MAX_STALE_ROUTE_RETENTION_MS) return { withdrawalMs, problem: null }
  const causes = [
    ...(Math.min(holdMs, bfdMs) > MAX_STALE_ROUTE_RETENTION_MS ? [describeSlowDetection(bfdStatus)] : []),
    ...(restartMs > 0 ? ['graceful restart is on; turn it off in the BGPPeer'] : []),
  ]
  const time = Number.isFinite(withdrawalMs) ? `for ${withdrawalMs / 1000} s` : 'without a time limit'
  const effect =
    withdrawalMs > MAX_STALE_ROUTE_RETENTION_MS + MAX_LEASE_EXTENSION_MS
      ? 'two clusters may serve at once if'
      : 'every takeover is delayed in case'
  const message = `${effect} a speaker of this cluster hangs: ${session} keeps its routes ${time}, and strict expects ${LIMIT_TEXT}: ${causes.join('; ')}`
  return { withdrawalMs, problem: { code: 'slowWithdrawal', message } }
}

function describeSlowDetection(bfdStatus: string): string {
  if (bfdStatus === 'up')
    return 'BFD is too slow; lower transmitInterval, detectMultiplier or the receive interval of the router'
  if (bfdStatus === 'down') return 'BFD is configured but not up; enable it on the router'
  return `it has no BFD; set its bfdProfile, or a holdTime of at most ${LIMIT_TEXT}`
}

function describeUnknown(reason: string): RouteWithdrawal {
  return {
    withdrawalMs: null,
    problem: {
      code: 'withdrawalUnknown',
      message: `it is not known whether routers drop the routes of this cluster within ${LIMIT_TEXT}, as strict needs: ${reason}`,
    },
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
  const sorted = [...sessions].toSorted((a, b) => compareSessions(a, b) || (a.node < b.node ? 1 : -1))
  return new Map(sorted.map((session) => [session.bgpPeer, session]))
}

function compareSessions(a: SessionWithdrawalCheck, b: SessionWithdrawalCheck): number {
  return rateSession(a) - rateSession(b) || (a.withdrawalMs ?? 0) - (b.withdrawalMs ?? 0)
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
 * Returns the withdrawal time and the problem of the worst session that can get the routes of a single-active Service.
 * The check also runs while the cluster is not serving, so a standby cluster is checked before a failover.
 */
export function checkRouteWithdrawal(
  service: KubeObject['metadata'],
  inputs: RouteWithdrawalCheckInput,
): RouteWithdrawal {
  const peers = selectPeers(service, inputs)
  const sessions = [...inputs.sessions.values()].filter(({ bgpPeer }) => peers?.has(bgpPeer) ?? true)
  const [worst] = sessions.toSorted((a, b) => compareSessions(b, a) || (a.bgpPeer < b.bgpPeer ? -1 : 1))
  if (worst?.isEstablished) return worst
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
