// SPDX-License-Identifier: Apache-2.0
/**
 * Generates docs/configuration.md: the user-settable fields with their CRD descriptions, and examples from
 * docs/configuration.yaml.
 */
import { parse, stringify } from 'yaml'
import { isRecord } from '../src/lib/unchecked.ts'
import type { FieldPath, Structural } from '../src/manifests/structural.ts'
import { ANNOTATIONS, AROUND_SERVICES, INTRODUCTION } from './configuration-text.ts'
import { type CrdVersion, isLabelSelector } from './crd.ts'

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

/** Renders docs/configuration.md. `examples` is the content of docs/configuration.yaml. */
export function emitConfiguration(crds: readonly CrdVersion[], examples: string): string {
  const given = readExamples(examples)
  const sections = KINDS.map((kind) => {
    const crd = crds.find((one) => one.kind === kind && one.storage)
    if (!crd) throw new Error(`there is no CRD of ${kind}`)
    return sectionOf(crd, given)
  })
  const services = given.filter(({ kind }) => kind === 'Service')
  return [INTRODUCTION, ...sections, serviceSection(services)].join('\n')
}

/** Parses the documents of the examples file, except the first, which is the file header. */
function readExamples(file: string): readonly Example[] {
  let last = ''
  return file
    .split(/^---\n/m)
    .slice(1)
    .map((document) => {
      const [, comment = '', text = ''] = /^((?:#.*\n)*)([\s\S]*)$/.exec(document) ?? []
      const value: unknown = parse(text)
      const kind = isRecord(value) && typeof value['kind'] === 'string' ? value['kind'] : ''
      // A Secret is shown with the preceding object, which references it.
      last = kind === 'Secret' ? last : kind
      return { title: comment.replaceAll(/^# ?/gm, '').trimEnd(), text, value, kind: last }
    })
}

function sectionOf({ kind, schema }: CrdVersion, examples: readonly Example[]): string {
  const own = examples.filter((example) => example.kind === kind)
  const spec = schema.properties?.['spec']
  const rows = fieldsOf(spec, []).map(({ path, field }) => {
    const { meaning, initial } = splitDefault(field.description ?? '')
    const example = own.map(({ value }) => valueAt(value, ['spec', ...path])).find((value) => value !== undefined)
    const shown = fieldsOf(field, path).length > 0 ? 'see below' : code(example)
    return `| \`${nameOf(path)}\` | ${marked(meaning)} | ${marked(initial)} | ${shown} |`
  })
  return [`## ${kind}`, schema.description, ...own.map(shownExample), fieldTable(rows)].join('\n\n')
}

const fieldTable = (rows: readonly string[]) =>
  `| field of \`spec\` | meaning | default | example |\n|---|---|---|---|\n${rows.join('\n')}\n`

const shownExample = ({ title, text }: Example) => `${title === '' ? '' : `${title}\n\n`}\`\`\`yaml\n${text}\`\`\``

type Field = Readonly<{ path: FieldPath; field: Structural }>

/** Returns all fields under a schema, except those of label selectors, which are documented once. */
function fieldsOf(schema: Structural | undefined, path: FieldPath): readonly Field[] {
  if (!schema || isLabelSelector(schema)) return []
  if (schema.items) return fieldsOf(schema.items, [...path, 0])
  return Object.entries(schema.properties ?? {}).flatMap(([name, field]) => {
    const own = { path: [...path, name], field }
    return [own, ...fieldsOf(field, own.path)]
  })
}

/** Formats a field path, for example `preferredNodeSelectors[].weight`. */
function nameOf(path: FieldPath): string {
  return path
    .map((part) => (typeof part === 'number' ? '[]' : `.${part}`))
    .join('')
    .slice(1)
}

/** Returns the value at a path, or undefined if there is none. */
function valueAt(value: unknown, path: FieldPath): unknown {
  return path.reduce<unknown>((at, part) => {
    if (typeof part === 'number') return Array.isArray(at) ? at[part] : undefined
    return isRecord(at) ? at[part] : undefined
  }, value)
}

/** Formats a value as single-line YAML in a code span. */
function code(value: unknown): string {
  if (value === undefined) return '–'
  return `\`${stringify(value, { collectionStyle: 'flow', flowCollectionPadding: false, lineWidth: 0 }).trimEnd()}\``
}

/** Wraps the field names and flags in a description in code spans. */
const marked = (text: string) => text.replaceAll(/(?<!\S)(?:--[a-z-]+|[a-z]+[A-Z]\w+)/g, '`$&`')

/** Splits off the trailing `Default: …` that descriptions of optional fields include for `kubectl explain`. */
function splitDefault(description: string): Readonly<{ meaning: string; initial: string }> {
  const [, meaning = description, initial = '*required*'] = /^(.*?) ?Default: (.*?)\.?$/.exec(description) ?? []
  return { meaning, initial }
}

function serviceSection(examples: readonly Example[]): string {
  const rows = Object.entries(ANNOTATIONS).map(([name, { meaning, initial }]) => {
    const key = `metallb.io/${name}`
    const example = examples.map(({ value }) => valueAt(value, ['metadata', 'annotations', key])).find(Boolean)
    return `| \`${key}\` | ${meaning} | ${initial} | ${code(example)} |`
  })
  const table = `| annotation | meaning | without it | example |\n|---|---|---|---|\n${rows.join('\n')}`
  return ['## Service', table, ...examples.map(shownExample), AROUND_SERVICES].join('\n\n')
}
