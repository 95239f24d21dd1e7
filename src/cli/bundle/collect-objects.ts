// SPDX-License-Identifier: Apache-2.0
/** Lists the objects of a support bundle, up to a size limit for each kind. It never requests Secrets or ConfigMaps. */

import type { CoreV1Event, V1Pod } from '@kubernetes/client-node'
import * as v from 'valibot'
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
import type { AnyObject, Json } from '../../lib/kube-json.ts'
import type { UnstructuredObject } from '../../lib/unstructured.ts'
import {
  CONTROL_PLANE_POD_SELECTOR,
  hasControlPlaneLabel,
  STATIC_POD_NAMESPACE,
} from '../../model/node/control-plane-pod.ts'
import { StringMap } from '../../model/object-schemas.ts'
import { lenientObject, RawText } from '../../model/schema.ts'
import { describeError } from '../cluster/describe-error.ts'
import type { FieldSelector } from './select-fields.ts'

/** The size of the compact JSON of one kind. About 12,000 Services fit. */
export const MAX_KIND_CHARS = 8 * 1024 * 1024
const PAGE_SIZE = 500

/** The reads of one bundle. `omissions` collects a line for everything that is missing from it. */
export type BundleSource = Readonly<{ api: KubeApi; namespace: string; selector: FieldSelector; omissions: string[] }>

/** The allowlisted copies of the objects, by resource. A resource that could not be listed has no entry. */
export type ObjectLists = ReadonlyMap<ApiResource, readonly UnstructuredObject[]>

/** The metadata of an allowlisted copy. */
export const CopyMetadata = lenientObject({ name: RawText, namespace: RawText, annotations: StringMap })

