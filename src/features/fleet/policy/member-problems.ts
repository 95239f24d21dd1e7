// SPDX-License-Identifier: Apache-2.0
/** Detects the problems of a GlobalService's member clusters that are reported in its status. */

import type { Diagnostic } from '../../../lib/diagnostic.ts'
import { formatList } from '../../../model/message-format.ts'
import { formatIp, type Ip, isSameIp } from '../../../net/ip.ts'
import type { GlobalService } from './global-service.ts'

/** Problem codes of a member cluster, most severe first. docs/reference/errors.md explains each code. */
export const MEMBER_PROBLEM_CODES = [
  'badKubeconfig',
  'credentialsRefused',
  'clusterUnreachable',
  'memberMissing',
  'addressInNoPool',
  'memberWithoutAddress',
  'memberNotAnnounced',
  'duplicateMemberAddress',
  'addressNotAllowed',
  'notApplied',
  'specMismatch',
  'noProbeTarget',
  'clockSkew',
] as const
export type MemberProblemCode = (typeof MEMBER_PROBLEM_CODES)[number]
export type MemberProblem = Diagnostic<MemberProblemCode>

/** Summary of the Service in the local cluster that backs a GlobalService. */
export type LocalServiceSummary = Readonly<{
  /** The Service's `spec.type`, such as LoadBalancer. */
  type: string
  /** The Service's assigned load balancer addresses. */
  ips: readonly Ip[]
  /** Why the controller has not assigned the requested address, or null if it has. */
  allocationError: Diagnostic | null
  /** Why no node announces the Service. Null if a node does, or if this cluster has withdrawn it deliberately. */
  notAnnouncedReason: string | null
  /** Addresses at which other clusters probe the Service, as `ip:port`. */
  probeAt: readonly string[]
  /** Port numbers in the Service's `spec.ports`. */
  ports: readonly number[]
}>

/** The state of a remote member cluster from which its problem is derived. */
export type RemoteMember = Readonly<{
  /** Why the cluster cannot be read, or null if it can. */
  accessProblem: MemberProblem | null
  /** The problem that the cluster reports about itself. */
  reportedProblem: MemberProblem | null
  /**
   * Spec fields that differ from the local GlobalService, such as `spec.policy`. Null if the cluster does not have the
   * GlobalService.
   */
  differences: readonly string[] | null
  /** Remote clock minus local clock, in ms. */
  clockSkewMs: number
}>

/**
 * Maximum clock skew between clusters before it is reported. Larger skew makes timestamps in logs and statuses
 * misleading, but affects no decision.
 */
const MAX_CLOCK_SKEW_MS = 60_000
const MS_PER_MINUTE = 60_000

/** Returns the problem code for member clusters that has the given name, or undefined if the name is unknown. */
export function parseMemberProblemCode(text: string): MemberProblemCode | undefined {
  return MEMBER_PROBLEM_CODES.find((code) => code === text)
}

/** Returns whether the local Service has the GlobalService's `spec.address`, or any address if that field is unset. */
export function hasRequiredAddress(
  member: LocalServiceSummary | null,
  { address }: Pick<GlobalService, 'address'>,
): boolean {
  if (!member) return false
  if (!address) return member.ips.length > 0
  return member.ips.some((ip) => isSameIp(ip, address))
}

/**
 * Returns the problem that the local cluster has as a member of a GlobalService, or null if it has none. `member` is
 * null if the local Service does not exist.
 */
export function checkLocalMember(
  service: GlobalService,
  { member, endpoints }: Readonly<{ member: LocalServiceSummary | null; endpoints: number }>,
): MemberProblem | null {
  const name = `${service.namespace}/${service.name}`
  if (!member) {
    const message = `This cluster has no Service ${name}. Create it, or leave the cluster out of spec.clusters.`
    return { code: 'memberMissing', message }
  }

  if (!hasRequiredAddress(member, service)) return buildAddressProblem(service, member)

  // Without endpoints, it is normal that no node announces the Service and that there is nothing to probe.
  if (endpoints === 0) return findPortProblem(service, member)

  if (member.notAnnouncedReason !== null) {
    return {
      code: 'memberNotAnnounced',
      message: `No node of this cluster announces ${name}: ${member.notAnnouncedReason}`,
    }
  }

  const portProblem = findPortProblem(service, member)
  if (portProblem) return portProblem

  // With a shared address, the other clusters probe the node ports, so the Service must have one.
  if (!service.address || !service.healthCheck || member.probeAt.length > 0) return null
  const message = `The other clusters cannot probe Service ${name}. It has no node port for the health check, or no endpoint on a node with an address of its IP family. Do not set allocateLoadBalancerNodePorts: false.`
  return { code: 'noProbeTarget', message }
}

/**
 * Returns a problem if the health check port is not a port of the Service. Nothing is probed then, whether or not the
 * clusters share an address.
 */
