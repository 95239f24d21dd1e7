// SPDX-License-Identifier: Apache-2.0
/**
 * Stub API server with TLS. It lists fixed objects, sends the watch events that it is given, and accepts every write.
 */
import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { createServer } from 'node:https'
import { type ApiResource, ENDPOINT_SLICES, SERVICES } from '../../src/kube/api-resources.ts'
import { createSelfSignedCertificate } from '../../src/lib/x509.ts'

type ApiObject = Readonly<{ metadata: object; [section: string]: unknown }>

const HOUR_MS = 3_600_000

export class StubApiServer {
  /** Number of requests other than GET, and the time of the last one. */
  writes = 0
  lastWriteMs = 0
  readonly #lists: ReadonlyMap<string, string>
  readonly #watches = new Map<ServerResponse, string>()
  #version = 200_000

  /** `objects` maps the plural resource name to the objects to list. */
  constructor(objects: Readonly<Record<string, readonly unknown[]>>) {
    this.#lists = new Map(Object.entries(objects).map(([plural, items]) => [plural, this.#encodeList(items)]))
  }

  /** Starts the server and returns a kubeconfig for it. */
  async listen(address: string, port: number): Promise<string> {
    const validity = { notBeforeMs: Date.now() - HOUR_MS, notAfterMs: Date.now() + HOUR_MS }
    const identity = await createSelfSignedCertificate({ commonName: 'api', dnsNames: ['api'] }, validity)
    const server = createServer(identity, (request, response) => this.#serve(request, response))
    await once(server.listen(port, address), 'listening')
    return JSON.stringify({
      'current-context': 'bench',
      contexts: [{ name: 'bench', context: { cluster: 'bench', user: 'bench', namespace: 'metallb-system' } }],
      clusters: [
        { name: 'bench', cluster: { server: `https://${address}:${port}`, 'insecure-skip-tls-verify': true } },
      ],
      users: [{ name: 'bench', user: { token: 'bench' } }],
    })
  }

  sendServiceEvent(type: string, object: ApiObject): void {
    this.#send(SERVICES, type, object)
  }

  sendSliceEvent(type: string, object: ApiObject): void {
    this.#send(ENDPOINT_SLICES, type, object)
  }

  #send({ kind, plural }: ApiResource, type: string, object: ApiObject): void {
    const metadata = { ...object.metadata, resourceVersion: String(++this.#version) }
    const line = `${JSON.stringify({ type, object: { kind, ...object, metadata } })}\n`
    for (const [response, watched] of this.#watches) if (watched === plural) response.write(line)
  }

  #encodeList(items: readonly unknown[]): string {
    return JSON.stringify({ metadata: { resourceVersion: String(this.#version) }, items })
  }

  #serve(request: IncomingMessage, response: ServerResponse): void {
    const { pathname, searchParams } = new URL(request.url ?? '', 'https://api')
    const plural = pathname.split('/').at(-1) ?? ''
    request.resume()
    if (request.method !== 'GET') this.lastWriteMs = performance.now()
    if (request.method !== 'GET') response.end(JSON.stringify({ metadata: { name: `written-${++this.writes}` } }))
    else if (searchParams.has('watch')) {
      this.#watches.set(response, plural)
      response.flushHeaders()
    } else response.end(this.#lists.get(plural) ?? this.#encodeList([]))
  }
}
