// SPDX-License-Identifier: Apache-2.0
/**
 * Fault-injecting proxy in front of the API server. It can return errors, stall, and close connections, even in the
 * middle of a line. It has the API server's certificate, so clients keep their CA and their token.
 */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { Agent, createServer, request, type Server } from 'node:https'
import type { ApiServer } from './api-server.ts'

type InjectedError = Readonly<{ status: number; headers: Readonly<Record<string, string>> }>

export class FlakyProxy {
  readonly url: string
  /** Method and URL of every request received, including rejected ones. */
  readonly requests: string[] = []
  readonly #server: Server
  readonly #target: URL
  readonly #agent: Agent
  readonly #streams = new Set<IncomingMessage>()
  readonly #stalledRequests: (() => void)[] = []
  #injectedError: InjectedError | null = null
  #isStalled = false
  #maxResponseBytes = Number.POSITIVE_INFINITY

  /** Starts a proxy on a loopback port that forwards to the API server `target`. */
  static async start(target: ApiServer): Promise<FlakyProxy> {
    const server = createServer(target.readServingKeyPair()).listen(0, '127.0.0.1')
    await once(server, 'listening')
    return new FlakyProxy(target, server)
  }

  constructor({ url, caFile }: Readonly<{ url: string; caFile: string }>, server: Server) {
    const address = server.address()
    const port = typeof address === 'object' ? address?.port : 0
    this.url = `https://127.0.0.1:${port}`

    this.#target = new URL(url)
    this.#agent = new Agent({ ca: readFileSync(caFile), allowPartialTrustChain: true, keepAlive: true })
    this.#server = server.on('request', (incoming, response) => this.#serve(incoming, response))
  }

  /** Clears all injected faults and resumes stalled requests and responses. */
  clearFaults(): void {
    this.#injectedError = null
    this.#isStalled = false
    this.#maxResponseBytes = Number.POSITIVE_INFINITY

    for (const stream of this.#streams) stream.resume()
    for (const forward of this.#stalledRequests.splice(0)) forward()
  }

  /** Responds to every new request with the given status. Requests in progress are unaffected. */
  failWithStatus(status: number, headers: Readonly<Record<string, string>> = {}): void {
    this.#injectedError = { status, headers }
  }

  /** Keeps accepting requests, but forwards neither requests nor response data. */
  stall(): void {
    this.#isStalled = true
    for (const stream of this.#streams) stream.pause()
  }

  /** Closes all client connections. */
  closeConnections(): void {
    this.#server.closeAllConnections()
  }

  /** Closes the connection after the given number of bytes of each response body. */
  truncateResponsesAfter(bytes: number): void {
    this.#maxResponseBytes = bytes
  }

  close(): void {
    this.clearFaults()
    this.closeConnections()
    this.#server.close()
    this.#agent.destroy()
  }

  #serve(incoming: IncomingMessage, response: ServerResponse): void {
    this.requests.push(`${incoming.method} ${incoming.url}`)
    if (this.#injectedError) response.writeHead(this.#injectedError.status, this.#injectedError.headers).end()
    else if (this.#isStalled) this.#stalledRequests.push(() => this.#forward(incoming, response))
    else this.#forward(incoming, response)
  }

  #forward(incoming: IncomingMessage, response: ServerResponse): void {
    const { hostname, port } = this.#target
    const { host: _, ...headers } = incoming.headers
    const options = { hostname, port, method: incoming.method, path: incoming.url, headers, agent: this.#agent }

    const outgoing = request(options, (upstream) => this.#relayResponse(upstream, response))
    outgoing.on('error', () => response.destroy())
    response.on('close', () => outgoing.destroy())
    incoming.pipe(outgoing)
  }

  #relayResponse(upstream: IncomingMessage, response: ServerResponse): void {
    let bytes = 0
    this.#streams.add(upstream)
    response.writeHead(upstream.statusCode ?? 502, upstream.headers)
    response.flushHeaders()

    upstream.on('data', (chunk: Buffer) => {
      const bytesUntilCut = this.#maxResponseBytes - bytes
      bytes += chunk.length
      if (chunk.length < bytesUntilCut) response.write(chunk)
      else if (bytesUntilCut > 0) response.write(chunk.subarray(0, bytesUntilCut), () => response.destroy())
    })

    upstream.on('end', () => response.end())
    upstream.on('error', () => response.destroy())
    upstream.on('close', () => {
      this.#streams.delete(upstream)
      if (!upstream.complete) response.destroy()
    })

    if (this.#isStalled) upstream.pause()
  }
}
