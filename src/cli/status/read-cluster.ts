// SPDX-License-Identifier: Apache-2.0
/** Computes the responses of `status` and `doctor` from API objects. */

import { hasSharedService } from '../../cluster-state/responses/cluster-overview.ts'
import {
  buildDoctorResponse,
  buildStatusResponse,
  type StatusWithSymptoms,
} from '../../cluster-state/responses/status-and-doctor-responses.ts'
import { EndpointReader, fetchServiceEndpoints } from '../../cluster-state/service-endpoints.ts'
import type { StatusSources } from '../../cluster-state/status-sources.ts'
import { readLastGoodConfigMap } from '../../daemon/last-good-configmap.ts'
import type { DoctorCheckResult, DoctorResponse } from '../../diagnostics/run-doctor-checks.ts'
import type { StatusResponse } from '../../diagnostics/status-response.ts'
import { type Finding, namesFailingController, namesUnresponsiveNode } from '../../findings/finding.ts'
import type { ApiResource } from '../../kube/api-resources.ts'
import type { Clock } from '../../lib/clock.ts'
import { formatApproximateAge } from '../../lib/time-format.ts'
import type { Endpoint } from '../../model/service/endpoint-slice.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { describeError } from '../cluster/describe-error.ts'
import { getClusterTimeMs } from '../cluster/installation.ts'
import { readHistory } from '../history/read-history.ts'
import type { NamespacedName } from '../object-arguments.ts'
import { buildClusterView } from './build-cluster-view.ts'
import { collectCliFacts, listNetworkPolicies, mayHavePluginPolicies } from './collect-cli-facts.ts'
import { describeUnreportedSpeakers } from './daemon-access.ts'
import { listClusterObjects, ReadFailures, type ServiceSelection } from './list-cluster-objects.ts'
import {
  type ControllerState,
  describeVersionSkew,
  type FreshReportRequest,
  readControllerState,
} from './read-controller-state.ts'

/** A cluster as the CLI has read it. */
export type ClusterReading = Readonly<{
  sources: StatusSources
  controller: ControllerState
  /** What the user must know before reading any result, such as that no controller is the leader. */
  warnings: readonly string[]
}>

/**
 * The options for reading a cluster. If `fresh` is set, the leader is asked for a fresh report; pass `{}` for the
 * defaults. If `service` is set, the endpoints of that Service are read as well.
 *
 * A command sets `reportsMissingCrds` if it shows missing CRDs as findings. A missing CRD then causes neither an error
 * nor a warning.
 *
 * With `selection`, no other Service is read. Only the status rows of the selected Services are then valid.
 * Likewise, only the rows that do not depend on the `skipped` resources are valid. A command that shows neither
 * findings nor incidents sets `skipsHistory`, because the history can be large.
 */
export type ReadOptions = Readonly<{
  fresh?: FreshReportRequest
  service?: NamespacedName
  reportsMissingCrds?: boolean
  selection?: ServiceSelection
  skipped?: readonly ApiResource[]
  skipsHistory?: boolean
}>

/** The finding that no controller holds the Lease. */
export const NO_LEADER_FINDING: Finding = {
  code: 'noLeader',
  severity: 'error',
  message:
    'No controller is the leader. ' +
    'New Services get no address, and the status of existing ones is not updated. ' +
    'Read the events and the logs of the controller Pods.',
  fix: '',
  concerns: [],
  group: 'cluster',
}

const MIN_REFRESH_PAUSE_MS = 2000
const PAUSE_PER_READ_TIME = 3

/**
 * Returns the pause before the next refresh. A refresh lists all objects again, so a slow read earns a longer pause.
 */
export function computeRefreshPauseMs(readMs: number): number {
  return Math.max(MIN_REFRESH_PAUSE_MS, PAUSE_PER_READ_TIME * readMs)
}

/**
 * Reads everything that the diagnostics need. What could not be read is named in the view's `unreadable`. Throws a
 * KubeError if Services or the configuration cannot be listed, or an OperationalError if nothing is installed.
 */
