// SPDX-License-Identifier: Apache-2.0
/** Finds everything that is left of metallb-ts in a cluster. */

import type { V1CustomResourceDefinition, V1Node } from '@kubernetes/client-node'
import { CONTROLLER_REPORT_CONFIG_MAP } from '../../cluster-state/controller-report.ts'
import { hasKubeErrorCode, ignoreNotFound, type KubeApi, KubeError } from '../../kube/api.ts'
import {
  ADDRESS_RESERVATIONS,
  type ApiResource,
  BGP_PEERS,
  BGP_SESSION_STATES,
  CONFIG_MAPS,
  CONFIG_RESOURCES,
  CONFIGURATION_STATES,
  CUSTOM_RESOURCE_DEFINITIONS,
  defineClusterResource,
  GLOBAL_SERVICES,
  IP_ADDRESS_POOLS,
  NAMESPACES,
  NODES,
  SERVICE_BGP_STATUSES,
  SERVICE_L2_STATUSES,
  SERVICES,
} from '../../kube/api-resources.ts'
import { getObject, listObjects } from '../../kube/objects.ts'
import type { AnyObject, Json } from '../../lib/kube-json.ts'
import { ACKNOWLEDGED_WARNINGS_ANNOTATION, isAddressRetentionRecord } from '../../lib/kube-object.ts'
import { formatList } from '../../model/message-format.ts'
import { DRAIN_ANNOTATION, FAILBACK_ANNOTATION } from '../../model/node/node.ts'
import { hasOurLabels } from '../cluster/discovery.ts'
import { type Deletion, readNamespaceContents, toDeletion } from './namespace-contents.ts'
import { planServiceCleanup, type ServiceCleanup } from './service-cleanup.ts'

export type UninstallPlan = Readonly<{
  /** Whether the addresses that MetalLB once wrote to Services count as ours. */
  hasReplacedMetallb: boolean
  services: readonly ServiceCleanup[]
  /** The Nodes that have one of NODE_ANNOTATIONS. */
  nodes: readonly string[]
  /** Objects with our labels at the cluster scope, and our objects in the namespace. */
  objects: readonly Deletion[]
  /** The namespace, if it is to be deleted. */
  namespace: Deletion | null
  crds: readonly Deletion[]
  /** The objects that users have written and that are deleted with the CRDs. */
  configuration: readonly Deletion[]
  /** The kinds of such objects that cannot be listed. */
  unlistedKinds: readonly string[]
  /** A description of each thing that the uninstallation leaves in the cluster. */
  kept: readonly string[]
}>

export const NODE_ANNOTATIONS = [DRAIN_ANNOTATION, FAILBACK_ANNOTATION, ACKNOWLEDGED_WARNINGS_ANNOTATION]

const OWN_RESOURCES = [ADDRESS_RESERVATIONS, GLOBAL_SERVICES, BGP_SESSION_STATES]
/**
 * The resources that both metallb-ts and MetalLB define. The CRD of the pools is deleted last. If a run is interrupted,
 * the next run needs that CRD to tell whether the shared CRDs are ours or MetalLB's.
 */
const SHARED_RESOURCES = [
  SERVICE_L2_STATUSES,
  SERVICE_BGP_STATUSES,
  CONFIGURATION_STATES,
  ...CONFIG_RESOURCES.toReversed(),
]
const USER_RESOURCES = [...CONFIG_RESOURCES, ADDRESS_RESERVATIONS, GLOBAL_SERVICES]

const ADMISSION_API = 'admissionregistration.k8s.io/v1'
/** The cluster-scoped kinds of the chart. They remain if somebody deleted the namespace instead of the release. */
const CLUSTER_RESOURCES: readonly ApiResource<AnyObject>[] = [
  defineClusterResource(ADMISSION_API, 'validatingwebhookconfigurations', 'ValidatingWebhookConfiguration'),
  defineClusterResource(ADMISSION_API, 'validatingadmissionpolicybindings', 'ValidatingAdmissionPolicyBinding'),
  defineClusterResource(ADMISSION_API, 'validatingadmissionpolicies', 'ValidatingAdmissionPolicy'),
  defineClusterResource('rbac.authorization.k8s.io/v1', 'clusterrolebindings', 'ClusterRoleBinding'),
  defineClusterResource('rbac.authorization.k8s.io/v1', 'clusterroles', 'ClusterRole'),
  defineClusterResource('security.openshift.io/v1', 'securitycontextconstraints', 'SecurityContextConstraints'),
]

const getCrdName = ({ plural, group }: ApiResource) => `${plural}.${group}`
const isReport = ({ name }: Deletion) => name === CONTROLLER_REPORT_CONFIG_MAP

