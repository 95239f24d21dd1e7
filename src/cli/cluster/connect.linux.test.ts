// SPDX-License-Identifier: Apache-2.0
/** Tests the CLI's API client against a scripted HTTPS server on the loopback interface. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer as createHttpServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { createServer } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { after, type TestContext, test } from 'node:test'
import { TLSSocket } from 'node:tls'
import { promisify } from 'node:util'
import { gzipSync } from 'node:zlib'
import { generateCertificates } from '../../../test/framework/apiserver/credentials.ts'
import { startHttpProxy, startSocksProxy } from '../../../test/framework/fake/proxies.ts'
import { hasKubeErrorCode, type KubeRequest } from '../../kube/api.ts'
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
  /** The key exchange groups that the server accepts. */
  ecdhCurve?: string
}>

const GET: KubeRequest = { method: 'GET', path: '/api/v1/nodes' }
const directory = mkdtempSync(join(tmpdir(), 'cli-connect-'))
after(() => rmSync(directory, { recursive: true }))
const { caFile, certFile, keyFile } = await generateCertificates(directory, ['127.0.0.1', '192.0.2.2', '2001:db8::2'])
const SERVER_TLS = { cert: readFileSync(certFile), key: readFileSync(keyFile) }

async function listen(t: TestContext, server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  return Number(getNestedField(server.address(), 'port'))
}

async function setUp(t: TestContext, { respond = (response) => response.end('{}'), ...setup }: Setup = {}) {
  const requests: IncomingMessage[] = []
  const server = setup.isPlainHttp
    ? createHttpServer()
    : createServer({
        ...SERVER_TLS,
        ecdhCurve: setup.ecdhCurve ?? 'auto',
        requestCert: true,
        rejectUnauthorized: false,
      })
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
    clusters: [{ name: 'x', cluster: { server: url, 'certificate-authority': caFile, ...setup.cluster } }],
    users: setup.user ? [{ name: 'x', user: setup.user }] : [],
  }
  writeFileSync(kubeconfig, JSON.stringify(content))
  const cluster = connect({ kubeconfig, ...setup.options }, { HOME: directory, ...setup.env })
  t.after(() => cluster.api.close())
  return { cluster, api: cluster.api, requests, port, kubeconfig }
}

const PLUGIN_SETTINGS = { apiVersion: 'client.authentication.k8s.io/v1', interactiveMode: 'Never' }

/** Returns a user whose credential plugin runs `script`, which can call `print` with the status of an ExecCredential. */
function buildPluginUser(script: string) {
  const print = `const print = (status) => console.log('%j', { ...JSON.parse(process.env.KUBERNETES_EXEC_INFO), status })`
  return { exec: { ...PLUGIN_SETTINGS, command: process.execPath, args: ['-e', `${print}; ${script}`] } }
}

test('the client trusts the CA without a user, decompresses responses and reuses its connection', async (t) => {
  const { api, requests } = await setUp(t, {
    respond: (response, { headers }) =>
      response.setHeader('Content-Encoding', headers['accept-encoding'] ?? '').end(gzipSync('{"a":1}')),
  })
  assert.deepEqual([await api.request(GET), await api.request(GET)], [{ a: 1 }, { a: 1 }])
  assert.equal(requests[0]?.socket, requests[1]?.socket)
})

for (const ecdhCurve of ['X25519MLKEM768', 'X25519', 'P-256', 'P-384', 'P-521']) {
  test(`the client connects to a server that accepts only the key exchange group ${ecdhCurve}`, async (t) => {
    const { api } = await setUp(t, { ecdhCurve })
    assert.deepEqual(await api.request(GET), {})
  })
}

const CONCURRENT_REQUESTS = 40

test('the client reuses connections for concurrent requests if the server answers at once', async (t) => {
  const { api, requests } = await setUp(t)

  await Promise.all(Array.from({ length: CONCURRENT_REQUESTS }, () => api.request(GET)))

  const connections = new Set(requests.map(({ socket }) => socket))
  assert.ok(connections.size < CONCURRENT_REQUESTS, `${connections.size} connections`)
})

