// SPDX-License-Identifier: Apache-2.0
/**
 * Writes and reads the results of a speaker's data path probes (a TCP SYN to a Service through the node that announces
 * it): `status.dataPath` of its ConfigurationState, and the response to an on-demand probe. The size of a report does
 * not depend on the number of Services: it lists a limited number of results, and counts all of them by announcing node.
 */
import { interleaveByTenant } from '../lib/tenant-fair-share.ts'
import { getNestedField, getNestedList, getNestedString, type UnstructuredObject } from '../lib/unstructured.ts'
import { parseIp } from '../net/ip.ts'

/**
 * How probes can fail: no reply, a TCP reset, or an ICMP destination unreachable message. `intermittent` means that they
 * keep alternating between one of these and success.
 */
export const DATA_PATH_FAILURES = ['timeout', 'reset', 'unreachable', 'intermittent'] as const
export type DataPathFailure = (typeof DATA_PATH_FAILURES)[number]

/** Why no probe is sent. `turnedOff` stands for both the annotation of the Service and the flag of the speaker. */
export const DATA_PATH_SKIP_REASONS = [
  'noTcpPort',
  'noPeerOnLink',
  'sourceRanges',
  'noReadyEndpoints',
  'turnedOff',
] as const
export type DataPathSkipReason = (typeof DATA_PATH_SKIP_REASONS)[number]

/** `ok` means that a SYN-ACK arrived, and `pending` that there is no result yet. A failure has been confirmed. */
export type DataPathOutcome = 'ok' | 'pending' | DataPathFailure | DataPathSkipReason
const OUTCOMES: readonly DataPathOutcome[] = ['ok', 'pending', ...DATA_PATH_FAILURES, ...DATA_PATH_SKIP_REASONS]

/** The latest result for one address and port of a Service through one announcing node. */
export type DataPathResult = Readonly<{
  /** `namespace/name`. */
  service: string
  address: string
  /** The TCP port, or 0 if no probe is sent. */
  port: number
  protocol: 'layer2' | 'bgp'
  /** The announcing node through which the probe is sent. The result no longer applies once it stops announcing. */
  node: string
  outcome: DataPathOutcome
  /** Wall-clock time of the probe in milliseconds since the epoch, or 0 if none was sent. */
  probedAtMs: number
}>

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

/** Asks a speaker to probe now: the given Service (`namespace/name`), or with null those that most need a probe. */
export type OnDemandDataPathRequest = Readonly<{ service: string | null }>

/**
 * The fresh results of an on-demand probe, in which `pending` is a failure that is not confirmed yet. `omitted` counts the
 * targets that the speaker did not probe.
 */
export type OnDemandDataPathResult = Readonly<{ results: readonly DataPathResult[]; omitted: number }>

/** Number of targets that one speaker probes for one on-demand request. */
export const MAX_ON_DEMAND_DATA_PATH_TARGETS = 16
/** A speaker rewrites its report at this interval. Readers ignore a report that has missed two of these writes. */
export const DATA_PATH_REPORT_INTERVAL_MS = 300_000
export const MAX_DATA_PATH_REPORT_AGE_MS = 3 * DATA_PATH_REPORT_INTERVAL_MS
/** The API server deletes Events after an hour, so a speaker repeats the Event about a persistent failure. */
export const DATA_PATH_EVENT_INTERVAL_MS = 1_800_000
/** Size limits of `status.dataPath`. `maxItems` in the ConfigurationState CRD matches them. */
export const MAX_LISTED_DATA_PATH_FAILURES = 100
const MAX_LISTED_OTHER_RESULTS = 100
const MAX_NODES = 256

const NODE_PATTERN = /^[a-z0-9][a-z0-9.-]{0,252}$/
const SERVICE_PATTERN = /^[a-z0-9-]{1,63}\/[a-z0-9-]{1,63}$/

/** Reports whether a probe was sent and failed. */
export function isDataPathFailure(outcome: DataPathOutcome): outcome is DataPathFailure {
  return DATA_PATH_FAILURES.some((failure) => failure === outcome)
}

/** Reports whether an outcome is a reason for sending no probe. */
export function isDataPathSkipReason(outcome: DataPathOutcome): outcome is DataPathSkipReason {
  return DATA_PATH_SKIP_REASONS.some((reason) => reason === outcome)
}

/** Returns what identifies the target of a result among those of one speaker. */
export function getDataPathTargetKey({ service, address, port, protocol, node }: DataPathResult): string {
  return `${service} ${address} ${port} ${protocol} ${node}`
}

/**
 * Builds the bounded report from all results of a speaker. If there are too many to list, each namespace gets a fair
 * share of the list. Pending results are only counted.
 */
