// SPDX-License-Identifier: Apache-2.0
/** Identifies the competing load balancer controller that writes the addresses of a Service. */

import { findStatusFieldManager } from '../../findings/competing-load-balancers.ts'
import { parseServiceLbServer, SERVER_ROLE_LABELS } from '../../findings/servicelb.ts'
import type { KubeApi } from '../../kube/api.ts'
import { NODES, SERVICES } from '../../kube/api-resources.ts'
import { listObjects, listPage } from '../../kube/objects.ts'
import type { KubeObject } from '../../lib/kube-object.ts'

/**
 * Fetches the name of the competing field manager that last wrote a Service's addresses, or '' if there is none. A
 * request is needed because managedFields are not cached; it is a list because RBAC does not grant `get`. Throws
 * KubeError.
 */
export async function fetchStatusFieldManager(
  api: Pick<KubeApi, 'request'>,
  { metadata }: KubeObject,
): Promise<string> {
  const query = { fieldSelector: `metadata.name=${metadata.name}` }
  const { items } = await listPage(api, SERVICES, { namespace: metadata.namespace, query })
  const manager = findStatusFieldManager(items[0])
  if (manager !== '') return manager

  // ServiceLB empties the status of a Service that it does not serve, which leaves no entry in managedFields.
  const lists = await Promise.all(SERVER_ROLE_LABELS.map((labelSelector) => listObjects(api, NODES, { labelSelector })))
  const [server] = lists.flat().flatMap((node) => parseServiceLbServer(node) ?? [])
  return server?.distribution ?? ''
}
