// SPDX-License-Identifier: Apache-2.0
/**
 * Handles Services for which a field that affects allocation exceeds its size limit (`lib/cached-field-size-limits.ts`)
 * and is therefore unknown. Such a Service gets no new address. It keeps its current address, unless it would have to
 * share that address while its sharing parameters are unknown.
 */

import { describeExceededFieldLimit, findTruncatedField } from '../lib/cached-field-size-limits.ts'
import { findCiliumSharing } from '../model/service/compatibility.ts'
import type { Service } from '../model/service/service.ts'
import type { AllocationError } from './allocation-error.ts'
import { findTruncatedSharingField } from './ip-sharing.ts'

/**
 * Returns the objectTooLarge error for a Service whose address request depends on a truncated field, or null if the
 * request is fully known.
 */
export function checkOversizedService(service: Service): AllocationError | null {
  const field = findTruncatedSharingField(service) ?? findTruncatedField(service, 'metadata.labels')
  if (field === undefined) return null

  const annotation = findCiliumSharing(service)?.key ?? 'allow-shared-ip'
  const alternative = field.startsWith('spec.') ? `, or remove the annotation ${annotation}` : ''
  const sharingEffect = field === 'metadata.labels' ? '' : ' and cannot share one'
  const message = `The Service gets no new address${sharingEffect}, because ${describeExceededFieldLimit(field)}. Make that field smaller${alternative}.`
  return { code: 'objectTooLarge', message }
}

/**
 * Returns the objectTooLarge error if a pool selects Namespaces by label and the labels of the Service's Namespace
 * exceed their limit. Returns null otherwise.
 */
export function checkNamespaceLabelsSize(
  unknownNamespaces: ReadonlySet<string>,
  { namespace }: Service,
): AllocationError | null {
  if (!unknownNamespaces.has(namespace)) return null
  const message = `In Namespace ${namespace}, ${describeExceededFieldLimit('metadata.labels')}, so it is unknown which pools select it. Remove labels from the Namespace.`
  return { code: 'objectTooLarge', message }
}
