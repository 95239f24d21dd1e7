// SPDX-License-Identifier: Apache-2.0
/** Checks that the nodes that announce on Layer 2 are in the networks of their pools. */

import { createFinding, type Finding, getAffectedObjectNames } from '../../findings/finding.ts'
import { parseReportedNetworks } from '../../model/node/node-network.ts'
import { doesPoolOverlapNetwork } from '../../model/pool/pool.ts'
import { parseIp } from '../../net/ip.ts'
import { type Cidr, formatCidr, isIpInCidrPrefix, parseCidr } from '../../net/prefix.ts'
import type { ServiceStatusRow } from '../status-response.ts'
import { type CheckOutcome, type ClusterSnapshot, type DoctorCheck, explainLayer2Unused } from './check.ts'
import { createSpeakerCheck, listLiveSpeakerStates } from './speaker-reports.ts'

const ADVICE = 'Select only those nodes with spec.nodeSelectors of the L2Advertisement.'

const SPEAKER_CHECK = createSpeakerCheck({
  group: 'configuration',
  subject: 'Networks of Layer 2 pools',
  codes: ['poolOutsideNetworks'],
  explainUnused: explainLayer2Unused,
})

export const LAYER2_NETWORKS_CHECK: DoctorCheck = { ...SPEAKER_CHECK, run: checkNetworks }

/**
 * A speaker reports the pools that are outside its networks. If another speaker is inside, the pool is not a routed
 * one. Both facts must have been reported, so a speaker that has just started causes no finding.
 */
function checkNetworks(snapshot: ClusterSnapshot): CheckOutcome {
  const outcome = SPEAKER_CHECK.run(snapshot)
  if (!('findings' in outcome)) return outcome

  const reported = listLiveSpeakerStates(snapshot).flatMap(({ status }) => parseReportedNetworks(status))
  const networks = reported.flatMap(({ prefix }) => parseCidr(prefix) ?? [])
  const { pools } = snapshot.lintContext.draft.model
  const onLinkPools = pools.filter((pool) => networks.some((network) => doesPoolOverlapNetwork(pool, network)))

  const findings = outcome.findings.flatMap((outside) => {
    if (!onLinkPools.some(({ name }) => outside.pools?.includes(name))) return outside

    const message = `${outside.message} Other nodes are in the network of these addresses. ${ADVICE}`
    return [
      ...snapshot.overview.services.flatMap((row) => checkService(row, outside, networks)),
      { ...outside, message },
    ]
  })
  return { ...outcome, findings }
}

/** Reports a Service whose Layer 2 announcer has reported `outside` about the Service's pool. */
function checkService(row: ServiceStatusRow, outside: Finding, networks: readonly Cidr[]): readonly Finding[] {
  const [node] = getAffectedObjectNames(outside, 'Node')
  const isAnnouncer = row.announcers?.some((announcer) => announcer.protocol === 'layer2' && announcer.node === node)
  if (!isAnnouncer || !outside.pools?.includes(row.pool ?? '')) return []

  const ips = row.addresses.flatMap((address) => parseIp(address) ?? [])
  const network = networks.find((candidate) => ips.some((ip) => isIpInCidrPrefix(candidate, ip)))
  if (!network) return []

  const message = `Addresses of ${formatCidr(network)} are announced on Layer 2 by ${node}, which is outside that network. Clients get no ARP/NDP reply, unless the node shares a link with that network. Other nodes are inside it. ${ADVICE} With externalTrafficPolicy: Local, also run a Pod on one of them.`
  return [createFinding('announcedOutsideNetwork', message, { concerns: [`Service ${row.service}`, `Node ${node}`] })]
}
