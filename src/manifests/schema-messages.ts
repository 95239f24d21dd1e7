// SPDX-License-Identifier: Apache-2.0
/** Formats the parts of a schema error message: the actual value, the expected value and a suggested fix. */

import { findClosestMatch } from '../lib/did-you-mean.ts'
import { isRecord } from '../lib/unstructured.ts'
import { type StructuralSchema } from './prune-and-default.ts'

const MAX_QUOTED_CHARS = 60
const INT32 = { minimum: -(2 ** 31), maximum: 2 ** 31 - 1 }

/**
 * Describes the actual value for a schema error message. For a `secret` value only the type is named, because problems
 * are logged.
 */
export function describeActualValue(value: unknown, secret: boolean): string {
  if (value === undefined) return 'missing'
  if (value === null) return 'empty (null)'
  if (Array.isArray(value)) return 'a list'
  if (isRecord(value)) return 'a map'
  if (secret) return `a ${typeof value}`
  if (typeof value === 'number' || typeof value === 'boolean') return `the ${typeof value} ${value}`
  if (typeof value !== 'string') return `a ${typeof value}`

  const shortened = value.length > MAX_QUOTED_CHARS ? `${value.slice(0, MAX_QUOTED_CHARS)}…` : value
  return `the string ${JSON.stringify(shortened)}`
}

/** Describes the values that a schema accepts, such as "a whole number from 1 to 16384", for an error message. */
export function describeExpectedValue(schema: StructuralSchema): string {
  if (schema.description) return schema.description
  switch (schema.type) {
    case 'boolean':
      return 'true or false'
    case 'integer':
      return `a whole number${describeRange(schema.format === 'int32' ? { ...INT32, ...schema } : schema)}`
    case 'string':
      return describeExpectedString(schema)
    case 'array':
      return describeExpectedList(schema)
    case 'object':
      if (schema.properties) return `a map with the fields ${Object.keys(schema.properties).join(', ')}`
      return schema.additionalProperties ? 'a map of strings' : 'an empty map'
  }
}

function describeRange({ minimum, maximum }: Readonly<{ minimum?: number; maximum?: number }>): string {
  if (minimum === undefined) return maximum === undefined ? '' : ` of at most ${maximum}`
  return maximum === undefined ? ` of at least ${minimum}` : ` from ${minimum} to ${maximum}`
}

function describeExpectedList({ minItems, maxItems, items }: StructuralSchema): string {
  const list = minItems ? 'a non-empty list' : 'a list'
  const entries = items?.type === 'string' ? 'strings' : 'maps'
  if (maxItems) return `${list} of at most ${maxItems} ${entries}`
  return `${list} of ${entries}`
}

function describeExpectedString({
  enum: allowedValues,
  format,
  pattern,
  minLength,
  maxLength,
}: StructuralSchema): string {
  if (allowedValues) return `one of ${allowedValues.map((word) => `"${word}"`).join(', ')}`
  if (format === 'date-time') return 'a time such as 2026-01-31T12:00:00Z'
  if (pattern !== undefined) return `a string that matches ${pattern}`
  if (minLength) return 'a string that is not empty'
  return maxLength === undefined ? 'a string' : `a string of at most ${maxLength} characters`
}

/** Returns a sentence that describes the smallest change that makes a value satisfy its schema. */
export function suggestValueFix(value: unknown, schema: StructuralSchema): string {
  if (value === undefined) return 'Add it.'
  if (value === null) return 'Fill it in or remove it.'
  switch (schema.type) {
    case 'boolean':
      return suggestBooleanFix(value)
    case 'integer':
      return suggestIntegerFix(value)
    case 'string':
      return suggestStringFix(value, schema)
    case 'array':
      if (Array.isArray(value)) {
        return value.length < (schema.minItems ?? 0) ? 'Add an entry.' : 'Remove the extra entries.'
      }
      return 'Put each entry on a line of its own that starts with "- ".'
    case 'object':
      if (Array.isArray(value)) return 'Remove the "- " in front of its fields.'
      return 'Write its fields below it, each on an indented line of its own.'
  }
}

function suggestIntegerFix(value: unknown): string {
  if (typeof value === 'number') {
    return Number.isInteger(value) ? 'Choose a number in this range.' : 'Leave the fraction out.'
  }
  return typeof value === 'string' && /^\d{1,20}$/.test(value) ? 'Remove the quotes.' : 'Write a number in digits.'
}

function suggestBooleanFix(value: unknown): string {
  const word = typeof value === 'string' ? value.toLowerCase() : ''
  if (['true', 'yes', 'on'].includes(word)) return 'Write true, without quotes.'
  if (['false', 'no', 'off'].includes(word)) return 'Write false, without quotes.'
  return 'Write true or false, without quotes.'
}

function suggestStringFix(value: unknown, { enum: allowedValues }: StructuralSchema): string {
  if (typeof value === 'number' || typeof value === 'boolean') return 'Put it in quotes.'
  if (typeof value !== 'string') return 'Write a single value.'
  const suggestion = allowedValues && findClosestMatch(value, allowedValues)
  return suggestion ? `Did you mean "${suggestion}"?` : 'Correct the value.'
}
