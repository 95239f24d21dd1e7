// SPDX-License-Identifier: Apache-2.0
import { differences, type Fingerprints } from '../../../fleet/fingerprint.ts'
import { admit, type Borders } from '../../../fleet/named-addresses.ts'
import { type MemberProblem, otherProblem } from '../../../fleet/problems.ts'
import type { RemoteCopy } from '../../../fleet/remote-spec.ts'
import type { FleetStatus } from '../../../fleet/report.ts'
import type { Ip } from '../../../lib/ip.ts'
import type { RemoteClusters } from './other-clusters.ts'

/** A GlobalService, identified by `namespace/name`, with the fingerprints of its local spec. */
type Asked = Readonly<{
  key: string
  fingerprints: Fingerprints
  /** Last known Service addresses, keyed by cluster. */
  addresses: ReadonlyMap<string, readonly Ip[]>
  /** Addresses that the local Service has or should have. */
  shared: readonly Ip[]
}>

export type HeardOfOthers = Readonly<{
  /** Statuses of the clusters that are alive and have confirmed them, keyed by cluster. */
  said: ReadonlyMap<string, FleetStatus>
  /** Statuses of the clusters that have become reachable again and have not rewritten them since. */
  unconfirmed: ReadonlyMap<string, FleetStatus>
  problems: ReadonlyMap<string, MemberProblem>
  /** Probe addresses of each cluster, including clusters that are no longer reachable. */
  places: ReadonlyMap<string, readonly string[]>
  /** Last known Service addresses, keyed by cluster. */
  addresses: ReadonlyMap<string, readonly Ip[]>
}>

/**
 * Returns the statuses, problems and addresses that these remote clusters report for a GlobalService. Addresses outside
 * the allowlist are removed.
 */
export function hear(
  { others, borders }: Readonly<{ others: RemoteClusters; borders: Borders }>,
  { key, fingerprints, shared, addresses: known }: Asked,
  clusters: readonly string[],
): HeardOfOthers {
  const said = new Map<string, FleetStatus>()
  const unconfirmed = new Map<string, FleetStatus>()
  const problems = new Map<string, MemberProblem>()
  const places = new Map<string, readonly string[]>()
  const addresses = new Map<string, readonly Ip[]>()
  for (const name of clusters) {
    const cluster = others.get(name)
    const heard = cluster?.said(key)
    const status = heard?.status ?? null
    const isOther = status !== null && status.report.cluster !== name
    const access = others.problemOf(name) ?? (isOther ? wrongCluster(name, status.report.cluster) : null)
    const counts = status && !isOther
    // Once the GlobalService is deleted there, its address may have been assigned to another Service.
    const isGone = cluster?.isAlive === true && !heard
    const named = counts
      ? { places: status.probeAt, addresses: status.addresses.get(name) ?? [] }
      : { places: [], addresses: (!isGone && known.get(name)) || [] }
    const admitted = admit({ cluster: name, shared, ...named }, borders)
    places.set(name, admitted.places)
    addresses.set(name, admitted.addresses)
    const words = cluster?.confirms(key) ? said : unconfirmed
    if (counts && cluster?.isAlive) words.set(name, status)
    if (!access && !cluster?.isAlive) continue // The connection has only just been created.
    const refused = access ? null : admitted.refused
    const problem =
      refused ??
      otherProblem(name, {
        access,
        own: status?.problems.get(name) ?? null,
        differences: heard ? differences(fingerprints, heard.fingerprints) : null,
        clockMs: cluster?.clockMs ?? 0,
      })
    if (problem) problems.set(name, problem)
  }
  return { said, unconfirmed, problems, places, addresses }
}

/** Returns the copies of the GlobalService `namespace/name` in all remote clusters, including those that cannot be read now. */
export function listRemoteCopies(others: RemoteClusters, key: string): readonly RemoteCopy[] {
  return others.names.flatMap((name) => {
    const cluster = others.get(name)
    const said = cluster?.said(key)
    return cluster && said ? { isAlive: cluster.isAlive, fingerprints: said.fingerprints, named: said.named } : []
  })
}

function wrongCluster(name: string, found: string): MemberProblem {
  const message = `the kubeconfig of cluster ${name} leads to a cluster that calls itself ${found}; correct the Secret, or --cluster there`
  return { code: 'badKubeconfig', message }
}
