// SPDX-License-Identifier: Apache-2.0
/**
 * Reads whether a controller is the leader, and its report. Operators get a fresh report, and others the published one.
 */
import {
  CONTROLLER_REPORT_CONFIG_MAP,
  CONTROLLER_REPORT_KEY,
  type ControllerReport,
  MAX_REPORT_AGE_MS,
  parseControllerReport,
} from '../../cluster-state/controller-report.ts'
import { CONFIG_MAPS } from '../../kube/api-resources.ts'
import { getObject } from '../../kube/objects.ts'
import { awaitWithTimeout, type Clock } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import { readServerTimeMs } from '../../lib/kube-json.ts'
import { formatApproximateAge } from '../../lib/time-format.ts'
import { getNestedList, tryParseJson } from '../../lib/unstructured.ts'
import { VERSION } from '../../lib/version.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { describeMissingLeader, getClusterTimeMs, type Leader, readLeader } from '../cluster/installation.ts'
import { requestLiveApi } from '../live/client.ts'
import { isLeaderChanging } from './leader-change.ts'
import type { ReadFailures } from './list-cluster-objects.ts'

/** Asks for a fresh report. `service` (`namespace/name`) has its Pods checked first. `refresh` bypasses all caches. */
export type FreshReportRequest = Readonly<{ service?: string; refresh?: boolean }>

export type ControllerState = Readonly<{
  /** The active leader, or null if there is none or the Lease is unreadable. */
  leader: Leader | null
  /**
   * A message that no controller is the leader, with the state of the Pods. It is null if there is a leader, if a
   * controller is about to take over, or if the Lease is unreadable.
   */
  missingLeader: string | null
  /** The report, even if it is stale. In that case the input `ControllerReport` is recorded as unreadable. */
  report: ControllerReport | null
  /** Whether the leader built the report for this command. */
  isFresh: boolean
  /** When the report was written, by the API server's clock. A fresh report has none. */
  publishedMs?: number
  /** The leader's recent log entries about the requested Service. Only a fresh report has any. */
  history: readonly unknown[]
}>

type ControllerStateOptions = Readonly<{ clock: Clock; failures: ReadFailures; fresh?: FreshReportRequest | undefined }>

/** The controller takes up to 1.5 s for its Pod probes, and up to 5.5 s for lookups that are not cached. */
const FRESH_REPORT_TIMEOUT_MS = 2000
const REFRESHED_REPORT_TIMEOUT_MS = 6000

/**
 * Reads the Lease and the report. With `fresh`, the leader is asked for a report first. Otherwise, or if that fails,
 * the report published in the ConfigMap is used, and `failures` records whether it is missing or stale. Sends only GET
 * requests unless `fresh` is given.
 */
export async function readControllerState(
  cluster: Cluster,
  { clock, failures, fresh }: ControllerStateOptions,
): Promise<ControllerState> {
  const name = { namespace: await cluster.findMetallbNamespace(), name: CONTROLLER_REPORT_CONFIG_MAP }
  const [holder, configMap] = await Promise.all([
    failures.tolerate('Lease', readLeader(cluster, clock)),
    failures.tolerate('ControllerReport', getObject(cluster.api, CONFIG_MAPS, name)),
  ])

  const leader = holder?.isActive ? holder : null
  const response = leader && fresh && (await requestFreshReport(cluster, clock, fresh))
  if (response) {
    delete failures.reasons.ControllerReport
    return { ...response, leader, missingLeader: null, isFresh: true }
  }

  const report = parseControllerReport(tryParseJson(configMap?.data?.[CONTROLLER_REPORT_KEY] ?? ''))
  const publishedMs = readServerTimeMs(configMap, CONTROLLER_REPORT_KEY, report?.at)

  const isLeaseKnown = failures.reasons.Lease === undefined
  const nowMs = getClusterTimeMs(cluster, clock)
  const isReportFromLeader = leader?.identity === report?.leader
  const isBetweenLeaders =
    isLeaseKnown && !isReportFromLeader && (await isLeaderChanging(cluster, { hasLeader: leader !== null, nowMs }))

  // The author of the report is compared with the leader only once it is settled who leads. During a change, the
  // former leader's report stays valid, and a missing leader is not a problem.
  const isLeaderSettled = isLeaseKnown && !isBetweenLeaders
  const problem = checkReport(report, { nowMs, publishedMs, ...(isLeaderSettled && { leader }) })
  if (problem !== null) failures.reasons.ControllerReport ??= problem

  const missingLeader = isLeaderSettled && !leader ? await describeMissingLeader(cluster) : null
  return { leader, missingLeader, report, isFresh: false, publishedMs, history: [] }
}

/** Returns a warning if the controller's version is not that of the CLI, and otherwise null. */
export function describeVersionSkew(controllerVersion: string): string | null {
  if (controllerVersion === VERSION) return null
  return `version skew: this CLI is ${VERSION}, but the controller is ${controllerVersion}, so results may differ`
}

/**
 * Returns why a published report cannot be relied on, or null if it can. `leader` is null if no controller leads, and
 * absent if it is unknown who leads.
 */
function checkReport(
  report: ControllerReport | null,
  { nowMs, publishedMs, leader }: Readonly<{ nowMs: number; publishedMs: number; leader?: Leader | null }>,
): string | null {
  if (!report) return `the controller has not published its report (ConfigMap ${CONTROLLER_REPORT_CONFIG_MAP})`

  const stale = `the controller's report is stale: it is ${formatApproximateAge(publishedMs, nowMs)} old`
  const isLeaderKnown = leader !== undefined
  if (isLeaderKnown && leader?.identity !== report.leader) return `${stale}, and comes from a former leader`
  return Math.abs(nowMs - publishedMs) > MAX_REPORT_AGE_MS ? stale : null
}

/**
 * Asks the leader for a fresh report. Returns null if the user is no operator or the leader does not respond in time.
 */
export async function requestFreshReport(
  cluster: Cluster,
  clock: Clock,
  { service = '', refresh = false }: FreshReportRequest,
): Promise<Pick<ControllerState, 'report' | 'history'> | null> {
  const request = requestLiveApi(cluster, 'report', { service, refresh: String(refresh) }).catch((error: unknown) => {
    if (error instanceof OperationalError) return null
    throw error
  })
  const timeoutMs = refresh ? REFRESHED_REPORT_TIMEOUT_MS : FRESH_REPORT_TIMEOUT_MS
  const response = await awaitWithTimeout(clock, timeoutMs, request)

  const report = parseControllerReport(response)
  return report && { report, history: getNestedList(response, 'history') }
}
