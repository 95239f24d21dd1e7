// SPDX-License-Identifier: Apache-2.0
/**
 * Reduces an object from the API server to the parts that controller and speaker read. Ten thousand Services with their
 * EndpointSlices are kept in memory, so the rest is dropped here: mostly managedFields, kubectl's copy of the last
 * applied object, and the addresses of Pods.
 *
 * Nothing is validated here. A field of the wrong type is kept, and the model reports it with its name.
 */

import { type KubeObject, MOST_EXTERNAL_IPS, type ObjectMeta, REPLACES } from '../lib/object.ts'
import { type Fields, isRecord } from '../lib/unchecked.ts'
import type { Resource } from './resource.ts'
import { Strings } from './strings.ts'

type Sections = (object: Fields, strings: Strings) => Fields

/** kubectl's copy of the whole object, as large as the object itself. */
const LAST_APPLIED = 'kubectl.kubernetes.io/last-applied-configuration'
const SERVICE_NAME = 'kubernetes.io/service-name'
const NONE: Readonly<Record<string, string>> = Object.freeze({})

/** The parts of each kind that are kept besides its metadata. Of any other kind, everything is kept. */
const SECTIONS: Readonly<Record<string, Sections>> = {
  Service: ({ spec, status }, strings) => ({
    spec: serviceSpec(spec, strings),
    ...kept('status', serviceStatus(status, strings)),
  }),
  EndpointSlice: ({ endpoints }, strings) => ({
    endpoints: each(endpoints, (endpoint) => trimEndpoint(endpoint, strings)),
  }),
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
  GlobalService: only('spec', 'status'),
  AddressReservation: only('spec', 'status'),
}
/** Other kinds of metallb.io that users write; nobody reads their status. */
const SPEC_ONLY = only('spec')

/** Of a Node, only annotations with this prefix are read. Network plugins write many others, and change them. */
const OURS = 'metallb.io/'
/** Kinds whose annotations are read. Of Nodes and BGPPeers some are read; those of other kinds are dropped. */
const ANNOTATED: ReadonlySet<string> = new Set(['Service', 'Secret', 'GlobalService', 'IPAddressPool'])
/** Maximum number of characters in the annotations of an object. Those that are read take some hundred. */
const MOST_ANNOTATED = 8192
/** Kinds without events. Events about an object need its uid. */
const WITHOUT_IDENTITY: ReadonlySet<string> = new Set(['EndpointSlice', 'Namespace'])

/** Fields of a Service's spec that are not read. */
const SERVICE_UNREAD: ReadonlySet<string> = new Set(
  (
    'allocateLoadBalancerNodePorts externalName internalTrafficPolicy ' +
    'publishNotReadyAddresses sessionAffinity sessionAffinityConfig trafficDistribution'
  ).split(' '),
)
/** Source ranges are only shown to people. */
const MOST_RANGES = 64
const POD_STATUS = ['phase', 'podIP', 'podIPs', 'hostIP', 'conditions']
/** Conditions of Nodes that are read. The others change with every heartbeat. */
const NODE_CONDITIONS: ReadonlySet<unknown> = new Set(['Ready', 'NetworkUnavailable'])

