// SPDX-License-Identifier: Apache-2.0
/** Plans `fleet switch`: which GlobalServices move, in which order, and which annotations each cluster gets. */

import {
  DRAIN_ANNOTATION,
  SWITCH_ORDER_ANNOTATION,
  SWITCHED_TO_ANNOTATION,
} from '../../../model/fleet/fleet-annotations.ts'
import type { MemberProblemCode } from '../policy/member-problems.ts'
import type { CopyStatus, GlobalServiceCopy } from './global-services.ts'

export type SwitchRequest = Readonly<{
  /** The cluster that gets the traffic, or null to return the traffic to where the spec sends it. */
  to: string | null
  /** The GlobalServices that the user named, as `namespace/name`. Empty selects all. */
  keys: readonly string[]
  /** Clusters that are neither consulted nor changed. */
  without: readonly string[]
}>

export type SwitchMove = Readonly<{
  action: 'move'
  reason: string
  /** The cluster that serves afterwards, or null if all members do. */
  target: string | null
  /** Whether the target is the first cluster of a failover, which keeps the traffic without annotations. */
  isPreferredTarget: boolean
  /** How long resolvers may cache the old answer, or 0 if the GlobalService has no hostnames. */
  ttlMs: number
  /**
   * The clusters to annotate, with their current `switched-to` annotation. The target comes first and the serving
   * clusters last, so that traffic never passes through a third cluster.
   */
  clusters: readonly Readonly<{ name: string; previous: string }>[]
}>
type SwitchDecision = SwitchMove | Readonly<{ action: 'skip' | 'blocked'; reason: string }>
/** Steps of the same `order` need not wait for each other's DNS TTL. */
export type SwitchStep = SwitchDecision & Readonly<{ key: string; order: number }>

/** The copies of one GlobalService, keyed by cluster. */
type Copies = ReadonlyMap<string, GlobalServiceCopy>

/** Problems that do not keep a cluster from serving. Any other code blocks a switch to it. */
const TOLERATED_CODES: ReadonlySet<string> = new Set<MemberProblemCode | ''>([
  '',
  'specMismatch',
  'clockSkew',
  'noProbeTarget',
  'withdrawalUnknown',
])
const ORDER_PATTERN = /^(?:-?\d{1,15})?$/

/**
 * Returns one step per selected GlobalService, in the order of the request, or else of the `switch-order` annotations.
 * `fleet` has the GlobalServices of each cluster that could be read, keyed by cluster name.
 */
export function planSwitch(
  fleet: ReadonlyMap<string, readonly GlobalServiceCopy[]>,
  request: SwitchRequest,
): readonly SwitchStep[] {
  const byKey = new Map<string, Map<string, GlobalServiceCopy>>()
  for (const [cluster, copies] of fleet)
    for (const copy of copies) byKey.set(copy.key, (byKey.get(copy.key) ?? new Map()).set(cluster, copy))
  if (request.keys.length > 0)
    return request.keys.map((key, order) => ({ key, order, ...decide(byKey.get(key) ?? new Map(), request) }))
  const steps = [...byKey].map(([key, copies]): SwitchStep => {
    const order = chooseReference(copies, request)?.[1].annotations[SWITCH_ORDER_ANNOTATION] ?? ''
    if (ORDER_PATTERN.test(order)) return { key, order: Number(order), ...decide(copies, request) }
    return order === 'never'
      ? { key, order: 0, action: 'skip', reason: 'its switch-order is never' }
      : { key, order: 0, action: 'blocked', reason: 'its switch-order must be an integer or never' }
  })
  return steps.toSorted((a, b) => a.order - b.order || (a.key < b.key ? -1 : 1))
}

/** Returns the copy whose spec and member list count: that of the target, or else the first one. */
function chooseReference(copies: Copies, { to }: SwitchRequest): readonly [string, GlobalServiceCopy] | undefined {
  const entries = [...copies]
  return entries.find(([cluster]) => cluster === to) ?? entries[0]
}

