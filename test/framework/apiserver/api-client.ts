// SPDX-License-Identifier: Apache-2.0
/** Minimal Kubernetes API client for tests. It deliberately shares no code with the client under test. */
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { Agent, request } from 'node:https'
import { createInterface } from 'node:readline'
import { OperationalError } from '../../../src/lib/errors.ts'

export type ApiStatusError = OperationalError<{ code: 'refused'; status: number }>

export type HttpMethod = 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'
export type RequestContent = Readonly<{ body: unknown; type?: string }>
export type ApiResponse = Readonly<{ status: number; body: unknown }>

/** A Kubernetes object with typed metadata and otherwise unstructured content. */
export type Manifest = Readonly<{
  apiVersion: string
  kind: string
  metadata: Readonly<{
    name: string
    namespace?: string
    labels?: Readonly<Record<string, string>>
    annotations?: Readonly<Record<string, string>>
    resourceVersion?: string
    uid?: string
  }>
  [section: string]: unknown
}>

export type ManifestList = Readonly<{ metadata: { resourceVersion: string }; items: Manifest[] }>

export type WatchEvent = Readonly<{ type: 'ADDED' | 'MODIFIED' | 'DELETED' | 'BOOKMARK' | 'ERROR'; object: Manifest }>

const MAX_CONNECTIONS = 16
/** The API server closes a connection that was idle for 90 s, and resets a request that is sent at that moment. */
const IDLE_TIMEOUT_MS = 30_000

export class ApiClient {
  readonly #url: string
  readonly #token: string
  readonly #agent: Agent
  readonly #discoveryCache = new Map<string, Promise<Map<string, { name: string; namespaced: boolean }>>>()

