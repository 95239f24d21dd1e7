// SPDX-License-Identifier: Apache-2.0
/**
 * HTTP/1.1 client for the Kubernetes API server. Each request uses one keep-alive connection. The client does not
 * retry, because only the caller knows whether a retry is safe. The exception is one retry after a 401 if the token has
 * changed.
 *
 * CONNECT_TIMEOUT_MS detects an unreachable server, TCP keepalive detects a broken path within KEEPALIVE_MS plus 10 s,
 * and `timeoutMs` detects an unresponsive server.
 */
import { type ClientRequest, Agent as HttpAgent, request as httpRequest, type IncomingMessage } from 'node:http'
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https'
import type { Socket } from 'node:net'
import { readStreamText } from '../lib/read-stream.ts'
import { JSON_CONTENT_TYPE, type KubeApi, KubeError, type KubeRequest } from './api.ts'
import type { KubeConfig } from './config.ts'
import { ReloadingCredentials } from './credentials.ts'
import { isCertificateError, parseErrorResponse, wrapConnectionError } from './errors.ts'

export type KubeClientOptions = Readonly<{
  /** User-Agent header in the form component/version, which identifies this client to cluster operators. */
  userAgent: string
  /** Maximum size in bytes of a non-streaming response. */
  maxResponseBytes?: number
}>

/** Default timeout of an API request. */
const DEFAULT_TIMEOUT_MS = 10_000
/**
 * Timeout for establishing a connection, separate from the request timeout because a list or watch may take minutes.
 * The next attempt may reach another API server: one that lost power stays in the endpoints of the `kubernetes` Service
 * for up to 25 s.
 */
const CONNECT_TIMEOUT_MS = 3000
/** Default size limit of a non-streaming response, which is one object or a short list. */
const MAX_RESPONSE_BYTES = 8 * 2 ** 20
/** Maximum size of an error response body. Anything beyond it is not read. */
const MAX_ERROR_BODY_BYTES = 64 * 2 ** 10
/** Idle time before the first TCP keepalive probe. Node.js sends ten probes, one per second, before it gives up. */
const KEEPALIVE_MS = 15_000
/** Time after which an idle connection is closed, so that the server does not close it in the middle of a request. */
const IDLE_TIMEOUT_MS = 30_000

/**
 * Creates a Kubernetes API client. Reads the credential files of `config` immediately but connects only on the first
 * request. Throws an OperationalError that names the file if one is unusable.
 */
export function createKubeClient(config: KubeConfig, options: KubeClientOptions): KubeApi {
  return new KubeClient(config, options)
}

class KubeClient implements KubeApi {
  readonly #server: URL
  readonly #userAgent: string
  readonly #maxResponseBytes: number
  readonly #credentials: ReloadingCredentials
  readonly #inFlight = new Set<ClientRequest>()
  #agent: HttpAgent
  #agentEpoch = 0
  #closed = false

  constructor(config: KubeConfig, { userAgent, maxResponseBytes = MAX_RESPONSE_BYTES }: KubeClientOptions) {
    this.#server = config.server
    this.#userAgent = userAgent
    this.#maxResponseBytes = maxResponseBytes
    this.#credentials = new ReloadingCredentials(config, performance.now())
    this.#agent = this.#makeAgent()
  }

  async request(request: KubeRequest): Promise<unknown> {
    const { timeoutMs = DEFAULT_TIMEOUT_MS } = request
    const deadline = new RequestDeadline(request, timeoutMs)
    try {
      const response = await this.#sendAuthenticated(request, deadline)
      const limit = this.#maxResponseBytes
      const text = await readStreamText(response, limit)
      if (text === null) throw this.#createResponseError(request, `the response is larger than ${limit / 2 ** 20} MiB`)
      if (text === '') return null
      const value: unknown = JSON.parse(text)
      return value
    } catch (thrown) {
      if (thrown instanceof SyntaxError) throw this.#createResponseError(request, 'the response is not JSON')
      throw this.#translateError(request, deadline, thrown)
    } finally {
      deadline.end()
    }
  }

