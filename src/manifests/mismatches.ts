// SPDX-License-Identifier: Apache-2.0
/**
 * Checks a value against its schema, by the keywords of `Structural` as OpenAPI 3.0 and the API server define them.
 *
 * A JSON Schema compiler costs a daemon 4 MB and 30 ms, so ajv is only the reference of the test. The schema limits the
 * depth, so hostile nesting is never followed.
 */
import { type Fields, isRecord } from '../lib/unchecked.ts'
import { type FieldPath, fieldSchema, type Structural } from './structural.ts'

/** A value that its schema rejects; undefined: it is missing. */
export type Mismatch = Readonly<{ path: FieldPath; value: unknown; schema: Structural }>

/**
 * All mismatches of a JSON value, each field once: missing fields first, then the others in the schema's order. Fields
 * that the schema does not have are ignored.
 */
export function* mismatches(value: unknown, schema: Structural, path: FieldPath = []): Generator<Mismatch> {
  // OpenAPI 3.0.3: an enum accepts null only if it lists null itself.
  if (value === null && schema.nullable && !schema.enum) return
  if (!fits(value, schema)) yield { path, value, schema }
  if (schema.items && Array.isArray(value)) {
    for (const [index, item] of value.entries()) yield* mismatches(item, schema.items, [...path, index])
  } else if (isRecord(value)) yield* inFields(value, schema, path)
}

function* inFields(value: Fields, schema: Structural, path: FieldPath): Generator<Mismatch> {
  for (const name of schema.required ?? []) {
    const field = fieldSchema(schema, name)
    if (field && !Object.hasOwn(value, name)) yield { path: [...path, name], value: undefined, schema: field }
  }
  for (const name of Object.keys(schema.additionalProperties ? value : (schema.properties ?? {}))) {
    const field = fieldSchema(schema, name)
    if (field && Object.hasOwn(value, name)) yield* mismatches(value[name], field, [...path, name])
  }
}

/** Whether the value itself is valid. Its contents are not checked here. */
function fits(value: unknown, schema: Structural): boolean {
  switch (schema.type) {
    case 'object':
      return isRecord(value)
    case 'array':
      return (
        Array.isArray(value) && value.length >= (schema.minItems ?? 0) && value.length <= (schema.maxItems ?? Infinity)
      )
    case 'string':
      return typeof value === 'string' && isAllowedText(value, schema)
    case 'integer':
      return typeof value === 'number' && Number.isInteger(value) && isInRange(value, schema)
    case 'boolean':
      return typeof value === 'boolean'
  }
}

function isInRange(value: number, { minimum = -Infinity, maximum = Infinity, format }: Structural): boolean {
  return value >= minimum && value <= maximum && isInFormat(value, format)
}

/**
 * The API server stores numbers that are too large for int32, and MetalLB then fails to read them. Neither accepts an
 * integer beyond int64. 2^63−1 itself becomes 2^63 as a JavaScript number.
 */
function isInFormat(value: number, format: Structural['format']): boolean {
  if (format === 'int32') return value >= -(2 ** 31) && value < 2 ** 31
  return Math.abs(value) <= 2 ** 63
}

const DATE_TIME = /^(\d{4}-\d\d-\d\d)T([01]\d|2[0-3]):[0-5]\d:[0-5]\d(\.\d+)?(Z|[+-]\d\d:\d\d)$/i

/** RFC 3339 with an existing day: JavaScript moves the 30th of February into March. */
function isDateTime(text: string): boolean {
  const date = DATE_TIME.exec(text)?.[1]
  const day = new Date(`${date}T00:00:00Z`)
  return !Number.isNaN(day.getTime()) && day.toISOString().startsWith(`${date}T`)
}

function isAllowedText(text: string, { enum: words, format, pattern, minLength = 0, maxLength }: Structural): boolean {
  if (words && !words.includes(text)) return false
  if (format === 'date-time' && !isDateTime(text)) return false
  // Lengths first: a pattern may backtrack on a text that is too long.
  if (minLength > 0 && lengthOf(text) < minLength) return false
  if (maxLength !== undefined && text.length > maxLength && lengthOf(text) > maxLength) return false
  return pattern === undefined || new RegExp(pattern, 'u').test(text)
}

/** The length in characters, as the API server counts them. JavaScript counts those beyond U+FFFF twice. */
function lengthOf(text: string): number {
  return Array.from(text).length
}
