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

type RemoteSources = Readonly<{ remotes: RemoteClusterReader; allowlist: RemoteAddressAllowlist }>

/** What is known about a GlobalService in one remote cluster. */
type KnownMember = Readonly<{
  cluster: string
  /** The last status that was read from the cluster, or null if there is none. */
  status: MemberClusterStatus | null
  /**
   * Whether the status is current. A status stops being current when its cluster becomes unreachable. It is current
   * again once the cluster is back and its fleet controller has rewritten the status.
   */
  isConfirmed: boolean
  problem: MemberProblem | null
  /** The last known probe addresses, which are kept while the cluster is unreachable. */
  probeAddresses: readonly string[]
  /** The last known Service addresses, which are kept while the cluster is unreachable. */
  addresses: readonly Ip[]
}>

/** The fields of the remote members in the form that an evaluation takes. Each map is keyed by cluster. */
export type RemoteMemberStatuses = Readonly<{
  /** The statuses that are current. */
  remoteStatuses: ReadonlyMap<string, MemberClusterStatus>
  /** The statuses that may be outdated. */
  unconfirmed: ReadonlyMap<string, MemberClusterStatus>
  problems: ReadonlyMap<string, MemberProblem>
  probeAddresses: ReadonlyMap<string, readonly string[]>
  addresses: ReadonlyMap<string, readonly Ip[]>
}>

/**
 * Returns the statuses, problems and addresses that these remote clusters report for a GlobalService. Addresses outside
 * the allowlist are removed.
 */
export function readRemoteMemberStatuses(
  sources: RemoteSources,
  query: MemberQuery,
  clusters: readonly string[],
): RemoteMemberStatuses {
  const members = clusters.map((name) => readRemoteMember(sources, query, name))
  return {
    remoteStatuses: indexByCluster(members, ({ status, isConfirmed }) => (isConfirmed ? status : null)),
    unconfirmed: indexByCluster(members, ({ status, isConfirmed }) => (isConfirmed ? null : status)),
    problems: indexByCluster(members, ({ problem }) => problem),
    probeAddresses: indexByCluster(members, ({ probeAddresses }) => probeAddresses),
    addresses: indexByCluster(members, ({ addresses }) => addresses),
  }
}

/** Maps the cluster of each member to the selected value. Omits the members whose value is null. */
function indexByCluster<Value>(
  members: readonly KnownMember[],
  select: (member: KnownMember) => Value | null,
): ReadonlyMap<string, Value> {
  const values = new Map<string, Value>()
  for (const member of members) {
    const value = select(member)
    if (value !== null) values.set(member.cluster, value)
  }
  return values
}

/** Returns what is known about a GlobalService in the remote cluster `name`, from its status or else from memory. */
function readRemoteMember({ remotes, allowlist }: RemoteSources, query: MemberQuery, name: string): KnownMember {
  const cluster = remotes.get(name)
  const copy = cluster?.getGlobalService(query.key)

  // A status that names another cluster is ignored, because the kubeconfig then points to the wrong cluster.
  const status = copy?.status?.report.cluster === name ? copy.status : null
  const isConfirmed = status !== null && cluster?.isAlive === true && cluster.isStatusConfirmed(query.key)

  // Without a status, the last known addresses apply. They are dropped once the GlobalService is deleted in that
  // cluster, because they may then be assigned to another Service.
  const isDeleted = cluster?.isAlive && !copy
  const lastKnown = isDeleted
    ? { probeAddresses: [], addresses: [] }
    : { probeAddresses: query.probeAddresses.get(name) ?? [], addresses: query.addresses.get(name) ?? [] }
  const reported = status ? { probeAddresses: status.probeAt, addresses: status.addresses.get(name) ?? [] } : lastKnown

  const allowed = filterAllowedAddresses({ cluster: name, shared: query.shared, ...reported }, allowlist)
  const { probeAddresses, addresses, violation } = allowed

  const problem = findMemberProblem(name, { ...query, violation }, remotes)
  return { cluster: name, status, isConfirmed, problem, probeAddresses, addresses }
}

/**
 * Returns the most important problem of a remote member, or null if none is known. A problem with access to the cluster
 * comes first, then `violation` (an address that the allowlist rejects), and then what `checkRemoteMember` finds.
 */
function findMemberProblem(
  name: string,
  { key, fingerprints, violation }: MemberQuery & Readonly<{ violation: MemberProblem | null }>,
  remotes: RemoteClusterReader,
): MemberProblem | null {
  const cluster = remotes.get(name)
  const copy = cluster?.getGlobalService(key)

  // A cluster that has not written a status yet is assumed to have the expected name.
  const reportedName = copy?.status?.report.cluster ?? name
  const accessProblem = remotes.getProblem(name) ?? checkClusterName(name, reportedName)
  if (accessProblem) return accessProblem

  // A failed connection was returned above as an access problem. If the cluster is not alive at this point, the
  // connection is still being established, or the cache is only briefly stale.
  const isStateUnknown = !cluster?.isAlive
  if (isStateUnknown) return null
  if (violation) return violation

  return checkRemoteMember(name, {
    accessProblem: null,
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
    if (!cluster || !copy) return []
    return { isAlive: cluster.isAlive, fingerprints: copy.fingerprints, storedObject: copy.storedObject }
  })
}

function checkClusterName(name: string, found: string): MemberProblem | null {
  if (found === name) return null
  const message = `The kubeconfig of cluster ${name} points to a cluster that identifies itself as ${found}. Correct the Secret, or --cluster in that cluster.`
  return { code: 'badKubeconfig', message }
}
