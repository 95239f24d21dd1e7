// SPDX-License-Identifier: Apache-2.0

import type { Structural } from '../src/manifests/structural.ts'
import { bare, type CrdVersion, isLabelSelector } from './crd.ts'

const SELECTOR = 'LABEL_SELECTOR'

/** Renders the CRD schemas as a TypeScript module, so that validation reads no files at run time. */
export function emitSchemas(crds: readonly CrdVersion[], banner: string): string {
  const selector = JSON.stringify(bare(firstSelector(crds)))
  const groups = Map.groupBy(crds, (crd) => crd.group)
  const entries = [...groups].map(([group, own]) => `  '${group}': {\n${kindsOf(own)}  },\n`)
  return `${banner}
import type { Structural } from './structural.ts'

const ${SELECTOR}: Structural = ${selector}

type Versions = Readonly<Record<string, Structural>>

/** Group → kind → version → schema. */
export const CRD_SCHEMAS: Readonly<Record<string, Readonly<Record<string, Versions>>>> = {
${entries.join('')}}
`
}

function kindsOf(crds: readonly CrdVersion[]): string {
  const kinds = [...Map.groupBy(crds, (crd) => crd.kind)].map(([kind, versions]) => {
    const schemas = versions.map((crd) => `      ${crd.version}: ${literal(crd.schema)},\n`)
    return `    ${kind}: {\n${schemas.join('')}    },\n`
  })
  return kinds.join('')
}

function literal(schema: Structural): string {
  const mark = `@${SELECTOR}`
  const text = JSON.stringify(bare(schema), (_key, part: unknown) => (isLabelSelector(part) ? mark : part), 1)
  return text.replaceAll(`"${mark}"`, SELECTOR).replaceAll('\n', '\n      ')
}

function firstSelector(crds: readonly CrdVersion[]): Structural {
  const pending = crds.map((crd) => crd.schema)
  for (const schema of pending) {
    if (isLabelSelector(schema)) return schema
    pending.push(...Object.values(schema.properties ?? {}), ...(schema.items ? [schema.items] : []))
  }
  throw new Error('no CRD has a LabelSelector: the CRDs are incomplete')
}
