// SPDX-License-Identifier: Apache-2.0
/** Computes the changes that the last step of `simulate` made to each Service. */

import { isDeepStrictEqual } from 'node:util'
import type { BgpRow, L2Row } from './announcements.ts'
import type { Assigned } from './assignment.ts'
import { compareNames, type Scene } from './simulation.ts'

type Owner = Pick<L2Row, 'ip' | 'node'>

/**
 * A change to a Service's address, Layer 2 node or BGP routes. `before` or `after` is null if the Service does not
 * exist at that point.
 */
export type Change = Readonly<{ namespace: string; name: string }> &
  (
    | Readonly<{ what: 'address'; before: readonly string[] | null; after: readonly string[] | null }>
    | Readonly<{ what: 'l2Node'; before: readonly Owner[] | null; after: readonly Owner[] | null }>
    | Readonly<{ what: 'routes'; before: readonly BgpRow[] | null; after: readonly BgpRow[] | null }>
  )

/**
 * Yields the changes between two simulation steps, ordered by namespace and name, then by `address`, `l2Node` and
 * `routes`. An added or deleted Service always has an `address` change.
 */
export function* changesOf(before: Scene | null, after: Scene): Generator<Change> {
  if (!before) return
  const all = new Map([...before.services, ...after.services])
  const sorted = [...all.values()].toSorted((a, b) => compareNames(a.service, b.service))
  for (const { service } of sorted) {
    const [old, now] = [stateIn(before, service.key), stateIn(after, service.key)]
    const { namespace, name } = service
    const of = { namespace, name }
    const isWhole = !old || !now
    if (isWhole || !isDeepStrictEqual(old.ips, now.ips))
      yield { ...of, what: 'address', before: old && old.ips, after: now && now.ips }
    if (!isDeepStrictEqual(old?.owners ?? [], now?.owners ?? []))
      yield { ...of, what: 'l2Node', before: old && old.owners, after: now && now.owners }
    if (!isDeepStrictEqual(old?.routes ?? [], now?.routes ?? []))
      yield { ...of, what: 'routes', before: old && old.routes, after: now && now.routes }
  }
}

type State = Readonly<{ ips: readonly string[]; owners: readonly Owner[]; routes: readonly BgpRow[] }>

function stateIn({ services, announcements }: Scene, key: string): State | null {
  const assigned: Assigned | undefined = services.get(key)
  if (!assigned) return null
  const { l2, bgp } = announcements.of(assigned)
  return { ips: assigned.ips, owners: l2.map(({ ip, node }) => ({ ip, node })), routes: bgp }
}
