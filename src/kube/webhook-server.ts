// SPDX-License-Identifier: Apache-2.0
/**
 * HTTPS server for the admission and conversion webhooks. It supports HTTP/1.1 only.
 *
 * Every Pod in the cluster can reach this port without authentication. The server therefore limits the size of each
 * body and of all bodies together, and disconnects slow clients. An invalid request gets only an error message. CPU
 * time is shared between clients by a FairScheduler.
 */
import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { createServer, type Server } from 'node:https'
import { runInBackground } from '../lib/background-task.ts'
import { getErrorMessage, OperationalError } from '../lib/errors.ts'
import { FairScheduler, type ScheduleTaskFn } from '../lib/fair-scheduler.ts'
import { HttpConnectionLimiter } from '../lib/http-connection-limiter.ts'
import type { PemKeyPair } from '../lib/x509.ts'
import {
  type AdmissionDecision,
  type AdmissionRequest,
  buildAdmissionResponse,
  buildConversionResponse,
  type ConversionRequest,
  type ConversionResult,
  parseAdmissionReview,
  parseConversionReview,
} from './admission-review.ts'

/** Maximum size of a webhook request body in bytes. It equals the API server's request size limit. */
export const MAX_WEBHOOK_BODY_BYTES = 3 * 2 ** 20
/**
 * Memory budget for all webhook connections: 256 idle connections or 8 maximum-size bodies. The controller has 128 MiB
 * in total.
 */
const MEMORY_BUDGET_BYTES = 8 * MAX_WEBHOOK_BODY_BYTES
/** Estimated memory use of one TLS connection. */
const CONNECTION_BYTES = 96 * 2 ** 10
/** Timeout for receiving a complete request. The API server's default webhook timeout is also 10 s. */
const REQUEST_TIMEOUT_MS = 10_000
const HEADERS_TIMEOUT_MS = 5_000
/**
 * Keep-alive timeout. It exceeds the API server's 90 s idle timeout, so that the API server closes the connection
 * first.
 */
const IDLE_TIMEOUT_MS = 120_000
/** Grace period for in-flight requests when the server shuts down. */
const SHUTDOWN_GRACE_MS = 2_000

/**
 * Handler for one webhook path. `decide` may throw OperationalError if it cannot reach a decision; the API server then
 * gets a 503 and applies its failurePolicy. Any other error is a bug. CPU-intensive work must go through `compute`.
 */
export type WebhookRoute =
  | Readonly<{
      review: 'admission'
      decide(request: AdmissionRequest, compute: ScheduleTaskFn): Promise<AdmissionDecision>
    }>
  | Readonly<{ review: 'conversion'; decide(request: ConversionRequest): ConversionResult }>

export type WebhookServerOptions = Readonly<{
  getRoute(path: string): WebhookRoute
  /** Serving certificate and key in PEM. If null, handshakes fail until `setCertificate` is called. */
  identity: PemKeyPair | null
  tls: Readonly<{ minVersion: 'TLSv1.2' | 'TLSv1.3'; ciphers?: string; ecdhCurve?: string }>
  /** TCP port to listen on; 0 picks a free port. */
  port: number
  /** Address to listen on. Defaults to all addresses. */
  host?: string
  /** Called for each HTTP error response. The path is left out because it may be a secret. */
  onFailure(failure: Readonly<{ status: number; message: string }>): void
  /** Called with the server before it starts listening, to set socket options. */
  prepare?(server: Server): void
}>

/** Serves the admission and conversion webhooks over HTTPS, with limits on memory and request time. */
export class WebhookServer {
  readonly #options: WebhookServerOptions
  readonly #server: Server
  readonly #limiter = new HttpConnectionLimiter({ limit: MEMORY_BUDGET_BYTES, costPerConnection: CONNECTION_BYTES })
  readonly #scheduler = new FairScheduler()

  constructor(options: WebhookServerOptions) {
    this.#options = options
    const limits = {
      requestTimeout: REQUEST_TIMEOUT_MS,
      headersTimeout: HEADERS_TIMEOUT_MS,
      keepAliveTimeout: IDLE_TIMEOUT_MS,
    }
    const handshake = { ALPNProtocols: ['http/1.1'], handshakeTimeout: HEADERS_TIMEOUT_MS }
    const contexts = { ...options.tls, ...options.identity, ...handshake }
    this.#server = createServer({ ...contexts, ...limits, connectionsCheckingInterval: 1000 })

    this.#limiter.attach(this.#server)
    options.prepare?.(this.#server)

    this.#server.on('request', (request, response) => {
      runInBackground('a webhook call', this.#serve(request, response))
    })
    this.#server.on('tlsClientError', (_error, socket) => socket.destroy())
  }

