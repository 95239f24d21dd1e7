// SPDX-License-Identifier: Apache-2.0
/** Models the search of src/nftables-agent/native/forwarding-search.c. */
import { type Bucket, MAX_NODES_PER_FORWARDED_PACKET } from '../../../../src/features/forwarding/plan.ts'

/**
 * Returns the names of the nodes that a packet visits if no node holds its connection. The last node delivers the
 * packet.
 */
export function traceSearch(start: string, getBucket: (node: string) => Bucket): string[] {
  const path = [start]
  for (let hop = 0; ; hop++) {
    const { first, next, owner } = getBucket(path.at(-1) ?? start)
    const target = hop === 0 ? (first ?? next) : next
    if (!target || hop === MAX_NODES_PER_FORWARDED_PACKET) return owner ? [...path, owner.name] : path
    path.push(target.name)
  }
}
