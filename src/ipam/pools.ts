// SPDX-License-Identifier: Apache-2.0
/** Selects the pools that a Service may use, and their order. */
import { findTruncated } from '../lib/object-limits.ts'
import type { Pool } from '../model/pool.ts'
import { matches, type Requirement, type Selector } from '../model/selector.ts'
import type { Service } from '../model/service.ts'
import { join, list } from '../model/wording.ts'

/**
 * Why serviceAllocation excludes this Service from the pool, as the end of a sentence about the pool; null: it does
 * not. Namespaces and selectors must both match. One entry of each list is enough, and an empty list restricts nothing.
 * Labels that exceed their limit are unknown. They exclude a Service from the pool, unless `isHolder` says that it
 * already has the addresses in question.
 *
 * The tenant reads this, so it never names other namespaces. Any tenant could copy the labels, so only one whose namespace the
 * pool lists learns them.
 */
export function mismatchOf({ allocation }: Pool, service: Service, isHolder = () => false): string | null {
  if (!allocation) return null
  const { namespaces, serviceSelectors } = allocation
  const { unknownNamespaces } = allocation
  // A pool whose selectors match no Namespace is open to all, so one with unknown labels must not count as no match.
  const isUnknown = unknownNamespaces && (namespaces.size === 0 || unknownNamespaces.has(service.namespace))
  if (isUnknown) {
    if (!isHolder()) return 'selects Namespaces by their labels, and a Namespace has too many labels to be read'
  } else if (namespaces.size > 0 && !namespaces.has(service.namespace)) {
    return `is pinned to other namespaces than ${service.namespace}`
  }
  if (serviceSelectors.length === 0) return null
  if (findTruncated(service, 'metadata.labels'))
    return isHolder() ? null : 'selects Services by their labels, and this one has too many labels to be read'
  if (serviceSelectors.some((selector) => matches(selector, service.labels))) return null
  if (namespaces.size > 0) return `is not for this Service: it wants ${join(serviceSelectors.map(describe), ' or ')}`
  return 'is not for this Service: its serviceSelectors want other labels'
}

/** Says whom serviceAllocation admits, as in `namespace shop, with label tier=web`. This is for administrators only. */
export function describeAllocation({ allocation }: Pool): string {
  const namespaces = [...(allocation?.namespaces ?? [])]
  const selectors = allocation?.serviceSelectors.map(describe) ?? []
  const pinned = namespaces.length === 0 ? '' : `namespace${namespaces.length === 1 ? '' : 's'} ${list(namespaces)}`
  return [pinned, join(selectors, ' or ')].filter((part) => part !== '').join(', with ')
}

function describe({ requirements }: Selector): string {
  return join(requirements.map(describeRequirement), ' and ')
}

function describeRequirement({ key, operator, values }: Requirement): string {
  switch (operator) {
    case 'In':
      return values.length === 1 ? `label ${key}=${values[0]}` : `label ${key} in (${join(values, ', ')})`
    case 'NotIn':
      return `label ${key} not in (${join(values, ', ')})`
    case 'Exists':
      return `label ${key}`
    case 'DoesNotExist':
      return `no label ${key}`
  }
}

/**
 * The groups of pools to try for a Service that names none: first those pinned to it, then those for any Service. A
 * group is searched completely before the next one. `pools` are sorted by name, which decides ties.
 */
export function automaticGroups(pools: readonly Pool[], service: Service): readonly (readonly Pool[])[] {
  const pinned = pools.filter((pool) => isPinnedTo(pool, service)).toSorted((a, b) => rank(a) - rank(b))
  return [pinned, pools.filter(({ autoAssign, allocation }) => autoAssign && !allocation)]
}

/** A serviceAllocation that selects nothing pins the pool to no Service, although any Service may name the pool. */
function isPinnedTo(pool: Pool, service: Service): boolean {
  const { autoAssign, allocation } = pool
  if (!autoAssign || !allocation) return false
  return (
    (allocation.namespaces.size > 0 || allocation.serviceSelectors.length > 0) && mismatchOf(pool, service) === null
  )
}

/** Lower numbers come first; unset (0) and invalid (below 0) ones last. */
function rank({ allocation }: Pool): number {
  const priority = allocation?.priority ?? 0
  return priority > 0 ? priority : Number.MAX_SAFE_INTEGER
}
