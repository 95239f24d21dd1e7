// SPDX-License-Identifier: Apache-2.0
/**
 * HTTP server for node health checks. Usage: `node health-responder.ts ADDRESS PORT [COUNT [MODE]]`. It responds with
 * 200 to `GET /` on COUNT consecutive ports from PORT. If MODE is given, it accepts connections and never responds. It
 * prints `ready` once it listens.
 */
import { once } from 'node:events'
import { createServer } from 'node:http'

const [host = '', port = '', count = '1', hang] = process.argv.slice(2)
const servers = Array.from({ length: Number(count) }, (_, at) => {
  const server = createServer(({ url }, response) => {
    if (hang === undefined) response.writeHead(url === '/' ? 200 : 404).end('well\n')
  })
  return once(server.listen(Number(port) + at, host), 'listening')
})
await Promise.all(servers)
process.stdout.write('ready\n')
