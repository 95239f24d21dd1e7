// SPDX-License-Identifier: Apache-2.0
/** Fetches the endpoints of one Service on demand. */

import type { V1EndpointSlice } from '@kubernetes/client-node'
import type { KubeApi } from '../kube/api.ts'
import { ENDPOINT_SLICES } from '../kube/api-resources.ts'
import { listPage } from '../kube/objects.ts'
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
