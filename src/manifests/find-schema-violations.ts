// SPDX-License-Identifier: Apache-2.0
/**
 * Validates a value against a structural schema, with the keyword semantics of OpenAPI 3.0 and the API server.
 *
 * A JSON Schema compiler would cost each daemon 4 MB and 30 ms, so ajv is used only as the reference in tests. The
 * schema bounds the recursion depth, so malicious nesting is never followed.
 */
import { isRecord, type UnstructuredObject } from '../lib/unstructured.ts'
import { type FieldPath, getFieldSchema, type StructuralSchema } from './prune-and-default.ts'

/** A value that violates its schema, with its path. `value` is undefined for a missing required field. */
export type SchemaViolation = Readonly<{ path: FieldPath; value: unknown; schema: StructuralSchema }>

/**
 * Yields every schema violation in a JSON value, at most one per field: missing required fields first, then the others
 * in schema order. Unknown fields are ignored.
 */
export function* findSchemaViolations(
  value: unknown,
  schema: StructuralSchema,
  path: FieldPath = [],
): Generator<SchemaViolation> {
  // In OpenAPI 3.0.3, an enum accepts null only if it lists null.
  if (value === null && schema.nullable && !schema.enum) return
  if (!isValidValue(value, schema)) yield { path, value, schema }
  if (schema.items && Array.isArray(value)) {
    for (const [index, item] of value.entries()) yield* findSchemaViolations(item, schema.items, [...path, index])
  } else if (isRecord(value)) yield* findFieldViolations(value, schema, path)
}

function* findFieldViolations(
  value: UnstructuredObject,
  schema: StructuralSchema,
  path: FieldPath,
): Generator<SchemaViolation> {
  for (const name of schema.required ?? []) {
    const field = getFieldSchema(schema, name)
    if (field && !Object.hasOwn(value, name)) yield { path: [...path, name], value: undefined, schema: field }
  }
  for (const name of Object.keys(schema.additionalProperties ? value : (schema.properties ?? {}))) {
    const field = getFieldSchema(schema, name)
    if (field && Object.hasOwn(value, name)) yield* findSchemaViolations(value[name], field, [...path, name])
  }
}

/** Reports whether a value satisfies its schema, without checking its items or fields. */
function isValidValue(value: unknown, schema: StructuralSchema): boolean {
  switch (schema.type) {
    case 'object':
      return isRecord(value)
    case 'array':
      return (
        Array.isArray(value) && value.length >= (schema.minItems ?? 0) && value.length <= (schema.maxItems ?? Infinity)
      )
    case 'string':
      return typeof value === 'string' && isValidString(value, schema)
    case 'integer':
      return typeof value === 'number' && Number.isInteger(value) && isInRange(value, schema)
    case 'boolean':
      return typeof value === 'boolean'
  }
}

function isInRange(value: number, { minimum = -Infinity, maximum = Infinity, format }: StructuralSchema): boolean {
  return value >= minimum && value <= maximum && isInFormat(value, format)
}

/**
 * Reports whether an integer fits its format. The API server stores values that overflow int32, which MetalLB then
 * fails to decode. Neither accepts values beyond int64. The bound is 2^63 because a JavaScript number rounds 2^63−1 up
 * to it.
 */
function isInFormat(value: number, format: StructuralSchema['format']): boolean {
  if (format === 'int32') return value >= -(2 ** 31) && value < 2 ** 31
  return Math.abs(value) <= 2 ** 63
}

const DATE_TIME = /^(\d{4}-\d\d-\d\d)T([01]\d|2[0-3]):[0-5]\d:[0-5]\d(\.\d+)?(Z|[+-]\d\d:\d\d)$/i

/**
 * Reports whether a string is an RFC 3339 date-time on a day that exists. Date alone would roll February 30 over into
 * March.
 */
function isDateTime(text: string): boolean {
  const date = DATE_TIME.exec(text)?.[1]
  const day = new Date(`${date}T00:00:00Z`)
  return !Number.isNaN(day.getTime()) && day.toISOString().startsWith(`${date}T`)
}

function isValidString(
  text: string,
  { enum: allowedValues, format, pattern, minLength = 0, maxLength }: StructuralSchema,
): boolean {
  if (allowedValues && !allowedValues.includes(text)) return false
  if (format === 'date-time' && !isDateTime(text)) return false
  // Check the length first, because a pattern may backtrack on an overlong string.
  if (minLength > 0 && countCodePoints(text) < minLength) return false
  if (maxLength !== undefined && text.length > maxLength && countCodePoints(text) > maxLength) return false
  return pattern === undefined || new RegExp(pattern, 'u').test(text)
}

/**
 * Returns the length of a string in code points, as the API server measures it. `length` would count characters beyond
 * U+FFFF twice.
 */
function countCodePoints(text: string): number {
  return Array.from(text).length
}