/** Trims the objects of one resource. Use one for each watch. */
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

  /** Returns the parts that are kept; null if the object has no name, so that it is not from an API server. */
  trim(object: unknown): KubeObject | null {
    const metadata = isRecord(object) && isRecord(object['metadata']) ? this.#metadata(object['metadata']) : null
    if (!isRecord(object) || !metadata) return null
    const { kind } = this.#resource
    return { apiVersion: this.#apiVersion, kind, metadata, ...this.#sections(object, this.#strings) }
  }

  /** Returns a deleted object of which only the name is known. */
  ghost(namespace: string, name: string): KubeObject {
    const { kind } = this.#resource
    return { apiVersion: this.#apiVersion, kind, metadata: { name, namespace, labels: NONE, annotations: NONE } }
  }

  #metadata(metadata: Fields): ObjectMeta | null {
    const { name, namespace, resourceVersion, creationTimestamp, deletionTimestamp, uid } = metadata
    if (typeof name !== 'string' || name === '') return null
    const { kind } = this.#resource
    const common = {
      name,
      namespace: typeof namespace === 'string' ? this.#strings.share(namespace) : '',
      labels: this.#labels(metadata['labels']),
      annotations: this.#annotations(metadata['annotations']),
      resourceVersion: typeof resourceVersion === 'string' ? resourceVersion : '',
      ...(typeof deletionTimestamp === 'string' && { deletionTimestamp }),
    }
    if (WITHOUT_IDENTITY.has(kind) || typeof uid !== 'string' || typeof creationTimestamp !== 'string') return common
    return { ...common, uid, creationTimestamp }
  }

  #annotations(annotations: unknown): ObjectMeta['annotations'] {
    const { kind } = this.#resource
    if (ANNOTATED.has(kind)) return shortest(this.#texts(annotations, LAST_APPLIED))
    if (kind === 'BGPPeer' && isRecord(annotations)) return shortest(this.#texts({ [REPLACES]: annotations[REPLACES] }))
    if (kind !== 'Node' || !isRecord(annotations)) return NONE
    return this.#texts(Object.fromEntries(Object.entries(annotations).filter(([key]) => key.startsWith(OURS))))
  }

  #labels(labels: unknown): ObjectMeta['labels'] {
    if (this.#resource.kind !== 'EndpointSlice') return this.#texts(labels)
    const service = isRecord(labels) && Object.hasOwn(labels, SERVICE_NAME) ? labels[SERVICE_NAME] : undefined
    return typeof service === 'string' ? { [SERVICE_NAME]: service } : NONE
  }

  /** Keeps only strings: no other value is valid there. */
  #texts(map: unknown, without = ''): Readonly<Record<string, string>> {
    if (!isRecord(map)) return NONE
    const entries = Object.entries(map).flatMap(([key, value]): [string, string][] =>
      typeof value === 'string' && key !== without ? [[key, this.#strings.share(value)]] : [],
    )
    // fromEntries creates own properties for any name, also for `__proto__`.
    return entries.length === 0 ? NONE : Object.fromEntries(entries)
  }
}

/** Drops the longest annotations if all are too long together: a tenant can write 250 kB into each Service. */
function shortest(annotations: ObjectMeta['annotations']): ObjectMeta['annotations'] {
  const entries = Object.entries(annotations).toSorted((a, b) => sizeOf(a) - sizeOf(b))
  let size = 0
  const end = entries.findIndex((entry) => {
    size += sizeOf(entry)
    return size > MOST_ANNOTATED
  })
  return end < 0 ? annotations : Object.fromEntries(entries.slice(0, end))
}

function sizeOf([key, value]: readonly [string, string]): number {
  return key.length + value.length
}

function everything(object: Fields): Fields {
  const { apiVersion: _, kind: __, metadata: ___, ...sections } = object
  return sections
}

function serviceSpec(spec: unknown, strings: Strings): unknown {
  if (!isRecord(spec)) return spec
  const read = Object.entries(spec).filter(([key]) => !SERVICE_UNREAD.has(key))
  return Object.fromEntries(
    read.map(([key, value]) => {
      if (key === 'externalIPs' && Array.isArray(value)) return [key, value.slice(0, MOST_EXTERNAL_IPS)]
      if (key === 'loadBalancerSourceRanges' && Array.isArray(value)) return [key, value.slice(0, MOST_RANGES)]
      if (key === 'selector') return [key, sharedTexts(value, strings)]
      return [
        key,
        key === 'ports'
          ? each(value, (port) => pick(port, ['protocol', 'port', 'targetPort', 'nodePort']))
          : strings.share(value),
      ]
    }),
  )
}

/**
 * Keeps the node and the conditions of an endpoint. Only whether it has an address matters, not which one, so that the
 * result stays the same when Pods are replaced.
 */
function trimEndpoint(endpoint: unknown, strings: Strings): unknown {
  if (!isRecord(endpoint)) return endpoint
  const { nodeName, conditions, addresses } = endpoint
  const hasAddress = Array.isArray(addresses) && addresses.length > 0
  return {
    ...kept('nodeName', strings.share(nodeName)),
    ...kept('conditions', sharedConditions(conditions)),
    addresses: hasAddress ? SOME_ADDRESS : [],
  }
}

const SOME_ADDRESS: readonly string[] = Object.freeze([''])
const CONDITIONS = new Map<string, Fields>()

/** There are at most 27 combinations, and each is stored once. */
function sharedConditions(conditions: unknown): unknown {
  if (!isRecord(conditions)) return conditions
  const { ready, serving, terminating } = conditions
  const values = [ready, serving, terminating]
  if (!values.every((value) => value === undefined || typeof value === 'boolean')) return conditions
  const key = values.join()
  const known = CONDITIONS.get(key)
  if (known) return known
  const fresh = Object.freeze(picked(conditions, ['ready', 'serving', 'terminating']))
  CONDITIONS.set(key, fresh)
  return fresh
}

/** Keeps the networks of Pods, and the names of taints, if there are any. */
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

/** Keeps the reason only if the node is not ready. */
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

/** Keeps everything, because conditions of other programs are written back with ours. */
function serviceStatus(status: unknown, strings: Strings): unknown {
  if (!isRecord(status) || status['conditions'] === undefined) return status
  return { ...status, conditions: each(status['conditions'], (condition) => sharedTexts(condition, strings)) }
}

/** Returns the same map with shared copies of its texts. */
function sharedTexts(map: unknown, strings: Strings): unknown {
  if (!isRecord(map)) return map
  return Object.fromEntries(Object.entries(map).map(([key, value]) => [key, strings.share(value)]))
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
