// SPDX-License-Identifier: Apache-2.0
/** Tests the CLI's API client against a scripted HTTPS server on the loopback interface. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer as createHttpServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { createServer } from 'node:https'
import { connect as connectTcp } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, type TestContext, test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { generateCertificates } from '../../../test/framework/apiserver/credentials.ts'
import type { KubeRequest } from '../../kube/api.ts'
import { NODES } from '../../kube/api-resources.ts'
import { listAllObjects } from '../../kube/list.ts'
import { OperationalError } from '../../lib/errors.ts'
import { TimeSlicer } from '../../lib/time-slicer.ts'
import { getNestedField } from '../../lib/unstructured.ts'
import type { ConnectionOptions } from './cluster.ts'
import { connect } from './connect.ts'
import { describeError } from './describe-error.ts'

type Setup = Readonly<{
  respond?(response: ServerResponse, request: IncomingMessage): void
  user?: object
  cluster?: object
  options?: ConnectionOptions
  env?: NodeJS.ProcessEnv
  isPlainHttp?: boolean
}>

const GET: KubeRequest = { method: 'GET', path: '/api/v1/nodes' }
const directory = mkdtempSync(join(tmpdir(), 'cli-connect-'))
after(() => rmSync(directory, { recursive: true }))
const { certFile, keyFile } = await generateCertificates(directory, ['127.0.0.1'])

async function listen(t: TestContext, server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  return Number(getNestedField(server.address(), 'port'))
}

async function setUp(t: TestContext, { respond = (response) => response.end('{}'), ...setup }: Setup = {}) {
  const requests: IncomingMessage[] = []
  const server = setup.isPlainHttp
    ? createHttpServer()
    : createServer({ cert: readFileSync(certFile), key: readFileSync(keyFile) })
  server.on('request', (request: IncomingMessage, response: ServerResponse) => {
    requests.push(request)
    respond(response, request)
  })
  const port = await listen(t, server)
  const url = `${setup.isPlainHttp ? 'http' : 'https'}://127.0.0.1:${port}`
  const kubeconfig = join(directory, 'config')
  const content = {
    'current-context': 'x',
    contexts: [{ name: 'x', context: { cluster: 'x', user: 'x' } }],
    clusters: [{ name: 'x', cluster: { server: url, 'certificate-authority': certFile, ...setup.cluster } }],
    users: setup.user ? [{ name: 'x', user: setup.user }] : [],
  }
  writeFileSync(kubeconfig, JSON.stringify(content))
  const cluster = connect({ kubeconfig, ...setup.options }, setup.env ?? {})
  t.after(() => cluster.api.close())
  return { cluster, api: cluster.api, requests, port }
}

const buildPluginUser = (script: string) => ({ exec: { command: process.execPath, args: ['-e', script] } })

test('the client trusts the CA without a user, decompresses responses and reuses its connection', async (t) => {
  const { api, requests } = await setUp(t, {
    respond: (response, { headers }) =>
      response.setHeader('Content-Encoding', headers['accept-encoding'] ?? '').end(gzipSync('{"a":1}')),
  })
  assert.deepEqual([await api.request(GET), await api.request(GET)], [{ a: 1 }, { a: 1 }])
  assert.equal(requests[0]?.socket, requests[1]?.socket)
})

test('the client repeats a GET that a reused connection has lost', async (t) => {
  let count = 0
  const { api } = await setUp(t, { respond: (response) => (++count === 2 ? response.destroy() : response.end('{}')) })
  assert.deepEqual([await api.request(GET), await api.request(GET), count], [{}, {}, 3])
})

test('the client sends the token of tokenFile, and --as takes precedence over the kubeconfig', async (t) => {
  writeFileSync(join(directory, 'token'), 'secret\n')
  const user = { tokenFile: 'token', as: 'bob', 'as-groups': ['ops'] }
  const { api, requests } = await setUp(t, { user, options: { as: 'alice' } })
  await api.request(GET)
  const { authorization, 'impersonate-user': as, 'impersonate-group': group } = requests[0]?.headers ?? {}
  assert.deepEqual([authorization, as, group], ['Bearer secret', 'alice', 'ops'])
})

test('the client sends no credentials to an http:// server', async (t) => {
  const { api, requests } = await setUp(t, { user: { token: 'secret' }, isPlainHttp: true })
  assert.deepEqual([await api.request(GET), requests[0]?.headers.authorization], [{}, undefined])
})

test('the client runs an exec credential plugin once for concurrent requests, with KUBERNETES_EXEC_INFO', async (t) => {
  const token = 'JSON.parse(process.env.KUBERNETES_EXEC_INFO).kind + process.pid'
  const { api, requests } = await setUp(t, { user: buildPluginUser(`console.log('%j', {status: {token: ${token}}})`) })
  await Promise.all([api.request(GET), api.request(GET)])
  assert.match(requests[0]?.headers.authorization ?? '', /^Bearer ExecCredential\d+$/)
  assert.equal(requests[1]?.headers.authorization, requests[0]?.headers.authorization)
})

test('the client runs an exec credential plugin again after it has failed', async (t) => {
  const marker = JSON.stringify(join(directory, 'has-failed'))
  const failOnce = `if (!fs.existsSync(${marker})) { fs.writeFileSync(${marker}, ''); process.exit(1) }`
  const user = buildPluginUser(`${failOnce}; console.log('%j', {status: {token: 'second'}})`)
  const { api, requests } = await setUp(t, { user })
  const list = { api, resource: NODES, query: {}, slicer: new TimeSlicer(), signal: t.signal, transform: () => null }
  await assert.rejects(listAllObjects(list), { message: /^cannot get credentials .* exited with status 1$/ })
  await api.request(GET)
  assert.equal(requests[0]?.headers.authorization, 'Bearer second')
})

test('the client tunnels through HTTPS_PROXY', async (t) => {
  const proxy = createHttpServer()
  const env = { HTTPS_PROXY: `http://127.0.0.1:${await listen(t, proxy)}` }
  const { api, port } = await setUp(t, { env, cluster: { server: 'https://kubernetes.default.svc' } })
  proxy.on('connect', (_request, socket) => {
    socket.write('HTTP/1.1 200 OK\r\n\r\n')
    const upstream = connectTcp(port, '127.0.0.1')
    for (const stream of [socket, upstream]) stream.on('error', () => {})
    socket.pipe(upstream).pipe(socket)
  })
  assert.deepEqual(await api.request(GET), {})
})

test("--request-timeout=0 disables a request's own timeout", async (t) => {
  const { api } = await setUp(t, {
    respond: (response) => void setTimeout(() => response.end('{}'), 20),
    options: { requestTimeout: 0 },
  })
  assert.deepEqual(await api.request({ ...GET, timeoutMs: 1 }), {})
})

test("the client measures the API server's clock, but not by a proxied response", async (t) => {
  const hourMs = 3_600_000
  const { api, cluster } = await setUp(t, {
    respond: (response) => response.setHeader('Date', new Date(Date.now() - hourMs).toUTCString()).end('{}'),
  })
  await api.request({ method: 'GET', path: '/api/v1/namespaces/a/services/b/proxy/c' })
  assert.equal(cluster.getClockOffsetMs(), 0)
  await api.request(GET)
  assert.equal(Math.round(cluster.getClockOffsetMs() / hourMs), -1)
})

function respondWithStatus(code: number, details?: object): Setup {
  const body = JSON.stringify({ kind: 'Status', message: 'server text', details })
  return { respond: (response) => void response.writeHead(code).end(body) }
}

const ERRORS: readonly Readonly<{ name: string; setup: Setup; request?: KubeRequest; expected: RegExp }>[] = [
  {
    name: 'a missing permission and the role that grants it',
    setup: respondWithStatus(403, { kind: 'nodes' }),
    expected: /^forbidden: missing permission to list nodes at the cluster scope \(granted by .*metallb-viewer\)$/,
  },
  {
    name: 'a refused impersonation',
    setup: respondWithStatus(403, { kind: 'users' }),
    expected: /^forbidden: cannot impersonate: server text/,
  },
  {
    name: 'a denial by an admission policy, which is not a missing permission',
    setup: respondWithStatus(403, { kind: 'nodes', causes: [{ message: 'x' }] }),
    request: { method: 'PATCH', path: '/api/v1/nodes/a', body: {} },
    expected: /^PATCH \/api\/v1\/nodes\/a: server text/,
  },
  { name: 'rejected credentials', setup: respondWithStatus(401), expected: /^unauthorized: / },
  {
    name: 'a missing CRD',
    setup: respondWithStatus(404),
    request: { method: 'GET', path: '/apis/metallb.io/v1beta1/namespaces/a/ipaddresspools' },
    expected: /^the CRD ipaddresspools\.metallb\.io is not installed/,
  },
  {
    name: 'an unreachable API server',
    setup: { cluster: { server: 'https://127.0.0.1:1' } },
    expected: /^the API server is unreachable: no response from 127\.0\.0\.1:1: connection refused/,
  },
  {
    name: "--request-timeout, which replaces the request's own timeout",
    setup: { respond: () => {}, options: { requestTimeout: 5 } },
    request: { ...GET, timeoutMs: 30_000 },
    expected: /^the API server is unreachable or slow: .* within 0\.005 s/,
  },
  {
    name: 'a user name that is not valid in a header',
    setup: { options: { as: 'a\nb' } },
    expected: /Invalid character in header/,
  },
  {
    name: 'a missing client certificate',
    setup: { user: { 'client-certificate': 'missing.crt' } },
    expected: /^cannot use context "x": .*missing\.crt/,
  },
  {
    name: 'a missing credential plugin',
    setup: { user: { exec: { command: '/no-such-plugin', installHint: 'Ask IT.' } } },
    expected: /exec credential plugin "\/no-such-plugin" was not found\. Ask IT\.$/,
  },
  {
    name: 'a failed credential plugin',
    setup: { user: buildPluginUser('process.exit(3)') },
    expected: /exec credential plugin .* exited with status 3$/,
  },
]
for (const { name, setup, request = GET, expected } of ERRORS) {
  test(`describeError names ${name}`, async (t) => {
    const { api } = await setUp(t, setup)
    const error = await api.request(request).catch((thrown: unknown) => thrown)
    assert(error instanceof OperationalError)
    assert.match(describeError(error), expected)
  })
}