export async function readCluster(cluster: Cluster, clock: Clock, options: ReadOptions = {}): Promise<ClusterReading> {
  const { api } = cluster
  const { reportsMissingCrds: callerShowsMissingCrds = false, selection, skipped } = options
  const namespace = await cluster.findMetallbNamespace()
  const failures = new ReadFailures()

  const controllerRead = readControllerState(cluster, { clock, failures, fresh: options.fresh })
  // A failure of `controllerRead` is ignored here, because `Promise.all` throws it below.
  const otherServiceKeys = controllerRead.then(
    (state) => listNeededOtherServices(state, failures, options),
    () => [],
  )

  const [objects, reported, history, endpoints = null] = await Promise.all([
    listClusterObjects(
      cluster,
      { namespace, toleratesMissingCrds: callerShowsMissingCrds, selection, skipped, otherServiceKeys },
      failures,
    ),
    controllerRead,
    options.skipsHistory ? null : readHistory(cluster),
    options.service && failures.tolerate('EndpointSlice', fetchServiceEndpoints(api, options.service)),
  ])
  const controller = options.service && endpoints ? dropOutdatedPods(reported, options.service, endpoints) : reported

  const { leader, report } = controller
  const nowMs = getClusterTimeMs(cluster, clock)
  recordUnknownState(failures, controller, describeUnreportedSpeakers(objects, nowMs))

  const readLastGood = () => failures.tolerate('LastGoodConfig', readLastGoodConfigMap({ api, namespace }))
  const hasLeader = leader !== null
  const view = await buildClusterView({ objects, failures, namespace, clock, report, hasLeader, readLastGood })

  // Without a shared Service, GlobalServices are listed only to find out whether their CRD is missing.
  if (!hasSharedService(view)) delete failures.reasons.GlobalService

  const isReportCurrent = failures.reasons.ControllerReport === undefined
  const currentReport = isReportCurrent ? report : null
  const facts = await collectCliFacts(cluster, {
    objects,
    failures,
    nowMs,
    clock,
    view,
    report: currentReport,
    endpoints,
  })

  const endpointReader = new EndpointReader(api)
  const hasUnreadableInputs = Object.keys(failures.reasons).length > 0
  const sources = {
    view: { ...view, ...(hasUnreadableInputs && { unreadable: failures.reasons }) },
    cluster: { ...facts, ...(history && { history }) },
    l2Statuses: objects.l2Statuses,
    listNetworkPolicies: (tenant: string) => listNetworkPolicies(cluster, tenant),
    mayHavePluginPolicies: () => mayHavePluginPolicies(cluster),
    fetchEndpoints: (services: readonly NamespacedName[]) =>
      new ReadFailures().tolerate('EndpointSlice', endpointReader.fetch(services)),
    leader: () => leader?.identity ?? null,
    certificate: () => currentReport?.certificate ?? null,
    nowMs,
  }

  const crdWarnings = callerShowsMissingCrds ? [] : [...failures.missingCrds.values()].map(describeError).toSorted()
  return { sources, controller, warnings: [...listWarnings(controller, failures), ...crdWarnings] }
}

/**
 * Returns the Services other than LoadBalancers that must be read, as `namespace/name`. Returns null if no current
 * report names them, so that all must be read.
 */
function listNeededOtherServices(
  { report }: ControllerState,
  { reasons }: ReadFailures,
  { service }: ReadOptions,
): readonly string[] | null {
  if (!report?.diagnosedOtherServices || reasons.ControllerReport !== undefined) return null
  return [...report.diagnosedOtherServices, ...(service ? [`${service.namespace}/${service.name}`] : [])]
}

/** Records the inputs that are unknown because a daemon does not provide them, even if every request has succeeded. */
function recordUnknownState({ reasons }: ReadFailures, controller: ControllerState, unreported: string | null): void {
  if (controller.missingLeader !== null) reasons.Leader = 'no controller is the leader'
  if (!controller.report && reasons.ControllerReport !== undefined) {
    reasons.LoadBalancerClasses = reasons.ControllerReport
  }
  if (unreported !== null) reasons.SpeakerState = unreported
}

/** Removes a Service's Pods from a published report if its endpoints show that their readiness has changed since. */
export function dropOutdatedPods(
  controller: ControllerState,
  { namespace, name }: NamespacedName,
  endpoints: readonly Endpoint[],
): ControllerState {
  const { report, isFresh } = controller
  if (!report || isFresh) return controller

  const hasReadyEndpointNow = endpoints.some(({ canServe }) => canServe)
  const backends = report.backends.filter((entry) => {
    const isOtherService = entry.service !== `${namespace}/${name}`
    if (isOtherService) return true

    const hadReadyPod = entry.backends.pods.some(({ isReady }) => isReady)
    const isStillAccurate = hadReadyPod === hasReadyEndpointNow
    return isStillAccurate
  })
  return { ...controller, report: { ...report, backends } }
}

