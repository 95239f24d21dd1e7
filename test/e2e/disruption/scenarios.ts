// SPDX-License-Identifier: Apache-2.0
/**
 * Lists the failure scenarios of docs/dev/benchmarks.md in the order of its table.
 */

import { DETECTOR_GRACE_MS } from '../../../src/speaker/membership/config.ts'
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
  /**
   * Maximum duration in milliseconds of lost or unanswered requests. 0 allows only the resets below, and null
   * means that the impact lasts until an operator intervenes.
   */
  maxMs: number | null
  /** Maximum time in milliseconds without an ARP reply, if it differs from a positive `maxMs`. */
  maxArpMs?: number
  /** Fixed wait in milliseconds that is added to both maximums. A busy machine does not prolong it. */
  graceMs?: number
  /** True if no path changes, so that no connection may be reset. Otherwise, each change may reset the open ones. */
  isPathStable?: boolean
}>

type ScenarioFunction = (fixture: FailureFixture) => Promise<void>

export type FailureScenario = Readonly<{
  title: string
  limits: Readonly<Partial<Record<AnnouncementMode, ImpactLimit>>>
  run: ScenarioFunction
  /** Wraps the scenario with setup and cleanup. */
  wrap?: (fixture: FailureFixture, runScenario: () => Promise<ClientImpact>) => Promise<ClientImpact>
}>

const limitBothModes = (maxMs: number | null) => ({ 'Layer 2': { maxMs }, BGP: { maxMs } })
const L2_FAILOVER_MS = 2000
/** Without connection forwarding, a stalled speaker is left to the memberlist. */
const MEMBERLIST_FAILOVER_MS = 9000
const BGP_FAILOVER_MS = 1000
const FAILOVER = { 'Layer 2': { maxMs: L2_FAILOVER_MS }, BGP: { maxMs: BGP_FAILOVER_MS } }
/** A crashed speaker's node still serves clients during the grace period, but does not reply to ARP. */
const CRASH_FAILOVER = { ...FAILOVER, 'Layer 2': { maxMs: L2_FAILOVER_MS, maxArpMs: 5000 } }
const NODE_FAILOVER = { ...FAILOVER, 'Layer 2': { maxMs: L2_FAILOVER_MS, graceMs: DETECTOR_GRACE_MS } }
const ONLY_RESETS = limitBothModes(0)
const NO_IMPACT = { 'Layer 2': { maxMs: 0, isPathStable: true }, BGP: { maxMs: 0, isPathStable: true } }
/** Limit for scenarios without BFD: the shortest allowed BGP hold time. */
const HOLD_TIME_LIMIT = { BGP: { maxMs: 3000 } }

/** Limit for a router failure. Up to one second of it passes before the client's kernel uses its other link. */
const REROUTE_LIMIT = { BGP: { maxMs: 2000 } }

export const FAILURE_SCENARIOS: readonly FailureScenario[] = [
  { title: 'A speaker stops', limits: FAILOVER, run: restartSpeaker },
  { title: 'A speaker crashes', limits: CRASH_FAILOVER, run: crashSpeaker },
  { title: 'Two of three speakers crash', limits: CRASH_FAILOVER, run: crashTwoSpeakers },
  { title: 'All speakers are upgraded', limits: ONLY_RESETS, run: upgradeAllSpeakers },
  { title: 'All nodes are upgraded', limits: ONLY_RESETS, run: upgradeAllNodes },
  {
    title: 'A speaker is suspended',
    limits: {
      ...FAILOVER,
      'Layer 2': { maxMs: L2_FAILOVER_MS, maxArpMs: MEMBERLIST_FAILOVER_MS },
    },
    run: suspendSpeaker,
  },
  { title: 'A speaker is CPU-throttled', limits: NO_IMPACT, run: throttleSpeaker },
  { title: 'A node dies', limits: NODE_FAILOVER, run: powerOffNode },
  { title: 'A node dies, without BFD', limits: HOLD_TIME_LIMIT, run: powerOffNode, wrap: withoutBfd },
  { title: 'A router dies', limits: REROUTE_LIMIT, run: failRouter },
  { title: 'A router dies, without BFD', limits: REROUTE_LIMIT, run: failRouter, wrap: withoutBfd },
  { title: 'The network is partitioned', limits: NODE_FAILOVER, run: partitionNetwork },
  { title: 'A firewall separates speakers', limits: FAILOVER, run: blockSpeakerTraffic },
  { title: 'A cable loses packets', limits: limitBothModes(null), run: injectPacketLoss },
  { title: 'A switch flushes its MAC table', limits: NO_IMPACT, run: flushMacTables },
  { title: 'All controllers crash', limits: NO_IMPACT, run: crashControllers },
  { title: 'etcd is restored from a backup', limits: NO_IMPACT, run: restoreEtcd, wrap: withEtcdBackup },
  { title: 'The API server is unavailable', limits: ONLY_RESETS, run: interruptApiServer },
]

/** Runs one failure scenario on a healthy fixture, returns its client impact, and leaves the fixture healthy. */
export async function runScenario(fixture: FailureFixture, { run, wrap }: FailureScenario): Promise<ClientImpact> {
  const measure = async () => await measureClientImpact(fixture, async () => await run(fixture))
  return wrap ? await wrap(fixture, measure) : await measure()
}
