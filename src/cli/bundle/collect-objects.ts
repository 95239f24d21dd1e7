// SPDX-License-Identifier: Apache-2.0
/** Lists the objects of a support bundle, up to a size limit for each kind. It never requests Secrets or ConfigMaps. */
import type { KubeApi } from '../../kube/api.ts'
import {
  ADDRESS_RESERVATIONS,
  type ApiResource,
  BGP_SESSION_STATES,
  CONFIG_RESOURCES,
  CONFIGURATION_STATES,
  DAEMON_SETS,
  DEPLOYMENTS,
  ENDPOINT_SLICES,
  EVENTS,
  formatApiVersion,
  GLOBAL_SERVICES,
  NAMESPACES,
  NODES,
  PODS,
  SERVICE_BGP_STATUSES,
  SERVICE_L2_STATUSES,
  SERVICES,
} from '../../kube/api-resources.ts'
import { iterateListPages } from '../../kube/objects.ts'
import { OperationalError } from '../../lib/errors.ts'
import { getNestedField, getNestedString } from '../../lib/unstructured.ts'
import {
  CONTROL_PLANE_POD_SELECTOR,
  hasControlPlaneLabel,
  STATIC_POD_NAMESPACE,
} from '../../model/control-plane-pod.ts'
import { describeError } from '../cluster/describe-error.ts'
import type { FieldSelector } from './select-fields.ts'

/** The size of the compact JSON of one kind. About 12,000 Services fit. */
export const MAX_KIND_CHARS = 8 * 1024 * 1024
const PAGE_SIZE = 500

/** The reads of one bundle. `omissions` collects a line for everything that is missing from it. */
export type BundleSource = Readonly<{ api: KubeApi; namespace: string; selector: FieldSelector; omissions: string[] }>

type ListRequest = Readonly<{
  resource: ApiResource
  namespace?: string
  labelSelector?: string
  isWanted?(object: unknown): boolean
}>

/** Awaits a read. If the environment makes it fail, adds the reason to `omissions` and returns null. */
export async function tolerateFailure<T>(what: string, reading: Promise<T>, omissions: string[]): Promise<T | null> {
  try {
    return await reading
  } catch (error) {
    if (!(error instanceof OperationalError)) throw error
    omissions.push(`${what}: ${describeError(error)}`)
    return null
  }
}

/**
 * Returns the allowlisted fields of the objects, by resource. A resource that could not be listed has no entry. The
 * static Pods of the API server's VIP are requested only if `mayHaveVip`, because a viewer may not list kube-system.
 */
export async function collectObjects(
  source: BundleSource,
  { mayHaveVip }: Readonly<{ mayHaveVip: boolean }>,
): Promise<ReadonlyMap<ApiResource, readonly unknown[]>> {
  const { namespace, selector, omissions } = source
  const lists = new Map<ApiResource, readonly unknown[]>()
  const collect = async (requests: readonly ListRequest[]): Promise<void> => {
    const reads = requests.map(async (request) => {
      const objects = await tolerateFailure(request.resource.plural, listSelected(source, request), omissions)
      if (objects) lists.set(request.resource, [...(lists.get(request.resource) ?? []), ...objects])
    })
    await Promise.all(reads)
  }
  // Each stage selects by the results of the earlier ones.
  await collect(CONFIG_RESOURCES.map((resource) => ({ resource, namespace })))
  for (const object of [...lists.values()].flat()) selector.allowSelectedLabels(getNestedField(object, 'spec'))
  const statuses = [CONFIGURATION_STATES, BGP_SESSION_STATES, SERVICE_L2_STATUSES, SERVICE_BGP_STATUSES]
  await collect([
    ...[...statuses, ADDRESS_RESERVATIONS].map((resource) => ({ resource, namespace })),
    ...[DEPLOYMENTS, DAEMON_SETS, PODS].map((resource) => ({ resource, namespace, isWanted: isOurWorkload })),
    { resource: SERVICES, isWanted: (service) => getNestedString(service, 'spec', 'type') === 'LoadBalancer' },
    { resource: GLOBAL_SERVICES },
    { resource: NODES },
  ])
  if (mayHaveVip && namespace !== STATIC_POD_NAMESPACE)
    await collect([{ resource: PODS, namespace: STATIC_POD_NAMESPACE, labelSelector: CONTROL_PLANE_POD_SELECTOR }])
  await collect(buildDependentRequests(lists, namespace))
  return lists
}

function buildDependentRequests(lists: ReadonlyMap<ApiResource, readonly unknown[]>, namespace: string): ListRequest[] {
  const listKeys = (resource: ApiResource) =>
    (lists.get(resource) ?? []).map((one) => getKey(getNestedField(one, 'metadata')))
  const services = new Set(listKeys(SERVICES))
  const namespaces = new Set([namespace, ...[...services].map((key) => key.slice(0, key.indexOf('/')))])
  const workloads = [DEPLOYMENTS, DAEMON_SETS].flatMap(listKeys)
  const pods = new Set(listKeys(PODS))
  const isRelevantEvent = (event: unknown): boolean => {
    if (getNestedString(event, 'source', 'component').startsWith('metallb-')) return true
    const key = getKey(getNestedField(event, 'involvedObject'))
    // The names of ReplicaSets and of deleted Pods start with that of their workload.
    return pods.has(key) || workloads.some((workload) => key === workload || key.startsWith(`${workload}-`))
  }
  return [
    { resource: ENDPOINT_SLICES, isWanted: (slice) => services.has(getServiceKey(slice)) },
    { resource: NAMESPACES, isWanted: (one) => namespaces.has(getNestedString(one, 'metadata', 'name')) },
    { resource: EVENTS, isWanted: isRelevantEvent },
  ]
}

function getServiceKey(slice: unknown): string {
  const name = getNestedString(slice, 'metadata', 'labels', 'kubernetes.io/service-name')
  return `${getNestedString(slice, 'metadata', 'namespace')}/${name}`
}

function getKey(reference: unknown): string {
  return `${getNestedString(reference, 'namespace')}/${getNestedString(reference, 'name')}`
}

/** The installation may share its namespace with other programs. */
function isOurWorkload(object: unknown): boolean {
  return (
    hasControlPlaneLabel(object) ||
    ['app', 'app.kubernetes.io/name'].some((key) => getNestedString(object, 'metadata', 'labels', key) === 'metallb')
  )
}

async function listSelected({ api, selector, omissions }: BundleSource, request: ListRequest): Promise<unknown[]> {
  const { resource, namespace, labelSelector } = request
  const apiVersion = formatApiVersion(resource)
  const objects: unknown[] = []
  let [usedChars, dropped] = [0, 0]
  for await (const page of iterateListPages(api, resource, () => ({
    namespace,
    query: { limit: String(PAGE_SIZE), ...(labelSelector && { labelSelector }) },
  }))) {
    for (const object of page) {
      // Messages may also quote the secrets of objects that are left out.
      selector.registerSecrets(object)
      if (request.isWanted?.(object) === false) continue
      const selected = { apiVersion, kind: resource.kind, ...selector.select(resource.kind, object) }
      const chars = JSON.stringify(selected).length
      if (usedChars + chars > MAX_KIND_CHARS) dropped++
      else {
        usedChars += chars
        objects.push(selected)
      }
    }
  }
  if (dropped > 0) omissions.push(`${resource.plural}: ${dropped} of ${dropped + objects.length} exceed the size limit`)
  return objects
}
