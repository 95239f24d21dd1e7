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
import { readText } from '../lib/read-text.ts'
import { failureOf, isDistrust, nameOf, refusalOf } from './answer.ts'
import { JSON_TYPE, type KubeApi, KubeFault, type KubeRequest } from './api.ts'
import type { KubeConfig } from './config.ts'
import { Credentials } from './credentials.ts'

export type ClientOptions = Readonly<{
  /** User-Agent header in the form component/version, which identifies this client to cluster operators. */
  userAgent: string
  /** Maximum size in bytes of a non-streaming response. */
  maxAnswerBytes?: number
}>

/** Default timeout of an API request. */
const TIMEOUT_MS = 10_000
/**
 * Timeout for establishing a connection, separate from the request timeout because a list or watch may take minutes.
 * The next attempt may reach another API server: one that lost power stays in the endpoints of the `kubernetes` Service
 * for up to 25 s.
 */
const CONNECT_MS = 3000
/** Default size limit of a non-streaming response, which is one object or a short list. */
const MAX_ANSWER_BYTES = 8 * 2 ** 20
/** Maximum size of an error response body. Anything beyond it is not read. */
const MAX_REFUSAL_BYTES = 64 * 2 ** 10
/** Idle time before the first TCP keepalive probe. Node.js sends ten probes, one per second, before it gives up. */
const KEEPALIVE_MS = 15_000
/** Time after which an idle connection is closed, so that the server does not close it in the middle of a request. */
const UNUSED_MS = 30_000

/**
 * Creates a Kubernetes API client. Reads the credential files of `config` immediately but connects only on the first
 * request. Throws an OperationalError that names the file if one is unusable.
 */
export function openClient(config: KubeConfig, options: ClientOptions): KubeApi {
  return new Client(config, options)
}

class Client implements KubeApi {
  readonly #server: URL
  readonly #userAgent: string
  readonly #maxAnswerBytes: number
  readonly #credentials: Credentials
  readonly #calls = new Set<ClientRequest>()
  #agent: HttpAgent
  #agentEpoch = 0
  #closed = false

  constructor(config: KubeConfig, { userAgent, maxAnswerBytes = MAX_ANSWER_BYTES }: ClientOptions) {
    this.#server = config.server
    this.#userAgent = userAgent
    this.#maxAnswerBytes = maxAnswerBytes
    this.#credentials = new Credentials(config, performance.now())
    this.#agent = this.#makeAgent()
  }

  async request(request: KubeRequest): Promise<unknown> {
    const { timeoutMs = TIMEOUT_MS } = request
    const call = new Limit(request, timeoutMs)
    try {
      const response = await this.#accepted(request, call)
      const limit = this.#maxAnswerBytes
      const text = await readText(response, limit)
      if (text === null) throw this.#unusable(request, `the answer is larger than ${limit / 2 ** 20} MiB`)
      if (text === '') return null
      const value: unknown = JSON.parse(text)
      return value
    } catch (thrown) {
      if (thrown instanceof SyntaxError) throw this.#unusable(request, 'the answer is not JSON')
      throw this.#faultOf(request, call, thrown)
    } finally {
      call.end()
    }
  }

  async *stream(request: KubeRequest): AsyncGenerator<Buffer> {
    const call = new Limit(request, request.timeoutMs ?? TIMEOUT_MS)
    let response: IncomingMessage | null = null
    try {
      response = await this.#accepted(request, call)
      response.socket.setTimeout(0) // Otherwise the agent's idle timer would be restarted for every chunk.
      request.onOpen?.()
      call.resume()
      for await (const chunk of response) {
        call.pause()
        yield chunk
        call.resume()
      }
    } catch (thrown) {
      throw this.#faultOf(request, call, thrown)
    } finally {
      call.end()
      response?.destroy()
    }
  }

