// SPDX-License-Identifier: Apache-2.0
/**
 * Stands in for the Pods of one node. Each argument is `NAME=ADDRESS`. On TCP and UDP port 8080, a Pod answers each
 * request with its name and the client's address, except that `download` gets an endless reply. Over TCP, the reply
 * to `large` is padded to many segments.
 */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createServer, isIPv6, type Socket } from 'node:net'

const PORT = 8080
const LARGE_REPLY_BYTES = 50_000
const CHUNK = Buffer.alloc(65_536)

function sendForever(socket: Socket): void {
  socket.write(CHUNK, (error) => error ?? sendForever(socket))
}

for (const argument of process.argv.slice(2)) {
  const [name, ip = ''] = argument.split('=')
  const tcp = createServer((socket) => {
    socket.on('error', () => {})
    socket.on('data', (request) => {
      if (String(request) === 'download') sendForever(socket)
      else socket.write(`${name} ${socket.remoteAddress}`.padEnd(String(request) === 'large' ? LARGE_REPLY_BYTES : 0))
    })
  })
  await once(tcp.listen(PORT, ip), 'listening')
  const udp = createSocket(isIPv6(ip) ? 'udp6' : 'udp4')
  udp.on('message', (_, { address, port }) => udp.send(`${name} ${address}`, port, address))
  await once(udp.bind(PORT, ip), 'listening')
}
process.stdout.write('ready\n')
