// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { test } from 'node:test'
import { getNestedField } from '../../../lib/unstructured.ts'
import { sendHttpRequest } from './request-sampler.ts'

test('sendHttpRequest opens a connection per request, follows no redirect, and returns 0 without a response', async (t) => {
  let connections = 0
  const server = createServer((request, response) => {
    if (request.url === '/reset') request.socket.destroy()
    else response.writeHead(Number(request.url?.slice(1)), { Location: '/200' }).end()
  }).on('connection', () => connections++)
  t.after(() => server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const base = `http://127.0.0.1:${String(getNestedField(server.address(), 'port'))}`
  const statuses = []
  for (const path of ['/200', '/302', '/503', '/reset']) statuses.push(await sendHttpRequest(new URL(path, base)))
  assert.deepEqual({ statuses, connections }, { statuses: [200, 302, 503, 0], connections: 4 })
})
