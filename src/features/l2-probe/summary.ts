// SPDX-License-Identifier: Apache-2.0
/** Merges the results of the speakers' ARP/NDP probes into the controller's view of Services. */

import type { RunningSpeakers } from '../../diagnostics/cluster-facts.ts'
import { type L2ProbeSummary, type ServiceStatusRow } from '../../diagnostics/status-response.ts'
import { OTHER_LOAD_BALANCER_REASON } from '../../findings/catalogue.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import { type ConfigurationState } from '../../model/configuration-state.ts'
import { type L2ProbeFailure, type L2ProbeReport, PROBE_FAILURE_CODES, parseL2ProbeReport } from './report.ts'

/** The speakers' reports of their ARP/NDP probe results, keyed by the name of the reporting node. */
export type L2ProbeReportsByNode = ReadonlyMap<string, L2ProbeReport>

/** Parses the ARP/NDP probe results in each speaker's ConfigurationState, keyed by node name. */
export function parseL2ProbeReports(states: readonly ConfigurationState[]): L2ProbeReportsByNode {
  const speakerStates = states.filter((state) => state.node !== '')
  return new Map(speakerStates.map((state) => [state.node, parseL2ProbeReport(state)]))
}

/**
 * Returns the ARP/NDP probe reports of the speakers that are still running. A dead speaker cannot retract its stale
 * report.
 */
export function filterLiveProbeReports(
  reports: L2ProbeReportsByNode | null,
  { model, speakers }: Readonly<{ model: ConfigModel | null; speakers: ReadonlyMap<string, unknown> | null }>,
): L2ProbeReportsByNode {
  const isLive = (node: string) => model?.nodes.get(node)?.isUnreachable === false && speakers?.has(node) !== false
  return new Map([...(reports ?? [])].filter(([node]) => isLive(node)))
}

/**
 * Returns a function that merges the results of ARP/NDP probes into a Service's status row. A failed probe of one of
 * its addresses marks the Service as unhealthy, unless it already has another problem. A Layer 2 Service without a
 * failure gets the probe result in `check`, and in `l2ProbeReason` why it is not verified.
 */
export function createProbeResultMerger(
  reports: L2ProbeReportsByNode,
  speakers?: RunningSpeakers | null,
): (row: ServiceStatusRow) => ServiceStatusRow {
  const failures = findWorstFailures(reports)

  // Has keys such as `192.0.2.1 OK node-1`. The node is included because a result applies only while it announces.
  const resultKeys = new Set<string>()
  for (const { checked } of reports.values()) {
    for (const [ip, { result, node }] of checked) resultKeys.add(`${ip} ${result} ${node}`)
  }

  const hasBacklog = reports.values().some(({ progress }) => progress.pending > 0)
  const explainPending = (owner: string) => {
    if (hasBacklog) return 'the first probe is queued'
    return speakers?.get(owner)?.isUpstream
      ? "MetalLB's speaker announces it, and no probe has run yet"
      : "no probe has run yet. If this lasts two minutes, read the speakers' logs."
  }

  const getAddressCheck = (ip: string, owner: string) => {
    if (resultKeys.has(`${ip} OK ${owner}`)) return 'ok'
    return resultKeys.has(`${ip} Unverified ${owner}`) ? 'unverified' : 'pending'
  }

  const getProbeResult = (row: ServiceStatusRow): Pick<ServiceStatusRow, 'check' | 'l2ProbeReason'> => {
    const owner = row.announcers?.find(({ protocol }) => protocol === 'layer2')?.node
    if (owner === undefined) return {}

    const checks = new Set(row.addresses.map((ip) => getAddressCheck(ip, owner)))
    if (checks.has('pending')) return { check: 'pending', l2ProbeReason: explainPending(owner) }
    return checks.has('unverified')
      ? { check: 'unverified', l2ProbeReason: 'no other speaker has received a reply on that link' }
      : { check: 'ok' }
  }

  return (row) => {
    const failedIp = row.addresses.find((address) => failures.has(address))
    const failure = failures.get(failedIp ?? '')
    if (!failure) return { ...row, ...getProbeResult(row) }

    const isExpectedToReply = row.state === 'Announced' || row.state === 'Assigned' || row.state === 'RequestRejected'
    const hasOtherProblem = row.code === OTHER_LOAD_BALANCER_REASON || !isExpectedToReply
    if (hasOtherProblem) return row

    const state = failure.code === 'addressUnresponsive' ? 'NotAnnounced' : 'Conflict'
    return { ...row, state, code: failure.code, message: `${failedIp}: ${failure.message}`, since: null }
  }
}

/** Returns the most severe failure that any speaker reports for each address. */
function findWorstFailures(reports: L2ProbeReportsByNode): ReadonlyMap<string, L2ProbeFailure> {
  const failures = new Map<string, L2ProbeFailure>()
  for (const report of reports.values()) {
    for (const [ip, failure] of report.failures) {
      if (getSeverityRank(failure) < getSeverityRank(failures.get(ip))) failures.set(ip, failure)
    }
  }
  return failures
}

function getSeverityRank(failure: L2ProbeFailure | undefined): number {
  return failure ? PROBE_FAILURE_CODES.indexOf(failure.code) : PROBE_FAILURE_CODES.length
}

/**
 * Counts the Layer 2 addresses by the result of their ARP/NDP probe, from Service status rows into which the probe
 * results have been merged. Returns null if no address is announced on Layer 2.
 */
export function summarizeL2Probes(
  reports: L2ProbeReportsByNode,
  services: readonly ServiceStatusRow[],
): L2ProbeSummary | null {
  const onLayer2 = services.filter(({ announcers }) => announcers?.some(({ protocol }) => protocol === 'layer2'))
  const checks = new Map(onLayer2.flatMap(({ addresses, check }) => addresses.map((ip) => [ip, check] as const)))
  if (checks.size === 0) return null

  // The merge leaves `check` unset exactly if a probe of the Service has failed.
  const counts = { ok: 0, failed: 0, unverified: 0, pending: 0 }
  for (const check of checks.values()) counts[check ?? 'failed']++

  const messages = new Set(reports.values().map(({ proxyArpMessage }) => proxyArpMessage))
  const warnings = [...messages].filter((message) => message !== '')
  return { ...counts, warnings }
}
