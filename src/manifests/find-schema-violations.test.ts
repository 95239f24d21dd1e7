// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the translation of structural schemas for ajv, and of ajv's errors into violations. The independent reference
 * for the CRDs is the API server, in test/integration/apiserver/cli/schema.long.test.ts and check-parity.test.ts.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSchemaCompiler, toJsonSchema } from '../../tools/generate/emit-crd-validators.ts'
import { formatFieldPath } from '../lib/config-problem.ts'
import { findSchemaViolations } from './find-schema-violations.ts'
import type { StructuralSchema } from './prune-and-default.ts'

const compiler = createSchemaCompiler()
const findViolations = (value: unknown, schema: StructuralSchema) =>
  findSchemaViolations(value, schema, compiler.compile(toJsonSchema(schema)))

type KeywordCase = Readonly<{ name: string; schema: StructuralSchema; valid: unknown[]; invalid: unknown[] }>
const KEYWORD_CASES: readonly KeywordCase[] = [
  { name: 'a boolean', schema: { type: 'boolean' }, valid: [true, false], invalid: ['true', 0, null] },
  { name: 'a map', schema: { type: 'object' }, valid: [{}, { unknown: 1 }], invalid: [[], '', null] },
  {
    name: 'an integer without a format as int64',
    schema: { type: 'integer' },
    valid: [0, 2 ** 63, -(2 ** 63)],
    invalid: [1.5, '1', 2 ** 64, -(2 ** 64), Number.NaN, Infinity],
  },
  {
    name: 'an int32',
    schema: { type: 'integer', format: 'int32' },
    valid: [2 ** 31 - 1, -(2 ** 31)],
    invalid: [2 ** 31, -(2 ** 31) - 1],
  },
  {
    name: 'an int32 whose maximum exceeds its format',
    schema: { type: 'integer', format: 'int32', minimum: 1, maximum: 2 ** 32 - 1 },
    valid: [1, 2 ** 31 - 1],
    invalid: [0, 2 ** 31],
  },
  { name: 'a range', schema: { type: 'integer', minimum: 0, maximum: 3 }, valid: [0, 3], invalid: [-1, 4] },
  { name: 'a nullable string', schema: { type: 'string', nullable: true }, valid: [null, ''], invalid: [1] },
  {
    name: 'a nullable enum that does not list null (OpenAPI 3.0.3)',
    schema: { type: 'string', nullable: true, enum: ['a', 'b'] },
    valid: ['a', 'b'],
    invalid: ['A', null, 1],
  },
  {
    name: 'the length of a string in code points',
    schema: { type: 'string', minLength: 2, maxLength: 2 },
    valid: ['ab', '👍👍'],
    invalid: ['👍', 'abc'],
  },
  { name: 'a pattern', schema: { type: 'string', pattern: '^.{2}$' }, valid: ['👍👍'], invalid: ['👍'] },
  {
    name: 'a pattern with a maximum length',
    schema: { type: 'string', pattern: '^a', maxLength: 2 },
    valid: ['ab'],
    invalid: ['b', 'abc', 'bcd', 1],
  },
  {
    name: 'a date-time',
    schema: { type: 'string', format: 'date-time' },
    valid: ['2026-01-31T12:00:00Z', '2026-01-31t12:00:00.5z', '2026-01-31T12:00:00+01:00'],
    invalid: ['2026-02-30T12:00:00Z', '2026-13-01T12:00:00Z', '2026-01-31T24:00:00Z', 'today'],
  },
  {
    name: 'the length of a list',
    schema: { type: 'array', minItems: 1, maxItems: 2 },
    valid: [[1], [1, 2]],
    invalid: [[], [1, 2, 3], {}],
  },
]
for (const { name, schema, valid, invalid } of KEYWORD_CASES) {
  test(`findSchemaViolations checks ${name}, and reports an invalid value once`, () => {
    for (const value of valid) assert.deepEqual(findViolations(value, schema), [])
    for (const value of invalid) assert.deepEqual(findViolations(value, schema), [{ path: [], value, schema }])
  })
}

test('a compiled validator does not evaluate the pattern of an overlong string', () => {
  const validate = compiler.compile(toJsonSchema({ type: 'string', pattern: '^a', maxLength: 2 }))
  const listFailedKeywords = (value: string) => (validate(value) ? [] : validate.errors?.map(({ keyword }) => keyword))
  assert.deepEqual(listFailedKeywords('bcd'), ['maxLength'])
  assert.ok(listFailedKeywords('bc')?.includes('pattern'))
})

test('findSchemaViolations reports map keys unchanged, even if they look like an index or an escape', () => {
  const entry: StructuralSchema = { type: 'string' }
  const value = JSON.parse('{"0":0,"a/b":1,"~1":2,"":3,"__proto__":4,"valid":""}')
  assert.deepEqual(
    findViolations(value, { type: 'object', additionalProperties: entry }),
    ['0', 'a/b', '~1', '', '__proto__'].map((key, index) => ({ path: [key], value: index, schema: entry })),
  )
})

test('findSchemaViolations reports the path, value and schema of each violation', () => {
  const entry: StructuralSchema = { type: 'integer', maximum: 3 }
  const schema: StructuralSchema = {
    type: 'object',
    required: ['sizes', 'name'],
    properties: { name: { type: 'string' }, sizes: { type: 'array', minItems: 3, items: entry } },
  }
  const found = findViolations({ sizes: [4, 1] }, schema)
  assert.deepEqual(
    found.map(({ path, value, schema: { type } }) => [formatFieldPath(path), value, type]),
    [
      ['name', undefined, 'string'],
      ['sizes', [4, 1], 'array'],
      ['sizes[0]', 4, 'integer'],
    ],
  )
})
