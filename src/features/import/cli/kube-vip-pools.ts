// SPDX-License-Identifier: Apache-2.0
/** Translates the ConfigMap of kube-vip's cloud provider, and derives a pool for the addresses outside of it. */

import { isDeepStrictEqual } from 'node:util'
import * as v from 'valibot'
import { compareStrings } from '../../../lib/compare.ts'
import type { KubeObject } from '../../../lib/kube-object.ts'
import { asRecord } from '../../../lib/unstructured.ts'
import { PoolSpecFields } from '../../../model/object-schemas.ts'
import { parseAddressBlock } from '../../../model/pool/parse-pool.ts'
import { NO_LB_CLASS } from '../../../model/service/service.ts'
import { formatIp, type Ip } from '../../../net/ip.ts'
import { convertIpToRange, type IpRange } from '../../../net/prefix.ts'
import { readKubeVipFlag } from './kube-vip-workloads.ts'
import { buildRange, containsIp, normalizeRanges, type PoolDraft, readCidrRange, removeRanges } from './pool-draft.ts'
import type { SourceField } from './source-field.ts'
import { listNodeAddresses, type SourceService } from './source-services.ts'
import type { Translation } from './translation.ts'

export const KUBE_VIP_CONFIG_MAP = 'kubevip'
export const GLOBAL_SCOPE = 'global'

/** Returns whether an object is the cloud provider's ConfigMap, which may have another name than `kubevip`. */
export function isKubeVipConfigMap({ kind, metadata, data }: KubeObject): boolean {
  if (kind !== 'ConfigMap') return false
  const keys = Object.keys(asRecord(data))
  if (metadata.name === KUBE_VIP_CONFIG_MAP || keys.some((key) => /^(?:cidr|range)-global$/.test(key))) return true
  return /kube-?vip/.test(metadata.name) && keys.some((key) => /^(?:cidr|range)-/.test(key))
}

/** Adds the pools of the ConfigMap, and returns the fields of its interfaces by namespace or `global`. */
export function translateKubeVipConfigMap(
  translation: Translation,
  root: SourceField,
): ReadonlyMap<string, SourceField> {
  const data = root.get('data')
  const skipsEnds = readKubeVipFlag(data.get('skip-end-ips-in-cidr'))
  const interfaces = new Map<string, SourceField>()
  const pools: PoolDraft[] = []

  for (const [key, field] of data.getEntries()) {
    const [, type, scope = ''] = /^(cidr|range|interface|allow-share)-([a-z0-9-]+)$/.exec(key) ?? []
    if (type === 'interface') {
      interfaces.set(scope, field)
    } else if (type === 'allow-share') {
      const message = 'a new Service shares an address only if it requests it, and only within its namespace'
      if (readKubeVipFlag(field)) translation.drop(field, message)
    } else if (key === 'search-order') {
      if (field.getString() === 'desc') translation.drop(field, 'addresses are allocated in ascending order')
    } else if (type) {
      pools.push(readPool(translation, data, { type, scope, skipsEnds }))
    } else if (key !== 'skip-end-ips-in-cidr') {
      translation.drop(field, 'this key is not translated')
    }
  }

  for (const pool of pools.toSorted(compareClaims)) addWithoutOverlap(translation, pool)
  return interfaces
}

/**
 * Reads the key `TYPE-SCOPE` of the ConfigMap. The type is `cidr` or `range`, and the scope is a namespace or `global`.
 */
function readPool(
  translation: Translation,
  data: SourceField,
  { type, scope, skipsEnds }: Readonly<{ type: string; scope: string; skipsEnds: boolean }>,
): PoolDraft {
  const field = data.get(`${type}-${scope}`)
  const isCidr = type === 'cidr'

  // The cloud provider uses a range only if there is no CIDR, neither for the same scope nor a global one.
  const overridingKey = isCidr ? undefined : [`cidr-${scope}`, 'cidr-global'].find((key) => data.get(key).isSet)
  if (overridingKey) {
    translation.review(field, `the cloud provider prefers ${overridingKey}, so this pool has autoAssign: false`)
  }

  const ranges = readRanges(field, { isCidr, skipsEnds })
  // If the same scope has a CIDR too, that pool takes the name without a suffix.
  const suffix = overridingKey === `cidr-${scope}` ? '-range' : ''
  return {
    name: `kube-vip-${scope}${suffix}`,
    source: field,
    ranges,
    autoAssign: overridingKey === undefined,
    // The cloud provider never chooses an address that ends in .0 or .255.
    avoidBuggyIPs: ranges.some(hasAvoidedAddress),
    namespaces: scope === GLOBAL_SCOPE ? undefined : [scope],
  }
}

