// SPDX-License-Identifier: Apache-2.0
/** Merges the results of the speakers' data path probes into the status response, and explains them for a Service. */

import { buildFact, buildLimitStep, type ExplainFact, type ExplainStep } from '../../diagnostics/explain-response.ts'
import {
  type ClusterOverview,
  type DataPathSummary,
  type ObservedDataPathResult,
  type ServiceStatusRow,
} from '../../diagnostics/status-response.ts'
import { DATA_PATH_FAILED_CODE, DATA_PATH_SKIP_REASONS, isDataPathFailure } from '../../findings/data-path-result.ts'
import { formatPluralizedCount } from '../../lib/plural.ts'
import { formatApproximateAge } from '../../lib/time-format.ts'
import { formatList } from '../../model/message-format.ts'
import type { ServicePort } from '../../model/service/service-types.ts'
import {
  describeClosedPort,
  describeDataPathFailure,
  describeFailedPath,
  describeSkipReason,
  describeUnprobedPorts,
  PROBE_LIMITS,
  UNPROBED_PORTS_REASON,
} from './messages.ts'
import { isDataPathSkipReason, MAX_TARGETS_PER_ROUND } from './report.ts'
import { type CurrentDataPathResults, getCountField } from './results.ts'

/** With BGP, a Service has a result for each of up to hundreds of nodes. */
const MAX_RESULTS_PER_SERVICE = 8

/**
 * Adds each Service's results to its row. An announced Service with a failed probe becomes `Unreachable`, unless a
 * NetworkPolicy that admits outside clients explains the failure. `withSuccess` has the Services of which some
 * probes succeed.
 */
export function mergeDataPathResults(
  rows: readonly ServiceStatusRow[],
  { listed }: CurrentDataPathResults,
  withSuccess: ReadonlySet<string>,
): readonly ServiceStatusRow[] {
  const byService = Map.groupBy(listed, ({ service }) => service)
  return rows.map((row) => {
    const results = byService.get(row.service)
    if (!results) return row

    const failures = results.filter(({ outcome }) => isDataPathFailure(outcome))
    const others = results.filter(({ outcome }) => !isDataPathFailure(outcome))
    const dataPath = [...failures, ...others].slice(0, MAX_RESULTS_PER_SERVICE)

    // Look for an unintended failure. Results with a `networkPolicy` are skipped, because that policy blocks the probe
    // on purpose. Failures come first in the list, so only the first remaining result needs to be checked.
    const worst = dataPath.find(({ networkPolicy }) => networkPolicy === undefined)
    if (row.state !== 'Announced' || !worst || !isDataPathFailure(worst.outcome)) return { ...row, dataPath }

    const path = describeFailedPath(worst, worst.outcome, worst.from)
    const failed = { ...row, dataPath, state: 'Unreachable', code: DATA_PATH_FAILED_CODE, since: null } as const
    return withSuccess.has(row.service)
      ? { ...failed, isPartlyReachable: true, message: `Only some probes fail. ${path}` }
      : { ...failed, message: path }
  })
}

/** Counts the results. `unreported` is the number of paths from `findUnprobedPaths`, which count as pending. */
export function summarizeDataPath({ listed, unlisted }: CurrentDataPathResults, unreported: number): DataPathSummary {
  const counts = { ok: 0, failed: 0, pending: unreported, skipped: 0 }
  for (const ofNode of unlisted) {
    for (const field of ['ok', 'failed', 'pending', 'skipped'] as const) counts[field] += ofNode[field]
  }
  for (const { outcome } of listed) {
    if (outcome !== 'closed') counts[getCountField(outcome)]++
  }

  const times = [
    ...listed.flatMap(({ outcome, probedAtMs }) => (outcome === 'ok' ? probedAtMs : [])),
    ...unlisted.flatMap(({ ok, oldestProbeAtMs }) => (ok > 0 ? oldestProbeAtMs : [])),
  ]
  const oldestMs = times.reduce((a, b) => Math.min(a, b), Number.POSITIVE_INFINITY)
  const exceedsOneRound = counts.ok + counts.pending > MAX_TARGETS_PER_ROUND
  const hasBacklog = exceedsOneRound && unlisted.some(({ pending }) => pending > 0)

  return {
    ...counts,
    oldestProbeAt: times.length === 0 ? null : new Date(oldestMs).toISOString(),
    ...(hasBacklog && { hasBacklog: true }),
  }
}

