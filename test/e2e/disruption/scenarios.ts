// SPDX-License-Identifier: Apache-2.0
/**
 * Lists the failure scenarios of docs/dev/failures-measured.md in document order. Each title equals a heading in that
 * document. The limits come from a widely used guide to MetalLB high availability, or from this project.
 */

import { type AnnouncementMode, type ClientImpact, measureClientImpact } from './client-impact.ts'
import { crashControllers, interruptApiServer, restoreEtcd, withEtcdBackup } from './control-plane-scenarios.ts'
import type { FailureFixture } from './failure-fixture.ts'
import {
  blockSpeakerTraffic,
  failRouter,
  flushMacTables,
  injectPacketLoss,
  partitionNetwork,
  powerOffNode,
  upgradeAllNodes,
  withoutBfd,
} from './network-scenarios.ts'
import {
  crashSpeaker,
  crashTwoSpeakers,
  restartSpeaker,
  suspendSpeaker,
  throttleSpeaker,
  upgradeAllSpeakers,
} from './speaker-scenarios.ts'

/** Maximum client impact that a failure scenario may have. */
export type ImpactLimit = Readonly<{
  /** The guide's claim about this failure, or '' if it makes none. */
  guide: string
  /**
   * Maximum duration in milliseconds of lost or unanswered requests. 0 means that no request may be lost, and null that
   * the impact lasts until an operator intervenes.
   */
  maxMs: number | null
  /** Maximum time in milliseconds without an ARP reply, if it differs from a positive `maxMs`. */
  maxArpMs?: number
}>

type ScenarioFunction = (fixture: FailureFixture) => Promise<void>

export type FailureScenario = Readonly<{
  title: string
  limits: Readonly<Partial<Record<AnnouncementMode, ImpactLimit>>>
  /** Markdown link to the runbook or guide for this failure. */
  help: string
  run: ScenarioFunction
  /** Wraps the scenario with setup and cleanup. */
  wrap?: (fixture: FailureFixture, runScenario: () => Promise<ClientImpact>) => Promise<ClientImpact>
}>

const limitBothModes = (guide: string, maxMs: number | null) => ({ 'Layer 2': { guide, maxMs }, BGP: { guide, maxMs } })
const L2_FAILOVER_MS = 2000
/** A speaker that has lost both of its peers at once waits another 3 s. */
const SOLE_SURVIVOR_FAILOVER_MS = L2_FAILOVER_MS + 3000
/** Without connection forwarding, a stalled speaker is left to the memberlist. */
const MEMBERLIST_FAILOVER_MS = 9000
const BGP_FAILOVER_MS = 1000
const buildFailoverLimits = (l2Claim: string, bgpClaim: string) => ({
  'Layer 2': { guide: l2Claim, maxMs: L2_FAILOVER_MS },
  BGP: { guide: bgpClaim, maxMs: BGP_FAILOVER_MS },
})
const FAILOVER = buildFailoverLimits('2 to 10 s', 'less than 1 s with BFD')
const QUORUM = buildFailoverLimits('no service without a quorum', 'no service without a quorum')
const SPLIT = buildFailoverLimits('several nodes may answer', '')
const NO_IMPACT = limitBothModes('', 0)
/** Limit for scenarios without BFD: the shortest allowed BGP hold time. */
const HOLD_TIME_LIMIT = { BGP: { guide: 'after the hold time', maxMs: 3000 } }

/** Limit for a router failure. Up to one second of it passes before the client's kernel uses its other link. */
const REROUTE_LIMIT = { BGP: { guide: 'traffic moves to other routers', maxMs: 2000 } }

const MAINTENANCE = '[Drain the node](../guides/maintenance.md)'
/** Formats a Markdown link to the runbook of an alert. */
const formatRunbookLink = (alert: string) => `[${alert}](../runbooks/${alert}.md)`

