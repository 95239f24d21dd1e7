// SPDX-License-Identifier: Apache-2.0
/**
 * HTTP/1.1 transport to the Kubernetes API server, for the daemons (client.ts) and the CLI. Each request uses one
 * keep-alive connection. Only the caller knows whether a retry is safe, so the transport repeats a request in just two
 * cases: after a 401 if the credentials have changed, and if a read has met a connection that the server had closed.
 *
 * `connectTimeoutMs` detects an unreachable server, TCP keepalive detects a broken path within KEEPALIVE_MS plus 10 s,
 * and `timeoutMs` detects an unresponsive server.
 */
import { type ClientRequest, request as httpRequest, type IncomingMessage, type OutgoingHttpHeaders } from 'node:http'
import { request as httpsRequest, type RequestOptions } from 'node:https'
import type { Socket } from 'node:net'
import { pipeline, type Readable } from 'node:stream'
import { createGunzip } from 'node:zlib'
import { getErrorCode, OperationalError } from '../lib/errors.ts'
import { readStreamText } from '../lib/read-stream.ts'
import { tryParseJson } from '../lib/unstructured.ts'
import { JSON_CONTENT_TYPE, type KubeApi, KubeError, type KubeRequest } from './api.ts'
import { isCertificateError, parseErrorResponse, wrapConnectionError } from './errors.ts'

/** The agent, the TLS options and the headers that authenticate a request. */
export type RequestCredentials = Omit<RequestOptions, 'headers'> & Readonly<{ headers: OutgoingHttpHeaders }>

export interface CredentialSource {
  /** Throws an OperationalError. The call may wait for the user to log in, so it is made before the timeout starts. */
  get(): RequestCredentials | Promise<RequestCredentials>
  /** Renews the credentials. Without `rejected`, the cause is that the server's certificate failed to verify. */
  reload?(rejected?: RequestCredentials): void
}

export type TransportOptions = Readonly<{
  server: URL
  credentials: CredentialSource
  /** User-Agent header in the form component/version, which identifies this client to cluster operators. */
  userAgent: string
  /** Maximum size in bytes of a non-streaming response. */
  maxResponseBytes?: number
  /** Timeout for establishing a connection. If it is not set, only the timeout of the request applies. */
  connectTimeoutMs?: number
  /** Called with the headers of each response. `sentAtMs` is the wall time of the request. */
  onResponse?(request: KubeRequest, response: IncomingMessage, sentAtMs: number): void
  /** Replaces `parseErrorResponse`. */
  parseError?(...args: Parameters<typeof parseErrorResponse>): Error
}>

export const DEFAULT_TIMEOUT_MS = 10_000
/** Default size limit of a non-streaming response, which is one object or a short list. */
const MAX_RESPONSE_BYTES = 8 * 2 ** 20
/** Maximum size of an error response body. Anything beyond it is not read. */
const MAX_ERROR_BODY_BYTES = 64 * 2 ** 10
/** Idle time before the first TCP keepalive probe. Node.js sends ten probes, one per second, before it gives up. */
const KEEPALIVE_MS = 15_000

export class KubeTransport implements KubeApi {
  readonly #options: TransportOptions
  readonly #inFlight = new Set<ClientRequest>()
  #agent: RequestOptions['agent']
  #closed = false

  constructor(options: TransportOptions) {
    this.#options = options
  }

  async request(request: KubeRequest): Promise<unknown> {
    const { server, credentials, maxResponseBytes = MAX_RESPONSE_BYTES } = this.#options
    const requestCredentials = await credentials.get()
    const deadline = new RequestDeadline(request, server.host)

    try {
      const { body } = await this.#open(request, requestCredentials, deadline)
      return await readJsonResponse(request, body, maxResponseBytes)
    } catch (thrown) {
      throw this.#translateError(request, deadline, thrown)
    } finally {
      deadline.end()
    }
  }

