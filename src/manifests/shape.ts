// SPDX-License-Identifier: Apache-2.0
/** Describes why a manifest lacks a valid apiVersion, kind or metadata, which every Kubernetes object must have. */

import type { Diagnostic } from '../lib/diagnostic.ts'
import type { KubeObject, ObjectMeta } from '../lib/object.ts'
import type { ObjectRef } from '../lib/problem.ts'
import { type Fields, isRecord, textsOf } from '../lib/unchecked.ts'
import type { ManifestCode } from './codes.ts'
import { isClusterScoped, isMetallb, isOurs } from './kinds.ts'
import { quoted } from './text.ts'

export type Misshapen = Diagnostic<ManifestCode> & Readonly<{ object: ObjectRef; field: string }>
export type Shaped = Readonly<{ ok: true; object: KubeObject }> | Readonly<{ ok: false; flaw: Misshapen }>

/**
 * Validates the apiVersion, kind and metadata of a parsed document and returns it as a Kubernetes object. `namespace`
 * is the default for metallb.io objects.
 */
export function toObject(value: unknown, namespace: string): Shaped {
  if (!isRecord(value)) return nothing('', `this document is ${nameOfType(value)}; expected a Kubernetes object`)
  const { apiVersion, kind, metadata } = value
  if (!isText(apiVersion)) return nothing('apiVersion', `${lacking('apiVersion', value)} for example \`v1\``)
  if (!isText(kind)) return nothing('kind', `${lacking('kind', value)} for example \`Service\``)
  if (!isRecord(metadata)) return nothing('metadata', `${lacking('metadata', value)} the name of this ${kind} in it`)
  const place = placeOf({ apiVersion, kind, metadata }, namespace)
  if (!place.ok) return place
  const rest = restOf(place.ref, metadata)
  if (!rest.ok) return rest
  // The remaining metadata of a MetalLB object is kept for schema validation. That of other objects is never read.
  const unread = isOurs(apiVersion) ? metadata : {}
  const meta: ObjectMeta = { ...unread, name: place.ref.name, namespace: place.ref.namespace, ...rest.meta }
  return { ok: true, object: { ...value, apiVersion, kind, metadata: meta } }
}

function nothing(field: string, message: string): Shaped {
  return { ok: false, flaw: { object: { kind: '', namespace: '', name: '' }, field, code: 'notAnObject', message } }
}

function lacking(field: string, value: Fields): string {
  const found = value[field]
  if (found === undefined || found === null || found === '') return `${field} is missing; expected`
  return `${field} is ${JSON.stringify(found).slice(0, 80)}; expected`
}

function nameOfType(value: unknown): string {
  if (Array.isArray(value)) return 'a list'
  return typeof value === 'string' ? 'text' : `a ${typeof value}`
}

function isText(value: unknown): value is string {
  return typeof value === 'string' && value !== ''
}

type Head = Readonly<{ apiVersion: string; kind: string; metadata: Fields }>
type Refused = Readonly<{ ok: false; flaw: Misshapen }>

function placeOf({ apiVersion, kind, metadata }: Head, ours: string): { ok: true; ref: ObjectRef } | Refused {
  const clusterScoped = isClusterScoped(apiVersion, kind)
  const fallback = isMetallb(apiVersion) ? ours : 'default'
  const namespace = clusterScoped ? '' : (metadata['namespace'] ?? fallback)
  const name = metadata['name'] ?? ''
  const ref = { kind, namespace: shown(namespace), name: shown(name) }
  const refuse = (field: string, code: ManifestCode, message: string): Refused => {
    return { ok: false, flaw: { object: ref, field: `metadata.${field}`, code, message } }
  }
  if (name === '' && isText(metadata['generateName']))
    return refuse('generateName', 'noName', `generateName makes a new ${kind} at each reading; give it a metadata.name`)
  if (name === '') return refuse('name', 'noName', `this ${kind} has no metadata.name`)
  if (!isText(name) || !isName(name, kind)) return refuse('name', 'invalidName', badName(name, kind))
  if (!clusterScoped && (!isText(namespace) || !DNS_LABEL.test(namespace)))
    return refuse('namespace', 'invalidName', badName(namespace, 'Namespace'))
  return { ok: true, ref: { kind, namespace: ref.namespace, name } }
}

function shown(value: unknown): string {
  return typeof value === 'string' ? value : JSON.stringify(value)
}

// These match RFC 1123 labels as Kubernetes validates them. A subdomain is a sequence of labels joined by dots.
const DNS_LABEL = /^[a-z0-9](?:[-a-z0-9]{0,61}[a-z0-9])?$/
const DNS_SUBDOMAIN = /^[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*$/

/** Reports whether a name is valid: a DNS label for a Service, and a DNS subdomain for all other relevant kinds. */
function isName(name: string, kind: string): boolean {
  return kind === 'Service' ? DNS_LABEL.test(name) : name.length <= 253 && DNS_SUBDOMAIN.test(name)
}

function badName(name: unknown, kind: string): string {
  const quote = typeof name === 'number' || typeof name === 'boolean' ? '; put it in quotes to make it text' : ''
  const found = JSON.stringify(typeof name === 'string' ? name.slice(0, 80) : name).slice(0, 82)
  return `${found} is no name for a ${kind}: expected lower case letters, digits and hyphens${quote}`
}

type Rest = Omit<ObjectMeta, 'name' | 'namespace'>

function restOf(object: ObjectRef, metadata: Fields): { ok: true; meta: Rest } | Refused {
  for (const field of ['labels', 'annotations']) {
    const map = metadata[field] ?? {}
    if (!isRecord(map))
      return invalid(object, field, `metadata.${field} is ${nameOfType(map)}; expected keys with text`)
    const wrong = Object.entries(map).find(([, value]) => typeof value !== 'string')
    if (!wrong) continue
    const [key, value] = wrong
    const message = `metadata.${field} ${quoted(key)} is ${JSON.stringify(value)?.slice(0, 80)}; expected text, so put it in quotes`
    return invalid(object, `${field}[${JSON.stringify(key)}]`, message)
  }
  return {
    ok: true,
    meta: {
      labels: textsOf(metadata['labels']),
      annotations: textsOf(metadata['annotations']),
      ...(isText(metadata['creationTimestamp']) && { creationTimestamp: metadata['creationTimestamp'] }),
      ...(isText(metadata['deletionTimestamp']) && { deletionTimestamp: metadata['deletionTimestamp'] }),
      ...(isText(metadata['uid']) && { uid: metadata['uid'] }),
      ...(isText(metadata['resourceVersion']) && { resourceVersion: metadata['resourceVersion'] }),
    },
  }
}

function invalid(object: ObjectRef, field: string, message: string): Refused {
  return { ok: false, flaw: { object, field: `metadata.${field}`, code: 'invalidMetadata', message } }
}