/** Parses a comma-separated list of CIDRs or of ranges. With `skipsEnds`, an IPv4 CIDR loses its two end addresses. */
function readRanges(
  field: SourceField,
  { isCidr, skipsEnds }: Readonly<{ isCidr: boolean; skipsEnds: boolean }>,
): readonly IpRange[] {
  const texts = field.getString().split(',')
  const ranges = texts.flatMap((text) => {
    if (text.trim() === '') return []

    const isIpv6 = text.includes(':')
    if (isCidr) return readCidrRange(field, text, { skipsEnds: skipsEnds && !isIpv6 })

    const [start = '', end, extra] = text.split('-')
    if (end === undefined || extra !== undefined) return field.reject(text, 'a range such as 192.0.2.10-192.0.2.20')
    return buildRange(field, field.getIp(start), field.getIp(end))
  })
  return normalizeRanges(ranges)
}

/**
 * Adds a pool, after removing the addresses that earlier pools already have. kube-vip's cloud provider allows pools to
 * overlap, but metallb-ts does not. If an earlier pool of the same ConfigMap has exactly the same addresses and
 * autoAssign setting, no pool is added. The earlier pool is extended to the namespaces of both instead.
 */
function addWithoutOverlap(translation: Translation, pool: PoolDraft): void {
  for (const other of translation.pools) {
    const isTwin = other.autoAssign === pool.autoAssign && isDeepStrictEqual(other.ranges, pool.ranges)
    if (isTwin && other.source.object === pool.source.object) {
      // If either pool is open to all namespaces, so is the joined pool.
      other.namespaces = other.namespaces && pool.namespaces ? [...other.namespaces, ...pool.namespaces] : undefined
      translation.review(pool.source, `has the same addresses as pool ${other.name}, which now serves both`)
      return
    }

    const hasOverlapped = removeRanges(pool, other.ranges)
    if (hasOverlapped) {
      translation.review(pool.source, `overlaps pool ${other.name}, which gets the common addresses`)
    }
  }

  translation.pools.push(pool)
}

/**
 * Adds a pool for the addresses that Services use although no existing pool would assign them. Such addresses exist
 * because kube-vip announces any requested address, with or without a cloud provider.
 *
 * `vips` are the virtual IPs of the API server. With `isPerClass`, one pool is added for each load balancer class
 * instead, and these pools get all addresses in use.
 */
export function deriveStaticPools(
  translation: Translation,
  services: readonly SourceService[],
  { vips, isPerClass }: Readonly<{ vips: readonly Ip[]; isPerClass: boolean }>,
): void {
  const { objects } = translation.input
  const reservedUses = new Map<string, string>([
    ...objects.flatMap(listNodeAddresses).map((address) => [address, 'belongs to a node'] as const),
    ...vips.map((ip) => [formatIp(ip), 'is the VIP of the API server'] as const),
  ])

  const providerPools = translation.pools.filter(({ source }) => source.object.kind === 'ConfigMap')
  // Pools named `kube-vip-…` look like the output of an earlier import, and do not count as other pools.
  const existing = objects.filter(
    ({ kind, metadata }) => kind === 'IPAddressPool' && !metadata.name.startsWith('kube-vip-'),
  )
  const otherPools = [
    ...translation.pools.filter((pool) => !providerPools.includes(pool)),
    ...existing.map(readPoolRanges),
  ]

  // A Service can get a derived pool unless its address is reserved, comes from DHCP, or is in another tool's pool.
  const candidates: SourceService[] = []
  for (const candidate of services) {
    const { service, addresses, usesDhcp } = candidate
    const taken = addresses.map(formatIp).find((address) => reservedUses.has(address))
    if (taken) {
      translation.changeReasons.set(service.key, `${taken} ${reservedUses.get(taken)}; request another address`)
      continue
    }

    const isInOtherPool = addresses.some((ip) => otherPools.some((pool) => containsIp(pool, ip)))
    if (!usesDhcp && !isInOtherPool) candidates.push(candidate)
  }

  if (isPerClass) deriveClassPools(translation, candidates, providerPools)
  else deriveSharedPool(translation, candidates, providerPools)
}

