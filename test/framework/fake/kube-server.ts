// SPDX-License-Identifier: Apache-2.0
/**
 * Minimal fake API server for behavior that a real one cannot produce on demand. It serves paginated lists and watches
 * from any retained version, and can inject errors, compact its history and truncate responses at any byte.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { type ApiResource, buildResourcePath } from '../../../src/kube/api-resources.ts'

type StoredObject = Readonly<{
  metadata: Readonly<{ name: string; resourceVersion: string }>
  [section: string]: unknown
}>
type Change = Readonly<{ version: number; type: 'ADDED' | 'MODIFIED' | 'DELETED'; object: StoredObject }>
type Watcher = { readonly response: ServerResponse; readonly from: number; written: number }
export type InjectedApiError = Readonly<{
  status: number
  headers?: Readonly<Record<string, string>>
  message?: string
}>

export class FakeKubeServer {
  /**
   * Every request, including rejected ones, as `list`, `list+` (a continuation), `version` (a minimal list that only
   * fetches the resourceVersion) or `watch VERSION`.
   */
  readonly requests: string[] = []
  readonly url: string
  /** Maximum number of objects per list page, regardless of the client's limit. */
  pageSize = 500
  /** Hook that is called before each request is served. A non-null result is sent as an error response. */
  injectError: (requestKind: string, query: URLSearchParams) => InjectedApiError | null = () => null
  /** Number of bytes after which each watch connection is closed, or null for no limit. */
  cutAfterBytes: number | null = null
  readonly #server: Server
  readonly #path: string
  readonly #objects = new Map<string, StoredObject>()
  #changes: Change[] = []
  #watches = new Set<Watcher>()
  #version = 100
  #compacted = 0

  static async start(resource: ApiResource): Promise<FakeKubeServer> {
    const server = createServer().listen(0, '127.0.0.1')
    await once(server, 'listening')

    const address = server.address()
    assert(address !== null && typeof address === 'object')
    return new FakeKubeServer(resource, server, `http://127.0.0.1:${address.port}`)
  }

  constructor(resource: ApiResource, server: Server, url: string) {
    this.url = url
    this.#path = buildResourcePath(resource)
    this.#server = server.on('request', (request, response) => this.#serve(request, response))
  }

  close(): void {
    this.#server.closeAllConnections()
    this.#server.close()
  }

  get version(): number {
    return this.#version
  }

  get watchCount(): number {
    return this.#watches.size
  }

  apply(name: string, sections: object = {}): void {
    const type = this.#objects.has(name) ? 'MODIFIED' : 'ADDED'
    this.#version++
    const metadata = { name, namespace: 'default', resourceVersion: String(this.#version) }
    const object: StoredObject = { metadata, ...sections }

    this.#objects.set(name, object)
    this.#recordChange({ version: this.#version, type, object })
  }

  delete(name: string): void {
    const object = this.#objects.get(name)
    assert(object)

    this.#objects.delete(name)
    this.#version++
    const metadata = { ...object.metadata, resourceVersion: String(this.#version) }
    this.#recordChange({ version: this.#version, type: 'DELETED', object: { ...object, metadata } })
  }

  /** Drops the history, so that watches can start only from the current version or later. */
  compact(): void {
    this.#compacted = this.#version
    this.#changes = []
  }

  /** Simulates a restore from backup: removes all objects and continues from the given version. */
  restore(version: number): void {
    this.#version = version
    this.#compacted = 0
    this.#changes = []
    this.#objects.clear()
  }

  /** Writes raw text to all open watches. */
  write(text: string): void {
    for (const watch of this.#watches) this.#writeTo(watch, text)
  }

  /** Ends all watches, either by destroying the connection (`cut`) or cleanly. */
  endWatches({ cut }: { cut: boolean }): void {
    for (const { response } of this.#watches) {
      if (cut) response.destroy()
      else response.end()
    }
    this.#watches.clear()
  }

  /** Stops sending events but leaves all watch connections open, as if they had died undetected. */
  silenceWatches(): void {
    this.#watches.clear()
  }

  #recordChange(change: Change): void {
    this.#changes.push(change)
    for (const watch of this.#watches) {
      if (change.version > watch.from) this.#writeTo(watch, formatWatchEvent(change))
    }
  }

  #serve(request: IncomingMessage, response: ServerResponse): void {
    const url = new URL(request.url ?? '', this.url)
    const query = url.searchParams
    const requestKind = classifyRequest(query)
    this.requests.push(requestKind)

    const injected = url.pathname === this.#path ? this.injectError(requestKind, query) : { status: 404 }
    if (injected) {
      const { status, headers, message = `refused with ${status}` } = injected
      response.writeHead(status, headers).end(JSON.stringify({ kind: 'Status', code: status, message }))
    } else if (query.has('watch')) {
      this.#watch(response, Number(query.get('resourceVersion')))
    } else {
      this.#list(response, query)
    }
  }

  #list(response: ServerResponse, query: URLSearchParams): void {
    // A continue token has the form `VERSION/OFFSET`.
    const [version = String(this.#version), from = '0'] = query.get('continue')?.split('/') ?? []
    if (Number(version) < this.#compacted) {
      response.writeHead(410).end(JSON.stringify({ kind: 'Status', code: 410, message: 'continue token expired' }))
      return
    }

    const end = Number(from) + Math.min(this.pageSize, Number(query.get('limit') ?? Infinity))
    const all = [...this.#objects.values()]
    const metadata = { resourceVersion: version, ...(end < all.length && { continue: `${version}/${end}` }) }
    response.end(JSON.stringify({ kind: 'List', metadata, items: all.slice(Number(from), end) }))
  }

  /**
   * Serves a watch. Like the real API server, it accepts a future version without an error and sends nothing until that
   * version is reached.
   */
  #watch(response: ServerResponse, from: number): void {
    response.flushHeaders()
    if (from < this.#compacted) {
      response.end(`${JSON.stringify({ type: 'ERROR', object: { kind: 'Status', code: 410, message: 'too old' } })}\n`)
      return
    }

    const watch = { response, from, written: 0 }
    this.#watches.add(watch)
    response.on('close', () => this.#watches.delete(watch))

    for (const change of this.#changes) {
      if (change.version > from) this.#writeTo(watch, formatWatchEvent(change))
    }
  }

  #writeTo(watch: Watcher, text: string): void {
    const { response } = watch
    if (response.destroyed) return

    const bytes = Buffer.from(text)
    const bytesUntilCut = (this.cutAfterBytes ?? Number.POSITIVE_INFINITY) - watch.written
    watch.written += bytes.length
    if (bytes.length < bytesUntilCut) response.write(bytes)
    else response.write(bytes.subarray(0, bytesUntilCut), () => response.destroy())
  }
}

function classifyRequest(query: URLSearchParams): string {
  if (query.has('watch')) return `watch ${query.get('resourceVersion')}`
  if (query.get('limit') === '1' || query.get('fieldSelector') === 'metadata.name=-') return 'version'
  return query.has('continue') ? 'list+' : 'list'
}

function formatWatchEvent({ type, object }: Change): string {
  return `${JSON.stringify({ type, object })}\n`
}
