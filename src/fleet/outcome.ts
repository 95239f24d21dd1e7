// SPDX-License-Identifier: Apache-2.0
/**
 * Evaluates one GlobalService in the local cluster: computes its routes, its traffic targets, its status and the
 * problems of each member.
 */
import type { FleetRoute } from '../model/fleet.ts'
import { type Choice, choicesOf, decide, type FleetDecision, lastRank } from './decide.ts'
import type { FleetOutcome, FleetSituation, Ways } from './outcome-types.ts'
import { holdsAddress, ownProblem, sharedProblem, worstIn } from './problems.ts'
import type { ClusterReport } from './report.ts'
import { warningsOf } from './service-problems.ts'
import { byLeases } from './strict.ts'
import { type Target, targetsOf } from './targets.ts'
import { wellServing, whyServing } from './why.ts'

/**
 * Evaluates one GlobalService from the local Service, the remote statuses and the probe results. Returns the local
 * route, the DNS and balancer targets, and the status to write.
 */
export function conclude(scene: FleetSituation): FleetOutcome {
  const { service, self, members, own, said, sightings, addresses, isConnected, hasWitness, before, nowMs } = scene
  const isMember = members.includes(self)
  const isHeld = holdsAddress(own.member, service)
  const report = { cluster: self, endpoints: own.endpoints, isDrained: own.isDrained, isConnected, sightings }
  const isSilent = !isHeld || own.member?.silence !== null
  // Endpoints cannot serve unless the Service has the address and a node announces it.
  const ours = { ...report, endpoints: isSilent ? 0 : own.endpoints, rank: before ? rankIn(before.route) : 0 }
  const view = {
    self,
    members,
    hasWitness,
    service,
    reports: new Map([...reportsIn(said, scene), ...(isMember ? [[self, ours] as const] : [])]),
  }
  const decision = isMember
    ? decide({ ...view, unconfirmed: reportsIn(scene.unconfirmed, scene), before, nowMs })
    : null
  const choices = decision?.choices ?? followMembers(choicesOf({ ...view, lastWords: new Map() }), said)
  const { route, targets, serving } = service.isStrict ? byLeases(scene, choices) : byRanks(scene, choices, decision)
  const found = [
    ownProblem(service, own),
    scene.leases?.problem,
    scene.withdrawal,
    sharedProblem(self, service, addresses),
  ]
  const problem = isMember && worstIn(found.filter((one) => one !== null && one !== undefined))
  const problems = new Map([...(problem ? [[self, problem] as const] : []), ...scene.problems])
  const standings = choices.map(({ name: cluster, flaw }) => ({
    cluster,
    flaw,
    why: sightings.get(cluster)?.why ?? '',
    code: problems.get(cluster)?.code ?? null,
  }))
  const why = whyServing(service, serving, standings)
  const status = {
    report: { ...report, rank: isSilent ? null : rankIn(route) },
    serving,
    message: isMember ? why : `${why}; ${self} is not one of its clusters`,
    probeAt: isMember ? (own.member?.probeAt ?? []) : [],
    addresses,
    problems,
  }
  const reports = new Map([...view.reports, [self, status.report]])
  return {
    service,
    members,
    memory: decision,
    hasService: isMember || isHeld,
    route,
    status,
    isServed: wellServing(serving, standings).length > 0,
    warnings: warningsOf(scene),
    choices,
    targets,
    isUninformed: isUninformed(scene, choices, targets),
    reports,
  }
}

/**
 * Infers the state of unreadable members in a non-member cluster, which stores neither ranks nor drains. Whether an
 * unreadable member serves is taken from `status.traffic` of the readable members.
 */
function followMembers(choices: readonly Choice[], said: FleetSituation['said']): readonly Choice[] {
  const serving = listReportedServing(said)
  return choices.map((choice) => {
    if (said.has(choice.name) || choice.flaw !== null) return choice
    return serving.has(choice.name) ? { ...choice, rank: 0 } : { ...choice, flaw: 'unknown', rank: null }
  })
}

function listReportedServing(said: FleetSituation['said']): ReadonlySet<string> {
  return new Set(said.values().flatMap(({ serving }) => serving))
}

/**
 * Returns whether the local targets are only a guess. They never are with a shared address, where routers decide, or
 * with `strict`, where the Leases decide.
 */
function isUninformed(
  { service, self, said }: FleetSituation,
  choices: readonly Choice[],
  targets: readonly Target[],
): boolean {
  if (service.address || service.isStrict) return false
  const chosen = targets.filter(({ isServing }) => isServing)
  const own = choices.find(({ name }) => name === self)
  if (own)
    return own.flaw === 'withoutEndpoints' && said.size === 0 && service.policy === 'failover' && chosen.length > 1
  // The address of the serving member may be unknown here or rejected by the allowlist. The standby must not replace
  // it.
  const serving = listReportedServing(said)
  return said.size === 0 || (serving.size > 0 && !chosen.some(({ cluster }) => serving.has(cluster)))
}

/**
 * Computes the route and targets of a non-strict GlobalService. With a shared address, routers decide which cluster
 * serves. Otherwise DNS and the balancer do.
 */
function byRanks(scene: FleetSituation, choices: readonly Choice[], decision: FleetDecision | null): Ways {
  const { service, members, said, addresses, before } = scene
  // A cluster that was removed from the members withdraws once a member announces, and does not resume when it loses
  // contact with that member.
  const isRelieved =
    before?.route.announces === false || [...said.values()].some(({ report: { rank } }) => rank !== null)
  const route: FleetRoute =
    decision?.route ?? (isRelieved ? { announces: false } : { announces: true, rank: lastRank(members) })
  const targets = targetsOf({ service, choices, addresses })
  if (service.address) {
    return { route, targets, serving: decision ? routedTo(choices, said) : ([...said.values()][0]?.serving ?? []) }
  }
  const served = new Set(choices.filter(({ flaw }) => flaw !== 'withoutEndpoints').map(({ name }) => name))
  const serving = targets.flatMap(({ cluster, isServing }) => (isServing && served.has(cluster) ? cluster : []))
  return { route, targets, serving }
}

/**
 * Returns the clusters to which routers send traffic: those with the lowest rank, including an override with rank 0.
 * Returns none if those clusters fail and the state of another is unknown, because its route may win.
 */
function routedTo(choices: readonly Choice[], said: FleetSituation['said']): readonly string[] {
  const rankOf = ({ name, rank }: Choice) => (rank === null ? NaN : (said.get(name)?.report.rank ?? rank))
  const lowest = Math.min(...choices.map(rankOf).filter(Number.isFinite))
  const best = choices.filter((choice) => rankOf(choice) === lowest)
  const isOpen = best.every(({ flaw }) => flaw === 'failing') && choices.some(({ flaw }) => flaw === 'unknown')
  return isOpen ? [] : best.map(({ name }) => name)
}

function reportsIn(said: FleetSituation['said'] | undefined, scene: FleetSituation): FleetOutcome['reports'] {
  return new Map([...(said ?? [])].map(([cluster, { report }]) => [cluster, inOrder(report, scene)]))
}

/**
 * Clamps the rank that a remote cluster reports, so that it is never better than its position in `spec.clusters`
 * allows.
 */
function inOrder(report: ClusterReport, { service, members }: FleetSituation): ClusterReport {
  const { cluster, rank } = report
  if (rank === null || service.policy !== 'failover') return report
  return { ...report, rank: Math.max(rank, 1 + members.indexOf(cluster)) }
}

function rankIn(route: FleetRoute): number | null {
  return route.announces ? (route.rank ?? 0) : null
}
