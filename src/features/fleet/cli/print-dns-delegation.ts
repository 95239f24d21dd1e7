// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `metallb fleet dns`, which prints the delegation records and CoreDNS configuration needed to resolve the
 * zones that the fleet's DNS servers serve.
 */

import type { CommandContext } from '../../../cli/command-context.ts'
import { EXIT_CODE } from '../../../cli/exit-codes-and-output.ts'
import type { DiagnosticOptions } from '../../../cli/print-diagnostics.ts'
import { formatStructuredOutput } from '../../../cli/structured-output.ts'
import { OperationalError } from '../../../lib/errors.ts'
import { summarizeDnsZones } from '../policy/name-servers.ts'
import type { DnsZoneSummary, FleetStatusResponse } from '../policy/status-response.ts'
import { queryLocalFleetController, readFleetReport } from './read-report.ts'

/**
 * Prints the DNS configuration of each zone. Returns 1 if the cluster has no DNS server. If `runDir` is set, it asks
 * the fleet controller on this host through the socket in that directory, and does not use the API server.
 */
export async function runFleetDns(
  context: CommandContext,
  { output, runDir }: DiagnosticOptions & Readonly<{ runDir?: string | undefined }>,
): Promise<number> {
  const { cluster, dns } = runDir === undefined ? await readZones(context) : await queryLocalFleetController(runDir)
  const structured = await formatStructuredOutput({ cluster, dns }, output)
  context.io.write(structured ?? dns.map(renderZone).join('\n'))

  if (dns.length > 0) return EXIT_CODE.ok
  context.io.warn(`cluster ${cluster} has no DNS server; enable fleet.dns in the Helm chart values`)
  return EXIT_CODE.problemsFound
}

async function readZones(context: CommandContext): Promise<Pick<FleetStatusResponse, 'cluster' | 'dns'>> {
  const { report, problem } = await readFleetReport(await context.connect(), context.clock)
  if (!report) throw new OperationalError({ code: 'noFleetReport' }, problem)
  return { cluster: report.cluster, dns: summarizeDnsZones(report.dns, report.cluster) }
}

function renderZone({ zone, delegation, forward }: DnsZoneSummary): string {
  return `; To delegate ${zone}, add these records to its parent zone:
${delegation.join('\n')}

# If Pods cannot resolve it, add this to the CoreDNS Corefile: kubectl -n kube-system edit configmap coredns
${forward}
`
}
