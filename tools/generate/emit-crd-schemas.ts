// SPDX-License-Identifier: Apache-2.0

import type { StructuralSchema } from '../../src/manifests/prune-and-default.ts'
import { type CrdVersion, isLabelSelector, stripSchemaAnnotations } from './read-crds.ts'

const SELECTOR = 'LABEL_SELECTOR'

/** Renders the CRD schemas as a TypeScript module, so that validation reads no files at run time. */
export function emitCrdSchemas(crds: readonly CrdVersion[], banner: string): string {
  const selector = JSON.stringify(stripSchemaAnnotations(findLabelSelector(crds)))
  const groups = Map.groupBy(crds, (crd) => crd.group)
  const entries = [...groups].map(([group, groupCrds]) => `  '${group}': {\n${renderKinds(groupCrds)}  },\n`)

  return `${banner}
import type { StructuralSchema } from './prune-and-default.ts'

const ${SELECTOR}: StructuralSchema = ${selector}

type Versions = Readonly<Record<string, StructuralSchema>>

/** Group → kind → version → schema. */
export const CRD_SCHEMAS: Readonly<Record<string, Readonly<Record<string, Versions>>>> = {
${entries.join('')}}
`
}

function renderKinds(crds: readonly CrdVersion[]): string {
  const kinds = [...Map.groupBy(crds, (crd) => crd.kind)].map(([kind, versions]) => {
    const schemas = versions.map((crd) => `      ${crd.version}: ${renderSchemaLiteral(crd.schema)},\n`)
    return `    ${kind}: {\n${schemas.join('')}    },\n`
  })
  return kinds.join('')
}

function renderSchemaLiteral(schema: StructuralSchema): string {
  // JSON cannot contain an identifier, so each label selector first becomes a marker string, which is then replaced.
  const mark = `@${SELECTOR}`
  const text = JSON.stringify(
    stripSchemaAnnotations(schema),
    (_key, part: unknown) => (isLabelSelector(part) ? mark : part),
    1,
  )
  return text.replaceAll(`"${mark}"`, SELECTOR).replaceAll('\n', '\n      ')
}

function findLabelSelector(crds: readonly CrdVersion[]): StructuralSchema {
  // This is a breadth-first search: the loop also visits the schemas that it appends.
  const pending = crds.map((crd) => crd.schema)
  for (const schema of pending) {
    if (isLabelSelector(schema)) return schema
    pending.push(...Object.values(schema.properties ?? {}))
    if (schema.items) pending.push(schema.items)
  }
  throw new Error('no CRD has a LabelSelector: the CRDs are incomplete')
}