/** Reads the cluster and changes nothing. Throws KubeError. */
export async function planUninstall(
  api: KubeApi,
  { namespace, keepsNamespace }: Readonly<{ namespace: string; keepsNamespace: boolean }>,
): Promise<UninstallPlan> {
  const { crds, hasMetallbCrds, webhookNamespace } = await findCrds(api)
  const crdNames = new Set(crds.map(({ name }) => name))

  // If the CRDs are MetalLB's, metallb-ts may never have run here. Only our controller's report proves that it has.
  const report = await getObject(api, CONFIG_MAPS, { namespace, name: CONTROLLER_REPORT_CONFIG_MAP })
  const hasReplacedMetallb = !hasMetallbCrds || report !== null

  const [services, nodes, namespaceObject, clusterObjects, configuration] = await Promise.all([
    listObjects(api, SERVICES),
    listObjects(api, NODES),
    getObject(api, NAMESPACES, { name: namespace }),
    findObjects(api, CLUSTER_RESOURCES, { labelSelector: 'app=metallb', keep: hasOurLabels }),
    findConfiguration(api, crdNames),
  ])

  const { ours, others } =
    namespaceObject === null ? { ours: [], others: [] } : await readNamespaceContents(api, namespace, crdNames)

  // An empty namespace is deleted only if something shows that it was ours, because its name may be a typo.
  const wasOurs = namespaceObject !== null && (ours.length > 0 || webhookNamespace === namespace)
  const reasonToKeep = keepsNamespace ? 'as requested' : explainWhyNamespaceStays(namespace, others)
  const deletesNamespace = wasOurs && hasReplacedMetallb && reasonToKeep === null

  // The report goes last, because a repeated run needs it for `hasReplacedMetallb`.
  const reportLast = [...ours.filter((deletion) => !isReport(deletion)), ...ours.filter(isReport)]

  const kept: string[] = []
  if (wasOurs && reasonToKeep !== null) kept.push(`The namespace ${namespace} stays, ${reasonToKeep}.`)
  if (!wasOurs && crds.length > 0 && webhookNamespace !== namespace) {
    kept.push(
      `The namespace ${namespace} contains nothing of metallb-ts. If it was installed in another one, name that with --metallb-namespace.`,
    )
  }
  if (hasMetallbCrds) kept.push("MetalLB's CRDs and their objects stay, because metallb-ts did not install them.")

  return {
    hasReplacedMetallb,
    services: services.flatMap((service) => planServiceCleanup(service, hasReplacedMetallb) ?? []),
    nodes: nodes.filter(hasNodeAnnotation).map((node) => node.metadata?.name ?? ''),
    objects: hasReplacedMetallb ? [...clusterObjects, ...reportLast] : clusterObjects,
    namespace: deletesNamespace ? toDeletion(NAMESPACES, namespaceObject) : null,
    crds,
    ...configuration,
    kept,
  }
}

/**
 * Lists the objects that users have written. Listing BGPPeers fails if one is stored as v1beta1, because the conversion
 * webhook is gone.
 */
async function findConfiguration(
  api: KubeApi,
  crdNames: ReadonlySet<string>,
): Promise<Pick<UninstallPlan, 'configuration' | 'unlistedKinds'>> {
  const resources = USER_RESOURCES.filter((resource) => crdNames.has(getCrdName(resource)))
  const unlistedKinds: string[] = []
  const lists = resources.map(async (resource) => {
    try {
      return await findObjects(api, [resource])
    } catch (error) {
      const mayBeConversionFailure =
        resource === BGP_PEERS && error instanceof KubeError && !hasKubeErrorCode(error, 'forbidden')
      if (!mayBeConversionFailure) throw error

      unlistedKinds.push(resource.kind)
      return []
    }
  })

  const objects = (await Promise.all(lists)).flat()
  const configuration = objects.filter(({ resource: { kind }, name }) => !isAddressRetentionRecord({ kind, name }))
  return { configuration, unlistedKinds }
}

/**
 * Returns the CRDs to delete, and the namespace that their conversion webhook names. The CRDs that only metallb-ts has
 * are always among them. Those that MetalLB has too are included unless MetalLB installed them (`hasMetallbCrds`).
 */
async function findCrds(api: KubeApi) {
  const fetchCrds = async (resources: readonly ApiResource[]) => {
    const names = resources.map(getCrdName)
    const found = await Promise.all(names.map((name) => getObject(api, CUSTOM_RESOURCE_DEFINITIONS, { name })))
    return found.filter((crd) => crd !== null)
  }

  const [own, shared] = await Promise.all([fetchCrds(OWN_RESOURCES), fetchCrds(SHARED_RESOURCES)])
  const hasMetallbCrds = shared.some(isMetallbCrd)
  const ours = hasMetallbCrds ? own : [...own, ...shared]

  return {
    crds: ours.map((crd) => toDeletion(CUSTOM_RESOURCE_DEFINITIONS, crd)),
    hasMetallbCrds,
    webhookNamespace: ours.map((crd) => crd.spec?.conversion?.webhook?.clientConfig?.service?.namespace).find(Boolean),
  }
}

/**
 * Returns whether a CRD is MetalLB's IPAddressPool CRD. Our CRD has no identifying labels, but only our CRD has the
 * field `retainFor`.
 */
function isMetallbCrd(crd: Json<V1CustomResourceDefinition>): boolean {
  if (crd.metadata?.name !== getCrdName(IP_ADDRESS_POOLS)) return false
  return (crd.spec?.versions ?? []).every(
    ({ schema }) => !schema?.openAPIV3Schema?.properties?.['spec']?.properties?.['retainFor'],
  )
}

async function findObjects(
  api: KubeApi,
  resources: readonly ApiResource<AnyObject>[],
  { keep = () => true, ...filter }: Readonly<{ labelSelector?: string; keep?: (object: AnyObject) => boolean }> = {},
): Promise<readonly Deletion[]> {
  const lists = resources.map(async (resource) => {
    const objects = (await ignoreNotFound(listObjects(api, resource, filter))) ?? []
    return objects.filter(keep).map((object) => toDeletion(resource, object))
  })
  return (await Promise.all(lists)).flat()
}

function hasNodeAnnotation(node: Json<V1Node>): boolean {
  return NODE_ANNOTATIONS.some((key) => node.metadata?.annotations?.[key] !== undefined)
}

function explainWhyNamespaceStays(namespace: string, others: readonly string[]): string | null {
  if (namespace === 'default' || namespace.startsWith('kube-')) return 'because it belongs to Kubernetes'
  if (others.length === 0) return null
  return `because it also contains ${formatList(others)}. To delete it anyway, run "kubectl delete namespace ${namespace}"`
}
