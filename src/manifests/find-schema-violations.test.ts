// SPDX-License-Identifier: Apache-2.0
/**
 * Differential tests against ajv, an independent validator. Both must report the same fields in the same order for any
 * schema and value.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Ajv, type ErrorObject } from 'ajv'
import * as fc from 'fast-check'
import { formatFieldPath } from '../lib/config-problem.ts'
import { CRD_SCHEMAS } from './crd-schemas.generated.ts'
import { findSchemaViolations } from './find-schema-violations.ts'
import { OBJECT_META_SCHEMA } from './object-meta-schema.ts'
import type { StructuralSchema } from './prune-and-default.ts'

const oracle = new Ajv({
  allErrors: true,
  addUsedSchema: false,
  // Strict mode rejects a range without a type and a required field without a schema, which concern the CRDs rather
  // than the validator.
  strict: false,
  strictNumbers: true,
  ownProperties: true,
  formats: {
    int32: { type: 'number', validate: (value: number) => Math.abs(value + 0.5) < 2 ** 31 },
    int64: { type: 'number', validate: (value: number) => value >= -(2 ** 63) && value <= 2 ** 63 },
    'date-time': isDateTime,
  },
})

function isDateTime(text: string): boolean {
  const parts = /^(\d{4})-(\d\d)-(\d\d)t(\d\d):(\d\d):(\d\d)(?:\.\d+)?(?:z|[+-]\d\d:\d\d)$/i.exec(text) ?? []
  const [year = 0, month = 0, day = 0, hour = 24, minute = 60, second = 60] = parts.slice(1).map(Number)
  const lastDay = new Date(Date.UTC(year, month, 0)).getUTCDate()
  return month >= 1 && month <= 12 && day >= 1 && day <= lastDay && hour < 24 && minute < 60 && second < 60
}

/** Returns a copy of a schema in which integers without a format are int64, as on the API server. */
function withInt64Default(schema: StructuralSchema): StructuralSchema {
  const text = JSON.stringify(schema, (_, part: unknown) => {
    const isBare = typeof part === 'object' && part !== null && 'type' in part && part.type === 'integer'
    return isBare && !('format' in part) ? { ...part, format: 'int64' } : part
  })
  return JSON.parse(text)
}

/** Returns the distinct JSON pointers of ajv's errors. */
function toJsonPointers(errors: readonly ErrorObject[]): string[] {
  const pointers = errors.map(({ instancePath, keyword, params }) => {
    return keyword === 'required' ? `${instancePath}/${escapePointerToken(params['missingProperty'])}` : instancePath
  })
  return [...new Set(pointers)]
}

const escapePointerToken = (part: unknown) => String(part).replaceAll('~', '~0').replaceAll('/', '~1')

function assertAgreement(schema: StructuralSchema, values: readonly unknown[]): void {
  const validate = oracle.compile(withInt64Default(schema))
  for (const value of values) {
    const actual = [...findSchemaViolations(value, schema)].map(({ path }) =>
      path.map((part) => `/${escapePointerToken(part)}`).join(''),
    )
    validate(value)
    assert.deepEqual(actual, toJsonPointers(validate.errors ?? []), JSON.stringify({ schema, value }))
  }
}

const FIELDS = ['name', 'b/~', 'constructor']
const KEYS = fc.constantFrom(...FIELDS, 'toString', '__proto__')
const SAMPLE_STRINGS = [
  '',
  'a',
  'ab',
  'abc',
  '👍👍',
  '2026-01-31T12:00:00Z',
  '2026-01-31t12:00:00.5z',
  '2026-01-31T12:00:00+01:00',
  '2026-02-30T12:00:00Z',
  '2026-13-01T12:00:00Z',
  '2026-01-31T24:00:00Z',
  'today',
]
const EDGE_NUMBERS = [
  0,
  1,
  2,
  3,
  -1,
  1.5,
  Number.NaN,
  Infinity,
  ...[31, 32, 63, 64].flatMap((bits) => listNumbersAround(2 ** bits)),
]

function listNumbersAround(power: number): number[] {
  return [power - 1, power, power + 1, 1 - power, -power, -power - 1, power * 1.5]
}

/** Generates values of every JSON type, including boundary cases of the schemas. */
const anything: fc.Arbitrary<unknown> = fc.letrec((tie) => ({
  value: fc.oneof(
    { depthSize: 'small', withCrossShrink: true },
    fc.constantFrom<unknown>(...SAMPLE_STRINGS, ...EDGE_NUMBERS, null, true, false),
    fc.array(tie('value'), { maxLength: 3 }),
    fc.dictionary(KEYS, tie('value'), { maxKeys: 4 }),
  ),
})).value

const small = fc.integer({ min: 0, max: 3 })

/**
 * Generates schemas that use every supported keyword. Kubernetes allows `properties` or `additionalProperties`, but not
 * both.
 */
