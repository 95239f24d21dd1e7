// SPDX-License-Identifier: Apache-2.0
/** Defines and parses what the controller's report says about the VIPs of the API server. */
import type { ControlPlaneAddress } from '../ipam/infrastructure-addresses.ts'
import { parseObjectNameList, sanitizeStatusMessage } from '../lib/group-names-by-value.ts'
import { getNestedField, getNestedList, getNestedString } from '../lib/unstructured.ts'
import { formatIp, parseIp } from '../net/ip.ts'
import { MAX_CONTROL_PLANE_NODES, parseControlPlaneStatus } from './control-plane-status.ts'
import type { ControlPlaneObservation } from './control-plane-summary.ts'

/** A cluster has one VIP, or two while its address changes. */
export const MAX_CONTROL_PLANE_VIPS = 8

export type ControlPlaneReport = ControlPlaneAddress &
  Readonly<{
    /** One entry for each node that has a Pod for this VIP. */
    observations: readonly ControlPlaneObservation[]
    /** True if no Pod is known, and the controller does not watch static Pods. */
    arePodsHidden: boolean
  }>

/** Parses and bounds the list in a report, which another version may have written. */
export function parseControlPlaneReports(items: readonly unknown[]): readonly ControlPlaneReport[] {
  return items.slice(0, MAX_CONTROL_PLANE_VIPS).flatMap((item) => {
    const ip = parseIp(getNestedString(item, 'address'))
    if (!ip) return []
    return {
      address: formatIp(ip),
      isServing: getNestedField(item, 'isServing') === true,
      observations: getNestedList(item, 'observations').slice(0, MAX_CONTROL_PLANE_NODES).map(parseObservation),
      arePodsHidden: getNestedField(item, 'arePodsHidden') === true,
    }
  })
}

function parseObservation(item: unknown): ControlPlaneObservation {
  const readText = (field: string) => sanitizeStatusMessage(getNestedString(item, field))
  const source = { endpoint: readText('endpoint'), node: parseObjectNameList([readText('node')], 1)[0] ?? null }
  const status = parseControlPlaneStatus(getNestedField(item, 'status'))
  return status ? { ...source, status } : { ...source, error: readText('error') || 'the report has no valid status' }
}
