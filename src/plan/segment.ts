// SPDX-License-Identifier: Apache-2.0
/** Tracks the nodes that share a link with the local node, and can therefore be targets of connection forwarding. */
import type { Ip } from '../lib/ip.ts'

export type SegmentNode = Readonly<{
  name: string
  /** The node's address on the link. */
  address: Ip
  /** Whether the node has the rules to forward a packet further. A node without them can only be the last hop. */
  asksOn: boolean
}>

/** An L2Advertisement or a BGPAdvertisement. */
type Selecting = Readonly<{ name: string; nodes: ReadonlySet<string> }>

/**
 * The on-link nodes of one IP family, including the local node. Create a new instance when the configuration or the
 * membership changes.
 */
export class NodeSegment {
  /** The nodes sorted by address, which is the order in which routers keep next hops. */
  readonly nodes: readonly SegmentNode[]
  /** The nodes that are withdrawing their routes while they still have connections. */
  readonly leaving: ReadonlySet<SegmentNode>
  readonly #places: ReadonlyMap<string, number>
  readonly #selected = new Map<string, readonly SegmentNode[]>()
  readonly #staying = new WeakMap<readonly SegmentNode[], readonly SegmentNode[]>()

  constructor(nodes: readonly SegmentNode[], isLeaving: (name: string) => boolean) {
    this.nodes = nodes
    this.leaving = new Set(nodes.filter(({ name }) => isLeaving(name)))
    this.#places = new Map(nodes.map(({ name }, place) => [name, place]))
  }

  /** Returns the on-link node with the given name, if there is one. */
  get(name: string): SegmentNode | undefined {
    return this.nodes[this.placeOf(name)]
  }

  /** Returns a node's index in `nodes`, or -1 if it is not on-link. */
  placeOf(name: string): number {
    return this.#places.get(name) ?? -1
  }

  /** Returns the on-link nodes with the given names, without duplicates and in address order. */
  among(names: Iterable<string>): readonly SegmentNode[] {
    const places = [...new Set(names)].map((name) => this.placeOf(name)).toSorted((a, b) => a - b)
    return places.flatMap((place) => this.nodes[place] ?? [])
  }

  /**
   * Returns the on-link nodes that any of the advertisements selects. The result is cached for all Services with the
   * same advertisements.
   */
  selectedBy(
    l2: readonly Selecting[],
    bgp: readonly Selecting[],
    isBarred: (node: string) => boolean,
  ): readonly SegmentNode[] {
    const key = [l2, bgp].map((ads) => ads.map(({ name }) => name).join()).join(' ')
    const isSelected = ({ name }: SegmentNode) =>
      [...l2, ...bgp].some(({ nodes }) => nodes.has(name)) && !isBarred(name)
    const found = this.#selected.get(key) ?? this.nodes.filter(isSelected)
    this.#selected.set(key, found)
    return found
  }

  /** Returns the given nodes without those that are leaving. The result is cached per list. */
  staying(nodes: readonly SegmentNode[]): readonly SegmentNode[] {
    const found = this.#staying.get(nodes) ?? nodes.filter((node) => !this.leaving.has(node))
    this.#staying.set(nodes, found)
    return found
  }
}
