// SPDX-License-Identifier: Apache-2.0
/** A request to the API server, and its possible results. `client.ts` sends it over HTTPS. */
import { Fault } from '../lib/fault.ts'

export const JSON_TYPE = 'application/json'
export const MERGE_PATCH = 'application/merge-patch+json'
/** A list of operations (RFC 6902). If a `test` operation fails, nothing changes and the answer is 422. */
export const JSON_PATCH = 'application/json-patch+json'
/** As a merge patch, but lists such as `webhooks` are merged by name. Not for custom resources. */
export const STRATEGIC_PATCH = 'application/strategic-merge-patch+json'
/** Server-side apply; JSON is valid YAML. Accepts the query parameters `fieldManager` and `force`. */
export const APPLY_PATCH = 'application/apply-patch+yaml'

export type KubeRequest = Readonly<{
  method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'
  /** Absolute path, as from `pathOf`. */
  path: string
  query?: Readonly<Record<string, string>>
  body?: unknown
  /** Type of the body; default: JSON. */
  contentType?: string
  /** Time limit for the whole answer; default: 10 s. */
  timeoutMs?: number
  /** Cancels the request, which then throws a fault with code `aborted`. */
  signal?: AbortSignal
  /** Called when a stream gets its 2xx status, which for a watch may be long before the first byte. */
  onOpen?(): void
}>

/**
 * Why a request failed. `unavailable`: no answer, a lost connection or a 5xx; `expired`: 410, the resourceVersion or
 * continue token no longer exists; `throttled`: 429; `invalid`: any other 4xx; `aborted`: by the caller's signal, or by
 * `close`.
 */
export type KubeFaultCode =
  | 'unavailable'
  | 'timeout'
  | 'aborted'
  | 'unauthorized'
  | 'forbidden'
  | 'notFound'
  | 'alreadyExists'
  | 'conflict'
  | 'expired'
  | 'throttled'
  | 'invalid'

export type KubeFaultKind = Readonly<{
  code: KubeFaultCode
  /** HTTP status; 0 if there was no answer. */
  status: number
  /** From Retry-After; null if there is none. */
  retryAfterMs: number | null
}>

/** Thrown by every failed call to the API server; the message has the method, the path and the server's words. */
export class KubeFault extends Fault<KubeFaultKind> {}

export interface KubeApi {
  /** Maximum size of an object in lists and watches. Default: that of json-items. */
  readonly maxObjectBytes?: number
  /** Returns the parsed JSON of a 2xx answer, without checking its content. Never retries. Throws KubeFault. */
  request(request: KubeRequest): Promise<unknown>
  /**
   * Yields the body of a 2xx answer as it arrives, for long lists and watches. Throws KubeFault if the connection is
   * lost. Leaving the iteration closes it. Here, `timeoutMs` limits the silence between two pieces.
   */
  stream(request: KubeRequest): AsyncIterable<Buffer>
  /** Closes all connections. */
  close(): void
}

/** Whether this is a KubeFault with one of these codes. */
export function hasCode(thrown: unknown, ...codes: readonly KubeFaultCode[]): thrown is KubeFault {
  return thrown instanceof KubeFault && codes.includes(thrown.kind.code)
}

/** The answer; null if the object of this request does not exist. Throws any other KubeFault. */
export async function orNull<T>(request: Promise<T>): Promise<T | null> {
  try {
    return await request
  } catch (thrown) {
    if (hasCode(thrown, 'notFound')) return null
    throw thrown
  }
}

/** Whether the object of this request exists. Throws KubeFault, but for one that does not. */
export async function isThere(request: Promise<unknown>): Promise<boolean> {
  return (await orNull(request.then(() => true))) ?? false
}
