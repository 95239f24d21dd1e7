// SPDX-License-Identifier: Apache-2.0
/** Implements KubeApi with the credentials, TLS settings and proxy of a kubeconfig context. */
import { type Agent, request as httpRequest, type IncomingMessage } from 'node:http'
import { request as httpsRequest, type RequestOptions } from 'node:https'
import { pipeline, type Readable } from 'node:stream'
import { createGunzip } from 'node:zlib'
import { JSON_CONTENT_TYPE, type KubeApi, KubeError, type KubeRequest } from '../../kube/api.ts'
import { parseErrorResponse, wrapConnectionError } from '../../kube/errors.ts'
import { getErrorCode, OperationalError } from '../../lib/errors.ts'
import { readStreamText } from '../../lib/read-stream.ts'
import { asRecord, getNestedList, getNestedString, tryParseJson } from '../../lib/unstructured.ts'
import { VERSION } from '../../lib/version.ts'
import { getRequiredPermission } from './permissions.ts'

type KubeconfigApiOptions = Readonly<{
  server: URL
  /** The value of `--request-timeout`. It replaces the timeout of every request, and 0 disables it. */
  requestTimeoutMs: number | undefined
  /** Returns the agent and the headers that authenticate a request. Throws an OperationalError. */
  getRequestOptions(): Promise<RequestOptions>
}>

const DEFAULT_TIMEOUT_MS = 10_000
/** The longest delay that `setTimeout` supports, about 25 days. */
const MAX_TIMEOUT_MS = 2 ** 31 - 1
const MAX_RESPONSE_BYTES = 128 * 2 ** 20
const MAX_ERROR_BODY_BYTES = 64 * 2 ** 10
const DATE_HEADER_RESOLUTION_MS = 1000
const IMPERSONATED_RESOURCES: ReadonlySet<string> = new Set(['users', 'groups', 'serviceaccounts'])

export class KubeconfigApi implements KubeApi {
  /** How far the API server's clock is ahead of the local one, according to the Date header of the latest response. */
  clockOffsetMs = 0
  readonly #options: KubeconfigApiOptions
  readonly #closed = new AbortController()
  #agent: Agent | undefined

  constructor(options: KubeconfigApiOptions) {
    this.#options = options
  }

  async request(request: KubeRequest): Promise<unknown> {
    const text = await readStreamText(this.stream(request), MAX_RESPONSE_BYTES)
    if (text === '') return null
    const value = text === null ? null : tryParseJson(text)
    if (value !== null && value !== undefined) return value
    const reason = text === null ? 'the response is too large' : 'the response is not JSON'
    throw new KubeError({ code: 'unavailable', status: 200, retryAfterMs: null }, reason, request)
  }

