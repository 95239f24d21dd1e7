// SPDX-License-Identifier: Apache-2.0
/**
 * Any unauthenticated client that can reach a port can cause work. These tests check that a flood does not starve the
 * event loop or other clients.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Agent, request } from 'node:https'
import { after, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { createWebhookRoute } from '../../../src/controller/webhooks/routes.ts'
import type { KubeApi } from '../../../src/kube/api.ts'
import { WebhookServer } from '../../../src/kube/webhook-server.ts'
import { createLog } from '../../../src/lib/log.ts'
import { MetricRegistry } from '../../../src/lib/metric-registry.ts'
import { createSelfSignedCertificate } from '../../../src/lib/x509.ts'
import { startHealthServer } from '../../../src/server/health.ts'
import { createRequestListener } from '../../../src/server/http-response.ts'
import { createHttpServer, listen } from '../../../src/server/http-server.ts'
import { createPublicMetricsHandler } from '../../../src/server/metrics-and-admin-handlers.ts'
import { ReadinessChecks } from '../../../src/server/readiness.ts'
import { buildPoolObject, NAMESPACE } from '../../framework/builders/model/kube-objects.ts'
import { readNormalizedCpuMs } from '../../framework/cpu-budget.ts'
import { startHttpFlood } from '../../framework/fake/http-flood.ts'

/** A kubelet probe times out after 1 s, and the fleet controller renews its Lease every second. */
const MAX_LATENCY_MS = 1000
const ATTACK_MS = 4000
const PATH = '/secret'

const stored = [buildPoolObject('a', ['192.0.2.0/24'])]
const api: KubeApi = {
  request: async ({ path }) => ({ metadata: {}, items: path.endsWith('ipaddresspools') ? stored : [] }),
  async *stream() {},
  close() {},
}
const period = { notBeforeMs: Date.now() - 60_000, notAfterMs: Date.now() + 3_600_000 }
const cluster = { api, namespace: NAMESPACE, log: createLog('none') }
const server = new WebhookServer({
  getRoute: (path) => createWebhookRoute(path, path === PATH, cluster),
  identity: await createSelfSignedCertificate({ commonName: 'cert', dnsNames: ['localhost'] }, period),
  tls: { minVersion: 'TLSv1.3' },
  port: 0,
  host: '127.0.0.1',
  onFailure: () => undefined,
})
const port = await server.listen()
after(() => server.close())

function buildAdmissionReview(addresses: readonly string[]): string {
  const review = { uid: 'u', operation: 'CREATE', object: buildPoolObject('b', addresses), oldObject: null }
  return JSON.stringify({ apiVersion: 'admission.k8s.io/v1', kind: 'AdmissionReview', request: review })
}

/** Each entry is a description, one pool address entry, and how often the entry is repeated. */
const ATTACKS: readonly Readonly<{ payload: string; address: string; count: number }>[] = [
  { payload: 'invalid addresses', address: '', count: 700_000 },
  { payload: 'overlapping addresses', address: '10.0.0.0-10.0.0.9', count: 100_000 },
  {
    payload: 'the maximum number of pool addresses',
    address: '::1-ffff:ffff:ffff:ffff:ffff:ffff:ffff:fffe',
    count: 10_000,
  },
]
for (const { payload, address, count } of ATTACKS) {
  test(`admission webhook responds within ${MAX_LATENCY_MS} ms while eight connections send pools with ${payload}`, async (context) => {
    const [start = '', end = ''] = buildAdmissionReview(['|']).split('"|"')
    const body = { start: `${start}""`, repeated: `,${JSON.stringify(address)}`, times: count, end }
    const flood = { secure: true, port, path: PATH, localAddress: '127.0.0.2', connections: 8, body }
    const maxLatencyMs = await measureMaxLatency(flood, async () => {
      assert.match(await postReview(buildAdmissionReview(['198.51.100.0/24'])), /"allowed":true/)
    })
    context.diagnostic(`${Math.round(maxLatencyMs)} ms`)
    assert.ok(maxLatencyMs < MAX_LATENCY_MS, `${Math.round(maxLatencyMs)} ms`)
  })
}

const metrics = new MetricRegistry()
metrics
  .gauge('addresses', 'Of many pools.', ['pool'])
  .setCollector(() => Array.from({ length: 2000 }, (_, index) => [{ pool: `pool-${index}` }, index]))
const listener = createHttpServer(
  createRequestListener('metrics', createPublicMetricsHandler({ metrics, adminHandlers: () => null })),
)
const metricsServer = await listen(listener, { port: 0, host: '127.0.0.1' }, 'metrics')
after(() => metricsServer.close())
const health = await startHealthServer(new ReadinessChecks(), { port: 0, host: '127.0.0.1' })
after(() => health.close())

for (const { path, target } of [
  { path: '/metrics', target: metricsServer },
  { path: '/healthz', target: health },
] as const) {
  test(`health and metrics endpoints keep responding while 16 connections flood ${path}`, async (context) => {
    const flood = { secure: false, port: target.port, path, localAddress: '127.0.0.2', connections: 16, body: null }
    const maxLatencyMs = await measureMaxLatency(flood, async () => {
      assert.equal((await fetch(`http://127.0.0.1:${health.port}/healthz`)).status, 200)
      assert.match(await (await fetch(`http://127.0.0.1:${metricsServer.port}/metrics`)).text(), /pool-1999/)
    })
    context.diagnostic(`${Math.round(maxLatencyMs)} ms`)
    assert.ok(maxLatencyMs < MAX_LATENCY_MS, `${Math.round(maxLatencyMs)} ms`)
  })
}

/** Returns the longest event loop stall or request latency during the flood, in milliseconds of normalized CPU time. */
async function measureMaxLatency(
  flood: Parameters<typeof startHttpFlood>[0],
  requestOnce: () => Promise<void>,
): Promise<number> {
  const endFlood = await startHttpFlood(flood)
  let last = readNormalizedCpuMs()
  let maxLatencyMs = 0
  const ticker = setInterval(() => {
    maxLatencyMs = Math.max(maxLatencyMs, readNormalizedCpuMs() - last)
    last = readNormalizedCpuMs()
  }, 10)
  const endMs = performance.now() + ATTACK_MS
  try {
    while (performance.now() < endMs) {
      const requestStartMs = readNormalizedCpuMs()
      await requestOnce()
      maxLatencyMs = Math.max(maxLatencyMs, readNormalizedCpuMs() - requestStartMs)
      await sleep(100)
    }
  } finally {
    clearInterval(ticker)
    await endFlood()
  }
  return maxLatencyMs
}

/** The API server uses keep-alive connections too. */
const agent = new Agent({ keepAlive: true })
after(() => agent.destroy())

async function postReview(body: string): Promise<string> {
  const options = { host: '127.0.0.1', port, path: PATH, method: 'POST', agent, rejectUnauthorized: false }
  const [response] = await once(request(options).end(body), 'response')
  let text = ''
  for await (const chunk of response.setEncoding('utf8')) text += chunk
  return text
}
