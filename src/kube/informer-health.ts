// SPDX-License-Identifier: Apache-2.0
/** Lets a daemon observe all reflectors that use its API client, wherever they were created. */
import type { ApiResource } from './api-resources.ts'

/** An unbroken series of failed lists or watches. Lost connections are not counted, because they affect all requests. */
export type InformerFailure = Readonly<{
  /** The KubeErrorCode of the latest failure. */
  code: string
  reason: string
  /** Time between the first and the latest failure. */
  durationMs: number
}>

export type InformerHealth = Readonly<{
  resource: ApiResource
  /** Whether the daemon still waits for the initial list. */
  isAwaited: boolean
  failure: InformerFailure | null
}>

export interface ObservedInformer {
  readonly health: InformerHealth
  /** Ends the backoff after a failure. */
  retryNow(): void
}

export type InformerRegistry = Readonly<{
  add(informer: ObservedInformer): void
  delete(informer: ObservedInformer): void
  /** Called when an informer starts to fail, fails with another code, or recovers. */
  onChange(): void
}>
