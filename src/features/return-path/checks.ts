// SPDX-License-Identifier: Apache-2.0
/** Checks that replies leave by the interface on which their requests arrived, and that the pools' gateways work. */

import type { CheckOutcome, ClusterSnapshot, DoctorCheck } from '../../diagnostics/checks/check.ts'
import {
  createSpeakerCheck,
  listLiveSpeakerStates,
  reportNoSpeakerStates,
} from '../../diagnostics/checks/speaker-reports.ts'
import { buildTransitionNote } from '../../diagnostics/rollout.ts'
import type { GatewayStatusRow } from '../../diagnostics/status-response.ts'
import { createFinding, type Finding, getAffectedObjectNames } from '../../findings/finding.ts'
import { hasOutdatedCrd } from '../../findings/speaker-findings.ts'
import { formatPluralizedCount, pluralize } from '../../lib/plural.ts'
import { formatList, formatNamedList } from '../../model/message-format.ts'
import { parseReportedNetworks } from '../../model/node/node-network.ts'
import { doesPoolOverlapNetwork, type Pool } from '../../model/pool/pool.ts'
import { formatIp, type Ip } from '../../net/ip.ts'
import { formatCidr, isIpInCidrPrefix, parseCidr } from '../../net/prefix.ts'
import { ASYMMETRY_CODES } from './codes.ts'

export const RETURN_PATH_CHECKS: readonly DoctorCheck[] = [
  createSpeakerCheck({ group: 'nodes', subject: 'Interfaces of replies', codes: ASYMMETRY_CODES }),
  { group: 'nodes', subject: 'Gateways of pools', inputs: ['Node', 'ConfigurationState'], run: checkGateways },
]

const GATEWAY_REPORTS = createSpeakerCheck({
  group: 'nodes',
  subject: 'Gateways of pools',
  codes: ['returnPathDisabled', 'gatewayUnreachable', 'gatewayAmbiguous', 'gatewayNotChecked'],
})

/**
 * One gateway of one pool. `nodes` has the nodes that may announce the pool and have a live speaker, grouped by the
 * state that they report for the gateway.
 */
type PoolGateway = Readonly<{ pool: Pool; ip: Ip; nodes: Readonly<Record<GatewayStatusRow['state'], string[]>> }>

/**
 * Reports the problems of the pools' gateways. A gateway is confirmed if some node reports that it answers. If there is
 * no problem but an unconfirmed gateway, the outcome says why: its state is unknown, or no Service uses it.
 */
function checkGateways(snapshot: ClusterSnapshot): CheckOutcome {
  const gateways = listPoolGateways(snapshot)
  if (gateways.length === 0) return { notApplicable: 'no advertised pool has spec.gateways' }
  const states = listLiveSpeakerStates(snapshot)
  if (states.length === 0) return reportNoSpeakerStates(snapshot)

  const reported = GATEWAY_REPORTS.run(snapshot)
  const reportedFindings = 'findings' in reported ? reported.findings : []
  const findings = [
    ...reportedFindings.map((finding) => addNotOnLinkCause(finding, gateways)),
    ...findSpeakersWithoutReturnPath(gateways, snapshot),
    ...gateways.flatMap((gateway) => checkOnLink(gateway, snapshot) ?? []),
  ]

  const unconfirmed = gateways.filter(({ nodes }) => nodes.Reachable.length === 0)
  const confirmedCount = gateways.length - unconfirmed.length
  const summary = `${confirmedCount} of ${formatPluralizedCount(gateways.length, 'gateway')} known to answer`
  if (findings.length > 0 || unconfirmed.length === 0) return { findings, summary }

  if (states.some(hasOutdatedCrd)) return { unknown: 'the outdated ConfigurationState CRD drops the state of gateways' }

  // On an interface without an address, a node can probe the gateway only while it announces an address.
  const used = unconfirmed.filter((gateway) => isUsedByAnnouncedService(gateway, snapshot))
  if (used.length > 0) {
    const addresses = listAddresses(used)
    const verb = pluralize(addresses.length, 'answers', 'answer')
    return { unknown: `no speaker reports that ${formatNamedList('gateway', addresses)} ${verb}` }
  }

  const unused = listAddresses(unconfirmed)
  const subject = `${formatNamedList('Gateway', unused)} ${pluralize(unused.length, 'is', 'are')}`
  const notChecked = [
    `${subject} not checked, because no announced Service uses ${pluralize(unused.length, 'it', 'them')}.`,
  ]
  return confirmedCount === 0
    ? { notApplicable: 'no announced Service uses a gateway', notChecked }
    : { findings, summary, notChecked }
}

function isUsedByAnnouncedService({ pool, ip }: PoolGateway, { overview }: ClusterSnapshot): boolean {
  const isInGatewayFamily = (address: string) => address.includes(':') === (ip.family === 'ipv6')
  return overview.services.some(
    (row) => row.pool === pool.name && row.state === 'Announced' && row.addresses.some(isInGatewayFamily),
  )
}

/**
 * Marks a `returnPathDisabled` finding as caused by `gatewayNotOnLink`. A speaker that announces a pool reports
 * `returnPathDisabled` if it cannot find the pool's gateway. If the gateway is on no link of any node, both findings
 * describe the same problem.
 */
function addNotOnLinkCause(finding: Finding, gateways: readonly PoolGateway[]): Finding {
  if (finding.code !== 'returnPathDisabled') return finding

  const [node = ''] = getAffectedObjectNames(finding, 'Node')
  const causedBy = gateways
    .filter(({ nodes }) => nodes.NotOnLink.includes(node))
    .map(({ pool }) => ({ code: 'gatewayNotOnLink', objects: [`IPAddressPool ${pool.name}`] }) as const)
  return causedBy.length === 0 ? finding : { ...finding, causedBy }
}

