// SPDX-License-Identifier: Apache-2.0

import { nearest } from '../lib/nearest.ts'
import type { ObjectRef, Problem } from '../lib/problem.ts'
import { fieldText } from '../lib/problem.ts'
import type { Mismatch } from './mismatches.ts'
import { advice, expected, found } from './schema-words.ts'
import type { FieldPath, UnknownField } from './structural.ts'

/**
 * Maximum number of problems listed per code for one object. A final problem gives the number of the remaining ones.
 */
const LISTED = 100

/** Converts an object's schema violations into problems with code `schema`, listing at most MAX_LISTED_PROBLEMS. */
export function schemaProblems(mismatches: readonly Mismatch[], object: ObjectRef): Problem[] {
  return listed(mismatches, { severity: 'error', code: 'schema', object }, sentence)
}

type Sort = Pick<Problem, 'severity' | 'code' | 'object'>

function listed<T extends Readonly<{ path: FieldPath }>>(all: readonly T[], sort: Sort, say: (one: T) => string) {
  const problem = (field: string, message: string): Problem => ({ ...sort, field, message, transient: false })
  const problems = all.slice(0, LISTED).map((one) => problem(fieldText(one.path), say(one)))
  const { kind, name } = sort.object
  const more = `${kind} ${name} has ${all.length - LISTED} more problems of this sort; cure those listed first`
  return all.length <= LISTED ? problems : [...problems, problem('', more)]
}

function sentence({ path, value, schema }: Mismatch): string {
  // The value is redacted, because some users put the password itself into passwordSecret or its name.
  const secret = path.some((part) => part === 'password' || part === 'passwordSecret')
  return `this is ${found(value, secret)}, expected ${expected(schema)}; ${advice(value, schema)}`
}

/**
 * Converts an object's unknown fields into warnings with a suggested fix. `findOtherVersion` returns another API
 * version of the kind that has the field, if any.
 */
export function unknownProblems(
  fields: readonly UnknownField[],
  object: ObjectRef,
  other: (path: FieldPath) => string | undefined,
): Problem[] {
  return listed(fields, { severity: 'warning', code: 'unknownField', object }, ({ path, known }) => {
    const name = String(path.at(-1)).slice(0, 64)
    return `there is no field ${name} here, and kubectl refuses it; ${hint(path, known, other(path))}`
  })
}

/** Metadata fields that end up at the top level if they are indented too little. */
const OF_METADATA: ReadonlySet<string | number> = new Set(['annotations', 'labels', 'name', 'namespace'])

function hint(path: FieldPath, known: readonly string[], version: string | undefined): string {
  if (version !== undefined) return `it belongs to ${version}, change apiVersion or remove it`
  const [first = '', ...deeper] = path
  if (deeper.length === 0 && OF_METADATA.has(first)) return 'move it into metadata'
  const meant = nearest(String(path.at(-1)), known)
  if (meant !== undefined) return `did you mean ${meant}?`
  return known.length === 0 ? 'remove it' : `remove it, or use one of ${known.join(', ')}`
}