test('the client sends all concurrent requests before a slow server has answered any', async (t) => {
  const waiting: ServerResponse[] = []
  const respond = (response: ServerResponse) => {
    waiting.push(response)
    if (waiting.length < CONCURRENT_REQUESTS) return

    for (const held of waiting) held.end('{}')
  }
  const { api } = await setUp(t, { respond })

  const responses = await Promise.all(Array.from({ length: CONCURRENT_REQUESTS }, () => api.request(GET)))

  assert.equal(responses.length, CONCURRENT_REQUESTS)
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
  const { api, requests } = await setUp(t, { user: buildPluginUser(`print({token: ${token}})`) })
  await Promise.all([api.request(GET), api.request(GET)])
  assert.match(requests[0]?.headers.authorization ?? '', /^Bearer ExecCredential\d+$/)
  assert.equal(requests[1]?.headers.authorization, requests[0]?.headers.authorization)
})

test('the client runs an exec credential plugin again after it has failed', async (t) => {
  const marker = JSON.stringify(join(directory, 'has-failed'))
  const failOnce = `if (!fs.existsSync(${marker})) { fs.writeFileSync(${marker}, ''); process.exit(1) }`
  const user = buildPluginUser(`${failOnce}; print({token: 'second'})`)
  const { api, requests } = await setUp(t, { user })
  const list = { api, resource: NODES, query: {}, slicer: new TimeSlicer(), signal: t.signal, transform: () => null }
  await assert.rejects(listAllObjects(list), { message: /^cannot get credentials .* exited with status 1$/ })
  await api.request(GET)
  assert.equal(requests[0]?.headers.authorization, 'Bearer second')
})

/** Returns a user whose plugin prints the number of its run as a token without an expiry. `onRerun` precedes that. */
function buildCountingUser(onRerun = '') {
  const file = JSON.stringify(join(mkdtempSync(join(directory, 'runs-')), 'runs'))
  return buildPluginUser(`
    fs.appendFileSync(${file}, 'x')
    const runs = fs.statSync(${file}).size
    if (runs > 1) { ${onRerun} }
    print({ token: String(runs) })`)
}

/** Rejects the first token, and echoes any other. */
function rejectFirstToken(response: ServerResponse, { headers }: IncomingMessage): void {
  response.writeHead(headers.authorization === 'Bearer 1' ? 401 : 200).end(JSON.stringify(headers.authorization))
}

test('the client runs an exec credential plugin once more after status 401, for all concurrent requests', async (t) => {
  const { api } = await setUp(t, { user: buildCountingUser(), respond: rejectFirstToken })

  const concurrent = await Promise.all([api.request(GET), api.request(GET), api.request(GET)])
  const later = await api.request(GET)

  assert.deepEqual([...concurrent, later], Array(4).fill('Bearer 2'))
})

test('the client repeats a request only once if the server rejects every token of a plugin', async (t) => {
  const { api, requests } = await setUp(t, { user: buildCountingUser(), ...respondWithStatus(401) })

  await assert.rejects(api.request(GET), (error) => hasKubeErrorCode(error, 'unauthorized'))

  assert.equal(requests.length, 2)
})

test('the client reports the failure of a plugin that runs after status 401', async (t) => {
  const { api } = await setUp(t, { user: buildCountingUser('process.exit(3)'), respond: rejectFirstToken })
  await assert.rejects(api.request(GET), /exited with status 3$/)
})

test('the timeout of a request excludes the login after status 401', async (t) => {
  const user = buildCountingUser('Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2200)')
  const { api } = await setUp(t, { user, respond: rejectFirstToken, options: { requestTimeout: 2000 } })

  assert.equal(await api.request(GET), 'Bearer 2')
})

test('the client does not start a plugin that kuberc forbids', async (t) => {
  const [marker, KUBERC] = [join(directory, 'has-run'), join(directory, 'kuberc')]
  writeFileSync(KUBERC, '{apiVersion: kubectl.config.k8s.io/v1, kind: Preference, credentialPluginPolicy: DenyAll}')
  const user = buildPluginUser(`fs.writeFileSync(${JSON.stringify(marker)}, '')`)
  const { api } = await setUp(t, { user, env: { KUBERC } })

  await assert.rejects(api.request(GET), /plugin .* is not allowed: credentialPluginPolicy in .*kuberc is DenyAll$/)

  assert.equal(existsSync(marker), false)
})

