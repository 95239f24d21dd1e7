// SPDX-License-Identifier: Apache-2.0
/**
 * Pruning and defaulting of custom resources, as the API server does before validation: removes unknown fields and
 * nulls, and applies defaults. The schema bounds the recursion depth, so malicious nesting is never followed.
 */
import { isRecord } from '../lib/unstructured.ts'

/** The subset of OpenAPI v3 that the CRDs use: a structural schema, with one type per level and no combinators. */
export type StructuralSchema = Readonly<{
  type: 'object' | 'array' | 'string' | 'integer' | 'boolean'
  description?: string
  properties?: Readonly<Record<string, StructuralSchema>>
  /** Schema of the values of a map. */
  additionalProperties?: StructuralSchema
  required?: readonly string[]
  items?: StructuralSchema
  default?: string | number | boolean
  nullable?: boolean
  enum?: readonly string[]
  format?: 'int32' | 'int64' | 'date-time'
  minimum?: number
  maximum?: number
  minItems?: number
  maxItems?: number
  minLength?: number
  maxLength?: number
  pattern?: string
}>

/** The keys and array indexes that lead from the root of an object to a value in it. */
export type FieldPath = readonly (string | number)[]

/** A field that the schema does not define, with the names of the fields that it does define at that level. */
export type UnknownField = Readonly<{ path: FieldPath; value: unknown; known: readonly string[] }>

/**
 * Returns a copy of a value with unknown fields pruned and defaults applied, as the API server would store it. Values
 * of the wrong type are kept so that validation can report them. `onUnknown` is called for each pruned field.
 */
export function pruneAndDefault(
  value: unknown,
  schema: StructuralSchema,
  { path, onUnknown }: { path: FieldPath; onUnknown: (field: UnknownField) => void },
): unknown {
  if (schema.type === 'array' && schema.items && Array.isArray(value)) {
    const items = schema.items
    return value.map((item, index) =>
      isScalar(item) ? item : pruneAndDefault(item, items, { path: [...path, index], onUnknown }),
    )
  }
  if (schema.type !== 'object' || !isRecord(value)) return value

  const copy: Record<string, unknown> = {}
  for (const key of Object.keys(value)) {
    const field = getFieldSchema(schema, key)
    if (!field) {
      onUnknown({ path: [...path, key], value: value[key], known: Object.keys(schema.properties ?? {}) })
      continue
    }

    // The API server drops a null unless the schema allows it.
    const child = value[key]
    if (child === null && !field.nullable) continue

    const pruned = isScalar(child) ? child : pruneAndDefault(child, field, { path: [...path, key], onUnknown })
    setField(copy, key, pruned)
  }

  for (const [key, field] of Object.entries(schema.properties ?? {})) {
    if (field.default !== undefined && !Object.hasOwn(copy, key)) copy[key] = field.default
  }

  return copy
}

/** Reports whether a value is a scalar. Most values are, and skipping them avoids building a path for each. */
function isScalar(value: unknown): boolean {
  return typeof value !== 'object'
}

/**
 * Returns the schema of a field or map entry, or undefined if it is unknown. Inherited properties such as `constructor`
 * are unknown too.
 */
export function getFieldSchema(
  { properties, additionalProperties }: StructuralSchema,
  key: string,
): StructuralSchema | undefined {
  return properties && Object.hasOwn(properties, key) ? properties[key] : additionalProperties
}

/** Returns the schema of the field at a path, or undefined if there is none. */
export function findSchemaAtPath(root: StructuralSchema, path: FieldPath): StructuralSchema | undefined {
  let current: StructuralSchema | undefined = root
  for (const part of path) {
    if (!current) return undefined
    current = typeof part === 'number' ? current.items : getFieldSchema(current, part)
  }
  return current
}

/** Sets an own property. A plain assignment to `__proto__` would change the prototype, but it is a valid map key. */
function setField(target: Record<string, unknown>, key: string, value: unknown): void {
  if (key === '__proto__') {
    Object.defineProperty(target, key, { value, enumerable: true, writable: true, configurable: true })
  } else {
    target[key] = value
  }
}
