// SPDX-License-Identifier: Apache-2.0
/** Identifies the competing load balancer controller that writes the addresses of a Service. */

import * as v from 'valibot'
import type { KubeApi } from '../../kube/api.ts'
import { SERVICES } from '../../kube/api-resources.ts'
import { listPage } from '../../kube/objects.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { lenientObject, listOf, RawText, RawValue } from '../../model/schema.ts'

/** This controller's field manager name, which the API server derives from the User-Agent. */
const FIELD_MANAGER = 'metallb-controller'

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

const ManagedFieldsEntry = lenientObject({
  manager: RawText,
  time: RawText,
  fieldsV1: lenientObject({ 'f:status': lenientObject({ 'f:loadBalancer': RawValue }) }),
})
const ManagedObject = lenientObject({ metadata: lenientObject({ managedFields: listOf(ManagedFieldsEntry) }) })

/**
 * Returns the field manager, other than this controller, that last wrote status.loadBalancer of the Service, or '' if
 * there is none.
 */
export function findStatusFieldManager(service: unknown): string {
  const others = v
    .parse(ManagedObject, service)
    .metadata.managedFields.filter(
      ({ manager, fieldsV1 }) => fieldsV1['f:status']['f:loadBalancer'] !== undefined && manager !== FIELD_MANAGER,
    )
  return others.toSorted((a, b) => b.time.localeCompare(a.time))[0]?.manager ?? ''
}
