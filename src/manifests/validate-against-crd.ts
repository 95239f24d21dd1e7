// SPDX-License-Identifier: Apache-2.0
/**
 * Validates MetalLB objects from files against the CRD schemas, as the API server does on a write: prunes unknown
 * fields, applies defaults, and checks types, ranges and required fields. The CRDs' CEL rules are enforced by the
 * model, for objects from any source.
 */

import type { ObjectRef, Problem } from '../lib/config-problem.ts'
import { findClosestMatch } from '../lib/did-you-mean.ts'
import { getUnvalidatedRef, type KubeObject, type ObjectMeta } from '../lib/kube-object.ts'
import { isRecord } from '../lib/unstructured.ts'
import { CRD_SCHEMAS } from './crd-schemas.generated.ts'
import { CRD_VALIDATORS } from './crd-validators.generated.ts'
import { type CompiledValidator, findSchemaViolations, type SchemaViolation } from './find-schema-violations.ts'
import { findInstalledField, isLostByPruning } from './installed-crds.ts'
import { isMetallbCrdGroup } from './kinds.ts'
import { withMetadataSchema } from './object-meta-schema.ts'
import {
  type FieldPath,
  findSchemaAtPath,
  pruneAndDefault,
  type StructuralSchema,
  type UnknownField,
} from './prune-and-default.ts'
import { toSchemaProblems, toUnknownFieldProblems } from './schema-problems.ts'

/** Problem codes of CRD schema validation, documented in docs/reference/errors.md. */
export const SCHEMA_PROBLEM_CODES = ['schema', 'unknownField', 'unknownKind'] as const

/** All kinds for which this project defines CRDs. */
export const METALLB_KINDS: ReadonlySet<string> = new Set(Object.values(CRD_SCHEMAS).flatMap(Object.keys))

/**
 * Result of validating an object against its CRD schema. For a valid object, `problems` holds only warnings. For an
 * invalid one, `rest` holds its identity and, if they are valid, its spec.nodeSelectors.
 */
export type SchemaValidationResult =
  | Readonly<{ ok: true; object: KubeObject; problems: Problem[] }>
  | Readonly<{ ok: false; rest: KubeObject; problems: Problem[] }>

type ValidationOptions = Readonly<{ dropStatus?: boolean; installedCrds?: readonly KubeObject[] | undefined }>
type GroupVersion = Readonly<{ group: string; version: string }>

/**
 * Validates a MetalLB object against its CRD schema and returns a copy with defaults applied and unknown fields pruned.
 * Objects of other API groups are returned unchanged. Problems refer to `ref`. With `dropStatus`, the status is removed
 * before validation, as the API server does on a write. With `installedCrds`, an unknown field is not reported if
 * nothing is lost when our CRDs replace those.
 *
 * For an invalid object, the result has only a stub in `rest`, with the object's identity and any valid nodeSelectors.
 */
export function validateAgainstCrdSchema(
  object: KubeObject,
  ref: ObjectRef = getUnvalidatedRef(object),
  { dropStatus = false, installedCrds = [] }: ValidationOptions = {},
): SchemaValidationResult {
  if (!isMetallbCrdGroup(object.apiVersion)) return { ok: true, object, problems: [] }

  const [group = '', version = ''] = object.apiVersion.split('/', 2)
  const kindProblem = checkKindAndVersion(object.kind, { group, version }, ref)
  if (kindProblem) return { ok: false, rest: buildStubObject(object, ref), problems: [kindProblem] }

  const versions = CRD_SCHEMAS[group]?.[object.kind] ?? {}
  const schema = withMetadataSchema(versions[version])
  const unknown: UnknownField[] = []
  const pruned = pruneAndDefault(object, schema, { path: [], onUnknown: (field) => unknown.push(field) })
  const copy = dropStatus && isRecord(pruned) ? withoutStatus(pruned) : pruned

  const findInstalled = (path: FieldPath) => findInstalledField(installedCrds, object, path)
  const warnings = toUnknownFieldProblems(
    unknown.filter((field) => isLostByPruning(field, findInstalled(field.path))),
    ref,
    (path) => findVersionWithField(versions, { group, version }, path),
    (path) => findInstalled(path) !== undefined,
  )

  const violations = findSchemaViolations(copy, schema, getValidator(`${group}/${version}/${object.kind}`))
  if (isValidated(copy, violations)) return { ok: true, object: withMetadata(copy), problems: warnings }
  const rest = { ...buildStubObject(object, ref), ...extractNodeSelectors(copy, violations) }
  return { ok: false, rest, problems: [...toSchemaProblems(violations, ref), ...warnings] }
}

