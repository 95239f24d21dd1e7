// SPDX-License-Identifier: Apache-2.0
/** What the speaker says in its ConfigurationState about the search for connections. */
import type { Finding } from '../../../advice/finding.ts'
import { NODE_CODES, type NodeCode } from '../../../advice/node-codes.ts'
import type { ConnectionCounters } from '../../../connections/codec.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import { MOST_TRIES, type ResetRisk } from '../../../plan/search.ts'

/** The state of the search at one moment. */
export type SearchReading = Readonly<{
  /** --connections=find. */
  finds: boolean
  /** Why the search stays off on this node. */
  obstacle: string | null
  /** Why the connections of some Service are not forwarded to some nodes. */
  limitation: string | null
  /** A Service for which forwarding can reset a connection whose conntrack entry was lost. */
  resetRisk?: Readonly<{ service: string; cause: ResetRisk }> | null
  /** Why the program writes no rules. */
  fault: string | null
  counters: ConnectionCounters
}>

/** So often at most, a changed count is written to the API server. */
const READ_MS = 10_000

const RESET_CAUSES: Readonly<Record<ResetRisk, string>> = {
  targetWithoutRules: 'a forwarding target lacks the rules; turn on connection forwarding on all nodes',
  tooManyNodes: `one of its nodes is drained, has only terminating Pods or announces it on Layer 2 as well; let at most ${MOST_TRIES} nodes announce it by BGP`,
}

/** The conditions after two readings. A program that starts again between them is no finding. */
export function searchFindings(before: SearchReading, now: SearchReading): readonly Finding[] {
  const { finds, obstacle, limitation, fault, counters } = now
  if (obstacle !== null) return [finding('connectionsOff', `open connections are not kept: ${obstacle}`)]
  if (fault !== null && before.fault !== null) return [finding('connectionsProgramMissing', fault)]
  if (!finds) return []
  const blocked =
    'packets that this node passes on cannot leave; let its firewall accept `ct state untracked` in OUTPUT'
  const isBlocked = counters.blocked > 0 && (counters.blocked > before.counters.blocked || counters.passed === 0)
  // While speakers start, their addresses are not known yet, so a limitation must last for two readings.
  const cause = isBlocked ? blocked : before.limitation && limitation
  const findings = cause ? [finding('connectionsOff', cause)] : []
  if (!before.resetRisk || !now.resetRisk) return findings
  const message = `a connection to ${now.resetRisk.service} that loses its conntrack entry is reset instead of resumed, because ${RESET_CAUSES[now.resetRisk.cause]}`
  return [...findings, finding('connectionsResetRisk', message)]
}

/** Returns `status.forwardedConnections` after two readings, or null if the node does not forward connections. */
export function countForwarded(
  before: SearchReading,
  { finds, obstacle, fault, counters }: SearchReading,
): number | null {
  return finds && obstacle === null && (fault === null || before.fault === null) ? counters.found : null
}

function finding(code: NodeCode, message: string): Finding {
  return { code, severity: NODE_CODES[code], message, fix: '' }
}

/** Tells the findings now, and again after each reading, until the result is cancelled. */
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
