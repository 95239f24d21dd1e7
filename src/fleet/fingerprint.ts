// SPDX-License-Identifier: Apache-2.0
/**
 * Compares the specs of a GlobalService in two clusters by what they mean to this release. So a default that is written out
 * is no difference, and neither is a field that only a newer release knows.
 */
import { hash } from 'node:crypto'
import type { KubeObject } from '../lib/object.ts'
import { isRecord } from '../lib/unchecked.ts'
import { parseGlobalService } from './parse-global-service.ts'

/** By the path of a field, such as `spec.policy`: a short text that stands for its value. An invalid spec has only `spec`. */
export type Fingerprints = Readonly<Record<string, unknown>>

/** As JSON: 100 names and 100 clusters of the greatest length fit in. A stranger's longer spec is not parsed. */
const LONGEST_SPEC = 40_000

/** The fingerprints of all fields that the parser reads, with their defaults. */
export function fingerprintsOf(object: KubeObject): Fingerprints {
  const read = JSON.stringify(object.spec ?? {}).length <= LONGEST_SPEC ? parseGlobalService(object) : null
  if (!read?.ok) return { spec: fingerprintOf(object.spec) }
  const { namespace: _namespace, name: _name, createdMs: _createdMs, weights, ...fields } = read.service
  const clusters = fields.clusters?.map((cluster) => [cluster, weights.get(cluster) ?? 1])
  // A parsed field has the name of its field in the spec, perhaps with a unit or with `is`.
  const named = Object.entries({ ...fields, clusters }).map(([key, value]) => {
    return [
      `spec.${key.replace(/(?:Ms|Seconds)$/, '').replace(/^is([A-Z])/, (_, first: string) => first.toLowerCase())}`,
      fingerprintOf(value),
    ]
  })
  return Object.fromEntries(named)
}

/** The paths of the fields that are not the same. */
export function differences(ours: Fingerprints, theirs: Fingerprints): readonly string[] {
  const paths = 'spec' in theirs ? ['spec'] : Object.keys(ours)
  return paths.filter((path) => ours[path] !== theirs[path])
}

/** A short text that is the same for equal values, whatever the order of their keys. */
export function fingerprintOf(value: unknown): string {
  return hash('sha256', JSON.stringify(value, inOrder) ?? '', 'base64').slice(0, 12)
}

function inOrder(_key: string, value: unknown): unknown {
  if (typeof value === 'bigint') return String(value)
  if (value instanceof Map || value instanceof Set) return [...value]
  if (!isRecord(value)) return value
  return Object.fromEntries(Object.entries(value).toSorted(([a], [b]) => (a < b ? -1 : 1)))
}
