// SPDX-License-Identifier: Apache-2.0
/** Which nodes have an address in the network of a Service's address. Hosts ask by ARP and NDP in that network only. */
import { type Family, type Ip, WIDTH } from '../lib/ip.ts'
import type { Cidr } from '../lib/prefix.ts'

/** By the number of host bits, and then by the bits of the network: the nodes that have an address there. */
type Table = Map<bigint, Map<bigint, Set<string>>>

export class NodeNetworks {
  readonly #known: ReadonlyMap<string, unknown>
  readonly #tables: Readonly<Record<Family, Table>> = { ipv4: new Map(), ipv6: new Map() }

  /** `networks`: those of each node. An absent node counts as having an address in every network. */
  constructor(networks: ReadonlyMap<string, readonly Cidr[]>) {
    this.#known = networks
    for (const [node, own] of networks) {
      for (const { family, first, prefixBits } of own) {
        const hostBits = BigInt(WIDTH[family] - prefixBits)
        const ofSize = this.#tables[family].get(hostBits) ?? new Map<bigint, Set<string>>()
        this.#tables[family].set(hostBits, ofSize)
        ofSize.set(first >> hostBits, (ofSize.get(first >> hostBits) ?? new Set<string>()).add(node))
      }
    }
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
