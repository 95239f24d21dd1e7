// SPDX-License-Identifier: Apache-2.0
/** Looks up the `apiVersion` of a kind in the resource descriptors, so that no second table has to be maintained. */
import * as descriptors from './api-resources.ts'

const API_VERSIONS_BY_KIND: ReadonlyMap<string, string> = new Map(
  Object.values(descriptors)
    .filter((exported) => 'kind' in exported)
    .map((resource) => [resource.kind, descriptors.formatApiVersion(resource)]),
)

/** Returns the `apiVersion` of a kind, such as `apps/v1` for `DaemonSet`, or '' if the kind has no descriptor. */
export function getApiVersion(kind: string): string {
  return API_VERSIONS_BY_KIND.get(kind) ?? ''
}
