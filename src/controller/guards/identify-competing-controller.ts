// SPDX-License-Identifier: Apache-2.0
/** Identifies the competing load balancer controller that writes the addresses of a Service. */

import { findStatusFieldManager } from '../../findings/competing-load-balancers.ts'
import type { KubeApi } from '../../kube/api.ts'
import { SERVICES } from '../../kube/api-resources.ts'
import { listPage } from '../../kube/objects.ts'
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
  return findStatusFieldManager(items[0])
}
