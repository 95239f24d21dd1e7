// SPDX-License-Identifier: Apache-2.0
/** Tests an API server that fails every request for 30 s, and runs a soak test of the same length. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyCrds, applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { buildRbacManifests, startController, waitForAddress } from '../../../framework/apiserver/controller-fixture.ts'
import { createServiceAccountUser, writeKubeconfig } from '../../../framework/apiserver/credentials.ts'
import { FlakyProxy } from '../../../framework/apiserver/flaky-proxy.ts'
import type { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import { buildNamespace, buildPool, buildService } from '../../../framework/apiserver/object-builders.ts'
import { type ObjectsByName, waitForObjects } from '../../../framework/apiserver/wait-for-objects.ts'
import { runInformerScenario, waitForInformerSync } from '../kube/informer-fixture.ts'

const OUTAGE_MS = 30_000
const EVENTS = '/api/v1/namespaces/default/events?fieldSelector=reason%3DIPAllocated'
const SOAK = join(import.meta.dirname, '../../../bench/cluster')
/** The last backoff and a relist take 3 s. An informer that waited for one more backoff would need 15 s or more. */
const MAX_RESYNC_MS = 10_000
/** The controller requests the Lease within a second, then relists and writes each Service. */
const MAX_ALLOCATION_MS = 10_000
/**
 * Maximum number of requests in 30 s. The Lease is requested once per second. Lists and watches back off like any
 * informer. Writes are retried until the renew deadline of 3 s that `startController` sets, with a backoff that doubles
 * from 10 ms.
 */
const MAX_REQUESTS = { lease: 31, read: 8, write: 12 }
const FOREIGN_CLASS = { loadBalancerClass: 'example.com/nobody' }
type Outage = Readonly<{ name: string; status: number; headers: Readonly<Record<string, string>>; range: string }>
const OUTAGES: readonly Outage[] = [
  { name: '500', status: 500, headers: {}, range: '192.0.2.1-192.0.2.5' },
  { name: '429 with Retry-After', status: 429, headers: { 'Retry-After': '1' }, range: '192.0.2.11-192.0.2.15' },
]

/** Returns the namespace of the controller that is exposed to this outage. */
const getOutageNamespace = ({ status }: Outage) => `metallb-${status}`

let server: ApiServer
const proxies: FlakyProxy[] = []
const controllers: MetallbProcess[] = []

before(async () => {
  server = await startApiServer({
    users: OUTAGES.map((outage) => createServiceAccountUser('controller', getOutageNamespace(outage))),
  })
  await applyCrds(server.client)
})
after(async () => {
  for (const controller of controllers) if (!controller.hasExited) await controller.kill()
  for (const proxy of proxies) proxy.close()
  await server.stop()
})

async function startProxy(): Promise<FlakyProxy> {
  const proxy = await FlakyProxy.start(server)
  proxies.push(proxy)
  return proxy
}

/** Fails every request for 30 s and runs `duringOutage` in that time. Returns the requests that were received. */
async function runOutage(
  proxy: FlakyProxy,
  { status, headers }: Outage,
  duringOutage: () => Promise<void>,
): Promise<readonly string[]> {
  const earlier = proxy.requests.length
  const begunAtMs = performance.now()
  proxy.failWithStatus(status, headers)
  proxy.closeConnections()
  await duringOutage()
  await sleep(OUTAGE_MS - (performance.now() - begunAtMs))
  const requests = proxy.requests.slice(earlier)
  proxy.clearFaults()
  return requests
}

describe('the controller and its informers withstand API server outages', { concurrency: true }, () => {
  for (const outage of OUTAGES) {
    for (const { jitter, random } of [
      { jitter: 'short', random: 0 },
      { jitter: 'long', random: 0.999 },
    ] as const) {
      test(`an informer with ${jitter} jitter backs off during an outage with HTTP ${outage.name} and resyncs promptly`, (context) =>
        testInformerOutage(outage, { jitter, random, diagnose: (message) => context.diagnostic(message) }))
    }
    test(`the controller backs off during an outage with HTTP ${outage.name}, keeps its allocations and recovers promptly`, (context) =>
      testControllerOutage(outage, (message) => context.diagnostic(message)))
  }
})

// It starts another API server. Beside the tests above, that load could cost a controller its short Lease too early.
test('30 s of Service churn cause no resource growth and no duplicate or lost address', async (context) => {
  const env = { ...process.env, SOAK_SECONDS: '30' }
  const command = [process.execPath, join(SOAK, 'soak.ts')]
  const { stdout } = await promisify(execFile)(join(SOAK, 'run-in-netns'), command, { env }).catch((error: unknown) =>
    assert.fail(`${String(getNestedField(error, 'stdout'))}${String(getNestedField(error, 'stderr'))}`),
  )
  for (const line of stdout.trimEnd().split('\n')) context.diagnostic(line)
})

type JitterCase = Readonly<{ jitter: string; random: number; diagnose: (message: string) => void }>

/**
 * Tests an informer at one extreme of the jitter; all other values lie between the two. The backoff doubles from 0.25
 * or 0.5 s up to 15 or 30 s, so six or seven requests fit into 30 s and the last backoff ends 0.8 to 2.5 s after the
 * outage.
 */
