// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the servers of a daemon on loopback, with real TLS and sockets and a scripted API server. test/integration/apiserver uses a
 * real API server.
 */
import assert from 'node:assert/strict'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { request as plainRequest } from 'node:http'
import { request as secureRequest } from 'node:https'
import { createConnection, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { setImmediate, setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'node:tls'
import { SimClock } from '../../test/framework/fake/clock.ts'
import { waitUntil } from '../../test/framework/netns/poll.ts'
import type { KubeApi } from '../kube/api.ts'
import { systemClock } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import { createLog } from '../lib/log.ts'
import { MetricRegistry, SERIES_PER_BATCH } from '../lib/metric-registry.ts'
import { isRootOrSameUser } from './admin-socket-server.ts'
import { type DaemonServers, type DaemonServersOptions, startDaemonServers } from './daemon-servers.ts'
import { ReadinessChecks } from './readiness.ts'
import { prepareRunDirectory } from './run-directory.ts'
import { createSelfSignedCertificate } from './serving-certificate.ts'

const scratch = mkdtempSync(join(tmpdir(), 'metallb-listeners-'))
after(() => rmSync(scratch, { recursive: true }))

const FLAGS = {
  port: 0,
  'metrics-secure': null,
  'secure-port': null,
  'metrics-cert-dir': '',
  'tls-min-version': '',
  'tls-cipher-suites': '',
  'tls-curve-preferences': '',
  'health-probe-port': 0,
}

/** A fake API server that knows the token `reader`, whose user may get /metrics and /api/v1/state. */
const API: KubeApi = {
  request: async ({ path, body }) => {
    const text = JSON.stringify(body)
    if (path.endsWith('tokenreviews')) {
      return { status: { authenticated: text.includes('"token":"reader"'), user: { username: 'reader' } } }
    }
    return { status: { allowed: /"path":"\/(metrics|api\/v1\/state)"/.test(text) } }
  },
  stream: () => assert.fail('a review must not open a watch'),
  close: () => {},
}

let runs = 0
type OptionOverrides = Partial<Omit<DaemonServersOptions, 'flags'>> & { flags?: Partial<DaemonServersOptions['flags']> }

function* generateServices(): Generator {
  yield { service: 'default/web' }
  yield { service: 'default/api' }
}

async function startServers(
  overrides: OptionOverrides = {},
): Promise<DaemonServers & { lines: string[]; readiness: ReadinessChecks }> {
  const lines: string[] = []
  const readiness = new ReadinessChecks()
  const metrics = new MetricRegistry()
  metrics.gauge('answer', 'A.').setCollector(() => [[{}, 42]])
  const handlers = {
    state: () => ({ leader: 'me', services: generateServices() }),
    plan: () => ({ services: [] }),
    peers: () => ({ peers: [] }),
    members: () => ({ members: [] }),
    history: () => ({ storedIn: 'memory', entries: [] }),
  }
  const servers = await startDaemonServers({
    component: 'controller',
    readiness,
    metrics,
    adminHandlers: () => handlers,
    directory: prepareRunDirectory(join(scratch, `run-${++runs}`)),
    api: () => API,
    clock: systemClock,
    log: createLog('all', (line) => lines.push(line)),
    ...overrides,
    flags: { ...FLAGS, ...overrides.flags },
  })
  return { ...servers, lines, readiness }
}

type TestResponse = { status: number; body: string; type: string }
type RequestOptions = { secure?: boolean; port?: number | null; socketPath?: string; token?: string; method?: string }

async function get(path: string, { secure = false, port, token, ...rest }: RequestOptions): Promise<TestResponse> {
  const { promise, resolve, reject } = Promise.withResolvers<TestResponse>()
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` }
  const options = {
    host: '127.0.0.1',
    ...(port && { port }),
    ...rest,
    path,
    headers,
    rejectUnauthorized: false,
    agent: false,
  }
  const request = (secure ? secureRequest : plainRequest)(options, (response) => {
    let body = ''
    response.setEncoding('utf8').on('data', (text: string) => (body += text))
    response.on('end', () =>
      resolve({ status: response.statusCode ?? 0, body, type: response.headers['content-type'] ?? '' }),
    )
  })
  request.on('error', reject).end()
  return await promise
}

/**
 * Returns a port that was free a moment ago. The flags cannot request an ephemeral port, because 0 disables the server.
 */
async function findFreePort(): Promise<number> {
  const { promise, resolve } = Promise.withResolvers<number>()
  const server = createServer().listen(0, () => {
    const address = server.address()
    const port = typeof address === 'object' ? (address?.port ?? 0) : 0
    server.close(() => resolve(port))
  })
  return await promise
}

/** Generating a key can take long on a busy machine. */
const waitFor = (description: string, condition: () => boolean) => waitUntil(condition, description, 60_000)

test('the health server is live immediately, ready once all conditions are met, and lists the unmet conditions', async () => {
  const port = await findFreePort()
  const { close, readiness } = await startServers({ flags: { 'health-probe-port': port } })
  readiness.markNotReady('objects', 'is waiting for the API server')
  readiness.markNotReady('webhooks', 'has no certificate yet')
  readiness.markReady('webhooks')
  assert.deepEqual(await get('/healthz', { port }), { status: 200, body: 'ok\n', type: 'text/plain; charset=utf-8' })
  const missing = await get('/readyz', { port })
  assert.equal(missing.status, 503)
  assert.equal(missing.body, '[-]objects is waiting for the API server\n[+]webhooks ok\nreadyz check failed\n')
  readiness.markReady('objects')
  assert.equal((await get('/readyz', { port })).body, 'ok\n')
  assert.equal((await get('/readyz?verbose', { port })).body, '[+]objects ok\n[+]webhooks ok\nreadyz check passed\n')
  assert.equal((await get('/readyz?verbose=1', { port, method: 'HEAD' })).body, '')
  assert.equal((await get('/', { port })).status, 404)
  assert.equal((await get('/healthz', { port, method: 'POST' })).status, 405)
  await close()
  await assert.rejects(get('/healthz', { port }), { code: 'ECONNREFUSED' })
})

for (const secure of [false, true]) {
  test(`the ${secure ? 'HTTPS' : 'HTTP'} metrics server stays reachable while a client holds 100 idle connections`, async (t) => {
    const port = await findFreePort()
    const servers = await startServers({ flags: { port, 'metrics-secure': secure } })
    const idleSockets = Array.from({ length: 100 }, () => createConnection(port, '127.0.0.1').on('error', () => {}))
    t.after(async () => {
      for (const socket of idleSockets) socket.destroy()
      await servers.close()
    })
    await Promise.all(idleSockets.map((socket) => once(socket, 'connect')))
    assert.equal((await get('/metrics', { port, secure, token: 'reader' })).status, 200)
    await waitFor(
      'the oldest connections are closed',
      () => idleSockets.filter(({ closed }) => closed).length > 100 - 64,
    )
  })
}

test('the plain HTTP port serves metrics but not the admin API', async () => {
  const port = await findFreePort()
  const { close } = await startServers({ flags: { port } })
  const { status, body, type } = await get('/metrics', { port })
  assert.deepEqual([status, type], [200, 'text/plain; version=0.0.4; charset=utf-8'])
  assert.equal(body, '# HELP answer A.\n# TYPE answer gauge\nanswer 42\n')
  assert.equal((await get('/api/v1/state', { port, token: 'reader' })).status, 404)
  assert.equal((await get('/', { port })).status, 404)
  await close()
})

test('--secure-port serves HTTPS in addition to the plain port, or instead of it if both ports are equal', async () => {
  const port = await findFreePort()
  const first = await startServers({ flags: { port } }) // Occupies the port, so that the next free port is a different one.
  const second = await findFreePort()
  await first.close()
  for (const plain of [port, second]) {
    const { close } = await startServers({ flags: { port: plain, 'secure-port': second } })
    assert.equal((await get('/metrics', { port: second, secure: true, token: 'reader' })).status, 200)
    assert.equal((await get('/metrics', { port: second, secure: true })).status, 401)
    if (plain === port) assert.equal((await get('/metrics', { port })).status, 200)
    await close()
  }
})

const AUTHORIZATION_CASES: Readonly<{ name: string; path: string; token: string | undefined; status: number }>[] = [
  { name: 'serves /metrics for an authorized token', path: '/metrics', token: 'reader', status: 200 },
  { name: 'returns 401 for /metrics with an unknown token', path: '/metrics', token: 'nobody', status: 401 },
  { name: 'returns 401 for /metrics without a token', path: '/metrics', token: undefined, status: 401 },
  { name: 'serves an admin endpoint for an authorized token', path: '/api/v1/state', token: 'reader', status: 200 },
  { name: 'returns 403 for an admin endpoint without permission', path: '/api/v1/plan', token: 'reader', status: 403 },
  {
    name: 'returns 403 for a path that uses .. to bypass authorization',
    path: '/api/v1/../v1/plan',
    token: 'reader',
    status: 403,
  },
  { name: 'returns 403 for an unknown path without permission', path: '/secret', token: 'reader', status: 403 },
]
test('the HTTPS port serves metrics and the admin API to authorized clients only', async (t) => {
  const port = await findFreePort()
  const { close } = await startServers({ flags: { port, 'metrics-secure': true } })

  for (const { name, path, token, status } of AUTHORIZATION_CASES) {
    await t.test(name, async () => {
      const result = await get(path, { secure: true, port, ...(token !== undefined && { token }) })
      assert.equal(result.status, status, result.body)
    })
  }

  await t.test('the daemon serves an admin endpoint as JSON with one list item per line', async () => {
    const { body, type } = await get('/api/v1/state', { secure: true, port, token: 'reader' })
    assert.equal(type, 'application/json')
    assert.equal(
      body,
      '{\n"leader": "me",\n"services": [\n{"service":"default/web"},\n{"service":"default/api"}\n]\n}\n',
    )
  })

  await t.test("the daemon's server rejects plain HTTP on the HTTPS port", async () => {
    await assert.rejects(get('/metrics', { port, token: 'reader' }))
  })

  await close()
})

test('the HTTPS port returns 503 and logs a warning if the API server is unavailable', async () => {
  const port = await findFreePort()
  const api: KubeApi = {
    ...API,
    request: async () => Promise.reject(new OperationalError({ code: 'unavailable' }, 'it is away')),
  }
  const { close, lines } = await startServers({ api: () => api, flags: { port, 'metrics-secure': true } })
  const { status } = await get('/metrics', { secure: true, port, token: 'reader' })
  assert.equal(status, 503)
  assert.match(lines.join(''), /cannot authorize a request for \/metrics: it is away/)
  await close()
})

test('a daemon that is still starting returns 503 over HTTPS and for the local admin API', async () => {
  const port = await findFreePort()
  const holder: { api: KubeApi | null } = { api: null }
  const overrides = { api: () => holder.api, adminHandlers: () => null, flags: { port, 'metrics-secure': true } }
  const { close, socketPath } = await startServers(overrides)
  const get503 = await get('/metrics', { secure: true, port, token: 'reader' })
  assert.equal(get503.status, 503)
  assert.match(get503.body, /^the daemon is still starting: see \/readyz/)
  assert.equal((await get('/api/v1/state', { socketPath: socketPath ?? '' })).status, 503)
  assert.equal((await get('/metrics', { socketPath: socketPath ?? '' })).status, 200)
  holder.api = API
  assert.equal((await get('/metrics', { secure: true, port, token: 'reader' })).status, 200)
  await close()
})

type Handshake = Readonly<{ protocol: string | null; cipher: string; subject: string }>
async function performHandshake(port: number, options: object): Promise<Handshake> {
  const { promise, resolve, reject } = Promise.withResolvers<Handshake>()
  const socket = connect({ host: '127.0.0.1', port, rejectUnauthorized: false, ...options })
  socket.on('error', reject).on('secureConnect', () => {
    const { fingerprint256 } = socket.getPeerCertificate()
    resolve({ protocol: socket.getProtocol(), cipher: socket.getCipher().name, subject: fingerprint256 })
    socket.destroy()
  })
  return await promise
}

test('the HTTPS server applies the TLS flags', async (t) => {
  await t.test("the daemon's HTTPS server accepts only TLS 1.3 by default", async () => {
    const port = await findFreePort()
    const { close } = await startServers({ flags: { port, 'metrics-secure': true } })
    assert.equal((await performHandshake(port, {})).protocol, 'TLSv1.3')
    await assert.rejects(performHandshake(port, { maxVersion: 'TLSv1.2' }))
    await close()
  })

  await t.test('cipher suites alone leave the minimum at TLS 1.3, and cause one warning', async () => {
    const port = await findFreePort()
    const flags = { port, 'metrics-secure': true, 'tls-cipher-suites': 'TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384' }
    const { close, lines } = await startServers({ flags })

    assert.equal((await performHandshake(port, {})).protocol, 'TLSv1.3')
    await assert.rejects(performHandshake(port, { maxVersion: 'TLSv1.2' }))
    assert.equal(lines.filter((line) => line.includes('--tls-cipher-suites')).length, 1)
    await close()
  })

  await t.test(
    "the daemon's HTTPS server uses the configured cipher suites for TLS 1.2 and the default suites for TLS 1.3",
    async () => {
      const port = await findFreePort()
      const suites = 'TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256'
      const flags = { 'tls-min-version': 'VersionTLS12', 'tls-cipher-suites': suites, 'tls-curve-preferences': '24' }
      const { close } = await startServers({ flags: { port, 'metrics-secure': true, ...flags } })

      const { cipher } = await performHandshake(port, { maxVersion: 'TLSv1.2' })
      assert.equal(cipher, 'ECDHE-RSA-AES256-GCM-SHA384')
      await assert.rejects(performHandshake(port, { maxVersion: 'TLSv1.2', ciphers: 'ECDHE-RSA-AES128-GCM-SHA256' }))
      assert.equal((await performHandshake(port, {})).protocol, 'TLSv1.3')
      await assert.rejects(performHandshake(port, { ecdhCurve: 'X25519' }))
      await close()
    },
  )
})

/**
 * Writes a new certificate the way the kubelet updates a mounted Secret: the files are symlinks, and the ..data link is
 * swapped.
 */
async function mountCertificate(directory: string, version: string): Promise<void> {
  const { cert, key } = await createSelfSignedCertificate(systemClock)
  mkdirSync(join(directory, version), { recursive: true })
  writeFileSync(join(directory, version, 'tls.crt'), cert)
  writeFileSync(join(directory, version, 'tls.key'), key)
  swapDataLink(directory, version)
}

function swapDataLink(directory: string, version: string): void {
  symlinkSync(version, join(directory, 'next'))
  renameSync(join(directory, 'next'), join(directory, '..data'))
  for (const name of ['tls.crt', 'tls.key']) {
    if (!existsSync(join(directory, name))) symlinkSync(`..data/${name}`, join(directory, name))
  }
}

test('the HTTPS server reloads a changed certificate and keeps it if the next one is invalid', async () => {
  const directory = join(scratch, 'secret')
  await mountCertificate(directory, 'v1')
  const port = await findFreePort()
  const { close, lines } = await startServers({
    flags: { port, 'metrics-secure': true, 'metrics-cert-dir': directory },
  })
  const first = await performHandshake(port, {})

  await mountCertificate(directory, 'v2')
  await waitFor('the new certificate is loaded', () => lines.some((line) => line.includes('certificate changed')))
  const second = await performHandshake(port, {})
  assert.notEqual(second.subject, first.subject)

  // The third certificate is invalid.
  mkdirSync(join(directory, 'v3'))
  writeFileSync(join(directory, 'v3/tls.crt'), 'no certificate')
  writeFileSync(join(directory, 'v3/tls.key'), 'no key')
  swapDataLink(directory, 'v3')
  await waitFor('the warning is logged', () =>
    lines.some((line) => line.includes('the previous certificate stays in use')),
  )
  assert.equal((await performHandshake(port, {})).subject, second.subject)
  await close()
})

test('the HTTPS server is not ready with an unusable certificate and serves once the files are fixed', async () => {
  const directory = join(scratch, 'damaged')
  mkdirSync(directory)
  writeFileSync(join(directory, 'tls.crt'), 'no certificate')
  const port = await findFreePort()
  const flags = { port, 'metrics-secure': true, 'metrics-cert-dir': directory }
  const { close, lines, readiness } = await startServers({ flags })
  assert.match(readiness.describe(), /^\[-\]certificate the certificate in .*damaged cannot be used: /m)
  assert.match(lines.join(''), /"level":"error","msg":"the certificate in .*damaged cannot be used: /)
  await assert.rejects(performHandshake(port, {}))
  const { cert, key } = await createSelfSignedCertificate(systemClock)
  writeFileSync(join(directory, 'tls.key'), key)
  writeFileSync(join(directory, 'tls.crt'), cert)
  await waitFor('the daemon is ready', () => readiness.ready)
  assert.notEqual((await performHandshake(port, {})).subject, '')
  await close()
})

test('the local socket file has mode 0600 and replaces a stale file left by a crash', async () => {
  const directory = prepareRunDirectory(join(scratch, 'socket'))

  const first = await startServers({ directory })
  const path = join(scratch, 'socket/controller.sock')
  assert.equal(first.socketPath, path)
  assert.equal(statSync(path).mode & 0o777, 0o600)
  assert.equal((await get('/api/v1/history', { socketPath: path })).status, 200)
  assert.equal((await get('/metrics', { socketPath: path })).status, 200)
  assert.match((await get('/api/v2', { socketPath: path })).body, /available paths: \/metrics, \/api\/v1\/state, /)

  const second = await startServers({ directory, component: 'speaker' })
  assert.equal(second.socketPath, join(scratch, 'socket/speaker.sock'), 'each daemon has a separate socket')
  await Promise.all([first.close(), second.close()])

  // A killed process leaves its socket file behind.
  const dead = createServer().listen(path)
  await new Promise((resolve) => dead.once('listening', resolve))
  renameSync(path, `${path}.kept`)
  await new Promise((resolve) => dead.close(resolve))
  renameSync(`${path}.kept`, path)

  // If several daemons start concurrently, one binds the socket file and none fails.
  const several = await Promise.all([1, 2, 3].map(async () => await startServers({ directory })))
  assert.ok(several.some(({ socketPath }) => socketPath === path))
  assert.equal((await get('/metrics', { socketPath: path })).status, 200)
  await Promise.all(several.map(async (each) => await each.close()))
})

test('the local admin socket falls back to an abstract name if the run directory is not writable, and is disabled if that name is in use', async () => {
  const directory = prepareRunDirectory('/proc/metallb')
  const first = await startServers({ directory })
  assert.equal(first.socketPath, '\0metallb-controller')
  assert.equal((await get('/api/v1/plan', { socketPath: '\0metallb-controller' })).status, 200)
  const second = await startServers({ directory })
  assert.equal(second.socketPath, null)
  assert.match(second.lines.join(''), /cannot open the local socket: local socket @metallb-controller: another process/)
  await Promise.all([first.close(), second.close()])
})

const PEER_USER_CASES: Readonly<{ name: string; user: number | null; selfUser: number; expected: boolean }>[] = [
  { name: 'root', user: 0, selfUser: 65_534, expected: true },
  { name: 'the daemon’s user', user: 65_534, selfUser: 65_534, expected: true },
  { name: 'root when the daemon runs as root', user: 0, selfUser: 0, expected: true },
  { name: 'another user', user: 1000, selfUser: 65_534, expected: false },
  { name: 'another user when the daemon runs as root', user: 65_534, selfUser: 0, expected: false },
  { name: 'an unknown user', user: null, selfUser: 0, expected: false },
]
for (const { name, user, selfUser, expected } of PEER_USER_CASES) {
  test(`for access to the local admin socket, isRootOrSameUser returns ${expected} for ${name}`, () =>
    assert.equal(isRootOrSameUser(user, selfUser), expected))
}

const OPTIONAL_PORTS = [
  { flag: 'health-probe-port', path: '/healthz', secure: false },
  { flag: 'port', path: '/metrics', secure: false },
  { flag: 'secure-port', path: '/metrics', secure: true },
]
for (const { flag, path, secure } of OPTIONAL_PORTS) {
  test(`startDaemonServers reports that a speaker’s --${flag} is in use and binds it once it is free`, async (t) => {
    const port = await findFreePort()
    const other = createServer().listen(port)
    t.after(() => other.close())
    await once(other, 'listening')
    const clock = new SimClock()
    const { close, lines, portConflicts } = await startServers({ component: 'speaker', clock, flags: { [flag]: port } })
    t.after(close)
    assert.match(portConflicts().join(), new RegExp(`^Port ${port}/TCP .* is in use .* --${flag} \\(Helm: \\S+\\)\\.$`))
    assert.equal(lines.filter((line) => line.includes('"code":"hostPortInUse"')).length, 1)
    await once(other.close(), 'close')
    await clock.advance(5000)
    await waitFor('the port is bound', () => portConflicts().length === 0)
    assert.equal((await get(path, { port, secure, token: 'reader' })).status, 200)
  })
}

const STARTUP_ERROR_CASES: Readonly<{
  name: string
  flags: (busyPort: number) => Partial<DaemonServersOptions['flags']>
  message: RegExp
}>[] = [
  {
    name: 'fails if the health port is in use',
    flags: (busyPort) => ({ 'health-probe-port': busyPort }),
    message: /^port \d+ for health probes: another process/,
  },
  {
    name: 'fails if the metrics port is in use',
    flags: (busyPort) => ({ port: busyPort }),
    message: /^port \d+ for metrics: another process is already listening on it$/,
  },
  {
    name: 'fails if a TLS flag is invalid',
    flags: (busyPort) => ({ port: busyPort, 'tls-curve-preferences': '1' }),
    message: /^--tls-curve-preferences /,
  },
]
for (const { name, flags, message } of STARTUP_ERROR_CASES) {
  test(`startDaemonServers reports startup errors: ${name}`, async (t) => {
    const server = createServer()
    await new Promise<void>((resolve) => server.listen(0, resolve))
    t.after(() => new Promise((resolve) => server.close(resolve)))
    const address = server.address()
    const busyPort = typeof address === 'object' ? (address?.port ?? 0) : 0
    await assert.rejects(
      startServers({ flags: flags(busyPort) }),
      (error) => error instanceof OperationalError && message.test(error.message),
    )
  })
}

test('startDaemonServers fails if HTTPS is enabled without an API server for token reviews', async () => {
  await assert.rejects(startServers({ api: null, flags: { port: 9120 } }), /--metrics-secure=false/)
})

test('the metrics server sends every series of a metric that takes several batches', async (t) => {
  const metrics = new MetricRegistry()
  const ids = Array.from({ length: 4 * SERIES_PER_BATCH + 1 }, (_, index) => `${index}`)
  metrics.gauge('a', 'A.', ['id']).setCollector(() => ids.map((id) => [{ id }, 1]))
  const port = await findFreePort()
  t.after((await startServers({ metrics, flags: { port } })).close)
  const { body } = await get('/metrics', { port })
  assert.equal(body, `# HELP a A.\n# TYPE a gauge\n${ids.map((id) => `a{id="${id}"} 1\n`).join('')}`)
})

test('the HTTPS server survives a client that resets its connection before the certificate is issued', async (t) => {
  const port = await findFreePort()
  t.after((await startServers({ flags: { 'secure-port': port } })).close)
  const impatient = createConnection({ host: '127.0.0.1', port })
  await once(impatient, 'connect')
  const waiting = get('/metrics', { secure: true, port, token: 'reader' })
  await setImmediate() // Lets the server accept the connection.
  impatient.resetAndDestroy()
  assert.equal((await waiting).status, 200)
})

test('the HTTPS server starts the child process for its certificate only when the first client connects', async (t) => {
  let children = 0
  const countChild = () => {
    children++
  }
  subscribe('child_process', countChild)
  t.after(() => unsubscribe('child_process', countChild))
  const port = await findFreePort()
  t.after((await startServers({ flags: { 'secure-port': port } })).close)
  assert.equal(children, 0)
  const scrape = async () => (await get('/metrics', { secure: true, port, token: 'reader' })).status
  assert.deepEqual([await scrape(), await scrape(), children], [200, 200, 1])
})

test('a daemon starts although its certificate cannot be issued, logs the failure and retries', async (t) => {
  const execPath = t.mock.property(process, 'execPath', '/bin/false')
  const [port, clock] = [await findFreePort(), new SimClock()]
  const { close, lines } = await startServers({ clock, flags: { 'secure-port': port } })
  t.after(close)
  const scrape = async () => (await get('/metrics', { secure: true, port, token: 'reader' })).status
  await assert.rejects(scrape())
  assert.match(lines.join(''), /"level":"warn","msg":"metrics are not served over HTTPS .*Command failed/)
  execPath.mock.restore()
  await clock.advance(60_000)
  const deadline = AbortSignal.timeout(60_000)
  while ((await scrape().catch(() => null)) !== 200) await sleep(50, undefined, { signal: deadline })
})
