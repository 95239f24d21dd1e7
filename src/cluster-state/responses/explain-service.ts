// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `metallb explain` for a Service: why it has or lacks an address, and why each node does or does not
 * announce it.
 */

import * as v from 'valibot'
import { explainBackendPods } from '../../diagnostics/backend-checks.ts'
import { buildFact, type ExplainStep } from '../../diagnostics/explain-response.ts'
import { stripFixCommand } from '../../diagnostics/status-findings.ts'
import {
  findUnreadableReason,
  isServiceUnhealthy,
  PROBE_RESULT_LABELS,
  type ServiceState,
  type ServiceStatusRow,
} from '../../diagnostics/status-response.ts'
import type { FindingCode } from '../../findings/catalogue.ts'
import type { Finding, ObjectLabel } from '../../findings/finding.ts'
import { SharerIndex } from '../../ipam/sharer-index.ts'
import { capitalize, endSentence } from '../../lib/sentences.ts'
import { isFleetManaged } from '../../model/fleet/fleet-annotations.ts'
import { formatList } from '../../model/message-format.ts'
import { lenientObject, RawList, RawText } from '../../model/schema.ts'
import { isAnnouncedWithoutEndpoints } from '../../model/service/compatibility.ts'
import { assumeEndpointsOn, type Endpoint } from '../../model/service/endpoint-slice.ts'
import type { Service } from '../../model/service/service.ts'
import { describeSharers } from '../../plan/shared-nodes.ts'
import { collectNonServiceAddresses } from '../non-service-addresses.ts'
import { buildPublishedClusterState } from '../published-cluster-state.ts'
import type { CachedService } from '../service-cache.ts'
import { listLastMoveSteps } from './explain-last-move.ts'
import { listLastOutageSteps } from './explain-last-outage.ts'
import { buildPerNodeExplanationSteps, collectNodeInputs } from './explain-nodes.ts'
import { IMPORT_POLICY_STEP } from './explain-objects.ts'
import { listPoolSteps } from './explain-pool-choice.ts'
import {
  buildClusterNetworkSteps,
  buildClustersStep,
  buildRequestStep,
  isRequestUnknown,
  listClaimSteps,
  listReservationSteps,
} from './explain-request.ts'
import { buildSilentNodeFact, findPublishedSpeakers, findSilentNodes, type SilentNode } from './explain-silent-nodes.ts'
import type { ExplainContext, Explanation } from './explain-types.ts'
import { DIAGNOSTICS_FEATURES } from './features.ts'
import { ServiceDryRunner } from './service-dry-run.ts'
import { buildServiceRow } from './service-status-rows.ts'
import { findFix, formatFix } from './suggest-fix.ts'

export const PODS_STEP_TITLE = 'Pods'
/** Maximum number of recent log entries included in an explanation. */
const MAX_HISTORY_ENTRIES = 8
/**
 * Faults of nodes and speakers. An edit of the Service or the configuration would only work around such a fault. The
 * finding about the fault says how to fix it.
 */
const NODE_FAULTS: ReadonlySet<FindingCode> = new Set([
  'speakerMissing',
  'speakersForbidden',
  'noSpeakerOnEligibleNodes',
  'nodeLost',
  'speakerUnreachable',
  'nodeNetworkUnavailable',
  'noSession',
])

/** The states that are intended, or whose cause a dry run cannot see. */
const STATES_WITHOUT_FIX: ReadonlySet<ServiceState> = new Set([
  'Standby',
  'AdvertisedExternally',
  'AddressInUse',
  'Unreachable',
])

/** The fields that `explain` reads of the leader's log entries. */
const LogEntry = lenientObject({
  ts: RawText,
  level: RawText,
  msg: RawText,
  code: RawText,
  event: RawText,
  service: RawText,
  services: RawList,
})

/** The explained Service. If its endpoints are unknown, `endpoints` has one on every node. */
type Subject = Readonly<{ service: Service; row: ServiceStatusRow; endpoints: readonly Endpoint[] }>

