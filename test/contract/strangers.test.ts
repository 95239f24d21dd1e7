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
import { AdmissionServer } from '../../src/kube/admission.ts'
import type { KubeApi } from '../../src/kube/api.ts'
import { makeCertificate } from '../../src/lib/certificate.ts'
import { createLog } from '../../src/lib/log.ts'
import { Metrics } from '../../src/lib/metrics.ts'
import { routeOf } from '../../src/programs/controller/webhooks/routes.ts'
import { requestListener } from '../../src/programs/listeners/answer.ts'
import { openHealth } from '../../src/programs/listeners/health.ts'
import { listen, plainServer } from '../../src/programs/listeners/listen.ts'
import { Readiness } from '../../src/programs/listeners/readiness.ts'
import { openly } from '../../src/programs/listeners/reading.ts'
import { NAMESPACE, pool } from '../model/objects.ts'
import { beginFlood } from '../sim/flood.ts'

/** A kubelet probe times out after 1 s, and the Lease is renewed every second. */
const LATEST_MS = 1000
const ATTACK_MS = 4000
const PATH = '/secret'

const stored = [pool('a', ['192.0.2.0/24'])]
const api: KubeApi = {
  request: async ({ path }) => ({ metadata: {}, items: path.endsWith('ipaddresspools') ? stored : [] }),
  async *stream() {},
  close() {},
}
const period = { notBeforeMs: Date.now() - 60_000, notAfterMs: Date.now() + 3_600_000 }
const cluster = { api, namespace: NAMESPACE, log: createLog('none'), losses: () => [] }
const server = new AdmissionServer({
  routeOf: (path) => routeOf(path, path === PATH, cluster),
  identity: await makeCertificate({ commonName: 'cert', dnsNames: ['localhost'] }, period),
  tls: { minVersion: 'TLSv1.3' },
  port: 0,
  host: '127.0.0.1',
  onFailure: () => undefined,
})
const port = await server.listen()
after(() => server.close())

/** Returns the CPU time of this process in milliseconds. Unlike wall time, it does not depend on the machine's load. */
function workedMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

function reviewOf(addresses: readonly string[]): string {
  const review = { uid: 'u', operation: 'CREATE', object: pool('b', addresses), oldObject: null }
  return JSON.stringify({ apiVersion: 'admission.k8s.io/v1', kind: 'AdmissionReview', request: review })
}

/** Each entry is a description, one pool address entry, and how often the entry is repeated. */
const ATTACKS: readonly (readonly [string, string, number])[] = [
  ['invalid addresses', '', 700_000],
  ['overlapping addresses', '10.0.0.0-10.0.0.9', 100_000],
  ['the maximum number of pool addresses', '::1-ffff:ffff:ffff:ffff:ffff:ffff:ffff:fffe', 10_000],
]
for (const [what, address, times] of ATTACKS) {
  test(`admission webhook responds within ${LATEST_MS} ms while eight connections send pools with ${what}`, async (context) => {
    const [start = '', end = ''] = reviewOf(['|']).split('"|"')
    const body = { start: `${start}""`, repeated: `,${JSON.stringify(address)}`, times, end }
    const flood = { secure: true, port, path: PATH, localAddress: '127.0.0.2', connections: 8, body }
    const latestMs = await latestDuring(flood, async () => {
      assert.match(await ask(reviewOf(['198.51.100.0/24'])), /"allowed":true/)
    })
    context.diagnostic(`${Math.round(latestMs)} ms`)
    assert.ok(latestMs < LATEST_MS, `${Math.round(latestMs)} ms`)
  })
}

const metrics = new Metrics()
metrics
  .gauge('addresses', 'Of many pools.', ['pool'])
  .readFrom(() => Array.from({ length: 2000 }, (_, index) => [{ pool: `pool-${index}` }, index]))
const listener = plainServer(requestListener('metrics', openly({ metrics, documents: () => null })))
const reading = await listen(listener, { port: 0, host: '127.0.0.1' }, 'metrics')
after(() => reading.close())
const health = await openHealth(new Readiness(), { port: 0, host: '127.0.0.1' })
after(() => health.close())

for (const [path, place] of [
  ['/metrics', reading],
  ['/healthz', health],
] as const) {
  test(`health and metrics endpoints keep responding while 16 connections flood ${path}`, async (context) => {
    const flood = { secure: false, port: place.port, path, localAddress: '127.0.0.2', connections: 16, body: null }
    const latestMs = await latestDuring(flood, async () => {
      assert.equal((await fetch(`http://127.0.0.1:${health.port}/healthz`)).status, 200)
      assert.match(await (await fetch(`http://127.0.0.1:${reading.port}/metrics`)).text(), /pool-1999/)
    })
    context.diagnostic(`${Math.round(latestMs)} ms`)
    assert.ok(latestMs < LATEST_MS, `${Math.round(latestMs)} ms`)
  })
}

/** Returns the longest event loop stall or request latency during the flood, in milliseconds of CPU time. */
async function latestDuring(flood: Parameters<typeof beginFlood>[0], askOnce: () => Promise<void>): Promise<number> {
  const endFlood = await beginFlood(flood)
  let last = workedMs()
  let latestMs = 0
  const beat = setInterval(() => {
    latestMs = Math.max(latestMs, workedMs() - last)
    last = workedMs()
  }, 10)
  const until = performance.now() + ATTACK_MS
  try {
    while (performance.now() < until) {
      const askedMs = workedMs()
      await askOnce()
      latestMs = Math.max(latestMs, workedMs() - askedMs)
      await sleep(100)
    }
  } finally {
    clearInterval(beat)
    await endFlood()
  }
  return latestMs
}

/** The API server uses keep-alive connections too. */
const agent = new Agent({ keepAlive: true })
after(() => agent.destroy())

async function ask(body: string): Promise<string> {
  const options = { host: '127.0.0.1', port, path: PATH, method: 'POST', agent, rejectUnauthorized: false }
  const [response] = await once(request(options).end(body), 'response')
  let text = ''
  for await (const chunk of response.setEncoding('utf8')) text += chunk
  return text
}
