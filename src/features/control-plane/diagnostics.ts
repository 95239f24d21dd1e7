// SPDX-License-Identifier: Apache-2.0

import type { DiagnosticsFeature } from '../../cluster-state/responses/feature.ts'
import { CONTROL_PLANE_CHECK, findServicesClaimingVip } from './checks.ts'
import { parseControlPlaneReport } from './report.ts'
import { formatControlPlaneBackends, formatControlPlaneHeadline, summarizeControlPlane } from './summary.ts'

export const CONTROL_PLANE_DIAGNOSTICS: DiagnosticsFeature = {
  checks: { first: [CONTROL_PLANE_CHECK] },
  async extendSnapshot(snapshot, { view }) {
    const rawReports = (await view.readControlPlane?.()) ?? []
    const reports = rawReports.map(parseControlPlaneReport)
    if (reports.length === 0) return snapshot

    const serviceFindings = findServicesClaimingVip(new Set(reports.map(({ address }) => address)), {
      handled: Array.from(view.services.values(), ({ service }) => service),
      foreign: Array.from(view.services.foreign.values(), ({ service }) => service),
    })

    const summaries = reports.map(({ address, observations }) => summarizeControlPlane(address, observations))
    const overview = { ...snapshot.overview, controlPlane: summaries }
    return { ...snapshot, overview, controlPlane: { reports, serviceFindings } }
  },
  formatSection({ controlPlane: vips }) {
    if (!vips) return null

    const summary = vips.map(formatControlPlaneHeadline).join('; ')
    return { title: 'CONTROL PLANE', summary, rest: vips.flatMap(formatControlPlaneBackends) }
  },
  listRemarks: ({ controlPlane: vips = [] }) =>
    vips.flatMap((vip) => [`the VIP ${formatControlPlaneHeadline(vip)}`, ...formatControlPlaneBackends(vip)]),
}