/** Returns the full `metallb explain` report for a LoadBalancer Service that this controller handles. */
export async function explainService(entry: CachedService, context: ExplainContext): Promise<Explanation> {
  const { view, cluster, history, status } = context
  const { service } = entry
  const { model } = view.configuration
  const row =
    status.services.find((candidate) => candidate.service === service.key) ??
    buildServiceRow(entry, view.listAnnouncers())
  const subject = { service, row, endpoints: cluster.endpoints ?? assumeEndpointsOn(model?.nodes.keys() ?? []) }

  const { table, remediation } = await runDryRuns(subject, context)
  const { networks } = collectNonServiceAddresses(view, cluster.serviceCidrs)
  const networkSteps = buildClusterNetworkSteps(remediation?.addresses ?? row.addresses, networks)
  const isInClusterNetwork = networkSteps.length > 0

  const serving = cluster.endpoints?.filter(({ canServe }) => canServe) ?? []
  const deadNodes = listSilentNodesOf(serving, context).filter(({ isConfirmed }) => isConfirmed)
  const concerns: ObjectLabel[] = [`Service ${service.key}`]
  if (isInClusterNetwork) concerns.push(`IPAddressPool ${row.pool}`)
  for (const { node } of deadNodes) concerns.push(`Node ${node}`)

  const steps = [buildRequestStep(service, view), ...networkSteps]
  if (isFleetManaged(service)) {
    const shared = cluster.globalServices?.find((globalService) => globalService.service === service.key)
    steps.push(buildClustersStep(service, model, shared))
  }
  if (table) steps.push(...listClaimSteps(service, table))
  steps.push(...listReservationSteps(row.addresses, status.reservations ?? []))
  if (model && table) steps.push(...listPoolSteps(service, model, table))
  const trafficSteps = await listTrafficSteps(subject, context)
  const outageSteps = listLastOutageSteps(service.key, cluster, Date.parse(status.at))

  return {
    ...summarize(row, status.findings),
    concerns,
    network: row,
    code: row.code,
    // If the Service is healthy, `row.since` is the time at which it got its address. That time is omitted if a node is
    // dead, because a reader would mistake it for the start of the outage.
    since: deadNodes.length > 0 && !isServiceUnhealthy(row) ? null : row.since,
    steps: [...steps, ...trafficSteps, ...listLastMoveSteps(row, context), ...outageSteps],
    history: listRecentDecisions(row, history),
    // A fix is useless if it leaves the Service with an address in the Pod network or the Service network.
    remediation: isInClusterNetwork ? null : remediation,
  }
}

/**
 * Returns the allocations of the other Services and the suggested fix. Both are null if the allocator's input is
 * unknown. The fix is also null if no edit is needed or none is known to help.
 */
async function runDryRuns({ service, row, endpoints }: Subject, context: ExplainContext) {
  const { view, cluster, status } = context
  const { key } = service
  const { model } = view.configuration
  const unreadable = findUnreadableReason(view, 'Namespace', 'AddressReservation', 'LastGoodConfig')
  if (!model || unreadable !== undefined || isRequestUnknown(service, view)) return { table: null, remediation: null }

  // A pending Service may get its Pods later, so its announcer is planned as if they already existed.
  const isServed = endpoints.some(({ canServe }) => canServe) || isAnnouncedWithoutEndpoints(service)
  const assumed = isServed ? endpoints : assumeEndpointsOn(model.nodes.keys())
  const dryRun = new ServiceDryRunner({ view, key, endpoints: assumed, speakers: findPublishedSpeakers(context) })
  const table = await dryRun.buildAllocationTable(model)

  const isFixableState = (isServed || row.state === 'Pending') && !STATES_WITHOUT_FIX.has(row.state)
  const hasNodeFault = status.findings.some(
    ({ code, concerns }) => NODE_FAULTS.has(code) && concerns?.includes(`Service ${key}`),
  )
  const areNodesAndPeersKnown = findUnreadableReason(view, 'Node', 'BGPPeer') === undefined
  const mayEditHelp = isFixableState && !hasNodeFault && areNodesAndPeersKnown

  const fix = mayEditHelp ? await findFix(view, key, dryRun) : null
  const assumesEndpoints = assumed !== cluster.endpoints
  return { table, remediation: fix && formatFix(fix, status.findings, { assumesEndpoints }) }
}

