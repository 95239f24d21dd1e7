// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the Kubernetes client against a scripted server, to cover responses that a real API server does not produce on
 * demand.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { createConnection } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { gzipSync } from 'node:zlib'
import { type KubeApi, KubeError, type KubeRequest, MERGE_PATCH_CONTENT_TYPE } from '../../../src/kube/api.ts'
import { createKubeClient } from '../../../src/kube/client.ts'
import type { DataOrFile, KubeConfig } from '../../../src/kube/config.ts'
import { parseRetryAfter } from '../../../src/kube/errors.ts'

type Handler = (request: IncomingMessage, response: ServerResponse) => void

const GET: KubeRequest = { method: 'GET', path: '/api/v1/services' }

function buildConfig(port: number, token: DataOrFile | null = null): KubeConfig {
  return {
    server: new URL(`http://127.0.0.1:${port}/prefix/`),
    ca: null,
    insecure: false,
    serverName: null,
    token,
    certificate: null,
    namespace: 'default',
  }
}

async function startClient(context: TestContext, handler: Handler, token?: DataOrFile): Promise<KubeApi> {
  const server = createServer(handler).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const address = server.address()
  assert(address !== null && typeof address === 'object')
  const api = createKubeClient(buildConfig(address.port, token ?? null), { userAgent: 'test/1' })
  context.after(() => {
    api.close()
    server.closeAllConnections()
    server.close()
  })
  return api
}

const buildStatusBody = (code: number, message: string, extra: object = {}) =>
  JSON.stringify({ kind: 'Status', code, message, ...extra })

async function captureError(promise: Promise<unknown>): Promise<KubeError> {
  const thrown: unknown = await promise.then(
    () => null,
    (reason: unknown) => reason,
  )
  assert(thrown instanceof KubeError, String(thrown))
  return thrown
}

async function collect(stream: AsyncIterable<Buffer>, into: Buffer[] = []): Promise<string> {
  for await (const chunk of stream) into.push(chunk)
  return Buffer.concat(into).toString()
}

test('Kubernetes client sends the path, query, body, bearer token and User-Agent', async (context) => {
  const seen: unknown[] = []
  const handler: Handler = (request, response) => {
    const { method, url, headers } = request
    let body = ''
    request.setEncoding('utf8').on('data', (text) => (body += text))
    request.on('end', () => {
      seen.push(
        method,
        url,
        headers.authorization,
        headers['content-type'],
        headers['user-agent'],
        headers.accept,
        body,
      )
      response.end('{"answer":42}')
    })
  }
  const api = await startClient(context, handler, { text: 'secret' })

  const result = await api.request({
    method: 'PATCH',
    path: '/apis/x/y%20z',
    query: { fieldManager: 'a b' },
    body: { ä: 1 },
    contentType: MERGE_PATCH_CONTENT_TYPE,
  })

  assert.deepEqual(result, { answer: 42 })
  assert.deepEqual(seen, [
    'PATCH',
    '/prefix/apis/x/y%20z?fieldManager=a+b',
    'Bearer secret',
    MERGE_PATCH_CONTENT_TYPE,
    'test/1',
    'application/json',
    '{"ä":1}',
  ])
})

test('Kubernetes client asks for gzip, and decompresses responses and streams', async (context) => {
  const api = await startClient(context, ({ headers }, response) => {
    response.setHeader('Content-Encoding', headers['accept-encoding'] ?? '').end(gzipSync('{"items":[]}'))
  })
  assert.deepEqual(await api.request(GET), { items: [] })
  assert.equal(await collect(api.stream(GET)), '{"items":[]}')
})

test('Kubernetes client reports a truncated gzip stream as a KubeError', async (context) => {
  const api = await startClient(context, (_, response) => {
    response.setHeader('Content-Encoding', 'gzip').end(gzipSync('{"items":[]}').subarray(0, -10))
  })
  assert.match((await captureError(collect(api.stream(GET)))).message, /unexpected end|Z_BUF_ERROR/)
})

