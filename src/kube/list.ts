// SPDX-License-Identifier: Apache-2.0
import { OperationalError } from '../lib/errors.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import type { TimeSlicer } from '../lib/time-slicer.ts'
import { formatMethodAndPath, hasKubeErrorCode, type KubeApi, type KubeRequest } from './api.ts'
import { type ApiResource, buildResourcePath } from './api-resources.ts'
import { JsonListScanner, type JsonStreamErrorDetails, parseJsonItem } from './json-stream.ts'

const JSON_STREAM_ERROR_CODES = new Set<JsonStreamErrorDetails['code']>(['malformed', 'tooLarge', 'cut'])
/** Maximum idle time while receiving a list. A server under memory pressure can be slow to send the first byte. */
const LIST_IDLE_TIMEOUT_MS = 30_000
/**
 * Maximum number of times that a list is restarted because its continue token expired (it is valid for at least 5
 * minutes).
 */
const MAX_RESTARTS = 3

/** The continue token with which the first page of a list is requested. */
const FIRST_PAGE_TOKEN = ''

export type ListResult = Readonly<{ objects: readonly KubeObject[]; resourceVersion: string }>

export type ListOptions<T = unknown> = Readonly<{
  api: KubeApi
  slicer: TimeSlicer
  signal: AbortSignal
  resource: ApiResource<T>
  namespace?: string | undefined
  /** Query parameters of the list: labelSelector and fieldSelector. */
  query: Readonly<Record<string, string>>
  /** Returns the form of a raw object to cache, or null to drop it. */
  transform(object: T): KubeObject | null
}>

/**
 * Lists all objects of a collection as one consistent, current snapshot (a list without resourceVersion is a quorum
 * read). The response is parsed in time slices as it arrives. No page size is set, so that the server streams the list
 * and can serve it from its watch cache (Kubernetes 1.31 and later); paginated responses are still handled. Throws
 * KubeError, or OperationalError for a malformed response.
 */
export async function listAllObjects<T>(options: ListOptions<T>): Promise<ListResult> {
  for (let restarts = 0; ; restarts++) {
    try {
      return await listPages(options)
    } catch (thrown) {
      if (!hasKubeErrorCode(thrown, 'expired') || restarts >= MAX_RESTARTS) throw thrown
    }
  }
}

/**
 * Passes the first `limit` objects of a Kubernetes collection to `options.transform`, one at a time. Returns whether
 * these objects were the whole collection. Throws the same errors as `listAllObjects`.
 */
export async function listFirstPage<T>(options: ListOptions<T>, limit: number): Promise<boolean> {
  const query = { ...options.query, limit: String(limit) }
  const unusedResults: KubeObject[] = []
  const { continueToken } = await streamPage({ ...options, query }, FIRST_PAGE_TOKEN, unusedResults)
  return continueToken === ''
}

async function listPages<T>(options: ListOptions<T>): Promise<ListResult> {
  const objects: KubeObject[] = []
  let token = FIRST_PAGE_TOKEN
  for (;;) {
    const { resourceVersion, continueToken } = await streamPage(options, token, objects)
    if (continueToken === '') return { objects, resourceVersion }
    token = continueToken
  }
}

/** Requests one page of a list and appends its transformed objects to `into`. Returns the list metadata. */
async function streamPage<T>(options: ListOptions<T>, token: string, into: KubeObject[]) {
  const { api, slicer, signal, resource } = options
  const path = buildResourcePath(resource, options)
  const query = { ...options.query, ...(token !== FIRST_PAGE_TOKEN && { continue: token }) }
  const request: KubeRequest = { method: 'GET', path, query, timeoutMs: LIST_IDLE_TIMEOUT_MS, signal }

  const scanner = new JsonListScanner(api.maxObjectBytes)
  try {
    for await (const chunk of api.stream(request)) {
      for (const bytes of scanner.feed(chunk)) {
        // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the API server has validated the object
        const object = options.transform(parseJsonItem(bytes) as T)
        if (object) into.push(object)
        if (slicer.isExhausted) await slicer.waitForNextSlice()
      }
    }

    const envelope = scanner.end()
    if (envelope.resourceVersion === '') {
      throw new OperationalError<JsonStreamErrorDetails>({ code: 'malformed' }, 'the list has no resourceVersion')
    }
    return envelope
  } catch (thrown) {
    throw prefixErrorWithRequest(thrown, request)
  }
}

/**
 * Prefixes the message of a JSON stream error with the request's method and path. Other errors are returned unchanged.
 */
export function prefixErrorWithRequest(thrown: unknown, request: KubeRequest): unknown {
  if (!(thrown instanceof OperationalError) || !JSON_STREAM_ERROR_CODES.has(thrown.kind.code)) return thrown

  return new OperationalError(
    thrown.kind,
    `${formatMethodAndPath(request)}: cannot parse the response: ${thrown.message}`,
    thrown,
  )
}