  close(): void {
    this.#closed = true
    for (const call of this.#calls) call.destroy()
    this.#agent.destroy()
  }

  /**
   * Sends a request and returns the 2xx response, retrying once after a 401 if the token has changed. Throws KubeError
   * for any other status.
   */
  async #accepted(request: KubeRequest, call: Limit): Promise<IncomingMessage> {
    this.#credentials.refresh(performance.now())
    const { authorization } = this.#credentials
    const first = await this.#send(request, call)
    if (first.statusCode !== 401) return await accept(request, first)
    this.#credentials.reread(performance.now())
    // Compare with the token that was sent, because a concurrent request that also got a 401 may already have reloaded
    // it.
    if (this.#credentials.authorization === authorization) return await accept(request, first)
    first.destroy()
    return await accept(request, await this.#send(request, call))
  }

  #send(request: KubeRequest, call: Limit): Promise<IncomingMessage> {
    if (this.#closed) throw abortedBy(request, 'the client is closed')
    const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>()
    const body = request.body === undefined ? undefined : Buffer.from(JSON.stringify(request.body))
    const send = this.#server.protocol === 'https:' ? httpsRequest : httpRequest
    const sent = send({ ...this.#place(request), headers: this.#headers(request, body), agent: this.#currentAgent() })
    this.#calls.add(sent)
    call.watch(sent)
    sent.on('socket', (socket) => {
      socket.setKeepAlive(true, KEEPALIVE_MS)
      if (socket.connecting) call.connecting(socket)
    })
    sent.on('response', resolve)
    sent.on('error', reject)
    sent.on('close', () => {
      this.#calls.delete(sent)
      reject(new Error('the connection was closed'))
    })
    sent.end(body)
    return promise
  }

  #place({ method, path, query }: KubeRequest) {
    const { hostname, port, pathname, protocol } = this.#server
    const prefix = pathname.replace(/\/$/, '')
    const suffix = query ? `?${new URLSearchParams(query).toString()}` : ''
    const host = hostname.replace(/^\[(.*)\]$/, '$1')
    return { method, host, port: port || (protocol === 'https:' ? 443 : 80), path: prefix + path + suffix }
  }

  #headers({ contentType = JSON_TYPE }: KubeRequest, body: Buffer | undefined): Record<string, string> {
    const { authorization } = this.#credentials
    return {
      Accept: JSON_TYPE,
      'User-Agent': this.#userAgent,
      ...(authorization === null ? {} : { Authorization: authorization }),
      ...(body && { 'Content-Type': contentType, 'Content-Length': String(body.length) }),
    }
  }

  /**
   * Returns the HTTP agent, replacing it if the TLS credentials have changed. Running watches stay on the old agent's
   * connections.
   */
  #currentAgent(): HttpAgent {
    if (this.#agentEpoch !== this.#credentials.tlsEpoch) {
      this.#agentEpoch = this.#credentials.tlsEpoch
      this.#agent = this.#makeAgent()
    }
    return this.#agent
  }

  #makeAgent(): HttpAgent {
    const options = { keepAlive: true, timeout: UNUSED_MS }
    return this.#server.protocol === 'https:'
      ? new HttpsAgent({ ...options, ...this.#credentials.tls() })
      : new HttpAgent(options)
  }

  #faultOf(request: KubeRequest, call: Limit, thrown: unknown): unknown {
    if (call.fault) return call.fault
    if (this.#closed) return abortedBy(request, 'the client is closed')
    // These errors indicate a bug, either here or in the consumer of the stream.
    if (thrown instanceof TypeError || thrown instanceof RangeError) return thrown
    if (isDistrust(thrown)) this.#credentials.reread(performance.now())
    return failureOf(request, this.#server.host, thrown)
  }

  #unusable(request: KubeRequest, why: string): KubeFault {
    return new KubeFault({ code: 'unavailable', status: 200, retryAfterMs: null }, `${nameOf(request)}: ${why}`)
  }
}

/** Aborts an API request when it times out or is cancelled, and records the reason. */
class Limit {
  readonly #request: KubeRequest
  readonly #timeoutMs: number
  #timer: NodeJS.Timeout | null = null
  /** Monotonic time from which the timeout is measured: the start of the request or the last chunk. */
  #sinceMs = 0
  #sent: ClientRequest | null = null
  #fault: KubeFault | null = null

  constructor(request: KubeRequest, timeoutMs: number) {
    this.#request = request
    this.#timeoutMs = timeoutMs
    request.signal?.addEventListener('abort', this.#onAbort)
    this.resume()
  }

  /** The timeout or cancellation error that aborted the request, or null if it was not aborted. */
  get fault(): KubeFault | null {
    return this.#fault
  }

  watch(sent: ClientRequest): void {
    this.#sent = sent
    if (this.#request.signal?.aborted) this.#onAbort()
  }

  /** Aborts the request if the socket does not connect within CONNECT_TIMEOUT_MS. */
  connecting(socket: Socket): void {
    const late = setTimeout(() => this.#timeOut(`no connection within ${CONNECT_MS / 1000} s`), CONNECT_MS)
    const end = () => clearTimeout(late)
    socket.once('connect', end).once('close', end)
  }

  /** Suspends the timeout while the consumer processes a chunk. */
  pause(): void {
    this.#sinceMs = Number.POSITIVE_INFINITY
  }

  /**
   * Restarts the timeout. The timer is reused because creating one per chunk would cost more than parsing the chunk.
   */
  resume(): void {
    this.#sinceMs = performance.now()
    this.#timer ??= setTimeout(this.#look, this.#timeoutMs)
  }

  readonly #look = (): void => {
    const leftMs = Math.min(this.#timeoutMs, this.#sinceMs + this.#timeoutMs - performance.now())
    if (leftMs > 0) this.#timer = setTimeout(this.#look, Math.ceil(leftMs))
    else this.#timeOut(`nothing came for ${this.#timeoutMs / 1000} s`)
  }

  end(): void {
    if (this.#timer) clearTimeout(this.#timer)
    this.#request.signal?.removeEventListener('abort', this.#onAbort)
  }

  readonly #onAbort = (): void => this.#stop(abortedBy(this.#request, 'it is not wanted any more'))

  #timeOut(why: string): void {
    this.#stop(new KubeFault({ code: 'timeout', status: 0, retryAfterMs: null }, `${nameOf(this.#request)}: ${why}`))
  }

  #stop(fault: KubeFault): void {
    this.#fault ??= fault
    this.#sent?.destroy(fault)
  }
}

async function accept(request: KubeRequest, response: IncomingMessage): Promise<IncomingMessage> {
  const { statusCode: status = 0, headers } = response
  if (status >= 200 && status < 300) return response
  const body = (await readText(response, MAX_REFUSAL_BYTES)) ?? ''
  throw refusalOf(request, { status, headers, body })
}

function abortedBy(request: KubeRequest, why: string): KubeFault {
  return new KubeFault({ code: 'aborted', status: 0, retryAfterMs: null }, `${nameOf(request)}: ${why}`)
}
