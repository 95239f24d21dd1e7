// SPDX-License-Identifier: Apache-2.0
/**
 * `strict: true`: at most one cluster serves. The order of flaws.ts only says which cluster should, and the Leases (quorum.ts)
 * say which cluster may. Here, and only here, missing knowledge takes routes and names away.
 */
import { list } from '../model/wording.ts'
import { FLAWS } from './flaws.ts'
import type { FleetOutcome, FleetSituation, Ways } from './outcome-types.ts'
import type { MemberCode, MemberProblem } from './problems.ts'
import { API_SERVERS, MAJORITY, type StrictLease, type Wish } from './quorum.ts'

/** With these problems, a cluster that got the Leases would serve nobody. */
const DISABLING: ReadonlySet<MemberCode | undefined> = new Set<MemberCode>([
  'noQuorum',
  'noSpeakerAsks',
  'memberMissing',
  'addressInNoPool',
  'memberWithoutAddress',
  'memberNotAnnounced',
])

/**
 * Whether our cluster should have the Leases. A cluster that cannot be read counts as unknown, even if its application
 * answers: its fleet controller may be dead. If that cluster still serves, it keeps the Leases by renewing them.
 */
export function wishOf(
  { choices, memory, status }: Pick<FleetOutcome, 'choices' | 'memory' | 'status'>,
  scene: Pick<FleetSituation, 'service' | 'self' | 'said' | 'problems' | 'nowMs'>,
): Wish {
  const { self, said, problems, nowMs } = scene
  const { failbackMs } = scene.service
  const standings = choices.map(({ name, flaw }) => {
    const own = name === self ? status : said.get(name)
    if (!own) return { name, badness: FLAWS.indexOf('unknown') }
    return { name, badness: DISABLING.has(own.problems.get(name)?.code) ? FLAWS.length : FLAWS.indexOf(flaw) }
  })
  const ours = standings.find(({ name }) => name === self)
  if (!ours || standings.some(({ badness }) => badness < ours.badness)) return 'leave'
  // A cluster with another spec may have another order, and wait for ours. But one that serves may not be strict.
  const comesFirst = (name: string, place: number) =>
    problems.get(name)?.code === 'specsDiffer'
      ? said.get(name)?.serving.includes(name)
      : place < standings.indexOf(ours)
  const preferred = standings.filter(({ name, badness }, place) => badness === ours.badness && comesFirst(name, place))
  if (preferred.length === 0) return 'take'
  const isDue = (name: string) =>
    failbackMs !== 'manual' && nowMs - (memory?.fineSinceMs.get(name) ?? nowMs) >= failbackMs
  // A switch interrupts the service, so it is made only for a cluster that is fine.
  return ours.badness === 0 && preferred.some(({ name }) => isDue(name)) ? 'leave' : 'keep'
}

/** Where the Leases lead clients. A cluster that stands by announces nothing, so it is harmless to try its address. */
export function byLeases(
  scene: Pick<FleetSituation, 'self' | 'members' | 'said' | 'addresses' | 'leases'>,
  choices: FleetOutcome['choices'],
): Ways {
  const { self, members, addresses, leases } = scene
  const holder = holderOf(scene)
  const untilSeconds = Math.floor((leases?.sureUntilWallMs ?? 0) / 1000)
  const targets = members.map((cluster) => {
    const target = { cluster, ips: addresses.get(cluster) ?? [], weight: 1, isServing: cluster === holder }
    return cluster === self ? { ...target, untilSeconds } : target
  })
  return {
    route: holder === self ? { announces: true, rank: null } : { announces: false },
    targets: targets.filter(({ ips }) => ips.length > 0).toSorted((a, b) => Number(b.isServing) - Number(a.isServing)),
    serving: choices.flatMap(({ name, flaw }) => (name === holder && flaw !== 'withoutEndpoints' ? name : [])),
  }
}

/** Behind a cut line, a single Lease of another cluster may be all that we see. If we see none, the members are believed. */
function holderOf({ self, said, leases }: Pick<FleetSituation, 'self' | 'said' | 'leases'>): string | null {
  if (leases && leases.sureUntilWallMs !== null) return self
  if (leases?.first && leases.first !== self) return leases.first
  return [...said].find(([name, { serving }]) => serving.includes(name))?.[0] ?? null
}

type Findings = Readonly<{
  /** Of the API servers for which there are Secrets. */
  names: readonly string[]
  /** API servers that do not answer, or refuse. */
  failures: readonly Readonly<{ name: string; why: string }>[]
  /** Leases whose holder counts other API servers. */
  strangers: readonly StrictLease[]
  /** Two of the Leases are the same object. */
  hasTwins: boolean
}>

const atRisk = (message: string): MemberProblem => ({ code: 'quorumAtRisk', message })

/** What is wrong with the three API servers; null: nothing. */
export function leaseProblem({ names, failures, strangers, hasTwins }: Findings): MemberProblem | null {
  if (names.length !== API_SERVERS) {
    const found = names.length === 0 ? 'none' : `Secrets for ${list(names)}`
    const message = `strict needs the Leases of exactly three API servers, and this cluster has ${found}; kubectl metallb fleet secret NAME --leases prints such a Secret`
    return { code: 'noQuorum', message }
  }
  const whys = failures.map(({ name, why }) => `${name} (${why})`).join(', ')
  if (names.length - failures.length < MAJORITY) {
    return { code: 'noQuorum', message: `this cluster cannot serve, because it cannot use the Leases of ${whys}` }
  }
  if (strangers[0]) {
    const { holder, apiServers } = strangers[0]
    const message = `cluster ${holder} has its Leases in ${list(apiServers.split(','))}, and this cluster in ${list(names)}, so this cluster cannot take over; give all clusters the same three Secrets`
    // With `noQuorum`, the holder does not let its Leases end for us.
    return names.length - failures.length - strangers.length < MAJORITY
      ? { code: 'noQuorum', message }
      : atRisk(message)
  }
  if (hasTwins) return atRisk(`two of the Secrets for ${list(names)} lead to the same API server; correct one`)
  if (failures.length === 0) return null
  return atRisk(`this cluster cannot use the Lease of ${whys}, so it cannot serve if one more API server fails`)
}
