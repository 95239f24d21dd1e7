// SPDX-License-Identifier: Apache-2.0
/** The nodes to which this node can pass a packet, because they are on one of its links. */
import type { Ip } from '../lib/ip.ts'

export type SegmentNode = Readonly<{
  name: string
  /** Its address on the link. */
  address: Ip
  /** It has the rules that pass a packet on. A node without them can only be asked last. */
  asksOn: boolean
}>

/** An advertisement of either protocol. */
type Selecting = Readonly<{ name: string; nodes: ReadonlySet<string> }>

/** The nodes of one IP family, this node included. Make a new one when the model or the ring changes. */
export class NodeSegment {
  /** In the order of their addresses, in which routers keep next hops. */
  readonly nodes: readonly SegmentNode[]
  /** The nodes that give up their routes while they still have connections. */
  readonly leaving: ReadonlySet<SegmentNode>
  readonly #places: ReadonlyMap<string, number>
  readonly #selected = new Map<string, readonly SegmentNode[]>()
  readonly #staying = new WeakMap<readonly SegmentNode[], readonly SegmentNode[]>()

  constructor(nodes: readonly SegmentNode[], isLeaving: (name: string) => boolean) {
    this.nodes = nodes
    this.leaving = new Set(nodes.filter(({ name }) => isLeaving(name)))
    this.#places = new Map(nodes.map(({ name }, place) => [name, place]))
  }

  /** The node of that name, if it is in the segment. */
  get(name: string): SegmentNode | undefined {
    return this.nodes[this.placeOf(name)]
  }

  /** Its index in `nodes`; -1 if it is not in the segment. */
  placeOf(name: string): number {
    return this.#places.get(name) ?? -1
  }

  /** Those of the names that are in the segment, each once, in the order of `nodes`. */
  among(names: Iterable<string>): readonly SegmentNode[] {
    const places = [...new Set(names)].map((name) => this.placeOf(name)).toSorted((a, b) => a - b)
    return places.flatMap((place) => this.nodes[place] ?? [])
  }

  /** The nodes that one of the advertisements selects. Computed once for all Services with the same advertisements. */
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

  /** These nodes without those that leave. Computed once for each list. */
  staying(nodes: readonly SegmentNode[]): readonly SegmentNode[] {
    const found = this.#staying.get(nodes) ?? nodes.filter((node) => !this.leaving.has(node))
    this.#staying.set(nodes, found)
    return found
  }
}
