// SPDX-License-Identifier: Apache-2.0
/**
 * Extracts the Kubernetes objects from a parsed YAML or JSON document: flattens Lists, validates type metadata and
 * schema, and applies defaults.
 */

import { createProblemWithoutObject, type ObjectRef, type Problem } from '../lib/config-problem.ts'
import { buildObjectKey, getUnvalidatedRef, type KubeObject, toObjectRef } from '../lib/kube-object.ts'
import { isRecord, type UnstructuredObject } from '../lib/unstructured.ts'
import { quoteForMessage } from './decode-text.ts'
import { type EmbeddedAnnotations, findEmbeddedAnnotations } from './embedded-annotations.ts'
import { findIntendedClusterScopedKind, findIntendedType, isClusterScoped, isMetallbIoGroup } from './kinds.ts'
import { applyKustomize, type KustomizeEffects } from './kustomize-effects.ts'
import { OBJECT_META_SCHEMA } from './object-meta-schema.ts'
import { isList } from './parse-documents.ts'
import { type FieldPath, pruneAndDefault, type StructuralSchema, type UnknownField } from './prune-and-default.ts'
import { toUnknownFieldProblems } from './schema-problems.ts'
import { type ParseObjectResult, parseKubeObject } from './type-meta.ts'
import {
  checkForPlaceholders,
  hasLoadBalancerType,
  isMetallbRelated,
  mayDefineNodeOrNamespace,
  NON_KUBERNETES_DOCUMENTS_LABEL,
} from './unrelated-and-template-documents.ts'
import { validateAgainstCrdSchema } from './validate-against-crd.ts'

/**
 * A Kubernetes object extracted from a manifest. If it is invalid, `object` is null and `rest` holds its valid parts
 * (see validate-against-crd.ts).
 */
export type ExtractedObject = Readonly<{ key: string; ref: ObjectRef; object: KubeObject | null; rest?: KubeObject }>

/**
 * Result of extracting one item. `broken` means that the item has no readable name, so it is unknown which object is
 * missing. `foreign` names the kind, such as `apps/v1 Deployment`, of an irrelevant object, which is not validated.
 */
type ExtractionResult = Readonly<{
  extracted?: ExtractedObject
  problems?: readonly Problem[]
  foreign?: string
  embeddedAnnotations?: readonly EmbeddedAnnotations[]
  broken?: true
}>

/**
 * Options for extracting objects from manifests. `namespace` is MetalLB's namespace, which metallb.io objects must be
 * in and default to. `isRelevantKind` selects the kinds to extract; by default, all are.
 */
export type ExtractOptions = Readonly<{
  namespace: string
  isRelevantKind?: (apiVersion: string, kind: string) => boolean
  /**
   * Whether files may contain arbitrary YAML. Documents unrelated to MetalLB are then counted but not validated (see
   * unrelated-and-template-documents.ts).
   */
  allowForeignDocuments?: boolean
  /** Matches the text of further documents and objects that are not to be treated as unrelated. */
  relevantTextPattern?: RegExp | undefined
  /** The CustomResourceDefinitions of the cluster from which the objects were exported (see installed-crds.ts). */
  installedCrds?: readonly KubeObject[]
  /** It is set if the file reaches the cluster through kustomize. */
  kustomize?: KustomizeEffects | undefined
}>

/** Yields the extraction result and path of each Kubernetes object in a parsed document. Never throws. */
export function* extractObjects(
  value: unknown,
  options: ExtractOptions,
): Generator<ExtractionResult & { path: FieldPath }> {
  for (const { item, path } of flattenList(value)) {
    const rendered = options.kustomize
      ? applyKustomize(item, options.kustomize, options.namespace)
      : { item, warnings: [] }
    const result = extractItem(rendered.item, options)

    const object = result.extracted?.ref
    const warnings = object ? rendered.warnings.map((warning) => ({ ...warning, object })) : []
    yield { ...result, problems: [...warnings, ...(result.problems ?? [])], path }
  }
}

/**
 * Classifies one document or item of a List as foreign, unrendered, broken or in the wrong namespace. Any other item is
 * validated against its schema and extracted.
 */
