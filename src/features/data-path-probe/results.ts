// SPDX-License-Identifier: Apache-2.0
/** Selects the results of the speakers' data path probes that still apply to the cluster as it is now. */

import { hasRunningSpeaker } from '../../diagnostics/status-findings.ts'
import type { ClusterOverview, ObservedDataPathResult, ServiceStatusRow } from '../../diagnostics/status-response.ts'
import {
  type DataPathOutcome,
  type DataPathResult,
  isDataPathFailure,
  type OnDemandDataPathProbes,
} from '../../findings/data-path-result.ts'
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
  /** By Service, the time of its oldest failure in any recent report, even in that of a speaker that has died since. */
  failingSinceMs: ReadonlyMap<string, number>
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
 * Returns the results that still apply. A report can contain others: a speaker cannot retract its report once it is
 * dead or cut off from the API server, and it retracts the result for a former announcer only after a delay.
 */
export function collectDataPathResults(
  cluster: Cluster,
  { states, nowMs, onDemand }: DataPathSources,
): CurrentDataPathResults {
  const liveNodes = new Set(cluster.nodes.filter(hasRunningSpeaker).map(({ name }) => name))
  const reportByNode = new Map(states.map((state) => [state.node, parseDataPathReport(state)]))

  const isStale = ({ updatedAtMs }: DataPathReport) => Math.abs(nowMs - updatedAtMs) > MAX_DATA_PATH_REPORT_AGE_MS
  const staleNodes = [...reportByNode].flatMap(([node, report]) => {
    const hasPublished = report.updatedAtMs > 0
    return liveNodes.has(node) && hasPublished && isStale(report) ? node : []
  })

  const isCurrent = createAnnouncerFilter(cluster)
  const nodesWithTraffic = new Set([
    ...cluster.nodes.flatMap(({ name, announces }) => (announces?.layer2 || announces?.bgp ? name : [])),
    ...cluster.services.flatMap(({ balancingTargets = [] }) => balancingTargets),
  ])

  // `from` is the node that sends a probe, and `node` is the node through which the probe goes.
  const bySpeaker = [...liveNodes].map((from) => {
    const report = reportByNode.get(from)
    const { results: published, nodes: counts } = report && !isStale(report) ? report : { results: [], nodes: [] }

    // The result of an on-demand probe replaces the published result for the same target.
    const fresh = onDemand?.results.get(from) ?? []
    const byTarget = new Map([...published, ...fresh].map((result) => [getDataPathTargetKey(result), result]))
    const merged = [...byTarget.values()]

    // A Map keeps the order of insertion, so the targets that only an on-demand probe has covered come last.
    const onlyFresh = merged.slice(published.length)

    // The counts of a report include its listed results, which must not be counted twice.
    const unlisted = subtractListed(counts, [...published, ...onlyFresh])
    return {
      listed: merged.flatMap((result) => (liveNodes.has(result.node) && isCurrent(result) ? { ...result, from } : [])),
      unlisted: unlisted.filter(({ node }) => liveNodes.has(node) && nodesWithTraffic.has(node)),
    }
  })

  const recent = [...reportByNode.values()].flatMap((report) => (isStale(report) ? [] : report.results))
  const failures = recent.filter(({ outcome }) => isDataPathFailure(outcome))
  const oldestLast = failures.toSorted((a, b) => b.probedAtMs - a.probedAtMs)

  return {
    failingSinceMs: new Map(oldestLast.map(({ service, probedAtMs }) => [service, probedAtMs])),
    listed: bySpeaker.flatMap(({ listed }) => listed),
    unlisted: bySpeaker.flatMap(({ unlisted }) => unlisted),
    staleNodes,
  }
}

/**
 * Compares the results with the announced paths. `unreported` counts the paths of which no speaker knows, for example
 * because they are new or their probing speaker is down. `names` has the paths that certainly have no result, such as
 * `shop/web through node-1`.
 */
export function findUnprobedPaths(
  rows: readonly ServiceStatusRow[],
  { listed, unlisted }: CurrentDataPathResults,
): Readonly<{ unreported: number; names: readonly string[] }> {
  const byPath = Map.groupBy(listed, ({ service, node }) => `${service} through ${node}`)

  // `missing` gets one entry for each address that should have a listed result through a node, but has none.
  const missing: Readonly<{ name: string; node: string }>[] = []
  for (const row of rows.filter(isAnnounced)) {
    const announcementsByNode = Map.groupBy(listProbedNodes(row), (probed) => probed.node)
    for (const [node, announcements] of announcementsByNode) {
      const name = `${row.service} through ${node}`
      const probedAddresses = new Set(byPath.get(name)?.map(({ address }) => address))

      // With Layer 2, a node announces all addresses. With BGP, it may send routes of only one IP family.
      const isLayer2 = announcements.some(({ protocol }) => protocol === 'layer2')
      const expectedCount = isLayer2 ? row.addresses.length : 1
      const missingCount = expectedCount - probedAddresses.size
      for (let added = 0; added < missingCount; added++) missing.push({ name, node })
    }
  }

  // A path without a listed result may still have a result that its speaker has only counted.
  const names = new Set<string>()
  let unreported = 0
  for (const [node, paths] of Map.groupBy(missing, (path) => path.node)) {
    const counts = unlisted.filter((ofSpeaker) => ofSpeaker.node === node)
    const finished = counts.reduce((sum, { ok, failed, skipped }) => sum + ok + failed + skipped, 0)
    const unfinished = counts.reduce((sum, { pending }) => sum + pending, 0)
    unreported += Math.max(0, paths.length - finished - unfinished)

    // The counts of the unlisted results do not say which paths they cover. A path without a listed result is therefore
    // certain to be unprobed only if none of the counted probes has finished.
    if (finished === 0) {
      for (const { name } of paths) names.add(name)
    }
  }

  return { unreported, names: [...names] }
}

