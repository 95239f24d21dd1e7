// SPDX-License-Identifier: Apache-2.0
/** The types of API objects as the local API server sends them. It has validated them against their schemas. */
import type { V1ObjectMeta, V1Pod, V1PodCondition, V1PodStatus } from '@kubernetes/client-node'

/**
 * The JSON form of a model of `@kubernetes/client-node`. The library converts timestamps to Dates, and renames fields
 * such as `from` to `_from`.
 */
export type Json<T> = T extends Date
  ? string
  : T extends readonly (infer Item)[]
    ? readonly Json<Item>[]
    : T extends object
      ? { readonly [Key in keyof T as Key extends `_${infer Name}` ? Name : Key]: Json<T[Key]> }
      : T

/** An object of one of our CRDs. */
export type CustomResource<Spec, Status = never> = Readonly<{
  apiVersion?: string
  kind?: string
  metadata?: Json<V1ObjectMeta>
  spec?: Spec
  status?: Status
}>

/** An object of any kind. */
export type AnyObject = Readonly<{ metadata?: Json<V1ObjectMeta> }>

/** Returns the entry of a Pod's `status.conditions` with the given type. */
export function findPodCondition(pod: Json<V1Pod>, type: string): Json<V1PodCondition> | undefined {
  return pod.status?.conditions?.find((condition) => condition.type === type)
}

/** Reports whether a Pod's Ready condition is True, which it may still be while the Pod terminates. */
export function isPodReady({ status }: Readonly<{ status?: Pick<Json<V1PodStatus>, 'conditions'> }>): boolean {
  return status?.conditions?.find(({ type }) => type === 'Ready')?.status === 'True'
}

const API_TIME_RESOLUTION_MS = 1000

/**
 * Returns when a heartbeat field such as `renewTime` was last written, in milliseconds since the epoch by the API
 * server's clock. The time comes from managedFields, which record only whole seconds.
 *
 * `claimed` is the value of the field, by the writer's clock. It supplies the fraction of the second, or the whole time
 * if managedFields do not list the field. Returns NaN if `claimed` is not a valid time.
 */
export function readServerTimeMs(object: AnyObject | null, field: string, claimed: string | number = ''): number {
  const claimedMs = new Date(claimed).getTime()
  const owner = object?.metadata?.managedFields?.find((entry) => JSON.stringify(entry).includes(`"f:${field}"`))
  const writtenMs = Date.parse(owner?.time ?? '') || claimedMs

  // Clamp the claimed time to the second that the API server recorded.
  return Math.min(Math.max(claimedMs, writtenMs), writtenMs + API_TIME_RESOLUTION_MS)
}
