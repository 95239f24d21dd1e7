// SPDX-License-Identifier: Apache-2.0
/**
 * Tests delegated authentication and authorization of the metrics and admin endpoints against a real API server, with
 * the RBAC permissions of the install manifests.
 */
import assert from 'node:assert/strict'
import { request } from 'node:https'
import { createServer } from 'node:net'
import { after, before, test } from 'node:test'
import { readKubeconfig } from '../../../../src/daemon/kubeconfig.ts'
import type { KubeApi } from '../../../../src/kube/api.ts'
import { createKubeClient } from '../../../../src/kube/client.ts'
import { systemClock } from '../../../../src/lib/clock.ts'
import { createLog } from '../../../../src/lib/log.ts'
import { MetricRegistry } from '../../../../src/lib/metric-registry.ts'
import { type DaemonServers, startDaemonServers } from '../../../../src/server/daemon-servers.ts'
import { ReadinessChecks } from '../../../../src/server/readiness.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyManifests, readInstallManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { createServiceAccountUser } from '../../../framework/apiserver/credentials.ts'
import { buildNamespace } from '../../../framework/apiserver/object-builders.ts'
import { eventually } from '../../../framework/netns/poll.ts'

const MONITORING = 'monitoring'
const METRICS_READER_RBAC: readonly Manifest[] = [
  {
    apiVersion: 'rbac.authorization.k8s.io/v1',
    kind: 'ClusterRole',
    metadata: { name: 'metrics-reader' },
    rules: [{ nonResourceURLs: ['/metrics'], verbs: ['get'] }],
  },
  {
    apiVersion: 'rbac.authorization.k8s.io/v1',
    kind: 'ClusterRoleBinding',
    metadata: { name: 'metrics-reader' },
    roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name: 'metrics-reader' },
    subjects: [{ kind: 'ServiceAccount', name: 'prometheus', namespace: MONITORING }],
  },
]
const BINDING = '/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/metrics-reader'

const emptyResponse = () => ({})

let server: ApiServer
let api: KubeApi
let listeners: DaemonServers
/** Offset by which the tests advance the clock, because authorization decisions are cached for 10 s. */
let skippedMs = 0

async function findFreePort(): Promise<number> {
  const { promise, resolve } = Promise.withResolvers<number>()
  const socket = createServer().listen(0, () => {
    const address = socket.address()
    socket.close(() => resolve(typeof address === 'object' ? (address?.port ?? 0) : 0))
  })
  return await promise
}

before(async () => {
  const accounts = [
    createServiceAccountUser('controller'),
    createServiceAccountUser('prometheus', MONITORING),
    createServiceAccountUser('other', MONITORING),
  ]
  server = await startApiServer({ users: accounts })
  await applyManifests(server.client, [
    buildNamespace(),
    buildNamespace(MONITORING),
    ...METRICS_READER_RBAC,
    ...readInstallManifests('rbac'),
  ])
  api = createKubeClient(await readKubeconfig(server.createKubeconfig('controller')), { userAgent: 'metrics/1' })
  const metrics = new MetricRegistry()
  metrics.gauge('answer', 'A.').setCollector(() => [[{}, 42]])
  listeners = await startDaemonServers({
    component: 'controller',
    flags: {
      port: await findFreePort(),
      'metrics-secure': true,
      'secure-port': null,
      'metrics-cert-dir': '',
      'tls-min-version': '',
      'tls-cipher-suites': '',
      'tls-curve-preferences': '',
      'health-probe-port': 0,
    },
    readiness: new ReadinessChecks(),
    metrics,
    adminHandlers: () => ({
      state: emptyResponse,
      plan: emptyResponse,
      peers: emptyResponse,
      members: emptyResponse,
      history: emptyResponse,
    }),
    directory: { usable: true, path: server.directory },
    api: () => api,
    clock: { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + skippedMs },
    log: createLog('none'),
  })
})
after(async () => {
  await listeners.close()
  api.close()
  await server.stop()
})

async function getHttpStatus(path: string, token: string | undefined): Promise<number> {
  const { promise, resolve, reject } = Promise.withResolvers<number>()
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` }
  const port = listeners.metricsPort
  const options = { host: '127.0.0.1', port, path, headers, rejectUnauthorized: false, agent: false } as const
  request(options, (response) => {
    response.resume().on('end', () => resolve(response.statusCode ?? 0))
  })
    .on('error', reject)
    .end()
  return await promise
}

const getToken = (name: string) => server.getToken(name, MONITORING)

test('the metrics server authorizes requests through the API server', async (t) => {
  const cases: Readonly<{ name: string; path: string; token: string | undefined; status: number }>[] = [
    { name: 'allows /metrics with permission for it', path: '/metrics', token: getToken('prometheus'), status: 200 },
    {
      name: 'allows the admin API with the /metrics permission and the default /api/* permission',
      path: '/api/v1/state',
      token: getToken('prometheus'),
      status: 200,
    },
    {
      name: 'denies the admin API with only the default /api/* permission',
      path: '/api/v1/state',
      token: getToken('other'),
      status: 403,
    },
    { name: 'denies a path that no role grants', path: '/secret', token: getToken('prometheus'), status: 403 },
    {
      name: 'denies /metrics to an account without permissions',
      path: '/metrics',
      token: getToken('other'),
      status: 403,
    },
    { name: 'rejects an invalid token', path: '/metrics', token: 'made-up', status: 401 },
    { name: 'rejects a request without a token', path: '/metrics', token: undefined, status: 401 },
    { name: 'allows the administrator', path: '/api/v1/plan', token: server.adminToken, status: 200 },
  ]
  for (const { name, path, token, status } of cases) {
    await t.test(name, async () => assert.equal(await getHttpStatus(path, token), status))
  }
})

test('the metrics server caches an authorization for 10 s and then applies a revoked permission', async () => {
  const countReviews = () => server.readAuditEvents().filter(({ requestURI }) => requestURI.includes('reviews')).length
  const reviewsBefore = countReviews()
  for (let scrape = 0; scrape < 5; scrape++) assert.equal(await getHttpStatus('/metrics', getToken('prometheus')), 200)
  assert.equal(countReviews(), reviewsBefore)
  await server.client.request('DELETE', BINDING)
  // The API server's authorizer learns of the deletion through its own watch.
  await eventually(async () => {
    skippedMs += 10_000
    assert.equal(await getHttpStatus('/metrics', getToken('prometheus')), 403)
  }, 10_000)
  assert.ok(countReviews() > reviewsBefore)
})

test('the metrics server admits only cached tokens while the API server is unavailable', async () => {
  skippedMs += 10_000
  assert.equal(await getHttpStatus('/metrics', server.adminToken), 200)
  await server.kill()
  assert.equal(await getHttpStatus('/metrics', server.adminToken), 200, 'the decision is still cached')
  assert.equal(await getHttpStatus('/metrics', getToken('other')), 503)
  skippedMs += 10_000
  assert.equal(await getHttpStatus('/metrics', server.adminToken), 503)
})
