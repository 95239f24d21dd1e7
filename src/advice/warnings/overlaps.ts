// SPDX-License-Identifier: Apache-2.0
/** Lint rules for pools that overlap node addresses, gateways, the Pod network or the Service network. */
import { isBuggy } from '../../ipam/ranges.ts'
import { sentenceAbout, type Taken } from '../../ipam/taken.ts'
import { compareIp } from '../../lib/ip.ts'
import { type KubeObject, refOf } from '../../lib/object.ts'
import { formatRange, gapsIn, overlap, parseCidr, type Range, rangeAt, rangeOf } from '../../lib/prefix.ts'
import type { Problem } from '../../lib/problem.ts'
import { listAt, textAt } from '../../lib/unchecked.ts'
import { parsePool } from '../../model/parse-pool.ts'
import type { AddressBlock, Pool } from '../../model/pool.ts'
import { Report } from '../../model/report.ts'
import { join, list, quote } from '../../model/wording.ts'
import { type ClusterNetwork, warning } from './subject.ts'

/** Addresses and networks that the cluster's infrastructure uses, and that pools must not overlap. */
export type Occupied = Readonly<{ taken: readonly Taken[]; networks: readonly ClusterNetwork[] }>

/**
 * Maximum number of replacement ranges suggested for one pool entry. Nodes scattered over the entry can split it into
 * more.
 */
const MOST_RANGES = 12

/**
 * Yields warnings for an IPAddressPool that overlaps infrastructure addresses or cluster networks. `pool` is the
 * effective pool, and defaults to the result of parsing `object` alone.
 */
export function* overlapWarnings(
  object: KubeObject,
  { taken, networks }: Occupied,
  pool: Pool = parsePool(object, new Map(), new Report('').on(refOf(object))).pool,
): Generator<Problem> {
  for (const block of pool.blocks) {
    const field = fieldOf(block, object)
    const inside = takenIn(block, pool, taken)
    if (inside.length > 0) yield warning(object, { field, code: 'poolOverlapsNode', message: wordsFor(block, inside) })
    const met = networks.filter(({ range }) => overlap(block.range, range))
    for (const [use, some] of Map.groupBy(met, (network) => network.use)) {
      const texts = list([...new Set(some.map(({ text }) => text))])
      const message = `${quote(block.text)} overlaps the ${use} network ${texts}; take addresses that nothing in the cluster uses`
      yield warning(object, { field, code: 'poolOverlapsNetwork', message })
    }
  }
}

/**
 * Returns the field path (`spec.addresses[i]`) of an address block. The index is looked up in the object, because the
 * parsed pool omits invalid entries.
 */
export function fieldOf({ entry, text }: AddressBlock, { spec }: KubeObject): string {
  return `spec.addresses[${Math.max(0, listAt(spec, 'addresses').lastIndexOf(entry ?? text))}]`
}

/** Returns a pool's spec.addresses entries with the addresses that infrastructure uses removed. */
export function withoutTaken(pool: Pool, taken: readonly Taken[]): readonly string[] {
  return pool.blocks.flatMap((block) => {
    const inside = takenIn(block, pool, taken)
    return inside.length === 0 ? [block.text] : rangesAround(block.range, inside)
  })
}

/** Returns the Pod networks from the Nodes' podCIDRs and the Service networks from ServiceCIDR objects. */
export function clusterNetworksIn(objects: readonly KubeObject[]): readonly ClusterNetwork[] {
  return objects.flatMap(({ kind, spec }) => {
    if (kind === 'ServiceCIDR') return networksFor('Service', listAt(spec, 'cidrs'))
    return kind === 'Node' ? networksFor('Pod', [textAt(spec, 'podCIDR'), ...listAt(spec, 'podCIDRs')]) : []
  })
}

function networksFor(use: ClusterNetwork['use'], texts: readonly unknown[]): readonly ClusterNetwork[] {
  return texts.map(String).flatMap((text) => {
    const cidr = parseCidr(text)
    return cidr ? { use, text, range: rangeOf(cidr) } : []
  })
}

/**
 * Returns the infrastructure addresses inside an address block, sorted. With avoidBuggyIPs, .0 and .255 are omitted
 * because the pool already skips them.
 */
function takenIn({ range }: AddressBlock, { avoidBuggyIps }: Pool, taken: readonly Taken[]): readonly Taken[] {
  const inside = taken.filter(({ ip }) => overlap(range, rangeAt(ip)) && !(avoidBuggyIps && isBuggy(ip)))
  return inside.toSorted((a, b) => compareIp(a.ip, b.ip))
}

function rangesAround(range: Range, inside: readonly Taken[]): readonly string[] {
  const holes = inside.map(({ ip }) => rangeAt(ip))
  return gapsIn(range, holes).map(formatRange)
}

function wordsFor({ text, range }: AddressBlock, inside: readonly Taken[]): string {
  const machinesFirst = inside.toSorted((a, b) => Number(a.by === 'network') - Number(b.by === 'network'))
  const ranges = rangesAround(range, inside)
  const more = ranges.length > MOST_RANGES ? ` and ${ranges.length - MOST_RANGES} more ranges` : ''
  const advice =
    ranges.length === 0 ? 'take other addresses' : `write ${ranges.slice(0, MOST_RANGES).join(', ')}${more}`
  const which = join(machinesFirst.map(sentenceAbout), '; ')
  return `${quote(text)} contains taken addresses, which a Service only gets if it asks for them (${which}); ${advice} instead`
}