/** Says how to get a result for data paths that have not been probed yet. `command` probes them at once. */
export function adviseOnPendingDataPaths(summary: DataPathSummary | undefined, command: string): string {
  return summary?.hasBacklog
    ? `The speakers have a backlog, so wait or run ${command}.`
    : `Wait a minute, or run ${command}.`
}

/** Returns one line for each reason why Services are not probed. */
export function listSkippedDataPaths({ listed, unlisted }: CurrentDataPathResults): readonly string[] {
  const byOutcome = Map.groupBy(listed, ({ outcome }) => outcome)
  const lines = DATA_PATH_SKIP_REASONS.flatMap((reason) => {
    const skipped = byOutcome.get(reason) ?? []
    const byText = Map.groupBy(skipped, ({ networkPolicy }) => describeSkipReason(reason, networkPolicy))
    return Array.from(byText, ([text, results]) => {
      const services = [...new Set(results.map(({ service }) => service))].toSorted()
      return `There is no probe result for ${formatList(services)}: ${text}.`
    })
  })

  const more = unlisted.reduce((sum, { skipped }) => sum + skipped, 0)
  if (more > 0) lines.push(`There is no probe result for ${formatPluralizedCount(more, 'more address')}.`)

  return lines
}

/** Builds the step of `metallb explain` about a Service's data path. There is none unless a node announces it. */
export function explainDataPath(
  { service, state, dataPath = [] }: ServiceStatusRow,
  { at, dataPath: summary }: Pick<ClusterOverview, 'at' | 'dataPath'>,
  ports: readonly ServicePort[],
): readonly ExplainStep[] {
  if (dataPath.length === 0 && state !== 'Announced') return []

  const facts = dataPath.map((result) => buildResultFact(result, Date.parse(at)))

  // Speakers list only some of their successes, so a Service without a listed result may have passed. That is assumed
  // if no probe in the cluster is pending or failing.
  const command = `doctor --probe=${service}`
  const isClusterHealthy = summary?.pending === 0 && summary.failed === 0
  const noResultNote = isClusterHealthy
    ? `no speaker reports a failure (for a fresh result, run ${command})`
    : `Not probed yet. ${adviseOnPendingDataPaths(summary, command)}`

  const unprobedPorts = describeUnprobedPorts(ports)
  const notes: string[] = []
  if (facts.length === 0) notes.push(noResultNote)
  if (unprobedPorts !== null) notes.push(`not checked: ${unprobedPorts} (${UNPROBED_PORTS_REASON})`)

  return [
    { title: 'Data path', facts: [...facts, ...notes.map((text) => buildFact('note', text))] },
    ...(facts.some(({ ok }) => ok) ? [buildLimitStep(...PROBE_LIMITS)] : []),
  ]
}

function buildResultFact(result: ObservedDataPathResult, nowMs: number): ExplainFact {
  const { address: subject, port, node, outcome, from, probedAtMs } = result
  const age = formatApproximateAge(probedAtMs, nowMs)

  if (isDataPathFailure(outcome)) {
    return {
      ...buildFact('problem', describeDataPathFailure(result, outcome, `${from} for at least ${age}`), subject),
      restates: DATA_PATH_FAILED_CODE,
    }
  }
  if (outcome === 'closed') {
    return { ...buildFact('note', describeClosedPort(port), subject), restates: 'targetPortClosed' }
  }
  if (outcome === 'ok') {
    return buildFact('ok', `port ${port} connects through ${node} (probed from ${from} ${age} ago)`, subject)
  }

  const reason = isDataPathSkipReason(outcome) ? describeSkipReason(outcome, result.networkPolicy) : 'not probed yet'
  return buildFact('note', `not checked through ${node}: ${reason}`, subject)
}