/** Returns the steps that follow a client's traffic, from the announcing nodes to the Pods. */
async function listTrafficSteps(subject: Subject, context: ExplainContext): Promise<readonly ExplainStep[]> {
  const { service, row, endpoints } = subject
  const { view, cluster, status } = context
  const { states } = cluster
  const { model } = view.configuration
  const { sharers, sharingSteps, unreadable } = await readSharers(service, context)

  const clusterState = model && { ...buildPublishedClusterState(model, findPublishedSpeakers(context)), sharers }
  const explained = { ...subject, status, knownEndpoints: cluster.endpoints, clusterState, states }

  const steps: ExplainStep[] = [...sharingSteps]
  if (clusterState && service.ingress.length > 0) {
    const nodeInputs = { ...collectNodeInputs(context), endpoints, clusterState, row, unreadable }
    steps.push(...buildPerNodeExplanationSteps(service, nodeInputs))
  }
  steps.push(...DIAGNOSTICS_FEATURES.flatMap((feature) => feature.explainPath?.(explained) ?? []))
  steps.push(...listPodSteps(subject, context))

  if (row.state === 'Announced') {
    steps.push(...DIAGNOSTICS_FEATURES.flatMap((feature) => feature.explainAnnounced?.(explained) ?? []))
  }
  if (row.announcers?.some(({ protocol }) => protocol === 'bgp')) steps.push(IMPORT_POLICY_STEP)

  return steps
}

/**
 * Returns the step about the Pods of a Service, or no step if the Service works without Pods. If the Pods were not
 * checked, only the endpoints on silent nodes are reported.
 */
function listPodSteps({ service, endpoints }: Subject, context: ExplainContext): readonly ExplainStep[] {
  const { view, cluster } = context
  const warnings = listSilentNodesOf(cluster.endpoints ?? [], context).map((silent) =>
    buildSilentNodeFact(silent, 'the Pods on this node may be down even if Kubernetes lists them as ready'),
  )
  const backends = cluster.backends.get(service.key)
  if (!backends) return warnings.length === 0 ? [] : [{ title: 'Endpoints', facts: warnings }]

  // A Service does not depend on its Pods if it asks to be announced without ready Pods and has none, or if its
  // endpoints come from elsewhere.
  const needsNoPods = isAnnouncedWithoutEndpoints(service)
    ? !backends.pods.some(({ isReady }) => isReady)
    : backends.pods.length === 0 && endpoints.some(({ canServe }) => canServe)
  if (needsNoPods) return []

  const facts = explainBackendPods(backends, view.configuration.model?.nodes.values() ?? [], service)
  const [readinessFact, ...portFacts] = facts
  if (!readinessFact?.ok || warnings.length === 0) return [{ title: PODS_STEP_TITLE, facts }]

  // The number of ready Pods is not good news if some of these Pods may be down.
  const neutralReadinessFact = { ...readinessFact, ok: null }
  return [{ title: PODS_STEP_TITLE, facts: [neutralReadinessFact, ...warnings, ...portFacts] }]
}

/** Returns the silent nodes that have one of the endpoints. Kubernetes needs almost a minute to notice such a node. */
function listSilentNodesOf(endpoints: readonly Endpoint[], context: ExplainContext): readonly SilentNode[] {
  const podNodes = new Set(endpoints.map(({ nodeName }) => nodeName))
  return [...findSilentNodes(context).values()].filter(({ node }) => podNodes.has(node))
}

/** Reads the endpoints of the Services that must use the same nodes as this one, and returns a step that names them. */
async function readSharers({ key }: Service, context: ExplainContext) {
  // All Services are first indexed without endpoints, to find the sharers. Only the sharers' endpoints are then
  // fetched.
  const sharers = new SharerIndex()
  for (const { service } of context.view.services.values()) sharers.set(service.key, { service, endpoints: [] })

  const group = sharers.get(key)
  const unreadable = { ...context.view.unreadable }

  const services = (group ?? []).map(({ service }) => service)
  const fetched = group ? await context.fetchEndpoints(services) : []
  if (!fetched) {
    unreadable.EndpointSlice ??=
      'another Service shares the address, and the endpoints of that Service could not be read'
  }
  for (const [index, service] of services.entries()) {
    sharers.set(service.key, { service, endpoints: fetched?.[index] ?? [] })
  }

  const sharingSteps = group ? [{ title: 'Shared address', facts: [buildFact('note', describeSharers(group))] }] : []
  return { sharers, sharingSteps, unreadable }
}