async function testInformerOutage(outage: Outage, { jitter, random, diagnose }: JitterCase): Promise<void> {
  const proxy = await startProxy()
  const name = `seen-${outage.status}-${jitter}`
  await runInformerScenario(server, { url: proxy.url, random: () => random }, async ({ listener }) => {
    await server.client.create(buildService(name, FOREIGN_CLASS))
    await waitForInformerSync(server, listener)
    const requests = await runOutage(proxy, outage, async () => {
      await server.client.delete(buildService(name))
      await server.client.create(buildService(`${name}-after`, FOREIGN_CLASS))
    })
    const sinceMs = performance.now()
    assert.ok(requests.length >= 5 && requests.length <= 7, `${requests.length} requests`)
    await waitForInformerSync(server, listener)
    const tookMs = performance.now() - sinceMs
    diagnose(`${requests.length} requests; resynced ${(tookMs / 1000).toFixed(1)} s after the outage`)
    assert.ok(tookMs <= MAX_RESYNC_MS, `${tookMs} ms`)
  })
}

/**
 * Tests a controller with its own class, namespace and Lease, because two of them run in this cluster. The Lease
 * expires during the outage. On reacquiring it, the controller relists everything without waiting for a backoff.
 */
async function testControllerOutage(outage: Outage, diagnose: (message: string) => void): Promise<void> {
  const [homeNamespace, loadBalancerClass] = [getOutageNamespace(outage), `example.com/outage-${outage.status}`]
  const proxy = await startProxy()
  const range = { ...buildPool('a', outage.range), metadata: { name: 'a', namespace: homeNamespace } }
  await applyManifests(server.client, [buildNamespace(homeNamespace), ...buildRbacManifests(homeNamespace), range])
  const kubeconfig = join(server.directory, `${homeNamespace}.kubeconfig`)
  const user = { name: 'controller', groups: [], token: server.getToken('controller', homeNamespace) }
  writeKubeconfig(kubeconfig, { url: proxy.url, caFile: server.caFile, user })
  const controller = startController(kubeconfig, ['--namespace', homeNamespace, '--lb-class', loadBalancerClass])
  controllers.push(controller)
  await controller.waitForLog('leading')
  const ours = (number: number) => buildService(`web-${outage.status}-${number}`, { loadBalancerClass })
  const getServiceName = (number: number) => ours(number).metadata.name
  for (const number of [1, 2, 3]) await server.client.create(ours(number))
  const addresses = await Promise.all([1, 2, 3].map((number) => waitForAddress(server, getServiceName(number))))
  await waitForObjects(server.client, EVENTS, {
    holds: hasOneEventEach([1, 2, 3].map(getServiceName)),
    what: 'all three Services have an event',
  }).catch((error: unknown) => assert.fail(`${String(error)}\n${controller.formatLogTail()}`))
  const requests = await runOutage(proxy, outage, async () => {
    await server.client.delete(ours(2))
    for (const number of [4, 5]) await server.client.create(ours(number))
  })
  const sinceMs = performance.now()
  const later = await Promise.all([1, 3, 4, 5].map((number) => waitForAddress(server, getServiceName(number))))
  const tookMs = performance.now() - sinceMs
  const counts = countOccurrences(requests.map(formatRequestTarget))
  diagnose(`${requests.length} requests; addresses assigned ${(tookMs / 1000).toFixed(1)} s after the outage`)
  await sleep(1500) // Any duplicate write would have happened by now.
  assert.equal(await controller.stop(), 0)
  for (const [request, count] of counts) {
    const kind = request.includes('/leases') ? 'lease' : request.startsWith('GET ') ? 'read' : 'write'
    const waiting = request.startsWith('POST ') ? addresses.length : 1 // The Events of all Services are posted to one path.
    assert.ok(count <= MAX_REQUESTS[kind] * waiting, `${count} times ${request}`)
  }
  assert.ok(tookMs <= MAX_ALLOCATION_MS, `${tookMs} ms`)
  assert.deepEqual(later.slice(0, 2), [addresses[0], addresses[2]], 'Services that had an address keep it')
  assert.equal(new Set(later).size, 4, `an address is assigned twice: ${later.join(' ')}`)
  const events = {
    holds: hasOneEventEach([1, 2, 3, 4, 5].map(getServiceName)),
    what: 'each Service has exactly one event',
    deadlineMs: 1000,
  }
  await waitForObjects(server.client, EVENTS, events)
}

/**
 * Returns the method, path and field selector of a request. Watches of single ConfigMaps share a path, but each has its
 * own backoff.
 */
function formatRequestTarget(request: string): string {
  const [path = '', query] = request.split('?')
  const selector = new URLSearchParams(query).get('fieldSelector')
  return selector === null ? path : `${path} (${selector})`
}

/** Returns a predicate that checks that each of these Services has exactly one Event, with a count of 1. */
function hasOneEventEach(names: readonly string[]): (events: ObjectsByName) => boolean {
  return (events) => {
    const allEvents = [...events.values()]
    return names.every((name) => {
      const about = allEvents.filter((event) => getNestedField(event, 'involvedObject', 'name') === name)
      return about.length === 1 && getNestedField(about[0], 'count') === 1
    })
  }
}

function countOccurrences(values: readonly string[]): ReadonlyMap<string, number> {
  const counts = new Map<string, number>()
  for (const value of values) counts.set(value, (counts.get(value) ?? 0) + 1)
  return counts
}
