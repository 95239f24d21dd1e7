// SPDX-License-Identifier: Apache-2.0
/**
 * Cache transform: reduces an API object to the fields that the controller and speaker read. The cache may hold ten
 * thousand Services with their EndpointSlices, so everything else is dropped, mostly managedFields, kubectl's
 * last-applied annotation and Pod addresses.
 *
 * For kinds that tenants can write, every cached field is bounded in size (`lib/object-limits.ts`).
 *
 * Nothing is validated here. A field of the wrong type is kept so that the parser can report it by name.
 */

import { type KubeObject, type ObjectMeta, REPLACES } from '../lib/object.ts'
import { type Fields, fieldsOf, isRecord, listAt } from '../lib/unchecked.ts'
import { Limiter, measureEntry, measureJson } from './limiter.ts'
import type { Resource } from './resource.ts'
import { Strings } from './strings.ts'
import { trimEndpointSlice, trimService } from './trim-service.ts'

type Sections = (object: Fields, limiter: Limiter) => Fields

/** Annotation in which kubectl stores a copy of the whole object, doubling its size. */
const LAST_APPLIED = 'kubectl.kubernetes.io/last-applied-configuration'
const SERVICE_NAME = 'kubernetes.io/service-name'
const NONE: Readonly<Record<string, string>> = Object.freeze({})

/**
 * Selects the cached top-level sections of each kind, in addition to metadata. Kinds outside metallb.io that are not
 * listed are kept whole.
 */
const SECTIONS: Readonly<Record<string, Sections>> = {
  Service: trimService,
  EndpointSlice: trimEndpointSlice,
  Node: ({ spec, status }) => ({ ...kept('spec', nodeSpec(spec)), status: nodeStatus(status) }),
  Namespace: () => ({}),
  Secret: only('type', 'data'),
  ConfigMap: only('data'),
  Pod: ({ spec, status }) => ({ spec: pick(spec, ['nodeName']), status: pick(status, POD_STATUS) }),
  IPAddressPool: only('spec', 'status'),
  BGPPeer: only('spec', 'status'),
  ServiceL2Status: only('status'),
  ServiceBGPStatus: only('status'),
  BGPSessionState: only('status'),
  ConfigurationState: only('status'),
  GlobalService: trimGlobalService,
  AddressReservation: only('spec', 'status'),
}
/** Trimmer for the remaining metallb.io kinds, whose status is never read. */
const SPEC_ONLY = only('spec')

/** Prefix of the Node annotations that are cached. CNI plugins write many others and change them often. */
const OURS = 'metallb.io/'
/** Kinds whose annotations are cached. Nodes and BGPPeers keep a subset, and all other kinds keep none. */
const ANNOTATED: ReadonlySet<string> = new Set(['Service', 'Secret', 'GlobalService', 'IPAddressPool'])
/**
 * Matches annotations under metallb.io, its subdomains and the legacy metallb.universe.tf prefix. Only these affect
 * decisions.
 */
const OUR_ANNOTATION = /^(?:(?:[a-z]+\.)?metallb\.io|metallb\.universe\.tf)\//
/**
 * Kinds whose labels are limited because tenants can write them. Nodes are exempt: they often have hundreds of labels,
 * and only administrators and kubelets write them.
 */
const WITH_LIMITED_LABELS: ReadonlySet<string> = new Set(['Service', 'Namespace', 'GlobalService', 'EndpointSlice'])
/** Kinds whose uid is not cached. The uid is needed for Events, and none are recorded for these kinds. */
const WITHOUT_IDENTITY: ReadonlySet<string> = new Set(['EndpointSlice', 'Namespace'])

const POD_STATUS = ['phase', 'podIP', 'podIPs', 'hostIP', 'conditions']
/** Node condition types that are cached. The others are not read and change with every heartbeat. */
const NODE_CONDITIONS: ReadonlySet<unknown> = new Set(['Ready', 'NetworkUnavailable'])

/** Reduces the raw API objects of one resource to the fields that are cached. Use one instance per watched resource. */
export class Trimmer {
  readonly #resource: Resource
  readonly #apiVersion: string
  readonly #sections: Sections
  readonly #strings = new Strings()

  constructor(resource: Resource) {
    const { group, version, kind } = resource
    this.#resource = resource
    this.#apiVersion = group === '' ? version : `${group}/${version}`
    this.#sections = SECTIONS[kind] ?? (group === 'metallb.io' ? SPEC_ONLY : everything)
  }

