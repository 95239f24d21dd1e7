// SPDX-License-Identifier: Apache-2.0
/** Which nodes have an address in the network of a Service's address. Hosts ask by ARP and NDP in that network only. */
import { type Family, type Ip, WIDTH } from '../lib/ip.ts'
import type { Cidr } from '../lib/prefix.ts'

/** By the number of host bits, and then by the bits of the network: the nodes that have an address there. */
type Table = Map<bigint, Map<bigint, Set<string>>>

export class NodeNetworks {
  #known = new Set<string>()
  readonly #tables: Readonly<Record<Family, Table>> = { ipv4: new Map(), ipv6: new Map() }

  /** `networks`: those of each node. An absent node counts as having an address in every network. */
  constructor(networks: ReadonlyMap<string, readonly Cidr[]>) {
    for (const [node, own] of networks) this.set(node, own)
  }

  /** Adds a node that is not known yet. */
  set(node: string, networks: readonly Cidr[]): void {
    this.#known.add(node)
    for (const { family, first, prefixBits } of networks) {
      const hostBits = BigInt(WIDTH[family] - prefixBits)
      const ofSize = this.#tables[family].get(hostBits) ?? new Map<bigint, Set<string>>()
      this.#tables[family].set(hostBits, ofSize)
      ofSize.set(first >> hostBits, (ofSize.get(first >> hostBits) ?? new Set<string>()).add(node))
    }
  }

  /** Forgets a node. Costs a step for each network in use. */
  delete(node: string): void {
    if (!this.#known.delete(node)) return
    for (const table of Object.values(this.#tables)) {
      for (const [hostBits, ofSize] of table) {
        for (const [bits, nodes] of ofSize) if (nodes.delete(node) && nodes.size === 0) ofSize.delete(bits)
        if (ofSize.size === 0) table.delete(hostBits)
      }
    }
  }

  /** One that later changes leave as it is. */
  copy(): NodeNetworks {
    const copy = new NodeNetworks(new Map())
    copy.#known = new Set(this.#known)
    for (const family of ['ipv4', 'ipv6'] as const) {
      for (const [hostBits, ofSize] of this.#tables[family])
        copy.#tables[family].set(hostBits, new Map(Array.from(ofSize, ([bits, nodes]) => [bits, new Set(nodes)])))
    }
    return copy
  }

  /** Whether the node has said that it is in exactly this network. */
  has(node: string, { family, first, prefixBits }: Cidr): boolean {
    const hostBits = BigInt(WIDTH[family] - prefixBits)
    return (
      this.#tables[family]
        .get(hostBits)
        ?.get(first >> hostBits)
        ?.has(node) ?? false
    )
  }

  /** Tells for any node whether one of its networks contains `ip`. Costs one look-up for each length of prefix in use. */
  around({ family, bits }: Ip): (node: string) => boolean {
    const found: ReadonlySet<string>[] = []
    for (const [hostBits, ofSize] of this.#tables[family]) {
      const nodes = ofSize.get(bits >> hostBits)
      if (nodes) found.push(nodes)
    }
    return (node) => found.some((nodes) => nodes.has(node)) || !this.#known.has(node)
  }
}