  async *stream(request: KubeRequest): AsyncGenerator<Buffer> {
    const { server, requestTimeoutMs, getRequestOptions } = this.#options
    // A credential plugin may wait for the user to log in, so it runs before the timeout starts.
    const options = await getRequestOptions()
    const timeoutMs = Math.min(
      (requestTimeoutMs ?? request.timeoutMs ?? DEFAULT_TIMEOUT_MS) || Infinity,
      MAX_TIMEOUT_MS,
    )
    const timedOut = new AbortController()
    const timer = setTimeout(() => timedOut.abort(), timeoutMs)
    const signal = AbortSignal.any([timedOut.signal, this.#closed.signal, ...(request.signal ? [request.signal] : [])])
    try {
      const response = await this.#send(request, { ...options, signal })
      const { statusCode: status = 0, headers } = response
      if (status < 200 || status >= 300) {
        const body = (await readStreamText(decompress(response), MAX_ERROR_BODY_BYTES)) ?? ''
        throw classifyDenial(parseErrorResponse(request, { status, headers, body }), tryParseJson(body))
      }
      request.onOpen?.()
      for await (const chunk of decompress(response)) {
        timer.refresh()
        yield chunk
      }
    } catch (thrown) {
      if (thrown instanceof OperationalError) throw thrown
      if (!signal.aborted) throw wrapConnectionError(request, server.host, thrown)
      const [code, reason] = timedOut.signal.aborted
        ? (['timeout', `no response from ${server.host} within ${timeoutMs / 1000} s`] as const)
        : (['aborted', 'the request was cancelled'] as const)
      throw new KubeError({ code, status: 0, retryAfterMs: null }, reason, request)
    } finally {
      clearTimeout(timer)
    }
  }

  close(): void {
    this.#closed.abort()
    this.#agent?.destroy()
  }

  #send(request: KubeRequest, options: RequestOptions): Promise<IncomingMessage> {
    const { server } = this.#options
    if (typeof options.agent === 'object') this.#agent = options.agent
    const body = request.body === undefined ? undefined : JSON.stringify(request.body)
    const headers = {
      Accept: `${JSON_CONTENT_TYPE}, */*`,
      'Accept-Encoding': 'gzip',
      'User-Agent': `kubectl-metallb/${VERSION}`,
      // Node.js sends the body of a DELETE request without any framing unless the length is given.
      ...(body !== undefined && {
        'Content-Type': request.contentType ?? JSON_CONTENT_TYPE,
        'Content-Length': Buffer.byteLength(body),
      }),
      ...request.headers,
      ...asRecord(options.headers),
    }
    const query = request.query ? `?${new URLSearchParams(request.query).toString()}` : ''
    const path = `${server.pathname.replace(/\/$/, '')}${request.path}${query}`
    const send = server.protocol === 'https:' ? httpsRequest : httpRequest
    const sentAtMs = Date.now()
    return new Promise((resolve, reject) => {
      let hasResponse = false
      const outgoing = send(server, { ...options, method: request.method, path, headers }, (response) => {
        hasResponse = true
        // The Date header of a proxied response comes from a Pod.
        if (getRequiredPermission(request)?.subresource !== 'proxy') this.#measureClockOffset(response, sentAtMs)
        resolve(response)
      })
      outgoing.on('error', (error) => {
        // The server or a load balancer may close an idle connection just as it is reused.
        const isStale = outgoing.reusedSocket && getErrorCode(error) === 'ECONNRESET'
        if (isStale && request.method === 'GET' && !hasResponse) resolve(this.#send(request, options))
        else reject(error)
      })
      outgoing.end(body)
    })
  }

  /** Sets the offset to the smallest one that is consistent with the response, which is 0 for a synchronized clock. */
  #measureClockOffset({ headers }: IncomingMessage, sentAtMs: number): void {
    const serverMs = Date.parse(headers.date ?? '')
    if (Number.isNaN(serverMs)) return
    const [minMs, maxMs] = [serverMs - Date.now(), serverMs + DATE_HEADER_RESOLUTION_MS - sentAtMs]
    this.clockOffsetMs = Math.min(Math.max(0, minMs), maxMs)
  }
}

function decompress(response: IncomingMessage): Readable {
  // A failure destroys both streams, so the reader of the result sees it.
  return response.headers['content-encoding'] === 'gzip' ? pipeline(response, createGunzip(), () => {}) : response
}

/**
 * Keeps the code `forbidden` only if the user lacks the permission for the request itself. Status 403 is also the
 * response to a refused impersonation and to a denial by admission control, against which no role of ours helps.
 */
function classifyDenial(error: KubeError, status: unknown): OperationalError<{ code: string }> {
  const permission = error.request && getRequiredPermission(error.request)
  if (error.kind.code !== 'forbidden' || !permission || getNestedString(status, 'kind') !== 'Status') return error
  const deniedResource = getNestedString(status, 'details', 'kind')
  if (deniedResource !== permission.resource && IMPERSONATED_RESOURCES.has(deniedResource))
    return new OperationalError({ code: 'impersonationForbidden' }, `forbidden: cannot impersonate: ${error.reason}`)
  const isAdmissionDenial =
    permission.subresource !== 'proxy' &&
    error.request?.method !== 'GET' &&
    (deniedResource === '' || getNestedList(status, 'details', 'causes').length > 0)
  return isAdmissionDenial ? new KubeError({ ...error.kind, code: 'invalid' }, error.reason, error.request) : error
}