  async *stream(request: KubeRequest): AsyncGenerator<Buffer> {
    const deadline = new RequestDeadline(request, request.timeoutMs ?? DEFAULT_TIMEOUT_MS)
    let response: IncomingMessage | null = null
    try {
      response = await this.#sendAuthenticated(request, deadline)
      response.socket.setTimeout(0) // Otherwise the agent's idle timer would be restarted for every chunk.
      request.onOpen?.()
      deadline.resume()
      for await (const chunk of response) {
        deadline.pause()
        yield chunk
        deadline.resume()
      }
    } catch (thrown) {
      throw this.#translateError(request, deadline, thrown)
    } finally {
      deadline.end()
      response?.destroy()
    }
  }

  close(): void {
    this.#closed = true
    for (const deadline of this.#inFlight) deadline.destroy()
    this.#agent.destroy()
  }

  /**
   * Sends a request and returns the 2xx response, retrying once after a 401 if the token has changed. Throws KubeError
   * for any other status.
   */
  async #sendAuthenticated(request: KubeRequest, deadline: RequestDeadline): Promise<IncomingMessage> {
    this.#credentials.refresh(performance.now())
    const { authorization } = this.#credentials
    const first = await this.#send(request, deadline)
    if (first.statusCode !== 401) return await checkStatus(request, first)
    this.#credentials.reload(performance.now())
    // Compare with the token that was sent, because a concurrent request that also got a 401 may already have reloaded
    // it.
    if (this.#credentials.authorization === authorization) return await checkStatus(request, first)
    first.destroy()
    return await checkStatus(request, await this.#send(request, deadline))
  }

  #send(request: KubeRequest, deadline: RequestDeadline): Promise<IncomingMessage> {
    if (this.#closed) throw createAbortError(request, 'the client is closed')
    const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>()
    const body = request.body === undefined ? undefined : Buffer.from(JSON.stringify(request.body))
    const send = this.#server.protocol === 'https:' ? httpsRequest : httpRequest
    const sent = send({
      ...this.#buildTarget(request),
      headers: this.#buildHeaders(request, body),
      agent: this.#getAgent(),
    })
    this.#inFlight.add(sent)
    deadline.attach(sent)
    sent.on('socket', (socket) => {
      socket.setKeepAlive(true, KEEPALIVE_MS)
      if (socket.connecting) deadline.limitConnectTime(socket)
    })
    sent.on('response', resolve)
    sent.on('error', reject)
    sent.on('close', () => {
      this.#inFlight.delete(sent)
      reject(new Error('the connection was closed'))
    })
    sent.end(body)
    return promise
  }

  #buildTarget({ method, path, query }: KubeRequest) {
    const { hostname, port, pathname, protocol } = this.#server
    const prefix = pathname.replace(/\/$/, '')
    const suffix = query ? `?${new URLSearchParams(query).toString()}` : ''
    const host = hostname.replace(/^\[(.*)\]$/, '$1')
    return { method, host, port: port || (protocol === 'https:' ? 443 : 80), path: prefix + path + suffix }
  }

  #buildHeaders({ contentType = JSON_CONTENT_TYPE }: KubeRequest, body: Buffer | undefined): Record<string, string> {
    const { authorization } = this.#credentials
    return {
      Accept: JSON_CONTENT_TYPE,
      'User-Agent': this.#userAgent,
      ...(authorization === null ? {} : { Authorization: authorization }),
      ...(body && { 'Content-Type': contentType, 'Content-Length': String(body.length) }),
    }
  }

