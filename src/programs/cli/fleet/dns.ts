// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `metallb fleet dns`, which prints the delegation records and CoreDNS configuration needed to resolve the
 * zones that the fleet's DNS servers serve.
 */

import type { Values } from '../../flags/read-flags.ts'
import type { DnsZoneDocument, FleetDocument } from '../../fleet/fleet-document.ts'
import { askDaemon } from '../ask-daemon.ts'
import type { RUN_DIR } from '../asking-flags.ts'
import { EXIT, type Printout, print } from '../exit.ts'

/** Runs `metallb fleet dns`, printing the DNS configuration to stdout and setting the exit code. */
export async function main({ 'run-dir': runDirectory }: Values<typeof RUN_DIR>): Promise<void> {
  print(printed(await askDaemon({ program: 'fleet', runDirectory }, 'fleet')))
}

function printed({ cluster, dns }: FleetDocument): Printout {
  if (dns.length > 0) return { text: dns.map(shownZone).join('\n'), status: EXIT.fine }
  const text = `cluster ${cluster} has no DNS server; switch on fleet.dns in the values of the chart\n`
  return { text, status: EXIT.refused }
}

function shownZone({ zone, delegation, forward }: DnsZoneDocument): string {
  return `; Clients find ${zone} if its parent zone has these lines:
${delegation.join('\n')}

# If Pods do not find it, add this to the Corefile of CoreDNS: kubectl -n kube-system edit configmap coredns
${forward}
`
}