export function buildDataPathReport(all: Iterable<DataPathResult>, wallMs: number): DataPathReport {
  const results = [...all]
  const select = (isListed: (outcome: DataPathOutcome) => boolean, limit: number) =>
    interleaveByTenant(
      results.filter(({ outcome }) => isListed(outcome)),
      ({ service }) => service,
    )
      .slice(0, limit)
      .map((result) => ({ ...result })) // The prober modifies its results in place.
  const nodes = Array.from(
    Map.groupBy(results, ({ node }) => node),
    ([node, ofNode]) => countResults(node, ofNode),
  )
  return {
    updatedAtMs: wallMs,
    nodes: nodes.toSorted((a, b) => b.failed - a.failed || (a.node < b.node ? -1 : 1)).slice(0, MAX_NODES),
    results: [
      ...select(isDataPathFailure, MAX_LISTED_DATA_PATH_FAILURES),
      ...select((outcome) => outcome === 'ok' || isDataPathSkipReason(outcome), MAX_LISTED_OTHER_RESULTS),
    ],
  }
}

function countResults(node: string, results: readonly DataPathResult[]): DataPathNodeCounts {
  const counts = { node, ok: 0, failed: 0, pending: 0, skipped: 0, oldestProbeAtMs: 0 }
  for (const { outcome, probedAtMs } of results) {
    if (outcome === 'ok' || outcome === 'pending') counts[outcome]++
    else counts[isDataPathFailure(outcome) ? 'failed' : 'skipped']++
    if (outcome === 'ok') counts.oldestProbeAtMs = Math.min(counts.oldestProbeAtMs || probedAtMs, probedAtMs)
  }
  return counts
}

/** Builds `status.dataPath`. Returns null if the speaker has nothing to probe. */
export function buildDataPathStatus({ updatedAtMs, nodes, results }: DataPathReport): UnstructuredObject | null {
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

/** Parses `status.dataPath` of a ConfigurationState, which may come from a compromised node. Skips invalid entries. */
export function parseDataPathReport(state: unknown): DataPathReport {
  const status = getNestedField(state, 'status', 'dataPath')
  const nodes = getNestedList(status, 'nodes')
    .slice(0, MAX_NODES)
    .map((item) => ({
      node: getNestedString(item, 'node'),
      ok: readCount(item, 'ok'),
      failed: readCount(item, 'failed'),
      pending: readCount(item, 'pending'),
      skipped: readCount(item, 'skipped'),
      oldestProbeAtMs: readTime(item, 'oldestProbeTime'),
    }))
  return {
    updatedAtMs: readTime(status, 'updateTime'),
    nodes: nodes.filter(({ node }) => NODE_PATTERN.test(node)),
    results: parseResults(status, MAX_LISTED_DATA_PATH_FAILURES + MAX_LISTED_OTHER_RESULTS),
  }
}

/** Builds the JSON body with which a speaker responds to an on-demand probe. */
export function serializeOnDemandDataPathResult({ results, omitted }: OnDemandDataPathResult): UnstructuredObject {
  return { results: results.map(serializeResult), omitted }
}

/** Parses the response to an on-demand probe, which may come from a compromised node. Returns null if it is invalid. */
export function parseOnDemandDataPathResult(body: unknown): OnDemandDataPathResult | null {
  if (!Array.isArray(getNestedField(body, 'results'))) return null
  return { results: parseResults(body, MAX_ON_DEMAND_DATA_PATH_TARGETS), omitted: readCount(body, 'omitted') }
}

function serializeResult({ probedAtMs, service, address, port, protocol, node, outcome }: DataPathResult) {
  const probeTime = probedAtMs > 0 && { probeTime: formatApiTime(probedAtMs) }
  return { service, address, port, protocol, node, outcome, ...probeTime }
}

function parseResults(parent: unknown, maxCount: number): readonly DataPathResult[] {
  return getNestedList(parent, 'results')
    .slice(0, maxCount)
    .flatMap((item) => parseResult(item) ?? [])
}

function parseResult(item: unknown): DataPathResult | null {
  const read = (field: string) => getNestedString(item, field)
  const [service, address, node, protocol] = [read('service'), read('address'), read('node'), read('protocol')]
  const outcome = OUTCOMES.find((known) => known === read('outcome'))
  const port = readCount(item, 'port')
  if (!outcome || (protocol !== 'layer2' && protocol !== 'bgp') || port > 65_535) return null
  if (!SERVICE_PATTERN.test(service) || !NODE_PATTERN.test(node) || !parseIp(address)) return null
  return { service, address, port, protocol, node, outcome, probedAtMs: readTime(item, 'probeTime') }
}

function readCount(parent: unknown, field: string): number {
  const count = getNestedField(parent, field)
  return typeof count === 'number' && Number.isSafeInteger(count) && count > 0 ? count : 0
}

function readTime(parent: unknown, field: string): number {
  return Math.max(0, Date.parse(getNestedString(parent, field)) || 0)
}

function formatApiTime(wallMs: number): string {
  return `${new Date(wallMs).toISOString().slice(0, 19)}Z`
}
