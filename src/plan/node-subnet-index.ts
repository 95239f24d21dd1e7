// SPDX-License-Identifier: Apache-2.0
/**
 * Indexes the nodes by subnet, to find those that are on-link for a Service address. Hosts send ARP and NDP requests
 * only within their subnet.
 */
import { ADDRESS_BITS, type Ip, type IpFamily } from '../net/ip.ts'
import { type Cidr, isIpInCidrPrefix } from '../net/prefix.ts'

/** Two networks that a node has on different interfaces. The addresses of `inner` are not on the link of `outer`. */
export type NestedNetwork = Readonly<{ inner: Cidr; outer: Cidr }>

/** The nodes that have an address in each subnet, keyed by the number of host bits and then by the network bits. */
type SubnetTable = Map<bigint, Map<bigint, Set<string>>>

/** Index from IP subnet to the nodes that have an address in it. */
export class NodeSubnetIndex {
  #knownNodes = new Set<string>()
  readonly #tables: Readonly<Record<IpFamily, SubnetTable>> = { ipv4: new Map(), ipv6: new Map() }

  /** Creates the index from each node's subnets. A node without an entry is treated as being in every subnet. */
  constructor(networks: ReadonlyMap<string, readonly Cidr[]>) {
    for (const [node, subnets] of networks) this.set(node, subnets)
  }

  /** Adds a node that is not in the index yet. */
  set(node: string, networks: readonly Cidr[]): void {
    this.#knownNodes.add(node)
    for (const { family, first, prefixBits } of networks) {
      const hostBits = BigInt(ADDRESS_BITS[family] - prefixBits)
      const networkBits = first >> hostBits
      const byPrefix = this.#tables[family].get(hostBits) ?? new Map<bigint, Set<string>>()
      const nodes = byPrefix.get(networkBits) ?? new Set<string>()

      nodes.add(node)
      byPrefix.set(networkBits, nodes)
      this.#tables[family].set(hostBits, byPrefix)
    }
  }

  /** Removes a node. The cost is linear in the number of subnets in the index. */
  delete(node: string): void {
    if (!this.#knownNodes.has(node)) return
    this.#knownNodes.delete(node)

    for (const table of Object.values(this.#tables)) {
      for (const [hostBits, byPrefix] of table) {
        for (const [networkBits, nodes] of byPrefix) {
          nodes.delete(node)
          if (nodes.size === 0) byPrefix.delete(networkBits)
        }
        if (byPrefix.size === 0) table.delete(hostBits)
      }
    }
  }

  /** Returns a copy that later changes do not affect. */
  copy(): NodeSubnetIndex {
    const copy = new NodeSubnetIndex(new Map())
    copy.#knownNodes = new Set(this.#knownNodes)
    for (const family of ['ipv4', 'ipv6'] as const) {
      for (const [hostBits, byPrefix] of this.#tables[family]) {
        const byPrefixCopy = new Map(Array.from(byPrefix, ([networkBits, nodes]) => [networkBits, new Set(nodes)]))
        copy.#tables[family].set(hostBits, byPrefixCopy)
      }
    }

    return copy
  }

  /** Reports whether a node has published an address in exactly this subnet. */
  has(node: string, { family, first, prefixBits }: Cidr): boolean {
    const hostBits = BigInt(ADDRESS_BITS[family] - prefixBits)
    const nodes = this.#tables[family].get(hostBits)?.get(first >> hostBits)
    return nodes?.has(node) ?? false
  }

  /**
   * Returns a predicate that reports whether one of a node's subnets contains the address. It costs one lookup per
   * prefix length in use. If the address is in one of the `nested` networks, a subnet must be narrower than the
   * outer one.
   */
  createContainsPredicate(ip: Ip, nested: readonly NestedNetwork[] = []): (node: string) => boolean {
    const { family, bits } = ip
    const outerBits = nested.flatMap(({ inner, outer }) => (isIpInCidrPrefix(inner, ip) ? outer.prefixBits : []))
    const outerHostBits = ADDRESS_BITS[family] - Math.max(-1, ...outerBits)

    const found: ReadonlySet<string>[] = []
    for (const [hostBits, byPrefix] of this.#tables[family]) {
      const nodes = byPrefix.get(bits >> hostBits)
      if (nodes && hostBits < outerHostBits) found.push(nodes)
    }
    return (node) => found.some((nodes) => nodes.has(node)) || !this.#knownNodes.has(node)
  }
}
