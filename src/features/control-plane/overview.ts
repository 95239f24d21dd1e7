// SPDX-License-Identifier: Apache-2.0
/** Adds the VIPs of the API server to the status response and to the input of the doctor checks. */

import type { ClusterView } from '../../cluster-state/cluster-view.ts'
import type { FullSnapshot } from '../../diagnostics/checks/check.ts'
import type { ClusterOverview } from '../../diagnostics/status-response.ts'
import type { VipReport } from '../../model/node/vip-report.ts'
import { findServicesClaimingVip } from './checks.ts'
import { parseControlPlaneReport } from './report.ts'
import { summarizeControlPlane } from './summary.ts'

/** Returns the overview with the VIPs, and the input of their check. Without a VIP, it adds nothing. */
export function addControlPlane(
  overview: ClusterOverview,
  vips: readonly VipReport[],
  { services }: Pick<ClusterView, 'services'>,
): Pick<FullSnapshot, 'overview' | 'controlPlane'> {
  const reports = vips.map(parseControlPlaneReport)
  if (reports.length === 0) return { overview }
  const serviceFindings = findServicesClaimingVip(new Set(reports.map(({ address }) => address)), {
    handled: Array.from(services.values(), ({ service }) => service),
    foreign: Array.from(services.foreign.values(), ({ service }) => service),
  })
  const summaries = reports.map(({ address, observations }) => summarizeControlPlane(address, observations))
  return { overview: { ...overview, controlPlane: summaries }, controlPlane: { reports, serviceFindings } }
}
