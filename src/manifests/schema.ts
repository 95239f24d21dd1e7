// SPDX-License-Identifier: Apache-2.0
/**
 * Validates MetalLB objects from files against the CRD schemas, as the API server does on a write: prunes unknown
 * fields, applies defaults, and checks types, ranges and required fields. The CRDs' CEL rules are enforced by the
 * model, for objects from any source.
 */
import { nearest } from '../lib/nearest.ts'
import type { KubeObject, ObjectMeta } from '../lib/object.ts'
import type { ObjectRef, Problem } from '../lib/problem.ts'
import { isRecord, textAt } from '../lib/unchecked.ts'
import { CRD_SCHEMAS } from './crd-schemas.generated.ts'
import { isOurs } from './kinds.ts'
import { type Mismatch, mismatches } from './mismatches.ts'
import { OBJECT_META } from './object-meta.ts'
import { schemaProblems, unknownProblems } from './schema-problems.ts'
import { conform, type FieldPath, type Structural, schemaAt, type UnknownField } from './structural.ts'

/** Problem codes of CRD schema validation, documented in docs/errors.md. */
export const SCHEMA_CODES = ['schema', 'unknownField', 'unknownKind'] as const

/** All kinds for which this project defines CRDs. */
export const METALLB_KINDS: ReadonlySet<string> = new Set(Object.values(CRD_SCHEMAS).flatMap(Object.keys))

/**
 * Result of validating an object against its CRD schema. For a valid object, `problems` holds only warnings. For an
 * invalid one, `rest` holds its identity and, if they are valid, its spec.nodeSelectors.
 */
export type Structure =
  | Readonly<{ ok: true; object: KubeObject; problems: Problem[] }>
  | Readonly<{ ok: false; rest: KubeObject; problems: Problem[] }>

type GroupVersion = Readonly<{ group: string; version: string }>

/**
 * Validates a MetalLB object against its CRD schema and returns a copy with defaults applied and unknown fields pruned.
 * Objects of other API groups are returned unchanged. Problems refer to `ref`. With `dropStatus`, the status is removed
 * before validation, as the API server does on a write.
 */
export function validateStructure(
  object: KubeObject,
  ref: ObjectRef = refOfUnchecked(object),
  { isWritten = false }: Readonly<{ isWritten?: boolean }> = {},
): Structure {
  if (!isOurs(object.apiVersion)) return { ok: true, object, problems: [] }
  const [group = '', version = ''] = object.apiVersion.split('/', 2)
  const stranger = unknownKind(object.kind, { group, version }, ref)
  if (stranger) return { ok: false, rest: nameOf(object, ref), problems: [stranger] }

  const versions = CRD_SCHEMAS[group]?.[object.kind] ?? {}
  const schema = withRulesForMetadata(versions[version])
  const unknown: UnknownField[] = []
  const whole = conform(object, schema, { path: [], onUnknown: (field) => unknown.push(field) })
  const copy = isWritten && isRecord(whole) ? withoutStatus(whole) : whole
  const warnings = unknownProblems(unknown, ref, (path) => otherVersion(versions, { group, version }, path))
  const wrong = [...mismatches(copy, schema)]
  if (isChecked(copy, wrong)) return { ok: true, object: withMetadata(copy), problems: warnings }
  const rest = { ...nameOf(object, ref), ...selectionOf(copy, wrong) }
  return { ok: false, rest, problems: [...schemaProblems(wrong, ref), ...warnings] }
}

function withoutStatus({ status: _dropped, ...rest }: Readonly<Record<string, unknown>>): unknown {
  return rest
}

function nameOf({ apiVersion }: KubeObject, { kind, namespace, name }: ObjectRef): KubeObject {
  return { apiVersion, kind, metadata: { name, namespace, labels: {}, annotations: {} } }
}

function selectionOf(copy: unknown, wrong: readonly Mismatch[]): Readonly<{ spec?: unknown }> {
  const spec = isRecord(copy) && isRecord(copy['spec']) ? copy['spec'] : {}
  const isWrong = wrong.some(({ path: [section = 'spec', field = 'nodeSelectors'] }) => {
    return section === 'spec' && field === 'nodeSelectors'
  })
  return isWrong ? {} : { spec: { nodeSelectors: spec['nodeSelectors'] } }
}

/** An object that passed schema validation. Its metadata may be partial, because a manifest can omit labels. */
type Checked = Omit<KubeObject, 'metadata'> &
  Readonly<{ apiVersion: string; kind: string; metadata: Partial<ObjectMeta> & Readonly<{ name: string }> }>

/** Narrows a value to the type that its schema describes if there are no violations. */
function isChecked(_copy: unknown, wrong: readonly Mismatch[]): _copy is Checked {
  return wrong.length === 0
}

function withMetadata({ metadata, ...sections }: Checked): KubeObject {
  return { ...sections, metadata: { namespace: '', labels: {}, annotations: {}, ...metadata } }
}

function refOfUnchecked(object: unknown): ObjectRef {
  const [namespace, name] = [textAt(object, 'metadata', 'namespace'), textAt(object, 'metadata', 'name')]
  return { kind: textAt(object, 'kind'), namespace, name }
}

function unknownKind(kind: string, { group, version }: GroupVersion, object: ObjectRef): Problem | undefined {
  const problem = (field: string, message: string): Problem => {
    return { severity: 'error', object, field, code: 'unknownKind', message, transient: false }
  }
  const homes = Object.entries(CRD_SCHEMAS).filter(([, kinds]) => Object.hasOwn(kinds, kind))
  const versions = homes.flatMap(([home, kinds]) => Object.keys(kinds[kind] ?? {}).map((name) => `${home}/${name}`))
  if (versions.includes(`${group}/${version}`)) return undefined
  if (versions.length > 0) {
    const right = versions.join(' or ')
    return problem('apiVersion', `${kind} has no version ${group}/${version}; use ${right}`)
  }
  if (kind === 'AddressPool') return problem('kind', ADDRESS_POOL)
  const kinds = Object.keys(CRD_SCHEMAS[group] ?? {})
  const meant = nearest(kind, kinds)
  const advice = meant ? `did you mean ${meant}?` : `use one of ${kinds.join(', ')}`
  return problem('kind', `${group} has no kind ${kind.slice(0, 64)}; ${advice}`)
}

const ADDRESS_POOL =
  'AddressPool was replaced by IPAddressPool; move its spec.addresses to an IPAddressPool, ' +
  'and announce that with an L2Advertisement (protocol layer2) or a BGPAdvertisement (protocol bgp)'

/** Adds the ObjectMeta schema to a CRD schema, because CRDs leave metadata validation to the API server. */
function withRulesForMetadata(crd: Structural = { type: 'object' }): Structural {
  return {
    ...crd,
    properties: { ...crd.properties, metadata: OBJECT_META },
    required: [...(crd.required ?? []), 'metadata'],
  }
}

function otherVersion(
  versions: Readonly<Record<string, Structural>>,
  { group, version }: GroupVersion,
  path: FieldPath,
): string | undefined {
  const others = Object.entries(versions).filter(([name]) => name !== version)
  const match = others.find(([, schema]) => schemaAt(schema, path) !== undefined)
  return match && `${group}/${match[0]}`
}
