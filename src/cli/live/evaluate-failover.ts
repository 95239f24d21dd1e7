// SPDX-License-Identifier: Apache-2.0
/** Decides from the probes and the drain whether a failover test has passed, has failed, or has shown nothing. */
import type { TcpProbeResult } from '../../findings/tcp-probe-result.ts'
import type { DrainOutcome, DrainReport } from '../drain/outcomes.ts'

/**
 * The outcome of one client's probe. `node` is null for the command of `--client`. `latestStartMs` is the latest time
 * at which the probe can have started, on the CLI's monotonic clock. It is derived from the time at which the result
 * arrived.
 */
export type ProbeOutcome = Readonly<
  { node: string | null } & ({ result: TcpProbeResult; latestStartMs: number } | { error: string })
>

export type FailoverObservations = Readonly<{
  /** What became of the tested Service's announcements on the drained node. */
  drainOutcomes: readonly DrainOutcome[]
  report: Pick<DrainReport, 'remaining' | 'listed'>
  drainStartMs: number
  outcomes: readonly ProbeOutcome[]
}>

export type FailoverMeasurement = Readonly<
  { ok: true; node: string | null; result: TcpProbeResult } | { ok: false; reason: string }
>

/** Returns the worst result among the clients that observed the failover from outside, or why there is none. */
export function evaluateFailover({
  drainOutcomes,
  report,
  drainStartMs,
  outcomes,
}: FailoverObservations): FailoverMeasurement {
  if (drainOutcomes.every(({ outcome }) => outcome === 'stays')) {
    return { ok: false, reason: 'the Service stayed on the drained node, so there was no failover' }
  }

  // An announcement is `unreported` if the drained speaker does not list it as remaining, and no other node reports it.
  if (drainOutcomes.some(({ outcome }) => outcome === 'unreported')) {
    const isListTruncated = report.remaining > report.listed.length
    if (isListTruncated) {
      return { ok: false, reason: 'no other node has reported the Service, so it may have stayed on the drained node' }
    }

    // The `node` of an outcome is null if the --client command made the probe.
    const isProbedFromNode = outcomes.some(({ node }) => node !== null)
    if (isProbedFromNode) {
      return {
        ok: false,
        reason:
          'no other node has reported the Service, so the probing node may have taken it over. Probe from another host with --client',
      }
    }
  }

  // A node that has taken over the address no longer sees it as a client does, so its probe does not count.
  const successors = new Set(
    drainOutcomes.flatMap((drainOutcome) => (drainOutcome.outcome === 'moved' ? drainOutcome.nodes : [])),
  )
  const clients = outcomes.filter(({ node }) => node === null || !successors.has(node))
  if (clients.length === 0) {
    return {
      ok: false,
      reason: 'the Service moved to the only node that could probe it. Probe from another host with --client',
    }
  }

  const measured = clients.filter((outcome) => 'result' in outcome)
  if (measured.length === 0) return { ok: false, reason: describeProbeErrors(clients) }

  const startedBeforeDrain = measured.filter(({ latestStartMs }) => latestStartMs <= drainStartMs)
  const [worst] = startedBeforeDrain.toSorted((a, b) => b.result.longestOutageMs - a.result.longestOutageMs)
  if (!worst) return { ok: false, reason: 'the probe may have started after the drain and missed the failover' }
  return { ok: true, node: worst.node, result: worst.result }
}

/** Lists why the clients could not measure anything. */
export function describeProbeErrors(outcomes: readonly ProbeOutcome[]): string {
  const errors = outcomes.map((outcome) => ('error' in outcome ? outcome.error : 'the probe ended too early'))
  return `no client could measure the failover: ${[...new Set(errors)].join('; ')}`
}
