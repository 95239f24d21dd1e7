// SPDX-License-Identifier: Apache-2.0
/**
 * Implements single-active mode (`strict: true`), in which at most one cluster serves. The order in
 * member-impairment.ts determines which cluster should serve, and the Leases (single-active-lease-election.ts) determine which cluster
 * may. This is the only mode in which missing information withdraws routes and DNS answers.
 */
import { formatList } from '../../../model/message-format.ts'
import type {
  GlobalServiceEvaluation,
  GlobalServiceEvaluationInput,
  TrafficRouting,
} from './global-service-evaluation-types.ts'
import { MEMBER_IMPAIRMENTS } from './member-impairment.ts'
import type { MemberProblem, MemberProblemCode } from './member-problems.ts'
import {
  LEASE_API_SERVER_COUNT,
  LEASE_QUORUM_SIZE,
  type LeaseIntent,
  type SingleActiveLeaseRecord,
} from './single-active-lease-election.ts'

/** Problems with which a cluster could not serve even if it acquired the Leases. */
const DISQUALIFYING_CODES: ReadonlySet<MemberProblemCode | undefined> = new Set<MemberProblemCode>([
  'noQuorum',
  'permitNotRequested',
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
export function decideLeaseIntent(
  { candidates, decision, status }: Pick<GlobalServiceEvaluation, 'candidates' | 'decision' | 'status'>,
  input: Pick<GlobalServiceEvaluationInput, 'service' | 'self' | 'remoteStatuses' | 'problems' | 'nowMs'>,
): LeaseIntent {
  const { self, remoteStatuses, problems, nowMs } = input
  const { failbackMs } = input.service
  const penalties = candidates.map(({ name, impairment }) => {
    const memberStatus = name === self ? status : remoteStatuses.get(name)
    if (!memberStatus) return { name, penalty: MEMBER_IMPAIRMENTS.indexOf('unknown') }
    return {
      name,
      penalty: DISQUALIFYING_CODES.has(memberStatus.problems.get(name)?.code)
        ? MEMBER_IMPAIRMENTS.length
        : MEMBER_IMPAIRMENTS.indexOf(impairment),
    }
  })
  const local = penalties.find(({ name }) => name === self)
  if (!local || penalties.some(({ penalty }) => penalty < local.penalty)) return 'release'
  // A cluster with a different spec may have a different order and be waiting for this cluster, so it has precedence
  // only if it serves, possibly without being strict.
  const hasPrecedence = (name: string, position: number) =>
    problems.get(name)?.code === 'specMismatch'
      ? remoteStatuses.get(name)?.serving.includes(name)
      : position < penalties.indexOf(local)
  const preferred = penalties.filter(
    ({ name, penalty }, position) => penalty === local.penalty && hasPrecedence(name, position),
  )
  if (preferred.length === 0) return 'acquire'
  const isDue = (name: string) =>
    failbackMs !== 'manual' && nowMs - (decision?.healthySinceMs.get(name) ?? nowMs) >= failbackMs
  // A switchover interrupts the service, so it is made only in favor of a healthy cluster.
  return local.penalty === 0 && preferred.some(({ name }) => isDue(name)) ? 'release' : 'renew'
}

/**
 * Computes the route and targets of a strict GlobalService from the holder of its Leases. Standby clusters are listed
 * as backups, which is harmless because they announce nothing.
 */
export function computeRoutingFromLeaseHolder(
  input: Pick<GlobalServiceEvaluationInput, 'self' | 'members' | 'remoteStatuses' | 'addresses' | 'leases'>,
  candidates: GlobalServiceEvaluation['candidates'],
): TrafficRouting {
  const { self, members, addresses, leases } = input
  const holder = findServingHolder(input)
  const untilSeconds = Math.floor((leases?.validUntilWallMs ?? 0) / 1000)
  const targets = members.map((cluster) => {
    const target = { cluster, ips: addresses.get(cluster) ?? [], weight: 1, isServing: cluster === holder }
    return cluster === self ? { ...target, untilSeconds } : target
  })
  return {
    route: holder === self ? { announces: true, rank: null } : { announces: false },
    targets: targets.filter(({ ips }) => ips.length > 0).toSorted((a, b) => Number(b.isServing) - Number(a.isServing)),
    serving: candidates.flatMap(({ name, impairment }) =>
      name === holder && impairment !== 'withoutEndpoints' ? name : [],
    ),
  }
}

/**
 * Returns the cluster that is believed to hold the Leases, or null. During a partition, a single Lease of another
 * cluster may be all that is visible. If none is visible, the members' statuses are used.
 */
function findServingHolder({
  self,
  remoteStatuses,
  leases,
}: Pick<GlobalServiceEvaluationInput, 'self' | 'remoteStatuses' | 'leases'>): string | null {
  if (leases && leases.validUntilWallMs !== null) return self
  if (leases?.leadingHolder && leases.leadingHolder !== self) return leases.leadingHolder
  return [...remoteStatuses].find(([name, { serving }]) => serving.includes(name))?.[0] ?? null
}

type LeaseServerFindings = Readonly<{
  /** Names of the API servers for which Secrets exist. */
  names: readonly string[]
  /** API servers that do not respond or that reject requests. */
  failures: readonly Readonly<{ name: string; reason: string }>[]
  /** Leases whose holder uses a different set of API servers. */
  foreignLeases: readonly SingleActiveLeaseRecord[]
  /** Whether two of the Leases are the same object, so that two Secrets point to one API server. */
  hasDuplicateServer: boolean
}>

const buildAtRiskProblem = (message: string): MemberProblem => ({ code: 'quorumAtRisk', message })

/**
 * Returns a problem if the three API servers that store a single-active GlobalService's Leases cannot provide a quorum,
 * or if the quorum is at risk. Returns null otherwise.
 */
export function checkLeaseApiServerQuorum({
  names,
  failures,
  foreignLeases,
  hasDuplicateServer,
}: LeaseServerFindings): MemberProblem | null {
  if (names.length !== LEASE_API_SERVER_COUNT) {
    const found = names.length === 0 ? 'none' : `Secrets for ${formatList(names)}`
    const message = `strict needs the Leases of exactly three API servers, and this cluster has ${found}; kubectl metallb fleet secret NAME --leases prints such a Secret`
    return { code: 'noQuorum', message }
  }
  const reasons = failures.map(({ name, reason }) => `${name} (${reason})`).join(', ')
  if (names.length - failures.length < LEASE_QUORUM_SIZE) {
    return { code: 'noQuorum', message: `this cluster cannot serve, because it cannot use the Leases of ${reasons}` }
  }
  if (foreignLeases[0]) {
    const { holder, apiServers } = foreignLeases[0]
    const message = `cluster ${holder} has its Leases in ${formatList(apiServers.split(','))}, and this cluster in ${formatList(names)}, so this cluster cannot take over; give all clusters the same three Secrets`
    // Reporting `noQuorum` keeps the holder from letting its Leases expire in favor of this cluster.
    return names.length - failures.length - foreignLeases.length < LEASE_QUORUM_SIZE
      ? { code: 'noQuorum', message }
      : buildAtRiskProblem(message)
  }
  if (hasDuplicateServer)
    return buildAtRiskProblem(`two of the Secrets for ${formatList(names)} lead to the same API server; correct one`)
  if (failures.length === 0) return null
  return buildAtRiskProblem(
    `this cluster cannot use the Lease of ${reasons}, so it cannot serve if one more API server fails`,
  )
}
