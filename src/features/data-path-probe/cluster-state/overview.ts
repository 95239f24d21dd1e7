// SPDX-License-Identifier: Apache-2.0
/** Adds the results of the speakers' data path probes to the cluster overview, and prepares them for the doctor check. */

import * as v from 'valibot'
import type { StatusSources } from '../../../cluster-state/status-sources.ts'
import { explainsFailedConnections } from '../../../diagnostics/backend-checks.ts'
import type { FullSnapshot } from '../../../diagnostics/checks/check.ts'
import { type ClusterFacts } from '../../../diagnostics/cluster-facts.ts'
import { readLastWriteMs } from '../../../diagnostics/rollout.ts'
import { compareServiceRows, type ObservedDataPathResult } from '../../../diagnostics/status-response.ts'
import { getAffectedObjectNames } from '../../../findings/finding.ts'
import { ANNOUNCED_CONDITION } from '../../../ipam/service-status.ts'
import { type ConfigurationState } from '../../../model/configuration-state.ts'
import { formatList } from '../../../model/message-format.ts'
import { LoadBalancerStatusFields } from '../../../model/object-schemas.ts'
import { type DataPathServiceFacts, diagnoseDataPath, reviseClosedPorts } from '../diagnosis.ts'
import { describeUnprobedPorts, UNPROBED_PORTS_REASON } from '../messages.ts'
import { MAX_DATA_PATH_REPORT_AGE_MS, parseDataPathReport } from '../report.ts'
import {
  type CurrentDataPathResults,
  collectDataPathResults,
  findInconclusiveServices,
  findServicesWithSuccess,
  findUnprobedPaths,
} from '../results.ts'
import { diagnoseSuccessors } from '../successors.ts'
import { listSkippedDataPaths, mergeDataPathResults, summarizeDataPath } from '../summary.ts'
import { evaluatePolicies, mayBeFiltered } from './network-policies.ts'

type Sources = StatusSources & ClusterFacts

/** After an address has moved, one speaker may withdraw its report over a minute before another publishes one. */
const REPORT_SETTLE_MS = 90_000

/** Adds the results of the data path probes to the overview, together with the input of their check. */
export async function addDataPathResults(snapshot: FullSnapshot, statusSources: StatusSources): Promise<FullSnapshot> {
  const sources = { ...statusSources, ...statusSources.cluster }
  const { view, states, nowMs, onDemandProbes: onDemand } = sources
  const { overview, mayBgpBeSampled = false } = snapshot

  const reported = collectDataPathResults({ ...overview, mayBgpBeSampled }, { states: states ?? [], nowMs, onDemand })
  const doPodsListen = (service: string) => {
    const ports = snapshot.backends.get(service)?.ports ?? []
    return ports.length > 0 && ports.every(({ result }) => result === 'open')
  }
  const listed = reviseClosedPorts(reported.listed, doPodsListen)

  // Gather what the diagnosis needs to know about each Service: its NetworkPolicies, its Pods and its other probes.
  const { getVerdict, backends } = await evaluatePolicies(
    [...listed, ...(onDemand?.successorFailures ?? [])],
    overview,
    sources,
  )

  const hasFailure = listed.some(mayBeFiltered)
  const withSuccess = findServicesWithSuccess(overview.services, { ...reported, listed })
  const facts: DataPathServiceFacts = {
    hasSuccess: (service) => withSuccess.has(service),
    hasClosedTargetPort(service) {
      const pods = backends.get(service)
      return pods !== undefined && explainsFailedConnections(pods)
    },
    hasSilentPods(service) {
      const pods = backends.get(service)
      return pods !== undefined && !pods.ports.some(({ result }) => result === 'open')
    },
    keepsClientAddress: (service) => view.services.get(service)?.service.externalTrafficPolicy === 'Local',
    isBalanced: (key) => overview.services.some((row) => row.balancingTargets && row.service === key),
    getPolicyVerdict: getVerdict,
    mayHavePluginPolicies: hasFailure && (await sources.mayHavePluginPolicies()),
  }

  const results = { ...reported, listed: listed.map((result) => markIfIntended(result, facts)) }
  const findings = diagnoseDataPath(results, facts).map((finding) => {
    const timesMs = getAffectedObjectNames(finding, 'Service').flatMap((key) => results.failingSinceMs.get(key) ?? [])
    return { ...finding, sinceMs: Math.min(...timesMs) }
  })

  const partlyProbed = overview.services.flatMap(({ service, state }) => {
    const ports = view.services.get(service)?.service.ports ?? []
    return state === 'Announced' && describeUnprobedPorts(ports) ? service : []
  })
  const notChecked = [...listSkippedDataPaths(results)]
  if (partlyProbed.length > 0) {
    notChecked.push(`Some ports of ${formatList(partlyProbed)} are not probed: ${UNPROBED_PORTS_REASON}.`)
  }
  notChecked.push(...(onDemand?.notChecked ?? []))

  // A successor is a node that would take over a Layer 2 address. Failures through a successor are not reported if that
  // node already has a finding.
  const hasFinding = (node: string) => findings.some(({ concerns }) => concerns?.includes(`Node ${node}`))
  const successorFailures = (onDemand?.successorFailures ?? []).filter(({ node }) => !hasFinding(node))

  const unprobed = findUnprobedPaths(overview.services, results)
  const dataPath = {
    ...(onDemand && { unprobed: unprobed.names }),
    findings: [...findings, ...diagnoseSuccessors(successorFailures, (failure) => getVerdict(failure)?.policy)],
    notChecked,
    inconclusive: findInconclusiveServices(overview.services, results),
    errors: [...listStalledProbes(results, sources), ...(onDemand?.errors ?? [])],
  }

  if (results.listed.length === 0 && results.unlisted.length === 0) return { ...snapshot, backends, dataPath }

  const services = mergeDataPathResults(overview.services, results, withSuccess).toSorted(compareServiceRows)
  return {
    ...snapshot,
    backends,
    overview: { ...overview, services, dataPath: summarizeDataPath(results, unprobed.unreported) },
    dataPath,
  }
}