/** Issues a client certificate, which the server can tell from others by its `address`. */
async function issueClientCertificate(address: string) {
  mkdirSync(join(directory, address), { recursive: true })
  return await generateCertificates(join(directory, address), [address])
}

/** Responds with the address in the client's certificate. */
function echoClientAddress(response: ServerResponse, { socket }: IncomingMessage): void {
  assert(socket instanceof TLSSocket)
  response.end(JSON.stringify(socket.getPeerCertificate().subjectaltname?.split(':').at(-1)))
}

const RENEWALS = [
  { name: 'in its file', user: { 'client-certificate': 'client.crt', 'client-key': 'client.key' } },
  {
    name: 'by a credential plugin',
    user: buildPluginUser(`
      const read = (name) => fs.readFileSync(path.join(${JSON.stringify(directory)}, name), 'utf8')
      const status = { clientCertificateData: read('client.crt'), clientKeyData: read('client.key') }
      print({ ...status, expirationTimestamp: '2020-01-01T00:00:00Z' })`),
  },
]
for (const { name, user } of RENEWALS) {
  test(`the client presents a certificate that was renewed ${name}`, async (t) => {
    const { api } = await setUp(t, { user, respond: echoClientAddress })

    for (const address of ['192.0.2.11', '192.0.2.12']) {
      const issued = await issueClientCertificate(address)
      copyFileSync(issued.certFile, join(directory, 'client.crt'))
      copyFileSync(issued.keyFile, join(directory, 'client.key'))

      assert.equal(await api.request(GET), address)
    }
  })
}

test("the client presents a plugin's new certificate after status 401", async (t) => {
  const [first, second] = [await issueClientCertificate('192.0.2.21'), await issueClientCertificate('192.0.2.22')]
  const marker = JSON.stringify(join(directory, 'has-issued'))
  const user = buildPluginUser(`
    const { certFile, keyFile } = fs.existsSync(${marker}) ? ${JSON.stringify(second)} : ${JSON.stringify(first)}
    fs.writeFileSync(${marker}, '')
    print({ clientCertificateData: fs.readFileSync(certFile, 'utf8'), clientKeyData: fs.readFileSync(keyFile, 'utf8') })`)
  const { api, requests } = await setUp(t, {
    user,
    respond: (response, request) => echoClientAddress(response.writeHead(requests.length === 1 ? 401 : 200), request),
  })

  assert.equal(await api.request(GET), '192.0.2.22')
})

function buildOidcUser(expiresInSeconds: number) {
  const claims = Buffer.from(JSON.stringify({ exp: Date.now() / 1000 + expiresInSeconds })).toString('base64url')
  const config = { 'id-token': `e30.${claims}.c2ln`, 'refresh-token': 'r', 'client-id': 'c', 'idp-issuer-url': 'x' }
  return { 'auth-provider': { name: 'oidc', config } }
}

test('the client sends an OIDC token that has not expired', async (t) => {
  const user = buildOidcUser(600)
  const { api, requests } = await setUp(t, { user })
  await api.request(GET)
  assert.equal(requests[0]?.headers.authorization, `Bearer ${user['auth-provider'].config['id-token']}`)
})

/** Starts a proxy and an API server behind it. `server` is the URL under which the kubeconfig knows that server. */
async function setUpWithProxy(t: TestContext, scheme: string, server: string, setup: Setup = {}) {
  const getPort = (): number => client.port
  const proxy = scheme.startsWith('socks')
    ? await startSocksProxy(getPort)
    : await startHttpProxy(getPort, scheme === 'https' ? SERVER_TLS : undefined)
  t.after(() => proxy.close())

  const cluster = { server, 'proxy-url': `${scheme}://me:p%40ss@127.0.0.1:${proxy.port}` }
  const client = await setUp(t, { ...setup, cluster, isPlainHttp: server.startsWith('http:') })
  return { ...client, proxy }
}

