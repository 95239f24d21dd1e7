// SPDX-License-Identifier: Apache-2.0
/** Validates the apiVersion, kind and metadata of a manifest, which every Kubernetes object must have. */

import type { ObjectRef } from '../lib/config-problem.ts'
import type { Diagnostic } from '../lib/diagnostic.ts'
import type { KubeObject, ObjectMeta } from '../lib/kube-object.ts'
import { DNS_LABEL, DNS_SUBDOMAIN } from '../lib/object-names.ts'
import { isRecord, toStringMap, type UnstructuredObject } from '../lib/unstructured.ts'
import { MAX_QUOTED_CHARS, quoteForMessage } from './decode-text.ts'
import { isClusterScoped, isMetallbCrdGroup, isMetallbIoGroup } from './kinds.ts'
import type { ManifestProblemCode } from './problem-codes.ts'

type InvalidObject = Diagnostic<ManifestProblemCode> & Readonly<{ object: ObjectRef; field: string }>
export type ParseObjectResult =
  Readonly<{ ok: true; object: KubeObject }> | Readonly<{ ok: false; error: InvalidObject }>

/**
 * Validates the apiVersion, kind and metadata of a parsed document and returns it as a Kubernetes object. `namespace`
 * is the default for metallb.io objects.
 */
export function parseKubeObject(value: unknown, namespace: string): ParseObjectResult {
  if (!isRecord(value)) {
    return createNotAnObjectError('', `This document is ${describeType(value)}, but must be a Kubernetes object.`)
  }

  const { apiVersion, kind, metadata } = value
  if (!isNonEmptyString(apiVersion)) {
    return createNotAnObjectError(
      'apiVersion',
      `${describeMissingField('apiVersion', value)} Set it to an API version such as v1.`,
    )
  }
  if (!isNonEmptyString(kind)) {
    return createNotAnObjectError('kind', `${describeMissingField('kind', value)} Set it to a kind such as Service.`)
  }
  if (!isRecord(metadata)) {
    return createNotAnObjectError(
      'metadata',
      `${describeMissingField('metadata', value)} Write a map that contains the name of this ${kind}.`,
    )
  }

  const identity = parseObjectRef({ apiVersion, kind, metadata }, namespace)
  if (!identity.ok) return identity

  const rest = parseOptionalMetadata(identity.ref, metadata)
  if (!rest.ok) return rest

  // The remaining metadata of a MetalLB object is kept for schema validation. For other objects, it is never read.
  const extraMetadata = isMetallbCrdGroup(apiVersion) ? metadata : {}
  const meta: ObjectMeta = {
    ...extraMetadata,
    name: identity.ref.name,
    namespace: identity.ref.namespace,
    ...rest.meta,
  }
  return { ok: true, object: { ...value, apiVersion, kind, metadata: meta } }
}

function createNotAnObjectError(field: string, message: string): ParseObjectResult {
  return { ok: false, error: { object: { kind: '', namespace: '', name: '' }, field, code: 'notAnObject', message } }
}

function describeMissingField(field: string, value: UnstructuredObject): string {
  const found = value[field]
  if (found === undefined || found === null || found === '') return `The field ${field} is missing.`
  return `The field ${field} has the invalid value ${JSON.stringify(found).slice(0, MAX_QUOTED_CHARS)}.`
}

function describeType(value: unknown): string {
  if (Array.isArray(value)) return 'a list'
  return typeof value === 'string' ? 'text' : `a ${typeof value}`
}

function isNonEmptyString(value: unknown): value is string {
  return typeof value === 'string' && value !== ''
}

type ObjectHeader = Readonly<{ apiVersion: string; kind: string; metadata: UnstructuredObject }>
type ParseFailure = Readonly<{ ok: false; error: InvalidObject }>

