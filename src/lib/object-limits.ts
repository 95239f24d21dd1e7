// SPDX-License-Identifier: Apache-2.0
/**
 * How much the daemons keep of the objects that tenants can write. The API server accepts 1.5 MiB for each object, and every
 * node would pay for that. `kube/trim.ts` enforces the limits, and names each field that exceeds one in `metadata.truncated`.
 * Code that decides by such a field must treat it as unknown. docs/limits.md lists the limits for users.
 */

/** `items` counts the entries of a list or map. `chars` counts keys and values, or the JSON text of a nested value. */
export type Limit = Readonly<{ items: number; chars: number }>

export const LIMITS = {
  'metadata.labels': { items: 128, chars: 8192 },
  /** Only the loss of one of our own annotations counts as truncation. */
  'metadata.annotations': { items: 128, chars: 8192 },
  'spec.selector': { items: 64, chars: 4096 },
  'spec.ports': { items: 1000, chars: Infinity },
  'spec.loadBalancerSourceRanges': { items: 64, chars: Infinity },
  'status.conditions': { items: 32, chars: 16_384 },
  /** Beyond this limit, only the `ip` of each entry is kept. */
  'status.loadBalancer': { items: Infinity, chars: 4096 },
  'status.loadBalancer.ingress': { items: 256, chars: Infinity },
  /** Of an EndpointSlice. Kubernetes has the same limit for the items. The characters are those of distinct node names. */
  endpoints: { items: 1000, chars: 65_536 },
  /** Of a GlobalService. The items are those of each list. 100 hostnames and 100 clusters of the greatest length fit in. */
  spec: { items: 256, chars: 40_000 },
  /** Of a GlobalService. */
  status: { items: Infinity, chars: 131_072 },
  /** Of a DNSEndpoint that we maintain: an A and an AAAA record for each of 100 hostnames. */
  'spec.endpoints': { items: 200, chars: 131_072 },
} as const satisfies Record<string, Limit>

export type LimitedField = keyof typeof LIMITS

/** Anything that carries the list of its truncated fields: the metadata of an object, or a parsed Service. */
export type Truncatable = Readonly<{ truncated?: readonly LimitedField[] }>

/** Returns the first of `fields` that exceeded its limit, or undefined if all of them are complete. */
export function findTruncated(
  { truncated }: Truncatable,
  ...fields: readonly LimitedField[]
): LimitedField | undefined {
  return truncated && fields.find((field) => truncated.includes(field))
}

/** Returns a clause such as `spec.ports exceeds the limit of 1000 entries`. */
export function describeLimit(field: LimitedField): string {
  const { items, chars }: Limit = LIMITS[field]
  const limits = [
    ...(items < Infinity ? [`${items} entries`] : []),
    ...(chars < Infinity ? [`${chars} characters`] : []),
  ]
  return `${field} exceeds the limit of ${limits.join(' or ')}`
}
