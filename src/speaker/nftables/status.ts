// SPDX-License-Identifier: Apache-2.0
/** Reports the state of the nftables agent and its features in the speaker's ConfigurationState. */
import type { Finding } from '../../diagnostics/finding.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import { countForwardedConnections, type ForwardingStatus, listForwardingFindings } from '../conn-forwarding/status.ts'
import { createFinding } from './feature.ts'

/** A snapshot of the state of the nftables agent and its features on this node. */
export type NftablesStatus = Readonly<{
  /** The error that prevents the agent from writing one of its tables, or null. */
  agentError: string | null
  findings: readonly Finding[]
  forwarding: ForwardingStatus | null
}>

/** Interval for polling the status, which limits how often a changed count is written to the API server. */
const POLL_INTERVAL_MS = 10_000

/**
 * Returns the problems that two consecutive snapshots show. An nftables agent that merely restarts between the
 * snapshots is not reported.
 */
export function listNftablesFindings(before: NftablesStatus, now: NftablesStatus): readonly Finding[] {
  const { agentError, findings, forwarding } = now
  return [
    ...(agentError !== null && before.agentError !== null ? [createFinding('nftablesAgentMissing', agentError)] : []),
    ...(before.forwarding && forwarding ? listForwardingFindings(before.forwarding, forwarding) : []),
    ...findings,
  ]
}

/** Reports the findings immediately and after each poll, until the returned timer is cancelled. */
export function reportNftablesStatus(
  clock: Clock,
  read: () => NftablesStatus,
  report: (findings: readonly Finding[], forwardedConnections: number | null) => void,
): Timer {
  let timer: Timer
  const poll = (before: NftablesStatus) => {
    const now = read()
    const forwarded =
      before.forwarding && now.forwarding && countForwardedConnections(before.forwarding, now.forwarding)
    report(listNftablesFindings(before, now), forwarded)
    timer = clock.after(POLL_INTERVAL_MS, () => poll(now))
  }
  poll(read())
  return { cancel: () => timer.cancel() }
}
