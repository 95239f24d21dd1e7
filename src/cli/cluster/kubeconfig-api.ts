// SPDX-License-Identifier: Apache-2.0
/** Implements KubeApi with the credentials, TLS settings and proxy that `@kubernetes/client-node` takes from a kubeconfig. */
import { request as httpRequest, type IncomingMessage } from 'node:http'
import { request as httpsRequest, type RequestOptions } from 'node:https'
import type { KubeConfig } from '@kubernetes/client-node'
import { JSON_CONTENT_TYPE, type KubeApi, KubeError, type KubeRequest } from '../../kube/api.ts'
import { parseErrorResponse, wrapConnectionError } from '../../kube/errors.ts'
import { readStreamText } from '../../lib/read-stream.ts'
import { tryParseJson } from '../../lib/unstructured.ts'
import { VERSION } from '../../lib/version.ts'
import type { ConnectionOptions } from './cluster.ts'

const DEFAULT_TIMEOUT_MS = 10_000
const MAX_RESPONSE_BYTES = 128 * 2 ** 20
const MAX_ERROR_BODY_BYTES = 64 * 2 ** 10

export class KubeconfigApi implements KubeApi {
  readonly #config: KubeConfig
  readonly #options: ConnectionOptions
  readonly #server: URL
  readonly #closed = new AbortController()

  constructor(config: KubeConfig, options: ConnectionOptions) {
    this.#config = config
    this.#options = options
    this.#server = new URL(config.getCurrentCluster()?.server ?? '')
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
    const timeoutMs = request.timeoutMs ?? this.#options.requestTimeout ?? DEFAULT_TIMEOUT_MS
    const timedOut = new AbortController()
    const timer = setTimeout(() => timedOut.abort(), timeoutMs)
    const signal = AbortSignal.any([timedOut.signal, this.#closed.signal, ...(request.signal ? [request.signal] : [])])
    try {
      const response = await this.#send(request, signal)
      const { statusCode: status = 0, headers } = response
      if (status < 200 || status >= 300) {
        const body = (await readStreamText(response, MAX_ERROR_BODY_BYTES)) ?? ''
        throw parseErrorResponse(request, { status, headers, body })
      }
      request.onOpen?.()
      for await (const chunk of response) {
        timer.refresh()
        yield chunk
      }
    } catch (thrown) {
      if (!signal.aborted) throw wrapConnectionError(request, this.#server.host, thrown)
      const [code, reason] = timedOut.signal.aborted
        ? (['timeout', `no response from ${this.#server.host} within ${timeoutMs / 1000} s`] as const)
        : (['aborted', 'the request was cancelled'] as const)
      throw new KubeError({ code, status: 0, retryAfterMs: null }, reason, request)
    } finally {
      clearTimeout(timer)
    }
  }

  close(): void {
    this.#closed.abort()
  }

  async #send(request: KubeRequest, signal: AbortSignal): Promise<IncomingMessage> {
    const body = request.body === undefined ? undefined : JSON.stringify(request.body)
    const options: RequestOptions = { headers: {} }
    await this.#config.applyToHTTPSOptions(options)
    const { as, asGroup = [] } = this.#options
    const headers = {
      Accept: JSON_CONTENT_TYPE,
      'User-Agent': `kubectl-metallb/${VERSION}`,
      ...(body !== undefined && { 'Content-Type': request.contentType ?? JSON_CONTENT_TYPE }),
      ...request.headers,
      ...options.headers,
      ...(as !== undefined && { 'Impersonate-User': as }),
      ...(asGroup.length > 0 && { 'Impersonate-Group': [...asGroup] }),
    }
    const query = request.query ? `?${new URLSearchParams(request.query).toString()}` : ''
    const path = `${this.#server.pathname.replace(/\/$/, '')}${request.path}${query}`
    const send = this.#server.protocol === 'https:' ? httpsRequest : httpRequest
    return await new Promise((resolve, reject) => {
      send(this.#server, { ...options, method: request.method, path, headers, signal }, resolve)
        .on('error', reject)
        .end(body)
    })
  }
}
