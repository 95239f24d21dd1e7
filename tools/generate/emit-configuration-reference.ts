// SPDX-License-Identifier: Apache-2.0
/**
 * Generates docs/reference/configuration.md: the user-settable fields with their CRD descriptions, and examples from
 * docs/reference/configuration.yaml.
 */
import { parse, stringify } from 'yaml'
import { isRecord } from '../../src/lib/unstructured.ts'
import type { FieldPath, StructuralSchema } from '../../src/manifests/prune-and-default.ts'
import {
  REFERENCE_INTRODUCTION,
  SERVICE_AND_NODE_SECTIONS,
  SERVICE_ANNOTATION_DOCS,
  SESSION_RESET_SECTION,
} from './configuration-reference-text.ts'
import { type CrdVersion, isLabelSelector } from './read-crds.ts'

/** Kinds that users create, in the order in which they typically need them. */
const KINDS = [
  'IPAddressPool',
  'L2Advertisement',
  'BGPAdvertisement',
  'BGPPeer',
  'BFDProfile',
  'Community',
  'AddressReservation',
  'GlobalService',
]

/** One YAML document of the examples file. `title` is its leading comment. */
type Example = Readonly<{ title: string; text: string; value: unknown; kind: string }>

/** Renders docs/reference/configuration.md. `examples` is the content of docs/reference/configuration.yaml. */
export function emitConfigurationReference(crds: readonly CrdVersion[], examples: string): string {
  const parsedExamples = parseExamples(examples)
  const sections = KINDS.map((kind) => {
    const crd = crds.find((candidate) => candidate.kind === kind && candidate.storage)
    if (!crd) throw new Error(`no CRD found for kind ${kind}`)
    return renderKindSection(crd, parsedExamples)
  })

  const services = parsedExamples.filter(({ kind }) => kind === 'Service')
  return [REFERENCE_INTRODUCTION, SESSION_RESET_SECTION, ...sections, renderServiceSection(services)].join('\n')
}

/** Parses the documents of the examples file, except the first, which is the file header. */
function parseExamples(file: string): readonly Example[] {
  const examples: Example[] = []
  for (const document of file.split(/^---\n/m).slice(1)) {
    const [, comment = '', text = ''] = /^((?:#.*\n)*)([\s\S]*)$/.exec(document) ?? []
    const title = comment.replaceAll(/^# ?/gm, '').trimEnd()
    const value: unknown = parse(text)

    const documentKind = isRecord(value) && typeof value['kind'] === 'string' ? value['kind'] : ''
    // A Secret is shown with the preceding object, which references it.
    const kind = documentKind === 'Secret' ? (examples.at(-1)?.kind ?? '') : documentKind
    examples.push({ title, text, value, kind })
  }
  return examples
}

function renderKindSection({ kind, schema }: CrdVersion, examples: readonly Example[]): string {
  const kindExamples = examples.filter((example) => example.kind === kind)
  const spec = schema.properties?.['spec']
  const rows = listFields(spec, []).map(({ path, field }) => {
    const { description, defaultText } = splitDefault(field.description ?? '')
    const example = kindExamples
      .map(({ value }) => getValueAtPath(value, ['spec', ...path]))
      .find((value) => value !== undefined)
    const shown = listFields(field, path).length > 0 ? 'see below' : formatInlineYaml(example)
    return `| \`${formatFieldPath(path)}\` | ${markCodeSpans(description)} | ${markCodeSpans(defaultText)} | ${shown} |`
  })

  const section = [`## ${kind}`, schema.description, ...kindExamples.map(renderExample), renderFieldTable(rows)]
  return section.join('\n\n') + (kind === 'BGPPeer' ? SESSION_RESET_SECTION : '')
}

const renderFieldTable = (rows: readonly string[]) =>
  `| field of \`spec\` | meaning | default | example |\n|---|---|---|---|\n${rows.join('\n')}\n`

function renderExample({ title, text }: Example): string {
  const heading = title === '' ? '' : `${title}\n\n`
  return `${heading}\`\`\`yaml\n${text}\`\`\``
}

type Field = Readonly<{ path: FieldPath; field: StructuralSchema }>

/** Returns all fields under a schema, except those of label selectors, which are documented once. */
function listFields(schema: StructuralSchema | undefined, path: FieldPath): readonly Field[] {
  if (!schema || isLabelSelector(schema)) return []
  if (schema.items) return listFields(schema.items, [...path, 0])

  return Object.entries(schema.properties ?? {}).flatMap(([name, field]) => {
    const entry = { path: [...path, name], field }
    return [entry, ...listFields(field, entry.path)]
  })
}

/** Formats a field path, for example `preferredNodeSelectors[].weight`. */
function formatFieldPath(path: FieldPath): string {
  return path
    .map((part) => (typeof part === 'number' ? '[]' : `.${part}`))
    .join('')
    .slice(1)
}

/** Returns the value at a path, or undefined if there is none. */
function getValueAtPath(value: unknown, path: FieldPath): unknown {
  return path.reduce<unknown>((parent, part) => {
    if (typeof part === 'number') return Array.isArray(parent) ? parent[part] : undefined
    return isRecord(parent) ? parent[part] : undefined
  }, value)
}

/** Formats a value as single-line YAML in a code span. */
function formatInlineYaml(value: unknown): string {
  if (value === undefined) return '–'
  return `\`${stringify(value, { collectionStyle: 'flow', flowCollectionPadding: false, lineWidth: 0 }).trimEnd()}\``
}

/** Wraps the field names and flags in a description in code spans. */
const markCodeSpans = (text: string) => text.replaceAll(/(?<!\S)(?:--[a-z-]+|[a-z]+[A-Z]\w+)/g, '`$&`')

/** Splits off the trailing `Default: …` that descriptions of optional fields include for `kubectl explain`. */
function splitDefault(description: string): Readonly<{ description: string; defaultText: string }> {
  const [, meaning = description, defaultText = '*required*'] = /^(.*?) ?Default: (.*?)\.?$/.exec(description) ?? []
  return { description: meaning, defaultText }
}

function renderServiceSection(examples: readonly Example[]): string {
  const rows = Object.entries(SERVICE_ANNOTATION_DOCS).map(([name, { description, defaultText }]) => {
    const key = `metallb.io/${name}`
    const example = examples.map(({ value }) => getValueAtPath(value, ['metadata', 'annotations', key])).find(Boolean)
    return `| \`${key}\` | ${description} | ${defaultText} | ${formatInlineYaml(example)} |`
  })

  const table = `| annotation | meaning | without it | example |\n|---|---|---|---|\n${rows.join('\n')}`
  return ['## Service', table, ...examples.map(renderExample), SERVICE_AND_NODE_SECTIONS].join('\n\n')
}
