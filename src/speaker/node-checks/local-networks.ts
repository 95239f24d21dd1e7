// SPDX-License-Identifier: Apache-2.0
/**
 * Selects the local IP networks that this speaker reports to the controller. Among the speakers on a network, the one
 * whose name sorts first reports it.
 */

import type { ConfigModel } from '../../model/config/config-model.ts'
import { buildReportedNetwork, MAX_REPORTED_NETWORKS, type ReportedNetwork } from '../../model/node/node-network.ts'
import { doesPoolOverlapNetwork } from '../../model/pool/pool.ts'
import { parseIp } from '../../net/ip.ts'
import { type Link, listAttachedNetworks } from '../../net/links.ts'
import { type Cidr, isIpInCidrPrefix } from '../../net/prefix.ts'
import type { MembershipView } from '../../plan/members/member-view.ts'

export type LocalNetworksInput = Readonly<{
  node: string
  model: Pick<ConfigModel, 'nodes' | 'pools'>
  /** The links that Layer 2 may use, and that have a carrier. */
  links: readonly Link[]
  /**
   * The memberlist view, or null without a memberlist. No speaker then knows which others are alive, so each reports
   * its networks.
   */
  memberlist: Pick<MembershipView, 'speakers' | 'metadata' | 'networks'> | null
}>

/** The node's default gateways and DNS name servers. Read only by a speaker that has a network to report. */
export type NodeGatewaysAndNameServers = Readonly<{ gateways: readonly string[]; nameServers: readonly string[] }>

/**
 * Returns the local networks that this speaker reports to the controller. Each network is reported by the first
 * metallb-ts speaker, by name, that is known to be in it. A node is known to be in a network if its Node has an address
 * there or, for a network with a pool, if its memberlist metadata lists the network.
 *
 * The first speaker of the whole cluster reports all of its networks. That covers the networks in which no node is
 * known to be, such as one whose pool does not exist yet.
 */
function selectReportedNetworks({
  node,
  model: { nodes, pools },
  links,
  memberlist,
}: LocalNetworksInput): readonly Cidr[] {
  // MetalLB's speakers report no networks.
  const earlierSpeakers = [...(memberlist?.speakers ?? [])].filter(
    (name) => name < node && !memberlist?.metadata.get(name)?.isUpstream,
  )
  const isFirstOfCluster = earlierSpeakers.length === 0

  const isReporter = (network: Cidr) => {
    if (isFirstOfCluster) return true

    const hasPool = pools.some((pool) => doesPoolOverlapNetwork(pool, network))
    const isNodeInNetwork = (name: string) =>
      nodes.get(name)?.addresses.some((ip) => isIpInCidrPrefix(network, ip)) ||
      (hasPool && memberlist?.networks.has(name, network))
    return isNodeInNetwork(node) && !earlierSpeakers.some(isNodeInNetwork)
  }

  return listAttachedNetworks(links).filter(isReporter).slice(0, MAX_REPORTED_NETWORKS)
}

/**
 * Builds `status.networks` of this speaker's ConfigurationState: for each reported network, this node's address and the
 * gateways and name servers in it.
 */
export function buildNetworksStatus(
  input: LocalNetworksInput,
  readSettings: () => NodeGatewaysAndNameServers,
): readonly ReportedNetwork[] {
  const networks = selectReportedNetworks(input)
  if (networks.length === 0) return []

  const settings = readSettings()
  const linkAddresses = input.links.flatMap(({ addresses }) => addresses)

  return networks.map((network) => {
    // Report only the first address: the others may be Service addresses added by kube-vip or keepalived.
    const first = linkAddresses.find(({ address, prefixBits }) => {
      const ip = parseIp(address)
      return ip && prefixBits === network.prefixBits && isIpInCidrPrefix(network, ip)
    })
    const nodeAddresses = first ? [first.address] : []

    return buildReportedNetwork(network, (role) => (role === 'nodeAddresses' ? nodeAddresses : settings[role]))
  })
}

/**
 * Maximum number of nodes per network that send probe bursts. More than one, because the first Node may run no speaker.
 */
const MAX_BURSTING_NODES = 3

/**
 * Returns whether the node is among the first three reachable Nodes by name in the network. If no such Node has an
 * address in the network, all reachable Nodes of the cluster are considered.
 *
 * Without a memberlist, every speaker reports its networks. Only these first nodes probe a new pool in a burst, so that
 * the number of probes does not grow with the cluster.
 */
export function isAmongFirstNodesByName(node: string, network: Cidr, { nodes }: Pick<ConfigModel, 'nodes'>): boolean {
  const live = [...nodes.values()].filter(({ isUnreachable }) => !isUnreachable)
  const inside = live.filter(({ addresses }) => addresses.some((ip) => isIpInCidrPrefix(network, ip)))
  const candidates = inside.length > 0 ? inside : live

  const earlierNodes = candidates.filter(({ name }) => name < node)
  return earlierNodes.length < MAX_BURSTING_NODES
}
