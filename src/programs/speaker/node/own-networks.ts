// SPDX-License-Identifier: Apache-2.0
/**
 * Selects the networks that this speaker reports to the controller. Each network is reported by its first speaker by
 * name.
 */
import { type Link, networksOf } from '../../../lib/net.ts'
import { type Cidr, contains } from '../../../lib/prefix.ts'
import type { Model } from '../../../model/model.ts'
import { type KnownNetwork, knownNetwork, MOST_NETWORKS } from '../../../model/network.ts'
import { isInNetwork } from '../../../model/pool.ts'
import type { RingView } from '../ring/ring-view.ts'

export type NetworkScene = Readonly<{
  node: string
  model: Pick<Model, 'nodes' | 'pools'>
  /** The links that Layer 2 may use, and that have a carrier. */
  links: readonly Link[]
  /**
   * The memberlist view, or null without a memberlist. No speaker then knows which others are alive, so each reports
   * its networks.
   */
  ring: Pick<RingView, 'speakers' | 'unaware' | 'networks'> | null
}>

/** The node's default gateways and DNS name servers. Read only by a speaker that has a network to report. */
export type NodeSettings = Readonly<{ gateways: readonly string[]; nameServers: readonly string[] }>

/**
 * Returns the local networks that contain no metallb-ts speaker with an earlier name. Network membership comes from the
 * Node addresses and, for a network with a pool, from memberlist metadata. Any other network, such as one whose pool
 * does not exist yet, is reported by the first speaker of the cluster.
 */
export function firstIn({ node, model: { nodes, pools }, links, ring }: NetworkScene): readonly Cidr[] {
  const earlier = [...(ring?.speakers ?? [])].filter((name) => name < node && !ring?.unaware.has(name))
  const isOurs = (network: Cidr) => {
    const hasPool = pools.some((pool) => isInNetwork(pool, network))
    const isIn = (name: string) =>
      nodes.get(name)?.addresses.some((ip) => contains(network, ip)) || (hasPool && ring?.networks.has(name, network))
    return earlier.length === 0 || (isIn(node) && !earlier.some(isIn))
  }
  return networksOf(links).filter(isOurs).slice(0, MOST_NETWORKS)
}

/** Builds `status.networks` of this speaker's ConfigurationState. */
export function networksToTell(scene: NetworkScene, readSettings: () => NodeSettings): readonly KnownNetwork[] {
  const networks = firstIn(scene)
  if (networks.length === 0) return []
  const settings = readSettings()
  return networks.map((network) => {
    const own = scene.links.flatMap(({ addresses }) => addresses.filter((one) => one.prefixBits === network.prefixBits))
    // Report only the first address: the others may be Service addresses added by kube-vip or keepalived.
    const [first] = knownNetwork(network, () => own.map(({ address }) => address)).nodeAddresses ?? []
    return knownNetwork(network, (role) => (role === 'nodeAddresses' ? [first] : settings[role]))
  })
}

/**
 * Maximum number of nodes per network that send probe bursts. More than one, because the first Node may run no speaker.
 */
const MAX_BURSTING_NODES = 3

/**
 * Returns whether the node is among the first three Nodes by name in the network. Without a memberlist every speaker
 * reports its networks, and only these nodes probe a new pool in a burst, so that the number of probes does not grow
 * with the cluster. For a network that no Node lists, the first Nodes of the cluster are used.
 */
export function isAmongFirstNodes(node: string, network: Cidr, { nodes }: Pick<Model, 'nodes'>): boolean {
  const live = [...nodes.values()].filter(({ isLost }) => !isLost)
  const inside = live.filter(({ addresses }) => addresses.some((ip) => contains(network, ip)))
  return (inside.length > 0 ? inside : live).filter(({ name }) => name < node).length < MAX_BURSTING_NODES
}