/** Returns the Services of which at least one probe succeeds, on any address, port or node. */
export function findServicesWithSuccess(
  rows: readonly ServiceStatusRow[],
  { listed, unlisted }: CurrentDataPathResults,
): ReadonlySet<string> {
  const passed = listed.filter(({ outcome }) => outcome === 'ok' || outcome === 'intermittent')

  // A speaker lists only some of its successes, and counts the rest. If a node has counted successes and no failed or
  // pending probes, every Service on that node is taken to pass.
  const failingNodes = new Set(listed.flatMap(({ node, outcome }) => (isDataPathFailure(outcome) ? node : [])))
  const passingNodes = new Set(
    unlisted.flatMap(({ node, ok, failed, pending }) => (ok > 0 && failed + pending === 0 ? node : [])),
  ).difference(failingNodes)
  const counted = rows.filter((row) => listProbedNodes(row).some(({ node }) => passingNodes.has(node)))

  return new Set([...passed, ...counted].map(({ service }) => service))
}

/** Returns the Services that have left a probe on an eBPF data plane unanswered, and that no other probe has reached. */
export function findInconclusiveServices(
  rows: readonly ServiceStatusRow[],
  { listed, unlisted }: CurrentDataPathResults,
): readonly ServiceStatusRow[] {
  const byService = Map.groupBy(listed, ({ service }) => service)
  const nodesWithUnlistedSuccess = new Set(unlisted.flatMap(({ node, ok }) => (ok > 0 ? node : [])))

  return rows.filter((row) => {
    const results = byService.get(row.service) ?? []
    const outcomes = new Set(results.map(({ outcome }) => outcome))
    if (!outcomes.has('noReplyWithEbpf') || outcomes.has('ok')) return false

    // The result through another of the Service's nodes may be among the successes that a speaker has only counted.
    const otherNodes = listProbedNodes(row).filter(({ node }) => results.every((result) => result.node !== node))
    return !otherNodes.some(({ node }) => nodesWithUnlistedSuccess.has(node))
  })
}

/** Returns the field of the counts to which an outcome contributes. */
export function getCountField(outcome: Exclude<DataPathOutcome, 'closed'>): CountField {
  if (isDataPathFailure(outcome)) return 'failed'
  return isDataPathSkipReason(outcome) ? 'skipped' : outcome
}

/**
 * Reports whether at least one address of a Service is announced. Otherwise, any problem of the Service is reported
 * already, and would also explain a failed probe.
 */
function isAnnounced({ state, unannouncedAddress }: ServiceStatusRow): boolean {
  return state === 'Announced' || state === 'RequestRejected' || unannouncedAddress !== undefined
}

/** Returns the announcers of a Service, and the nodes over which its Layer 2 owner balances it. */
function listProbedNodes({ announcers, balancingTargets = [] }: ServiceStatusRow) {
  const targets = announcers?.some(({ protocol }) => protocol === 'layer2') ? balancingTargets : []
  return [...(announcers ?? []), ...targets.map((node) => ({ node, protocol: 'layer2' }))]
}

/** Returns a function that tells whether a result is about a current address and announcer of its Service. */
function createAnnouncerFilter({ services, mayBgpBeSampled }: Cluster): (result: DataPathResult) => boolean {
  const rows = new Map(services.filter(isAnnounced).map((row) => [row.service, row]))
  return ({ service, address, protocol, node }) => {
    const row = rows.get(service)
    if (!row?.addresses.includes(address) || address === row.unannouncedAddress) return false

    // In a large cluster, the row may list only one of the BGP announcers, so a result through any node is accepted.
    const announcers = listProbedNodes(row)
    if (protocol === 'bgp' && mayBgpBeSampled) return announcers.some((announcer) => announcer.protocol === 'bgp')
    return announcers.some((announcer) => announcer.protocol === protocol && announcer.node === node)
  }
}

/**
 * Subtracts the given results from the counts. A result of an on-demand probe is newer than the counts, which may still
 * include its target as pending. Such a result is subtracted from the pending count. Closed ports are skipped, because
 * the counts never include them.
 */
function subtractListed(
  nodes: readonly DataPathNodeCounts[],
  results: readonly DataPathResult[],
): readonly DataPathNodeCounts[] {
  const remaining = new Map(nodes.map((counts) => [counts.node, { ...counts }]))
  for (const { node, outcome } of results) {
    const counts = remaining.get(node)
    if (!counts || outcome === 'closed') continue

    const field = getCountField(outcome)
    if (counts[field] > 0) counts[field]--
    else if (counts.pending > 0) counts.pending--
  }

  return [...remaining.values()]
}
