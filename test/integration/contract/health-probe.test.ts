// SPDX-License-Identifier: Apache-2.0
/** Tests the HTTP health probe against real servers on loopback, both well-behaved and misbehaving. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { createHttpProbe, HEALTH_PROBE_TIMEOUT_MS, MAX_PROBE_RESPONSE_BYTES } from '../../../src/health/probe.ts'
import { HealthCheckScheduler } from '../../../src/health/scheduler.ts'
import type { Clock } from '../../../src/lib/clock.ts'
import { createSeededRandom } from '../../framework/seeded-random.ts'

type Responder = (socket: Socket) => void

const OK_RESPONSE = 'HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok'
const HEADER_BYTES = OK_RESPONSE.length - 2
const CLOSED = 'the connection was closed without a response'
const NO_RESPONSE = `no response within ${HEALTH_PROBE_TIMEOUT_MS} ms`
const TOO_LARGE = 'the response headers are too large'
const NOT_HTTP = 'the response is not HTTP'

/** Starts a TCP server that calls `respond` as soon as request data arrives. */
async function serve(context: TestContext, respond: Responder, [host, requestedPort] = ['127.0.0.1', 0]) {
  const sockets = new Set<Socket>()
  const requests: string[] = []
  const server = createServer((socket) => {
    sockets.add(socket)
    socket.on('error', () => undefined).on('close', () => sockets.delete(socket))
    socket.once('data', (bytes) => {
      requests.push(bytes.toString('latin1'))
      respond(socket)
    })
  }).listen(requestedPort, host)
  await once(server, 'listening')
  const close = () => {
    for (const socket of sockets) socket.destroy()
    server.close()
  }
  context.after(close)
  const bound = server.address()
  assert.ok(bound !== null && typeof bound === 'object')
  return { port: bound.port, requests, sockets, close }
}

/** Resolves when the socket closes. The probe must not keep any connection open. */
const waitForClose = (socket: Socket) =>
  new Promise<void>((resolve) => {
    if (socket.destroyed) resolve()
    else socket.resume().once('close', () => resolve())
  })

const probePort = (port: number, path = '/', address: string | null = '127.0.0.1') =>
  createHttpProbe({ address: () => address })({ port, path })

const sendAndClose =
  (text: string): Responder =>
  (socket) =>
    void socket.end(text, 'latin1')
const sendAndKeepOpen =
  (text: string): Responder =>
  (socket) =>
    void socket.write(text, 'latin1')
const sendStatus = (line: string, extraHeaders = ''): Responder =>
  sendAndClose(`HTTP/1.1 ${line}\r\nContent-Length: 0\r\n${extraHeaders}\r\n`)

/** Sends `first`, then `piece` every `everyMs` until the client closes the connection. */
const sendRepeatedly = (first: string, piece: string, everyMs: number): Responder => {
  return (socket) => {
    socket.write(first)
    const timer = setInterval(() => socket.write(piece), everyMs)
    socket.on('close', () => clearInterval(timer))
  }
}

