// SPDX-License-Identifier: Apache-2.0
/** What is wrong with a member of a GlobalService, for its status. */

import type { Diagnostic } from '../lib/diagnostic.ts'
import { formatIp, type Ip, sameIp } from '../lib/ip.ts'
import { list } from '../model/wording.ts'
import type { GlobalService } from './global-service.ts'

/** docs/errors.md explains each code. The worst comes first. */
export const MEMBER_CODES = [
  'badKubeconfig',
  'credentialsRefused',
  'clusterUnreachable',
  'memberMissing',
  'addressInNoPool',
  'memberWithoutAddress',
  'memberNotAnnounced',
  'noQuorum',
  'noSpeakerAsks',
  'quorumAtRisk',
  'addressTwice',
  'addressRefused',
  'notApplied',
  'specsDiffer',
  'slowWithdrawal',
  'withdrawalUnknown',
  'noProbeTarget',
  'clocksDiffer',
] as const
export type MemberCode = (typeof MEMBER_CODES)[number]
export type MemberProblem = Diagnostic<MemberCode>

/** The Service of our own cluster that belongs to a GlobalService. */
export type OwnMember = Readonly<{
  /** Such as LoadBalancer. */
  type: string
  /** Addresses that it has. */
  ips: readonly Ip[]
  /** Why the controller gives it no address, or another one than it asks for; null: it does. */
  refusal: Diagnostic | null
  /** Why no node announces it, unless this cluster has withdrawn it; null: one does. */
  silence: string | null
  /** Where others probe it. */
  probeAt: readonly string[]
  /** The numbers in its `spec.ports`. */
  ports: readonly number[]
}>

/** What we know of another cluster. */
export type OtherMember = Readonly<{
  /** Why it cannot be read; null: it can. */
  access: MemberProblem | null
  /** What it says is wrong with itself. */
  own: MemberProblem | null
  /** The fields in which its GlobalService is not like ours, such as `spec.policy`; null: it has none. */
  differences: readonly string[] | null
  /** Its clock minus ours. */
  clockMs: number
}>

/** Beyond that, times in logs and statuses mislead people. Nothing here is decided by them. */
const MOST_CLOCK_MS = 60_000

/** The code with this name; undefined: there is none. */
export function codeOf(text: string): MemberCode | undefined {
  return MEMBER_CODES.find((code) => code === text)
}

/** Whether the Service can be announced: it has the address of the GlobalService, or any if that asks for none. */
export function holdsAddress(member: OwnMember | null, { address }: Pick<GlobalService, 'address'>): boolean {
  if (!member) return false
  if (!address) return member.ips.length > 0
  return member.ips.some((ip) => sameIp(ip, address))
}

/** Whether others probe node ports. An address for all may lead to another cluster, and a strict standby announces none. */
export function isProbedAtNodes({ address, isStrict }: Pick<GlobalService, 'address' | 'isStrict'>): boolean {
  return address !== null || isStrict
}

/** What is wrong with the member of our own cluster. `member` is null if there is no Service. */
export function ownProblem(
  service: GlobalService,
  { member, endpoints }: Readonly<{ member: OwnMember | null; endpoints: number }>,
): MemberProblem | null {
  const name = `${service.namespace}/${service.name}`
  if (!member) {
    const message = `this cluster has no Service ${name}; create it, or leave the cluster out of spec.clusters`
    return { code: 'memberMissing', message }
  }
  if (!holdsAddress(member, service)) return addressProblem(service, member)
  if (endpoints === 0) return findPortProblem(service, member)
  if (member.silence !== null) {
    return { code: 'memberNotAnnounced', message: `no node of this cluster announces ${name}: ${member.silence}` }
  }
  const portProblem = findPortProblem(service, member)
  if (portProblem) return portProblem
  if (!isProbedAtNodes(service) || !service.healthCheck || member.probeAt.length > 0) return null
  const message = `the other clusters cannot probe Service ${name}: it has no node port for the health check, or no endpoint on a node with an address; do not set allocateLoadBalancerNodePorts: false`
  return { code: 'noProbeTarget', message }
}