/** Returns the most recent logged decisions about a Service, oldest first. */
function listRecentDecisions(row: ServiceStatusRow, history: ExplainContext['history']): Explanation['history'] {
  const key = row.service
  const entries = history
    .findEntries(key)
    .map((entry) => v.parse(LogEntry, entry))
    .filter(({ service, services }) => service === key || services.includes(key))

  // The explanation itself says why the Service lacks an address, so the latest warning about that is dropped with its
  // repetitions. All warnings are kept for a Service that has an address but is not announced.
  const isWarningWithCurrentCode = ({ level, code, event }: v.InferOutput<typeof LogEntry>) =>
    level === 'warn' && (code || event) === row.code
  const currentMessage = entries.findLast(isWarningWithCurrentCode)?.msg
  const repeatsExplanation = (entry: v.InferOutput<typeof LogEntry>) =>
    row.state !== 'NotAnnounced' && isWarningWithCurrentCode(entry) && entry.msg === currentMessage

  // The Service's code in parentheses is removed from each message. That code may name only a symptom, and would then
  // contradict the finding, whose code names the cause.
  return entries
    .slice(-MAX_HISTORY_ENTRIES)
    .filter((entry) => !repeatsExplanation(entry))
    .map(({ ts, msg }) => ({ at: ts, message: msg.replace(` (${row.code})`, '') }))
}

/** Returns the summary of a Service and, if a finding states its problem, a headline without that problem. */
function summarize(row: ServiceStatusRow, findings: readonly Finding[]): Pick<Explanation, 'summary' | 'headline'> {
  const format = (variant: ServiceStatusRow) => {
    let text = formatSummary(variant)
    for (const remark of row.remarks ?? []) text = `${endSentence(text)} ${capitalize(remark)}`
    return text
  }

  // A finding states the problem if it has the Service's own code. An error about the Service counts too, because the
  // finding about a root cause replaces the Service's own finding.
  const isProblemStatedByFinding = findings.some(
    ({ code, severity, concerns }) =>
      (code === row.code || severity === 'error') && concerns?.includes(`Service ${row.service}`),
  )

  const summary = format(stripFixCommand(row))
  const hasHeadline = isProblemStatedByFinding && row.message !== '' && row.state !== 'Standby'
  if (!hasHeadline) return { summary }

  const rowWithoutProblem = { ...row, message: '' }
  return { summary, headline: format(rowWithoutProblem) }
}

function formatSummary(row: ServiceStatusRow): string {
  const { state, addresses, pool, message, announcers, check, code } = row
  const cause = message === '' ? '' : `. ${message}`
  const fromPool = pool === null ? '' : ` from pool ${pool}`
  const assigned = `${formatList(addresses)}${fromPool}`

  switch (state) {
    case 'Pending':
      return `it has no address${code === null ? ' yet' : cause}`
    case 'AddressInUse':
      return `it has ${assigned}, but something else uses that address${cause}`
    case 'NotAnnounced':
      return `it has ${assigned}, but no node announces ${row.unannouncedAddress ?? 'it'}${cause}`
    case 'Conflict':
      return `it has ${assigned}, but clients may reach another machine${cause}`
    case 'Unreachable':
      return `it has ${assigned} and is announced, but clients may not get through${cause}`
    case 'Standby':
      return `it has ${assigned}, and other clusters serve the address${cause}`
    case 'ScaledToZero':
      return `it has ${assigned}, and no Pods because its workload is scaled to 0`
    case 'AdvertisedExternally':
      return `it has ${assigned}, and another program is expected to advertise the address`
    case 'RequestRejected':
      return `it keeps ${assigned}, but its current request was rejected${cause}`
    case 'Assigned': {
      const caveat = announcers ? 'no speaker has reported announcing it yet' : 'the announcing node is unknown'
      return `it has ${assigned}, but ${caveat}`
    }
    case 'Announced': {
      const nodes = formatList([...new Set(announcers?.map(({ node }) => node))])
      const probeResult = check ? `, ${PROBE_RESULT_LABELS[check]}` : ''
      return `it has ${assigned}, announced by ${nodes}${probeResult}`
    }
  }
}
