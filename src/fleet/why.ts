// SPDX-License-Identifier: Apache-2.0
/** Formats `status.message` of a GlobalService: which clusters serve, and why the others do not. */
import { list } from '../model/wording.ts'
import type { MemberFlaw } from './flaws.ts'
import type { GlobalService } from './global-service.ts'
import type { MemberCode } from './problems.ts'

export type Standing = Readonly<{
  cluster: string
  flaw: MemberFlaw
  /** Why the member's last probe failed, or '' if it succeeded or the member is not probed. */
  why: string
  code: MemberCode | null
}>

/** A message fragment in its singular and plural forms. */
type Clause = readonly [one: string, several: string]

const CODES: Readonly<Partial<Record<MemberCode, Clause>>> = {
  memberMissing: ['has no such Service', 'have no such Service'],
  addressInNoPool: ['has no pool with the address', 'have no pool with the address'],
  memberWithoutAddress: ['does not have the address', 'do not have the address'],
  memberNotAnnounced: ['has no node that announces it', 'have no node that announces it'],
  noQuorum: ['cannot use two Leases', 'cannot use two Leases'],
  noSpeakerAsks: ['has no node that announces it', 'have no node that announces it'],
  notApplied: ['lacks the GlobalService', 'lack the GlobalService'],
}

/** Returns the clusters in `reached`, which receive traffic, that are neither failing nor of unknown health. */
export function wellServing(reached: readonly string[], members: readonly Standing[]): readonly string[] {
  return reached.filter((name) => !members.some(({ cluster, flaw }) => cluster === name && isDoubtful(flaw)))
}

function isDoubtful(flaw: MemberFlaw): boolean {
  return flaw === 'unknown' || flaw === 'failing'
}

/**
 * Formats the status message of a GlobalService, such as "b serves; a is drained". `reached` are the clusters that
 * receive traffic, and `members` are in order of preference.
 */
export function whyServing(
  service: Pick<GlobalService, 'address' | 'failbackMs' | 'isStrict'>,
  reached: readonly string[],
  members: readonly Standing[],
): string {
  const serving = wellServing(reached, members)
  const none = members.some(({ flaw }) => isDoubtful(flaw)) ? 'no cluster is known to serve' : 'no cluster serves'
  const names = serving.length === 0 ? none : `${list(serving)} ${serving.length === 1 ? 'serves' : 'serve'}`
  const first = members.findIndex(({ cluster }) => serving.includes(cluster))
  const clauses = new Map<string, { clause: Clause; clusters: string[] }>()
  for (const [index, member] of members.entries()) {
    if (serving.includes(member.cluster)) continue
    const why = clauseOf(member, index < first ? service.failbackMs : 0)
    const clause = withTraffic(why, reached.includes(member.cluster), service)
    const known = clauses.get(clause[0])
    if (known) known.clusters.push(member.cluster)
    else clauses.set(clause[0], { clause, clusters: [member.cluster] })
  }
  const others = clauses.values().map(({ clause: [one, several], clusters }) => {
    return `${list(clusters)} ${clusters.length === 1 ? one : several}`
  })
  const isAwaited = reached.length === 0 && members.some(({ flaw }) => flaw !== 'withoutEndpoints')
  const leases = service.isStrict && isAwaited ? ['the Leases have no holder yet'] : []
  return [names, ...others, ...leases].join('; ')
}

const UNREACHED: Clause = ['cannot be reached', 'cannot be reached']

/** Extends the clause of a non-serving cluster to state that it still receives traffic, or may. */
function withTraffic(
  why: Clause,
  isReached: boolean,
  { address, isStrict }: Pick<GlobalService, 'address' | 'isStrict'>,
): Clause {
  if (isReached) return [`gets traffic, but ${why[0]}`, `get traffic, but ${why[1]}`]
  if (why !== UNREACHED || isStrict) return why
  // Its routes may still be announced, and its DNS server may still return its address.
  const doubt = `${why[0]} and ${address ? 'may still announce' : 'may serve, too'}`
  return [doubt, doubt]
}

/**
 * Returns the clause that explains why a member does not serve. `failbackMs` is 0 unless the member is preferred to the
 * serving cluster.
 */
function clauseOf({ flaw, why, code }: Standing, failbackMs: GlobalService['failbackMs']): Clause {
  const known = code && CODES[code]
  if (known) return known
  switch (flaw) {
    case 'unknown':
      return UNREACHED
    case 'withoutEndpoints':
      return ['has no endpoints', 'have no endpoints']
    case 'failing':
      return why === ''
        ? ['fails the health check', 'fail the health check']
        : [`fails the health check (${why})`, `fail the health check (${why})`]
    case 'drained':
      return ['is drained', 'are drained']
    case null:
      return failbackMs === 0
        ? ['stands by', 'stand by']
        : ['can serve again and waits for its failback', 'can serve again and wait for their failback']
  }
}
