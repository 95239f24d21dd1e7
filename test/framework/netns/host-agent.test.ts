// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { after, test } from 'node:test'

const agent = fork(join(import.meta.dirname, 'host-agent.ts'), { execArgv: [] })
after(() => agent.disconnect())

type Case = Readonly<{ name: string; onRequest?: (socket: Socket) => void; timeoutMs?: number; expected?: string }>

const CASES: readonly Case[] = [
  { name: 'a reset as an interruption', onRequest: (socket) => socket.resetAndDestroy(), expected: 'reset' },
  { name: 'a close without a response as an interruption', onRequest: (socket) => socket.end(), expected: 'reset' },
  { name: 'a timeout after the handshake as an interruption', onRequest() {}, timeoutMs: 1000, expected: 'stalled' },
  { name: 'no interruption for an HTTP error', onRequest: (socket) => socket.end('HTTP/1.1 500 No\r\n\r\n') },
  { name: 'no interruption for a refused connection' },
]

for (const { name, onRequest, timeoutMs = 20_000, expected } of CASES) {
  test(`the HTTP client of the network namespace test agent reports ${name}`, async (context) => {
    const server = createServer((socket) => socket.once('data', () => onRequest?.(socket))).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const address = server.address()
    assert.ok(address !== null && typeof address === 'object')
    if (onRequest) context.after(() => server.close())
    else server.close()
    agent.send({ id: 1, type: 'fetch', url: `http://127.0.0.1:${address.port}/`, timeoutMs })
    const [{ ok, interruption }] = await once(agent, 'message')
    assert.deepEqual({ ok, interruption }, { ok: false, interruption: expected })
  })
}
