// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the cost of syncing a large cluster: the time until the informer caches are synced, the longest event loop
 * iteration meanwhile, and the leader's memory per speaker status object.
 */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { performance } from 'node:perf_hooks'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { AnnouncementIndex } from '../../src/cluster-state/announcement-index.ts'
import { ENDPOINT_SLICES, SERVICES } from '../../src/kube/api-resources.ts'
import { createKubeClient } from '../../src/kube/client.ts'
import { createInformerSet } from '../../src/kube/informer-set.ts'
import { ResourceVersionTracker } from '../../src/kube/resource-versions.ts'
import { systemClock } from '../../src/lib/clock.ts'
import type { ObjectWatchEvent } from '../../src/lib/kube-object.ts'
import { createLog } from '../../src/lib/log.ts'
import { buildRatio, type Measurement, median } from './measurement.ts'

const COUNT = 10_000
const ROUNDS = 5
/** Corresponds to 1,000 Services that are advertised by BGP from 100 nodes. */
const STATUSES = 100_000
const NODES = 100

/**
 * Lists objects from a server in another process. Event loop iterations are measured in CPU time of this thread, which
 * other processes do not affect.
 */
export async function bench(): Promise<readonly Measurement[]> {
  const server = fork(join(import.meta.dirname, 'kube-list-server.ts'), [String(COUNT)])
  const [url] = await once(server, 'message')
  const rounds: { readMs: number; longestIterationMs: number }[] = []
  for (let round = 0; round < ROUNDS; round++) rounds.push(await measureInitialSync(String(url)))
  server.disconnect()
  const namePrefix = `kube: ${COUNT.toLocaleString('en-US')} Services and as many EndpointSlices`
  const times = {
    ms: median(rounds.map(({ longestIterationMs }) => longestIterationMs)),
    baselineMs: median(rounds.map(({ readMs }) => readMs)),
  }
  return [
    buildRatio(`${namePrefix}, longest event loop iteration against the whole read`, times, 0.06),
    {
      name: 'kube: one of 100,000 ServiceBGPStatus, kept by the leader',
      value: measureBytesPerStatus(),
      unit: 'bytes',
      threshold: 120,
    },
  ]
}

async function measureInitialSync(url: string): Promise<{ readMs: number; longestIterationMs: number }> {
  const config = { server: new URL(url), ca: null, insecure: false, serverName: null }
  const api = createKubeClient({ ...config, token: null, certificate: null, namespace: '' }, { userAgent: 'bench/1' })
  const source = createInformerSet({
    api,
    resources: [{ resource: SERVICES, fieldSelector: 'spec.type=LoadBalancer' }, { resource: ENDPOINT_SLICES }],
    versions: new ResourceVersionTracker(),
    log: createLog('warn'),
    clock: systemClock,
    random: Math.random,
  })
  let receivedEvents: readonly ObjectWatchEvent[] = []
  const monitor = new EventLoopMonitor()
  const started = performance.now()
  await source.start({ onEvents: (events) => (receivedEvents = events), onProblems: () => {} })
  const readMs = performance.now() - started
  const longestIterationMs = monitor.stop()
  await source.stop()
  api.close()
  if (receivedEvents.length !== 2 * COUNT) {
    throw new Error(`received ${receivedEvents.length} objects, expected ${2 * COUNT}`)
  }
  return { readMs, longestIterationMs }
}

setFlagsFromString('--expose-gc')
const collectGarbage: () => void = runInNewContext('gc')

function measureBytesPerStatus(): number {
  const before = readHeapBytes()
  const announcers = new AnnouncementIndex({ onChange: () => {}, onSessionsChanged: () => {} })
  const store = announcers.createStatusStore('bgp')
  const listed = Array.from({ length: STATUSES }, (_, index) => store.trim(buildBgpStatus(index)) ?? [])
  for (const _ of store.replace(listed.splice(0).flat())) continue
  const bytes = (readHeapBytes() - before) / STATUSES
  if ([...store.replace([])].length !== STATUSES) throw new Error('the cache did not retain all status objects')
  return bytes
}

/** Returns a ServiceBGPStatus as parsed from an API response, in which every string is a separate copy. */
function buildBgpStatus(index: number): unknown {
  const [node, service] = [`worker-node-${index % NODES}.example.com`, `service-number-${Math.floor(index / NODES)}`]
  const labels = {
    'metallb.io/node': node,
    'metallb.io/service-name': service,
    'metallb.io/service-namespace': 'default',
  }
  const metadata = { name: `bgp-${(index + 60_000_000).toString(36).slice(1)}`, namespace: 'metallb-system', labels }
  return JSON.parse(JSON.stringify({ metadata, status: { node, serviceName: service, peers: ['tor-a', 'tor-b'] } }))
}

function readHeapBytes(): number {
  for (let time = 0; time < 3; time++) collectGarbage()
  return process.memoryUsage().heapUsed
}

/** Records the longest CPU time that this thread spends in one event loop iteration. */
class EventLoopMonitor {
  #longestMs = 0
  #sinceMs = readThreadCpuMs()
  #next = setImmediate(() => this.#onIteration())

  #onIteration(): void {
    const nowMs = readThreadCpuMs()
    this.#longestMs = Math.max(this.#longestMs, nowMs - this.#sinceMs)
    this.#sinceMs = nowMs
    this.#next = setImmediate(() => this.#onIteration())
  }

  stop(): number {
    clearImmediate(this.#next)
    return Math.max(this.#longestMs, readThreadCpuMs() - this.#sinceMs)
  }
}

function readThreadCpuMs(): number {
  const { user, system } = process.threadCpuUsage()
  return (user + system) / 1000
}
