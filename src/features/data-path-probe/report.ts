// SPDX-License-Identifier: Apache-2.0
/**
 * Writes and reads the results of a speaker's data path probes (a TCP SYN to a Service through the node that announces
 * it): `status.dataPath` of its ConfigurationState, and the response to an on-demand probe. The size of a report does
 * not depend on the number of Services: it lists a limited number of results, and counts all of them by announcing node.
 */

import * as v from 'valibot'
import {
  DATA_PATH_FAILURES,
  DATA_PATH_REPORT_INTERVAL_MS,
  DATA_PATH_SKIP_REASONS,
  type DataPathOutcome,
  type DataPathResult,
  type DataPathSkipReason,
  isDataPathFailure,
  type OnDemandL2Probes,
} from '../../findings/data-path-result.ts'
import { readServerTimeMs } from '../../lib/kube-json.ts'
import { DNS_SUBDOMAIN, SERVICE_KEY } from '../../lib/object-names.ts'
import { interleaveByTenant } from '../../lib/tenant-fair-share.ts'
import { formatApiTime } from '../../lib/time-format.ts'
import type { ConfigurationState, StatusField } from '../../model/configuration-state.ts'
import { boundedList, Count, type EntriesOf, parseOrNull, parseWithFallbacks, RawText } from '../../model/schema.ts'
import { parseIp } from '../../net/ip.ts'

const OUTCOMES: readonly DataPathOutcome[] = [
  'ok',
  'pending',
  'closed',
  ...DATA_PATH_FAILURES,
  ...DATA_PATH_SKIP_REASONS,
]

/** Counts all results of one speaker for one announcing node, including those that the report does not list. */
export type DataPathNodeCounts = Readonly<{
  node: string
  ok: number
  failed: number
  pending: number
  skipped: number
  /** Time of the oldest successful probe, or 0 if there is none. */
  oldestProbeAtMs: number
}>

export type DataPathReport = Readonly<{
  /** When the speaker built the report, or when its probes stalled. It is 0 if the speaker has published none. */
  updatedAtMs: number
  nodes: readonly DataPathNodeCounts[]
  /** Failures first. */
  results: readonly DataPathResult[]
}>

/**
 * Asks a speaker to probe now. `service` lists Services as `namespace/name`, separated by commas. With null, the speaker
 * chooses the Services that most need a probe.
 */
export type OnDemandDataPathRequest = Readonly<{ service: string | null }>

/**
 * The fresh results of an on-demand probe, in which `pending` is a failure that is not confirmed yet. `omitted` counts the
 * targets that the speaker did not probe.
 */
export type OnDemandDataPathResult = Readonly<{
  results: readonly DataPathResult[]
  omitted: number
  l2Probe?: OnDemandL2Probes
}>

/** Number of targets that one speaker probes for one on-demand request. */
export const MAX_ON_DEMAND_DATA_PATH_TARGETS = 16
/** Up to this number of targets, a speaker probes each within seconds if the rate limit allows. */
export const MAX_TARGETS_PER_ROUND = 100
export const MAX_DATA_PATH_REPORT_AGE_MS = 3 * DATA_PATH_REPORT_INTERVAL_MS
/** Size limits of `status.dataPath`. `maxItems` in the ConfigurationState CRD matches them. */
const MAX_LISTED_DATA_PATH_FAILURES = 100
const MAX_LISTED_OTHER_RESULTS = 100
const MAX_NODES = 256

/** Reports whether an outcome is a reason why a data path is not checked. */
export function isDataPathSkipReason(outcome: DataPathOutcome): outcome is DataPathSkipReason {
  return DATA_PATH_SKIP_REASONS.some((reason) => reason === outcome)
}

/** Returns what identifies the target of a result among those of one speaker. */
export function getDataPathTargetKey({ service, address, port, protocol, node }: DataPathResult): string {
  return `${service} ${address} ${port} ${protocol} ${node}`
}

/**
 * Builds the bounded report from all results of a speaker. If there are too many to list, each namespace gets a fair
 * share of the list. Pending results are only counted, and closed ports are only listed.
 */
export function buildDataPathReport(all: Iterable<DataPathResult>, wallMs: number): DataPathReport {
  const results = [...all]
  const select = (isListed: (outcome: DataPathOutcome, service: string) => boolean, limit: number) => {
    const candidates = results.filter(({ outcome, service }) => isListed(outcome, service))
    const selected = interleaveByTenant(candidates, ({ service }) => service).slice(0, limit)
    // The report needs copies, because the prober modifies its results in place.
    return selected.map((result) => ({ ...result }))
  }

  const failures = select(isDataPathFailure, MAX_LISTED_DATA_PATH_FAILURES)
  const closed = select((outcome) => outcome === 'closed', MAX_LISTED_OTHER_RESULTS)

  // A Service without a reply is inconclusive unless another probe reaches it, so all of its results come first.
  const silent = new Set(results.flatMap(({ outcome, service }) => (outcome === 'noReplyWithEbpf' ? service : [])))
  const selectOthers = (isSilent: boolean) =>
    select(
      (outcome, service) => (outcome === 'ok' || isDataPathSkipReason(outcome)) && silent.has(service) === isSilent,
      MAX_LISTED_OTHER_RESULTS,
    )
  const others = [...closed, ...selectOthers(true), ...selectOthers(false)].slice(0, MAX_LISTED_OTHER_RESULTS)

  const byNode = Map.groupBy(results, ({ node }) => node)
  const nodes = Array.from(byNode, ([node, ofNode]) => countResults(node, ofNode))
  const mostFailuresFirst = nodes.toSorted((a, b) => b.failed - a.failed || (a.node < b.node ? -1 : 1))

  return {
    updatedAtMs: wallMs,
    nodes: mostFailuresFirst.slice(0, MAX_NODES),
    results: [...failures, ...others],
  }
}

