// SPDX-License-Identifier: Apache-2.0
/** Which networks this speaker tells the controller of. Of all speakers in a network, the first by name does that. */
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
  /** Null without a member list: then no speaker knows whether another one lives, and each tells of its networks. */
  ring: Pick<RingView, 'speakers' | 'unaware' | 'networks'> | null
}>

/** What the kernel and the resolver of the node use. Read only by a speaker that has something to tell. */
export type NodeSettings = Readonly<{ gateways: readonly string[]; nameServers: readonly string[] }>

/**
 * The networks in which no speaker of ours with an earlier name is. Who is in a network, the addresses of the Nodes say, and
 * for a network with a pool the ring. Any other network, such as one that waits for its pool, is left to the very first
 * speaker.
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

/** `status.networks` of this speaker. */
export function networksToTell(scene: NetworkScene, readSettings: () => NodeSettings): readonly KnownNetwork[] {
  const networks = firstIn(scene)
  if (networks.length === 0) return []
  const settings = readSettings()
  return networks.map((network) => {
    const own = scene.links.flatMap(({ addresses }) => addresses.filter((one) => one.prefixBits === network.prefixBits))
    // Further addresses in the same network may be those of Services, which kube-vip and keepalived add there.
    const [first] = knownNetwork(network, () => own.map(({ address }) => address)).nodeAddresses ?? []
    return knownNetwork(network, (role) => (role === 'nodeAddresses' ? [first] : settings[role]))
  })
}

/** More than one, because the first Node may run no speaker. */
const MAX_BURSTING_NODES = 3

/**
 * Whether the node is one of the first Nodes by name in the network. Without a memberlist every speaker reports its networks,
 * and only these probe a new pool in a burst, so that the number of probes does not grow with the cluster. In a network that
 * no Node lists, the first Nodes of the cluster do.
 */
export function isAmongFirstNodes(node: string, network: Cidr, { nodes }: Pick<Model, 'nodes'>): boolean {
  const live = [...nodes.values()].filter(({ isLost }) => !isLost)
  const inside = live.filter(({ addresses }) => addresses.some((ip) => contains(network, ip)))
  return (inside.length > 0 ? inside : live).filter(({ name }) => name < node).length < MAX_BURSTING_NODES
}
