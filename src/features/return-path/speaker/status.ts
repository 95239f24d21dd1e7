// SPDX-License-Identifier: Apache-2.0
/** Turns the state of the gateways into `status.returnPath` and the findings of the ConfigurationState. No I/O. */

import { createFinding, type Finding } from '../../../findings/finding.ts'
import { formatList, formatNamedList } from '../../../model/message-format.ts'
import { getNeighborProtocol } from '../../../net/neighbor-fast-path.ts'
import type { GatewayStatus } from '../../../speaker/node-checks/checks.ts'
import type { GatewayObservation } from './gateway-monitor.ts'
import { type GatewayRoute, MAX_GATEWAYS_PER_FAMILY } from './nftables-entries.ts'

/** The state of one gateway on this node. */
export type GatewaySnapshot = Readonly<{
  address: string
  pools: readonly string[]
  /** The interfaces on which it may be. */
  links: readonly string[]
  isOnLink: boolean
  /** Whether this node announces an address of its pools on Layer 2. */
  isAnnouncing: boolean
  /** Null if there are too many gateways, so that this one is ignored. */
  observation: GatewayObservation | null
  /** Null if no rules are needed or possible. */
  route: GatewayRoute | null
}>

/** Builds the status of a gateway. A result that this node can no longer confirm is reported as `Unknown`. */
export function buildGatewayStatus(gateway: GatewaySnapshot): GatewayStatus {
  const { address, links, observation, route } = gateway
  const isMonitored = observation !== null
  if (isMonitored && links.length === 0) return { address, state: 'NotOnLink' }

  const state = getReportedState(observation)
  // The routing table determines the interface of an on-link gateway. That of any other is known once it has answered.
  const name = gateway.isOnLink ? links[0] : observation?.location?.link
  if (name === undefined) return { address, state }
  if (!route) return { address, interface: name, state }

  const method = route.method === 'duplicate' ? 'Duplicate' : 'PolicyRouting'
  return { address, interface: name, method, state }
}

function getReportedState(observation: GatewayObservation | null): GatewayStatus['state'] {
  if (observation?.state === 'answering') return 'Reachable'
  if (observation?.state === 'silent') return 'Unreachable'
  return 'Unknown'
}

/**
 * Returns the problems of the gateways, with one finding for each code. A finding describes the first affected gateway.
 */
export function listGatewayFindings(gateways: readonly GatewaySnapshot[]): readonly Finding[] {
  const all = gateways.flatMap((gateway) => findGatewayProblem(gateway) ?? [])
  const groups = Map.groupBy(all, ({ code }) => code)
  return [...groups.values()].flatMap(([first, ...others]) => {
    const more =
      others.length > 0 ? ` See status.returnPath of the node's ConfigurationState for ${others.length} more.` : ''
    return first ? { ...first, message: first.message + more } : []
  })
}

/** Returns the most serious problem of a gateway, or null. */
export function findGatewayProblem(gateway: GatewaySnapshot): Finding | null {
  const { address, pools, links, isOnLink, isAnnouncing, observation } = gateway
  const subject = `Gateway ${address} of ${formatNamedList('pool', pools)}`
  const protocol = getNeighborProtocol(address).toUpperCase()

  const exceedsGatewayLimit = observation === null
  if (exceedsGatewayLimit) {
    const message = `${subject} is not used, because at most ${MAX_GATEWAYS_PER_FAMILY} gateways of each IP family are supported. Let pools share their gateways.`
    return createFinding('returnPathDisabled', message)
  }

  if (links.length === 0) {
    const message = `${subject} is in no local network, so replies follow the routing table. Correct spec.gateways, or name the gateway's interface in spec.interfaces of the L2Advertisement.`
    return isAnnouncing ? createFinding('returnPathDisabled', message) : null
  }

  const { state, location, otherLinks } = observation
  if (state === 'silent') {
    const message = `${subject} does not answer ${protocol} on ${location?.link ?? formatList(links)}. Replies follow the routing table, so a stateful firewall may drop them. Check the router, the VLAN and spec.gateways.`
    return createFinding('gatewayUnreachable', message)
  }

  if (state === 'skipped' && isOnLink) {
    const message = `${subject} gets the replies, but nothing checks that it answers ${protocol}. Either --l2-probes is false, or no probe can be sent on ${formatList(links)}.`
    return createFinding('gatewayNotChecked', message)
  }

  const others = otherLinks?.filter((name) => links.includes(name)) ?? []
  if (!location || others.length === 0) return null
  const message = `${subject} answers ${protocol} on ${formatList([location.link, ...others])}, and only ${location.link} is used. Name only the gateway's interface in spec.interfaces of the L2Advertisement.`
  return createFinding('gatewayAmbiguous', message)
}