function extractItem(
  item: unknown,
  { namespace, isRelevantKind, allowForeignDocuments = false, relevantTextPattern, installedCrds }: ExtractOptions,
): ExtractionResult {
  // The outer List has been flattened already, so this List is nested in it.
  if (isList(item)) {
    if (!allowForeignDocuments || item.items.some(isMetallbRelated)) return NESTED_LIST_RESULT
    return { foreign: NON_KUBERNETES_DOCUMENTS_LABEL }
  }

  const typeProblem = checkForMistypedObject(item)
  if (typeProblem) return { ...(typeProblem.severity === 'error' && { broken: true }), problems: [typeProblem] }

  const foreignKind = isRelevantKind ? getForeignKind(item, isRelevantKind) : undefined
  if (foreignKind !== undefined) {
    return { foreign: foreignKind, embeddedAnnotations: allowForeignDocuments ? findEmbeddedAnnotations(item) : [] }
  }

  // If files may contain arbitrary YAML, an item of ours may be a template that still has placeholders.
  const isOurs = !allowForeignDocuments || [item].flat().some(isMetallbRelated)
  const mayBeTemplate = allowForeignDocuments && isOurs && isRecord(item)
  const unrenderedReason = mayBeTemplate ? checkForPlaceholders(item) : null
  const parsed = parseKubeObject(item, namespace)
  if (unrenderedReason !== null) return { problems: [createUnrenderedProblem(item, parsed, unrenderedReason)] }

  // An unrelated document that is not a Kubernetes object, such as Helm values, may still ask for a LoadBalancer
  // Service. Only the location of that request is kept. The annotations are left out, because a problem with an
  // annotation can only be reported on a Kubernetes object.
  const isUnrelatedYaml = !parsed.ok && !isOurs && !resemblesRelevantObject(item, relevantTextPattern)
  if (isUnrelatedYaml) {
    return {
      foreign: NON_KUBERNETES_DOCUMENTS_LABEL,
      embeddedAnnotations: findEmbeddedAnnotations(item).map((embedded) => ({ ...embedded, annotations: {} })),
    }
  }
  if (!parsed.ok) return { broken: true, problems: [{ severity: 'error', transient: false, ...parsed.error }] }

  const namespaceProblem = checkNamespace(parsed.object, namespace)
  if (namespaceProblem) return { problems: [namespaceProblem] }

  const ref = toObjectRef(parsed.object)
  const { problems, ...checked } = validateAgainstCrdSchema(parsed.object, ref, { dropStatus: true, installedCrds })
  const usable = checked.ok ? { object: checked.object } : { object: null, rest: checked.rest }
  const extracted = { key: buildObjectKey(ref.kind, ref.namespace, ref.name), ref, ...usable }
  return { extracted, problems: [...problems, ...checkUnknownCoreFields(item, ref)] }
}

/** Reports an object that MetalLB reads, or a List of such objects, that a typo would make pass as unrelated. */
function checkForMistypedObject(item: unknown): Problem | undefined {
  if (!isRecord(item)) return undefined
  const { apiVersion, kind, items } = item
  if (typeof apiVersion !== 'string' || typeof kind !== 'string') return undefined

  const hasOurItems = Array.isArray(items) && items.some(isMetallbRelated)
  const intended = hasOurItems ? 'kind List' : findIntendedType(apiVersion, kind, asksForLoadBalancer(item))
  if (!intended) return undefined

  const message = `${quoteForMessage(apiVersion)} has no kind ${quoteForMessage(kind)}. Use ${intended}.`

  // Nodes register themselves, so a Node in a file is usually not meant to be applied.
  const severity = findIntendedClusterScopedKind(apiVersion, kind) === 'Node' ? 'warning' : 'error'
  return { ...createProblemWithoutObject(severity, 'unknownKind', message), object: getUnvalidatedRef(item) }
}

/** Reports whether an object has the type LoadBalancer, even if it misspells the field `type`. */
function asksForLoadBalancer({ spec }: UnstructuredObject): boolean {
  return isRecord(spec) && Object.values(spec).includes('LoadBalancer')
}

/**
 * Reports whether an item looks like a Node, a Namespace, or an object whose JSON matches the pattern. The item must
 * have `metadata` or `spec`, because Helm values and Kustomizations may mention the same words.
 */
function resemblesRelevantObject(item: unknown, pattern: RegExp | undefined): boolean {
  const looksLikeObject = isRecord(item) && ('kind' in item || 'Kind' in item) && ('metadata' in item || 'spec' in item)
  if (!looksLikeObject) return false

  const text = JSON.stringify(item)
  return mayDefineNodeOrNamespace(text) || Boolean(pattern?.test(text))
}