function countResults(node: string, results: readonly DataPathResult[]): DataPathNodeCounts {
  const counts = { node, ok: 0, failed: 0, pending: 0, skipped: 0, oldestProbeAtMs: 0 }
  for (const { outcome, probedAtMs } of results) {
    if (outcome === 'ok') {
      counts.ok++
      const isOldest = counts.oldestProbeAtMs === 0 || probedAtMs < counts.oldestProbeAtMs
      if (isOldest) counts.oldestProbeAtMs = probedAtMs
    } else if (outcome === 'pending') {
      counts.pending++
    } else if (isDataPathFailure(outcome)) {
      counts.failed++
    } else if (outcome !== 'closed') {
      counts.skipped++
    }
  }
  return counts
}

/** Builds `status.dataPath`. Returns null if the speaker has nothing to probe. */
export function buildDataPathStatus({ updatedAtMs, nodes, results }: DataPathReport) {
  if (nodes.length === 0) return null

  return {
    updateTime: formatApiTime(updatedAtMs),
    nodes: nodes.map(({ oldestProbeAtMs, ...counts }) => ({
      ...counts,
      ...(oldestProbeAtMs > 0 && { oldestProbeTime: formatApiTime(oldestProbeAtMs) }),
    })),
    results: results.map(serializeResult),
  }
}

/** An RFC 3339 time, in milliseconds since the epoch. Anything else is 0. */
const Time = v.pipe(
  RawText,
  v.transform((text) => Math.max(0, Date.parse(text) || 0)),
)
const NodeName = v.pipe(v.string(), v.regex(DNS_SUBDOMAIN))

const Result = v.pipe(
  v.object({
    service: v.pipe(v.string(), v.regex(SERVICE_KEY)),
    address: v.pipe(
      v.string(),
      v.check((text) => Boolean(parseIp(text))),
    ),
    port: v.pipe(Count, v.maxValue(65_535)),
    protocol: v.picklist(['layer2', 'bgp']),
    node: NodeName,
    outcome: v.picklist(OUTCOMES),
    probeTime: Time,
  } satisfies EntriesOf<StatusField<'results', StatusField<'dataPath'>>>),
  v.transform(({ probeTime, ...result }) => ({ ...result, probedAtMs: probeTime })),
)

const NodeCounts = v.pipe(
  v.object({
    node: NodeName,
    ok: Count,
    failed: Count,
    pending: Count,
    skipped: Count,
    oldestProbeTime: Time,
  } satisfies EntriesOf<StatusField<'nodes', StatusField<'dataPath'>>>),
  v.transform(({ oldestProbeTime, ...counts }) => ({ ...counts, oldestProbeAtMs: oldestProbeTime })),
)

const Status = v.object({
  updateTime: Time,
  nodes: boundedList(NodeCounts, MAX_NODES),
  results: boundedList(Result, MAX_LISTED_DATA_PATH_FAILURES + MAX_LISTED_OTHER_RESULTS),
} satisfies EntriesOf<StatusField<'dataPath'>>)

const OnDemandResult = v.object({
  results: v.pipe(v.custom<unknown>(Array.isArray), boundedList(Result, MAX_ON_DEMAND_DATA_PATH_TARGETS)),
  omitted: Count,
  l2Probe: v.exactOptional(v.object({ status: v.unknown(), isUnconfirmed: v.boolean() })),
})

/** Parses `status.dataPath` of a ConfigurationState, which may come from a compromised node. Skips invalid entries. */
export function parseDataPathReport(state: ConfigurationState): DataPathReport {
  const { updateTime, nodes, results } = parseWithFallbacks(Status, state.status.dataPath)

  // The report has the times of the speaker's clock, which may be wrong. All of them are shifted by the difference
  // between the API server's time of the write and the speaker's. A time of 0 means that there is none, and stays 0.
  const updatedAtMs = updateTime && readServerTimeMs(state, 'updateTime', updateTime)
  const toServerTime = (atMs: number) => (atMs === 0 ? 0 : atMs + updatedAtMs - updateTime)

  return {
    updatedAtMs,
    nodes: nodes.map((node) => ({ ...node, oldestProbeAtMs: toServerTime(node.oldestProbeAtMs) })),
    results: results.map((result) => ({ ...result, probedAtMs: toServerTime(result.probedAtMs) })),
  }
}

/** Builds the JSON body with which a speaker responds to an on-demand probe. */
export function serializeOnDemandDataPathResult({
  results,
  ...rest
}: OnDemandDataPathResult): Partial<Record<keyof OnDemandDataPathResult, unknown>> {
  return { results: results.map(serializeResult), ...rest }
}

/** Parses the response to an on-demand probe, which may come from a compromised node. Returns null if it is invalid. */
export function parseOnDemandDataPathResult(body: unknown): OnDemandDataPathResult | null {
  return parseOrNull(OnDemandResult, body)
}

function serializeResult({ probedAtMs, service, address, port, protocol, node, outcome }: DataPathResult) {
  const probeTime = probedAtMs > 0 && { probeTime: formatApiTime(probedAtMs) }
  return { service, address, port, protocol, node, outcome, ...probeTime }
}
