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

/** A ConfigurationState as the diagnostics read it. A compromised speaker may have written its status. */
export type ConfigurationState = Readonly<{
  metadata: Json<V1ObjectMeta>
  /** The node whose speaker has written this object, or '' if no speaker has. */
  node: string
  isInvalid: boolean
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

  return {
    metadata,
    node: /^speaker-(.+)/.exec(metadata.name ?? '')?.[1] ?? '',
    isInvalid: status.result === 'Invalid',
    conditions: v.parse(RawList, status.conditions).map((condition) => parseWithFallbacks(Condition, condition)),
    status,
  }
}

/** Returns the condition of this type. All its fields are '' if there is none. */
export function getCondition({ conditions }: ConfigurationState, type: string): Condition {
  return conditions.find((condition) => condition.type === type) ?? NO_CONDITION
}

/** Reports whether the condition of this type has the status True. */
export function isConditionTrue(state: ConfigurationState, type: string): boolean {
  return getCondition(state, type).status === 'True'
}