  constructor({ url, ca, token }: { url: string; ca: Buffer; token: string }) {
    this.#url = url
    this.#token = token
    this.#agent = new Agent({
      ca,
      allowPartialTrustChain: true,
      keepAlive: true,
      maxSockets: MAX_CONNECTIONS,
      timeout: IDLE_TIMEOUT_MS,
    })
  }

  /**
   * Sends a request and returns the status and parsed body for any status code. Network errors from node:https are
   * thrown.
   */
  async send(method: HttpMethod, path: string, content?: RequestContent): Promise<ApiResponse> {
    const { status, text, isJson } = await this.#roundTrip(method, path, content)
    const body: unknown = isJson ? JSON.parse(text) : text
    return { status, body }
  }

  /**
   * Sends a request and returns the response object. Throws an `ApiStatusError` with the server's message unless the
   * status is 2xx.
   */
  async request(method: HttpMethod, path: string, content?: RequestContent): Promise<Manifest> {
    const object: Manifest = JSON.parse(await this.#requestText(method, path, content))
    return object
  }

  async get(path: string): Promise<Manifest> {
    return await this.request('GET', path)
  }

  /** Lists a collection. The returned items have no `kind`. */
  async list(path: string): Promise<ManifestList> {
    const list: ManifestList = JSON.parse(await this.#requestText('GET', path))
    return list
  }

  /**
   * Creates or updates an object with server-side apply. `query` may contain `dryRun=All` or `fieldValidation=Strict`.
   */
  async apply(object: Manifest, query = ''): Promise<Manifest> {
    const extraQuery = query === '' ? '' : `&${query}`
    const path = `${await this.resolvePath(object)}?fieldManager=lab&force=true${extraQuery}`
    return await this.request('PATCH', path, { body: object, type: 'application/apply-patch+yaml' })
  }

  async create(object: Manifest, query = ''): Promise<Manifest> {
    const collection = (await this.resolvePath(object)).replace(/\/[^/]*$/, '')
    return await this.request('POST', query === '' ? collection : `${collection}?${query}`, { body: object })
  }

  /** Applies a JSON merge patch to the status subresource. */
  async patchStatus(object: Manifest, status: unknown): Promise<Manifest> {
    const content = { body: { status }, type: 'application/merge-patch+json' }
    return await this.request('PATCH', `${await this.resolvePath(object)}/status`, content)
  }

  async delete(object: Manifest): Promise<void> {
    await this.request('DELETE', await this.resolvePath(object))
  }

  /** Yields watch events after `resourceVersion` until the signal aborts or the server closes the watch. */
  async *watch(path: string, resourceVersion: string, signal: AbortSignal): AsyncGenerator<WatchEvent> {
    const query = `watch=true&allowWatchBookmarks=true&resourceVersion=${resourceVersion}`
    const separator = path.includes('?') ? '&' : '?'
    const response = await this.#startRequest('GET', `${path}${separator}${query}`)

    const end = () => response.destroy()
    signal.addEventListener('abort', end)
    try {
      if (response.statusCode !== 200) {
        throw new OperationalError({ code: 'refused', status: response.statusCode ?? 0 }, path)
      }

      const lines = createInterface({ input: response })
      // A broken connection also ends the watch normally.
      for (const event of ['error', 'close']) response.on(event, () => lines.close())
      for await (const line of lines) yield JSON.parse(line)
    } finally {
      signal.removeEventListener('abort', end)
      end()
    }
  }

  /** Returns the REST path of an object, using API discovery. */
  async resolvePath({ apiVersion, kind, metadata }: Manifest): Promise<string> {
    const root = apiVersion.includes('/') ? `/apis/${apiVersion}` : `/api/${apiVersion}`
    let resource = (await this.#discover(root)).get(kind)
    if (!resource) {
      this.#discoveryCache.delete(root) // A CRD may have been installed since discovery was cached.
      resource = (await this.#discover(root)).get(kind)
    }
    if (!resource) {
      throw new OperationalError(
        { code: 'refused', status: 404 },
        `the API server does not serve kind ${kind} in ${apiVersion}`,
      )
    }

    const namespacePath = resource.namespaced ? `/namespaces/${metadata.namespace ?? 'default'}` : ''
    return `${root}${namespacePath}/${resource.name}/${metadata.name}`
  }

  close(): void {
    this.#agent.destroy()
  }

  async #requestText(method: HttpMethod, path: string, content?: RequestContent): Promise<string> {
    const { status, text, isJson } = await this.#roundTrip(method, path, content)
    if (status >= 200 && status < 300) return text

    const errorBody: { message?: string } = isJson ? JSON.parse(text) : { message: text }
    throw new OperationalError({ code: 'refused', status }, `${method} ${path}: ${status} ${errorBody.message}`)
  }

  async #roundTrip(method: HttpMethod, path: string, content?: RequestContent) {
    const response = await this.#startRequest(method, path, content)
    const chunks: Buffer[] = []
    for await (const chunk of response) chunks.push(chunk)

    const isJson = response.headers['content-type']?.startsWith('application/json') ?? false
    return { status: response.statusCode ?? 0, text: Buffer.concat(chunks).toString(), isJson }
  }

  async #startRequest(method: HttpMethod, path: string, content?: RequestContent): Promise<IncomingMessage> {
    const headers: Record<string, string> = { Authorization: `Bearer ${this.#token}`, Accept: 'application/json' }
    const body = content === undefined ? undefined : JSON.stringify(content.body)
    if (body !== undefined) {
      headers['Content-Type'] = content?.type ?? 'application/json'
      headers['Content-Length'] = String(Buffer.byteLength(body))
    }

    const sent = request(this.#url + path, { method, headers, agent: this.#agent })
    sent.end(body)
    const [response] = await once(sent, 'response')
    return response
  }

  async #discover(root: string): Promise<Map<string, { name: string; namespaced: boolean }>> {
    const cached = this.#discoveryCache.get(root) ?? this.#fetchResources(root)
    this.#discoveryCache.set(root, cached)
    return await cached
  }

  async #fetchResources(root: string): Promise<Map<string, { name: string; namespaced: boolean }>> {
    const { status, text } = await this.#roundTrip('GET', root)
    const { resources }: { resources: ApiResource[] } = status === 200 ? JSON.parse(text) : { resources: [] }

    const withoutSubresources = resources.filter(({ name }) => !name.includes('/'))
    return new Map(withoutSubresources.map((resource) => [resource.kind, resource]))
  }
}

type ApiResource = Readonly<{ name: string; kind: string; namespaced: boolean }>