function getValidator(id: string): CompiledValidator {
  const validate = CRD_VALIDATORS[id]
  if (!validate) throw new Error(`${id} has a schema but no validator: run \`make generate\``)
  return validate
}

function withoutStatus({ status: _dropped, ...rest }: Readonly<Record<string, unknown>>): unknown {
  return rest
}

function buildStubObject({ apiVersion }: KubeObject, { kind, namespace, name }: ObjectRef): KubeObject {
  return { apiVersion, kind, metadata: { name, namespace, labels: {}, annotations: {} } }
}

function extractNodeSelectors(copy: unknown, violations: readonly SchemaViolation[]): Readonly<{ spec?: unknown }> {
  const spec = isRecord(copy) && isRecord(copy['spec']) ? copy['spec'] : {}
  // A violation at the root or at `spec` also makes the selectors invalid.
  const hasInvalidSelectors = violations.some(({ path }) => {
    const [section = 'spec', field = 'nodeSelectors'] = path
    return section === 'spec' && field === 'nodeSelectors'
  })
  return hasInvalidSelectors ? {} : { spec: { nodeSelectors: spec['nodeSelectors'] } }
}

/** An object that passed schema validation. Its metadata may be partial, because a manifest can omit labels. */
type ValidatedObject = Omit<KubeObject, 'metadata'> &
  Readonly<{ apiVersion: string; kind: string; metadata: Partial<ObjectMeta> & Readonly<{ name: string }> }>

/** Narrows a value to the type that its schema describes if there are no violations. */
function isValidated(_copy: unknown, violations: readonly SchemaViolation[]): _copy is ValidatedObject {
  return violations.length === 0
}

function withMetadata({ metadata, ...sections }: ValidatedObject): KubeObject {
  return { ...sections, metadata: { namespace: '', labels: {}, annotations: {}, ...metadata } }
}

function checkKindAndVersion(kind: string, { group, version }: GroupVersion, object: ObjectRef): Problem | undefined {
  const createProblem = (field: string, message: string): Problem => {
    return { severity: 'error', object, field, code: 'unknownKind', message, transient: false }
  }

  const groups = Object.entries(CRD_SCHEMAS).filter(([, kinds]) => Object.hasOwn(kinds, kind))
  const versions = groups.flatMap(([groupName, kinds]) =>
    Object.keys(kinds[kind] ?? {}).map((name) => `${groupName}/${name}`),
  )
  if (versions.includes(`${group}/${version}`)) return undefined

  if (versions.length > 0) {
    const supported = versions.join(' or ')
    return createProblem('apiVersion', `${kind} has no version ${group}/${version}. Use ${supported}.`)
  }

  if (kind === 'AddressPool') return createProblem('kind', ADDRESS_POOL_MESSAGE)
  const kinds = Object.keys(CRD_SCHEMAS[group] ?? {})
  const suggestion = findClosestMatch(kind, kinds)
  const hint = suggestion ? `Did you mean ${suggestion}?` : `Use one of ${kinds.join(', ')}.`
  return createProblem('kind', `${group} has no kind ${kind.slice(0, 64)}. ${hint}`)
}

const ADDRESS_POOL_MESSAGE =
  'AddressPool was replaced by IPAddressPool. Move its spec.addresses to an IPAddressPool. ' +
  'Then add an L2Advertisement if the protocol was layer2, or a BGPAdvertisement if it was bgp.'

function findVersionWithField(
  versions: Readonly<Record<string, StructuralSchema>>,
  { group, version }: GroupVersion,
  path: FieldPath,
): string | undefined {
  const others = Object.entries(versions).filter(([name]) => name !== version)
  const match = others.find(([, schema]) => findSchemaAtPath(schema, path) !== undefined)
  return match && `${group}/${match[0]}`
}