function decide(copies: Copies, request: SwitchRequest): SwitchDecision {
  const { to, keys, without } = request
  const [cluster, reference] = chooseReference(copies, request) ?? []
  if (!reference) return block('no cluster has this GlobalService')
  const { status } = reference
  if (!status?.members.length) return block(`it has no status; check the fleet controller of ${cluster}`)
  if (to !== null && !status.members.some((member) => member.cluster === to))
    return { action: keys.length === 0 ? 'skip' : 'blocked', reason: `${to} is not one of its clusters` }
  const included = status.members.filter((member) => !without.includes(member.cluster))
  for (const { cluster: name, code } of included.filter((member) => !copies.has(member.cluster))) {
    if (code !== 'notApplied')
      return block(`cannot read it in cluster ${name}; name all contexts with --contexts, or add --without ${name}`)
    if (name === to) return block(`it does not exist in cluster ${to}`)
  }
  const members: Copies = new Map(
    included.flatMap(({ cluster: name }) => {
      const copy = copies.get(name)
      return copy ? [[name, copy] as const] : []
    }),
  )
  if (members.size === 0) return block('--without excludes all of its clusters')
  return decideMove({ ...reference, status }, members, to)
}

/** `members` has the copies of the member clusters that take part, in order of preference. */
function decideMove(
  reference: GlobalServiceCopy & Readonly<{ status: CopyStatus }>,
  members: Copies,
  to: string | null,
): SwitchDecision {
  const { policy, status, hostnames, ttlMs } = reference
  const [first = null] = members.keys()
  const target = to ?? (policy === 'failover' ? first : null)
  const isPreferredTarget = policy === 'failover' && (to === null || to === status.members[0]?.cluster)
  const clusters = [...members].map(([name, copy]) => ({ name, previous: getSwitchedTo(copy) }))
  if (to === null && clusters.every(({ previous }) => previous === ''))
    return { action: 'skip', reason: 'it is not switched' }
  if (target !== null) {
    const problem = findTargetProblem(members, target)
    if (problem !== null) return block(problem)
    const isDone = [...members].every(([name, copy]) => {
      const wanted = isPreferredTarget || name === target ? '' : target
      return isServedOnlyBy(copy.status, target) && getSwitchedTo(copy) === wanted
    })
    if (isDone) return { action: 'skip', reason: `${target} already serves it` }
  }
  const getPosition = (name: string) => (name === target ? 0 : status.serving.includes(name) ? 2 : 1)
  return {
    action: 'move',
    reason: describeMove(reference, target, isPreferredTarget),
    target,
    isPreferredTarget,
    ttlMs: hostnames.length > 0 ? ttlMs : 0,
    clusters: clusters.toSorted((a, b) => getPosition(a.name) - getPosition(b.name)),
  }
}

/** Returns why `target` must not get the traffic, or null if every member sees it healthy. */
function findTargetProblem(members: Copies, target: string): string | null {
  const own = members.get(target)
  if (own?.annotations[DRAIN_ANNOTATION] === 'true') return `${target} is drained; run fleet undrain ${target} first`
  if (!own?.status?.endpoints) return `${target} has no endpoints`
  for (const [observer, { status }] of members) {
    const { code = '', health = 'unknown' } = status?.members.find(({ cluster }) => cluster === target) ?? {}
    if (!TOLERATED_CODES.has(code)) return `${observer} reports ${code} for ${target}`
    if (health === 'down') return `${observer} reports that ${target} fails the health check`
    if (health === 'unknown') return `${observer} does not know whether ${target} is healthy`
  }
  return null
}

function describeMove(
  { status, address }: GlobalServiceCopy,
  target: string | null,
  isPreferredTarget: boolean,
): string {
  if (target !== null && isServedOnlyBy(status, target))
    return `${target} already serves it; the switch will be ${isPreferredTarget ? 'removed' : 'recorded so that it stays there'}`
  const path = `from ${status?.serving.join(', ') || 'no cluster'} to ${target ?? 'all of its clusters'}`
  return address === '' ? path : `${path}; open connections to its address will break`
}

export function isServedOnlyBy(status: CopyStatus | null, cluster: string): boolean {
  return status?.serving.length === 1 && status.serving[0] === cluster
}

function getSwitchedTo({ annotations }: GlobalServiceCopy): string {
  return annotations[SWITCHED_TO_ANNOTATION] ?? ''
}

function block(reason: string): SwitchDecision {
  return { action: 'blocked', reason }
}
