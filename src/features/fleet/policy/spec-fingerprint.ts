// SPDX-License-Identifier: Apache-2.0
/**
 * Compares the specs of a GlobalService in two clusters semantically, by hashing each parsed field. An explicit default
 * value is not a difference, and neither is a field that only a newer release knows.
 */
import { hash } from 'node:crypto'
import type { KubeObject } from '../../../lib/kube-object.ts'
import { isRecord } from '../../../lib/unstructured.ts'
import { parseGlobalService } from './parse-global-service.ts'

/**
 * Short hash of each field of a GlobalService spec, keyed by field path, such as `spec.policy`. An invalid spec has
 * only the key `spec`.
 */
export type SpecFingerprints = Readonly<Record<string, unknown>>

/**
 * Maximum length of a spec as JSON, in characters. It fits 100 hostnames and 100 clusters of maximum length. A longer
 * spec is untrusted input and is not parsed.
 */
const MAX_SPEC_LENGTH = 40_000

/**
 * Returns a hash of each spec field of a GlobalService, after parsing and defaulting. An invalid or oversized spec is
 * hashed as a whole.
 */
export function computeSpecFingerprints(object: KubeObject): SpecFingerprints {
  const isOversized = JSON.stringify(object.spec ?? {}).length > MAX_SPEC_LENGTH
  const parsed = isOversized ? null : parseGlobalService(object)
  if (!parsed?.ok) return { spec: computeFingerprint(object.spec) }

  // The metadata is not part of the spec. The weights are hashed with the clusters, as the spec lists them together.
  const { namespace: _namespace, name: _name, createdMs: _createdMs, weights, ...fields } = parsed.service
  const clusters = fields.clusters?.map((cluster) => [cluster, weights.get(cluster) ?? 1])

  // Dropping the unit from the name of a parsed field gives its path: `ttlSeconds` becomes `spec.ttl`.
  const entries = Object.entries({ ...fields, clusters }).map(([key, value]) => {
    const fieldName = key.replace(/(?:Ms|Seconds)$/, '')
    return [`spec.${fieldName}`, computeFingerprint(value)]
  })
  return Object.fromEntries(entries)
}

/** Returns the paths of the spec fields whose fingerprints differ between the local and a remote GlobalService. */
export function diffSpecFingerprints(local: SpecFingerprints, remote: SpecFingerprints): readonly string[] {
  const paths = 'spec' in remote ? ['spec'] : Object.keys(local)
  return paths.filter((path) => local[path] !== remote[path])
}

/** Returns a 12-character hash of a value. Equal values have the same hash regardless of key order. */
export function computeFingerprint(value: unknown): string {
  return hash('sha256', JSON.stringify(value, sortKeysReplacer) ?? '', 'base64').slice(0, 12)
}

function sortKeysReplacer(_key: string, value: unknown): unknown {
  if (typeof value === 'bigint') return String(value)
  if (value instanceof Map || value instanceof Set) return [...value]
  if (!isRecord(value)) return value
  return Object.fromEntries(Object.entries(value).toSorted(([a], [b]) => (a < b ? -1 : 1)))
}
