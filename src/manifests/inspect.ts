// SPDX-License-Identifier: Apache-2.0
/**
 * Extracts the Kubernetes objects from a parsed YAML or JSON document: flattens Lists, validates type metadata and
 * schema, and applies defaults.
 */
import { type KubeObject, keyOf, refOf } from '../lib/object.ts'
import { generalProblem, type ObjectRef, type Problem } from '../lib/problem.ts'
import { isRecord } from '../lib/unchecked.ts'
import { isMetallb } from './kinds.ts'
import { isMeantForUs, OTHER_DOCUMENTS, unrendered } from './mixed.ts'
import { OBJECT_META } from './object-meta.ts'
import { validateStructure } from './schema.ts'
import { unknownProblems } from './schema-problems.ts'
import { type Shaped, toObject } from './shape.ts'
import { conform, type FieldPath, type Structural, type UnknownField } from './structural.ts'

/**
 * A Kubernetes object extracted from a manifest. If it is invalid, `object` is null and `rest` holds its valid parts
 * (see schema.ts).
 */
export type Find = Readonly<{ key: string; ref: ObjectRef; object: KubeObject | null; rest?: KubeObject }>

/**
 * Result of extracting one item. `broken` means that the item has no readable name, so it is unknown which object is
 * missing. `foreign` names the kind, such as `apps/v1 Deployment`, of an irrelevant object, which is not validated.
 */
type Inspection = Readonly<{ find?: Find; problems?: readonly Problem[]; foreign?: string; broken?: true }>

/**
 * Options for extracting objects from manifests. `namespace` is MetalLB's namespace, which metallb.io objects must be
 * in and default to. `isRelevantKind` selects the kinds to extract; by default, all are.
 */
export type InspectOptions = Readonly<{
  namespace: string
  reads?: (apiVersion: string, kind: string) => boolean
  /**
   * Whether files may contain arbitrary YAML. Documents unrelated to MetalLB are then counted but not validated (see
   * foreign-documents.ts).
   */
  isMixed?: boolean
}>

/** Yields the extraction result and path of each Kubernetes object in a parsed document. Never throws. */
export function* inspect(value: unknown, options: InspectOptions): Generator<Inspection & { path: FieldPath }> {
  for (const { item, path } of flatten(value)) yield { ...lookAt(item, options), path }
}

function lookAt(item: unknown, { namespace, reads, isMixed = false }: InspectOptions): Inspection {
  if (isList(item)) return !isMixed || item.items.some(isMeantForUs) ? LIST_IN_LIST : { foreign: OTHER_DOCUMENTS }
  const stray = reads ? foreignTo(item, reads) : undefined
  if (stray !== undefined) return { foreign: stray }
  const isMeant = !isMixed || isMeantForUs(item)
  const obstacle = isMixed && isMeant && isRecord(item) ? unrendered(item) : null
  const shaped = toObject(item, namespace)
  if (obstacle !== null) return { problems: [unrenderedProblem(item, shaped, obstacle)] }
  if (!shaped.ok && !isMeant) return { foreign: OTHER_DOCUMENTS }
  if (!shaped.ok) return { broken: true, problems: [{ severity: 'error', transient: false, ...shaped.flaw }] }
  const stranger = wrongNamespace(shaped.object, namespace)
  if (stranger) return { problems: [stranger] }
  const ref = refOf(shaped.object)
  const { problems, ...checked } = validateStructure(shaped.object, ref, { isWritten: true })
  const usable = checked.ok ? { object: checked.object } : { object: null, rest: checked.rest }
  const find = { key: keyOf(ref.kind, ref.namespace, ref.name), ref, ...usable }
  return { find, problems: [...problems, ...strangeFields(item, ref)] }
}

function unrenderedProblem(item: unknown, shaped: Shaped, message: string): Problem {
  const { kind = '' } = isRecord(item) ? item : {}
  const object = shaped.ok ? refOf(shaped.object) : { kind: String(kind), namespace: '', name: '' }
  return { severity: 'warning', object, field: '', code: 'unrendered', message, transient: false }
}

