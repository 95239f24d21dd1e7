// SPDX-License-Identifier: Apache-2.0
/** Compiles the CRD schemas into validators with ajv, so that no program compiles a schema at run time. */
import { _, Ajv, type SchemaObject } from 'ajv'
import standalone from 'ajv/dist/standalone/index.js'
import { isDateTime } from '../../src/manifests/date-time.ts'
import { OBJECT_META_SCHEMA, withMetadataSchema } from '../../src/manifests/object-meta-schema.ts'
import type { StructuralSchema } from '../../src/manifests/prune-and-default.ts'
import type { CrdVersion } from './read-crds.ts'

/**
 * The ranges of the integer formats. The API server stores values that overflow int32, which MetalLB then fails to
 * decode. Neither the API server nor MetalLB accepts values beyond int64. The upper bound of int64 is written as 2^63,
 * because a JavaScript number rounds 2^63−1 up to that value.
 */
const INTEGER_RANGES = {
  int32: { minimum: -(2 ** 31), maximum: 2 ** 31 - 1 },
  int64: { minimum: -(2 ** 63), maximum: 2 ** 63 },
}
const METADATA_ID = '/metadata'

/** The only helper of ajv that the validators need. It counts code points, as the API server does. */
const LENGTH_HELPER = 'ajv/dist/runtime/ucs2length'

/**
 * Creates the ajv instance that compiles the results of `toJsonSchema`. Our own code, not ajv, builds the messages,
 * prunes unknown fields and applies defaults.
 */
export function createSchemaCompiler(): Ajv {
  const ajv = new Ajv({
    allErrors: true,
    messages: false,
    inlineRefs: false,
    formats: { 'date-time': isDateTime },
    code: { source: true, esm: true, formats: _`FORMATS` },
  })
  // `toJsonSchema` turns OBJECT_META_SCHEMA itself into a reference, so it gets a copy, which it converts in full.
  ajv.addSchema(toJsonSchema({ ...OBJECT_META_SCHEMA }), METADATA_ID)
  return ajv
}

/**
 * Converts a structural schema into a JSON Schema with the semantics of the API server. All kinds share one validator
 * for their metadata. Label selectors are not shared, because ajv copies all errors at each failed reference, which
 * takes quadratic time in a list.
 */
export function toJsonSchema(schema: StructuralSchema): SchemaObject {
  if (schema === OBJECT_META_SCHEMA) return { $ref: METADATA_ID }

  const { type, nullable, required, minItems, maxItems, properties, additionalProperties, items } = schema
  const fields = Object.entries(properties ?? {}).map(([name, field]) => [name, toJsonSchema(field)])
  const keywords = {
    type,
    nullable,
    required,
    minItems,
    maxItems,
    properties: properties && Object.fromEntries(fields),
    additionalProperties: additionalProperties && toJsonSchema(additionalProperties),
    items: items && toJsonSchema(items),
    ...(type === 'integer' && toIntegerKeywords(schema)),
    ...(type === 'string' && toStringKeywords(schema)),
  }

  return JSON.parse(JSON.stringify(keywords)) // Drops the keywords that are undefined.
}

function toIntegerKeywords({ format, minimum = -Infinity, maximum = Infinity }: StructuralSchema): object {
  const range = INTEGER_RANGES[format === 'int32' ? format : 'int64']
  return { minimum: Math.max(minimum, range.minimum), maximum: Math.min(maximum, range.maximum) }
}

function toStringKeywords({ enum: allowedValues, format, minLength, maxLength, pattern }: StructuralSchema): object {
  const keywords = { enum: allowedValues, format, minLength, maxLength }
  if (pattern === undefined || maxLength === undefined) return { ...keywords, pattern }
  // A pattern may backtrack on an overlong string, and ajv would evaluate it even after maxLength has failed.
  return { ...keywords, if: { not: { maxLength } }, else: { pattern } }
}

/** Renders a TypeScript module with one validator for each kind and version of the CRDs, each on a line of its own. */
export function emitCrdValidators(crds: readonly CrdVersion[], banner: string): string {
  const ajv = createSchemaCompiler()
  const validators = crds.map(({ group, version, kind, schema }) => {
    const id = `${group}/${version}/${kind}`
    ajv.addSchema(toJsonSchema(withMetadataSchema(schema)), id)
    return { id, name: `${kind}_${version}` }
  })

  const code = standalone
    .default(ajv, Object.fromEntries(validators.map(({ id, name }) => [name, id])))
    .replaceAll(`require("${LENGTH_HELPER}")`, 'ucs2length') // ajv emits `require` even in an ES module.
    .replaceAll('export const ', '\nconst ')
  if (code.includes('require(')) throw new Error('a validator needs another helper of ajv: import it like ucs2length')

  return `${banner}// @ts-nocheck: ajv generates JavaScript.

import ucs2length from '${LENGTH_HELPER}.js'
import { isDateTime } from './date-time.ts'
import type { CompiledValidator } from './find-schema-violations.ts'

const FORMATS = { 'date-time': isDateTime };
${code}

/** The validator of each \`group/version/kind\`. */
export const CRD_VALIDATORS: Readonly<Record<string, CompiledValidator>> = {
${validators.map(({ id, name }) => `  '${id}': ${name},\n`).join('')}}
`
}
