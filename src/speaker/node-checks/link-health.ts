// SPDX-License-Identifier: Apache-2.0
/**
 * Detects a link that loses packets and a default gateway that does not resolve, without sending anything. Neither
 * problem causes an event, so these checks poll, unlike the other node checks.
 */

import { isDeepStrictEqual } from 'node:util'
import { Job } from '../../daemon/job.ts'
import { createFinding, type Finding } from '../../findings/finding.ts'
import type { PingCounts } from '../../gossip/ping-loss.ts'
import type { Clock } from '../../lib/clock.ts'
import { pluralize } from '../../lib/plural.ts'
import { formatNamedList, getNames } from '../../model/message-format.ts'
import type { Pool } from '../../model/pool/pool.ts'
import { formatIp, type Ip } from '../../net/ip.ts'

/** A default gateway whose neighbor entry is unresolved. `attemptAgeMs` is the time since the kernel last tried. */
type UnresolvedGateway = Readonly<{ gateway: Ip; link: string; attemptAgeMs: number }>

export type LinkHealthOptions = Readonly<{
  node: string
  listPools(): readonly Pool[]
  countPings(): ReadonlyMap<string, PingCounts>
  listUnresolvedGateways(): readonly UnresolvedGateway[]
  /** Called whenever the findings change. */
  report(findings: readonly Finding[]): void
  clock: Clock
  signal: AbortSignal
}>

const POLL_INTERVAL_MS = 5000
/** If there are several peers, each peer contributes at most this many lost pings to the total. */
const LOSSES_PER_PEER = 3
/** If there is only one peer, this many pings to it must be lost. */
const LOSSES_OF_ONLY_PEER = 6
/**
 * A total of lost pings that always suffices for a finding. It matters in a large cluster, where most peers are not
 * pinged three times. Each peer contributes at most three losses, so this total involves at least four peers.
 */
const SUFFICIENT_LOSSES = 12
/**
 * Minimum time between the first and the latest failed attempt to resolve a gateway. The kernel gives up on an attempt
 * after 3 s, so this excludes the single failure of a node that has just booted.
 */
const MIN_FAILURE_DURATION_MS = 5000
/**
 * Age above which a failed attempt is ignored. A failed neighbor entry stays until a packet needs the gateway again, so
 * an old entry says nothing about the gateway now.
 */
const MAX_ATTEMPT_AGE_MS = 60_000

/** A failed attempt to resolve a gateway. `name` is `ADDRESS on LINK`, and `atMs` is the monotonic time. */
type FailedAttempt = Readonly<{ gateway: Ip; name: string; atMs: number }>

/** Starts the checks, which run until `signal` aborts. */
export function startLinkHealthChecks(options: LinkHealthOptions): void {
  const { node, listPools, clock, signal } = options
  // The time of the first failed attempt for each gateway that is still unresolved, by name.
  let firstAttemptsMs = new Map<string, number>()
  let reported: readonly Finding[] = []

  const hasFailedLongEnough = ({ name, atMs }: FailedAttempt) => {
    const firstAttemptMs = firstAttemptsMs.get(name) ?? atMs
    return atMs - firstAttemptMs >= MIN_FAILURE_DURATION_MS
  }

  const run = () => {
    const attempts = listRecentFailedAttempts(options)
    firstAttemptsMs = new Map(attempts.map(({ name, atMs }) => [name, firstAttemptsMs.get(name) ?? atMs]))
    const deadGateways = attempts.filter(hasFailedLongEnough)

    const findings = [
      ...checkPacketLoss(node, options.countPings(), listPools()),
      ...describeGateways(deadGateways, listPools()),
    ]
    if (!isDeepStrictEqual(findings, reported)) options.report(findings)
    reported = findings
  }

  new Job({ name: 'checking the link', run, periodMs: POLL_INTERVAL_MS, clock, signal }).start()
}

function listRecentFailedAttempts(options: LinkHealthOptions): readonly FailedAttempt[] {
  const recent = options.listUnresolvedGateways().filter(({ attemptAgeMs }) => attemptAgeMs < MAX_ATTEMPT_AGE_MS)
  return recent.map(({ gateway, link, attemptAgeMs }) => ({
    gateway,
    name: `${formatIp(gateway)} on ${link}`,
    atMs: options.clock.monotonicMs() - attemptAgeMs,
  }))
}

/**
 * Reports this node's link if pings are lost on the way to every peer. If another node's link is bad, only the pings to
 * that node are lost, and that node reports its own link. With a single peer, either link may be the cause.
 */
function checkPacketLoss(
  node: string,
  pings: ReadonlyMap<string, PingCounts>,
  pools: readonly Pool[],
): readonly Finding[] {
  // Each peer's losses are capped, so that one bad peer cannot reach the threshold alone.
  const capPerPeer = pings.size > 1 ? LOSSES_PER_PEER : LOSSES_OF_ONLY_PEER
  const countedLosses = pings.values().reduce((sum, { lost }) => sum + Math.min(lost, capPerPeer), 0)

  // In a small cluster, every peer must reach its cap. In a large one, a fixed total suffices.
  const threshold = Math.min(capPerPeer * pings.size, SUFFICIENT_LOSSES)
  if (countedLosses === 0 || countedLosses < threshold) return []

  const symptom =
    pings.size > 1
      ? `The link of ${node} loses packets to and from the other nodes`
      : `The link of ${[node, ...pings.keys()].toSorted().join(' or ')} loses packets between these nodes`
  const message = `${symptom}. Packet loss slows clients down. Check the cable, the switch port and the counters of "ip -s link".`
  return [createFinding('packetLoss', message, { pools: getNames(pools) })]
}

/** Reports the dead gateways that matter, which are those with the IP family of a pool. */
function describeGateways(dead: readonly FailedAttempt[], pools: readonly Pool[]): readonly Finding[] {
  const listPoolsOf = ({ gateway }: FailedAttempt) =>
    pools.filter(({ blocks }) => blocks.some(({ range }) => range.family === gateway.family))
  const needed = dead.filter((attempt) => listPoolsOf(attempt).length > 0)
  if (needed.length === 0) return []

  const affected = [...new Set(needed.flatMap(listPoolsOf))]
  const message = `The default ${formatNamedList('gateway', getNames(needed))} ${pluralize(needed.length, 'does', 'do')} not answer ARP/NDP. Replies that take the default route do not reach their clients. Correct the route, or repair ${pluralize(needed.length, 'the router', 'the routers')}.`
  return [createFinding('defaultGatewayUnreachable', message, { pools: getNames(affected) })]
}
