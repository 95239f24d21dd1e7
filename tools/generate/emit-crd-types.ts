// SPDX-License-Identifier: Apache-2.0

import type { StructuralSchema } from '../../src/manifests/prune-and-default.ts'
import { type CrdVersion, isLabelSelector } from './read-crds.ts'

/** Renders one readonly TypeScript type for each CRD kind, version and section (spec, status) that has fields. */
export function emitCrdTypes(crds: readonly CrdVersion[], banner: string): string {
  const sections = crds.flatMap((crd) =>
    (['spec', 'status'] as const).flatMap((section) => {
      const schema = crd.schema.properties?.[section]
      return schema?.properties ? [renderDeclaration(formatTypeName(crd, section), schema)] : []
    }),
  )

  return `${banner}
/** Kubernetes label selector. All of matchLabels and matchExpressions must match. An empty selector matches everything. */
export type LabelSelector = Readonly<{
  matchLabels?: Readonly<Record<string, string>>
  matchExpressions?: readonly Readonly<{ key: string; operator: string; values?: readonly string[] }>[]
}>

${sections.join('\n')}`
}

/** Returns the type name for a CRD section. Only non-storage versions include the version, as in BGPPeerV1Beta1Spec. */
function formatTypeName({ kind, version, storage }: CrdVersion, section: string): string {
  const suffix = storage ? '' : capitalizeVersion(version)
  return `${kind}${suffix}${capitalize(section)}`
}

/** Converts an API version such as `v1beta1` to `V1Beta1`. */
function capitalizeVersion(version: string): string {
  return version.replace(/^v(\d+)(alpha|beta)(\d+)$/, (_, major, stage, minor) => {
    return `V${major}${capitalize(stage)}${minor}`
  })
}

const capitalize = (word: string) => word.slice(0, 1).toUpperCase() + word.slice(1)

function renderDeclaration(name: string, schema: StructuralSchema): string {
  return `${renderDocComment(schema, '')}export type ${name} = ${renderType(schema, '')}\n`
}

function renderType(schema: StructuralSchema, indent: string): string {
  if (isLabelSelector(schema)) return 'LabelSelector'
  switch (schema.type) {
    case 'object':
      return schema.properties ? renderObjectType(schema, indent) : renderMapType(schema, indent)
    case 'array':
      return schema.items ? `readonly ${parenthesizeUnion(renderType(schema.items, indent))}[]` : 'readonly unknown[]'
    case 'string':
      return schema.enum?.map((word) => `'${word}'`).join(' | ') ?? 'string'
    case 'integer':
      return 'number'
    case 'boolean':
      return 'boolean'
  }
}

const parenthesizeUnion = (item: string) => (item.includes(' | ') && !item.includes('{') ? `(${item})` : item)

function renderMapType({ additionalProperties }: StructuralSchema, indent: string): string {
  const value = additionalProperties ? renderType(additionalProperties, indent) : 'unknown'
  return `Readonly<Record<string, ${value}>>`
}

function renderObjectType({ properties = {}, required = [] }: StructuralSchema, indent: string): string {
  const inner = `${indent}  `
  const fields = Object.entries(properties).map(([name, field]) => {
    const optional = required.includes(name) ? '' : '?'
    return `${renderDocComment(field, inner)}${inner}${name}${optional}: ${renderType(field, inner)}\n`
  })
  return `Readonly<{\n${fields.join('')}${indent}}>`
}

function renderDocComment({ description }: StructuralSchema, indent: string): string {
  return description ? `${indent}/** ${description.replaceAll('*/', '*\\/')} */\n` : ''
}