export const FAILURE_SCENARIOS: readonly FailureScenario[] = [
  { title: 'A speaker stops', help: MAINTENANCE, limits: FAILOVER, run: restartSpeaker },
  { title: 'A speaker crashes', help: formatRunbookLink('MetalLBSpeakerDown'), limits: FAILOVER, run: crashSpeaker },
  {
    title: 'Two of three speakers crash',
    help: formatRunbookLink('MetalLBSpeakerDown'),
    limits: { ...QUORUM, 'Layer 2': { ...QUORUM['Layer 2'], maxArpMs: SOLE_SURVIVOR_FAILOVER_MS } },
    run: crashTwoSpeakers,
  },
  {
    title: 'All speakers are upgraded',
    help: '[Upgrade](../guides/upgrade.md)',
    limits: limitBothModes('addresses stay available', 0),
    run: upgradeAllSpeakers,
  },
  {
    title: 'All nodes are upgraded',
    help: '[Maintenance](../guides/maintenance.md)',
    limits: limitBothModes('addresses stay available', 0),
    run: upgradeAllNodes,
  },
  {
    title: 'A speaker is suspended',
    help: formatRunbookLink('MetalLBSpeakerDown'),
    limits: {
      ...buildFailoverLimits('', ''),
      'Layer 2': { guide: '', maxMs: L2_FAILOVER_MS, maxArpMs: MEMBERLIST_FAILOVER_MS },
    },
    run: suspendSpeaker,
  },
  {
    title: 'A speaker is CPU-throttled',
    help: '–',
    limits: NO_IMPACT,
    run: throttleSpeaker,
  },
  { title: 'A node dies', help: formatRunbookLink('MetalLBSpeakerDown'), limits: FAILOVER, run: powerOffNode },
  {
    title: 'A node dies, without BFD',
    help: '[BFD](../guides/bgp.md#fast-failure-detection)',
    limits: HOLD_TIME_LIMIT,
    run: powerOffNode,
    wrap: withoutBfd,
  },
  { title: 'A router dies', help: formatRunbookLink('MetalLBBFDSessionDown'), limits: REROUTE_LIMIT, run: failRouter },
  {
    title: 'A router dies, without BFD',
    help: formatRunbookLink('MetalLBBGPSessionDown'),
    limits: REROUTE_LIMIT,
    run: failRouter,
    wrap: withoutBfd,
  },
  {
    title: 'The network is partitioned',
    help: formatRunbookLink('MetalLBSpeakerDown'),
    limits: SPLIT,
    run: partitionNetwork,
  },
  {
    title: 'A firewall separates speakers',
    help: formatRunbookLink('MetalLBSpeakerNotInMemberlist'),
    limits: SPLIT,
    run: blockSpeakerTraffic,
  },
  { title: 'A cable loses packets', help: MAINTENANCE, limits: limitBothModes('', null), run: injectPacketLoss },
  {
    title: 'A switch flushes its MAC table',
    help: '[Repeat the announcement](../guides/layer2.md#mac-table-ageing)',
    limits: NO_IMPACT,
    run: flushMacTables,
  },
  {
    title: 'All controllers crash',
    help: formatRunbookLink('MetalLBControllerDown'),
    limits: limitBothModes('existing addresses stay', 0),
    run: crashControllers,
  },
  {
    title: 'etcd is restored from a backup',
    help: '–',
    limits: NO_IMPACT,
    run: restoreEtcd,
    wrap: withEtcdBackup,
  },
  {
    title: 'The API server is unavailable',
    help: formatRunbookLink('MetalLBControllerDown'),
    limits: NO_IMPACT,
    run: interruptApiServer,
  },
]

/** Runs one failure scenario on a healthy fixture, returns its client impact, and leaves the fixture healthy. */
export async function runScenario(fixture: FailureFixture, { run, wrap }: FailureScenario): Promise<ClientImpact> {
  const measure = async () => await measureClientImpact(fixture, async () => await run(fixture))
  return wrap ? await wrap(fixture, measure) : await measure()
}
