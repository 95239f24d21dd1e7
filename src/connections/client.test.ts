// SPDX-License-Identifier: Apache-2.0
/**
 * Tests what the forwarding client sends to an agent that is stalled or full. The integration tests cover the real
 * agent.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type Socket } from 'node:net'
import { constants } from 'node:os'
import { type TestContext, test } from 'node:test'
import { systemClock as clock } from '../lib/clock.ts'
import { ConnectionRules } from './client.ts'
import { type ConnectionList, encodeOrder, RECORD_BYTES, REPORT_BYTES } from './codec.ts'

const onPort = (port: number): ConnectionList => ({
  finds: [{ ip: { family: 'ipv4', bits: 1n }, port, ask: [] }],
  rejects: [],
})

/** Returns a client that has sent its first list, which contains port 1. */
async function connected(t: TestContext) {
  const socketPath = `\0metallb-${randomUUID()}`
  const server = createServer().listen(socketPath)
  const rules = new ConnectionRules({ socketPath, clock, onChange: () => {} })
  const socket = await new Promise<Socket>((resolve) => server.once('connection', resolve))
  t.after(() => {
    rules.close()
    socket.destroy()
    server.close()
  })
  let unread = Buffer.alloc(0)
  socket.on('data', (bytes: Buffer) => (unread = Buffer.concat([unread, bytes])))
  /**
   * Reads the records up to the next commit. Each is returned as `whole` or as the entry's port, which is negative for
   * a deletion.
   */
  const next = async () => {
    while (!unread.subarray(-RECORD_BYTES).equals(encodeOrder('commit'))) await once(socket, 'data')
    const bytes = unread
    unread = Buffer.alloc(0)
    return Array.from({ length: bytes.length / RECORD_BYTES - 1 }, (_, at) => {
      const [kind, port] = [bytes[at * RECORD_BYTES], bytes.readUInt16BE(at * RECORD_BYTES + 2)]
      return kind === 1 ? 'whole' : kind === 2 ? port : -port
    })
  }
  const answer = (done: number, errno = 0) =>
    socket.write(Buffer.concat([Buffer.of(3, 0, 0, errno, 0, 0, 0, done)], REPORT_BYTES))
  rules.set('a', onPort(1))
  rules.begin()
  assert.deepEqual(await next(), ['whole', 1])
  return { rules, next, answer }
}

test('ForwardingAgentClient resends the full list after the agent dropped entries with E2BIG, then returns to sending changes', async (t) => {
  const { rules, next, answer } = await connected(t)
  rules.set('b', onPort(2))
  answer(1, constants.errno.E2BIG)
  assert.deepEqual(await next(), ['whole', 1, 2])
  rules.set('b', onPort(3))
  answer(2)
  assert.deepEqual(await next(), [-2, 3])
})

test('ForwardingAgentClient does not accumulate the removed ports of a Service while the agent is stalled', async (t) => {
  const { rules, next, answer } = await connected(t)
  for (let port = 2; port <= 3000; port++) rules.set('a', onPort(port))
  answer(1)
  assert.deepEqual(await next(), ['whole', 3000])
})
