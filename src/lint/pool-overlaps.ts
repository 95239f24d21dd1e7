// SPDX-License-Identifier: Apache-2.0
/** Lint rules for pools that overlap node addresses, gateways, the Pod network or the Service network. */

import * as v from 'valibot'
import { isBuggyIp } from '../ipam/free-ranges.ts'
import { describeExcludedAddress, type ExcludedAddress } from '../ipam/infrastructure-addresses.ts'
import type { Problem } from '../lib/config-problem.ts'
import { type KubeObject, toObjectRef } from '../lib/kube-object.ts'
import { pluralize } from '../lib/plural.ts'
import { ProblemCollector } from '../model/config/problem-collector.ts'
import { formatList, formatNamedList, quoteUserString } from '../model/message-format.ts'
import { NodeSpecFields, PoolSpecFields, ServiceCidrSpecFields } from '../model/object-schemas.ts'
import { parsePool } from '../model/pool/parse-pool.ts'
import type { AddressBlock, Pool } from '../model/pool/pool.ts'
import { compareIp } from '../net/ip.ts'
import {
  convertCidrToRange,
  convertIpToRange,
  doRangesOverlap,
  formatRange,
  type IpRange,
  parseCidr,
  subtractRanges,
} from '../net/prefix.ts'
import { buildLintWarning, type ClusterNetwork } from './lint-context.ts'

/** Addresses and networks that the cluster's infrastructure uses, and that pools must not overlap. */
export type InfrastructureAddresses = Readonly<{
  taken: readonly ExcludedAddress[]
  networks: readonly ClusterNetwork[]
  /**
   * Addresses for which other hosts have answered probes. They cause no warning, but the suggested ranges leave them
   * out.
   */
  answered?: readonly ExcludedAddress[]
}>

/**
 * Maximum number of replacement ranges suggested for one pool entry. Nodes scattered over the entry can split it into
 * more.
 */
const MAX_SUGGESTED_RANGES = 12

/**
 * Yields warnings for an IPAddressPool that overlaps infrastructure addresses or cluster networks. `pool` is the
 * effective pool, and defaults to the result of parsing `object` alone.
 */
export function* lintPoolOverlaps(
  object: KubeObject,
  { taken, networks, answered: answeredByOtherHosts = [] }: InfrastructureAddresses,
  pool: Pool = parsePoolAlone(object),
): Generator<Problem> {
  for (const block of pool.blocks) {
    const field = getAddressFieldPath(block, object)
    const inside = findUsedAddresses(block, pool, taken)
    if (inside.length > 0) {
      const addressesToAvoid = findUsedAddresses(block, pool, [...taken, ...answeredByOtherHosts])
      const message = formatOverlapMessage(block, inside, addressesToAvoid)
      yield buildLintWarning(object, { field, code: 'poolOverlapsNode', message })
    }

    const overlapping = networks.filter(({ range }) => doRangesOverlap(block.range, range))
    for (const [use, group] of Map.groupBy(overlapping, (network) => network.use)) {
      const texts = [...new Set(group.map(({ text }) => text))]
      const message = `${quoteUserString(block.text)} overlaps the ${use} ${formatNamedList('network', texts)}. A Service could get an address that the cluster also uses internally. Choose addresses outside ${pluralize(texts.length, 'that network', 'those networks')}.`
      yield buildLintWarning(object, { field, code: 'poolOverlapsNetwork', message })
    }
  }
}

/** Parses a pool without regard to other objects, and discards its problems. */
function parsePoolAlone(object: KubeObject): Pool {
  const reporter = new ProblemCollector('').forObject(toObjectRef(object))
  return parsePool(object, reporter).pool
}

/**
 * Returns the field path (`spec.addresses[i]`) of an address block. The index is looked up in the object, because the
 * parsed pool omits invalid entries.
 */
export function getAddressFieldPath({ entry, text }: AddressBlock, { spec }: KubeObject): string {
  const index = v.parse(PoolSpecFields, spec).addresses.lastIndexOf(entry ?? text)
  return `spec.addresses[${Math.max(0, index)}]`
}

/** Returns a pool's spec.addresses entries with the addresses that infrastructure uses removed. */
export function excludeInfrastructureAddresses(pool: Pool, taken: readonly ExcludedAddress[]): readonly string[] {
  return pool.blocks.flatMap((block) => {
    const inside = findUsedAddresses(block, pool, taken)
    return inside.length === 0 ? [block.text] : splitRangeAround(block.range, inside)
  })
}

/** Returns the Pod networks from the Nodes' podCIDRs and the Service networks from ServiceCIDR objects. */
export function findClusterNetworks(objects: readonly KubeObject[]): readonly ClusterNetwork[] {
  return objects.flatMap(({ kind, spec }) => {
    if (kind === 'ServiceCIDR') return parseNetworks('Service', v.parse(ServiceCidrSpecFields, spec).cidrs)
    if (kind !== 'Node') return []

    const { podCIDR, podCIDRs } = v.parse(NodeSpecFields, spec)
    return parseNetworks('Pod', [podCIDR, ...podCIDRs])
  })
}

function parseNetworks(use: ClusterNetwork['use'], texts: readonly unknown[]): readonly ClusterNetwork[] {
  return texts.map(String).flatMap((text) => {
    const cidr = parseCidr(text)
    return cidr ? { use, text, range: convertCidrToRange(cidr) } : []
  })
}

/**
 * Returns the infrastructure addresses inside an address block, sorted. With avoidBuggyIPs, .0 and .255 are omitted
 * because the pool already skips them.
 */
function findUsedAddresses(
  { range }: AddressBlock,
  { avoidBuggyIps }: Pool,
  taken: readonly ExcludedAddress[],
): readonly ExcludedAddress[] {
  const inside = taken.filter(
    ({ ip }) => doRangesOverlap(range, convertIpToRange(ip)) && !(avoidBuggyIps && isBuggyIp(ip)),
  )
  return inside.toSorted((a, b) => compareIp(a.ip, b.ip))
}

function splitRangeAround(range: IpRange, inside: readonly ExcludedAddress[]): readonly string[] {
  const holes = inside.map(({ ip }) => convertIpToRange(ip))
  return subtractRanges(range, holes).map(formatRange)
}

/** Names the used addresses `inside` a block, and suggests ranges that leave out all `addressesToAvoid`. */
function formatOverlapMessage(
  { text, range }: AddressBlock,
  inside: readonly ExcludedAddress[],
  addressesToAvoid: readonly ExcludedAddress[],
): string {
  const machines = inside.filter(({ kind }) => kind !== 'network')
  const networks = inside.filter(({ kind }) => kind === 'network')
  const details = formatList([...machines, ...networks].map(describeExcludedAddress))
  const problem = `${quoteUserString(text)} contains addresses that are already in use: ${details}.`

  // If all of its addresses are in use, a pool may assign them automatically (ipam/infrastructure-addresses.ts). The
  // message then must not claim that a Service gets them only on request.
  const ranges = splitRangeAround(range, addressesToAvoid)
  if (ranges.length === 0) return `${problem} Choose other addresses.`

  const more = ranges.length > MAX_SUGGESTED_RANGES ? ` and ${ranges.length - MAX_SUGGESTED_RANGES} more ranges` : ''
  const replacement = ranges.slice(0, MAX_SUGGESTED_RANGES).join(', ') + more
  return `${problem} A Service gets such an address only by requesting it explicitly. Write ${replacement} instead, and also leave out the addresses of DHCP and other hosts.`
}