  /** Starts listening and resolves with the bound port. Throws OperationalError `cannotListen`. */
  async listen(): Promise<number> {
    const { port, host } = this.#options
    this.#server.listen({ port, ...(host !== undefined && { host }) })

    try {
      await once(this.#server, 'listening')
    } catch (thrown) {
      throw new OperationalError(
        { code: 'cannotListen' },
        `webhooks cannot be served on port ${port}: ${getErrorMessage(thrown)}`,
        thrown,
      )
    }

    const address = this.#server.address()
    return typeof address === 'object' && address !== null ? address.port : port
  }

  /** Sets the serving certificate for new connections. Established connections are not affected. */
  setCertificate(identity: PemKeyPair): void {
    this.#server.setSecureContext({ ...this.#options.tls, ...identity })
  }

  /** Stops accepting connections and gives in-flight requests SHUTDOWN_GRACE_MS to finish. */
  async close(): Promise<void> {
    const closed = once(this.#server, 'close')
    this.#server.close()
    this.#server.closeIdleConnections()

    const forceClose = setTimeout(() => this.#server.closeAllConnections(), SHUTDOWN_GRACE_MS)
    await closed
    clearTimeout(forceClose)
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const [path = ''] = (request.url ?? '').split('?', 1) // The API server appends its timeout as a query parameter.
    const route = this.#options.getRoute(path)
    if (request.method !== 'POST') {
      this.#fail(response, 405, 'method not allowed: expected POST')
      return
    }

    try {
      const body = await this.#readBody(request)
      if (body === 'disconnected') return
      if (body === 'tooLong') {
        this.#fail(response, 413, `the request body exceeds ${MAX_WEBHOOK_BODY_BYTES} bytes`)
        return
      }

      const result = await handleReview(route, body, this.#scheduler.forConnection(request.socket))
      if (!result.ok) {
        this.#fail(response, 400, result.message)
        return
      }
      response.writeHead(200, { 'Content-Type': 'application/json' }).end(result.responseBody)
    } catch (thrown) {
      if (!(thrown instanceof OperationalError)) throw thrown
      this.#fail(response, 503, `cannot process the review at the moment: ${getErrorMessage(thrown)}`)
    } finally {
      // The body is no longer held, so its size stops counting against the memory budget.
      this.#limiter.setRequestCost(request, 0)
    }
  }

  /** Reads the request body, and charges the bytes received so far to the memory budget of the connections. */
  async #readBody(request: IncomingMessage): Promise<Buffer | 'tooLong' | 'disconnected'> {
    if (Number(request.headers['content-length'] ?? 0) > MAX_WEBHOOK_BODY_BYTES) return 'tooLong'

    const chunks: Buffer[] = []
    let bytes = 0
    try {
      // Leaving the loop must not destroy the connection, because the response still has to be sent.
      for await (const chunk of request.iterator({ destroyOnReturn: false })) {
        bytes += chunk.length
        if (bytes > MAX_WEBHOOK_BODY_BYTES) return 'tooLong'
        this.#limiter.setRequestCost(request, bytes)
        chunks.push(chunk)
      }
      return Buffer.concat(chunks)
    } catch {
      return 'disconnected' // The client closed the connection, timed out or was evicted by the connection limiter.
    }
  }

  /** Sends an HTTP error and closes the connection, because the unread rest of the body may still arrive on it. */
  #fail(response: ServerResponse, status: number, message: string): void {
    if (response.headersSent || response.destroyed) return
    this.#options.onFailure({ status, message })
    response.writeHead(status, { 'Content-Type': 'text/plain; charset=utf-8', Connection: 'close' }).end(`${message}\n`)
  }
}

/** The JSON response to a review, or a message that explains why the review is invalid. */
type ReviewOutcome = Readonly<{ ok: true; responseBody: string }> | Readonly<{ ok: false; message: string }>

/**
 * Parses a review, runs the route's handler and returns the serialized response. `compute` runs CPU-intensive work when
 * it is this client's turn.
 */
async function handleReview(route: WebhookRoute, body: Buffer, compute: ScheduleTaskFn): Promise<ReviewOutcome> {
  if (route.review === 'conversion') {
    return await compute(() => {
      const parsed = parseConversionReview(body.toString())
      if (!parsed.ok) return parsed

      const conversion = route.decide(parsed.request)
      return { ok: true, responseBody: JSON.stringify(buildConversionResponse(parsed.request, conversion)) }
    })
  }

  const parsed = await compute(() => parseAdmissionReview(body.toString()))
  if (!parsed.ok) return parsed

  const decision = await route.decide(parsed.request, compute)
  return { ok: true, responseBody: JSON.stringify(buildAdmissionResponse(parsed.request.uid, decision)) }
}
