// SPDX-License-Identifier: Apache-2.0
/**
 * Client and server for the traffic metrics tests.
 *
 *   serve PORT        echoes TCP and UDP
 *   tcp|udp PORT ADDRESS...   opens one connection to each address, and waits for the echo of its data
 */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { finished } from 'node:stream/promises'

const [command, portText, ...addresses] = process.argv.slice(2)
const port = Number(portText)

if (command === 'serve') {
  const udp = createSocket('udp6').on('message', (bytes, from) =>
    udp.send(bytes.subarray(100), from.port, from.address),
  )
  const tcp = createServer((socket) => socket.on('error', () => {}).pipe(socket))
  await Promise.all([once(udp.bind(port), 'listening'), once(tcp.listen(port), 'listening')])
  process.stdout.write('ready\n')
}
for (const host of addresses) {
  if (command === 'tcp') await finished(connect({ host, port }).end(Buffer.alloc(200_000)).resume())
  else {
    const socket = createSocket(host.includes(':') ? 'udp6' : 'udp4')
    for (let count = 0; count < 10; count++) {
      socket.send(Buffer.alloc(500), port, host)
      await once(socket, 'message')
    }
    socket.close()
  }
}
