// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { test } from 'node:test'
import { buildControlPlaneStatus } from '../../../../test/framework/builders/control-plane-objects.ts'
import { getNestedField } from '../../../lib/unstructured.ts'
import { parseIp } from '../../../net/ip.ts'
import { fetchControlPlaneStatus } from './fetch-status.ts'

const OK = `HTTP/1.0 200 OK\r\n\r\n${JSON.stringify(buildControlPlaneStatus('cp-1'))}`
const CASES = [
  { name: 'returns a status', response: OK, expected: /^cp-1$/ },
  { name: 'follows no redirect', response: 'HTTP/1.0 302 Found\r\nLocation: /\r\n\r\n', expected: /^HTTP status 302$/ },
  { name: 'rejects a large response', response: OK + ' '.repeat(70_000), expected: /is not the status/ },
  { name: 'survives another protocol', response: 'SSH-2.0\r\n', expected: /^the request failed/ },
  {
    name: 'survives an upgrade',
    response: 'HTTP/1.1 101 X\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n',
    expected: /^the request failed/,
  },
  { name: 'gives up on a body that does not end', response: OK, staysOpen: true, expected: /^no response within/ },
]

for (const { name, response, staysOpen = false, expected } of CASES) {
  test(`fetchControlPlaneStatus ${name}`, async (t) => {
    const server = createServer((socket) => {
      socket.on('error', () => {}).once('data', () => (staysOpen ? socket.write(response) : socket.end(response)))
    })
    t.after(() => server.close())
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const target = {
      host: parseIp('127.0.0.1') ?? assert.fail(),
      port: Number(getNestedField(server.address(), 'port')),
    }
    const result = await fetchControlPlaneStatus(target, staysOpen ? 30 : 30_000)
    assert.match('error' in result ? result.error : result.status.node, expected)
  })
}
