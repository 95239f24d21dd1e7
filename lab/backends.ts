// SPDX-License-Identifier: Apache-2.0
/**
 * The Pods of one node: HTTP servers on the Pods' addresses, in one process, each answering who it is and whom it
 * sees. Its argument is the JSON list of Backends. Prints a line when all of them listen. After SIGUSR2 they answer
 * everything with status 500, and after another one as before. A path that begins with /download has no end.
 */
import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import type { Backend } from './manifests.ts'

/** What a Pod answers. `client` is the address that the request came from, as the Pod sees it. */
export type Page = Readonly<{ pod: string; node: string; port: number; client: string }>

let isFailing = false
process.on('SIGUSR2', () => (isFailing = !isFailing))

const CHUNK = Buffer.alloc(16_384)

/** 1.6 MB in a second, until the client has gone. */
function stream(response: ServerResponse): void {
  const timer = setInterval(() => response.writableNeedDrain || response.write(CHUNK), 10)
  response.on('close', () => clearInterval(timer))
}

async function serve({ pod, node, ip, port }: Backend): Promise<void> {
  const server = createServer((request, response) => {
    if (request.url?.startsWith('/download')) return stream(response)
    const page: Page = { pod, node, port, client: request.socket.remoteAddress ?? '' }
    response.statusCode = isFailing ? 500 : 200
    response.setHeader('content-type', 'application/json').end(`${JSON.stringify(page)}\n`)
  })
  server.listen(port, ip)
  await once(server, 'listening')
}

const backends: Backend[] = JSON.parse(process.argv[2] ?? '[]')
await Promise.all(backends.map((backend) => serve(backend)))
process.stdout.write('ready\n')
