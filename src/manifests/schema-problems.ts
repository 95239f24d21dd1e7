// SPDX-License-Identifier: Apache-2.0

import type { ObjectRef, Problem } from '../lib/config-problem.ts'
import { formatFieldPath } from '../lib/config-problem.ts'
import { findClosestMatch } from '../lib/did-you-mean.ts'
import type { SchemaViolation } from './find-schema-violations.ts'
import type { FieldPath, UnknownField } from './prune-and-default.ts'
import { describeActualValue, describeExpectedValue, suggestValueFix } from './schema-messages.ts'

const MAX_FIELD_NAME_CHARS = 64
/**
 * Maximum number of problems listed per code for one object. A final problem gives the number of the remaining ones.
 */
const MAX_LISTED_PROBLEMS = 100

/** Converts an object's schema violations into problems with code `schema`, listing at most MAX_LISTED_PROBLEMS. */
export function toSchemaProblems(violations: readonly SchemaViolation[], object: ObjectRef): Problem[] {
  return toLimitedProblems(violations, { severity: 'error', code: 'schema', object }, formatViolation)
}

type ProblemBase = Pick<Problem, 'severity' | 'code' | 'object'>

function toLimitedProblems<T extends Readonly<{ path: FieldPath }>>(
  all: readonly T[],
  base: ProblemBase,
  formatMessage: (finding: T) => string,
) {
  const createProblem = (field: string, message: string): Problem => ({ ...base, field, message, transient: false })
  const problems = all
    .slice(0, MAX_LISTED_PROBLEMS)
    .map((finding) => createProblem(formatFieldPath(finding.path), formatMessage(finding)))
  if (all.length <= MAX_LISTED_PROBLEMS) return problems

  const { kind, name } = base.object
  const more = `${kind} ${name} has ${all.length - MAX_LISTED_PROBLEMS} more problems of this type. Fix the listed ones first.`
  return [...problems, createProblem('', more)]
}

function formatViolation({ path, value, schema }: SchemaViolation): string {
  // The value is redacted, because some users put the password itself into passwordSecret or its name.
  const secret = path.some((part) => part === 'password' || part === 'passwordSecret')
  return `The value is ${describeActualValue(value, secret)}, but must be ${describeExpectedValue(schema)}. ${suggestValueFix(value, schema)}`
}

/**
 * Converts an object's unknown fields into warnings with a suggested fix. `findOtherVersion` returns another API
 * version of the kind that has the field, if any. `isInstalled` says whether the cluster's own CRD has it.
 */
export function toUnknownFieldProblems(
  fields: readonly UnknownField[],
  object: ObjectRef,
  findOtherVersion: (path: FieldPath) => string | undefined,
  isInstalled: (path: FieldPath) => boolean = () => false,
): Problem[] {
  return toLimitedProblems(fields, { severity: 'warning', code: 'unknownField', object }, ({ path, known }) => {
    const name = String(path.at(-1)).slice(0, MAX_FIELD_NAME_CHARS)
    if (isInstalled(path)) {
      return `The installed CRD has the field ${name}, but the CRD of metallb-ts would drop it. Remove the field if you can do without it, or use a release of metallb-ts that has it.`
    }

    return `The field ${name} is unknown, so kubectl rejects the object. ${suggestUnknownFieldFix(path, known, findOtherVersion(path))}`
  })
}

/** Metadata fields that end up at the top level if they are indented too little. */
const METADATA_FIELDS: ReadonlySet<string | number> = new Set(['annotations', 'labels', 'name', 'namespace'])

function suggestUnknownFieldFix(path: FieldPath, known: readonly string[], version: string | undefined): string {
  if (version !== undefined) return `The field belongs to ${version}. Change apiVersion, or remove the field.`

  const [first = '', ...deeper] = path
  if (deeper.length === 0 && METADATA_FIELDS.has(first)) return 'Move the field into metadata.'

  const suggestion = findClosestMatch(String(path.at(-1)), known)
  if (suggestion !== undefined) return `Did you mean ${suggestion}?`
  return known.length === 0 ? 'Remove the field.' : `Remove the field, or use one of ${known.join(', ')}.`
}
