// SPDX-License-Identifier: Apache-2.0
import { type Cidr, overlap, type Range, rangeOf } from '../lib/prefix.ts'
import type { Labels, Selector } from './selector.ts'

/** One entry of spec.addresses, and its range. With `entry`: a part of that entry; a newer pool has the other parts. */
export type AddressBlock = Readonly<{ text: string; range: Range; entry?: string }>

/**
 * spec.serviceAllocation, resolved: `namespaces` is the union of the names and the matching namespaceSelectors. A
 * section without conditions has EVERYTHING as its only service selector. Both lists are empty if the conditions match
 * nothing.
 */
export type Allocation = Readonly<{
  /** Lower numbers come first; 0 is unset and comes last. */
  priority: number
  namespaces: ReadonlySet<string>
  /** Namespaces that namespaceSelectors may or may not match, because their labels exceed the limit. Absent if there are none. */
  unknownNamespaces?: ReadonlySet<string>
  serviceSelectors: readonly Selector[]
}>

/** An IPAddressPool. `blocks` are in the order of the spec, which is the order of allocation. */
export type Pool = Readonly<{
  name: string
  /** Pools that this one overlaps, because one replaces the other. Whoever names one of them means this one, too. */
  partners?: readonly string[]
  labels: Labels
  blocks: readonly AddressBlock[]
  autoAssign: boolean
  /** Never assign IPv4 x.x.x.0 and x.x.x.255. */
  avoidBuggyIps: boolean
  /** An address of the pool in spec.externalIPs of a Service is a request for it. */
  allowExternalIps: boolean
  /** Classes that are not ours, whose Services are announced if they have an address of the pool. */
  announceClasses: readonly string[]
  /** How long the addresses of a deleted Service are kept for it; absent: not at all. */
  keepMs?: number
  /** Not null: the pool is pinned, and not assigned to other Services automatically. */
  allocation: Allocation | null
}>

/** Whether some addresses of the pool are in the network. */
export function isInNetwork({ blocks }: Pool, network: Cidr): boolean {
  const whole = rangeOf(network)
  return blocks.some(({ range }) => overlap(range, whole))
}
