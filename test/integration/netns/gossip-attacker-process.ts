// SPDX-License-Identifier: Apache-2.0
/**
 * Attacker on the nodes' network that lacks the gossip key. Its arguments are `idle|frames COUNT PORT ADDRESS…`.
 *
 * It keeps COUNT connections open to each address until it is killed, and reopens closed ones immediately. In `idle`
 * mode it sends nothing. In `frames` mode each connection sends what claims to be an encrypted message of 19.9 MiB.
 */
import { connect, type Socket } from 'node:net'

const FRAME_BYTES = Math.floor(19.9 * 2 ** 20)
const ENCRYPTED = 10

const [mode = '', count = '', port = '', ...addresses] = process.argv.slice(2)
const frame = Buffer.alloc(5 + FRAME_BYTES, 0x55)
frame[0] = ENCRYPTED
frame.writeUInt32BE(FRAME_BYTES, 1)
frame[5] = 1 // Encryption version.

function openConnection(host: string): Socket {
  const socket = connect({ host, port: Number(port) })
  socket.on('error', () => {}) // The peer closed the connection. A 'close' event follows.
  socket.on('close', () => setImmediate(openConnection, host))
  socket.resume()
  if (mode === 'frames') socket.write(frame)
  return socket
}

for (const host of addresses) for (let opened = 0; opened < Number(count); opened++) openConnection(host)
process.stdout.write('attacking\n')