type ListRequest<T> = Readonly<{
  resource: ApiResource<T>
  namespace?: string
  labelSelector?: string
  isWanted?(object: T): boolean
  /** Receives the original of each object that is copied. */
  onCopied?(object: T): void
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
 * Returns the allowlisted copies of the objects, and the original Pods, from which the caller chooses the logs to read.
 * The static Pods that announce the API server's virtual IP (VIP) are requested only if `mayHaveVip`, because a user
 * with a read-only role may not be allowed to list kube-system.
 */
export async function collectObjects(
  source: BundleSource,
  { mayHaveVip }: Readonly<{ mayHaveVip: boolean }>,
): Promise<Readonly<{ lists: ObjectLists; pods: readonly Json<V1Pod>[] }>> {
  const { namespace, selector, omissions } = source
  const lists = new Map<ApiResource, readonly UnstructuredObject[]>()
  const pods: Json<V1Pod>[] = []
  const onCopied = (pod: Json<V1Pod>): void => {
    pods.push(pod)
  }
  const collect = async <T>(request: ListRequest<T>): Promise<void> => {
    const objects = await tolerateFailure(request.resource.plural, listSelected(source, request), omissions)
    if (!objects) return

    const earlierObjects = lists.get(request.resource) ?? []
    lists.set(request.resource, [...earlierObjects, ...objects])
  }

  // The configuration comes first: the labels that its selectors use are kept in the objects that are copied later.
  await Promise.all(CONFIG_RESOURCES.map((resource) => collect({ resource, namespace })))
  for (const { spec } of [...lists.values()].flat()) selector.allowSelectedLabels(spec)

  const statuses = [CONFIGURATION_STATES, BGP_SESSION_STATES, SERVICE_L2_STATUSES, SERVICE_BGP_STATUSES]
  await Promise.all([
    ...[...statuses, ADDRESS_RESERVATIONS].map((resource: ApiResource) => collect({ resource, namespace })),
    collect({ resource: DEPLOYMENTS, namespace, isWanted: isOurWorkload }),
    collect({ resource: DAEMON_SETS, namespace, isWanted: isOurWorkload }),
    collect({ resource: PODS, namespace, isWanted: isOurWorkload, onCopied }),
    collect({ resource: SERVICES, isWanted: ({ spec }) => spec?.type === 'LoadBalancer' }),
    collect({ resource: GLOBAL_SERVICES }),
    collect({ resource: NODES }),
  ])

  if (mayHaveVip && namespace !== STATIC_POD_NAMESPACE) {
    await collect({
      resource: PODS,
      namespace: STATIC_POD_NAMESPACE,
      labelSelector: CONTROL_PLANE_POD_SELECTOR,
      onCopied,
    })
  }

  // These kinds come last, because only the objects that belong to the Services and workloads above are wanted.
  const { slices, namespaces, events } = buildDependentRequests(lists, namespace)
  await Promise.all([collect(slices), collect(namespaces), collect(events)])

  // A listing that failed after its first pages has left Pods in `pods` that the bundle does not contain.
  return { lists, pods: lists.has(PODS) ? pods : [] }
}

/** Builds the requests for the EndpointSlices, Namespaces and Events that belong to the objects in `lists`. */
function buildDependentRequests(lists: ObjectLists, namespace: string) {
  const listKeys = (resource: ApiResource) =>
    (lists.get(resource) ?? []).map(({ metadata }) => getKey(v.parse(CopyMetadata, metadata)))
  const services = new Set(listKeys(SERVICES))
  const serviceNamespaces = [...services].map((key) => key.slice(0, key.indexOf('/')))
  const namespaces = new Set([namespace, ...serviceNamespaces])
  const workloads = [DEPLOYMENTS, DAEMON_SETS].flatMap(listKeys)
  const pods = new Set(listKeys(PODS))

  const isRelevantEvent = (event: Json<CoreV1Event>): boolean => {
    if (event.source?.component?.startsWith('metallb-')) return true
    const key = getKey(event.involvedObject)
    // The names of ReplicaSets and of deleted Pods start with that of their workload.
    return pods.has(key) || workloads.some((workload) => key === workload || key.startsWith(`${workload}-`))
  }

  return {
    slices: { resource: ENDPOINT_SLICES, isWanted: (slice: AnyObject) => services.has(getServiceKey(slice)) },
    namespaces: { resource: NAMESPACES, isWanted: ({ metadata }: AnyObject) => namespaces.has(metadata?.name ?? '') },
    events: { resource: EVENTS, isWanted: isRelevantEvent },
  }
}

function getServiceKey({ metadata }: AnyObject): string {
  return `${metadata?.namespace}/${metadata?.labels?.['kubernetes.io/service-name'] ?? ''}`
}

function getKey({ namespace = '', name = '' }: Readonly<{ namespace?: string; name?: string }> = {}): string {
  return `${namespace}/${name}`
}

/** Returns whether the labels mark an object as part of this installation, whose namespace may hold other programs. */
function isOurWorkload(object: AnyObject): boolean {
  return (
    hasControlPlaneLabel(object) ||
    ['app', 'app.kubernetes.io/name'].some((key) => object.metadata?.labels?.[key] === 'metallb')
  )
}

/**
 * Lists one kind and returns a copy of each wanted object that has only the allowlisted fields. Objects that no longer
 * fit into `MAX_KIND_CHARS` are dropped, and their number is noted in `omissions`.
 */
async function listSelected<T>(
  { api, selector, omissions }: BundleSource,
  request: ListRequest<T>,
): Promise<UnstructuredObject[]> {
  const { resource, namespace, labelSelector } = request
  const apiVersion = formatApiVersion(resource)
  const pages = iterateListPages(api, resource, () => ({
    namespace,
    query: { limit: String(PAGE_SIZE), ...(labelSelector && { labelSelector }) },
  }))

  const objects: UnstructuredObject[] = []
  let usedChars = 0
  let dropped = 0
  for await (const page of pages) {
    for (const object of page) {
      // Messages may also quote the secrets of objects that are left out.
      selector.registerSecrets(object)
      if (request.isWanted?.(object) === false) continue

      const selected = { apiVersion, kind: resource.kind, ...selector.select(resource.kind, object) }
      const chars = JSON.stringify(selected).length
      if (usedChars + chars > MAX_KIND_CHARS) {
        dropped++
        continue
      }

      usedChars += chars
      objects.push(selected)
      request.onCopied?.(object)
    }
  }

  if (dropped > 0) omissions.push(`${resource.plural}: ${dropped} of ${dropped + objects.length} exceed the size limit`)
  return objects
}
