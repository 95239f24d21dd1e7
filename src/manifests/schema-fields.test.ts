// SPDX-License-Identifier: Apache-2.0
/**
 * Checks, for every field of every CRD kind and version, that an invalid value is reported at that field and nowhere
 * else.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatFieldPath } from '../lib/config-problem.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { isRecord } from '../lib/unstructured.ts'
import { CRD_SCHEMAS } from './crd-schemas.generated.ts'
import { type FieldPath, type StructuralSchema } from './prune-and-default.ts'
import { validateAgainstCrdSchema } from './validate-against-crd.ts'

const SAMPLE_BY_FORMAT: Readonly<Record<string, string>> = { 'date-time': '2026-01-31T12:00:00Z' }

/** Builds a valid value that has every field of the schema and two entries in every list. */
function buildFullValue(schema: StructuralSchema): unknown {
  switch (schema.type) {
    case 'object': {
      const fields = Object.entries(schema.properties ?? {}).map(([name, field]) => [name, buildFullValue(field)])
      return schema.additionalProperties ? { 'example.com/zone': 'a' } : Object.fromEntries(fields)
    }
    case 'array':
      return schema.items ? [buildFullValue(schema.items), buildFullValue(schema.items)] : []
    case 'string':
      return schema.enum?.[0] ?? SAMPLE_BY_FORMAT[schema.format ?? ''] ?? 'text'
    case 'integer':
      return schema.maximum ?? 7
    case 'boolean':
      return true
  }
}

type SchemaField = Readonly<{ path: FieldPath; schema: StructuralSchema; required: boolean }>

/** Yields every field nested in `schema`. For lists, it descends into the second entry. */
function* walkFields(schema: StructuralSchema, path: FieldPath): Generator<SchemaField> {
  for (const [name, field] of Object.entries(schema.properties ?? {})) {
    if (path.length === 0 && ['apiVersion', 'kind', 'metadata'].includes(name)) continue
    yield { path: [...path, name], schema: field, required: schema.required?.includes(name) ?? false }
    yield* walkFields(field, [...path, name])
  }
  if (schema.additionalProperties) {
    yield { path: [...path, 'example.com/zone'], schema: schema.additionalProperties, required: false }
  }
  if (schema.items) {
    yield { path: [...path, 1], schema: schema.items, required: false }
    yield* walkFields(schema.items, [...path, 1])
  }
}

const REMOVED = Symbol('removed')

/** Returns a copy of `root` with the value at the path replaced. */
function withValue(root: unknown, [step, ...rest]: FieldPath, value: unknown): unknown {
  if (step === undefined) return value
  if (Array.isArray(root)) return root.map((item, index) => (index === step ? withValue(item, rest, value) : item))
  assert.ok(isRecord(root))
  const { [step]: old, ...others } = root
  return value === REMOVED && rest.length === 0 ? others : { ...others, [step]: withValue(old, rest, value) }
}

/** Returns values that a field's schema must reject, each with a description. */
function listInvalidValues({ schema, path }: SchemaField): [what: string, value: unknown][] {
  const { minimum, maximum, enum: allowedValues, minItems } = schema
  const invalid: [string, unknown][] = WRONG_TYPES[schema.type].map((value) => [
    `it is ${JSON.stringify(value)}`,
    value,
  ])
  if (minimum !== undefined) invalid.push(['it is too small', minimum - 1])
  if (maximum !== undefined) invalid.push(['it is too large', maximum + 1])
  if (schema.format === 'int32') invalid.push(['it exceeds 32 bits', 2 ** 31], ['it is below 32 bits', -(2 ** 31) - 1])
  if (schema.format === 'int64') invalid.push(['it exceeds 64 bits', 2 ** 64])
  if (schema.format === 'date-time') invalid.push(['it is no time', 'yesterday'])
  if (allowedValues) invalid.push(['it is another word', 'neither'])
  if (minItems !== undefined) invalid.push(['it is empty', []])
  if (schema.minLength !== undefined) invalid.push(['it is empty', ''])
  if (schema.maxLength !== undefined) invalid.push(['it is too long', 'a'.repeat(schema.maxLength + 1)])
  if (schema.pattern !== undefined) invalid.push(['it has another form', '- -'])
  if (typeof path.at(-1) === 'number') invalid.push(['it is null', null])
  return invalid
}

const WRONG_TYPES: Readonly<Record<StructuralSchema['type'], readonly unknown[]>> = {
  object: ['text', 1, true, [], [{}]],
  array: ['text', 1, true, {}],
  string: [1, 1.5, true, [], ['text'], {}],
  integer: ['1', '', true, 1.5, [], {}],
  boolean: ['true', 'yes', 0, 1, [], {}],
}

function buildFullObject(apiVersion: string, kind: string, schema: StructuralSchema): KubeObject {
  const { spec, status } = schema.properties ?? {}
  return {
    apiVersion,
    kind,
    metadata: { name: 'subject', namespace: 'metallb-system', labels: { a: 'b' }, annotations: {} },
    ...(spec ? { spec: buildFullValue(spec) } : {}),
    ...(status ? { status: buildFullValue(status) } : {}),
  }
}

function assertProblemAt(object: unknown, path: FieldPath): void {
  assert.ok(isKubeObject(object))
  const checked = validateAgainstCrdSchema(object)
  const fields = checked.problems.map(({ severity, code, field }) => ({ severity, code, field }))
  assert.deepEqual(fields, [{ severity: 'error', code: 'schema', field: formatFieldPath(path) }])
  assert.equal(checked.ok, false)
  const message = checked.problems[0]?.message ?? ''
  assert.match(message, /^The value is .+, but must be .+\. .+/)
}

function isKubeObject(value: unknown): value is KubeObject {
  return isRecord(value) && typeof value['kind'] === 'string'
}

const SCHEMAS = Object.entries(CRD_SCHEMAS).flatMap(([group, kinds]) => {
  return Object.entries(kinds).map(([kind, versions]) => ({ group, kind, versions }))
})
for (const { group, kind, versions } of SCHEMAS) {
  for (const [version, schema] of Object.entries(versions)) {
    const object = buildFullObject(`${group}/${version}`, kind, schema)

    test(`validateAgainstCrdSchema accepts a ${kind} ${version} with every field set and returns it unchanged`, () => {
      assert.deepEqual(validateAgainstCrdSchema(object), { ok: true, object, problems: [] })
    })

    for (const field of walkFields(schema, [])) {
      test(`validateAgainstCrdSchema rejects invalid values of ${formatFieldPath(field.path)} in ${kind} ${version}`, () => {
        for (const [, value] of listInvalidValues(field)) {
          assertProblemAt(withValue(object, field.path, value), field.path)
        }
        const absent = withValue(object, field.path, REMOVED)
        if (field.required) assertProblemAt(absent, field.path)
        else if (typeof field.path.at(-1) === 'string') {
          assert.ok(isKubeObject(absent))
          assert.equal(validateAgainstCrdSchema(absent).ok, true)
        }
      })
    }
  }
}