  /**
   * Returns the HTTP agent, replacing it if the TLS credentials have changed. Running watches stay on the old agent's
   * connections.
   */
  #getAgent(): HttpAgent {
    if (this.#agentEpoch !== this.#credentials.tlsEpoch) {
      this.#agentEpoch = this.#credentials.tlsEpoch
      this.#agent = this.#makeAgent()
    }
    return this.#agent
  }

  #makeAgent(): HttpAgent {
    const options = { keepAlive: true, timeout: IDLE_TIMEOUT_MS }
    return this.#server.protocol === 'https:'
      ? new HttpsAgent({ ...options, ...this.#credentials.getTlsOptions() })
      : new HttpAgent(options)
  }

  #translateError(request: KubeRequest, deadline: RequestDeadline, thrown: unknown): unknown {
    if (deadline.error) return deadline.error
    if (this.#closed) return createAbortError(request, 'the client is closed')
    // These errors indicate a bug, either here or in the consumer of the stream.
    if (thrown instanceof TypeError || thrown instanceof RangeError) return thrown
    if (isCertificateError(thrown)) this.#credentials.reload(performance.now())
    return wrapConnectionError(request, this.#server.host, thrown)
  }

  #createResponseError(request: KubeRequest, reason: string): KubeError {
    return new KubeError({ code: 'unavailable', status: 200, retryAfterMs: null }, reason, request)
  }
}

/** Aborts an API request when it times out or is cancelled, and records the reason. */
class RequestDeadline {
  readonly #request: KubeRequest
  readonly #timeoutMs: number
  #timer: NodeJS.Timeout | null = null
  /** Monotonic time from which the timeout is measured: the start of the request or the last chunk. */
  #idleSinceMs = 0
  #sent: ClientRequest | null = null
  #error: KubeError | null = null

  constructor(request: KubeRequest, timeoutMs: number) {
    this.#request = request
    this.#timeoutMs = timeoutMs
    request.signal?.addEventListener('abort', this.#onAbort)
    this.resume()
  }

  /** The timeout or cancellation error that aborted the request, or null if it was not aborted. */
  get error(): KubeError | null {
    return this.#error
  }

  attach(sent: ClientRequest): void {
    this.#sent = sent
    if (this.#request.signal?.aborted) this.#onAbort()
  }

  /** Aborts the request if the socket does not connect within CONNECT_TIMEOUT_MS. */
  limitConnectTime(socket: Socket): void {
    const connectTimer = setTimeout(
      () => this.#timeOut(`no connection within ${CONNECT_TIMEOUT_MS / 1000} s`),
      CONNECT_TIMEOUT_MS,
    )
    const end = () => clearTimeout(connectTimer)
    socket.once('connect', end).once('close', end)
  }

  /** Suspends the timeout while the consumer processes a chunk. */
  pause(): void {
    this.#idleSinceMs = Number.POSITIVE_INFINITY
  }

  /**
   * Restarts the timeout. The timer is reused because creating one per chunk would cost more than parsing the chunk.
   */
  resume(): void {
    this.#idleSinceMs = performance.now()
    this.#timer ??= setTimeout(this.#checkTimeout, this.#timeoutMs)
  }

  readonly #checkTimeout = (): void => {
    const leftMs = Math.min(this.#timeoutMs, this.#idleSinceMs + this.#timeoutMs - performance.now())
    if (leftMs > 0) this.#timer = setTimeout(this.#checkTimeout, Math.ceil(leftMs))
    else this.#timeOut(`no data received for ${this.#timeoutMs / 1000} s`)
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

async function checkStatus(request: KubeRequest, response: IncomingMessage): Promise<IncomingMessage> {
  const { statusCode: status = 0, headers } = response
  if (status >= 200 && status < 300) return response
  const body = (await readStreamText(response, MAX_ERROR_BODY_BYTES)) ?? ''
  throw parseErrorResponse(request, { status, headers, body })
}

function createAbortError(request: KubeRequest, reason: string): KubeError {
  return new KubeError({ code: 'aborted', status: 0, retryAfterMs: null }, reason, request)
}
