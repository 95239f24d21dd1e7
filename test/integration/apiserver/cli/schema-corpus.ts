// SPDX-License-Identifier: Apache-2.0
/**
 * Generates the objects on which two schema validators are compared: those in the project's files, and valid and
 * invalid values for every field of every kind.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseAllDocuments } from 'yaml'
import { type FieldPath, findSchemaAtPath, type StructuralSchema } from '../../../../src/manifests/prune-and-default.ts'
import { type CrdVersion, readCrds } from '../../../../tools/generate/read-crds.ts'

export type SchemaCase = Readonly<{ name: string; object: Readonly<Record<string, unknown>> }>

const ROOT = join(import.meta.dirname, '../../../..')
const FOLDERS = ['examples', 'demo/manifests', 'test/golden']
const GROUPS = /^(?:fleet\.)?metallb\.io\//

/** Returns every distinct object of the MetalLB API groups in the project's files. */
export function collectFileCases(): SchemaCase[] {
  return collectCases((object) => GROUPS.test(String(object['apiVersion'])))
}

/** Returns every distinct LoadBalancer Service in the project's files. */
export function collectServiceCases(): SchemaCase[] {
  return collectCases(({ apiVersion, kind, spec }) => {
    return apiVersion === 'v1' && kind === 'Service' && isRecord(spec) && spec['type'] === 'LoadBalancer'
  })
}

type ObjectFilter = (object: SchemaCase['object']) => boolean

function collectCases(isWanted: ObjectFilter): SchemaCase[] {
  const found = new Map<string, SchemaCase>()
  for (const file of FOLDERS.flatMap(listManifestFiles)) {
    const documents = parseAllDocuments(readFileSync(join(ROOT, file), 'utf8'), { schema: 'core', uniqueKeys: false })
    for (const object of documents.flatMap((document) =>
      findObjects(document.errors.length > 0 ? null : document.toJS(), isWanted),
    )) {
      found.set(JSON.stringify(object), { name: file, object })
    }
  }
  return [...found.values()]
}

function listManifestFiles(folder: string): string[] {
  const names = readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
  return names.filter((name) => /\.(?:ya?ml|json)$/.test(name)).map((name) => join(folder, name))
}

