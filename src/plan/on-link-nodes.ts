// SPDX-License-Identifier: Apache-2.0
/** Tracks the nodes that share a link with the local node, and can therefore be targets of connection forwarding. */
import type { Ip } from '../net/ip.ts'

export type OnLinkNode = Readonly<{
  name: string
  /** The IP address that a node has on the network link that it shares with other nodes. */
  address: Ip
  /**
   * Whether the node has the connection forwarding rules that pass a packet on to another node. A node without them can
   * only be the last hop.
   */
  canForward: boolean
}>

/** An L2Advertisement or a BGPAdvertisement. */
type NodeSelectingAdvertisement = Readonly<{ name: string; nodes: ReadonlySet<string> }>

/**
 * The nodes that share a network link with the local node in one IP family, including the local node. Create a new
 * instance when the configuration or the memberlist changes.
 */
export class OnLinkNodeSet {
  /** The nodes on one network link, sorted by IP address, which is the order in which routers keep next hops. */
  readonly nodes: readonly OnLinkNode[]
  /** The nodes on a network link that are withdrawing their BGP routes while they still have open connections. */
  readonly leaving: ReadonlySet<OnLinkNode>
  readonly #indexByName: ReadonlyMap<string, number>
  readonly #selected = new Map<string, readonly OnLinkNode[]>()
  readonly #staying = new WeakMap<readonly OnLinkNode[], readonly OnLinkNode[]>()

  constructor(nodes: readonly OnLinkNode[], isLeaving: (name: string) => boolean) {
    this.nodes = nodes
    this.leaving = new Set(nodes.filter(({ name }) => isLeaving(name)))
    this.#indexByName = new Map(nodes.map(({ name }, index) => [name, index]))
  }

  /** Returns the node with the given name among the nodes on a network link, if there is one. */
  get(name: string): OnLinkNode | undefined {
    return this.nodes[this.indexOf(name)]
  }

  /**
   * Returns a node's index in the sorted list of nodes on a network link (`nodes`), or -1 if it is not on that link.
   */
  indexOf(name: string): number {
    return this.#indexByName.get(name) ?? -1
  }

  /** Returns the nodes on a network link that have the given names, without duplicates and sorted by IP address. */
  resolve(names: Iterable<string>): readonly OnLinkNode[] {
    const indexes = [...new Set(names)].map((name) => this.indexOf(name)).toSorted((a, b) => a - b)
    return indexes.flatMap((index) => this.nodes[index] ?? [])
  }

  /**
   * Returns the nodes on a network link that any of the advertisements selects. The result is cached for all Services
   * with the same advertisements.
   */
  filterSelected(
    l2: readonly NodeSelectingAdvertisement[],
    bgp: readonly NodeSelectingAdvertisement[],
    isExcluded: (node: string) => boolean,
  ): readonly OnLinkNode[] {
    const key = [l2, bgp].map((ads) => ads.map(({ name }) => name).join()).join(' ')
    const isSelected = ({ name }: OnLinkNode) =>
      [...l2, ...bgp].some(({ nodes }) => nodes.has(name)) && !isExcluded(name)
    const found = this.#selected.get(key) ?? this.nodes.filter(isSelected)
    this.#selected.set(key, found)
    return found
  }

  /**
   * Returns the given nodes of a network link without those that are withdrawing their BGP routes. The result is cached
   * per list.
   */
  excludeLeaving(nodes: readonly OnLinkNode[]): readonly OnLinkNode[] {
    const found = this.#staying.get(nodes) ?? nodes.filter((node) => !this.leaving.has(node))
    this.#staying.set(nodes, found)
    return found
  }
}
