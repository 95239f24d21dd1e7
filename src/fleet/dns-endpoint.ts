// SPDX-License-Identifier: Apache-2.0
/**
 * What ExternalDNS writes for a GlobalService. It lets one record have one writer, so one cluster writes: the first member
 * whose fleet controller runs. docs/dev/decisions/0023-names-and-balancers.md says what happens when it changes.
 */
import { formatIp } from '../lib/ip.ts'
import { RECORD_TYPES } from './name-servers.ts'
import type { FleetOutcome } from './outcome-types.ts'

/** An entry of `spec.endpoints` of a DNSEndpoint. */
export type DnsRecord = Readonly<{
  dnsName: string
  recordType: 'A' | 'AAAA'
  recordTTL: number
  targets: readonly string[]
}>

type Decided = Pick<FleetOutcome, 'members' | 'reports' | 'service' | 'targets'> &
  Readonly<{ status: Pick<FleetOutcome['status'], 'report'> }>

/** The records that our cluster writes: none if another one does. Null: no address serves, so what is written stays. */
export function recordsOf(outcome: Decided, hasWitness: boolean): readonly DnsRecord[] | null {
  const { service, targets } = outcome
  if (service.hostnames.length === 0 || !isWriter(outcome, hasWitness)) return []
  if (!targets.some(({ isServing }) => isServing)) return null
  const has = ({ ips }: (typeof targets)[number], wanted: string) => ips.some(({ family }) => family === wanted)
  // ExternalDNS must not delete records here. So a type that only some clusters have would stay when they are lost.
  const common = RECORD_TYPES.filter(([family]) => targets.every((target) => has(target, family)))
  return (common.length > 0 ? common : RECORD_TYPES).flatMap(([family, recordType]) => {
    const serving = targets.filter(({ isServing }) => isServing).flatMap(({ ips }) => ips)
    const addresses = new Set(serving.filter((ip) => ip.family === family).map(formatIp))
    if (addresses.size === 0) return []
    const record = { recordType, recordTTL: service.ttlSeconds, targets: [...addresses].toSorted() }
    return service.hostnames.map((dnsName) => ({ dnsName, ...record }))
  })
}

/** One of two clusters without a witness cannot know whether it is cut off, and writes. */
function isWriter({ members, reports, status: { report } }: Decided, hasWitness: boolean): boolean {
  const isCutOff = !report.isConnected && (hasWitness || members.length > 2)
  return !isCutOff && members.find((cluster) => reports.has(cluster)) === report.cluster
}