const ERROR_RESPONSES: Readonly<{
  name: string
  code: number
  headers: Record<string, string>
  body: string
  kind: Partial<KubeError['kind']>
  message: RegExp
}>[] = [
  {
    name: '401',
    code: 401,
    headers: {},
    body: buildStatusBody(401, 'Unauthorized'),
    kind: { code: 'unauthorized' },
    message: /^GET \/api\/v1\/services: Unauthorized \(status 401\)$/,
  },
  {
    name: '403',
    code: 403,
    headers: {},
    body: buildStatusBody(403, 'services is forbidden'),
    kind: { code: 'forbidden' },
    message: /services is forbidden/,
  },
  {
    name: '404',
    code: 404,
    headers: {},
    body: '404 page not found\n',
    kind: { code: 'notFound' },
    message: /: 404 page not found \(status 404\)$/,
  },
  {
    name: '409',
    code: 409,
    headers: {},
    body: buildStatusBody(409, 'changed', { reason: 'Conflict' }),
    kind: { code: 'conflict' },
    message: /changed/,
  },
  {
    name: '409 AlreadyExists',
    code: 409,
    headers: {},
    body: buildStatusBody(409, 'there', { reason: 'AlreadyExists' }),
    kind: { code: 'alreadyExists' },
    message: /there/,
  },
  {
    name: '410',
    code: 410,
    headers: {},
    body: buildStatusBody(410, 'too old'),
    kind: { code: 'expired' },
    message: /too old/,
  },
  {
    name: '422',
    code: 422,
    headers: {},
    body: buildStatusBody(422, 'spec.ports: Required'),
    kind: { code: 'invalid' },
    message: /Required/,
  },
  {
    name: '429',
    code: 429,
    headers: { 'Retry-After': '3' },
    body: '',
    kind: { code: 'throttled', retryAfterMs: 3000 },
    message: /no reason given/,
  },
  {
    name: '429 with retryAfterSeconds in the body',
    code: 429,
    headers: {},
    body: buildStatusBody(429, 'slow', { details: { retryAfterSeconds: 2 } }),
    kind: { code: 'throttled', retryAfterMs: 2000 },
    message: /slow/,
  },
  {
    name: '500',
    code: 500,
    headers: {},
    body: buildStatusBody(500, 'etcd is away'),
    kind: { code: 'unavailable', retryAfterMs: null },
    message: /etcd is away/,
  },
  {
    name: '503 from a proxy',
    code: 503,
    headers: { 'Retry-After': '1' },
    body: '<html>\u0007',
    kind: { code: 'unavailable', retryAfterMs: 1000 },
    message: /: <html> \(/,
  },
  {
    name: '302',
    code: 302,
    headers: { Location: 'http://192.0.2.1/' },
    body: '',
    kind: { code: 'invalid', status: 302 },
    message: /status 302/,
  },
]
for (const { name, code, headers, body, kind, message } of ERROR_RESPONSES) {
  test(`the Kubernetes client maps the HTTP status ${name} to a typed error`, async (context) => {
    const api = await startClient(context, (_, response) => response.writeHead(code, headers).end(body))
    for (const pending of [api.request(GET), collect(api.stream(GET))]) {
      const error = await captureError(pending)
      assert.deepEqual({ ...error.kind, ...kind }, error.kind)
      assert.equal(error.kind.status, code)
      assert.match(error.message, message)
    }
  })
}

const BROKEN_RESPONSES: Readonly<{
  name: string
  handler: Handler
  code: KubeError['kind']['code']
  message: RegExp
}>[] = [
  {
    name: 'a response that is not JSON',
    handler: (_, response) => response.end('<html>'),
    code: 'unavailable',
    message: /the response is not JSON/,
  },
  {
    name: 'an endless response',
    handler: (_, response) => {
      const chunk = Buffer.alloc(2 ** 20, 'x')
      const pump = (): unknown => response.write(chunk, (error) => error ?? pump())
      pump()
    },
    code: 'unavailable',
    message: /larger than 8 MiB/,
  },
  {
    name: 'a server that never responds',
    handler: () => {},
    code: 'timeout',
    message: /no response from 127\.0\.0\.1:\d+ within 0\.2 s/,
  },
  {
    name: 'a response that stalls halfway',
    handler: (_, response) => response.write('{"a":'),
    code: 'timeout',
    message: /no data received/,
  },
  {
    name: 'a response that is cut off halfway',
    handler: (_, response) => void response.write('{"a":', () => response.destroy()),
    code: 'unavailable',
    message: /no response from 127\.0\.0\.1:\d+: connection reset/,
  },
  {
    name: 'a connection closed without a response',
    handler: (request) => request.destroy(),
    code: 'unavailable',
    message: /connection reset/,
  },
]
for (const { name, handler, code, message } of BROKEN_RESPONSES) {
  test(`the Kubernetes client throws a typed error for ${name}`, async (context) => {
    const api = await startClient(context, handler)
    const error = await captureError(api.request({ ...GET, timeoutMs: code === 'timeout' ? 200 : 10_000 }))
    assert.deepEqual([error.kind.code, message.test(error.message)], [code, true], error.message)
  })
}

test('Kubernetes client reports a refused connection as unavailable', async () => {
  const api = createKubeClient(buildConfig(9), { userAgent: 'test/1' })
  const { message, kind } = await captureError(api.request(GET))
  assert.match(message, /no response from 127\.0\.0\.1:9: connection refused/)
  assert.equal(kind.code, 'unavailable')
  api.close()
})

/** Server that suspends itself once it listens, so that its accept queue of length one is never drained. */
const STALLED_SERVER_SCRIPT = `const server = require('node:net').createServer().listen({ port: 0, host: '127.0.0.1', backlog: 1 }, () =>
  process.stdout.write(String(server.address().port), () => process.kill(process.pid, 'SIGSTOP')))`

test('Kubernetes client applies a short connect timeout regardless of the request timeout', async (context) => {
  const stalledServer = spawn(process.execPath, ['-e', STALLED_SERVER_SCRIPT])
  const [text] = await once(stalledServer.stdout, 'data')
  const port = Number(text)
  const backlogSockets = Array.from({ length: 4 }, () => createConnection(port, '127.0.0.1').on('error', () => {}))
  await once(backlogSockets[0] ?? stalledServer, 'connect')
  const api = createKubeClient(buildConfig(port), { userAgent: 'test/1' })
  context.after(() => {
    api.close()
    for (const socket of backlogSockets) socket.destroy()
    stalledServer.kill('SIGKILL')
  })
  const startMs = performance.now()
  const error = await captureError(api.request({ ...GET, timeoutMs: 60_000 }))
  assert.equal(error.kind.code, 'timeout')
  assert(error.message.endsWith(': no connection within 3 s'), error.message)
  assert(performance.now() - startMs < 30_000, 'the connect timeout must end the request, not the request timeout')
})

test('Kubernetes client rereads the token after a 401 and retries only if it changed', async (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-token-'))
  context.after(() => rmSync(directory, { recursive: true }))
  const file = join(directory, 'token')
  writeFileSync(file, 'old')
  const seen: (string | undefined)[] = []
  const handler: Handler = ({ headers }, response) => {
    seen.push(headers.authorization)
    response.writeHead(headers.authorization === 'Bearer new' ? 200 : 401).end('{}')
  }
  const api = await startClient(context, handler, { file })
  assert.equal((await captureError(api.request(GET))).kind.code, 'unauthorized')
  assert.deepEqual(seen, ['Bearer old'])
  writeFileSync(file, 'new')
  assert.deepEqual(await api.request(GET), {})
  assert.deepEqual(await collect(api.stream(GET)), '{}')
  assert.deepEqual(seen, ['Bearer old', 'Bearer old', 'Bearer new', 'Bearer new'])
})

test('Kubernetes client retries both of two concurrent 401s with the rotated token', async (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-token-'))
  context.after(() => rmSync(directory, { recursive: true }))
  const file = join(directory, 'token')
  writeFileSync(file, 'old')
  const refused: (() => void)[] = []
  const handler: Handler = ({ headers }, response) => {
    if (headers.authorization === 'Bearer new') {
      response.end('{}')
      return
    }
    refused.push(() => response.writeHead(401).end('{}'))
    if (refused.length < 2) return
    writeFileSync(file, 'new')
    for (const refuse of refused) refuse()
  }
  const api = await startClient(context, handler, { file })
  assert.deepEqual(await Promise.all([api.request(GET), api.request(GET)]), [{}, {}])
})

test('Kubernetes client repeats a read that a reused connection has lost, but neither a watch nor a write', async (context) => {
  const used = new WeakSet<object>()
  const api = await startClient(context, ({ socket }, response) => {
    if (used.has(socket)) socket.destroy()
    else response.end('{}')
    used.add(socket)
  })
  assert.deepEqual([await api.request(GET), await api.request(GET)], [{}, {}])
  for (const request of [
    { ...GET, query: { watch: 'true' } },
    { ...GET, method: 'DELETE' },
  ] as const) {
    assert.match((await captureError(api.request(request))).message, /connection reset/)
    await api.request(GET)
  }
})

test('Kubernetes client sends the headers of a request', async (context) => {
  const api = await startClient(context, ({ headers }, response) => response.end(headers['x-count']))
  assert.equal(await api.request({ ...GET, headers: { 'X-Count': '7' } }), 7)
})

test('Kubernetes client reuses a connection for later requests', async (context) => {
  const ports = new Set<number | undefined>()
  const api = await startClient(context, ({ socket }, response) => {
    ports.add(socket.remotePort)
    response.end('{}')
  })
  for (let index = 0; index < 5; index++) await api.request(GET)
  assert.equal(await collect(api.stream(GET)), '{}')
  await api.request(GET)
  assert.equal(ports.size, 1)
})

test('Kubernetes client calls onOpen, streams chunks as they arrive, and fails if the stream is cut off', async (context) => {
  const opened = Promise.withResolvers<void>()
  const responses: ServerResponse[] = []
  const api = await startClient(context, (_, response) => {
    responses.push(response)
    response.flushHeaders()
  })
  const chunks: Buffer[] = []
  const reading = captureError(collect(api.stream({ ...GET, onOpen: opened.resolve }), chunks))
  await opened.promise
  assert.deepEqual(chunks, [])
  const [response] = responses
  assert(response)
  await new Promise((resolve) => response.write('one', resolve))
  while (chunks.length === 0) await new Promise(setImmediate)
  response.destroy()
  const { kind, message } = await reading
  assert.deepEqual([Buffer.concat(chunks).toString(), kind.code], ['one', 'unavailable'], message)
})

test('Kubernetes client times out an idle stream but not a slow reader', async (context) => {
  const api = await startClient(context, (_, response) => void response.write('one'))
  const stream = api.stream({ ...GET, timeoutMs: 100 })
  const first = await stream[Symbol.asyncIterator]().next()
  assert.equal(String(first.value), 'one')
  await sleep(250)
  const error = await captureError(collect(stream))
  assert.equal(error.kind.code, 'timeout')
})

test('Kubernetes client closes the connection when the reader abandons a stream', async (context) => {
  const closed = Promise.withResolvers<void>()
  const api = await startClient(context, (request, response) => {
    request.socket.on('close', closed.resolve)
    response.write('one')
  })
  for await (const chunk of api.stream(GET)) {
    assert.equal(String(chunk), 'one')
    break
  }
  await closed.promise
})

test('Kubernetes client aborts requests on an AbortSignal or close(), and sends nothing afterwards', async (context) => {
  let requests = 0
  const api = await startClient(context, (_, response) => {
    requests++
    response.flushHeaders()
  })
  const abort = new AbortController()
  const reading = captureError(collect(api.stream({ ...GET, signal: abort.signal, onOpen: () => abort.abort() })))
  assert.equal((await reading).kind.code, 'aborted')
  assert.equal((await captureError(api.request({ ...GET, signal: abort.signal }))).kind.code, 'aborted')
  const waiting = captureError(collect(api.stream({ ...GET, onOpen: () => api.close() })))
  assert.equal((await waiting).kind.code, 'aborted')
  const before = requests
  assert.equal((await captureError(api.request(GET))).kind.code, 'aborted')
  assert.equal(requests, before)
})

const RETRY_AFTER: Readonly<{ text: string | undefined; expected: number | null }>[] = [
  { text: undefined, expected: null },
  { text: '', expected: null },
  { text: '0', expected: 0 },
  { text: '120', expected: 120_000 },
  { text: 'soon', expected: null },
  { text: '-1', expected: null },
  { text: 'Thu, 01 Jan 1970 00:00:05 GMT', expected: 4000 },
  { text: 'Thu, 01 Jan 1970 00:00:00 GMT', expected: 0 },
]
for (const { text, expected } of RETRY_AFTER) {
  test(`parseRetryAfter handles the Retry-After header value "${text}"`, () =>
    assert.equal(parseRetryAfter(text, 1000), expected))
}
