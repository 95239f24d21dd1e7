// SPDX-License-Identifier: Apache-2.0
/** What is wrong with a valid GlobalService as a whole, mostly with its names and balancers. */

import type { Diagnostic } from '../lib/diagnostic.ts'
import type { GlobalService } from './global-service.ts'

/** docs/errors.md explains each code. */
export const SERVICE_CODES = [
  'noClusterServes',
  'hostnameTaken',
  'hostnameInNoZone',
  'noDnsServer',
  'dnsUnreachable',
  'zoneNotDelegated',
  'balancerUnreachable',
  'dnsEndpointNotWritten',
  'dnsEndpointNotRead',
  'hostnameWrittenTwice',
  'hostnameIgnored',
  'failbackWithoutWitness',
] as const
export type ServiceCode = (typeof SERVICE_CODES)[number]
export type ServiceProblem = Diagnostic<ServiceCode>

type Setup = Readonly<{ service: GlobalService; members: readonly string[]; hasWitness: boolean }>

/** What works now, and may go wrong. Of two clusters without a witness, neither can tell whether it is the one that is cut off. */
export function warningsOf({ service, members, hasWitness }: Setup): readonly ServiceProblem[] {
  if (service.failbackMs === 0 || members.length !== 2 || hasWitness || service.isStrict) return []
  const message = `if the link between ${members.join(' and ')} is cut, each takes the other for lost, so hostnames and the balancer lead to both, and a restart of a fleet controller may then move the traffic before its failback is due; give both clusters a witness (fleet.witness in the chart)`
  return [{ code: 'failbackWithoutWitness', message }]
}
