// SPDX-License-Identifier: Apache-2.0
/**
 * The metadata of a Kubernetes object as an object source delivers it, before the object's other fields are validated.
 */
import type { V1Condition, V1OwnerReference } from '@kubernetes/client-node'
import type { SizeLimitedField } from './cached-field-size-limits.ts'
import type { ObjectRef, Problem } from './config-problem.ts'
import { asRecord, getNestedList, getNestedString } from './unstructured.ts'

export type ObjectMeta = Readonly<{
  name: string
  namespace: string
  labels: Readonly<Record<string, string>>
  annotations: Readonly<Record<string, string>>
  /** Creation time in RFC 3339 format. It is absent in hand-written manifests. */
  creationTimestamp?: string
  /** Deletion time in RFC 3339 format. It is set while finalizers delay the deletion. */
  deletionTimestamp?: string
  /**
   * The finalizers that other load balancers have put on a Service (`cleanup-finalizers.ts`). The field is absent if
   * there are none.
   */
  finalizers?: readonly string[]
  /** Only the CLI reads it, so the daemons' caches drop it. */
  ownerReferences?: readonly V1OwnerReference[]
  uid?: string
  resourceVersion?: string
  /**
   * Fields that exceeded their size limits and were truncated by `kube/trim-cached-objects.ts`. The list is absent if
   * there are none.
   */
  truncated?: readonly SizeLimitedField[]
}>

/**
 * An unstructured Kubernetes object. `spec`, `status` and other sections (`data`, `endpoints`, …) are not validated
 * until the model parses them.
 */
export type KubeObject = Readonly<{
  apiVersion: string
  kind: string
  metadata: ObjectMeta
  spec?: unknown
  status?: unknown
  /** The sections of ConfigMaps and Secrets. */
  data?: unknown
  stringData?: unknown
  type?: unknown
  /** The section of an EndpointSlice. */
  endpoints?: unknown
  /** The section of a webhook configuration. */
  webhooks?: unknown
  /** Marks the placeholder for a Secret that the controller has not copied for the speakers yet. */
  awaited?: unknown
}>

/**
 * Returns the cache key `kind/namespace/name`. It omits the API version, because all versions of a kind denote the same
 * object.
 */
export function buildObjectKey(kind: string, namespace: string, name: string): string {
  return `${kind}/${namespace}/${name}`
}

/** Returns the cache key `kind/namespace/name` for an object reference. */
export function getObjectRefKey({ kind, namespace, name }: ObjectRef): string {
  return buildObjectKey(kind, namespace, name)
}

/** Returns a key by which a problem is recognized before and after a change, even if its message differs. */
export function getProblemKey({ object, field, code }: Problem): string {
  return `${getObjectRefKey(object)} ${field} ${code}`
}

/** Returns the cache key `kind/namespace/name` of a Kubernetes object. */
export function getObjectKey({ kind, metadata }: KubeObject): string {
  return buildObjectKey(kind, metadata.namespace, metadata.name)
}

/** Returns the entry of `status.conditions` with the given type, or an empty object if there is none. */
export function findCondition(object: unknown, type: string): Readonly<Partial<Record<keyof V1Condition, unknown>>> {
  const conditions = getNestedList(object, 'status', 'conditions')
  return asRecord(conditions.find((condition) => getNestedString(condition, 'type') === type))
}

/**
 * Compares two resourceVersions of one kind as decimal integers without leading zeros. The result is negative if `a` is
 * older.
 */
export function compareResourceVersions(a: string, b: string): number {
  if (a.length !== b.length) return a.length - b.length
  if (a === b) return 0
  return a < b ? -1 : 1
}

/** Returns the kind, namespace and name of an object, for use in problems and status writes. */
export function toObjectRef({ kind, metadata }: KubeObject): ObjectRef {
  return { kind, namespace: metadata.namespace, name: metadata.name }
}

/** Returns the kind, namespace and name of an unvalidated object. Each is '' if it is missing or is not a string. */
export function getUnvalidatedRef(object: unknown): ObjectRef {
  const getMetadata = (field: keyof ObjectMeta) => getNestedString(object, 'metadata', field)
  return { kind: getNestedString(object, 'kind'), namespace: getMetadata('namespace'), name: getMetadata('name') }
}

export type ObjectWatchEvent =
  Readonly<{ type: 'applied'; object: KubeObject }> | Readonly<{ type: 'deleted'; object: KubeObject }>

/**
 * Receives the objects of a source, which is a manifest directory or an API server. `onEvents` receives the initial
 * objects as one batch and then each batch of changes. `onProblems` receives the complete list of read errors whenever
 * it changes.
 */
