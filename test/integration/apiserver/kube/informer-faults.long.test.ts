// SPDX-License-Identifier: Apache-2.0
/**
 * Tests informers against a real API server that crashes, compacts, rejects requests or is disconnected. No change may
 * be lost or delivered twice.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { KubeError } from '../../../../src/kube/api.ts'
import { buildResourcePath, SERVICES } from '../../../../src/kube/api-resources.ts'
import { createKubeClient } from '../../../../src/kube/client.ts'
import type { KubeConfig } from '../../../../src/kube/config.ts'
import { createInformerSet } from '../../../../src/kube/informer-set.ts'
import { ResourceVersionTracker } from '../../../../src/kube/resource-versions.ts'
import { systemClock } from '../../../../src/lib/clock.ts'
import { createLog } from '../../../../src/lib/log.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { forEachConcurrently } from '../../../framework/apiserver/apply-manifests.ts'
import { FlakyProxy } from '../../../framework/apiserver/flaky-proxy.ts'
import { buildService } from '../../../framework/apiserver/object-builders.ts'
import { mention } from '../../../framework/mention.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'
import {
  buildKubeConfig,
  LOAD_BALANCER_WATCH,
  RecordingListener,
  runInformerScenario,
  waitForInformerSync,
} from './informer-fixture.ts'

let server: ApiServer
let proxy: FlakyProxy
let round = 0

before(async () => {
  server = await startApiServer({ audit: false })
  proxy = await FlakyProxy.start(server)
})
after(async () => {
  proxy.close()
  await server.stop()
})

async function createServices(count: number): Promise<string[]> {
  const names = Array.from({ length: count }, (_, index) => `web-${++round}-${index}`)
  await forEachConcurrently(names, 4, (name) => server.client.create(buildService(name)))
  return names
}

async function updateService(name: string): Promise<void> {
  await server.client.apply(buildService(name, {}, { labels: { changed: `${++round}` } }))
}

test('the informer resyncs after the API server is killed and restarted, and logs each connectivity change once', async () => {
  await runInformerScenario(server, {}, async ({ listener, log, source }) => {
    const [first = ''] = await createServices(5)
    await waitForInformerSync(server, listener)
    await server.kill()
    await sleep(1500)
    assert.equal(source.connection.up, false)
    await server.start()
    await createServices(3)
    await updateService(first)
    await server.client.delete(buildService('web-2-1'))
    await waitForInformerSync(server, listener)
    // A starting API server may respond and then fail again. Each transition must be logged exactly once.
    const transitions = log.flatMap((line) => /API server is (reachable|unreachable)/i.exec(line)?.[1] ?? [])
    assert.deepEqual(
      transitions,
      transitions.map((_, index) => (index % 2 === 0 ? 'unreachable' : 'reachable')),
    )
    assert(transitions.length >= 2 && transitions.at(-1) === 'reachable')
  })
})

test('the informer delivers only the differences after etcd was compacted during a disconnect', async () => {
  await runInformerScenario(server, { url: proxy.url }, async ({ listener }) => {
    const [gone = '', changed = '', ...others] = await createServices(6)
    await waitForInformerSync(server, listener)
    const earlier = listener.versions.length

    // The informer misses three changes, and the history that has them is then compacted.
    proxy.failWithStatus(503)
    proxy.closeConnections()
    await server.client.delete(buildService(gone))
    await updateService(changed)
    await createServices(1)
    await server.compactEtcd()
    await server.restart()

    proxy.clearFaults()
    await waitForInformerSync(server, listener)

    const changes = listener.versions.slice(earlier)
    // A relist delivers deletions first.
    assert.deepEqual(
      changes.map((notification) => notification.split(' ')[0]),
      ['deleted', 'applied', 'applied'],
    )
    for (const name of others) assert(!changes.some((notification) => notification.includes(name)))
    assert(proxy.requests.at(-1)?.includes('watch=1'))
  })
})

test('the informer resyncs after etcd is restored from a backup with lower resourceVersions', async () => {
  await runInformerScenario(server, {}, async ({ listener }) => {
    const [gone = '', ...kept] = await createServices(9)
    await waitForInformerSync(server, listener)
    await server.backUp()
    await createServices(2)
    await server.client.delete(buildService(gone))
    // Write more than the API server itself does at startup, because real backups are hours old.
    for (let times = 0; times < 50; times++) await forEachConcurrently(kept, 4, updateService)
    await waitForInformerSync(server, listener)
    listener.versions.splice(0) // These versions may be delivered again.
    await server.restore()
    await waitForInformerSync(server, listener)
    await updateService(gone)
  })
})

test('the informer loses nothing when its watch is repeatedly cut in the middle of a line', async () => {
  await runInformerScenario(server, { url: proxy.url }, async () => {
    proxy.truncateResponsesAfter(2500)
    proxy.closeConnections()
    for (let times = 0; times < 6; times++) {
      await createServices(5)
      await sleep(100)
    }
    proxy.clearFaults()
    proxy.closeConnections()
  })
})

test('the informer keeps its watch open while the API server stalls briefly', async () => {
  await runInformerScenario(server, { url: proxy.url }, async ({ listener }) => {
    proxy.stall()
    await createServices(3)
    await sleep(500)
    const earlier = proxy.requests.length
    proxy.clearFaults()
    await waitForInformerSync(server, listener)
    assert.equal(proxy.requests.length, earlier, 'the same watch is still in use')
  })
})

test('the informer resets its backoff when a recovering API server starts responding with 403', async (context) => {
  await runInformerScenario(server, { url: proxy.url, random: () => 0.999 }, async ({ listener }) => {
    proxy.failWithStatus(503)
    proxy.closeConnections()
    await sleep(4000) // By now the backoff has grown to 4 s.
    const earlier = proxy.requests.length
    proxy.failWithStatus(403)
    await pollUntil(
      () => proxy.requests.length > earlier || undefined,
      () => 'the informer has stopped sending requests',
      10_000,
    )
    proxy.clearFaults()
    await createServices(1)
    const sinceMs = performance.now()
    await waitForInformerSync(server, listener)
    const tookMs = performance.now() - sinceMs
    context.diagnostic(`${tookMs.toFixed(0)} ms`)
    assert.ok(tookMs <= 2000, `${tookMs} ms`)
  })
})

const captureRequestError = async (config: KubeConfig): Promise<KubeError> => {
  const api = createKubeClient(config, { userAgent: 'faults/1' })
  const thrown: unknown = await api
    .request({ method: 'GET', path: buildResourcePath(SERVICES) })
    .catch((reason: unknown) => reason)
  api.close()
  assert(thrown instanceof KubeError)
  return thrown
}

test('the API client reports a certificate from an unknown CA as unavailable', async () => {
  const { kind, message } = await captureRequestError(buildKubeConfig(server.url, server.adminToken, null))
  assert.equal(kind.code, 'unavailable')
  assert.match(message, mention('GET /api/v1/services', new URL(server.url).host, 'certificate'))
})

test('the API client reports an unknown token as unauthorized', async () => {
  const { kind, message } = await captureRequestError(buildKubeConfig(server.url, 'wrong', server.caFile))
  assert.equal(kind.code, 'unauthorized')
  assert.match(message, mention('GET /api/v1/services', 'Unauthorized', '401'))
})

test('the informer logs a missing RBAC permission with verb and resource, and an optional resource does not block startup', async () => {
  const api = createKubeClient(buildKubeConfig(server.url, server.getToken('speaker'), server.caFile), {
    userAgent: 'faults/1',
  })
  const log: string[] = []
  const source = createInformerSet({
    api,
    resources: [{ ...LOAD_BALANCER_WATCH, optional: true }],
    versions: new ResourceVersionTracker(),
    log: createLog('info', (line) => log.push(line)),
    clock: systemClock,
    random: Math.random,
  })
  const listener = new RecordingListener()

  await source.start(listener)
  await source.stop()
  api.close()

  assert.equal(listener.batches, 1)
  const logged = log.filter((line) => mention('cannot list services', 'RBAC permission').test(line))
  assert.equal(logged.length, 1)
  assert.match(logged[0] ?? '', /system:serviceaccount:metallb-system:speaker.*cannot list resource \\"services\\"/)
})
