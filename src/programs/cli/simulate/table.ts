// SPDX-License-Identifier: Apache-2.0
/** Renders the result of `simulate` as human-readable tables: changes first, then problems, Services and pools. */
import { CLASH_CODES } from '../../../ipam/clashes.ts'
import type { Problem } from '../../../lib/problem.ts'
import { FLEET_ADDRESS } from '../../../model/fleet.ts'
import { heldBack } from '../../daemon/held-back.ts'
import { printable, type Row, section } from '../../daemon/text-table.ts'
import type { Announcements, BgpRow } from './announcements.ts'
import type { Assigned } from './assignment.ts'
import { type Change, changesOf } from './changes.ts'
import type { Result } from './simulation.ts'

/** Maximum number of nodes listed in a table cell. The JSON output lists all of them. */
const NAMED = 3

/** Yields the simulation result as human-readable tables, one section at a time. */
export function* tableOf(result: Result): Generator<string> {
  const { problems, held, scene, before, pools, ignored } = result
  if (before)
    yield section('CHANGES', ['SERVICE', 'WHAT', 'BEFORE', 'AFTER'], changeRows([...changesOf(before, scene)]))
  if (problems.length > 0) yield `PROBLEMS\n${problems.map(sentence).join('')}\n`
  if (held.length > 0)
    yield `HELD BACK\n${heldBack(held)
      .map(({ message }) => `  ${printable(message)}\n`)
      .join('')}\n`
  const rows = [...scene.services.values()].flatMap((one) => serviceRows(one, scene.announcements))
  yield section('SERVICES', ['SERVICE', 'ADDRESS', 'POOL', 'ANNOUNCED'], rows)
  const fills = pools.map(({ name, ...count }) => [
    name,
    fill(count.assignedIPv4, count.availableIPv4),
    fill(count.assignedIPv6, count.availableIPv6),
  ])
  yield section('POOLS', ['POOL', 'IPV4 IN USE', 'IPV6 IN USE'], fills)
  const others = [...ignored].map(([kind, count]) => `${count} ${kind}`)
  if (others.length > 0) yield `Not looked at: ${printable(others.toSorted().join(', '))}.\n`
}

/**
 * Formats a pool's usage as `N of M`. A capacity of the maximum int64 stands for an IPv6 pool that is at least that
 * large.
 */
function fill(assigned: bigint, available: bigint): string {
  const capacity = assigned + available
  return `${assigned} of ${capacity === 2n ** 63n - 1n ? 'more than can be used' : capacity}`
}

function changeRows(changes: readonly Change[]): Row[] {
  return changes.map((change) => {
    const side = (at: 'before' | 'after'): string => (change[at] === null ? '(no Service)' : cell(change, at))
    return [`${change.namespace}/${change.name}`, change.what, side('before'), side('after')]
  })
}

function cell(change: Change, side: 'before' | 'after'): string {
  switch (change.what) {
    case 'address':
      return change[side]?.join(', ') || 'none'
    case 'l2Node':
      return change[side]?.map(({ ip, node }) => `${ip} on ${node}`).join(', ') || 'none'
    case 'routes':
      return routesText(change[side] ?? []) || 'none'
  }
}

function serviceRows(assigned: Assigned, announcements: Announcements): Row[] {
  const { service, handled, ips, pool, refusal, events } = assigned
  const address = ips.join(', ') || (handled ? 'refused' : 'none')
  const announced = assigned.announced ? announcementTexts(assigned, announcements) : ['of another class, left alone']
  const ways = [...announced, ...sharedText(assigned)]
  const clashes = events.filter(({ reason }) => CLASH_CODES.some((code) => code === reason))
  const reasons = [
    ...(refusal ? [`${refusal.code}: ${refusal.message}`] : []),
    ...clashes.map(({ reason, message }) => `${reason}: ${message}`),
  ]
  const [first = '', ...rest] = ips.length > 0 || !handled ? [...ways, ...reasons] : reasons
  return [[service.key, address, pool ?? '', first], ...rest.map((text) => ['', '', '', text])]
}

/**
 * Returns a note if the Service's address belongs to a GlobalService. Which clusters serve it is known only at run
 * time.
 */
function sharedText({ service, ips }: Assigned): readonly string[] {
  const address = service.annotations[FLEET_ADDRESS]
  if (address === undefined || !ips.includes(address)) return []
  return [`GlobalService ${service.key} shares ${address} with other clusters`]
}

function announcementTexts(assigned: Assigned, announcements: Announcements): string[] {
  const { l2, bgp, silent } = announcements.of(assigned)
  const owners = new Map(l2.map((row) => [row.node, row.interfaces]))
  const answers = [...owners].map(([node, names]) => {
    return `layer 2: ${node}${names === 'all' ? '' : ` on ${names.join(', ')}`}`
  })
  const routes = bgp.length === 0 ? [] : [`bgp: ${routesText(bgp)}`]
  const ways = [...answers, ...routes]
  if (ways.length > 0) return ways
  if (announcements.isUnknown(assigned)) return ['not known, as there is no EndpointSlice in these files']
  return [`by nobody: ${[...new Set(silent.map(({ protocol, reason }) => `${protocol} ${reason}`))].join(', ')}`]
}

function routesText(rows: readonly BgpRow[]): string {
  const nodesOf = new Map<string, string[]>()
  for (const { node, peer, prefix, communities, largeCommunities, localPref, med, prepend } of rows) {
    const extras = [
      ...communities,
      ...largeCommunities,
      ...(localPref === null ? [] : [`localPref ${localPref}`]),
      ...(med === null ? [] : [`med ${med}`]),
      ...(prepend.length === 0 ? [] : [`prepend ${prepend.join(' ')}`]),
    ]
    const route = `${prefix} to ${peer}${extras.length === 0 ? '' : ` (${extras.join(', ')})`}`
    nodesOf.set(route, [...(nodesOf.get(route) ?? []), node])
  }
  return [...nodesOf].map(([route, nodes]) => `${route} from ${few(nodes)}`).join('; ')
}

function few(names: readonly string[]): string {
  if (names.length <= NAMED) return names.join(', ')
  return `${names.slice(0, NAMED).join(', ')} and ${names.length - NAMED} more`
}

function sentence({ severity, object, field, code, message, file = '', line }: Problem): string {
  const where = line === undefined ? file : `${file}:${line}`
  const what = [object.kind, object.name, field].filter((word) => word !== '').join(' ')
  return `  ${severity} ${printable([where, what].filter((word) => word !== '').join(' '))}: ${printable(message)} (${code})\n`
}
