// SPDX-License-Identifier: Apache-2.0
/**
 * HTTP/1.1 client for the API server: one connection per request, reused for the next one. It does not retry, except
 * once after a 401 if the token has changed: only the caller knows whether a retry makes sense.
 *
 * CONNECT_MS detects a server that is gone, TCP keepalive a broken path within KEEPALIVE_MS plus 10 s, and `timeoutMs`
 * a server that does not answer.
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
  /** Identifies us to the operators of the API server: program/version. */
  userAgent: string
  /** Maximum size of an answer that is not streamed. */
  maxAnswerBytes?: number
}>

/** Default time limit of a request. */
const TIMEOUT_MS = 10_000
/**
 * Time limit for a new connection; a list or watch itself may take minutes. The next attempt may reach another server.
 * One that lost power remains among the endpoints of the Service `kubernetes` for up to 25 s.
 */
const CONNECT_MS = 3000
/** One object, or a short list. */
const MAX_ANSWER_BYTES = 8 * 2 ** 20
/** Maximum size of a refusal; the rest is not read. */
const MAX_REFUSAL_BYTES = 64 * 2 ** 10
/** Idle time before the first probe. Node sends ten, one per second, before it gives up. */
const KEEPALIVE_MS = 15_000
/** Close an idle connection after this time, before the server does so during one of our requests. */
const UNUSED_MS = 30_000

/** Reads the files of `config`, but connects only on the first request. Throws Fault that names an unusable file. */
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
      response.socket.setTimeout(0) // the agent's timer for idle connections would start again with each chunk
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

  /** Returns a 2xx answer, and throws any other. */
  async #accepted(request: KubeRequest, call: Limit): Promise<IncomingMessage> {
    this.#credentials.refresh(performance.now())
    const { authorization } = this.#credentials
    const first = await this.#send(request, call)
    if (first.statusCode !== 401) return await accept(request, first)
    this.#credentials.reread(performance.now())
    // Another request that was refused at the same time may already have read the new token.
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

  /** Watches continue on the connections of a replaced agent. */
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
    // These errors are bugs, either here or in the consumer of the stream.
    if (thrown instanceof TypeError || thrown instanceof RangeError) return thrown
    if (isDistrust(thrown)) this.#credentials.reread(performance.now())
    return failureOf(request, this.#server.host, thrown)
  }

  #unusable(request: KubeRequest, why: string): KubeFault {
    return new KubeFault({ code: 'unavailable', status: 200, retryAfterMs: null }, `${nameOf(request)}: ${why}`)
  }
}

/** Ends a call that takes too long or was cancelled, and records the reason. */
class Limit {
  readonly #request: KubeRequest
  readonly #timeoutMs: number
  #timer: NodeJS.Timeout | null = null
  /** Since when the server is silent. */
  #sinceMs = 0
  #sent: ClientRequest | null = null
  #fault: KubeFault | null = null

  constructor(request: KubeRequest, timeoutMs: number) {
    this.#request = request
    this.#timeoutMs = timeoutMs
    request.signal?.addEventListener('abort', this.#onAbort)
    this.resume()
  }

  /** Why the call was ended here; null if it was not. */
  get fault(): KubeFault | null {
    return this.#fault
  }

  watch(sent: ClientRequest): void {
    this.#sent = sent
    if (this.#request.signal?.aborted) this.#onAbort()
  }

  /** Also limits the time for a new connection. */
  connecting(socket: Socket): void {
    const late = setTimeout(() => this.#timeOut(`no connection within ${CONNECT_MS / 1000} s`), CONNECT_MS)
    const end = () => clearTimeout(late)
    socket.once('connect', end).once('close', end)
  }

  /** No time passes while the consumer processes data. */
  pause(): void {
    this.#sinceMs = Number.POSITIVE_INFINITY
  }

  /** The time starts again. A new timer for each chunk would cost more than to parse it. */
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