/** Returns the warnings about the leader, its report, its version and the last valid configuration. */
function listWarnings({ missingLeader, report }: ControllerState, failures: ReadFailures): readonly string[] {
  const { Lease: leaseProblem, ControllerReport: reportProblem, LastGoodConfig: lastGoodProblem } = failures.reasons
  const reportConsequence = report
    ? ''
    : ". The controller's --lb-class and --compatibility are unknown, so only the Services that it has already handled are shown."

  return [
    missingLeader,
    leaseProblem && `cannot tell whether a controller is the leader: ${leaseProblem}`,
    reportProblem && `${reportProblem}${reportConsequence}`,
    report && describeVersionSkew(report.version),
    lastGoodProblem && `cannot read the last valid configuration, which may still be in use: ${lastGoodProblem}`,
  ].filter((warning) => typeof warning === 'string')
}

/**
 * Builds the `status` response. Its `version` is that of the controller, if the controller has reported one. A caller
 * that already has the result of `buildStatusWithSymptoms` for this reading passes it as `prebuiltStatus`.
 */
export async function buildClusterStatus(
  { sources, controller }: ClusterReading,
  prebuiltStatus?: StatusWithSymptoms,
): Promise<StatusResponse> {
  const status = await buildStatusResponse(sources, prebuiltStatus)
  // The reasons why these three inputs are unreadable must be added to `unchecked` here. Only the CLI reads these
  // inputs, so `buildStatusResponse` does not list them.
  const { Lease, GlobalService, LastGoodConfig } = sources.view.unreadable ?? {}
  const unchecked = [Lease, ...status.unchecked, GlobalService, LastGoodConfig].flatMap((reason) => reason ?? [])

  return {
    ...status,
    version: controller.report?.version ?? status.version,
    findings: controller.missingLeader === null ? status.findings : insertNoLeaderFinding(status.findings),
    unchecked: [...new Set(unchecked)],
  }
}

/** Inserts the finding about the missing leader after its possible causes: unresponsive nodes and failing controllers. */
function insertNoLeaderFinding(findings: StatusResponse['findings']): StatusResponse['findings'] {
  const position =
    findings.findLastIndex((finding) => namesUnresponsiveNode(finding) || namesFailingController(finding)) + 1
  return findings.toSpliced(position, 0, NO_LEADER_FINDING)
}

/** Builds the `doctor` response, with additional checks for a missing leader and for unreadable inputs. */
export async function buildClusterDoctorResponse({ sources, controller }: ClusterReading): Promise<DoctorResponse> {
  const response = await buildDoctorResponse(sources)
  const readErrors = sources.view.unreadable
  const checks = [
    ...listUnknownCheck('GlobalServices', readErrors?.GlobalService),
    ...listUnknownCheck('Last valid configuration', readErrors?.LastGoodConfig),
    ...response.checks,
  ]

  const subject = 'Leader election'
  if (controller.missingLeader === null) {
    return { ...response, checks: [...listUnknownCheck(subject, readErrors?.Lease), ...checks] }
  }

  const failed: DoctorCheckResult = {
    group: 'cluster',
    subject,
    result: 'failed',
    summary: readErrors?.Lease ?? 'no controller is the leader',
    notChecked: [],
    findings: [response.findings.length], // The index of the finding that is added.
  }
  return { ...response, findings: [...response.findings, NO_LEADER_FINDING], checks: [failed, ...checks] }
}

/** Returns an unknown check if there is a reason why its input could not be read. */
function listUnknownCheck(subject: string, reason: string | undefined): readonly DoctorCheckResult[] {
  if (reason === undefined) return []
  return [{ group: 'cluster', subject, result: 'unknown', summary: reason, findings: [], notChecked: [] }]
}

/** Says how old the results from a published report are. Returns null if no published report was used. */
export function describeReportAge({ sources, controller: { publishedMs } }: ClusterReading): string | null {
  if (!publishedMs || sources.view.unreadable?.ControllerReport !== undefined) return null

  const age = formatApproximateAge(publishedMs, sources.nowMs)
  return `The controller last checked the webhooks, kube-proxy and the Services' Pods ${age} ago.`
}
