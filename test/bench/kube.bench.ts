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
import { openClient } from '../../src/kube/client.ts'
import { ENDPOINT_SLICES, SERVICES } from '../../src/kube/resource.ts'
import { openSource } from '../../src/kube/source.ts'
import { Versions } from '../../src/kube/versions.ts'
import { systemClock } from '../../src/lib/clock.ts'
import { createLog } from '../../src/lib/log.ts'
import type { ObjectEvent } from '../../src/lib/object.ts'
import { Announcers } from '../../src/programs/controller/announcers.ts'
import { type Figure, median } from './figure.ts'

const COUNT = 10_000
const ROUNDS = 5
/** Corresponds to 1,000 Services that are advertised by BGP from 100 nodes. */
const STATUSES = 100_000
const NODES = 100

/**
 * Lists objects from a server in another process. Event loop iterations are measured in CPU time of this thread, which
 * other processes do not affect.
 */
export async function bench(): Promise<readonly Figure[]> {
  const server = fork(join(import.meta.dirname, 'kube-child.ts'), [String(COUNT)])
  const [url] = await once(server, 'message')
  const rounds: { readMs: number; turnMs: number }[] = []
  for (let round = 0; round < ROUNDS; round++) rounds.push(await read(String(url)))
  server.disconnect()
  const many = `kube: ${COUNT.toLocaleString('en-US')} Services and as many EndpointSlices`
  return [
    { name: `${many}, read`, value: median(rounds.map(({ readMs }) => readMs)), unit: 'ms', bound: 3000 },
    {
      name: `${many}, longest event loop iteration`,
      value: median(rounds.map(({ turnMs }) => turnMs)),
      unit: 'ms',
      bound: 20,
    },
    {
      name: 'kube: one of 100,000 ServiceBGPStatus, kept by the leader',
      value: bytesOfOne(),
      unit: 'bytes',
      bound: 120,
    },
  ]
}

async function read(url: string): Promise<{ readMs: number; turnMs: number }> {
  const config = { server: new URL(url), authority: null, insecure: false, serverName: null }
  const api = openClient({ ...config, token: null, certificate: null, namespace: '' }, { userAgent: 'bench/1' })
  const source = openSource({
    api,
    wanted: [{ resource: SERVICES, fieldSelector: 'spec.type=LoadBalancer' }, { resource: ENDPOINT_SLICES }],
    versions: new Versions(),
    log: createLog('warn'),
    clock: systemClock,
    random: Math.random,
  })
  let told: readonly ObjectEvent[] = []
  const turns = new Turns()
  const started = performance.now()
  await source.start({ onEvents: (events) => (told = events), onProblems: () => {} })
  const readMs = performance.now() - started
  const turnMs = turns.stop()
  await source.stop()
  api.close()
  if (told.length !== 2 * COUNT) throw new Error(`received ${told.length} objects, expected ${2 * COUNT}`)
  return { readMs, turnMs }
}

setFlagsFromString('--expose-gc')
const collect: () => void = runInNewContext('gc')

function bytesOfOne(): number {
  const before = heapBytes()
  const announcers = new Announcers({ onChange: () => {}, onSessions: () => {} })
  const known = announcers.statuses('bgp')
  const listed = Array.from({ length: STATUSES }, (_, index) => known.trim(bgpStatus(index)) ?? [])
  for (const _ of known.replace(listed.splice(0).flat())) continue
  const bytes = (heapBytes() - before) / STATUSES
  if ([...known.replace([])].length !== STATUSES) throw new Error('the cache did not retain all status objects')
  return bytes
}

/** Returns a ServiceBGPStatus as parsed from an API response, in which every string is a separate copy. */
function bgpStatus(index: number): unknown {
  const [node, service] = [`worker-node-${index % NODES}.example.com`, `service-number-${Math.floor(index / NODES)}`]
  const labels = {
    'metallb.io/node': node,
    'metallb.io/service-name': service,
    'metallb.io/service-namespace': 'default',
  }
  const metadata = { name: `bgp-${(index + 60_000_000).toString(36).slice(1)}`, namespace: 'metallb-system', labels }
  return JSON.parse(JSON.stringify({ metadata, status: { node, serviceName: service, peers: ['tor-a', 'tor-b'] } }))
}

function heapBytes(): number {
  for (let time = 0; time < 3; time++) collect()
  return process.memoryUsage().heapUsed
}

/** Records the longest CPU time that this thread spends in one event loop iteration. */
class Turns {
  #longestMs = 0
  #sinceMs = cpuMs()
  #next = setImmediate(() => this.#turn())

  #turn(): void {
    const nowMs = cpuMs()
    this.#longestMs = Math.max(this.#longestMs, nowMs - this.#sinceMs)
    this.#sinceMs = nowMs
    this.#next = setImmediate(() => this.#turn())
  }

  stop(): number {
    clearImmediate(this.#next)
    return Math.max(this.#longestMs, cpuMs() - this.#sinceMs)
  }
}

function cpuMs(): number {
  const { user, system } = process.threadCpuUsage()
  return (user + system) / 1000
}
