// SPDX-License-Identifier: Apache-2.0
/**
 * Parses a ConfigurationState. The types in this file make the code that writes or reads its status follow the type
 * that is generated from the CRD.
 */
import type { V1ObjectMeta } from '@kubernetes/client-node'
import * as v from 'valibot'
import { type Json } from '../lib/kube-json.ts'
import { asRecord } from '../lib/unstructured.ts'
import type { ConfigurationStateStatus } from './resources.generated.ts'
import { type EntriesOf, parseWithFallbacks, RawList, RawText } from './schema.ts'

type Unwrap<T> = T extends readonly (infer Item)[] ? Item : NonNullable<T>

/** The type of a field of `Parent`, or of its items if it is a list. */
export type StatusField<Key extends keyof Parent, Parent = ConfigurationStateStatus> = Unwrap<Parent[Key]>

/** Status fields to write. Null and undefined stand for an absent field. */
export type StatusFields = {
  readonly [Key in keyof ConfigurationStateStatus]?: ConfigurationStateStatus[Key] | null | undefined
}

type RejectExcess<T, Shape> = T extends readonly (infer Item)[]
  ? readonly RejectExcess<Item, Shape>[]
  : T extends object
    ? { [Key in keyof T]: Key extends keyof Shape ? RejectExcess<T[Key], Unwrap<Shape[Key]>> : never }
    : T

/**
 * `T`, provided that every field of `T` exists in the CRD, at every depth. TypeScript's own excess property check is
 * not enough, because it skips spreads and the results of callbacks.
 *
 * A function that builds a status must not declare its return type, because a declared type would hide the excess
 * fields from this check.
 */
export type ExactStatus<T> = T & NoInfer<RejectExcess<T, ConfigurationStateStatus>>

const Condition = v.object({
  type: RawText,
  status: RawText,
  message: RawText,
  lastTransitionTime: RawText,
} satisfies EntriesOf<StatusField<'conditions'>>)
type Condition = v.InferOutput<typeof Condition>

const NO_CONDITION: Condition = { type: '', status: '', message: '', lastTransitionTime: '' }

/** The condition that a speaker adds as it stops. The node's next speaker removes it. */
export const STOPPED_CONDITION = {
  type: 'metallb.io/stopped',
  status: 'True',
  reason: 'Stopped',
  message: 'the speaker has stopped',
} as const

/** A ConfigurationState as the diagnostics read it. A compromised speaker may have written its status. */
export type ConfigurationState = Readonly<{
  metadata: Json<V1ObjectMeta>
  /** The node whose speaker has written this object, or '' if no speaker has. */
  node: string
  isInvalid: boolean
  hasStopped: boolean
  conditions: readonly Condition[]
  /** The unvalidated status fields. The code that reads a field validates it and bounds its size. */
  status: Readonly<Partial<Record<keyof ConfigurationStateStatus, unknown>>>
}>

/** Parses what all readers of a ConfigurationState need. It accepts any status. */
export function parseConfigurationState(
  object: Readonly<{ metadata?: Json<V1ObjectMeta>; status?: unknown }>,
): ConfigurationState {
  const { metadata = {} } = object
  const status: ConfigurationState['status'] = asRecord(object.status)
  const conditions = v.parse(RawList, status.conditions).map((condition) => parseWithFallbacks(Condition, condition))

  return {
    metadata,
    node: /^speaker-(.+)/.exec(metadata.name ?? '')?.[1] ?? '',
    isInvalid: status.result === 'Invalid',
    hasStopped: conditions.some(({ type }) => type === STOPPED_CONDITION.type),
    conditions,
    status,
  }
}

/** The part of a ConfigurationState that says whether its speaker is gone. */
export type SpeakerPresence = Pick<ConfigurationState, 'node' | 'hasStopped'>

/**
 * Returns the nodes whose speaker has said that it stops, or whose Node was deleted. Their status objects last until
 * Kubernetes deletes the speaker's Pod. `nodes` has the names of the Nodes, and is empty if they are unknown.
 */
export function findGoneSpeakers(
  states: Iterable<SpeakerPresence>,
  nodes: ReadonlySetLike<string>,
): ReadonlySet<string> {
  const isDeleted = (node: string) => node !== '' && nodes.size > 0 && !nodes.has(node)
  return new Set([...states].flatMap(({ node, hasStopped }) => (hasStopped || isDeleted(node) ? node : [])))
}

/** Returns the condition of this type. All its fields are '' if there is none. */
export function getCondition({ conditions }: ConfigurationState, type: string): Condition {
  return conditions.find((condition) => condition.type === type) ?? NO_CONDITION
}

/** Reports whether the condition of this type has the status True. */
export function isConditionTrue(state: ConfigurationState, type: string): boolean {
  return getCondition(state, type).status === 'True'
}
