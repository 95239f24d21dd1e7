// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { test } from 'node:test'
import { parseIp } from '../net/ip.ts'
import { reserveSourcePort } from './source-port-reservation.ts'

test('reserveSourcePort reports a port that is in use', async (t) => {
  const server = createServer().listen(0, '127.0.0.1')
  t.after(() => server.close())
  await once(server, 'listening')
  const address = server.address()
  assert.ok(address && typeof address === 'object')

  assert.throws(() => reserveSourcePort(parseIp('127.0.0.1') ?? assert.fail(), address.port), {
    message: 'cannot reserve a TCP port: system error EADDRINUSE',
  })
})