function findPortProblem(
  { namespace, name, healthCheck }: GlobalService,
  { ports }: LocalServiceSummary,
): MemberProblem | null {
  const port = healthCheck?.probe.port ?? null
  if (port === null || ports.includes(port)) return null
  const field = `spec.healthCheck.${healthCheck?.probe.type === 'tcp' ? 'tcp' : 'http'}.port`
  const message = `${field} is ${port}, but Service ${namespace}/${name} in this cluster has no such port, so it is not probed. Name one of its ports (${formatList(ports.map(String))}), not a targetPort or nodePort.`
  return { code: 'noProbeTarget', message }
}

/**
 * Returns a problem if another cluster has one of the local Service's addresses although the GlobalService's
 * `spec.address` is unset. Weights and failover would then have no effect.
 */
export function checkDuplicateMemberAddress(
  self: string,
  { address }: Pick<GlobalService, 'address'>,
  addresses: ReadonlyMap<string, readonly Ip[]>,
): MemberProblem | null {
  if (address) return null

  const localIps = new Set((addresses.get(self) ?? []).map(formatIp))
  for (const [cluster, ips] of addresses) {
    if (cluster === self) continue
    const ip = ips.map(formatIp).find((text) => localIps.has(text))
    if (ip === undefined) continue
    const message = `Cluster ${cluster} has the same address ${ip}. Set spec.address if the clusters share it, or give this Service a different address with the annotation metallb.io/address-pool.`
    return { code: 'duplicateMemberAddress', message }
  }
  return null
}

function buildAddressProblem(
  { namespace, name, address }: GlobalService,
  { type, allocationError }: LocalServiceSummary,
): MemberProblem {
  const requested = address ? `the address ${formatIp(address)}` : 'an address'
  const prefix = `Service ${namespace}/${name} does not have ${requested}`
  if (type !== 'LoadBalancer') {
    return { code: 'memberWithoutAddress', message: `${prefix}: its type is ${type}. Make it a LoadBalancer.` }
  }
  if (!allocationError) return { code: 'memberWithoutAddress', message: `${prefix} yet.` }
  const code = allocationError.code === 'addressInNoPool' ? 'addressInNoPool' : 'memberWithoutAddress'
  return { code, message: `${prefix}: ${allocationError.message}` }
}

/**
 * Returns the most important problem that the remote cluster `cluster` has as a member of a GlobalService, or null if
 * it has none.
 */
export function checkRemoteMember(
  cluster: string,
  { accessProblem, reportedProblem, differences, clockSkewMs }: RemoteMember,
): MemberProblem | null {
  if (accessProblem) return accessProblem
  const isMissingThere = differences === null
  if (isMissingThere) {
    return { code: 'notApplied', message: `Cluster ${cluster} does not have this GlobalService. Apply it there, too.` }
  }

  // The problem that the cluster reports about itself comes next, unless it would hide a more severe spec mismatch.
  const hasSpecMismatch = differences.length > 0
  if (reportedProblem) {
    const isWorseThanMismatch = compareBySeverity(reportedProblem, { code: 'specMismatch', message: '' }) < 0
    if (!hasSpecMismatch || isWorseThanMismatch) {
      return { ...reportedProblem, message: `Cluster ${cluster} reports: ${reportedProblem.message}` }
    }
  }

  if (hasSpecMismatch) {
    const message = `Cluster ${cluster} has a different ${formatList(differences)} in this GlobalService. Apply the same spec to all clusters.`
    return { code: 'specMismatch', message }
  }

  if (Math.abs(clockSkewMs) <= MAX_CLOCK_SKEW_MS) return null
  // The skew is rounded to minutes, because each change of the message causes a write that all clusters read.
  const minutes = Math.round(Math.abs(clockSkewMs) / MS_PER_MINUTE)
  const message = `The clock of cluster ${cluster} is ${minutes} min ${clockSkewMs > 0 ? 'ahead of' : 'behind'} the local clock. Synchronize both with NTP.`
  return { code: 'clockSkew', message }
}

/** Returns the most severe of a member cluster's problems, or undefined if there are none. */
export function findWorstProblem(problems: readonly MemberProblem[]): MemberProblem | undefined {
  return problems.toSorted(compareBySeverity)[0]
}

function compareBySeverity(a: MemberProblem, b: MemberProblem): number {
  return MEMBER_PROBLEM_CODES.indexOf(a.code) - MEMBER_PROBLEM_CODES.indexOf(b.code)
}

/**
 * Returns the most severe problem among all member clusters of a GlobalService together with the cluster's name, or
 * null if there are no problems.
 */
export function findWorstClusterProblem(
  problems: ReadonlyMap<string, MemberProblem>,
): readonly [string, MemberProblem] | null {
  const sorted = [...problems].toSorted(([, a], [, b]) => compareBySeverity(a, b))
  return sorted[0] ?? null
}
