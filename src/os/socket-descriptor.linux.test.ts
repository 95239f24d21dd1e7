// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { after, test } from 'node:test'
import { getUnixSocketPeerUid } from './socket-descriptor.ts'

const server = createServer()
const path = `\0metallb-peer-uid-${process.pid}`
server.listen(path)
await once(server, 'listening')
after(() => server.close())

test('getUnixSocketPeerUid returns the user ID of the connected process on both ends of a Unix socket', async () => {
  const arrived = Promise.withResolvers<Socket>()
  server.once('connection', arrived.resolve)
  const client = connect(path)
  const connected = once(client, 'connect')
  const accepted = await arrived.promise
  await connected
  assert.equal(getUnixSocketPeerUid(accepted), process.getuid?.())
  assert.equal(getUnixSocketPeerUid(client), process.getuid?.())
  client.destroy()
  accepted.destroy()
  assert.equal(getUnixSocketPeerUid(accepted), null, 'a closed socket has no peer')
})
