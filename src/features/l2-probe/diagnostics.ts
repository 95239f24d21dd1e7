// SPDX-License-Identifier: Apache-2.0

import type { DiagnosticsFeature } from '../../cluster-state/responses/feature.ts'
import { explainLayer2Unused } from '../../diagnostics/checks/check.ts'
import { createSpeakerCheck, listSkippedProbes } from '../../diagnostics/checks/speaker-reports.ts'
import { buildFact } from '../../diagnostics/explain-response.ts'
import { compareServiceRows } from '../../diagnostics/status-response.ts'
import { createProbeResultMerger, filterLiveProbeReports, parseL2ProbeReports, summarizeL2Probes } from './summary.ts'

export const L2_PROBE_DIAGNOSTICS: DiagnosticsFeature = {
  checks: {
    services: [
      createSpeakerCheck({
        group: 'services',
        subject: 'Proxy ARP',
        codes: ['proxyArp'],
        explainUnused: explainLayer2Unused,
        listNotChecked: listSkippedProbes,
      }),
    ],
  },
  summarize({ states, services: rows, ...cluster }) {
    const reports = filterLiveProbeReports(parseL2ProbeReports(states), cluster)
    const services = rows.map(createProbeResultMerger(reports, cluster.speakers)).toSorted(compareServiceRows)
    const l2Probe = summarizeL2Probes(reports, services)
    return { services, ...(l2Probe && { l2Probe }) }
  },
  explainAnnounced: ({ row: { l2ProbeReason } }) =>
    l2ProbeReason ? [{ title: 'Not checked', facts: [buildFact('note', l2ProbeReason, 'ARP/NDP replies')] }] : [],
  extendSnapshot(snapshot) {
    const probeFailures = new Map<string, Readonly<{ message: string; from: string }>>()
    for (const [from, { failures }] of parseL2ProbeReports(snapshot.states ?? [])) {
      for (const [ip, { code, message }] of failures) probeFailures.set(`${code} ${ip}`, { message, from })
    }
    return { ...snapshot, probeFailures }
  },
}
