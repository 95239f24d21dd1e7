// SPDX-License-Identifier: Apache-2.0
/**
 * Guards against ReDoS. Any client can send any string in any field, so validation time must be linear in its length.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ADMISSION_RULES } from '../../src/admission/rules.ts'
import { validateWithExistingObjects } from '../../src/admission/validate.ts'
import { runToCompletion } from '../../src/lib/steps.ts'
import { CRD_SCHEMAS } from '../../src/manifests/crd-schemas.generated.ts'
import type { StructuralSchema } from '../../src/manifests/prune-and-default.ts'
import { NAMESPACE } from '../framework/builders/model/kube-objects.ts'
import { readNormalizedCpuMs } from '../framework/cpu-budget.ts'

const LENGTH = 50_000
/**
 * CPU limit per object. Linear parsing takes a few milliseconds per million characters, while catastrophic backtracking
 * takes minutes.
 */
const MAX_CPU_MS = 250
const TEXTS = [
  '1',
  'a',
  ' ',
  '-',
  '.',
  ':',
  '/',
  ',',
  '1.',
  'a.',
  'a-',
  '1:',
  '1s',
  '1-',
  'a/',
  '1 ',
  '\\',
  '"',
].flatMap((part) => {
  const text = part.repeat(LENGTH / part.length)
  return [text, `1${text}!`]
})

/**
 * Yields, for each string field in the schema, a function that builds a whole value with the given text in that field.
 */
function* listStringSetters(schema: StructuralSchema): Generator<(text: string) => unknown> {
  if (schema.type === 'string') yield (text) => text
  for (const setString of schema.items ? listStringSetters(schema.items) : []) yield (text) => [setString(text)]
  for (const setString of schema.additionalProperties ? listStringSetters(schema.additionalProperties) : []) {
    yield (text) => ({ a: setString(text) })
    yield (text) => ({ [text]: setString('a') })
  }
  for (const [name, field] of Object.entries(schema.properties ?? {})) {
    for (const setString of listStringSetters(field)) yield (text) => ({ [name]: setString(text) })
  }
}

/** The fields that each kind requires before its other fields are validated. */
const REQUIRED_FIELDS: Readonly<Record<string, object>> = {
  IPAddressPool: { addresses: ['192.0.2.0/24'] },
  BGPPeer: { myASN: 64500, peerASN: 64501, peerAddress: '192.0.2.1' },
}

for (const { resource } of ADMISSION_RULES) {
  test(`validateWithExistingObjects handles very long strings in every field of ${resource.kind} within the CPU limit`, () => {
    const { group, kind, version } = resource
    const spec = CRD_SCHEMAS[group]?.[kind]?.[version]?.properties?.['spec']
    assert.ok(spec)
    for (const setString of listStringSetters(spec)) {
      for (const text of TEXTS) {
        const metadata = { name: 'x', namespace: NAMESPACE, labels: {}, annotations: {} }
        const fields = setString(text)
        const object = {
          apiVersion: `${group}/${version}`,
          kind,
          metadata,
          spec: Object.assign({}, REQUIRED_FIELDS[kind], fields),
        }
        const startMs = readNormalizedCpuMs()
        runToCompletion(validateWithExistingObjects(object, [], { namespace: NAMESPACE }))
        const ms = readNormalizedCpuMs() - startMs
        assert.ok(ms < MAX_CPU_MS, `${ms} ms for ${JSON.stringify(setString(text.slice(0, 9)))}`)
      }
    }
  })
}
