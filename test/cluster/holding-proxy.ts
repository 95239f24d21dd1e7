// SPDX-License-Identifier: Apache-2.0
/**
 * Implements a proxy between one component and the API server that delays selected writes, as a network does when the
 * sender is paused or killed right after sending them. A write that reached the proxy can be forwarded even if its
 * sender is gone.
 */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { Agent, request } from 'node:https'
import { join } from 'node:path'
import type { ApiServer } from '../../lab/cluster/api-server.ts'
import { writeKubeconfig } from '../../lab/cluster/credentials.ts'

type Exchange = Readonly<{ incoming: IncomingMessage; body: Buffer; response: ServerResponse }>

let proxies = 0

export class HoldingProxy {
  /** Path of a kubeconfig for the controller's service account that points to this proxy. */
  readonly kubeconfig: string
  /** Every request that was forwarded to the API server, as `METHOD PATH`. */
  readonly forwarded: string[] = []
  readonly #target: URL
  readonly #agent: Agent
  readonly #server: Server
  #holds: ((request: string) => boolean) | null = null
  #held: (() => void)[] = []
  #arrived: (() => void)[] = []

  static async start(server: ApiServer): Promise<HoldingProxy> {
    const listening = createServer().listen(0, '127.0.0.1')
    await once(listening, 'listening')
    return new HoldingProxy(server, listening)
  }

  constructor(server: ApiServer, listening: Server) {
    const address = listening.address()
    const port = typeof address === 'object' ? address?.port : 0
    this.#target = new URL(server.url)
    this.#agent = new Agent({ ca: readFileSync(server.caFile), keepAlive: true })
    this.#server = listening.on('request', (incoming, response) => {
      this.#take(incoming, response).catch(() => response.destroy())
    })
    this.kubeconfig = join(server.directory, `proxy-${proxies++}.kubeconfig`)
    const user = { name: 'controller', groups: [], token: server.tokenFor('controller') }
    writeKubeconfig(this.kubeconfig, { url: `http://127.0.0.1:${port}`, caFile: server.caFile, user })
  }

  /** Holds the requests (`METHOD PATH`) that match the predicate. Resolves when the first one has arrived. */
  hold(holds: (request: string) => boolean): Promise<void> {
    this.#holds = holds
    return new Promise((resolve) => this.#arrived.push(resolve))
  }

  /** Forwards all held requests and stops holding new ones. */
  release(): void {
    this.#holds = null
    for (const go of this.#held.splice(0)) go()
  }

  /** Discards all held requests and stops holding new ones. */
  drop(): void {
    this.#holds = null
    this.#held = []
  }

  close(): void {
    this.#server.closeAllConnections()
    this.#server.close()
    this.#agent.destroy()
  }

  async #take(incoming: IncomingMessage, response: ServerResponse): Promise<void> {
    const chunks: Buffer[] = []
    for await (const chunk of incoming) chunks.push(chunk)
    const exchange = { incoming, body: Buffer.concat(chunks), response }
    if (this.#holds?.(nameOf(incoming)) !== true) return this.#forward(exchange)
    this.#held.push(() => this.#forward(exchange))
    for (const resolve of this.#arrived.splice(0)) resolve()
  }

  #forward({ incoming, body, response }: Exchange): void {
    this.forwarded.push(nameOf(incoming))
    const { hostname, port } = this.#target
    const { host: _, ...headers } = incoming.headers
    const options = { hostname, port, method: incoming.method, path: incoming.url, headers, agent: this.#agent }
    const outgoing = request(options, (answer) => {
      response.writeHead(answer.statusCode ?? 502, answer.headers)
      response.flushHeaders()
      answer.on('error', () => response.destroy())
      answer.pipe(response)
      if (incoming.method === 'GET') response.on('close', () => answer.destroy())
    })
    outgoing.on('error', () => response.destroy())
    outgoing.end(body)
  }
}

function nameOf({ method, url }: IncomingMessage): string {
  return `${method} ${url}`
}
