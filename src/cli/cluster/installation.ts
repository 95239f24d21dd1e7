// SPDX-License-Identifier: Apache-2.0
/** Finds the installation in a cluster, and its leading controller. */
import { getLeaderPodName } from '../../daemon/self-pod.ts'
import { ignoreNotFound, type KubeApi } from '../../kube/api.ts'
import { buildResourcePath, LEASES } from '../../kube/api-resources.ts'
import type { Clock } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import { getNestedField, getNestedString } from '../../lib/unstructured.ts'
import type { Cluster } from './cluster.ts'

export const CONTROLLER_LEASE = 'metallb-controller'
export const FLEET_CONTROLLER_LEASE = 'metallb-fleet'

/** The holder of a Lease. `isActive` is false if it has stopped renewing. */
export type Leader = Readonly<{ identity: string; pod: string; renewedAtMs: number; isActive: boolean }>

/** Returns the namespace in which metallb-ts is installed. `override` is the value of `--metallb-namespace`. */
export function findMetallbNamespace(_api: KubeApi, override: string | undefined): Promise<string> {
  return Promise.resolve(override ?? 'metallb-system')
}

/** Reads the holder of a leader election Lease. Returns null if there is none. Throws KubeError. */
export async function readLeader(cluster: Cluster, clock: Clock, name = CONTROLLER_LEASE): Promise<Leader | null> {
  const path = buildResourcePath(LEASES, { namespace: await cluster.findMetallbNamespace(), name })
  const spec = getNestedField(await ignoreNotFound(cluster.api.request({ method: 'GET', path })), 'spec')
  const identity = getNestedString(spec, 'holderIdentity')
  if (identity === '') return null
  const renewedAtMs = Date.parse(getNestedString(spec, 'renewTime'))
  const isActive = clock.wallMs() - renewedAtMs < Number(getNestedField(spec, 'leaseDurationSeconds')) * 1000
  return { identity, pod: getLeaderPodName(identity) ?? '', renewedAtMs, isActive }
}

/** Returns the leading controller. Throws an OperationalError with code `noLeader` if there is none, or a KubeError. */
export async function requireLeader(cluster: Cluster, clock: Clock): Promise<Leader> {
  const leader = await readLeader(cluster, clock)
  if (leader?.isActive) return leader
  const namespace = await cluster.findMetallbNamespace()
  throw new OperationalError({ code: 'noLeader' }, `no controller is the leader in namespace ${namespace}`)
}