const TUNNELS = [
  { scheme: 'socks5', server: 'https://192.0.2.2:6443', target: '192.0.2.2:6443' },
  { scheme: 'socks5', server: 'https://kubernetes.default.svc', target: 'kubernetes.default.svc:443' },
  { scheme: 'socks5h', server: 'https://[2001:db8::2]', target: '20010db8000000000000000000000002:443' },
  { scheme: 'http', server: 'https://[2001:db8::2]:6443', target: '[2001:db8::2]:6443' },
  { scheme: 'http', server: 'http://192.0.2.2', target: '192.0.2.2:80' },
  { scheme: 'https', server: 'https://192.0.2.2:6443', target: '192.0.2.2:6443' },
]
for (const { scheme, server, target } of TUNNELS) {
  test(`the client reaches ${server} through a ${scheme} proxy, and reuses the tunnel`, async (t) => {
    const large = 'x'.repeat(2 ** 20)
    const { api, proxy } = await setUpWithProxy(t, scheme, server, {
      respond: (response) => response.end(JSON.stringify(large)),
    })

    assert.deepEqual([await api.request(GET), await api.request(GET)], [large, large])
    assert.deepEqual(proxy.requests, [{ target, credentials: 'me:p@ss' }])
  })
}

for (const scheme of ['socks5', 'http']) {
  test(`the client verifies the server's address behind a ${scheme} proxy`, async (t) => {
    const { api, requests } = await setUpWithProxy(t, scheme, 'https://192.0.2.3')
    await assert.rejects(api.request(GET), /not valid for this host name/)
    assert.deepEqual(requests, [])
  })

  test(`the client works behind a ${scheme} proxy if the server answers while the client is stalled`, async (t) => {
    const { kubeconfig } = await setUpWithProxy(t, scheme, 'https://192.0.2.2')
    // The client is another process, which loses the CPU before each of its ticks while the servers keep running.
    const script = `
      const { connect } = await import(${JSON.stringify(import.meta.resolve('./connect.ts'))})
      const { api } = connect({ kubeconfig: ${JSON.stringify(kubeconfig)}, requestTimeout: 0 }, {})
      const stall = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10)
      async_hooks.createHook({ init: (_, type) => type === 'TickObject' && stall() }).enable()
      console.log(await api.request(${JSON.stringify(GET)}))`

    // The process must also exit by itself, although it leaves its tunnel open.
    const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', script])
    assert.equal(stdout, '{}\n')
  })

  test(`--request-timeout ends the wait for a silent ${scheme} proxy`, async (t) => {
    const proxy = createHttpServer()
    proxy.on('connect', () => {}).on('clientError', () => {})
    proxy.on('connection', (socket) => t.after(() => socket.destroy()))
    const cluster = { 'proxy-url': `${scheme}://127.0.0.1:${await listen(t, proxy)}` }
    const { api } = await setUp(t, { cluster, options: { requestTimeout: 50 } })

    await assert.rejects(api.request(GET), (error) => hasKubeErrorCode(error, 'timeout'))
  })
}

test('the client tunnels through HTTPS_PROXY, and repeats a GET that a reused tunnel has lost', async (t) => {
  const proxy = await startHttpProxy(() => port)
  t.after(() => proxy.close())
  let count = 0
  const { api, port } = await setUp(t, {
    env: { HTTPS_PROXY: `http://127.0.0.1:${proxy.port}` },
    cluster: { server: 'https://kubernetes.default.svc' },
    respond: (response) => (++count === 2 ? response.destroy() : response.end('{}')),
  })

  assert.deepEqual([await api.request(GET), await api.request(GET), proxy.requests.length], [{}, {}, 2])
})

test("the client reports a proxy's refusal", async (t) => {
  const proxy = createHttpServer().on('connect', (_request, socket) => socket.end('HTTP/1.1 407 Log In\r\n\r\n'))
  const { api } = await setUp(t, { cluster: { 'proxy-url': `http://127.0.0.1:${await listen(t, proxy)}` } })
  await assert.rejects(api.request(GET), /the proxy 127\.0\.0\.1:\d+ opened no tunnel: 407 Log In$/)
})

/** Refuses the first `times` requests, and echoes the body of later ones. The default delay is a millisecond. */
function refuseFirst(times: number, { code = 429, retryAfterSeconds = 0.001 } = {}): Setup {
  let count = 0
  const status = JSON.stringify({ kind: 'Status', details: { retryAfterSeconds } })
  return {
    respond: (response, request) => (++count <= times ? response.writeHead(code).end(status) : request.pipe(response)),
  }
}

