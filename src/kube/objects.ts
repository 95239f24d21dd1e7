// SPDX-License-Identifier: Apache-2.0
/**
 * The verbs of the Kubernetes API. Each function throws KubeError. Results have the type of their resource, because the
 * API server has validated them, but their size is not bounded. Results from a remote cluster must be parsed as
 * `unknown`.
 */
import type { V1APIGroupList, V1APIResourceList, V1DeleteOptions, V1ListMeta } from '@kubernetes/client-node'
import type { Json } from '../lib/kube-json.ts'
import {
  APPLY_PATCH_CONTENT_TYPE,
  ignoreNotFound,
  type KubeApi,
  type KubeRequest,
  MERGE_PATCH_CONTENT_TYPE,
} from './api.ts'
import { type ApiResource, buildResourcePath, formatApiVersion, PODS, type SERVICES } from './api-resources.ts'

type Api = Pick<KubeApi, 'request'>
export type ObjectName = Readonly<{ namespace?: string; name: string }>
/** Without `namespace`, a list covers all namespaces. */
export type RequestOptions = Readonly<{ namespace?: string | undefined; name?: string; subresource?: string }> &
  Pick<KubeRequest, 'query' | 'timeoutMs' | 'signal'>
type ObjectOptions = RequestOptions & Readonly<{ name: string }>
type ListFilter = Readonly<{ namespace?: string | undefined; labelSelector?: string; fieldSelector?: string }>
type ObjectList<T> = Readonly<{ items: readonly T[]; metadata?: Json<V1ListMeta> }>
/** An object to write. Its apiVersion and kind are those of the resource. */
type Content = Readonly<{ object: Readonly<{ metadata?: object; [section: string]: unknown }> }>

const PAGE_SIZE = 500

/** Returns an object, or null if it does not exist. */
export function getObject<T>(api: Api, resource: ApiResource<T>, options: ObjectOptions): Promise<T | null> {
  return ignoreNotFound(getRequiredObject(api, resource, options))
}

/** Returns an object. If it does not exist, the error has the code `notFound`. */
export function getRequiredObject<T>(api: Api, resource: ApiResource<T>, options: ObjectOptions): Promise<T> {
  return send(api, buildRequest('GET', resource, options))
}

/** Sends one list request. list.ts streams the collections that may be large. */
export async function listPage<T>(api: Api, resource: ApiResource<T>, options: RequestOptions): Promise<ObjectList<T>> {
  const list = await send<Partial<ObjectList<T>> | null>(api, buildRequest('GET', resource, options))
  return { items: Array.isArray(list?.items) ? list.items : [], ...(list?.metadata && { metadata: list.metadata }) }
}

/** Yields the items of a collection page by page. `getOptions` is called before each request. */
export async function* iterateListPages<T>(
  api: Api,
  resource: ApiResource<T>,
  getOptions: () => RequestOptions,
): AsyncGenerator<readonly T[]> {
  let token: string | undefined
  do {
    const options = getOptions()
    const query = { ...options.query, ...(token && { continue: token }) }
    const { items, metadata } = await listPage(api, resource, { ...options, query })
    yield items
    token = metadata?.continue
  } while (token)
}

/** Lists all selected objects, in pages. */
export async function listObjects<T>(
  api: Api,
  resource: ApiResource<T>,
  { namespace, labelSelector, fieldSelector, ...options }: ListFilter & Pick<RequestOptions, 'timeoutMs'> = {},
): Promise<T[]> {
  const query = {
    ...(labelSelector && { labelSelector }),
    ...(fieldSelector && { fieldSelector }),
    limit: String(PAGE_SIZE),
  }

  const objects: T[] = []
  for await (const page of iterateListPages(api, resource, () => ({ ...options, namespace, query }))) {
    objects.push(...page)
  }
  return objects
}

/**
 * Creates an object and returns the response. With `name` and `subresource`, posts to that subresource instead, as a
 * TokenRequest requires.
 */