function createUnrenderedProblem(item: unknown, parsed: ParseObjectResult, message: string): Problem {
  const { kind = '' } = isRecord(item) ? item : {}
  const object = parsed.ok ? toObjectRef(parsed.object) : { kind: String(kind), namespace: '', name: '' }
  return { severity: 'warning', object, field: '', code: 'unrendered', message, transient: false }
}

/**
 * Returns the apiVersion and kind of an irrelevant object, such as `apps/v1 Deployment`. Returns undefined if the kind
 * is relevant, or if the item has no apiVersion or kind.
 */
function getForeignKind(
  item: unknown,
  isRelevantKind: NonNullable<ExtractOptions['isRelevantKind']>,
): string | undefined {
  if (!isRecord(item)) return undefined

  const { apiVersion, kind } = item
  if (typeof apiVersion !== 'string' || apiVersion === '') return undefined
  if (typeof kind !== 'string' || kind === '') return undefined

  return isRelevantKind(apiVersion, kind) ? undefined : `${apiVersion} ${kind}`
}

/**
 * Yields the items of a List, or the value itself. Items of a typed list inherit its apiVersion and kind. As in
 * kubectl, nested Lists are not flattened.
 */
export function* flattenList(value: unknown): Generator<{ item: unknown; path: FieldPath }> {
  if (!isList(value)) {
    yield { item: value, path: [] }
    return
  }

  const { apiVersion } = value
  const kind = value.kind.slice(0, -'List'.length)
  const defaults = kind === '' ? {} : { apiVersion, kind }
  for (const [index, item] of value.items.entries()) {
    yield { item: isRecord(item) ? { ...defaults, ...item } : item, path: ['items', index] }
  }
}

const NESTED_LIST_MESSAGE =
  'This List is nested in another List, which kubectl does not support. Move its items to the outer List.'
const NESTED_LIST_RESULT: ExtractionResult = {
  broken: true,
  problems: [{ ...createProblemWithoutObject('error', 'notAnObject', NESTED_LIST_MESSAGE), field: 'kind' }],
}

/** Reports unknown fields of a LoadBalancer Service, a Node or a Namespace, such as `labels` outside of metadata. */
function checkUnknownCoreFields(item: unknown, ref: ObjectRef): readonly Problem[] {
  const isLoadBalancer =
    ref.kind === 'Service' && isRecord(item) && (asksForLoadBalancer(item) || hasLoadBalancerType(item))
  if (!isLoadBalancer && !isClusterScoped('v1', ref.kind)) return []

  const unknown: UnknownField[] = []
  const schema = isLoadBalancer ? SERVICE_SCHEMA : METADATA_ONLY_SCHEMA
  pruneAndDefault(item, schema, { path: [], onUnknown: (field) => unknown.push(field) })
  return toUnknownFieldProblems(unknown, ref, () => undefined)
}

/** Builds an object schema from space-separated field names. Only the fields in `checked` have a nested schema. */
function buildObjectSchema(names: string, checked: StructuralSchema['properties'] = {}): StructuralSchema {
  const fields = names.split(' ').map((name) => [name, { type: 'string' }] as const)
  return { type: 'object', properties: { ...Object.fromEntries(fields), ...checked } }
}

const METADATA_ONLY_SCHEMA = buildObjectSchema('apiVersion kind spec status', { metadata: OBJECT_META_SCHEMA })
const SERVICE_PORT_SCHEMA = buildObjectSchema('appProtocol name nodePort port protocol targetPort')
const SERVICE_SCHEMA = buildObjectSchema('apiVersion kind status', {
  metadata: OBJECT_META_SCHEMA,
  spec: buildObjectSchema(
    'allocateLoadBalancerNodePorts clusterIP clusterIPs externalIPs externalName externalTrafficPolicy healthCheckNodePort internalTrafficPolicy ipFamilies ipFamilyPolicy loadBalancerClass loadBalancerIP loadBalancerSourceRanges publishNotReadyAddresses selector sessionAffinity sessionAffinityConfig trafficDistribution type',
    { ports: { type: 'array', items: SERVICE_PORT_SCHEMA } },
  ),
})

function checkNamespace(object: KubeObject, namespace: string): Problem | undefined {
  if (!isMetallbIoGroup(object.apiVersion) || object.metadata.namespace === namespace) return undefined
  return {
    severity: 'error',
    object: toObjectRef(object),
    field: 'metadata.namespace',
    code: 'wrongNamespace',
    message: `${object.kind} ${object.metadata.name} is in namespace ${object.metadata.namespace} but only takes effect in ${namespace}. Move it there, or set --namespace if MetalLB runs in another namespace.`,
    transient: false,
  }
}
