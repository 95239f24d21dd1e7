// SPDX-License-Identifier: Apache-2.0
/** Computes the changes that the last step of `simulate` made to each Service. */

import { isDeepStrictEqual } from 'node:util'
import type { SimulatedService } from './allocation.ts'
import { type BgpRouteRow, type L2AnnouncementRow, listBgpRows, type ServicePaths } from './announcements.ts'
import { compareNamespacedNames, type StepSnapshot } from './simulation.ts'

type L2Owner = Pick<L2AnnouncementRow, 'ip' | 'node'>

/**
 * A change to a Service's address, Layer 2 node or BGP routes. `before` or `after` is null if the Service does not
 * exist at that point.
 */
export type ServiceChange = Readonly<{ namespace: string; name: string }> &
  (
    | Readonly<{ what: 'address'; before: readonly string[] | null; after: readonly string[] | null }>
    | Readonly<{ what: 'l2Node'; before: readonly L2Owner[] | null; after: readonly L2Owner[] | null }>
    | Readonly<{ what: 'routes'; before: readonly BgpRouteRow[] | null; after: readonly BgpRouteRow[] | null }>
  )

/**
 * Yields the changes between two simulation steps, ordered by namespace and name, then by `address`, `l2Node` and
 * `routes`. An added or deleted Service always has an `address` change.
 */
export function* diffSnapshots(before: StepSnapshot | null, after: StepSnapshot): Generator<ServiceChange> {
  if (!before) return

  const all = new Map([...before.services, ...after.services])
  const sorted = [...all.values()].toSorted((a, b) => compareNamespacedNames(a.service, b.service))
  for (const { service } of sorted) {
    const { key, namespace, name } = service
    yield* diffService({ namespace, name }, getServiceState(before, key), getServiceState(after, key))
  }
}

/** Yields the changes of one Service. `old` or `now` is null if the Service does not exist at that point. */
function* diffService(
  identity: Pick<ServiceChange, 'namespace' | 'name'>,
  old: ServiceState | null,
  now: ServiceState | null,
): Generator<ServiceChange> {
  const isAddedOrDeleted = !old || !now
  if (isAddedOrDeleted || !isDeepStrictEqual(old.ips, now.ips)) {
    yield { ...identity, what: 'address', before: old && old.ips, after: now && now.ips }
  }
  if (!isDeepStrictEqual(old?.owners ?? [], now?.owners ?? [])) {
    yield { ...identity, what: 'l2Node', before: old && old.owners, after: now && now.owners }
  }

  // The rows are many, so they are built only if the compact forms differ. Those may also just group the nodes differently.
  if (isDeepStrictEqual(old?.paths.bgp, now?.paths.bgp)) return
  const [before, after] = [old && listBgpRows(old.paths), now && listBgpRows(now.paths)]
  if (!isDeepStrictEqual(before ?? [], after ?? [])) yield { ...identity, what: 'routes', before, after }
}

type ServiceState = Readonly<{ ips: readonly string[]; owners: readonly L2Owner[]; paths: ServicePaths }>

function getServiceState({ services, announcements }: StepSnapshot, key: string): ServiceState | null {
  const assigned: SimulatedService | undefined = services.get(key)
  if (!assigned) return null

  const paths = announcements.getPaths(assigned)
  return { ips: assigned.ips, owners: paths.l2.map(({ ip, node }) => ({ ip, node })), paths }
}
