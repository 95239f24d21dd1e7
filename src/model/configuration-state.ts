// SPDX-License-Identifier: Apache-2.0
/** Ties the writers and readers of a ConfigurationState's status to the type that is generated from its CRD. */
import * as v from 'valibot'
import { findCondition } from '../lib/kube-object.ts'
import { getNestedField } from '../lib/unstructured.ts'
import type { ConfigurationStateStatus } from './resources.generated.ts'
import { type EntriesOf, parseWithFallbacks, RawText } from './schema.ts'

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
 * `T`, provided that the CRD has all its fields at every depth. TypeScript's own excess property check skips spreads and
 * the results of callbacks. A builder must leave its return type to inference, because an annotation hides such fields.
 */
export type ExactStatus<T> = T & NoInfer<RejectExcess<T, ConfigurationStateStatus>>

/** Returns the unvalidated value of a status field of a ConfigurationState. */
export function getStatusField(state: unknown, field: keyof ConfigurationStateStatus): unknown {
  return getNestedField(state, 'status', field)
}

const Condition = v.object({
  status: RawText,
  message: RawText,
  lastTransitionTime: RawText,
} satisfies EntriesOf<StatusField<'conditions'>>)

/** Returns the condition of this type of a ConfigurationState. All its fields are '' if there is none. */
export function parseCondition(state: unknown, type: string): v.InferOutput<typeof Condition> {
  return parseWithFallbacks(Condition, findCondition(state, type))
}
