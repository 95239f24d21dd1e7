// SPDX-License-Identifier: Apache-2.0
/** Translates CiliumLoadBalancerIPPools. */

import { isDeepStrictEqual } from 'node:util'
import * as v from 'valibot'
import { compareStrings } from '../../../lib/compare.ts'
import { findCondition } from '../../../lib/kube-object.ts'
import { WorkloadFields } from '../../../model/object-schemas.ts'
import type { IpRange } from '../../../net/prefix.ts'
import { buildRange, containsIp, normalizeRanges, type PoolDraft, readCidrRange, removeRanges } from './pool-draft.ts'
import { formatSelectors, readServiceSelector } from './selectors.ts'
import type { SourceField } from './source-field.ts'
import type { Translation } from './translation.ts'

/** The minor version of Cilium 1 since which allowFirstLastIPs defaults to Yes. */
const FIRST_MINOR_WITH_ENDS = 16

/** Adds a pool for each CiliumLoadBalancerIPPool. */
export function translateCiliumPools(translation: Translation): void {
  // Of two overlapping pools, Cilium uses the older one.
  const roots = translation.list('CiliumLoadBalancerIPPool').toSorted((a, b) => compareStrings(getRank(a), getRank(b)))

  for (const root of roots) {
    const pool = readPool(translation, root)
    for (const other of translation.pools) {
      const hasOverlapped = removeRanges(pool, other.ranges)
      if (!hasOverlapped) continue

      pool.autoAssign = false
      const outcome = pool.ranges.length > 0 ? 'its other addresses have autoAssign: false' : 'it is left out'
      translation.review(root, `overlaps pool ${other.name}, and Cilium allocates from only one of them; ${outcome}`)
    }

    translation.pools.push(pool)
    translation.dropUnread(pool.source)
  }

  joinDualStackPools(translation)
}

function readPool(translation: Translation, root: SourceField): PoolDraft {
  const spec = root.get('spec')
  const blocks = [...spec.get('blocks').getItems(), ...spec.get('cidrs').getItems()]
  if (blocks.length === 0) translation.review(spec, 'has no blocks, so the pool is left out')

  const skipsEnds = shouldSkipEnds(translation, spec, blocks)
  // For a /24, avoidBuggyIPs has the same effect, and the whole prefix can still be advertised as an aggregate.
  const avoidBuggyIPs = skipsEnds && blocks.every((block) => /^[\d.]+\/24$/.test(block.get('cidr').getString()))

  const ranges = blocks.map((block): IpRange => {
    const cidr = block.get('cidr')
    const start = block.get('start')
    const stop = block.get('stop')
    if (cidr.isSet && !start.isSet && !stop.isSet) {
      return readCidrRange(cidr, cidr.getString(), { skipsEnds: skipsEnds && !avoidBuggyIPs })
    }

    if (cidr.isSet || !start.isSet) block.fail('expected either cidr, or start and an optional stop')
    const last = stop.isSet ? stop : start
    return buildRange(block, start.getIp(), last.getIp())
  })

  const isDisabled = spec.get('disabled').getBoolean()
  if (isDisabled) {
    translation.review(spec.get('disabled'), 'became autoAssign: false; a Service can still request an address')
  }

  const { autoAssign, ...selection } = translatePoolSelector(translation, spec.get('serviceSelector'))
  return {
    name: root.object.metadata.name,
    source: spec,
    ranges: normalizeRanges(ranges),
    avoidBuggyIPs,
    autoAssign: autoAssign && !isDisabled,
    ...selection,
  }
}

/** Translates the serviceSelector of a pool. A selector that has no equivalent turns `autoAssign` off. */
function translatePoolSelector(
  translation: Translation,
  field: SourceField,
): Pick<PoolDraft, 'autoAssign' | 'namespaces' | 'selectors'> {
  const selector = readServiceSelector(field)

  // An `In` requirement lists the candidates, so the pool can name its namespaces. Other requirements on the namespace
  // become a namespaceSelector instead.
  const inRequirement = selector.namespace.find(({ operator }) => operator === 'In')
  const namespaces = inRequirement?.values.filter((name) => selector.allowsNamespace(name))
  const selectsNothing =
    namespaces?.length === 0 || selector.namespace.some(({ operator }) => operator === 'DoesNotExist')
  if (selectsNothing) translation.review(field, 'selects no namespace, so the pool has autoAssign: false')

  if (selector.selectsName) {
    translation.drop(
      field,
      'a pool cannot select a Service by name, so the pool gets autoAssign: false. Existing Services keep their addresses. Before you recreate one, give it the annotation metallb.io/address-pool',
    )
  }

  const byName = selector.namespace.map((requirement) => ({ ...requirement, key: 'kubernetes.io/metadata.name' }))
  return {
    autoAssign: !selectsNothing && !selector.selectsName,
    namespaces: selectsNothing ? undefined : namespaces,
    selectors: {
      namespaceSelectors: inRequirement || selectsNothing ? undefined : formatSelectors({ requirements: byName }),
      serviceSelectors: formatSelectors(selector.labels),
    },
  }
}

