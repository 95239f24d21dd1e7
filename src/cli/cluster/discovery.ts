// SPDX-License-Identifier: Apache-2.0
/**
 * Finds the namespace in which metallb-ts is installed. Candidates come only from cluster-scoped objects and from the
 * default name. A search for labeled Pods or Leases would also find imitations, which any tenant can create.
 */
import type { V1ClusterRoleBinding } from '@kubernetes/client-node'
import type { KubeApi } from '../../kube/api.ts'
import {
  CUSTOM_RESOURCE_DEFINITIONS,
  DEPLOYMENTS,
  defineClusterResource,
  NAMESPACES,
  SERVICE_ACCOUNTS,
} from '../../kube/api-resources.ts'
import { getObject, listObjects } from '../../kube/objects.ts'
import type { Clock } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { AnyObject, Json } from '../../lib/kube-json.ts'
import type { Cluster } from './cluster.ts'
import { readLeaderIn } from './installation.ts'
import { ignoreForbidden } from './permissions.ts'
import { describeRevertInProgress } from './revert-state.ts'

/** What a namespace contains. `unknown` means that the user may not look, and `upstream` stands for MetalLB itself. */
type NamespaceState = 'installed' | 'unknown' | 'upstream' | 'terminating' | 'empty'

export type NotInstalledErrorKind = { code: 'notInstalled'; namespace: string; state: NamespaceState }

const DEFAULT_NAMESPACE = 'metallb-system'
const CLUSTER_ROLE_BINDINGS = defineClusterResource<Json<V1ClusterRoleBinding>>(
  'rbac.authorization.k8s.io/v1',
  'clusterrolebindings',
  'ClusterRoleBinding',
)

/**
 * Returns the namespace of the installation. `override` is the value of `--metallb-namespace`.
 *
 * The likeliest candidate is accepted even if the user may not read that namespace. The command's own requests then
 * fail with an error that names the missing permission.
 *
 * Throws an OperationalError with code `notInstalled`, or a KubeError.
 */
export async function findMetallbNamespace(cluster: Cluster, clock: Clock, override?: string): Promise<string> {
  const rejected = new Map<string, NamespaceState>()
  const candidates = override ? [override] : listCandidates(cluster.api)
  for await (const namespace of candidates) {
    if (namespace === '' || rejected.has(namespace)) continue

    const state = await inspectNamespace(cluster, clock, namespace)
    const isLikeliest = rejected.size === 0
    // An unreadable namespace is accepted only if it is the likeliest candidate.
    if (state === 'installed' || (state === 'unknown' && isLikeliest)) return namespace
    rejected.set(namespace, state)
  }

  // The error describes one namespace: preferably one that runs MetalLB or is being deleted, or else the likeliest.
  const inspected = [...rejected]
  const mostInformative = inspected.find(([, state]) => state === 'upstream' || state === 'terminating') ?? inspected[0]
  const [namespace, state] = mostInformative ?? [DEFAULT_NAMESPACE, 'empty']

  const revertMessage = state === 'upstream' ? await describeRevertInProgress(cluster.api, namespace) : null
  const message =
    revertMessage ??
    `metallb-ts is not installed in context ${JSON.stringify(cluster.contextName)}: ${describeState(namespace, state)}`
  throw new OperationalError<NotInstalledErrorKind>({ code: 'notInstalled', namespace, state }, message)
}

/**
 * Returns the namespace in which metallb-ts was most likely installed, although it may be empty now. Throws KubeError.
 */
export async function findFormerNamespace(api: KubeApi): Promise<string> {
  for await (const namespace of listCandidates(api)) {
    if (namespace !== '') return namespace
  }
  return DEFAULT_NAMESPACE
}

// Yields the namespaces that may hold the installation, the likeliest first. A source that names none yields ''.
async function* listCandidates(api: KubeApi): AsyncGenerator<string> {
  // The conversion webhook of the BGPPeer CRD points to a Service in the namespace of the installation.
  const crd = await ignoreForbidden(getObject(api, CUSTOM_RESOURCE_DEFINITIONS, { name: 'bgppeers.metallb.io' }))
  yield crd?.spec?.conversion?.webhook?.clientConfig?.service?.namespace ?? ''

  yield DEFAULT_NAMESPACE

  // The CRD may be missing, or may have been installed separately with the default namespace. The ClusterRoleBinding of
  // the controller then still names the namespace of the controller's ServiceAccount.
  const bindings = await ignoreForbidden(listObjects(api, CLUSTER_ROLE_BINDINGS, { labelSelector: 'app=metallb' }))
  for (const binding of bindings ?? []) {
    if (binding.metadata?.name?.endsWith(':controller')) yield binding.subjects?.[0]?.namespace ?? ''
  }
}

/** Finds out what a namespace contains. An expired Lease does not count, because `helm uninstall` leaves it behind. */
async function inspectNamespace(cluster: Cluster, clock: Clock, namespace: string): Promise<NamespaceState> {
  const { api } = cluster
  const [namespaceObject, deployments] = await Promise.all([
    ignoreForbidden(getObject(api, NAMESPACES, { name: namespace })),
    ignoreForbidden(listObjects(api, DEPLOYMENTS, { namespace })),
  ])

  if (namespaceObject?.status?.phase === 'Terminating') return 'terminating'

  const isListForbidden = deployments === null
  if (isListForbidden) return 'unknown'
  if (deployments.some(hasOurLabels)) return 'installed'

  const leader = await ignoreForbidden(readLeaderIn(cluster, clock, { namespace }))
  if (leader?.isActive) return 'installed'
  if (deployments.some(hasMetallbLabel)) return 'upstream'

  // The controller's Deployment may be disabled or deleted while the rest is installed.
  const accounts = await ignoreForbidden(listObjects(api, SERVICE_ACCOUNTS, { namespace }))
  return accounts?.some(hasOurLabels) ? 'installed' : 'empty'
}

/**
 * Reports whether an object has both labels of metallb-ts. MetalLB's manifests set only `app`, and MetalLB's chart sets
 * only `app.kubernetes.io/name`.
 */
export function hasOurLabels(object: AnyObject): boolean {
  return getLabel(object, 'app') === 'metallb' && getLabel(object, 'app.kubernetes.io/name') !== undefined
}

function hasMetallbLabel(object: AnyObject): boolean {
  return getLabel(object, 'app') === 'metallb' || getLabel(object, 'app.kubernetes.io/name') === 'metallb'
}

function getLabel(object: AnyObject, key: string): string | undefined {
  return object.metadata?.labels?.[key]
}

function describeState(namespace: string, state: NamespaceState): string {
  if (state === 'upstream') return `namespace ${namespace} runs MetalLB itself, which this command does not manage`
  if (state === 'terminating') {
    return `namespace ${namespace} is being deleted. When it is gone, install metallb-ts again and apply your pools`
  }
  return `namespace ${namespace} has no controller. Check --context, or name another namespace with --metallb-namespace`
}
