// SPDX-License-Identifier: Apache-2.0
/** Reads the objects of a cluster with which `check` compares manifests. It needs the viewer role and no Secrets. */
import type { ControllerReport } from '../../cluster-state/controller-report.ts'
import { ignoreNotFound } from '../../kube/api.ts'
import {
  ADDRESS_RESERVATIONS,
  type ApiResource,
  BGP_PEERS,
  CONFIG_RESOURCES,
  NAMESPACES,
  NODES,
  SERVICE_CIDRS,
  SERVICES,
} from '../../kube/api-resources.ts'
import { listObjects } from '../../kube/objects.ts'
import { ObjectTrimmer } from '../../kube/trim-cached-objects.ts'
import type { Clock } from '../../lib/clock.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { asRecord, getNestedField, toStringMap } from '../../lib/unstructured.ts'
import { isMetallbIoGroup } from '../../manifests/kinds.ts'
import { validateAgainstCrdSchema } from '../../manifests/validate-against-crd.ts'
import type { CompatibilityMode } from '../../model/service/compatibility.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { ignoreForbidden } from '../cluster/permissions.ts'
import { ReadFailures } from '../status/list-cluster-objects.ts'
import { readControllerState } from '../status/read-controller-state.ts'

export type LiveObjects = Readonly<{
  objects: readonly KubeObject[]
  /** Namespace of the installation. */
  namespace: string
  /** The controller's --compatibility. It is absent if there is no report, and the setting is therefore unknown. */
  compatibility?: readonly CompatibilityMode[]
  /** The controller's --lb-class. It is absent if there is no report. */
  classes?: readonly string[]
  /** The kinds that the user may not list, each with the missing permission. */
  unreadKinds: ReadonlyMap<string, string>
}>

/** Without these, a comparison with the cluster would mean little, so a failure to list them ends the command. */
const REQUIRED_RESOURCES = [SERVICES, ...CONFIG_RESOURCES.filter((resource) => resource !== BGP_PEERS)]
const OPTIONAL_RESOURCES = [NODES, NAMESPACES, SERVICE_CIDRS, ADDRESS_RESERVATIONS, BGP_PEERS]

/** Lists the objects that the validation rules need. Throws an OperationalError. */
export async function readLiveObjects(cluster: Cluster, clock: Clock): Promise<LiveObjects> {
  const namespace = await cluster.findMetallbNamespace()
  const unreadKinds = new Map<string, string>()

  const list = async (resource: ApiResource): Promise<readonly KubeObject[]> => {
    const scope = resource === SERVICES ? {} : { namespace }
    return toValidObjects(resource, await listObjects(cluster.api, resource, scope))
  }
  const listOptional = async (resource: ApiResource): Promise<readonly KubeObject[]> => {
    // ServiceCIDRs do not exist before Kubernetes 1.33, and AddressReservations do not exist with MetalLB's CRDs.
    const listing = ignoreNotFound(list(resource))
    const objects = await ignoreForbidden(listing, (missingPermission) =>
      unreadKinds.set(resource.kind, missingPermission),
    )
    return objects ?? []
  }
  const lists = await Promise.all([...REQUIRED_RESOURCES.map(list), ...OPTIONAL_RESOURCES.map(listOptional)])

  const failures = new ReadFailures()
  const { report } = await readControllerState(cluster, { clock, failures })
  // If the user may not list BGPPeers, the copies in the controller's report stand in for them.
  const reportedPeers = unreadKinds.has(BGP_PEERS.kind) ? getReportedPeers(report, failures) : null
  if (reportedPeers) unreadKinds.delete(BGP_PEERS.kind)

  return {
    objects: [...lists.flat(), ...(reportedPeers ?? [])],
    namespace,
    unreadKinds,
    ...(report && { compatibility: report.compatibility ?? [], classes: report.loadBalancerClasses }),
  }
}

/** Returns the password-free copies of the BGPPeers in the controller's report, or null if there is no current one. */
function getReportedPeers(report: ControllerReport | null, failures: ReadFailures): readonly KubeObject[] | null {
  if (!report?.redactedObjects || failures.reasons.ControllerReport !== undefined) return null

  const peers = report.redactedObjects.filter(({ kind }) => kind === BGP_PEERS.kind)
  return toValidObjects(BGP_PEERS, peers)
}

/** Returns the objects of a list as the daemons cache them, without those that violate their schema. */
export function toValidObjects(resource: ApiResource, items: readonly unknown[]): readonly KubeObject[] {
  const trimmer = new ObjectTrimmer(resource)
  return items.flatMap((item) => {
    const object = trimmer.trim(item)
    const structure = object && validateAgainstCrdSchema(object)
    if (!structure?.ok) return []

    // The daemons drop the metadata that tells whether a sync deletes an object.
    const { annotations, ownerReferences } = asRecord(getNestedField(item, 'metadata'))
    const restored = isMetallbIoGroup(structure.object.apiVersion)
      ? { annotations: toStringMap(annotations) }
      : Array.isArray(ownerReferences) && { ownerReferences }
    return { ...structure.object, metadata: { ...structure.object.metadata, ...restored } }
  })
}