function foreignTo(item: unknown, reads: NonNullable<InspectOptions['reads']>): string | undefined {
  if (!isRecord(item)) return undefined
  const { apiVersion, kind } = item
  if (typeof apiVersion !== 'string' || typeof kind !== 'string' || apiVersion === '' || kind === '') return undefined
  return reads(apiVersion, kind) ? undefined : `${apiVersion} ${kind}`
}

type Items = Readonly<Record<string, unknown>> & Readonly<{ kind: string; items: readonly unknown[] }>

/** Reports whether a value is a `kind: List` or a typed list response such as ServiceList. */
function isList(value: unknown): value is Items {
  return (
    isRecord(value) &&
    typeof value['kind'] === 'string' &&
    value['kind'].endsWith('List') &&
    Array.isArray(value['items'])
  )
}

/**
 * Yields the items of a List, or the value itself. Items of a typed list inherit its apiVersion and kind. As in
 * kubectl, nested Lists are not flattened.
 */
function* flatten(value: unknown): Generator<{ item: unknown; path: FieldPath }> {
  if (!isList(value)) {
    yield { item: value, path: [] }
    return
  }
  const { apiVersion } = value
  const kind = value.kind.slice(0, -'List'.length)
  const defaults = kind === '' ? {} : { apiVersion, kind }
  for (const [index, item] of value.items.entries())
    yield { item: isRecord(item) ? { ...defaults, ...item } : item, path: ['items', index] }
}

const NESTED = 'a List stands in a List, and kubectl opens only the outer one; move the items up'
const LIST_IN_LIST: Inspection = {
  broken: true,
  problems: [{ ...generalProblem('error', 'notAnObject', NESTED), field: 'kind' }],
}

/** Reports unknown fields of a LoadBalancer Service, such as `annotations` outside of metadata. */
function strangeFields(item: unknown, ref: ObjectRef): readonly Problem[] {
  if (!isRecord(item) || ref.kind !== 'Service' || !isRecord(item['spec']) || item['spec']['type'] !== 'LoadBalancer')
    return []
  const unknown: UnknownField[] = []
  conform(item, SERVICE, { path: [], onUnknown: (field) => unknown.push(field) })
  return unknownProblems(unknown, ref, () => undefined)
}

/** Builds an object schema from space-separated field names. Only the fields in `checked` have a nested schema. */
function mapOf(names: string, checked: Structural['properties'] = {}): Structural {
  const fields = names.split(' ').map((name) => [name, { type: 'string' }] as const)
  return { type: 'object', properties: { ...Object.fromEntries(fields), ...checked } }
}

const PORT = mapOf('appProtocol name nodePort port protocol targetPort')
const SERVICE = mapOf('apiVersion kind status', {
  metadata: OBJECT_META,
  spec: mapOf(
    'allocateLoadBalancerNodePorts clusterIP clusterIPs externalIPs externalName externalTrafficPolicy healthCheckNodePort internalTrafficPolicy ipFamilies ipFamilyPolicy loadBalancerClass loadBalancerIP loadBalancerSourceRanges publishNotReadyAddresses selector sessionAffinity sessionAffinityConfig trafficDistribution type',
    { ports: { type: 'array', items: PORT } },
  ),
})

function wrongNamespace(object: KubeObject, namespace: string): Problem | undefined {
  if (!isMetallb(object.apiVersion) || object.metadata.namespace === namespace) return undefined
  return {
    severity: 'error',
    object: refOf(object),
    field: 'metadata.namespace',
    code: 'wrongNamespace',
    message: `${object.kind} ${object.metadata.name} is in namespace ${object.metadata.namespace} but only counts in ${namespace}; move it there, or set --namespace if MetalLB runs elsewhere`,
    transient: false,
  }
}