  /**
   * Returns the cached form of a raw API object, or null if it has no name and therefore cannot come from an API
   * server.
   */
  trim(object: unknown): KubeObject | null {
    const limiter = new Limiter(this.#strings)
    const metadata = this.#metadata(fieldsOf(fieldsOf(object)['metadata']), limiter)
    if (!isRecord(object) || !metadata) return null
    const { kind } = this.#resource
    const sections = this.#sections(object, limiter)
    const { truncated } = limiter
    const marked = truncated.length === 0 ? metadata : { ...metadata, truncated }
    return { apiVersion: this.#apiVersion, kind, metadata: marked, ...sections }
  }

  /** Returns a placeholder for a deleted object of which only the namespace and name are known. */
  ghost(namespace: string, name: string): KubeObject {
    const { kind } = this.#resource
    return { apiVersion: this.#apiVersion, kind, metadata: { name, namespace, labels: NONE, annotations: NONE } }
  }

  #metadata(metadata: Fields, limiter: Limiter): ObjectMeta | null {
    const { name, namespace, resourceVersion, creationTimestamp, deletionTimestamp, uid } = metadata
    if (typeof name !== 'string' || name === '') return null
    const { kind } = this.#resource
    const common = {
      name,
      namespace: typeof namespace === 'string' ? this.#strings.share(namespace) : '',
      labels: this.#labels(metadata['labels'], limiter),
      annotations: this.#annotations(metadata['annotations'], limiter),
      resourceVersion: typeof resourceVersion === 'string' ? resourceVersion : '',
      ...(typeof deletionTimestamp === 'string' && { deletionTimestamp }),
    }
    if (WITHOUT_IDENTITY.has(kind) || typeof uid !== 'string' || typeof creationTimestamp !== 'string') return common
    return { ...common, uid, creationTimestamp }
  }

  #annotations(annotations: unknown, limiter: Limiter): ObjectMeta['annotations'] {
    const { kind } = this.#resource
    if (!ANNOTATED.has(kind) && kind !== 'BGPPeer' && kind !== 'Node') return NONE
    const entries = listTexts(annotations)
    if (kind === 'Node') return this.#share(entries.filter(([key]) => key.startsWith(OURS)))
    const read = entries.filter(([key]) => (kind === 'BGPPeer' ? key === REPLACES : key !== LAST_APPLIED))
    const chosen = limiter.choose('metadata.annotations', read, { measure: measureEntry, isOurs })
    if (chosen !== read && chosen.filter(isOurs).length < read.filter(isOurs).length)
      limiter.mark('metadata.annotations')
    return this.#share(chosen)
  }

  #labels(labels: unknown, limiter: Limiter): ObjectMeta['labels'] {
    const { kind } = this.#resource
    const entries = listTexts(kind === 'EndpointSlice' ? pick(labels, [SERVICE_NAME]) : labels)
    return this.#share(WITH_LIMITED_LABELS.has(kind) ? limiter.allOrNone('metadata.labels', entries) : entries)
  }

  #share(entries: readonly TextEntry[]): Readonly<Record<string, string>> {
    if (entries.length === 0) return NONE
    // Object.fromEntries creates an own property for any key, including `__proto__`.
    return Object.fromEntries(entries.map(([key, value]) => [key, this.#strings.share(value)]))
  }
}

type TextEntry = [key: string, value: string]

/** Returns the entries of a label or annotation map whose values are strings, the only valid type. */
function listTexts(map: unknown): readonly TextEntry[] {
  return Object.entries(fieldsOf(map)).filter((entry): entry is TextEntry => typeof entry[1] === 'string')
}

function isOurs([key]: TextEntry): boolean {
  return OUR_ANNOTATION.test(key)
}

/**
 * Trims a GlobalService. A section that exceeds its limit is dropped entirely; the parser then rejects the spec, or the
 * status is rewritten.
 */
function trimGlobalService({ spec, status }: Fields, limiter: Limiter): Fields {
  const items = Math.max(listAt(spec, 'clusters').length, listAt(spec, 'hostnames').length)
  return {
    ...(limiter.fits('spec', { items, chars: measureJson(spec) }) && kept('spec', spec)),
    ...(limiter.fits('status', { chars: measureJson(status) }) && kept('status', status)),
  }
}

function everything(object: Fields): Fields {
  const { apiVersion: _, kind: __, metadata: ___, ...sections } = object
  return sections
}

/** Reduces a Node spec to podCIDRs, taint keys and unschedulable. Returns undefined if none of them is set. */
function nodeSpec(spec: unknown): unknown {
  if (!isRecord(spec)) return spec
  const { podCIDRs, taints, unschedulable } = spec
  if (podCIDRs === undefined && taints === undefined && unschedulable === undefined) return undefined
  return {
    ...kept('podCIDRs', podCIDRs),
    ...kept('taints', taints === undefined ? undefined : each(taints, (taint) => pick(taint, ['key']))),
    ...kept('unschedulable', unschedulable),
  }
}

/** Reduces a Node condition to its type and status, plus the reason and message if the node is not ready. */
function nodeCondition(condition: unknown): unknown {
  const isUnready = isRecord(condition) && condition['type'] === 'Ready' && condition['status'] === 'False'
  return pick(condition, isUnready ? ['type', 'status', 'reason', 'message'] : ['type', 'status'])
}

function nodeStatus(status: unknown): unknown {
  if (!isRecord(status)) return status
  const { addresses, conditions } = status
  const read = Array.isArray(conditions)
    ? conditions.filter((condition) => !isRecord(condition) || NODE_CONDITIONS.has(condition['type']))
    : conditions
  return {
    ...kept(
      'addresses',
      each(addresses, (address) => pick(address, ['type', 'address'])),
    ),
    ...kept('conditions', each(read, nodeCondition)),
  }
}

function only(...keys: readonly string[]): Sections {
  return (object) => picked(object, keys)
}

function pick(value: unknown, keys: readonly string[]): unknown {
  return isRecord(value) ? picked(value, keys) : value
}

function picked(fields: Fields, keys: readonly string[]): Fields {
  return Object.fromEntries(keys.flatMap((key) => (fields[key] === undefined ? [] : [[key, fields[key]]])))
}

function each(value: unknown, trim: (item: unknown) => unknown): unknown {
  return Array.isArray(value) ? value.map(trim) : value
}

function kept(key: string, value: unknown): Fields {
  return value === undefined ? {} : { [key]: value }
}
