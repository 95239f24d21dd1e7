// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { pollUntil } from '../../../../test/framework/netns/poll.ts'
import { OperationalError } from '../../../lib/errors.ts'
import { getNestedField } from '../../../lib/unstructured.ts'
import { TcpProxy } from './tcp-proxy.ts'

const BACKEND = '127.0.0.2'
/** Nothing listens on this address. */
const REFUSING = '127.0.0.3'

type Options = Readonly<{ candidates?: readonly string[]; maxConnections?: number }>

async function startProxy(context: TestContext, { candidates = [BACKEND], maxConnections = 10 }: Options = {}) {
  const server = createServer({ allowHalfOpen: true })
  await once(server.listen(0, BACKEND), 'listening')
  const targetPort = Number(getNestedField(server.address(), 'port'))
  const proxy = new TcpProxy({ targetPort, listCandidates: () => candidates, maxConnections })
  const port = await proxy.listen('127.0.0.1', 0)
  const sockets: Socket[] = []
  const track = (socket: Socket) => {
    sockets.push(socket.on('error', () => {}))
    return socket
  }
  context.after(() => {
    proxy.close()
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  const dial = (localAddress = '127.0.0.1') =>
    track(connect({ host: '127.0.0.1', port, localAddress, allowHalfOpen: true }))
  /** Returns both ends of a connection, after a byte has passed through the proxy. */
  const open = async (localAddress?: string) => {
    const client = dial(localAddress)
    client.write('x')
    const backend = track(await new Promise<Socket>((resolve) => server.once('connection', resolve)))
    await once(backend, 'readable')
    backend.read()
    return { client, backend }
  }
  const waitUntilEmpty = () =>
    pollUntil(
      () => proxy.connectionCount === 0 || undefined,
      () => 'the proxy still has a connection',
    )
  return { proxy, port, dial, open, waitUntilEmpty }
}

const assertReset = (socket: Socket) => assert.rejects(buffer(socket), { code: 'ECONNRESET' })
/** Unlike `buffer`, it leaves the socket open for writing. */
async function readToEnd(socket: Socket): Promise<Buffer> {
  const chunks: Buffer[] = []
  await once(
    socket.on('data', (chunk: Buffer) => chunks.push(chunk)),
    'end',
  )
  return Buffer.concat(chunks)
}

for (const { first, second } of [
  { first: 'client', second: 'backend' },
  { first: 'backend', second: 'client' },
] as const) {
  test(`TcpProxy relays all data in both directions if the ${first} finishes first`, async (context) => {
    const { open, waitUntilEmpty } = await startProxy(context)
    const ends = await open()
    const data = randomBytes(2 ** 21)
    ends[first].end(data)
    assert.ok(data.equals(await readToEnd(ends[second])))
    ends[second].end(data)
    assert.ok(data.equals(await readToEnd(ends[first])))
    await waitUntilEmpty()
  })

  test(`TcpProxy passes a reset by the ${first} on to the ${second}`, async (context) => {
    const { open, waitUntilEmpty } = await startProxy(context)
    const ends = await open()
    ends[first].resetAndDestroy()
    await assertReset(ends[second])
    await waitUntilEmpty()
  })
}

test('TcpProxy tries the next backend without losing data, and resets by the backend that it uses', async (context) => {
  const { proxy, open } = await startProxy(context, { candidates: [REFUSING, BACKEND] })
  const { client, backend } = await open()
  proxy.resetConnections(REFUSING)
  assert.equal(proxy.connectionCount, 1)
  proxy.resetConnections(BACKEND)
  await Promise.all([assertReset(client), assertReset(backend)])
  assert.equal(proxy.connectionCount, 0)
})

for (const { name, candidates } of [
  { name: 'there is no backend', candidates: [] },
  { name: 'every backend refuses', candidates: [REFUSING, '127.0.0.4'] },
]) {
  test(`TcpProxy resets the client if ${name}`, async (context) => {
    const { proxy, dial } = await startProxy(context, { candidates })
    await assertReset(dial())
    assert.equal(proxy.connectionCount, 0)
  })
}

test('TcpProxy closes a connection that the client has half closed', async (context) => {
  const { proxy, open } = await startProxy(context)
  const { client, backend } = await open()
  client.end()
  await readToEnd(backend)
  proxy.close()
  await once(client.resume(), 'close').catch(() => {}) // Both a FIN and a reset end the connection.
  assert.equal(proxy.connectionCount, 0)
})

test('TcpProxy at its connection limit evicts a connection of the client that has the most', async (context) => {
  const { proxy, open } = await startProxy(context, { maxConnections: 3 })
  const modest = await open('127.0.0.9')
  const evicted = assertReset((await open()).client)
  await open()
  await open()
  await evicted
  modest.backend.end('still open')
  assert.deepEqual([String(await readToEnd(modest.client)), proxy.connectionCount], ['still open', 3])
})

test('TcpProxy reports a port that is in use', async (context) => {
  const { port } = await startProxy(context)
  const second = new TcpProxy({ targetPort: 1, listCandidates: () => [] })
  await assert.rejects(
    second.listen('127.0.0.1', port),
    (error) => error instanceof OperationalError && error.kind.code === 'addressInUse',
  )
  second.close()
})
