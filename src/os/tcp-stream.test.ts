// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { test } from 'node:test'
import { getSocketEndpoints, TcpStream } from './tcp-stream.ts'

test('TcpStream yields to the event loop after each full read from a fast sender', async () => {
  const server = createServer((socket) => void socket.end(Buffer.alloc(2 ** 21)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const address = server.address()
  assert.ok(address !== null && typeof address === 'object')
  const socket: Socket = connect(address.port, '127.0.0.1')
  await once(socket, 'connect')
  const endpoints = getSocketEndpoints(socket)
  assert.ok(endpoints)

  const ended = Promise.withResolvers<void>()
  let [bytes, reads, maxReads] = [0, 0, 0]
  const onData = (data: Uint8Array): void => {
    bytes += data.length
    // The next event-loop iteration starts after all reads of this one.
    if (reads++ === 0) setImmediate(() => (reads = 0))
    if (data.length === 2 ** 16) maxReads = Math.max(maxReads, reads)
  }

  new TcpStream(socket, endpoints).listen({ onData, onEnd: () => ended.resolve(), onClose: () => {} })
  await ended.promise
  socket.destroy()
  server.close()

  assert.equal(bytes, 2 ** 21)
  // Allow for the data that was already buffered, plus one more read.
  assert.ok(maxReads <= 2, `${maxReads} reads in one event-loop iteration`)
})
