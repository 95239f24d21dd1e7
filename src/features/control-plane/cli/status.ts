// SPDX-License-Identifier: Apache-2.0
/** Implements `control-plane status`, which asks the control-plane speakers directly and needs no API server. */

import type { CommandIo } from '../../../cli/command-context.ts'
import { createUsageError } from '../../../cli/exit-codes-and-output.ts'
import { printDiagnostics } from '../../../cli/print-diagnostics.ts'
import { renderTerminalFindings, toTerminalFinding } from '../../../cli/render-findings.ts'
import { formatTable } from '../../../cli/table.ts'
import type { TerminalLayout } from '../../../cli/terminal.ts'
import { computeExitStatus } from '../../../diagnostics/exit-status.ts'
import { mergeFindings } from '../../../diagnostics/merge-findings.ts'
import type { ControlPlaneSummary } from '../../../diagnostics/status-response.ts'
import type { Finding } from '../../../findings/finding.ts'
import { compareFindings } from '../../../findings/finding.ts'
import { OperationalError } from '../../../lib/errors.ts'
import { parseIp } from '../../../net/ip.ts'
import { fetchControlPlaneStatus } from '../cluster-state/fetch-status.ts'
import type { ControlPlaneStatus } from '../status.ts'
import { diagnoseControlPlane } from '../status-findings.ts'
import {
  type ControlPlaneObservation,
  formatBackendStates,
  formatControlPlaneHeadline,
  summarizeControlPlane,
} from '../summary.ts'

const MAX_QUOTED_CHARS = 64

export type ControlPlaneStatusOptions = Readonly<{ host: string; metricsPort: number; output: string }>

/** The field `unknown` lists what the nodes have not found out yet. */
type Report = ControlPlaneSummary & Readonly<{ findings: readonly Finding[]; unknown: readonly string[] }>

/** Prints the state of the VIP and returns the exit status. Throws an OperationalError if `host` does not answer. */
export async function runControlPlaneStatus(io: CommandIo, options: ControlPlaneStatusOptions): Promise<number> {
  const host = parseIp(options.host)
  if (!host) {
    throw createUsageError(
      `--host: ${JSON.stringify(options.host.slice(0, MAX_QUOTED_CHARS))} is not an IP address; expected the address of a control-plane node`,
    )
  }

  const first = await fetchControlPlaneStatus({ host, port: options.metricsPort })
  if ('error' in first) {
    throw new OperationalError(
      { code: 'noControlPlaneSpeaker' },
      `cannot read the control-plane speaker at ${first.endpoint}: ${first.error}. Run this command on a control-plane ` +
        'node, or give the address of one (not the VIP) with --host. On the node, "crictl ps -a" shows whether the Pod runs',
    )
  }

  const observations = [first, ...(await fetchOtherNodes(first.status, options.metricsPort))]
  const report = buildReport(first.status.address, observations)

  const text = renderReport(report, io.getLayout())
  await printDiagnostics(io, { response: { ...report, observations }, text, warnings: [] }, options.output)
  return computeExitStatus(report.findings, report.unknown)
}

/**
 * Fetches the statuses of the other members, and of the nodes of the backends. The backends are included because a node
 * that is blocked or has another key is missing from the members.
 */
async function fetchOtherNodes(status: ControlPlaneStatus, port: number): Promise<ControlPlaneObservation[]> {
  const nodeByAddress = new Map([...status.backends, ...status.members].map(({ address, node }) => [address, node]))

  const requests = [...nodeByAddress].flatMap(([address, node]) => {
    const host = parseIp(address)
    if (!host || node === status.node) return []
    return fetchControlPlaneStatus({ host, port, ...(node !== null && { node }) })
  })

  const observations = await Promise.all(requests)
  // Drop a second status of the node that was asked first. Before that node has joined, it may not know which backend
  // is its own, so one of the requests may have gone to it again.
  return observations.filter(({ node }) => node !== status.node)
}

function buildReport(address: string, observations: readonly ControlPlaneObservation[]): Report {
  const summary = summarizeControlPlane(address, observations)
  const findings = mergeFindings(diagnoseControlPlane(address, observations)).map(({ finding }) => finding)

  const unprobed = summary.backends.filter(({ states }) => states.every(({ state }) => state === 'Unknown'))
  const unknown = [
    ...summary.nodes.flatMap(({ name, phase }) => (phase === 'Starting' ? `${name} is still starting` : [])),
    ...unprobed.map((backend) => `the API server ${backend.address} has not been probed`),
    ...(summary.backends.length === 0 ? ['no node reports an API server'] : []),
  ]

  return { ...summary, findings, unknown }
}

function renderReport(report: Report, layout: TerminalLayout): string {
  const sortedNodes = report.nodes.toSorted((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }))
  const nodes = formatTable(sortedNodes, {
    NODE: ({ name }) => name,
    PHASE: ({ phase }) => phase ?? 'unknown',
    OWNER: ({ name }) => (report.owners.includes(name) ? 'yes' : '-'),
  })

  const backends = formatTable(report.backends, {
    'API SERVER': ({ address }) => address,
    NODE: ({ node }) => node ?? '-',
    STATE: formatBackendStates,
    'USED BY': ({ selectedBy }) => selectedBy.toSorted().join(', ') || '-',
  })

  const findings = report.findings.toSorted(compareFindings).map(toTerminalFinding)
  const indentColumns = 0

  const sections = [
    [`VIP ${formatControlPlaneHeadline(report)}`],
    [nodes.trimEnd()],
    report.backends.length > 0 ? [backends.trimEnd()] : [],
    renderTerminalFindings(findings, layout, indentColumns),
    report.unknown.map((reason) => `Unknown: ${reason}.`),
  ]
  const paragraphs = sections.filter((lines) => lines.length > 0).map((lines) => lines.join('\n'))
  return `${paragraphs.join('\n\n')}\n`
}