function listAddresses(gateways: readonly PoolGateway[]): readonly string[] {
  return [...new Set(gateways.map(({ ip }) => formatIp(ip)))]
}

/** Returns each gateway of each advertised pool, with the states that the nodes that may announce the pool report. */
function listPoolGateways({ lintContext, overview }: ClusterSnapshot): readonly PoolGateway[] {
  const { pools, l2ByPool, bgpByPool } = lintContext.draft.model
  const rows = Map.groupBy(overview.gateways ?? [], ({ address }) => address)
  const gatewaysByPool = new Map(overview.pools.map(({ name, gateways }) => [name, gateways]))

  return pools.flatMap((pool) => {
    const ads = [...(l2ByPool.get(pool.name) ?? []), ...(bgpByPool.get(pool.name) ?? [])]
    if (ads.length === 0) return []
    const mayAnnounce = (node: string) => ads.some((ad) => ad.nodes.has(node))

    // While the pools have an error, the speakers know only the gateways of the last known good pools.
    const addressesInEffect = gatewaysByPool.get(pool.name) ?? []
    const gatewaysInEffect = Object.values(pool.gateways).filter((ip) => addressesInEffect.includes(formatIp(ip)))

    return gatewaysInEffect.map((ip) => {
      const nodes: PoolGateway['nodes'] = { Reachable: [], Unreachable: [], NotOnLink: [], Unknown: [], Off: [] }
      for (const row of rows.get(formatIp(ip)) ?? []) {
        nodes[row.state].push(...row.nodes.filter(mayAnnounce))
      }
      return { pool, ip, nodes }
    })
  })
}

/** Reports the nodes that may announce a pool with a gateway, but whose speaker runs without --return-path (`Off`). */
function findSpeakersWithoutReturnPath(
  gateways: readonly PoolGateway[],
  snapshot: ClusterSnapshot,
): readonly Finding[] {
  const affected = gateways.filter(({ nodes }) => nodes.Off.length > 0)
  if (affected.length === 0) return []

  const pools = [...new Set(affected.map(({ pool }) => pool.name))]
  const nodesWithoutReturnPath = new Set(affected.flatMap(({ nodes }) => nodes.Off))
  const concerns = [...nodesWithoutReturnPath].map((node) => `Node ${node}` as const)

  const isEnabledElsewhere = snapshot.overview.gateways?.some(({ state }) => state !== 'Off')
  if (isEnabledElsewhere && snapshot.overview.nodes.some(({ maintenance }) => maintenance === 'restarting')) {
    return [
      buildTransitionNote('The gateways of pools are not used yet, because the speakers are being replaced.', concerns),
    ]
  }

  const remediation = isEnabledElsewhere
    ? 'Finish the rollout of the speakers with the Helm value speaker.returnPath=true.'
    : 'Set the Helm value speaker.returnPath=true.'
  const message = `The field spec.gateways of ${formatNamedList('pool', pools)} has no effect, because the speaker runs without --return-path. ${remediation}`
  return [createFinding('returnPathOff', message, { concerns, pools })]
}

/** Returns a finding if the speakers' reports show that a gateway is on no link of the nodes that announce its pool. */
function checkOnLink(gateway: PoolGateway, snapshot: ClusterSnapshot): Finding | null {
  const { pool, ip, nodes } = gateway
  const mayBeOnLink = nodes.Reachable.length > 0 || nodes.Unreachable.length > 0 || nodes.Unknown.length > 0
  if (mayBeOnLink) return null

  // Only speakers with --return-path look for the gateway. If the speakers have not confirmed that the gateway is
  // missing, compare its address with the nodes' networks instead.
  const isConfirmedBySpeakers = nodes.NotOnLink.length > 0 && nodes.Off.length === 0
  const reason = isConfirmedBySpeakers
    ? 'is on no link of the nodes that announce the pool'
    : compareNetworks(gateway, snapshot)
  if (reason === null) return null

  const message = `Gateway ${formatIp(ip)} of pool ${pool.name} ${reason}. Replies cannot be sent to it. Correct spec.gateways. If the nodes have no address on the gateway's interface, name it in spec.interfaces of an L2Advertisement.`
  const concerns = [`IPAddressPool ${pool.name}`] as const
  return createFinding('gatewayNotOnLink', message, { concerns, pools: [pool.name] })
}

/**
 * Describes a gateway that is outside the networks in `status.networks`. Returns null if the gateway is inside one of
 * them, or if the reported networks prove nothing. The reports omit interfaces without an address, and a network
 * without a pool may have no speaker that reports it.
 */
function compareNetworks({ pool, ip }: PoolGateway, snapshot: ClusterSnapshot): string | null {
  const networks = listLiveSpeakerStates(snapshot)
    .flatMap((state) => parseReportedNetworks(state.status))
    .flatMap(({ prefix }) => parseCidr(prefix) ?? [])
    .filter(({ family }) => family === ip.family)

  const { l2ByPool, bgpByPool } = snapshot.lintContext.draft.model
  const isPoolOnLink = l2ByPool.has(pool.name) && networks.some((network) => doesPoolOverlapNetwork(pool, network))
  const namesInterface = l2ByPool.get(pool.name)?.some(({ interfaces }) => interfaces.length > 0)
  // A pool outside the reported networks may be reached through a named interface or through BGP. Its gateway may then
  // be on a link that the reports omit.
  const mayUseUnreportedLink = !isPoolOnLink && (namesInterface || bgpByPool.has(pool.name))
  if (mayUseUnreportedLink) return null

  if (networks.length === 0 || networks.some((network) => isIpInCidrPrefix(network, ip))) return null
  return `is in none of the networks that the speakers report (${formatList([...new Set(networks.map(formatCidr))])})`
}
