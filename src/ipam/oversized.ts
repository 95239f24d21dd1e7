// SPDX-License-Identifier: Apache-2.0
/**
 * What the allocator does if a field that it decides by exceeds its limit (`lib/object-limits.ts`) and is therefore unknown.
 * Such a Service gets no new address, and keeps the one that it has unless it would have to share it on unknown terms.
 */
import { describeLimit, findTruncated } from '../lib/object-limits.ts'
import type { Pool } from '../model/pool.ts'
import type { Service } from '../model/service.ts'
import type { Refusal } from './refusal.ts'
import { findUnknownSharingField } from './sharing.ts'

/** Returns the refusal for a Service whose request depends on a truncated field; null if the request is known in full. */
export function refuseOversized(service: Service): Refusal | null {
  const field = findTruncated(service, 'metadata.labels') ?? findUnknownSharingField(service)
  if (field === undefined) return null
  const alternative = field.startsWith('spec.') ? ', or remove the annotation allow-shared-ip' : ''
  const message = `${describeLimit(field)}, so the Service gets no new address; make that field smaller${alternative}`
  return { code: 'objectTooLarge', message }
}

/** Returns the refusal for a Service in a Namespace whose labels a pool selects by, if they are unknown; otherwise null. */
export function refuseOversizedNamespace(pools: readonly Pool[], { namespace }: Service): Refusal | null {
  if (!pools.some(({ allocation }) => allocation?.unknownNamespaces?.has(namespace))) return null
  const message = `in Namespace ${namespace}, ${describeLimit('metadata.labels')}, so it is unknown which pools select it; remove labels from the Namespace`
  return { code: 'objectTooLarge', message }
}
