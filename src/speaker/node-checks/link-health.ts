// SPDX-License-Identifier: Apache-2.0
/**
 * Detects a link that loses packets and a default gateway that does not resolve, without sending anything. Neither
 * problem causes an event, so these checks poll, unlike the other node checks.
 */
import { Job } from '../../daemon/job.ts'
import { createFinding, type Finding } from '../../diagnostics/finding.ts'
import type { PingCounts } from '../../gossip/ping-loss.ts'
import type { Clock } from '../../lib/clock.ts'
import { formatList, getNames } from '../../model/message-format.ts'
import type { Pool } from '../../model/pool/pool.ts'
import { formatIp, type Ip } from '../../net/ip.ts'

/** A default gateway whose neighbor entry is unresolved. `attemptAgeMs` is the time since the kernel last tried. */
export type UnresolvedGateway = Readonly<{ gateway: Ip; link: string; attemptAgeMs: number }>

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
/** Lost pings that count for one peer if there are several, and if it is the only one. */
const LOSSES_PER_PEER = 3
const LOSSES_OF_ONLY_PEER = 6
/** Losses that suffice in a large cluster, where most peers are not pinged three times. They involve at least four. */
const SUFFICIENT_LOSSES = 12
/** The kernel gives up after 3 s, so attempts this far apart are not the single failure of a node that has just booted. */
const MIN_FAILURE_DURATION_MS = 5000
/** A failed entry stays until a packet needs the gateway again, so an old one says nothing about the gateway now. */
const MAX_ATTEMPT_AGE_MS = 60_000

/** Starts the checks, which run until `signal` aborts. */
export function startLinkHealthChecks(options: LinkHealthOptions): void {
  const { node, listPools, clock, signal } = options
  let firstAttemptsMs = new Map<string, number>()
  let reported = '[]'
  const run = () => {
    const attempts = options
      .listUnresolvedGateways()
      .filter(({ attemptAgeMs }) => attemptAgeMs < MAX_ATTEMPT_AGE_MS)
      .map((one) => ({
        ...one,
        name: `${formatIp(one.gateway)} on ${one.link}`,
        atMs: clock.monotonicMs() - one.attemptAgeMs,
      }))
    firstAttemptsMs = new Map(attempts.map(({ name, atMs }) => [name, firstAttemptsMs.get(name) ?? atMs]))
    const dead = attempts.filter(
      ({ name, atMs }) => atMs - (firstAttemptsMs.get(name) ?? atMs) >= MIN_FAILURE_DURATION_MS,
    )
    const findings = [
      ...checkPacketLoss(node, options.countPings(), listPools()),
      ...describeGateways(dead, listPools()),
    ]
    if (JSON.stringify(findings) !== reported) options.report(findings)
    reported = JSON.stringify(findings)
  }
  new Job({ name: 'checking the link', run, periodMs: POLL_INTERVAL_MS, clock, signal }).start()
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
  const perPeer = pings.size > 1 ? LOSSES_PER_PEER : LOSSES_OF_ONLY_PEER
  const losses = pings.values().reduce((sum, { lost }) => sum + Math.min(lost, perPeer), 0)
  if (losses === 0 || losses < Math.min(perPeer * pings.size, SUFFICIENT_LOSSES)) return []
  const symptom =
    pings.size > 1
      ? `The link of ${node} loses packets to and from the other nodes`
      : `The link of ${[node, ...pings.keys()].toSorted().join(' or ')} loses packets between these nodes`
  const message = `${symptom}. Packet loss slows clients down. Check the cable, the switch port and the counters of "ip -s link".`
  return [createFinding('packetLoss', message, { pools: getNames(pools) })]
}

function describeGateways(
  dead: readonly Readonly<{ gateway: Ip; name: string }>[],
  pools: readonly Pool[],
): readonly Finding[] {
  const listPoolsOf = ({ gateway }: (typeof dead)[number]) =>
    pools.filter(({ blocks }) => blocks.some(({ range }) => range.family === gateway.family))
  const needed = dead.filter((one) => listPoolsOf(one).length > 0)
  if (needed.length === 0) return []
  const affected = [...new Set(needed.flatMap(listPoolsOf))]
  const message = `The default gateway ${formatList(getNames(needed))} does not answer ARP/NDP. Replies that take the default route do not reach their clients. Correct that route, or repair the router.`
  return [createFinding('defaultGatewayUnreachable', message, { pools: getNames(affected) })]
}