const schemas = fc.letrec<{ schema: StructuralSchema }>((tie) => ({
  schema: fc.oneof(
    { depthSize: 'medium', withCrossShrink: true },
    buildSchemaArbitrary('boolean', {}),
    buildSchemaArbitrary('integer', { minimum: small, maximum: small, format: fc.constantFrom('int32', 'int64') }),
    buildSchemaArbitrary('string', {
      enum: fc.uniqueArray(fc.constantFrom(...SAMPLE_STRINGS), { minLength: 1, maxLength: 3 }),
      format: fc.constant('date-time'),
    }),
    buildSchemaArbitrary('string', {
      minLength: small,
      maxLength: small,
      pattern: fc.constantFrom('^a', '^.{2}$', 'b+'),
    }),
    buildSchemaArbitrary('array', { items: tie('schema'), minItems: small }),
    buildSchemaArbitrary('object', { additionalProperties: tie('schema') }),
    buildSchemaArbitrary('object', {
      properties: fc.dictionary(fc.constantFrom(...FIELDS), tie('schema')),
      required: fc.uniqueArray(fc.constantFrom(...FIELDS)),
    }).map(({ required = [], properties = {}, ...rest }) => ({
      ...rest,
      properties,
      required: required.filter((name) => Object.hasOwn(properties, name)),
    })),
  ),
})).schema

function buildSchemaArbitrary(
  type: StructuralSchema['type'],
  keywords: KeywordArbitraries,
): fc.Arbitrary<StructuralSchema> {
  return fc.record<StructuralSchema>(
    { type: fc.constant(type), nullable: fc.boolean(), ...keywords },
    { requiredKeys: ['type'] },
  )
}

type KeywordArbitraries = { [Keyword in keyof StructuralSchema]?: fc.Arbitrary<NonNullable<StructuralSchema[Keyword]>> }

/** Generates values that mostly match a schema, with occasional deviations. */
function buildNearlyValidArbitrary(schema: StructuralSchema): fc.Arbitrary<unknown> {
  return fc.oneof({ weight: 8, arbitrary: buildShapedArbitrary(schema) }, fc.constant(null), anything)
}

function buildShapedArbitrary({
  type,
  properties,
  additionalProperties,
  items,
  ...schema
}: StructuralSchema): fc.Arbitrary<unknown> {
  const { minimum = 0, maximum = minimum + 9, enum: keywords } = schema
  switch (type) {
    case 'object':
      return fc
        .tuple(buildEntriesArbitrary(additionalProperties), buildFieldsArbitrary(properties))
        .map(([extra, declared]) => ({ ...extra, ...declared }))
    case 'array':
      return fc.array(items ? buildNearlyValidArbitrary(items) : anything, { maxLength: 4 })
    case 'string':
      return fc.constantFrom(...(keywords ?? []), ...SAMPLE_STRINGS)
    case 'integer':
      return fc.constantFrom(minimum - 1, minimum, maximum, maximum + 1, ...EDGE_NUMBERS)
    case 'boolean':
      return fc.boolean()
  }
}

function buildEntriesArbitrary(schema: StructuralSchema | undefined): fc.Arbitrary<object> {
  return fc.dictionary(KEYS, schema ? buildNearlyValidArbitrary(schema) : anything, { maxKeys: 3 })
}

function buildFieldsArbitrary(properties: StructuralSchema['properties'] = {}): fc.Arbitrary<object> {
  const fields = Object.entries(properties).map(([name, field]) => [name, buildNearlyValidArbitrary(field)])
  return fc.record(Object.fromEntries(fields), { requiredKeys: [] })
}

const SCHEMA_CASES: Readonly<{ name: string; schema: StructuralSchema }>[] = [
  { name: 'metadata', schema: OBJECT_META_SCHEMA },
  ...Object.values(CRD_SCHEMAS)
    .flatMap((kinds) => Object.entries(kinds))
    .flatMap(([kind, versions]) => {
      return Object.entries(versions).map(
        ([version, schema]): Readonly<{ name: string; schema: StructuralSchema }> => ({
          name: `${kind} ${version}`,
          schema,
        }),
      )
    }),
]
for (const { name, schema } of SCHEMA_CASES) {
  test(`findSchemaViolations agrees with ajv on nearly valid values for ${name}`, () => {
    fc.assert(
      fc.property(fc.array(buildNearlyValidArbitrary(schema), { minLength: 20 }), (values) =>
        assertAgreement(schema, values),
      ),
      {
        numRuns: 20,
      },
    )
  })
}

test('findSchemaViolations agrees with ajv for random schemas and values', () => {
  const pairs = schemas.chain((schema) =>
    fc.tuple(fc.constant(schema), fc.array(buildNearlyValidArbitrary(schema), { minLength: 5 })),
  )
  fc.assert(
    fc.property(pairs, ([schema, values]) => assertAgreement(schema, values)),
    { numRuns: 500 },
  )
})

test('findSchemaViolations reports the path, value and schema of each violation', () => {
  const entry: StructuralSchema = { type: 'integer', maximum: 3 }
  const schema: StructuralSchema = {
    type: 'object',
    required: ['sizes', 'name'],
    properties: { name: { type: 'string' }, sizes: { type: 'array', minItems: 3, items: entry } },
  }
  const found = [...findSchemaViolations({ sizes: [4, 1] }, schema)]
  assert.deepEqual(
    found.map(({ path, value, schema: { type } }) => [formatFieldPath(path), value, type]),
    [
      ['name', undefined, 'string'],
      ['sizes', [4, 1], 'array'],
      ['sizes[0]', 4, 'integer'],
    ],
  )
})
