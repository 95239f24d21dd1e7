// SPDX-License-Identifier: Apache-2.0
/** Selects the results of the speakers' data path probes that still apply to the cluster as it is now. */

import {
  type DataPathOutcome,
  type DataPathResult,
  isDataPathFailure,
  type OnDemandDataPathProbes,
} from '../../diagnostics/data-path-result.ts'
import type { ClusterOverview, NodeStatusRow, ObservedDataPathResult } from '../../diagnostics/status-response.ts'
import { type ConfigurationState } from '../../model/configuration-state.ts'
import {
  type DataPathNodeCounts,
  type DataPathReport,
  getDataPathTargetKey,
  isDataPathSkipReason,
  MAX_DATA_PATH_REPORT_AGE_MS,
  parseDataPathReport,
} from './report.ts'

export type CurrentDataPathResults = Readonly<{
  listed: readonly ObservedDataPathResult[]
  /** The results that speakers have only counted, with one entry for each speaker and announcing node. */
  unlisted: readonly DataPathNodeCounts[]
  /** The running speakers whose report was ignored because of its age. */
  staleNodes: readonly string[]
}>

export type DataPathSources = Readonly<{
  /** The ConfigurationStates. */
  states: readonly ConfigurationState[]
  nowMs: number
  onDemand?: OnDemandDataPathProbes | undefined
}>

type Cluster = Pick<ClusterOverview, 'nodes' | 'services'> &
  Readonly<{
    /** Whether the cluster is so large that only one of the nodes that announce a Service by BGP may report it. */
    mayBgpBeSampled: boolean
  }>
type CountField = 'ok' | 'failed' | 'pending' | 'skipped'

/**
 * Returns the results that count. A speaker cannot retract its report once it is dead or cut off from the API server,
 * and retracts the result for a former announcer only after a delay.
 */
export function collectDataPathResults(
  cluster: Cluster,
  { states, nowMs, onDemand }: DataPathSources,
): CurrentDataPathResults {
  const live = new Set(cluster.nodes.filter(hasRunningSpeaker).map(({ name }) => name))
  const published = new Map(states.map((state) => [state.node, parseDataPathReport(state)]))
  const isStale = ({ updatedAtMs }: DataPathReport) => Math.abs(nowMs - updatedAtMs) > MAX_DATA_PATH_REPORT_AGE_MS
  const staleNodes = [...published].flatMap(([node, report]) =>
    live.has(node) && report.updatedAtMs > 0 && isStale(report) ? node : [],
  )
  const isCurrent = createAnnouncerFilter(cluster)
  const announcing = new Set(
    cluster.nodes.flatMap(({ name, announces }) => (announces?.layer2 || announces?.bgp ? name : [])),
  )
  const bySpeaker = [...live].map((from) => {
    const report = published.get(from)
    const { results, nodes } = report && !isStale(report) ? report : { results: [], nodes: [] }
    const fresh = onDemand?.results.get(from) ?? []
    const merged = [...new Map([...results, ...fresh].map((result) => [getDataPathTargetKey(result), result])).values()]
    return {
      listed: merged.flatMap((result) => (live.has(result.node) && isCurrent(result) ? { ...result, from } : [])),
      unlisted: subtractListed(nodes, [...results, ...merged.slice(results.length)]).filter(
        ({ node }) => live.has(node) && announcing.has(node),
      ),
    }
  })
  return {
    listed: bySpeaker.flatMap(({ listed }) => listed),
    unlisted: bySpeaker.flatMap(({ unlisted }) => unlisted),
    staleNodes,
  }
}

/** Returns the field of the counts to which an outcome contributes. */
export function getCountField(outcome: DataPathOutcome): CountField {
  if (isDataPathFailure(outcome)) return 'failed'
  return isDataPathSkipReason(outcome) ? 'skipped' : outcome
}

function hasRunningSpeaker({ ready, speaker }: NodeStatusRow): boolean {
  return ready && speaker !== false
}

/** Returns a function that tells whether a result is about a current address and announcer of its Service. */
function createAnnouncerFilter({ services, mayBgpBeSampled }: Cluster): (result: DataPathResult) => boolean {
  // Any other state has a cause that is reported already, and that also explains a failed probe.
  const announced = services.filter(({ state }) => state === 'Announced' || state === 'RequestRejected')
  const rows = new Map(announced.map((row) => [row.service, row]))
  return ({ service, address, protocol, node }) => {
    const row = rows.get(service)
    if (!row?.addresses.includes(address)) return false
    const isAnyNode = protocol === 'bgp' && mayBgpBeSampled
    return row.announcers?.some((one) => one.protocol === protocol && (isAnyNode || one.node === node)) ?? false
  }
}

/** A result that only an on-demand probe lists may still be counted as pending. */
function subtractListed(
  nodes: readonly DataPathNodeCounts[],
  results: readonly DataPathResult[],
): readonly DataPathNodeCounts[] {
  const remaining = new Map(nodes.map((counts) => [counts.node, { ...counts }]))
  for (const { node, outcome } of results) {
    const [counts, field] = [remaining.get(node), getCountField(outcome)]
    if (counts && counts[field] > 0) counts[field]--
    else if (counts && counts.pending > 0) counts.pending--
  }
  return [...remaining.values()]
}
