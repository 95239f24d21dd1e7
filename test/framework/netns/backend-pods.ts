// SPDX-License-Identifier: Apache-2.0
/**
 * Emulates the Pods of one node in a single process: one HTTP server per Pod address, each responding with its identity
 * and the client address. The command-line argument is a JSON array of `BackendPod`. Prints a line once all servers are
 * listening. SIGUSR2 toggles responding with status 500. Paths that start with /download stream an endless body.
 */
import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import type { BackendPod } from './manifest-directory.ts'

/** JSON response of an emulated Pod. `client` is the source address of the request as seen by the Pod. */
export type BackendResponse = Readonly<{ pod: string; node: string; port: number; client: string }>

let isFailing = false
process.on('SIGUSR2', () => {
  isFailing = !isFailing
})

const CHUNK = Buffer.alloc(16_384)

/** Streams 1.6 MB per second until the client disconnects. */
function streamDownload(response: ServerResponse): void {
  const timer = setInterval(() => {
    if (!response.writableNeedDrain) response.write(CHUNK)
  }, 10)
  response.on('close', () => clearInterval(timer))
}

async function serve({ pod, node, ip, port }: BackendPod): Promise<void> {
  const server = createServer((request, response) => {
    if (request.url?.startsWith('/download')) {
      streamDownload(response)
      return
    }

    const body: BackendResponse = { pod, node, port, client: request.socket.remoteAddress ?? '' }
    response.statusCode = isFailing ? 500 : 200
    response.setHeader('content-type', 'application/json').end(`${JSON.stringify(body)}\n`)
  })

  server.listen(port, ip)
  await once(server, 'listening')
}

const backends: BackendPod[] = JSON.parse(process.argv[2] ?? '[]')
await Promise.all(backends.map((backend) => serve(backend)))
process.stdout.write('ready\n')
