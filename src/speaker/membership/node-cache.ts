// SPDX-License-Identifier: Apache-2.0
import type { Node } from '../../model/node/node.ts'
import { formatIp } from '../../net/ip.ts'

/** Holds the Nodes of the current configuration for the membership components. It is empty until the first update. */
export class NodeCache {
  #byName: ReadonlyMap<string, Node> = new Map()
  #addresses: ReadonlySet<string> = new Set()

  get byName(): ReadonlyMap<string, Node> {
    return this.#byName
  }

  /** Returns all addresses of all Nodes, in canonical text form. */
  get addresses(): ReadonlySet<string> {
    return this.#addresses
  }

  /** Replaces the Nodes. Returns whether a Node was added or removed, or has a new address. */
  update(nodes: ReadonlyMap<string, Node>): boolean {
    const changedNames = new Set(this.#byName.keys()).symmetricDifference(nodes)
    const before = this.#addresses

    this.#byName = nodes
    this.#addresses = new Set([...nodes.values()].flatMap(({ addresses }) => addresses.map(formatIp)))
    return changedNames.size > 0 || !this.#addresses.isSubsetOf(before)
  }
}
