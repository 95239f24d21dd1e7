// SPDX-License-Identifier: Apache-2.0

import type { Ip } from '../../../../net/ip.ts'
import type { MemberClusterStatus } from '../../policy/global-service-status-codec.ts'
import { checkRemoteMember, type MemberProblem } from '../../policy/member-problems.ts'
import { filterAllowedAddresses, type RemoteAddressAllowlist } from '../../policy/remote-address-allowlist.ts'
import { diffSpecFingerprints, type SpecFingerprints } from '../../policy/spec-fingerprint.ts'
import type { RemoteGlobalServiceCopy } from '../../policy/untrusted-remote-spec.ts'
import type { RemoteClusterReader } from './remote-cluster-manager.ts'

/** A GlobalService, identified by `namespace/name`, with the fingerprints of its local spec. */
type MemberQuery = Readonly<{
  key: string
  fingerprints: SpecFingerprints
  /** Last known Service addresses, keyed by cluster. */
  addresses: ReadonlyMap<string, readonly Ip[]>
  /** Last known probe addresses, keyed by cluster. */
  probeAddresses: ReadonlyMap<string, readonly string[]>
  /** Addresses that the local Service has or should have. */
  shared: readonly Ip[]
}>

export type RemoteMemberStatuses = Readonly<{
  /** Statuses of the clusters that are alive and have confirmed them, keyed by cluster. */
  remoteStatuses: ReadonlyMap<string, MemberClusterStatus>
  /** Last statuses of the clusters that are unreachable, or have not rewritten them since they were. */
  unconfirmed: ReadonlyMap<string, MemberClusterStatus>
  problems: ReadonlyMap<string, MemberProblem>
  /** Probe addresses of each cluster, including clusters that are no longer reachable. */
  probeAddresses: ReadonlyMap<string, readonly string[]>
  /** Last known addresses, keyed by cluster. */
  addresses: ReadonlyMap<string, readonly Ip[]>
}>

/**
 * Returns the statuses, problems and addresses that these remote clusters report for a GlobalService. Addresses outside
 * the allowlist are removed.
 */
export function readRemoteMemberStatuses(
  { remotes, allowlist }: Readonly<{ remotes: RemoteClusterReader; allowlist: RemoteAddressAllowlist }>,
  query: MemberQuery,
  clusters: readonly string[],
): RemoteMemberStatuses {
  const remoteStatuses = new Map<string, MemberClusterStatus>()
  const unconfirmed = new Map<string, MemberClusterStatus>()
  const problems = new Map<string, MemberProblem>()
  const probeAddresses = new Map<string, readonly string[]>()
  const addresses = new Map<string, readonly Ip[]>()
  for (const name of clusters) {
    const cluster = remotes.get(name)
    const copy = cluster?.getGlobalService(query.key)
    const status = copy?.status?.report.cluster === name ? copy.status : null
    // Once the GlobalService is deleted there, its address may have been assigned to another Service.
    const lastKnown = cluster?.isAlive && !copy ? null : query
    const reported = status
      ? { probeAddresses: status.probeAt, addresses: status.addresses.get(name) ?? [] }
      : { probeAddresses: lastKnown?.probeAddresses.get(name) ?? [], addresses: lastKnown?.addresses.get(name) ?? [] }
    const allowed = filterAllowedAddresses({ cluster: name, shared: query.shared, ...reported }, allowlist)
    probeAddresses.set(name, allowed.probeAddresses)
    addresses.set(name, allowed.addresses)
    if (status) {
      const statuses = cluster?.isAlive && cluster.isStatusConfirmed(query.key) ? remoteStatuses : unconfirmed
      statuses.set(name, status)
    }
    const problem = findMemberProblem(name, { ...query, violation: allowed.violation }, remotes)
    if (problem) problems.set(name, problem)
  }
  return { remoteStatuses, unconfirmed, problems, probeAddresses, addresses }
}

/** Returns the most important problem of a remote member. `violation` names an address that the allowlist rejects. */
function findMemberProblem(
  name: string,
  { key, fingerprints, violation }: MemberQuery & Readonly<{ violation: MemberProblem | null }>,
  remotes: RemoteClusterReader,
): MemberProblem | null {
  const cluster = remotes.get(name)
  const copy = cluster?.getGlobalService(key)

  const accessProblem = remotes.getProblem(name) ?? checkClusterName(name, copy?.status?.report.cluster ?? name)
  if (!accessProblem && !cluster?.isAlive) return null // The connection has only just been created.
  if (!accessProblem && violation) return violation

  return checkRemoteMember(name, {
    accessProblem,
    reportedProblem: copy?.status?.problems.get(name) ?? null,
    differences: copy ? diffSpecFingerprints(fingerprints, copy.fingerprints) : null,
    clockSkewMs: cluster?.clockSkewMs ?? 0,
  })
}

/** Returns the copies of the GlobalService `namespace/name` in all remote clusters, including those that cannot be read now. */
export function listRemoteGlobalServiceCopies(
  remotes: RemoteClusterReader,
  key: string,
): readonly RemoteGlobalServiceCopy[] {
  return remotes.names.flatMap((name) => {
    const cluster = remotes.get(name)
    const copy = cluster?.getGlobalService(key)
    return cluster && copy
      ? { isAlive: cluster.isAlive, fingerprints: copy.fingerprints, storedObject: copy.storedObject }
      : []
  })
}

function checkClusterName(name: string, found: string): MemberProblem | null {
  if (found === name) return null
  const message = `The kubeconfig of cluster ${name} points to a cluster that identifies itself as ${found}. Correct the Secret, or --cluster in that cluster.`
  return { code: 'badKubeconfig', message }
}
