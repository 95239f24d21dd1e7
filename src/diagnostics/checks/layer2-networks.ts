// SPDX-License-Identifier: Apache-2.0
/** Checks that the nodes that announce on Layer 2 are in the networks of their pools. */

import { createFinding, type Finding, getAffectedObjectNames } from '../../findings/finding.ts'
import { parseReportedNetworks } from '../../model/node/node-network.ts'
import { doesPoolOverlapNetwork, type Pool } from '../../model/pool/pool.ts'
import { parseIp } from '../../net/ip.ts'
import { type Cidr, formatCidr, isIpInCidrPrefix, parseCidr } from '../../net/prefix.ts'
import type { ServiceStatusRow } from '../status-response.ts'
import { type CheckOutcome, type ClusterSnapshot, type DoctorCheck, explainLayer2Unused } from './check.ts'
import { createSpeakerCheck, listLiveSpeakerStates } from './speaker-reports.ts'

const ADVICE = 'Set spec.nodeSelectors of the L2Advertisement so that it selects only the nodes in that network.'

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

  const networks = listLiveSpeakerStates(snapshot).flatMap(({ node, status }) => [
    ...parseReportedNetworks(status).flatMap(({ prefix }) => parseCidr(prefix) ?? []),
    ...listOwnNetworks(node, snapshot),
  ])
  const distinct = [...new Map(networks.map((network) => [formatCidr(network), network])).values()]
  const { pools } = snapshot.lintContext.draft.model
  const onLinkPools = pools.filter((pool) => distinct.some((network) => doesPoolOverlapNetwork(pool, network)))

  const poolFindings = outcome.findings.map((outside) => {
    if (!onLinkPools.some(({ name }) => outside.pools?.includes(name))) return outside
    return { ...outside, message: `${outside.message} Other nodes are in the network of these addresses. ${ADVICE}` }
  })

  const context = {
    snapshot,
    networks: distinct,
    pools: new Map(onLinkPools.map((pool) => [pool.name, pool])),
    outsideByNode: new Map(outcome.findings.map((finding) => [getAffectedObjectNames(finding, 'Node')[0], finding])),
  }
  const serviceFindings = snapshot.overview.services.flatMap((row) => checkService(row, context))
  return { ...outcome, findings: [...serviceFindings, ...poolFindings] }
}

type ServiceCheckContext = Readonly<{
  snapshot: ClusterSnapshot
  /** The networks of all live nodes, and the pools that overlap one of them. */
  networks: readonly Cidr[]
  pools: ReadonlyMap<string, Pool>
  /** The finding `poolOutsideNetworks` of each node that has one. */
  outsideByNode: ReadonlyMap<string | undefined, Finding>
}>

/** Reports a Service whose Layer 2 announcer is outside the network of its address, while another node is inside. */
function checkService(row: ServiceStatusRow, context: ServiceCheckContext): readonly Finding[] {
  const node = row.announcers?.find(({ protocol }) => protocol === 'layer2')?.node
  const pool = context.pools.get(row.pool ?? '')
  if (node === undefined || !pool) return []

  const ips = row.addresses.flatMap((address) => parseIp(address) ?? [])
  const hasAddress = (network: Cidr) => ips.some((ip) => isIpInCidrPrefix(network, ip))

  // A pool can have ranges in two racks. A speaker then does not report it as outside its networks.
  const own = listOwnNetworks(node, context.snapshot)
  const isInOtherRange = !own.some(hasAddress) && own.some((network) => doesPoolOverlapNetwork(pool, network))
  const isOutsidePool = context.outsideByNode.get(node)?.pools?.includes(pool.name)
  if (!isInOtherRange && !isOutsidePool) return []

  const network = context.networks.find(hasAddress)
  if (!network) return []

  const message = `Addresses of ${formatCidr(network)} are announced on Layer 2 by ${node}, which is outside that network. Clients get no ARP/NDP reply, unless the node shares a link with that network. Other nodes are inside it. ${ADVICE} With externalTrafficPolicy: Local, also run a Pod on one of them.`
  return [createFinding('announcedOutsideNetwork', message, { concerns: [`Service ${row.service}`, `Node ${node}`] })]
}

function listOwnNetworks(node: string, { standings }: ClusterSnapshot): readonly Cidr[] {
  return standings.get(node)?.metadata?.networks ?? []
}