  async *stream(request: KubeRequest): AsyncGenerator<Buffer> {
    const requestCredentials = await this.#options.credentials.get()
    const deadline = new RequestDeadline(request, this.#options.server.host)
    let responseToClose: IncomingMessage | null = null

    try {
      const { response, body } = await this.#open(request, requestCredentials, deadline)
      responseToClose = response
      response.socket?.setTimeout(0) // Otherwise the agent's idle timer would be restarted for every chunk.
      request.onOpen?.()
      deadline.resume()

      // The timeout limits the wait for each chunk. The time that the consumer spends on a chunk does not count.
      for await (const chunk of body) {
        deadline.pause()
        yield chunk
        deadline.resume()
      }
    } catch (thrown) {
      throw this.#translateError(request, deadline, thrown)
    } finally {
      deadline.end()
      responseToClose?.destroy()
    }
  }

  close(): void {
    this.#closed = true
    for (const sent of this.#inFlight) sent.destroy()
    if (typeof this.#agent === 'object') this.#agent.destroy()
  }

  /**
   * Sends a request and returns the 2xx response. Throws for any other status. After a 401, the credentials are
   * reloaded, and the request is sent once more if they have changed.
   */
  async #open(request: KubeRequest, firstCredentials: RequestCredentials, deadline: RequestDeadline) {
    const { credentials, onResponse, parseError = parseErrorResponse } = this.#options
    const sentAtMs = Date.now()
    let response = await this.#send(request, firstCredentials, deadline)

    if (response.statusCode === 401 && credentials.reload) {
      const renewed = await this.#renew(firstCredentials, deadline).catch((error: unknown) => {
        response.destroy()
        throw error
      })
      if (renewed) {
        response.destroy()
        response = await this.#send(request, renewed, deadline)
      }
    }

    onResponse?.(request, response, sentAtMs)
    const body = decompress(response)
    const { statusCode: status = 0, headers } = response

    if (status >= 200 && status < 300) return { response, body }

    const errorBody = await readStreamText(body, MAX_ERROR_BODY_BYTES)
    throw parseError(request, { status, headers, body: errorBody ?? '' })
  }

  /** Returns the credentials that replace rejected ones, or null if they are the same. */
  async #renew(rejected: RequestCredentials, deadline: RequestDeadline): Promise<RequestCredentials | null> {
    const { credentials } = this.#options
    credentials.reload?.(rejected)

    // The time that the user takes to log in does not count.
    deadline.pause()
    const renewed = await credentials.get()
    deadline.resume()
    if (deadline.error) throw deadline.error

