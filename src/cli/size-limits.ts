// SPDX-License-Identifier: Apache-2.0
import { ENDPOINT_SLICES, GLOBAL_SERVICES, NAMESPACES, SERVICES } from '../kube/api-resources.ts'
import { ObjectTrimmer } from '../kube/trim-cached-objects.ts'
import { describeExceededFieldLimit, findTruncatedField } from '../lib/cached-field-size-limits.ts'
import type { Problem } from '../lib/config-problem.ts'
import type { ExtractedObject } from '../manifests/extract-objects.ts'
import type { ManifestObjects } from '../manifests/merge-objects.ts'

const SIZE_LIMITED_RESOURCES = [SERVICES, ENDPOINT_SLICES, NAMESPACES, GLOBAL_SERVICES]

/**
 * Truncates each object that exceeds a limit of `lib/cached-field-size-limits.ts` as the daemons' informers do, so that
 * `check` and `simulate` reach the daemons' decisions. All other objects stay as they were written.
 */
export function applySizeLimits(manifests: ManifestObjects): ManifestObjects {
  const trimmers = new Map(SIZE_LIMITED_RESOURCES.map((resource) => [resource.kind, new ObjectTrimmer(resource)]))

  const entries = manifests.entries.map((entry) => {
    const object = trimmers.get(entry.ref.kind)?.trim(entry.object)
    if (!object?.metadata.truncated) return entry

    // The trimmer drops the age of an object that has no UID, as in a cleaned export. The allocator needs that age.
    const metadata = { ...entry.object?.metadata, ...object.metadata }
    return { ...entry, object: { ...object, metadata } }
  })
  const warnings = entries.flatMap(checkEndpointSlice).map((warning) => manifests.locate(warning))
  return { ...manifests, entries, problems: [...manifests.problems, ...warnings] }
}

/** Warns about a truncated EndpointSlice. Its Service cannot report that, because the omitted nodes are unknown. */
function checkEndpointSlice({ ref, object }: ExtractedObject): readonly Problem[] {
  if (!object || !findTruncatedField(object.metadata, 'endpoints')) return []

  const message = `The field ${describeExceededFieldLimit('endpoints')} of node names, so the further nodes count as having no endpoint. Lower --max-endpoints-per-slice of kube-controller-manager.`
  return [{ severity: 'warning', object: ref, field: 'endpoints', code: 'objectTooLarge', message, transient: false }]
}