export type ObjectWatchListener = Readonly<{
  onEvents(events: readonly ObjectWatchEvent[]): void
  onProblems(problems: readonly Problem[]): void
}>

/**
 * By default, a refresh resumes the watches, which is cheap but can miss a change that the API server delivers late.
 * With `relist`, it reads all objects again and misses none. A new leader needs that before it writes.
 */
export type RefreshOptions = Readonly<{ relist?: boolean }>

export interface ObjectSource {
  /** Starts the source and resolves when the initial objects have been delivered. */
  start(listener: ObjectWatchListener): Promise<void>
  /** Fetches any changes that may have been missed since the last event, and resolves when they have been delivered. */
  refresh(options?: RefreshOptions): Promise<void>
  /** Adds the file, line and column to a problem if this source knows them. */
  locate(problem: Problem): Problem
  stop(): Promise<void>
}

/** An update of an object's status and MetalLB-managed annotations. A null value removes an annotation. */
export type StatusWrite = Readonly<{
  object: ObjectRef
  status: Readonly<Record<string, unknown>>
  annotations: Readonly<Record<string, string | null>>
  /**
   * Condition types to replace, set if the writer does not know the complete status of a Service. Other conditions are
   * preserved, and `loadBalancer` is replaced only if `status` contains it.
   */
  ownedConditions?: readonly string[]
  /**
   * The resourceVersion on which the write is based. If set, the write succeeds only if the object still has this
   * version.
   */
  resourceVersion?: string
}>

/**
 * Result of a status write. `gone`: the object does not exist. `outdated`: it has changed and must be reconciled again.
 * Nothing was written in either case.
 */
export type StatusWriteOutcome =
  Readonly<{ type: 'written'; resourceVersion?: string }> | Readonly<{ type: 'gone' }> | Readonly<{ type: 'outdated' }>

export type EventWrite = Readonly<{
  object: ObjectRef
  type: 'Normal' | 'Warning'
  /**
   * The error code or reason of a Kubernetes Event. `convertCodeToApiReason` converts it to the API's spelling when the
   * Event is written.
   */
  reason: string
  message: string
  /** UID of the involved object. Without it, `kubectl describe` does not show the Event. */
  uid?: string
  /**
   * Annotations for programs that read the Event. Different annotations require a different message, because equal
   * messages share one Event.
   */
  annotations?: Readonly<Record<string, string>>
}>

/**
 * The condition that the status writer adds to a ConfigurationState when the installed CRD is outdated and lacks some
 * of the status fields.
 */
export const CRD_OUTDATED_CONDITION = 'metallb.io/CRDOutdated'

/**
 * Destination for statuses and Events. Both methods throw OperationalError if the write fails, and the caller retries.
 */
export interface StatusAndEventSink {
  writeStatus(write: StatusWrite): Promise<StatusWriteOutcome>
  writeEvent(event: EventWrite): Promise<void>
}

/** Annotation with which an IPAddressPool or BGPPeer names the objects that it replaces. */
export const REPLACED_OBJECTS_ANNOTATION = 'metallb.io/replaces'

/** Annotation of a Node or a configuration object that lists acknowledged warning codes, separated by commas. */
export const ACKNOWLEDGED_WARNINGS_ANNOTATION = 'metallb.io/acknowledged-warnings'

/** Kind of the custom resource that reserves addresses and records their previous owners. */
export const RESERVATION_KIND = 'AddressReservation'

/**
 * Reports whether an AddressReservation is a retention record, in which the controller records the addresses that a
 * Service has or had. Writing the first status creates the record, and writing an empty status deletes it.
 */
export function isAddressRetentionRecord({ kind, name }: Pick<ObjectRef, 'kind' | 'name'>): boolean {
  return kind === RESERVATION_KIND && name.startsWith('service.')
}

/**
 * Maximum number of entries read from a Service's spec.externalIPs. A tenant can write any number, but a Gateway has at
 * most 16.
 */
export const MAX_EXTERNAL_IPS = 16

/**
 * The annotation that preceded a Service's spec.loadBalancerSourceRanges, with CIDRs separated by commas. kube-proxy
 * ignores the annotation.
 */
export const SOURCE_RANGES_ANNOTATION = 'service.beta.kubernetes.io/load-balancer-source-ranges'

/**
 * The kubelet sets this annotation on the mirror Pod of a static Pod. The kubelet is not allowed to create a Pod that
 * lacks the annotation.
 */
export const MIRROR_POD_ANNOTATION = 'kubernetes.io/config.mirror'