const RESPONSES: Readonly<{ name: string; respond: Responder; expected: string }>[] = [
  { name: '200', respond: sendAndClose(OK_RESPONSE), expected: 'ok' },
  { name: '200 on a connection that stays open', respond: sendAndKeepOpen(OK_RESPONSE), expected: 'ok' },
  { name: '200 without a body', respond: sendStatus('200 OK'), expected: 'ok' },
  { name: '200 with a custom reason phrase', respond: sendStatus('200 All is well'), expected: 'ok' },
  {
    name: 'an HTTP/1.0 200 that ends with the connection',
    respond: sendAndClose('HTTP/1.0 200 OK\r\n\r\nfine'),
    expected: 'ok',
  },
  {
    name: '200 with a chunked body',
    respond: sendAndClose('HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n'),
    expected: 'ok',
  },
  {
    name: '200 after 100 Continue',
    respond: sendAndClose(`HTTP/1.1 100 Continue\r\n\r\n${OK_RESPONSE}`),
    expected: 'ok',
  },
  {
    name: '200 with a truncated body',
    respond: sendAndClose('HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nhalf'),
    expected: 'ok',
  },
  {
    name: '200 with a body that is never sent',
    respond: sendAndKeepOpen('HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n'),
    expected: 'ok',
  },
  {
    name: '200 with malformed chunks',
    respond: sendAndClose('HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nnonsense'),
    expected: 'ok',
  },
  {
    name: '200 with two Content-Length headers',
    respond: sendAndClose('HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 3\r\n\r\nok'),
    expected: 'ok',
  },
  { name: '204', respond: sendStatus('204 No Content'), expected: 'HTTP status 204' },
  { name: '302', respond: sendStatus('302 Found', 'Location: http://127.0.0.1:1/\r\n'), expected: 'HTTP status 302' },
  { name: '404', respond: sendStatus('404 Not Found'), expected: 'HTTP status 404' },
  { name: '503', respond: sendStatus('503 Service Unavailable'), expected: 'HTTP status 503' },
  {
    name: '101',
    respond: sendStatus('101 Switching Protocols', 'Upgrade: x\r\nConnection: upgrade\r\n'),
    expected: 'HTTP status 101',
  },
  { name: 'nothing', respond: () => undefined, expected: NO_RESPONSE },
  {
    name: 'headers that trickle in byte by byte',
    respond: sendRepeatedly('HTTP/1.1 200 OK\r\n', 'x', 5),
    expected: NO_RESPONSE,
  },
  {
    name: 'an endless series of 100 Continue',
    respond: sendRepeatedly('', 'HTTP/1.1 100 Continue\r\n\r\n'.repeat(50), 1),
    expected: TOO_LARGE,
  },
  { name: 'an immediate close', respond: (socket) => void socket.end(), expected: CLOSED },
  { name: 'a TCP reset', respond: (socket) => void socket.resetAndDestroy(), expected: CLOSED },
  { name: 'truncated headers', respond: sendAndClose('HTTP/1.1 200 OK\r\nContent-Le'), expected: CLOSED },
  {
    name: 'a header of 1 MiB',
    respond: sendAndClose(`HTTP/1.1 200 OK\r\nX: ${'x'.repeat(2 ** 20)}\r\n\r\n`),
    expected: TOO_LARGE,
  },
  {
    name: '100,000 headers',
    respond: sendAndClose(`HTTP/1.1 200 OK\r\n${'A: b\r\n'.repeat(100_000)}\r\n`),
    expected: TOO_LARGE,
  },
  { name: 'garbage', respond: sendAndClose('\0\x01\xff garbage'), expected: NOT_HTTP },
  { name: 'TLS', respond: sendAndClose('\x15\x03\x01\0\x02\x02\x46'), expected: NOT_HTTP },
  { name: 'status 2000', respond: sendAndClose('HTTP/1.1 2000 OK\r\n\r\n'), expected: NOT_HTTP },
]

for (const { name, respond, expected } of RESPONSES) {
  test(`HTTP probe classifies a server that responds with ${name}`, async (context) => {
    const { port, sockets } = await serve(context, respond)
    const startMs = performance.now()
    const result = await probePort(port)
    assert.deepEqual(result, expected === 'ok' ? { ok: true } : { ok: false, reason: expected })
    // The bound is generous for a loaded machine, yet far below the duration of an unbounded probe.
    assert.ok(performance.now() - startMs < HEALTH_PROBE_TIMEOUT_MS + 3000)
    await Promise.all([...sockets].map(waitForClose))
  })
}

test('HTTP probe stops reading an endless body at the size limit', async (context) => {
  let sent = 0
  const piece = Buffer.alloc(MAX_PROBE_RESPONSE_BYTES)
  const { port } = await serve(context, (socket) => {
    const extraHeaders = () => {
      while (!socket.destroyed && socket.write(piece)) sent += piece.length
    }
    socket.write('HTTP/1.1 200 OK\r\nContent-Length: 1000000000\r\n\r\n')
    socket.on('drain', extraHeaders)
    extraHeaders()
  })
  assert.deepEqual(await probePort(port), { ok: true })
  // The count includes the data that sits in the socket buffers of both sides.
  assert.ok(sent < 50 * 2 ** 20, `${sent} bytes`)
})

test('HTTP probe sends one GET for the path, with the address as Host and minimal headers', async (context) => {
  const { port, requests } = await serve(context, sendAndClose(OK_RESPONSE), ['::1', 0])
  assert.deepEqual(await probePort(port, '/healthz', '::1'), { ok: true })
  assert.equal(requests.length, 1)
  const [line, ...fields] = (requests[0] ?? '').split('\r\n')
  assert.equal(line, 'GET /healthz HTTP/1.1')
  assert.deepEqual(fields.toSorted(), ['', '', 'Connection: close', `Host: [::1]:${port}`, 'User-Agent: metallb'])
})