/** Moves the addresses of the Services that none of the cloud provider's pools admits into one further pool. */
function deriveSharedPool(
  translation: Translation,
  services: readonly SourceService[],
  providerPools: readonly PoolDraft[],
): void {
  const pinned = new Set<SourceService>()
  // Taking an address out of a pool affects the other Services that share it, so this repeats until nothing changes.
  let sizeBefore: number
  do {
    sizeBefore = pinned.size
    for (const service of services) {
      if (service.addresses.length === 0 || pinned.has(service)) continue
      if (providerPools.some((pool) => admitsService(pool, service))) continue

      pinned.add(service)
      for (const pool of providerPools) removeRanges(pool, service.addresses.map(convertIpToRange))
    }
  } while (pinned.size > sizeBefore)

  const [first] = pinned
  if (!first) return
  const ranges = normalizeRanges([...pinned].flatMap(({ addresses }) => addresses.map(convertIpToRange)))
  translation.pools.push({ name: 'kube-vip-static', source: first.root, ranges, autoAssign: false })
  translation.reviewInput(
    'pool kube-vip-static has the addresses of Services that no pool of the cloud provider covers; check them, and add an address to it before a new Service requests it',
  )
}

/**
 * Adds one pool for each load balancer class, and turns off autoAssign in the cloud provider's pools. A pool cannot
 * select a class, so with autoAssign a new Service could be announced in the network of another class.
 */
function deriveClassPools(
  translation: Translation,
  services: readonly SourceService[],
  providerPools: readonly PoolDraft[],
): void {
  for (const pool of providerPools) pool.autoAssign = false

  const byClass = Map.groupBy(services, ({ service }) => service.loadBalancerClass ?? NO_LB_CLASS)
  for (const [name, users] of [...byClass].toSorted(([a], [b]) => compareStrings(a, b))) {
    const ranges = normalizeRanges(users.flatMap(({ addresses }) => addresses.map(convertIpToRange)))
    for (const pool of translation.pools) removeRanges(pool, ranges)
    if (users[0]) translation.pools.push({ name: `kube-vip-${name}`, source: users[0].root, ranges, autoAssign: false })
  }

  translation.reviewInput(
    'each class of kube-vip gets a pool with the addresses in use; new Services must request their pool with metallb.io/address-pool, after you have added free addresses to it',
  )
}

function admitsService(pool: PoolDraft, { service, addresses }: SourceService): boolean {
  if (pool.namespaces && !pool.namespaces.includes(service.namespace)) return false
  return addresses.every((ip) => containsIp(pool, ip) && !(pool.avoidBuggyIPs && isAvoided(ip)))
}

function readPoolRanges({ spec }: KubeObject): Pick<PoolDraft, 'ranges'> {
  const blocks = v.parse(PoolSpecFields, spec).addresses.map((text) => parseAddressBlock(String(text)))
  return { ranges: blocks.flatMap((block) => ('range' in block ? block.range : [])) }
}

/**
 * Orders the pools by their claim to common addresses. Pools with autoAssign come first, and the pool of a namespace
 * comes before the global pool.
 */
function compareClaims(a: PoolDraft, b: PoolDraft): number {
  if (a.autoAssign !== b.autoAssign) return a.autoAssign ? -1 : 1
  if (a.namespaces && !b.namespaces) return -1
  if (!a.namespaces && b.namespaces) return 1
  return 0
}

/** Returns whether an address ends in .0 or .255. */
function isAvoided({ family, bits }: Ip): boolean {
  return family === 'ipv4' && [0n, 255n].includes(bits & 255n)
}

/**
 * Returns whether a range has an address that ends in .0 or .255. That is the case if the address before the range and
 * the address after it are in different /24s.
 */
function hasAvoidedAddress({ family, first, last }: IpRange): boolean {
  return family === 'ipv4' && (first - 1n) >> 8n !== (last + 1n) >> 8n
}