function findObjects(value: unknown, isWanted: ObjectFilter): SchemaCase['object'][] {
  if (Array.isArray(value)) return value.flatMap((item) => findObjects(item, isWanted))
  if (!isRecord(value)) return []
  const isOne = isRecord(value['metadata']) && isWanted(value)
  return isOne ? [value] : Object.values(value).flatMap((item) => findObjects(item, isWanted))
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** Returns, for each version of each kind, an object with every field set and variants of it with one field changed. */
export function generateFieldCases(): SchemaCase[] {
  return readCrds(ROOT).flatMap((crd) => {
    const full = buildFullObject(crd)
    const paths = [...walkFieldPaths(crd.schema, [])].filter(([first]) => first === 'spec' || first === 'status')
    const variants = paths.flatMap((path) => generateVariants(crd, full, path))
    return [{ name: `${crd.kind} ${crd.version}: every field`, object: full }, ...variants]
  })
}

const DURATIONS =
  '|0|1|1s|0s|-1s|+1s|999ms|1000ms|1001ms|1.5s|.5s|5.s|1e3s|65535s|65536s|18h12m15s|18h12m16s|1h|1m1s|1s1m|1d|1 s|s|4095s|' +
  '4095001ms|4096s|1000000us|1000000µs|1000000μs|1000000000ns|1000000001ns|0.001h|1h0m0.001s|9999999h|soon'

function buildCase(apiVersion: string, kind: string, spec: object): SchemaCase {
  const metadata = { name: 'subject', namespace: 'metallb-system' }
  return { name: kind, object: { apiVersion, kind, metadata, spec } }
}

function buildPeerCase(spec: object): SchemaCase {
  return buildCase('metallb.io/v1beta2', 'BGPPeer', { myASN: 1, peerASN: 2, peerAddress: '192.0.2.1', ...spec })
}

/**
 * Returns all combinations of these fields, because half of the GlobalService validation rules are cross-field rules.
 */
function generateGlobalServiceCases(): SchemaCase[] {
  const checks = [undefined, {}, { tcp: {} }, { http: {} }, { tcp: {}, http: {} }]
  return [undefined, 'all', 'failover'].flatMap((policy) =>
    [undefined, [], [{ name: 'a' }]].flatMap((clusters) =>
      checks.map((healthCheck) => buildCase(FLEET, 'GlobalService', { policy, clusters, healthCheck })),
    ),
  )
}

const FLEET = 'fleet.metallb.io/v1alpha1'
const PATHS = ['', '/', '/health', 'health', '/a b', '/a\n', '/\u{1F600}', '/~!?&=%20']

/** Returns objects that exercise the CEL rules: Go duration syntax, and fields that require or exclude each other. */
export function generateCelCases(): SchemaCase[] {
  const durations = DURATIONS.split('|').flatMap((time) => [
    buildPeerCase({ connectTime: time }),
    buildPeerCase({ gracefulRestart: { enabled: true, restartTime: time } }),
    buildPeerCase({ gracefulRestart: { enabled: false, restartTime: time } }),
    buildCase(FLEET, 'GlobalService', { healthCheck: { tcp: {}, interval: time } }),
    buildCase(FLEET, 'GlobalService', { healthCheck: { tcp: {}, timeout: time } }),
  ])
  const paths = PATHS.map((path) => buildCase(FLEET, 'GlobalService', { healthCheck: { http: { path } } }))
  const selectors = [undefined, [], [{ matchLabels: { app: 'web' } }]]
  const lengths = [undefined, 1, 31, 32]
  const advertisements = selectors.flatMap((serviceSelectors) =>
    lengths.flatMap((aggregationLength) =>
      [undefined, 64, 127, 128].map((aggregationLengthV6) =>
        buildCase('metallb.io/v1beta1', 'BGPAdvertisement', {
          serviceSelectors,
          aggregationLength,
          aggregationLengthV6,
        }),
      ),
    ),
  )
  // Round-trip through JSON to drop undefined fields, as if the object came from a file.
  return [...durations, ...paths, ...generateGlobalServiceCases(), ...advertisements].map((one) =>
    JSON.parse(JSON.stringify(one)),
  )
}

function buildFullObject({ group, kind, version, schema }: CrdVersion): SchemaCase['object'] {
  const { spec, status } = schema.properties ?? {}
  const sections = {
    ...(spec && { spec: buildSampleValue(spec) }),
    ...(status && { status: buildSampleValue(status) }),
  }
  const metadata = { name: 'subject', namespace: 'metallb-system' }
  return { apiVersion: `${group}/${version}`, kind, metadata, ...sections }
}

/** Returns a value that the schema accepts, with every optional field set. */
function buildSampleValue(schema: StructuralSchema): unknown {
  switch (schema.type) {
    case 'object': {
      const fields = Object.entries(schema.properties ?? {}).map(([name, field]) => [name, buildSampleValue(field)])
      const entries = schema.additionalProperties ? [['some-key', buildSampleValue(schema.additionalProperties)]] : []
      return Object.fromEntries([...fields, ...entries])
    }
    case 'array':
      return schema.items ? [buildSampleValue(schema.items)] : []
    case 'string':
      return schema.enum?.[0] ?? SAMPLES.find((text) => accepts(schema, text)) ?? ''
    case 'integer':
      return schema.minimum ?? 1
    case 'boolean':
      return true
  }
}

const SAMPLES = ['some', '2026-01-02T03:04:05Z', '10s', '192.0.2.1', '64500:1', 'a/b', '']

function accepts({ pattern, format, minLength = 0 }: StructuralSchema, text: string): boolean {
  if (format === 'date-time') return text.includes('T')
  return text.length >= minLength && (pattern === undefined || new RegExp(pattern, 'u').test(text))
}

/** Yields the path of every value in a fully populated object. */
function* walkFieldPaths(schema: StructuralSchema, path: FieldPath): Generator<FieldPath> {
  if (path.length > 0) yield path
  for (const [name, field] of Object.entries(schema.properties ?? {})) yield* walkFieldPaths(field, [...path, name])
  if (schema.additionalProperties) yield* walkFieldPaths(schema.additionalProperties, [...path, 'some-key'])
  if (schema.items) yield* walkFieldPaths(schema.items, [...path, 0])
}

function generateVariants(
  { kind, version, schema }: CrdVersion,
  full: SchemaCase['object'],
  path: FieldPath,
): SchemaCase[] {
  const at = findSchemaAtPath(schema, path)
  if (!at) return []
  const name = (what: string) => `${kind} ${version} ${path.join('.')}: ${what}`
  const variants = [...VALUES, ...generateBoundaryValues(at)].map((value) => ({
    name: name(JSON.stringify(value).slice(0, 80)),
    object: withFieldValue(full, path, value),
  }))
  return [...variants, { name: name('absent'), object: withFieldValue(full, path, undefined) }]
}

const SCALARS = [
  null,
  true,
  false,
  'text',
  '',
  '7',
  'ümlaut\u{1F600}',
  7,
  0,
  -1,
  1.5,
  1e21,
  2 ** 31,
  2 ** 53,
  -(2 ** 31) - 1,
]
const SHAPES = [[], ['text'], [7], [null], [[]], [{}], {}, { unknown: 1 }, { unknown: null }, { unknown: {} }]
const VALUES: readonly unknown[] = [...SCALARS, ...SHAPES]

/** Returns values around the schema's bounds and values that are specific to its type. */
function generateBoundaryValues(schema: StructuralSchema): unknown[] {
  const { minimum, maximum, maxLength, minLength } = schema
  const numbers = [minimum, maximum].flatMap((bound) => (bound === undefined ? [] : [bound - 1, bound, bound + 1]))
  const lengths = [minLength, maxLength].flatMap((bound) => (bound === undefined ? [] : [bound, bound + 1]))
  const texts = lengths.flatMap((length) => ['x'.repeat(length), 'ü'.repeat(length)])
  const times = ['2026-01-02T03:04:05Z', '2026-01-02t03:04:05.123456789+01:00', '2026-01-02', '2026-13-02T03:04:05Z']
  const lists = schema.items
    ? [
        [buildSampleValue(schema.items), buildSampleValue(schema.items)],
        [buildSampleValue(schema.items), null],
      ]
    : []
  const strings = schema.type === 'string' ? [...texts, ...times, ...(schema.enum ?? []), ...SAMPLES] : []
  const maps =
    schema.type === 'object' ? [{ ...Object(buildSampleValue(schema)), constructor: 'x', 'with space': 1 }] : []
  return [...numbers, ...lists, ...strings, ...maps]
}

function withFieldValue(full: SchemaCase['object'], path: FieldPath, value: unknown): SchemaCase['object'] {
  const copy: Record<string, unknown> = structuredClone(full)
  let at: Record<string | number, unknown> = copy
  for (const part of path.slice(0, -1)) at = Object(at[part])
  const last = path.at(-1) ?? ''
  if (value !== undefined) at[last] = value
  else if (Array.isArray(at)) at.pop()
  else delete at[last]
  return copy
}
