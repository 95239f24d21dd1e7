// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type Socket } from 'node:net'
import { test } from 'node:test'
import { isServerReachable } from './client.ts'

/** Starts a TCP server on the loopback interface, and returns it with its URL. */
async function startServer(onConnection: (socket: Socket) => void) {
  const server = createServer(onConnection).listen(0, '127.0.0.1')
  await once(server, 'listening')

  const address = server.address()
  assert.ok(address !== null && typeof address === 'object')
  return { server, url: new URL(`https://127.0.0.1:${address.port}`) }
}

/** A duration that only a failing test reaches. */
const LONG_MS = 10_000

test('isServerReachable is true for a server that accepts the connection but never answers', async (t) => {
  const { server, url } = await startServer((socket) => socket.resume())
  t.after(() => server.close())

  assert.equal(await isServerReachable(url, 200), true)
})

test('isServerReachable is false for a load balancer that closes the connection', async (t) => {
  const { server, url } = await startServer((socket) => socket.end('no backend'))
  t.after(() => server.close())

  assert.equal(await isServerReachable(url, LONG_MS), false)
})

test('isServerReachable is false if the connection is refused', async () => {
  const { server, url } = await startServer(() => {})
  await once(server.close(), 'close')

  assert.equal(await isServerReachable(url, LONG_MS), false)
})
