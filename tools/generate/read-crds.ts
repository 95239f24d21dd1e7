// SPDX-License-Identifier: Apache-2.0
/** Reads the Helm chart's CRDs, from whose schemas the TypeScript types and validation data are generated. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { parse } from 'yaml'
import type { StructuralSchema } from '../../src/manifests/prune-and-default.ts'

/** Directory of the CRDs, relative to the repository root. */
export const CRD_SOURCE_DIRECTORY = 'deploy/helm/metallb/files/crds'

export type CrdVersion = Readonly<{
  group: string
  kind: string
  version: string
  storage: boolean
  schema: StructuralSchema
}>

type Manifest = Readonly<{
  spec: Readonly<{
    group: string
    names: Readonly<{ kind: string }>
    versions: readonly Readonly<{
      name: string
      storage: boolean
      schema: Readonly<{ openAPIV3Schema: StructuralSchema }>
    }>[]
  }>
}>

/** Returns every kind and version of the CRDs, ordered by file name and then as listed in each file. */
export function readCrds(root: string): CrdVersion[] {
  const folder = join(root, CRD_SOURCE_DIRECTORY)
  const files = readdirSync(folder).filter((file) => file.endsWith('.metallb.io.yaml'))
  return files.toSorted().flatMap((file) => {
    const { spec }: Manifest = parse(readFileSync(join(folder, file), 'utf8'))
    return spec.versions.map(({ name, storage, schema }) => {
      assertSupportedKeywords(schema.openAPIV3Schema, `${file}, ${name}`)
      return { group: spec.group, kind: spec.names.kind, version: name, storage, schema: schema.openAPIV3Schema }
    })
  })
}

/** Schema keywords that offline validation supports. Any other keyword in a CRD would be silently ignored by it. */
const SUPPORTED_KEYWORDS = new Set([
  'type',
  'description',
  'properties',
  'additionalProperties',
  'required',
  'items',
  'default',
  'nullable',
  'enum',
  'format',
  'minimum',
  'maximum',
  'minItems',
  'maxItems',
  'minLength',
  'maxLength',
  'pattern',
])

function assertSupportedKeywords(schema: StructuralSchema, where: string): void {
  for (const keyword of Object.keys(schema)) {
    if (SUPPORTED_KEYWORDS.has(keyword) || keyword.startsWith('x-kubernetes-')) continue
    throw new Error(
      `${where}: offline validation does not know "${keyword}": add support for it to tools/generate/emit-crd-validators.ts and src/manifests/schema-messages.ts`,
    )
  }

  if (typeof schema.default === 'object') throw new Error(`${where}: offline validation supports only scalar defaults`)

  for (const [name, field] of Object.entries(schema.properties ?? {})) {
    assertSupportedKeywords(field, `${where}, ${name}`)
  }
  if (schema.items) assertSupportedKeywords(schema.items, where)
  if (schema.additionalProperties) assertSupportedKeywords(schema.additionalProperties, where)
}

/**
 * Returns a copy of a schema without descriptions and `x-kubernetes-` extensions, which offline validation does not
 * use.
 */
export function stripSchemaAnnotations(schema: unknown): unknown {
  return JSON.parse(JSON.stringify(schema, dropAnnotationKeys))
}

function dropAnnotationKeys(key: string, value: unknown): unknown {
  const isDescription = key === 'description' && typeof value === 'string'
  return isDescription || key.startsWith('x-kubernetes-') ? undefined : value
}

const STRING: StructuralSchema = { type: 'string' }
const LABEL_SELECTOR: StructuralSchema = {
  type: 'object',
  properties: {
    matchExpressions: {
      type: 'array',
      items: {
        type: 'object',
        properties: { key: STRING, operator: STRING, values: { type: 'array', items: STRING } },
        required: ['key', 'operator'],
      },
    },
    matchLabels: { type: 'object', additionalProperties: STRING },
  },
}

/**
 * Returns whether a schema is the standard LabelSelector, which is generated as one shared type instead of inline
 * copies.
 */
export function isLabelSelector(schema: unknown): boolean {
  return typeof schema === 'object' && isDeepStrictEqual(stripSchemaAnnotations(schema), LABEL_SELECTOR)
}
