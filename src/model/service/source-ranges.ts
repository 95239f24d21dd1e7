// SPDX-License-Identifier: Apache-2.0
/** Reads the source ranges of a Service from its spec or from the older annotation. */
import { CACHED_FIELD_SIZE_LIMITS, findTruncatedField } from '../../lib/cached-field-size-limits.ts'
import { SOURCE_RANGES_ANNOTATION } from '../../lib/kube-object.ts'
import type { IpFamily } from '../../net/ip.ts'
import { type Cidr, parseCidr } from '../../net/prefix.ts'
import type { SpeakerCachedService } from './service-types.ts'

export type WithSourceRanges = Pick<SpeakerCachedService, 'sourceRanges' | 'truncated'>

const MAX_RANGES = CACHED_FIELD_SIZE_LIMITS['spec.loadBalancerSourceRanges'].items

/**
 * Returns spec.loadBalancerSourceRanges or, if that is empty, the ranges in `SOURCE_RANGES_ANNOTATION`. They are not
 * trimmed or validated. The cache keeps only `MAX_RANGES` entries of the spec field. If the annotation has more ranges
 * than that, one invalid entry replaces the rest.
 */
export function listSourceRanges({ sourceRanges, annotations }: SpeakerCachedService): readonly string[] {
  if (sourceRanges) return sourceRanges

  const text = annotations[SOURCE_RANGES_ANNOTATION]?.trim()
  if (!text) return []
  return text.split(',', MAX_RANGES + 1).map((range, index) => (index < MAX_RANGES ? range : '…'))
}

/**
 * Returns the source ranges to which the clients of one IP family are restricted, or undefined if all clients are
 * admitted. As in kube-proxy, a list without a range of that family admits all clients. If a part of the list is
 * unknown or malformed, the result may admit fewer clients than kube-proxy, but never more.
 */
export function findSourceRestriction(
  service: WithSourceRanges,
  family: IpFamily,
  texts = service.sourceRanges ?? [],
): readonly Cidr[] | undefined {
  // The API server allows spaces around a range.
  const parsed = texts.map((text) => parseCidr(text.trim()))
  const ranges = parsed.filter((range): range is Cidr => range?.family === family)
  if (ranges.some(({ prefixBits }) => prefixBits === 0)) return undefined

  const isIncomplete = parsed.includes(undefined) || findTruncatedField(service, 'spec.loadBalancerSourceRanges')
  return ranges.length > 0 || isIncomplete ? ranges : undefined
}
