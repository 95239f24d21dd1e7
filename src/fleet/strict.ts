// SPDX-License-Identifier: Apache-2.0
/**
 * Implements single-active mode (`strict: true`), in which at most one cluster serves. The order in
 * member-impairment.ts determines which cluster should serve, and the Leases (lease-quorum.ts) determine which cluster
 * may. This is the only mode in which missing information withdraws routes and DNS answers.
 */
import { list } from '../model/wording.ts'
import { FLAWS } from './flaws.ts'
import type { FleetOutcome, FleetSituation, Ways } from './outcome-types.ts'
import type { MemberCode, MemberProblem } from './problems.ts'
import { API_SERVERS, MAJORITY, type StrictLease, type Wish } from './quorum.ts'

/** Problems with which a cluster could not serve even if it acquired the Leases. */
const DISABLING: ReadonlySet<MemberCode | undefined> = new Set<MemberCode>([
  'noQuorum',
  'noSpeakerAsks',
  'memberMissing',
  'addressInNoPool',
  'memberWithoutAddress',
  'memberNotAnnounced',
])

/**
 * Decides whether the local cluster should acquire, renew or give up the Leases of a strict GlobalService. An
 * unreadable cluster is treated as unknown even if its application responds, because its fleet controller may be dead.
 * If that cluster still serves, it keeps the Leases by renewing them.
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
  // A cluster with a different spec may have a different order and be waiting for this cluster, so it has precedence
  // only if it serves, possibly without being strict.
  const comesFirst = (name: string, place: number) =>
    problems.get(name)?.code === 'specsDiffer'
      ? said.get(name)?.serving.includes(name)
      : place < standings.indexOf(ours)
  const preferred = standings.filter(({ name, badness }, place) => badness === ours.badness && comesFirst(name, place))
  if (preferred.length === 0) return 'take'
  const isDue = (name: string) =>
    failbackMs !== 'manual' && nowMs - (memory?.fineSinceMs.get(name) ?? nowMs) >= failbackMs
  // A switchover interrupts the service, so it is made only in favor of a healthy cluster.
  return ours.badness === 0 && preferred.some(({ name }) => isDue(name)) ? 'leave' : 'keep'
}

/**
 * Computes the route and targets of a strict GlobalService from the holder of its Leases. Standby clusters are listed
 * as backups, which is harmless because they announce nothing.
 */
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

/**
 * Returns the cluster that is believed to hold the Leases, or null. During a partition, a single Lease of another
 * cluster may be all that is visible. If none is visible, the members' statuses are used.
 */
function holderOf({ self, said, leases }: Pick<FleetSituation, 'self' | 'said' | 'leases'>): string | null {
  if (leases && leases.sureUntilWallMs !== null) return self
  if (leases?.first && leases.first !== self) return leases.first
  return [...said].find(([name, { serving }]) => serving.includes(name))?.[0] ?? null
}

type Findings = Readonly<{
  /** Names of the API servers for which Secrets exist. */
  names: readonly string[]
  /** API servers that do not respond or that reject requests. */
  failures: readonly Readonly<{ name: string; why: string }>[]
  /** Leases whose holder uses a different set of API servers. */
  strangers: readonly StrictLease[]
  /** Whether two of the Leases are the same object, so that two Secrets point to one API server. */
  hasTwins: boolean
}>

const atRisk = (message: string): MemberProblem => ({ code: 'quorumAtRisk', message })

/**
 * Returns a problem if the three Lease API servers cannot provide a quorum or if the quorum is at risk, and null
 * otherwise.
 */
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
    // Reporting `noQuorum` keeps the holder from letting its Leases expire in favor of this cluster.
    return names.length - failures.length - strangers.length < MAJORITY
      ? { code: 'noQuorum', message }
      : atRisk(message)
  }
  if (hasTwins) return atRisk(`two of the Secrets for ${list(names)} lead to the same API server; correct one`)
  if (failures.length === 0) return null
  return atRisk(`this cluster cannot use the Lease of ${whys}, so it cannot serve if one more API server fails`)
}
