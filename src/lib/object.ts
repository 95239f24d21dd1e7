// SPDX-License-Identifier: Apache-2.0
/** Kubernetes objects as a source delivers them, before their fields are validated. */
import type { LimitedField } from './object-limits.ts'
import type { ObjectRef, Problem } from './problem.ts'
import { type Fields, fieldsOf, listAt, textAt } from './unchecked.ts'

export type ObjectMeta = Readonly<{
  name: string
  namespace: string
  labels: Readonly<Record<string, string>>
  annotations: Readonly<Record<string, string>>
  /** RFC 3339; absent in hand-written manifests. */
  creationTimestamp?: string
  /** RFC 3339. The object is being deleted, but finalizers keep it until they are done. */
  deletionTimestamp?: string
  uid?: string
  resourceVersion?: string
  /** The fields that exceed their limits and were not kept in full. Only `kube/trim.ts` sets this; absent if there are none. */
  truncated?: readonly LimitedField[]
}>

/** `spec`, `status` and the other sections (`data`, `endpoints`, …) are unchecked; the model validates them. */
export type KubeObject = Readonly<{
  apiVersion: string
  kind: string
  metadata: ObjectMeta
  [section: string]: unknown
}>

/** Returns the key of an object: kind, namespace and name. Versions of one kind are the same object. */
export function keyOf(kind: string, namespace: string, name: string): string {
  return `${kind}/${namespace}/${name}`
}

/** Returns the key of the object that this refers to. */
export function keyOfRef({ kind, namespace, name }: ObjectRef): string {
  return keyOf(kind, namespace, name)
}

/** Returns the key of this object. */
export function keyOfObject({ kind, metadata }: KubeObject): string {
  return keyOf(kind, metadata.namespace, metadata.name)
}

/** Returns the condition with this type in the status of any object; no fields if there is none. */
export function conditionOf(object: unknown, type: string): Fields {
  return fieldsOf(listAt(object, 'status', 'conditions').find((condition) => textAt(condition, 'type') === type))
}

/** Compares versions of one kind, decimal integers without leading zeros; negative if `a` is older. */
export function compareVersions(a: string, b: string): number {
  if (a.length !== b.length) return a.length - b.length
  return a < b ? -1 : a > b ? 1 : 0
}

/** Returns the reference to this object for problems and writes. */
export function refOf({ kind, metadata }: KubeObject): ObjectRef {
  return { kind, namespace: metadata.namespace, name: metadata.name }
}

export type ObjectEvent =
  | Readonly<{ type: 'applied'; object: KubeObject }>
  | Readonly<{ type: 'deleted'; object: KubeObject }>

/**
 * Gets the objects of a source, which is a directory (`manifests/`) or an API server (`kube/`). `onEvents` gets the
 * initial objects as one batch, then each batch of changes. `onProblems` gets the complete list of what the source
 * cannot read, whenever that list changes.
 */
export type ObjectListener = Readonly<{
  onEvents(events: readonly ObjectEvent[]): void
  onProblems(problems: readonly Problem[]): void
}>

export interface ObjectSource {
  /** Resolves when the initial objects have been delivered. */
  start(listener: ObjectListener): Promise<void>
  /** Reads changes since the last event, as some may have been missed. Resolves when they were delivered. */
  refresh(): Promise<void>
  /** Adds file, line and column to a problem, if this source knows them. */
  locate(problem: Problem): Problem
  stop(): Promise<void>
}

/** What we write to an object: only the status and our own annotations. `null` removes an annotation. */
export type StatusWrite = Readonly<{
  object: ObjectRef
  status: Readonly<Record<string, unknown>>
  annotations: Readonly<Record<string, string | null>>
  /**
   * Set if the writer does not know the whole status of a Service. The write then replaces only the conditions of these types,
   * and `loadBalancer` only if `status` has it.
   */
  ownedConditions?: readonly string[]
  /** The version that this is based on. If set, the write succeeds only while the object has it. */
  resourceVersion?: string
}>

/** `gone`: there is no such object. `outdated`: it has changed; decide again. Neither has written anything. */
export type WriteOutcome =
  | Readonly<{ type: 'written'; resourceVersion?: string }>
  | Readonly<{ type: 'gone' }>
  | Readonly<{ type: 'outdated' }>

export type EventWrite = Readonly<{
  object: ObjectRef
  type: 'Normal' | 'Warning'
  reason: string
  message: string
  /** Uid of the object; without it, `kubectl describe` does not show the event. */
  uid?: string
  /** Annotations of the Event, for programs that read it. The message must depend on them: equal messages share one Event. */
  annotations?: Readonly<Record<string, string>>
}>

/** The condition that the sink adds to a ConfigurationState whose CRD lacks some of the status fields. */
export const CRD_OUTDATED_CONDITION = 'metallb.io/CRDOutdated'

/** Destination of results. Both calls throw Fault if the write failed; the caller's loop retries. */
export interface ObjectSink {
  writeStatus(write: StatusWrite): Promise<WriteOutcome>
  writeEvent(event: EventWrite): Promise<void>
}

/** The annotation with which an IPAddressPool or a BGPPeer names the objects that it replaces (model/replaces.ts). */
export const REPLACES = 'metallb.io/replaces'

/** The kind that reserves addresses and remembers who had them (model/reservation.ts). */
export const RESERVATION = 'AddressReservation'

/** Whether this AddressReservation is a note of the controller. Its first status creates it, and an empty one deletes it. */
export function isNote({ kind, name }: Pick<ObjectRef, 'kind' | 'name'>): boolean {
  return kind === RESERVATION && name.startsWith('service.')
}

/** How many entries of a Service's spec.externalIPs are read. A tenant can write any number; a Gateway has 16 at most. */
export const MOST_EXTERNAL_IPS = 16