/** A health check at a port that the Service lacks probes nothing, whether or not the clusters share an address. */
function findPortProblem({ namespace, name, healthCheck }: GlobalService, { ports }: OwnMember): MemberProblem | null {
  const port = healthCheck?.probe.port ?? null
  if (port === null || ports.includes(port)) return null
  const field = `spec.healthCheck.${healthCheck?.probe.type === 'tcp' ? 'tcp' : 'http'}.port`
  const message = `${field} is ${port}, but Service ${namespace}/${name} in this cluster has no such port, so it is not probed; name one of its ports (${list(ports.map(String))}), not a targetPort or nodePort`
  return { code: 'noProbeTarget', message }
}

/** Without an address for all, each cluster needs one of its own: weights and failover would have no effect. */
export function sharedProblem(
  self: string,
  { address }: Pick<GlobalService, 'address'>,
  addresses: ReadonlyMap<string, readonly Ip[]>,
): MemberProblem | null {
  if (address) return null
  const own = new Set((addresses.get(self) ?? []).map(formatIp))
  for (const [cluster, ips] of addresses) {
    const ip = cluster === self ? undefined : ips.map(formatIp).find((text) => own.has(text))
    if (ip === undefined) continue
    const message = `cluster ${cluster} has the address ${ip}, too; set spec.address if they share it, or give this Service another one by the annotation metallb.io/address-pool`
    return { code: 'addressTwice', message }
  }
  return null
}

function addressProblem({ namespace, name, address }: GlobalService, { type, refusal }: OwnMember): MemberProblem {
  const wanted = address ? `the address ${formatIp(address)}` : 'an address'
  const lacks = `Service ${namespace}/${name} does not have ${wanted}`
  if (type !== 'LoadBalancer') {
    return { code: 'memberWithoutAddress', message: `${lacks}: its type is ${type}; make it a LoadBalancer` }
  }
  if (!refusal) return { code: 'memberWithoutAddress', message: `${lacks} yet` }
  const code = refusal.code === 'addressInNoPool' ? 'addressInNoPool' : 'memberWithoutAddress'
  return { code, message: `${lacks}: ${refusal.message}` }
}

/** What is wrong with the member of another cluster, whose name is `cluster`. */
export function otherProblem(
  cluster: string,
  { access, own, differences, clockMs }: OtherMember,
): MemberProblem | null {
  if (access) return access
  if (differences === null) {
    return { code: 'notApplied', message: `cluster ${cluster} does not have this GlobalService; apply it there, too` }
  }
  // Strict GlobalServices decide by `specsDiffer`, so a lesser problem that lasts must not hide it.
  const isOwnWorse = own && (differences.length === 0 || worstFirst(own, { code: 'specsDiffer', message: '' }) < 0)
  if (isOwnWorse) return { ...own, message: `cluster ${cluster} reports: ${own.message}` }
  if (differences.length > 0) {
    const message = `cluster ${cluster} has another ${list(differences)} in this GlobalService; apply the same spec to all clusters`
    return { code: 'specsDiffer', message }
  }
  if (Math.abs(clockMs) <= MOST_CLOCK_MS) return null
  // Not more exact: each change of the message is a write, which all clusters read.
  const minutes = Math.round(Math.abs(clockMs) / MOST_CLOCK_MS)
  const message = `the clock of cluster ${cluster} is ${minutes} min ${clockMs > 0 ? 'ahead of' : 'behind'} ours; set both by NTP`
  return { code: 'clocksDiffer', message }
}

/** The worst of several problems of one member. */
export function worstIn(problems: readonly MemberProblem[]): MemberProblem | undefined {
  return problems.toSorted(worstFirst)[0]
}

function worstFirst(a: MemberProblem, b: MemberProblem): number {
  return MEMBER_CODES.indexOf(a.code) - MEMBER_CODES.indexOf(b.code)
}

/** The worst one, with its cluster. */
export function worstOf(problems: ReadonlyMap<string, MemberProblem>): readonly [string, MemberProblem] | null {
  const sorted = [...problems].toSorted(([, a], [, b]) => worstFirst(a, b))
  return sorted[0] ?? null
}
