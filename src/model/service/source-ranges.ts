// SPDX-License-Identifier: Apache-2.0
/** Reads the source ranges of a Service from its spec or from the older annotation. */
import { CACHED_FIELD_SIZE_LIMITS } from '../../lib/cached-field-size-limits.ts'
import { SOURCE_RANGES_ANNOTATION } from '../../lib/kube-object.ts'
import type { SpeakerCachedService } from './service-types.ts'

const MAX_RANGES = CACHED_FIELD_SIZE_LIMITS['spec.loadBalancerSourceRanges'].items

/**
 * Returns spec.loadBalancerSourceRanges or, if that is empty, the ranges in `SOURCE_RANGES_ANNOTATION`. They are not
 * validated. If the annotation has more ranges than the cache keeps of the field, one invalid entry replaces the rest.
 */
export function listSourceRanges({ sourceRanges, annotations }: SpeakerCachedService): readonly string[] {
  if (sourceRanges) return sourceRanges.map((range) => range.trim())
  const text = annotations[SOURCE_RANGES_ANNOTATION]?.trim()
  return text ? text.split(',', MAX_RANGES + 1).map((range, at) => (at < MAX_RANGES ? range.trim() : '…')) : []
}
