// SPDX-License-Identifier: Apache-2.0
/** Computes the connection forwarding status that the speaker reports in its ConfigurationState. */
import type { Finding } from '../../../advice/finding.ts'
import { NODE_CODES, type NodeCode } from '../../../advice/node-codes.ts'
import type { ConnectionCounters } from '../../../connections/codec.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import { MOST_TRIES, type ResetRisk } from '../../../plan/search.ts'

/** A snapshot of the connection forwarding state on this node. */
export type SearchReading = Readonly<{
  /** Whether the speaker is configured to forward connections. */
  finds: boolean
  /** The reason why connection forwarding is disabled on this node, or null. */
  obstacle: string | null
  /** The reason why the connections of a Service are not forwarded to some nodes, or null. */
  limitation: string | null
  /** A Service for which forwarding can reset a connection whose conntrack entry was lost. */
  resetRisk?: Readonly<{ service: string; cause: ResetRisk }> | null
  /** The error that prevents the forwarding agent from writing rules, or null. */
  fault: string | null
  counters: ConnectionCounters
}>

/** Interval for polling the forwarding status, which limits how often a changed count is written to the API server. */
const READ_MS = 10_000

const RESET_CAUSES: Readonly<Record<ResetRisk, string>> = {
  targetWithoutRules: 'a forwarding target lacks the rules; turn on connection forwarding on all nodes',
  tooManyNodes: `one of its nodes is drained, has only terminating Pods or announces it on Layer 2 as well; let at most ${MOST_TRIES} nodes announce it by BGP`,
}

/**
 * Returns the connection forwarding findings for two consecutive snapshots. An agent that merely restarts between them
 * causes no finding.
 */
export function searchFindings(before: SearchReading, now: SearchReading): readonly Finding[] {
  const { finds, obstacle, limitation, fault, counters } = now
  if (obstacle !== null) return [finding('connectionsOff', `open connections are not kept: ${obstacle}`)]
  if (fault !== null && before.fault !== null) return [finding('connectionsProgramMissing', fault)]
  if (!finds) return []
  const blocked =
    'packets that this node passes on cannot leave; let its firewall accept `ct state untracked` in OUTPUT'
  const isBlocked = counters.blocked > 0 && (counters.blocked > before.counters.blocked || counters.passed === 0)
  // The addresses of starting speakers are not known yet, so a limitation is reported only if both snapshots have it.
  const cause = isBlocked ? blocked : before.limitation && limitation
  const findings = cause ? [finding('connectionsOff', cause)] : []
  if (!before.resetRisk || !now.resetRisk) return findings
  const message = `a connection to ${now.resetRisk.service} that loses its conntrack entry is reset instead of resumed, because ${RESET_CAUSES[now.resetRisk.cause]}`
  return [...findings, finding('connectionsResetRisk', message)]
}

/**
 * Returns `status.forwardedConnections` for two consecutive snapshots, or null if the node does not forward
 * connections.
 */
export function countForwarded(
  before: SearchReading,
  { finds, obstacle, fault, counters }: SearchReading,
): number | null {
  return finds && obstacle === null && (fault === null || before.fault === null) ? counters.found : null
}

function finding(code: NodeCode, message: string): Finding {
  return { code, severity: NODE_CODES[code], message, fix: '' }
}

/**
 * Reports the connection forwarding findings immediately and after each poll, until the returned timer is cancelled.
 */
export function reportSearch(
  clock: Clock,
  read: () => SearchReading,
  tell: (findings: readonly Finding[], forwardedConnections: number | null) => void,
): Timer {
  let timer: Timer
  const look = (before: SearchReading) => {
    const now = read()
    tell(searchFindings(before, now), countForwarded(before, now))
    timer = clock.after(READ_MS, () => look(now))
  }
  look(read())
  return { cancel: () => timer.cancel() }
}