const REPEATED_REQUESTS: readonly Readonly<{ name: string; request: KubeRequest }>[] = [
  { name: 'a read', request: GET },
  { name: 'a write', request: { method: 'PATCH', path: '/api/v1/nodes/a', body: { a: 1 } } },
  { name: 'a proxied call', request: { method: 'GET', path: '/api/v1/namespaces/a/services/b/proxy/c' } },
]
for (const { name, request } of REPEATED_REQUESTS) {
  test(`the client repeats ${name} after each of ten responses with status 429`, async (t) => {
    const { api, requests } = await setUp(t, refuseFirst(10))
    assert.deepEqual([await api.request(request), requests.length], [request.body ?? null, 11])
  })
}

test('the client repeats a streamed request after status 429, and opens the stream once', async (t) => {
  const { api, requests } = await setUp(t, refuseFirst(1))
  const onOpen = t.mock.fn()
  await buffer(api.stream({ ...GET, query: { watch: '1' }, onOpen }))
  assert.deepEqual([requests.length, onOpen.mock.callCount()], [2, 1])
})

const RETRIES = [
  { name: 'repeats a request after a 503 with a delay', setup: refuseFirst(1, { code: 503 }), sent: 2, ok: true },
  {
    name: 'repeats a request after a 429 without a delay, as the live API sends it',
    setup: refuseFirst(1, { retryAfterSeconds: 0 }),
    sent: 2,
    ok: true,
  },
  { name: 'gives up after ten repetitions', setup: refuseFirst(11), sent: 11, ok: false },
  { name: 'gives up at a 503 without a delay', setup: refuseFirst(1, { code: 503, retryAfterSeconds: 0 }), sent: 1 },
  { name: 'gives up at a delay of an hour', setup: refuseFirst(1, { retryAfterSeconds: 3600 }), sent: 1 },
  {
    name: 'gives up at a delay beyond --request-timeout',
    setup: { ...refuseFirst(1, { retryAfterSeconds: 30 }), options: { requestTimeout: 20_000 } },
    sent: 1,
  },
]
for (const { name, setup, sent, ok = false } of RETRIES) {
  test(`the client ${name}`, async (t) => {
    const { api, requests } = await setUp(t, setup)
    const [result] = await Promise.allSettled([api.request(GET)])
    assert.deepEqual({ ok: result.status === 'fulfilled', sent: requests.length }, { ok, sent })
  })
}

for (const cause of ['cancelled', 'closed']) {
  test(`the client stops waiting for Retry-After when it is ${cause}`, { timeout: 30_000 }, async (t) => {
    const controller = new AbortController()
    const stop = (): void => (cause === 'closed' ? api.close() : controller.abort())
    const { api, requests } = await setUp(t, {
      respond: (response) => response.writeHead(429, { 'Retry-After': '50' }).end(() => setTimeout(stop, 50)),
    })

    const sent = api.request({ ...GET, signal: controller.signal })
    await assert.rejects(sent, (error) => hasKubeErrorCode(error, 'aborted'))
    assert.equal(requests.length, 1)
  })
}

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
    expected: /^cannot read .*missing\.crt: it does not exist; expected the kubeconfig's client certificate$/,
  },
  {
    name: 'an expired OIDC token',
    setup: { user: buildOidcUser(-60) },
    expected: /^cannot use context "x": its OIDC token is missing or has expired; run "kubectl version" with/,
  },
  {
    name: 'an auth provider that kubectl has removed',
    setup: { user: { 'auth-provider': { name: 'gcp' } } },
    expected: /^cannot use context "x": the auth provider "gcp" is not supported/,
  },
  {
    name: 'an unreachable proxy, without its password',
    setup: { cluster: { 'proxy-url': 'socks5://me:secret@127.0.0.1:1' } },
    expected: /: the proxy 127\.0\.0\.1:1 opened no tunnel: connect ECONNREFUSED 127\.0\.0\.1:1\. Check/,
  },
  {
    name: 'an unsupported kind of proxy',
    setup: { cluster: { 'proxy-url': 'ftp://127.0.0.1:1' } },
    expected: /^cannot use context "x": the proxy's URL must start with http:, https: or socks5:/,
  },
  {
    name: 'a missing credential plugin',
    setup: { user: { exec: { ...PLUGIN_SETTINGS, command: '/no-such-plugin', installHint: 'Ask IT.' } } },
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