export function createObject<T>(api: Api, resource: ApiResource<T>, { object, ...options }: RequestOptions & Content) {
  return send<T>(api, { ...buildRequest('POST', resource, options), body: addTypeMeta(resource, object) })
}

/** Replaces an object, unless its resourceVersion has changed, and returns the new one. */
export function updateObject<T>(api: Api, resource: ApiResource<T>, { object, ...options }: ObjectOptions & Content) {
  return send<T>(api, { ...buildRequest('PUT', resource, options), body: addTypeMeta(resource, object) })
}

/** Patches an object and returns the new one. The default `contentType` is a JSON merge patch (RFC 7386). */
export function patchObject<T>(
  api: Api,
  resource: ApiResource<T>,
  options: ObjectOptions & Readonly<{ patch: unknown; contentType?: string }>,
): Promise<T> {
  const { patch, contentType = MERGE_PATCH_CONTENT_TYPE, ...target } = options
  return send(api, { ...buildRequest('PATCH', resource, target), contentType, body: patch })
}

/** Creates or updates an object by server-side apply, and takes over the fields that another manager owns. */
export function applyObject<T>(
  api: Api,
  resource: ApiResource<T>,
  { object, fieldManager, ...target }: ObjectOptions & Content & Readonly<{ fieldManager: string }>,
): Promise<T> {
  const metadata = { name: target.name, namespace: target.namespace, ...object.metadata }
  return patchObject(api, resource, {
    ...target,
    query: { fieldManager, force: 'true' },
    contentType: APPLY_PATCH_CONTENT_TYPE,
    patch: addTypeMeta(resource, { ...object, metadata }),
  })
}

/** Deletes an object. With a `body`, the API server ignores the query parameters. */
export function deleteObject(
  api: Api,
  resource: ApiResource,
  options: ObjectOptions & Readonly<{ body?: Json<V1DeleteOptions> }>,
): Promise<unknown> {
  return api.request(buildRequest('DELETE', resource, options))
}

/** Yields the log of a Pod as it arrives. `query` has the fields of PodLogOptions. */
export function streamPodLog(api: KubeApi, options: ObjectOptions): AsyncIterable<Buffer> {
  return api.stream(buildRequest('GET', PODS, { ...options, subresource: 'log' }))
}

/** Gets `request.path` from a Service or a Pod through the API server's proxy. `name` has the form `SCHEME:NAME:PORT`. */
export function getThroughProxy(
  api: Api,
  resource: typeof SERVICES | typeof PODS,
  { namespace, name }: Required<ObjectName>,
  request: Omit<KubeRequest, 'method'>,
): Promise<unknown> {
  const path = `${buildResourcePath(resource, { namespace })}/${name}/proxy${request.path}`
  return api.request({ ...request, method: 'GET', path })
}

/** Returns the API groups that the server has, without the core group. */
export async function discoverGroups(api: Api): Promise<Json<V1APIGroupList>['groups']> {
  const list = await send<Partial<Json<V1APIGroupList>> | null>(api, { method: 'GET', path: '/apis' })
  return list?.groups ?? []
}

/** Returns the resources of an `apiVersion`, such as `v1` or `apps/v1`. */
export async function discoverResources(api: Api, apiVersion: string): Promise<Json<V1APIResourceList>['resources']> {
  const path = apiVersion === 'v1' ? '/api/v1' : `/apis/${apiVersion}`
  const list = await send<Partial<Json<V1APIResourceList>> | null>(api, { method: 'GET', path })
  return list?.resources ?? []
}

function buildRequest(method: KubeRequest['method'], resource: ApiResource, options: RequestOptions): KubeRequest {
  const { namespace: _namespace, name: _name, subresource: _subresource, ...request } = options
  return { ...request, method, path: buildResourcePath(resource, options) }
}

function addTypeMeta(resource: ApiResource, object: object): object {
  return { apiVersion: formatApiVersion(resource), kind: resource.kind, ...object }
}

function send<T>(api: Api, request: KubeRequest): Promise<T> {
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion
  return api.request(request) as Promise<T>
}
