// SPDX-License-Identifier: Apache-2.0
/** Fetches the endpoints of Services on demand. */

import type { V1EndpointSlice } from '@kubernetes/client-node'
import type { KubeApi } from '../kube/api.ts'
import { ENDPOINT_SLICES } from '../kube/api-resources.ts'
import { listObjects, listPage } from '../kube/objects.ts'
import type { Json } from '../lib/kube-json.ts'
import { type Endpoint, parseEndpointSlice, SERVICE_LABEL } from '../model/service/endpoint-slice.ts'
import type { Service } from '../model/service/service.ts'

/** Fetches the endpoints of a Service by listing its EndpointSlices. Throws KubeError. */
export async function fetchServiceEndpoints(
  api: Pick<KubeApi, 'request'>,
  service: Pick<Service, 'namespace' | 'name'>,
): Promise<readonly Endpoint[]> {
  const query = { labelSelector: `${SERVICE_LABEL}=${service.name}` }
  const { items } = await listPage(api, ENDPOINT_SLICES, { namespace: service.namespace, query })
  return items.flatMap((slice) => parseSliceEndpoints(slice, service))
}

type ServiceName = Pick<Service, 'namespace' | 'name'>

/** More names could make the URL too long for a proxy. */
const MAX_NAMES_IN_SELECTOR = 100

/**
 * Fetches the endpoints of many Services with one list, because each list makes the API server scan all EndpointSlices.
 * It remembers them, so an instance belongs to one reading of the cluster.
 */
export class EndpointReader {
  readonly #api: Pick<KubeApi, 'request'>
  /** The list that has a Service's endpoints, by `namespace/name`. */
  readonly #lists = new Map<string, Promise<ReadonlyMap<string, readonly Endpoint[]>>>()

  constructor(api: Pick<KubeApi, 'request'>) {
    this.#api = api
  }

  /** Returns the endpoints of each Service, in the same order. Throws KubeError. */
  async fetch(services: readonly ServiceName[]): Promise<readonly (readonly Endpoint[])[]> {
    const missing = services.filter((service) => !this.#lists.has(formatKey(service)))
    if (missing.length > 0) {
      const list = this.#list(missing)
      for (const service of missing) this.#lists.set(formatKey(service), list)
    }

    return await Promise.all(services.map(formatKey).map(async (key) => (await this.#lists.get(key))?.get(key) ?? []))
  }

  async #list(services: readonly ServiceName[]): Promise<ReadonlyMap<string, readonly Endpoint[]>> {
    const names = [...new Set(services.map(({ name }) => name))]
    const namespaces = [...new Set(services.map(({ namespace }) => namespace))]
    const slices = await listObjects(this.#api, ENDPOINT_SLICES, {
      namespace: namespaces.length === 1 ? namespaces[0] : undefined,
      labelSelector: names.length <= MAX_NAMES_IN_SELECTOR ? `${SERVICE_LABEL} in (${names.join(',')})` : '',
    })

    const endpointsByKey = new Map(services.map((service): [string, Endpoint[]] => [formatKey(service), []]))
    for (const slice of slices) {
      const service = {
        namespace: slice.metadata?.namespace ?? '',
        name: slice.metadata?.labels?.[SERVICE_LABEL] ?? '',
      }
      endpointsByKey.get(formatKey(service))?.push(...parseSliceEndpoints(slice, service))
    }
    return endpointsByKey
  }
}

function formatKey({ namespace, name }: ServiceName): string {
  return `${namespace}/${name}`
}

/**
 * Parses the endpoints of an EndpointSlice. Its metadata is ignored, because the request already selected it by label.
 */
function parseSliceEndpoints(
  { endpoints }: Json<V1EndpointSlice>,
  { name, namespace }: Pick<Service, 'namespace' | 'name'>,
): readonly Endpoint[] {
  const metadata = { name: '', namespace, labels: { [SERVICE_LABEL]: name }, annotations: {} }
  const object = { apiVersion: 'discovery.k8s.io/v1', kind: 'EndpointSlice', metadata, endpoints }
  return parseEndpointSlice(object)?.endpoints ?? []
}