/**
 * Sets `networkPolicy` on a failure if a NetworkPolicy admits only outside clients and so blocks the probe.
 *
 * If the Pods see the clients' addresses, the failure is intended, and its outcome becomes `sourceRanges`. Otherwise
 * the result remains a failure, because clients may be blocked too. That depends on the data plane and on the Pod's
 * node.
 */
function markIfIntended(result: ObservedDataPathResult, facts: DataPathServiceFacts): ObservedDataPathResult {
  const verdict = mayBeFiltered(result) ? facts.getPolicyVerdict(result) : undefined
  if (verdict?.type !== 'outsideOnly') return result

  const outcome = facts.keepsClientAddress(result.service) ? 'sourceRanges' : result.outcome
  return { ...result, outcome, networkPolicy: verdict.policy }
}

/**
 * Says which results should exist by now but do not. There are two cases: the report of a speaker is out of date, or no
 * speaker has a report although a Service has long been announced. A speaker that has started recently gets more time.
 */
function listStalledProbes(
  { staleNodes }: CurrentDataPathResults,
  { view, states, rollout, nowMs }: Sources,
): readonly string[] {
  const isOld = (atMs: number) => nowMs - atMs > MAX_DATA_PATH_REPORT_AGE_MS
  const recentlyStarted =
    rollout?.pods.filter(({ component, changedMs }) => component === 'speaker' && !isOld(changedMs)) ?? []
  const stalled = staleNodes.filter((name) => !recentlyStarted.some(({ node }) => node === name))

  const advice = `for ${MAX_DATA_PATH_REPORT_AGE_MS / 60_000} minutes (read the speakers' logs)`
  if (stalled.length > 0) return [`no data path probe has been reported from ${formatList(stalled)} ${advice}`]

  // The controller's ConfigurationState is the one without a node.
  const speakerStates = (states ?? []).filter((state) => state.node !== '')
  const isSettledWithoutReport = (state: ConfigurationState) => {
    const writtenMs = readLastWriteMs(state)
    const isSettled = writtenMs > 0 && nowMs - writtenMs > REPORT_SETTLE_MS
    return isSettled && parseDataPathReport(state).updatedAtMs === 0
  }
  if (recentlyStarted.length > 0 || speakerStates.length === 0) return []
  if (!speakerStates.every(isSettledWithoutReport)) return []

  const isLongAnnounced = Iterator.from(view.services.values()).some(({ object }) => {
    const { conditions } = v.parse(LoadBalancerStatusFields, object.status)
    const condition = conditions.find(({ type }) => type === ANNOUNCED_CONDITION)
    return condition?.status === 'True' && isOld(Date.parse(condition.lastTransitionTime))
  })

  return isLongAnnounced
    ? [`no speaker has reported a data path probe, although Services have been announced ${advice}`]
    : []
}
