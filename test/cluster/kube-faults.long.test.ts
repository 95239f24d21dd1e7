// SPDX-License-Identifier: Apache-2.0
/**
 * Tests informers against a real API server that crashes, compacts, rejects requests or is disconnected. No change may
 * be lost or delivered twice.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type ApiServer, startApiServer } from '../../lab/cluster/api-server.ts'
import { inParallel } from '../../lab/cluster/apply.ts'
import { FlakyProxy } from '../../lab/cluster/flaky-proxy.ts'
import { service } from '../../lab/cluster/objects.ts'
import { until } from '../../lab/wait.ts'
import { KubeFault } from '../../src/kube/api.ts'
import { openClient } from '../../src/kube/client.ts'
import type { KubeConfig } from '../../src/kube/config.ts'
import { pathOf, SERVICES } from '../../src/kube/resource.ts'
import { openSource } from '../../src/kube/source.ts'
import { Versions } from '../../src/kube/versions.ts'
import { systemClock } from '../../src/lib/clock.ts'
import { createLog } from '../../src/lib/log.ts'
import { agree, configOf, Listener, play, WANTED } from './source-story.ts'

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

async function create(count: number): Promise<string[]> {
  const names = Array.from({ length: count }, (_, index) => `web-${++round}-${index}`)
  await inParallel(names, 4, async (name) => void (await server.client.create(service(name))))
  return names
}

async function change(name: string): Promise<void> {
  await server.client.apply(service(name, {}, { labels: { changed: `${++round}` } }))
}

test('the informer resyncs after the API server is killed and restarted, and logs each connectivity change once', async () => {
  await play(server, {}, async ({ listener, log, source }) => {
    const [first = ''] = await create(5)
    await agree(server, listener)
    await server.kill()
    await sleep(1500)
    assert.equal(source.connection.up, false)
    await server.start()
    await create(3)
    await change(first)
    await server.client.delete(service('web-2-1'))
    await agree(server, listener)
    // A starting API server may respond and then fail again. Each transition must be logged exactly once.
    const ups = log.flatMap((line) => /the API server (answers|does not answer)/.exec(line)?.[1] ?? [])
    assert.deepEqual(
      ups,
      ups.map((_, index) => (index % 2 === 0 ? 'does not answer' : 'answers')),
    )
    assert(ups.length >= 2 && ups.at(-1) === 'answers')
  })
})

test('the informer delivers only the differences after etcd was compacted during a disconnect', async () => {
  await play(server, { url: proxy.url }, async ({ listener }) => {
    const [gone = '', changed = '', ...others] = await create(6)
    await agree(server, listener)
    const earlier = listener.versions.length
    proxy.refuse(503)
    proxy.cut()
    await server.client.delete(service(gone))
    await change(changed)
    await create(1)
    await server.compactEtcd()
    await server.restart()
    proxy.pass()
    await agree(server, listener)
    const news = listener.versions.slice(earlier)
    // A relist delivers deletions first.
    assert.deepEqual(
      news.map((told) => told.split(' ')[0]),
      ['deleted', 'applied', 'applied'],
    )
    for (const name of others) assert(!news.some((told) => told.includes(name)))
    assert(proxy.requests.at(-1)?.includes('watch=1'))
  })
})

test('the informer resyncs after etcd is restored from a backup with lower resourceVersions', async () => {
  await play(server, {}, async ({ listener }) => {
    const [gone = '', ...kept] = await create(9)
    await agree(server, listener)
    await server.backUp()
    await create(2)
    await server.client.delete(service(gone))
    // Write more than the API server itself does at startup, because real backups are hours old.
    for (let times = 0; times < 50; times++) await inParallel(kept, 4, change)
    await agree(server, listener)
    listener.versions.splice(0) // These versions may be delivered again.
    await server.restore()
    await agree(server, listener)
    await change(gone)
  })
})

test('the informer loses nothing when its watch is repeatedly cut in the middle of a line', async () => {
  await play(server, { url: proxy.url }, async () => {
    proxy.cutAfter(2500)
    proxy.cut()
    for (let times = 0; times < 6; times++) {
      await create(5)
      await sleep(100)
    }
    proxy.pass()
    proxy.cut()
  })
})

test('the informer keeps its watch open while the API server stalls briefly', async () => {
  await play(server, { url: proxy.url }, async ({ listener }) => {
    proxy.stall()
    await create(3)
    await sleep(500)
    const earlier = proxy.requests.length
    proxy.pass()
    await agree(server, listener)
    assert.equal(proxy.requests.length, earlier, 'the same watch is still in use')
  })
})

test('the informer resets its backoff when a recovering API server starts responding with 403', async (context) => {
  await play(server, { url: proxy.url, random: () => 0.999 }, async ({ listener }) => {
    proxy.refuse(503)
    proxy.cut()
    await sleep(4000) // By now the backoff has grown to 4 s.
    const earlier = proxy.requests.length
    proxy.refuse(403)
    await until(
      () => proxy.requests.length > earlier || undefined,
      () => 'the informer has stopped sending requests',
      10_000,
    )
    proxy.pass()
    await create(1)
    const sinceMs = performance.now()
    await agree(server, listener)
    const tookMs = performance.now() - sinceMs
    context.diagnostic(`${tookMs.toFixed(0)} ms`)
    assert.ok(tookMs <= 2000, `${tookMs} ms`)
  })
})

const refusalOf = async (config: KubeConfig): Promise<KubeFault> => {
  const api = openClient(config, { userAgent: 'faults/1' })
  const thrown: unknown = await api
    .request({ method: 'GET', path: pathOf(SERVICES) })
    .catch((reason: unknown) => reason)
  api.close()
  assert(thrown instanceof KubeFault)
  return thrown
}

test('the API client reports a certificate from an unknown CA as unavailable', async () => {
  const { kind, message } = await refusalOf(configOf(server.url, server.adminToken, null))
  assert.equal(kind.code, 'unavailable')
  assert.match(message, /^GET \/api\/v1\/services: no answer from 127\.[\d.]+:\d+: its certificate /)
})

test('the API client reports an unknown token as unauthorized', async () => {
  const { kind, message } = await refusalOf(configOf(server.url, 'wrong', server.caFile))
  assert.equal(kind.code, 'unauthorized')
  assert.match(message, /GET \/api\/v1\/services: Unauthorized \(status 401\)/)
})

test('the informer logs a missing RBAC permission with verb and resource, and an optional resource does not block startup', async () => {
  const api = openClient(configOf(server.url, server.tokenFor('speaker'), server.caFile), { userAgent: 'faults/1' })
  const log: string[] = []
  const source = openSource({
    api,
    wanted: [{ ...WANTED, optional: true }],
    versions: new Versions(),
    log: createLog('info', (line) => log.push(line)),
    clock: systemClock,
    random: Math.random,
  })
  const listener = new Listener()
  await source.start(listener)
  await source.stop()
  api.close()
  assert.equal(listener.batches, 1)
  const said = log.filter((line) => line.includes('cannot list services: our service account lacks a right'))
  assert.equal(said.length, 1)
  assert.match(said[0] ?? '', /system:serviceaccount:metallb-system:speaker.*cannot list resource \\"services\\"/)
})
