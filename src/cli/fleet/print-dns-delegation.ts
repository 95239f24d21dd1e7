// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `metallb fleet dns`, which prints the delegation records and CoreDNS configuration needed to resolve the
 * zones that the fleet's DNS servers serve.
 */

import type { FlagValues } from '../../flags/parse.ts'
import type { DnsZoneSummary, FleetStatusResponse } from '../../fleet/status-response.ts'
import type { RUN_DIR_FLAG } from '../client-flags.ts'
import { queryDaemon } from '../daemon-client.ts'
import { type CommandOutput, EXIT_CODE, printOutput } from '../exit-codes-and-output.ts'

/** Runs `metallb fleet dns`, printing the DNS configuration to stdout and setting the exit code. */
export async function main({ 'run-dir': runDirectory }: FlagValues<typeof RUN_DIR_FLAG>): Promise<void> {
  printOutput(renderDnsConfig(await queryDaemon({ component: 'fleet', runDirectory }, 'fleet')))
}

function renderDnsConfig({ cluster, dns }: FleetStatusResponse): CommandOutput {
  if (dns.length > 0) return { text: dns.map(renderZone).join('\n'), status: EXIT_CODE.ok }
  const text = `cluster ${cluster} has no DNS server; enable fleet.dns in the Helm chart values\n`
  return { text, status: EXIT_CODE.problemsFound }
}

function renderZone({ zone, delegation, forward }: DnsZoneSummary): string {
  return `; To delegate ${zone}, add these records to its parent zone:
${delegation.join('\n')}

# If Pods cannot resolve it, add this to the CoreDNS Corefile: kubectl -n kube-system edit configmap coredns
${forward}
`
}
