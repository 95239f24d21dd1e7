// SPDX-License-Identifier: Apache-2.0
/**
 * Limits on how much the daemons cache of objects that tenants can write. The API server accepts 1.5 MiB per object,
 * which would otherwise cost memory on every node. `kube/trim-cached-objects.ts` enforces the limits, and lists each
 * field that exceeds its limit in `metadata.truncated`. Code that depends on such a field must treat it as unknown.
 * docs/reference/limits.md documents the limits for users.
 */

/**
 * Size limit of a cached field. `items` counts the entries of a list or map; `chars` counts the characters of keys and
 * values, or of the JSON text of a nested value.
 */
export type CachedFieldSizeLimit = Readonly<{ items: number; chars: number }>

export const CACHED_FIELD_SIZE_LIMITS = {
  'metadata.labels': { items: 128, chars: 8192 },
  /** Only the loss of a MetalLB annotation is recorded as truncation. */
  'metadata.annotations': { items: 128, chars: 8192 },
  'spec.selector': { items: 64, chars: 4096 },
  'spec.ports': { items: 1000, chars: Infinity },
  'spec.loadBalancerSourceRanges': { items: 64, chars: Infinity },
  'status.conditions': { items: 32, chars: 16_384 },
  /** Beyond this limit, only the `ip` of each entry is kept. */
  'status.loadBalancer': { items: Infinity, chars: 4096 },
  'status.loadBalancer.ingress': { items: 256, chars: Infinity },
  /** Applies to EndpointSlices. Kubernetes has the same item limit. `chars` counts the distinct node names. */
  endpoints: { items: 1000, chars: 65_536 },
  /** Applies to GlobalServices. `items` applies to each list. 100 hostnames and 100 clusters of maximum length fit. */
  spec: { items: 256, chars: 40_000 },
  /** Applies to GlobalServices. */
  status: { items: Infinity, chars: 131_072 },
  /** Applies to the DNSEndpoints that metallb-ts maintains. An A and an AAAA record for each of 100 hostnames fit. */
  'spec.endpoints': { items: 200, chars: 131_072 },
} as const satisfies Record<string, CachedFieldSizeLimit>

export type SizeLimitedField = keyof typeof CACHED_FIELD_SIZE_LIMITS

/**
 * A value that lists which of its fields were truncated to fit the cache's size limits: the metadata of an object, or a
 * parsed Service.
 */
export type WithTruncatedFields = Readonly<{ truncated?: readonly SizeLimitedField[] }>

/**
 * Returns the first of the given fields of a cached object that was truncated for exceeding its size limit, or
 * undefined if all of them are complete.
 */
export function findTruncatedField(
  { truncated }: WithTruncatedFields,
  ...fields: readonly SizeLimitedField[]
): SizeLimitedField | undefined {
  return truncated && fields.find((field) => truncated.includes(field))
}

/**
 * Formats the message for a field that exceeds its size limit, such as `spec.ports exceeds the limit of 1000 entries`.
 */
export function describeExceededFieldLimit(field: SizeLimitedField): string {
  const { items, chars }: CachedFieldSizeLimit = CACHED_FIELD_SIZE_LIMITS[field]
  const limits = [
    ...(items < Infinity ? [`${items} entries`] : []),
    ...(chars < Infinity ? [`${chars} characters`] : []),
  ]
  return `${field} exceeds the limit of ${limits.join(' or ')}`
}
