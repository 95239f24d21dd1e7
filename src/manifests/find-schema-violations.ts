// SPDX-License-Identifier: Apache-2.0
/**
 * Runs a validator that ajv compiled from a structural schema, and converts its errors into schema violations.
 *
 * The validators are compiled by `make generate` (tools/generate/emit-crd-validators.ts), so no program loads ajv's
 * compiler. The schema bounds the recursion depth, so malicious nesting is never followed.
 */
import type { ErrorObject } from 'ajv'
import { isRecord } from '../lib/unstructured.ts'
import { type FieldPath, getFieldSchema, type StructuralSchema } from './prune-and-default.ts'

/** A value that violates its schema, with its path. `value` is undefined for a missing required field. */
export type SchemaViolation = Readonly<{ path: FieldPath; value: unknown; schema: StructuralSchema }>

/** A validator compiled by ajv. It stores the errors of its last call in `errors`. */
export type CompiledValidator = { (value: unknown): boolean; errors?: ErrorObject[] | null }

/**
 * Returns every schema violation in a JSON value, at most one per field: missing required fields first, then the others
 * in schema order. Unknown fields are ignored. `validate` must have been compiled from `schema`.
 */
export function findSchemaViolations(
  value: unknown,
  schema: StructuralSchema,
  validate: CompiledValidator,
): SchemaViolation[] {
  if (validate(value)) return []

  const pointers = (validate.errors ?? []).map(toJsonPointer)
  validate.errors = null // An object can have 100,000 errors, which would otherwise stay in memory.

  return pointers
    .filter((pointer, index) => pointer !== pointers[index - 1]) // The errors of one field are consecutive.
    .map((pointer) => resolveJsonPointer(pointer, value, schema))
}

/**
 * Returns the JSON pointer (RFC 6901) of the field that an error is about. ajv reports a missing field at its parent.
 * The field names of a CRD contain no characters that a pointer escapes.
 */
function toJsonPointer({ instancePath, keyword, params }: ErrorObject): string {
  return keyword === 'required' ? `${instancePath}/${params['missingProperty']}` : instancePath
}

/** Follows a JSON pointer such as `/spec/addresses/0` through a value and its schema, and returns what it finds in both. */
function resolveJsonPointer(pointer: string, root: unknown, rootSchema: StructuralSchema): SchemaViolation {
  const path: (string | number)[] = []
  let value = root
  let schema = rootSchema

  for (const token of pointer.split('/').slice(1)) {
    if (Array.isArray(value)) {
      path.push(Number(token))
      value = value[Number(token)]
      schema = schema.items ?? schema
    } else {
      // A JSON pointer escapes `/` as `~1` and `~` as `~0` (RFC 6901 §3), as in the key of a label.
      const key = token.includes('~') ? token.replaceAll('~1', '/').replaceAll('~0', '~') : token
      path.push(key)
      value = isRecord(value) ? value[key] : undefined
      schema = getFieldSchema(schema, key) ?? schema
    }
  }

  return { path, value, schema }
}