test('HTTP probe escapes line breaks in the path to prevent header injection', async (context) => {
  const { port, requests } = await serve(context, sendAndClose(OK_RESPONSE))
  assert.deepEqual(await probePort(port, '/a b\r\nX: ü\ud800?c=%20'), { ok: true })
  assert.match(requests[0] ?? '', /^GET \/a%20b%0D%0AX:%20%C3%BC%EF%BF%BD\?c=%20 HTTP\/1\.1\r\nHost: /)
})

test('HTTP probe fails on a closed port or an unknown node address, and does not resolve host names', async () => {
  // A closed ephemeral port would not do: another test may bind it, or it may have connections in TIME_WAIT.
  const port = 1
  assert.deepEqual(await probePort(port), { ok: false, reason: 'connection refused' })
  const unknown = { ok: false, reason: 'the address of this node is not known yet' }
  assert.deepEqual(await probePort(port, '/', null), unknown)
  assert.deepEqual(await probePort(port, '/', 'localhost'), { ok: false, reason: "'localhost' is not an IP address" })
})

test('HTTP probe accepts a truncated response exactly when its headers are complete', async (context) => {
  let length = 0
  const { port } = await serve(context, (socket) => void socket.end(OK_RESPONSE.slice(0, length)))
  for (; length <= OK_RESPONSE.length; length++) {
    assert.deepEqual(
      await probePort(port),
      length < HEADER_BYTES ? { ok: false, reason: CLOSED } : { ok: true },
      `${length} bytes`,
    )
  }
})

test('HTTP probe returns a result for randomly corrupted responses', async (context) => {
  const random = createSeededRandom(Number(process.env['FUZZ_SEED'] ?? 1))
  const randomInt = (limit: number) => Math.floor(random() * limit)
  const corpus = [
    OK_RESPONSE,
    'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTrailer: X\r\n\r\n2\r\nok\r\n0\r\nX: y\r\n\r\n',
  ]
  let bytes = Buffer.alloc(0)
  const { port } = await serve(context, (socket) => void socket.end(bytes))
  let good = 0
  for (let i = 0; i < 400; i++) {
    bytes = Buffer.from(corpus[randomInt(corpus.length)] ?? '')
    for (let times = 1 + randomInt(3); times > 0; times--) bytes[randomInt(bytes.length)] = randomInt(256)
    const result = await probePort(port)
    if (result.ok) good++
    else assert.match(result.reason, /^(?:HTTP status |the response |the connection )/, bytes.toString('latin1'))
  }
  assert.ok(good > 50 && good < 350, `${good} of 400 probes passed, so the mutations do not exercise both outcomes`)
})

test('HTTP probe in progress does not keep the process alive', async (context) => {
  const { port } = await serve(context, () => undefined)
  const module = join(import.meta.dirname, '../../../src/health/probe.ts')
  const script = `
    const { createHttpProbe } = await import(${JSON.stringify(module)})
    createHttpProbe({ address: () => '127.0.0.1' })({ port: ${port}, path: '/' }).then(console.log)
  `
  const child = spawnSync(process.execPath, ['--input-type=module', '-e', script], {
    encoding: 'utf8',
    timeout: 20_000,
  })
  assert.equal(child.status, 0, child.stderr)
  assert.equal(child.stdout, '', 'the process must exit before the probe has a result')
})

/** Clock that runs at five times real speed. */
const FAST_CLOCK: Clock = {
  monotonicMs: () => performance.now() * 5,
  wallMs: () => Date.now(),
  after: (delayMs, fire) => {
    const timer = setTimeout(fire, delayMs / 5)
    return { cancel: () => clearTimeout(timer) }
  },
}

test('health checks with the real HTTP probe track a server that starts, stops and restarts', async (context) => {
  const first = await serve(context, sendAndClose(OK_RESPONSE))
  const { port } = first
  const changes: string[] = []
  const waiting: (() => void)[] = []
  const healthChecks = new HealthCheckScheduler({
    probe: createHttpProbe({ address: () => '127.0.0.1' }),
    clock: FAST_CLOCK,
    onChange: (_gate, state, reason) => {
      changes.push(`${state}: ${reason}`)
      waiting.splice(0).forEach((wake) => wake())
    },
  })
  context.after(() => healthChecks.close())
  const waitForChange = () => new Promise<void>((resolve) => void waiting.push(resolve))

  healthChecks.set([{ port, path: '/', tenants: ['a'] }])
  await waitForChange()
  first.close()
  await waitForChange()
  await serve(context, sendAndClose(OK_RESPONSE), ['127.0.0.1', port])
  await waitForChange()

  const passing = 'passing: 2 consecutive successful probes'
  assert.deepEqual(changes, [passing, 'failing: connection refused', passing])
})