/**
 * Returns whether Cilium reserves the first and last address of the pool's CIDRs. If allowFirstLastIPs is not set,
 * that depends on the version: Cilium reserved them by default before 1.16. If the input does not settle the question,
 * the answer is a guess, and a note says so.
 */
function shouldSkipEnds(translation: Translation, spec: SourceField, blocks: readonly SourceField[]): boolean {
  const field = spec.get('allowFirstLastIPs')
  if (field.isSet) {
    if (field.value !== 'Yes' && field.value !== 'No') field.fail('expected "Yes" or "No", in quotes')
    return field.value === 'No'
  }

  const cidrs = blocks.map((block) => block.get('cidr')).filter(({ isSet }) => isSet)
  // A Cilium that serves the API version v2 has the newer default.
  if (spec.object.apiVersion === 'cilium.io/v2' || cidrs.length === 0) return false
  const minor = findCiliumMinorVersion(translation)
  if (minor !== null) return minor < FIRST_MINOR_WITH_ENDS

  // The version is unknown, but a Service that has a first or last address shows that Cilium does not reserve them.
  const ends = cidrs.flatMap((cidr) => {
    const { family, first, last } = readCidrRange(cidr, cidr.getString())
    return last - first > 1n ? [first, last].map((bits) => ({ family, first: bits, last: bits })) : []
  })
  const addresses = translation.services.flatMap((service) => service.addresses)
  if (ends.length === 0 || addresses.some((ip) => containsIp({ ranges: ends }, ip))) return false

  // `spec.cidrs` is the older name of `spec.blocks`, so it suggests an old version.
  const assumesOldVersion = spec.get('cidrs').isSet
  translation.review(
    field,
    `is not set, and defaults to No before Cilium 1.16 and to Yes since; ${assumesOldVersion ? 'No' : 'Yes'} is assumed; set it, or add Cilium's DaemonSet to the input`,
  )
  return assumesOldVersion
}

function findCiliumMinorVersion({ input }: Translation): number | null {
  const agent = input.objects.find(({ kind, metadata }) => kind === 'DaemonSet' && metadata.name === 'cilium')
  const [container] = v.parse(WorkloadFields, agent).spec.template.spec.containers
  const minor = /:v1\.(\d+)\./.exec(container?.image ?? '')?.[1]
  return minor === undefined ? null : Number(minor)
}

/**
 * Joins the IPv4 and the IPv6 pool from which a dual-stack Service has its addresses, if their settings agree. Cilium
 * takes each family from any pool, whereas our dual-stack Services have both addresses from one pool.
 */
function joinDualStackPools(translation: Translation): void {
  for (const { addresses, service } of translation.services) {
    const families = new Set(addresses.map(({ family }) => family))
    if (families.size < 2) continue

    const [first, second] = translation.pools.filter((pool) => addresses.some((ip) => containsIp(pool, ip)))
    if (!first || !second) continue

    if (!isDeepStrictEqual(getSettings(first), getSettings(second))) {
      const reason = `its addresses are in pools ${first.name} and ${second.name}, whose settings differ; put both into one pool`
      translation.changeReasons.set(service.key, reason)
      continue
    }

    first.ranges = normalizeRanges([...first.ranges, ...second.ranges])
    first.avoidBuggyIPs ||= second.avoidBuggyIPs ?? false
    second.ranges = []
    translation.review(second.source, `joined with pool ${first.name}, because a dual-stack Service needs one pool`)
  }

  const hasBothFamilies = listFamilies(translation.pools).size > 1
  const hasDualStackPool = translation.pools.some((pool) => listFamilies([pool]).size > 1)
  if (hasBothFamilies && !hasDualStackPool) {
    translation.reviewInput('no pool has both IPv4 and IPv6 addresses; join two before you add a dual-stack Service')
  }
}

/** Returns a sort key: pools without a conflict come first, then older ones, and last those without a creation time. */
function getRank({ object }: SourceField): string {
  const types = ['cilium.io/PoolConflict', 'io.cilium/conflict']
  const isConflicting = types.some((type) => findCondition(object, type)['status'] === 'True')
  const conflictRank = isConflicting ? '1' : '0'
  const ageRank = object.metadata.creationTimestamp ?? '~' // A tilde sorts after every digit.
  return `${conflictRank}${ageRank}`
}

function getSettings({ autoAssign, namespaces, selectors }: PoolDraft) {
  return [autoAssign, namespaces, selectors]
}

function listFamilies(pools: readonly PoolDraft[]) {
  return new Set(pools.flatMap(({ ranges }) => ranges.map(({ family }) => family)))
}
