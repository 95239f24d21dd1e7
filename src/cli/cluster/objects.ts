// SPDX-License-Identifier: Apache-2.0
/** Reads and patches API objects for the CLI commands. Results are untrusted JSON, and every function throws KubeError. */
import { ignoreNotFound, type KubeApi, MERGE_PATCH_CONTENT_TYPE } from '../../kube/api.ts'
import { type ApiResource, buildResourcePath } from '../../kube/api-resources.ts'
import { iterateListPages } from '../../kube/list.ts'

export type ObjectName = Readonly<{ namespace?: string; name: string }>
type ListFilter = Readonly<{ namespace?: string; labelSelector?: string; fieldSelector?: string }>

const PAGE_SIZE = 500

/** Returns an object, or null if it does not exist. */
export async function getObject(api: KubeApi, resource: ApiResource, name: ObjectName): Promise<unknown> {
  return await ignoreNotFound(api.request({ method: 'GET', path: buildResourcePath(resource, name) }))
}

/** Lists the objects of one namespace, or of all namespaces if none is given. */
export async function listObjects(api: KubeApi, resource: ApiResource, filter: ListFilter = {}): Promise<unknown[]> {
  const { namespace, ...selectors } = filter
  const path = buildResourcePath(resource, namespace === undefined ? {} : { namespace })
  const query = { ...selectors, limit: String(PAGE_SIZE) }
  const objects: unknown[] = []
  for await (const page of iterateListPages(api, () => ({ method: 'GET', path, query }))) objects.push(...page)
  return objects
}

/** Applies a JSON merge patch (RFC 7386) and returns the updated object. */
export async function patchObject(
  api: KubeApi,
  resource: ApiResource,
  { patch, query = {}, ...name }: ObjectName & Readonly<{ patch: unknown; query?: Readonly<Record<string, string>> }>,
): Promise<unknown> {
  const path = buildResourcePath(resource, name)
  return await api.request({ method: 'PATCH', path, query, body: patch, contentType: MERGE_PATCH_CONTENT_TYPE })
}