function parseObjectRef(
  { apiVersion, kind, metadata }: ObjectHeader,
  metallbNamespace: string,
): { ok: true; ref: ObjectRef } | ParseFailure {
  const clusterScoped = isClusterScoped(apiVersion, kind)
  const fallback = isMetallbIoGroup(apiVersion) ? metallbNamespace : 'default'
  const namespace = clusterScoped ? '' : (metadata['namespace'] ?? fallback)
  const name = metadata['name'] ?? ''
  const ref = { kind, namespace: toDisplayString(namespace), name: toDisplayString(name) }

  const fail = (field: string, code: ManifestProblemCode, message: string): ParseFailure => {
    return { ok: false, error: { object: ref, field: `metadata.${field}`, code, message } }
  }

  if (name === '' && isNonEmptyString(metadata['generateName'])) {
    return fail(
      'generateName',
      'noName',
      `generateName would create a new ${kind} each time the file is read. Set metadata.name instead.`,
    )
  }
  if (name === '') return fail('name', 'noName', `This ${kind} has no name. Set metadata.name.`)
  if (!isNonEmptyString(name) || !isValidName(name, kind)) {
    return fail('name', 'invalidName', describeInvalidName(name, kind))
  }

  if (!clusterScoped && (!isNonEmptyString(namespace) || !DNS_LABEL.test(namespace))) {
    return fail('namespace', 'invalidName', describeInvalidName(namespace, 'Namespace'))
  }

  return { ok: true, ref: { kind, namespace: ref.namespace, name } }
}

function toDisplayString(value: unknown): string {
  return typeof value === 'string' ? value : JSON.stringify(value)
}

/** Reports whether a name is valid: a DNS label for a Service, and a DNS subdomain for all other relevant kinds. */
function isValidName(name: string, kind: string): boolean {
  return kind === 'Service' ? DNS_LABEL.test(name) : DNS_SUBDOMAIN.test(name)
}

function describeInvalidName(name: unknown, kind: string): string {
  const shortened = typeof name === 'string' ? name.slice(0, MAX_QUOTED_CHARS) : name
  const found = JSON.stringify(shortened).slice(0, MAX_QUOTED_CHARS + '""'.length)
  const needsQuotes = typeof name === 'number' || typeof name === 'boolean'
  const hint = needsQuotes ? ' Put the name in quotes to make it a string.' : ''
  return `${found} is not a valid ${kind} name. Use lower-case letters, digits and hyphens.${hint}`
}

type OptionalMetadata = Omit<ObjectMeta, 'name' | 'namespace'>

function parseOptionalMetadata(
  object: ObjectRef,
  metadata: UnstructuredObject,
): { ok: true; meta: OptionalMetadata } | ParseFailure {
  for (const field of ['labels', 'annotations']) {
    const map = metadata[field] ?? {}
    if (!isRecord(map)) {
      return createMetadataError(
        object,
        field,
        `metadata.${field} is ${describeType(map)}, but must be a map of strings.`,
      )
    }

    const invalidEntry = Object.entries(map).find(([, value]) => typeof value !== 'string')
    if (!invalidEntry) continue

    const [key, value] = invalidEntry
    const message = `The value of ${quoteForMessage(key)} is ${JSON.stringify(value)?.slice(0, MAX_QUOTED_CHARS)}, but must be a string. Put it in quotes.`
    return createMetadataError(object, `${field}[${JSON.stringify(key)}]`, message)
  }

  return {
    ok: true,
    meta: {
      labels: toStringMap(metadata['labels']),
      annotations: toStringMap(metadata['annotations']),
      ...(isNonEmptyString(metadata['creationTimestamp']) && { creationTimestamp: metadata['creationTimestamp'] }),
      ...(isNonEmptyString(metadata['deletionTimestamp']) && { deletionTimestamp: metadata['deletionTimestamp'] }),
      ...(Array.isArray(metadata['ownerReferences']) && { ownerReferences: metadata['ownerReferences'] }),
      ...(isNonEmptyString(metadata['uid']) && { uid: metadata['uid'] }),
      ...(isNonEmptyString(metadata['resourceVersion']) && { resourceVersion: metadata['resourceVersion'] }),
    },
  }
}

function createMetadataError(object: ObjectRef, field: string, message: string): ParseFailure {
  return { ok: false, error: { object, field: `metadata.${field}`, code: 'invalidMetadata', message } }
}
