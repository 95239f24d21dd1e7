// SPDX-License-Identifier: Apache-2.0
/**
 * Serves HTTP health checks on all loopback addresses, on the given ports or on one free port. Sends the last port over
 * IPC once all servers are listening, and responds to every IPC message with the request count.
 */
import { once } from 'node:events'
import { createServer } from 'node:http'

const ports = process.argv.slice(2).map(Number)
let requests = 0
let lastPort = 0
for (const port of ports.length > 0 ? ports : [0]) {
  const server = createServer((_request, response) => {
    requests++
    response.end('ok')
  }).listen({ port, host: '0.0.0.0', backlog: 1024 })
  await once(server, 'listening')
  const address = server.address()
  if (address !== null && typeof address === 'object') lastPort = address.port
}
process.send?.(lastPort)
process.on('message', () => process.send?.(requests))
process.on('disconnect', () => process.exit(0))
