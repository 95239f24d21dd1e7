// SPDX-License-Identifier: Apache-2.0
/** Adds the results of the speakers' data path probes to the cluster overview, and prepares them for the doctor check. */

import { MAX_PER_NODE_BGP_STATUSES } from '../../daemon/write-rate-limits.ts'
import { findClosedTargetPorts, type ServiceBackends } from '../../diagnostics/backend-checks.ts'
import type { DataPathCheckInput } from '../../diagnostics/checks/check.ts'
import { diagnoseDataPath } from '../../diagnostics/data-path-diagnosis.ts'
import { describeUnprobedPorts, UNPROBED_PORTS_REASON } from '../../diagnostics/data-path-messages.ts'
import { collectDataPathResults, type OnDemandDataPathProbes } from '../../diagnostics/data-path-results.ts'
import { listSkippedDataPaths, mergeDataPathResults, summarizeDataPath } from '../../diagnostics/data-path-summary.ts'
import { type ClusterOverview, compareServiceRows } from '../../diagnostics/status-response.ts'
import { formatList } from '../../model/message-format.ts'
import type { ClusterView } from '../cluster-view.ts'

type Sources = Readonly<{
  view: Pick<ClusterView, 'services'>
  /** The ConfigurationStates, or null if they could not be read. */
  states: readonly unknown[] | null
  backends: ReadonlyMap<string, ServiceBackends>
  nowMs: number
  onDemand: OnDemandDataPathProbes | undefined
}>

/** Returns the overview with the results of the data path probes, and the input of their check. */
export function addDataPathResults(
  overview: ClusterOverview,
  { view, states, backends, nowMs, onDemand }: Sources,
): Readonly<{ overview: ClusterOverview; dataPath: DataPathCheckInput }> {
  const mayBgpBeSampled = overview.services.length * overview.nodes.length > MAX_PER_NODE_BGP_STATUSES / 2
  const results = collectDataPathResults({ ...overview, mayBgpBeSampled }, { states: states ?? [], nowMs, onDemand })
  const findings = diagnoseDataPath(results, {
    hasClosedTargetPort(service) {
      const pods = backends.get(service)
      return pods !== undefined && findClosedTargetPorts(service, pods).length > 0
    },
    keepsClientAddress: (service) => view.services.get(service)?.service.externalTrafficPolicy === 'Local',
  })
  const partlyProbed = overview.services.flatMap(({ service, state }) =>
    state === 'Announced' && describeUnprobedPorts(view.services.get(service)?.service.ports ?? []) ? service : [],
  )
  const notChecked = [
    ...listSkippedDataPaths(results),
    ...(partlyProbed.length > 0 ? [`some ports of ${formatList(partlyProbed)}: ${UNPROBED_PORTS_REASON}`] : []),
    ...(onDemand?.notChecked ?? []),
  ]
  const dataPath = { findings, notChecked, errors: onDemand?.errors ?? [] }
  if (results.listed.length === 0 && results.unlisted.length === 0) return { overview, dataPath }
  const services = mergeDataPathResults(overview.services, results).toSorted(compareServiceRows)
  return { overview: { ...overview, services, dataPath: summarizeDataPath(services, results) }, dataPath }
}