    // Compare with what was sent, because a concurrent request may already have renewed it. A new client certificate
    // comes with a new agent.
    const isSame =
      renewed.headers['Authorization'] === rejected.headers['Authorization'] && renewed.agent === rejected.agent
    return isSame ? null : renewed
  }

  /**
   * Sends an HTTP request, and resolves when the response headers have arrived, whatever the status is. A read is sent
   * again if its reused connection was reset.
   */
  #send(request: KubeRequest, credentials: RequestCredentials, deadline: RequestDeadline): Promise<IncomingMessage> {
    if (this.#closed) throw createAbortError(request, 'the client is closed')
    const { server, userAgent, connectTimeoutMs } = this.#options

    const { method, query, contentType = JSON_CONTENT_TYPE } = request
    const body = request.body === undefined ? undefined : Buffer.from(JSON.stringify(request.body))
    const headers = {
      Accept: JSON_CONTENT_TYPE,
      'Accept-Encoding': 'gzip',
      'User-Agent': userAgent,
      // Node.js sends the body of a DELETE request without any framing unless the length is given.
      ...(body && { 'Content-Type': contentType, 'Content-Length': body.length }),
      ...request.headers,
      ...credentials.headers,
    }

    const queryString = query ? `?${new URLSearchParams(query).toString()}` : ''
    const pathPrefix = server.pathname.replace(/\/$/, '')
    const path = pathPrefix + request.path + queryString
    const sendRequest = server.protocol === 'https:' ? httpsRequest : httpRequest
    const outgoing = sendRequest(server, { ...credentials, method, path, headers })

    // The agent and the request are recorded so that closing the transport can destroy them.
    this.#agent = credentials.agent
    this.#inFlight.add(outgoing)

    deadline.attach(outgoing)
    outgoing.on('socket', (socket) => {
      socket.setKeepAlive(true, KEEPALIVE_MS)
      if (socket.connecting && connectTimeoutMs) deadline.limitConnectTime(socket, connectTimeoutMs)
    })
    outgoing.on('close', () => this.#inFlight.delete(outgoing))

    return new Promise<IncomingMessage>((resolve, reject) => {
      outgoing
        .on('response', resolve)
        .on('error', reject)
        .on('close', () => reject(new Error('the connection was closed')))
      outgoing.end(body)
    }).catch((error: unknown) => {
      // The server or a load balancer may close an idle connection just as it is reused. A read is then sent again. A
      // watch is not, because its reflector must learn that the server may have restarted.
      const wasConnectionStale = outgoing.reusedSocket && getErrorCode(error) === 'ECONNRESET'
      const isRepeatable = method === 'GET' && !query?.['watch']
      if (!wasConnectionStale || !isRepeatable || deadline.error) throw error
      return this.#send(request, credentials, deadline)
    })
  }

  /**
   * Returns the error to throw for a failed request. A timeout, a cancellation and `close` all destroy the connection,
   * so they are reported instead of the socket error that they cause. A certificate error also reloads the credentials,
   * because the CA may have been rotated.
   */
  #translateError(request: KubeRequest, deadline: RequestDeadline, thrown: unknown): unknown {
    if (deadline.error) return deadline.error
    if (this.#closed) return createAbortError(request, 'the client is closed')
    if (thrown instanceof OperationalError) return thrown

    // A TypeError or RangeError without a code is a bug. Node.js sets a code if it rejects a header or a proxy setting.
    const isBug = (thrown instanceof TypeError || thrown instanceof RangeError) && getErrorCode(thrown) === ''
    if (isBug) return thrown

    if (isCertificateError(thrown)) this.#options.credentials.reload?.()
    return wrapConnectionError(request, this.#options.server.host, thrown)
  }
}

function decompress(response: IncomingMessage): Readable {
  if (response.headers['content-encoding'] !== 'gzip') return response

  // The callback can ignore a failure, because `pipeline` destroys both streams and the reader then gets the error.
  return pipeline(response, createGunzip(), () => {})
}

/** Parses the body of a response, which is null if it is empty. Throws KubeError if it is too large or not JSON. */
export async function readJsonResponse(
  request: KubeRequest,
  body: AsyncIterable<unknown>,
  maxBytes: number,
): Promise<unknown> {
  const kind = { code: 'unavailable', status: 200, retryAfterMs: null } as const
  const text = await readStreamText(body, maxBytes)
  if (text === null) throw new KubeError(kind, `the response is larger than ${maxBytes / 2 ** 20} MiB`, request)
  if (text === '') return null

  const value = tryParseJson(text)
  if (value === undefined) throw new KubeError(kind, 'the response is not JSON', request)
  return value
}

/** Aborts an API request when it times out or is cancelled, and records the reason. */
class RequestDeadline {
  readonly #request: KubeRequest
  readonly #host: string
  readonly #timeoutMs: number
  #hasResponse = false
  #timer: NodeJS.Timeout | null = null
  /**
   * Monotonic time from which the timeout is measured: the start of the request or the last chunk. It is infinite while
   * the timeout is paused.
   */
  #idleSinceMs = 0
  #sent: ClientRequest | null = null
  #error: KubeError | null = null

  constructor(request: KubeRequest, host: string) {
    this.#request = request
    this.#host = host
    this.#timeoutMs = request.timeoutMs ?? DEFAULT_TIMEOUT_MS
    request.signal?.addEventListener('abort', this.#onAbort)
    this.resume()
  }

  /** The timeout or cancellation error that aborted the request, or null if it was not aborted. */
  get error(): KubeError | null {
    return this.#error
  }

  attach(sent: ClientRequest): void {
    this.#sent = sent
    sent.once('response', () => {
      this.#hasResponse = true
    })
    if (this.#request.signal?.aborted) this.#onAbort()
  }

  /** Aborts the request if the socket does not connect in time. */
  limitConnectTime(socket: Socket, timeoutMs: number): void {
    const connectTimer = setTimeout(() => this.#timeOut(`no connection within ${timeoutMs / 1000} s`), timeoutMs)
    const end = () => clearTimeout(connectTimer)
    socket.once('connect', end).once('close', end)
  }

  /** Suspends the timeout while the request does not wait for the server. */
  pause(): void {
    this.#idleSinceMs = Number.POSITIVE_INFINITY
  }

  /**
   * Restarts the timeout. The timer is reused because creating one per chunk would cost more than parsing the chunk.
   */
  resume(): void {
    this.#idleSinceMs = performance.now()
    this.#timer ??= setTimeout(this.#onTimer, this.#timeoutMs)
  }

  /** Aborts the request if it has been idle for the whole timeout. Otherwise sets the timer to the remaining time. */
  readonly #onTimer = (): void => {
    const leftMs = Math.min(this.#timeoutMs, this.#idleSinceMs + this.#timeoutMs - performance.now())
    if (leftMs > 0) this.#timer = setTimeout(this.#onTimer, Math.ceil(leftMs))
    else if (this.#hasResponse) this.#timeOut(`no data received for ${this.#timeoutMs / 1000} s`)
    else this.#timeOut(`no response from ${this.#host} within ${this.#timeoutMs / 1000} s`)
  }

  end(): void {
    if (this.#timer) clearTimeout(this.#timer)
    this.#request.signal?.removeEventListener('abort', this.#onAbort)
  }

  readonly #onAbort = (): void => this.#stop(createAbortError(this.#request, 'the request was cancelled'))

  #timeOut(reason: string): void {
    this.#stop(new KubeError({ code: 'timeout', status: 0, retryAfterMs: null }, reason, this.#request))
  }

  #stop(error: KubeError): void {
    this.#error ??= error
    this.#sent?.destroy(error)
  }
}

function createAbortError(request: KubeRequest, reason: string): KubeError {
  return new KubeError({ code: 'aborted', status: 0, retryAfterMs: null }, reason, request)
}
