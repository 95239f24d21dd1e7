// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SAMPLE_PEER_STATS } from '../../../test/framework/builders/speaker/bgp-peers-fixture.ts'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { SimLinks } from '../../../test/framework/fake/network-links.ts'
import { StatusWriteRecorder } from '../../../test/framework/fake/status-write-recorder.ts'
import { StatusWriteQueue } from '../../daemon/status-write-queue.ts'
import { type KubeApi, KubeError, type KubeRequest } from '../../kube/api.ts'
import { createLog } from '../../lib/log.ts'
import { asRecord, getNestedList } from '../../lib/unstructured.ts'
import { parseConfigurationState } from '../../model/configuration-state.ts'
import { EMPTY_NODE_NETWORK_INFO } from '../../model/node/node-network.ts'
import { BfdDownEventRecorder } from './bfd-down-events.ts'
import { BgpAnnouncementReporter } from './bgp-announcement-reporter.ts'
import { BgpSessionEventRecorder } from './bgp-session-events.ts'
import { SessionStateReconciler } from './bgp-session-state-reconciler.ts'
import { NotAnnouncedReporter } from './not-announced-reporter.ts'
import { ServiceStatusReconciler } from './service-status-reconciler.ts'
import { StatusObjectCountLimiter } from './status-object-count-limiter.ts'
import { SpeakerStatusReporter } from './status-reporter.ts'

/** With 300 speakers, each may write about every 4 s. */
const MEMBERS = new Set(Array.from({ length: 300 }, (_, at) => `node-${at}`))
const FINDING = { code: 'mtuMismatch', severity: 'warning', message: 'eth0 is larger', fix: '' } as const
const PROBED = {
  ...EMPTY_NODE_NETWORK_INFO,
  externalHosts: [{ address: '192.0.2.1', mac: '02:00:00:00:00:01' }],
  probedPools: ['lan/5d41402a'],
}

async function startReporter(api: KubeApi, clock: SimClock): Promise<SpeakerStatusReporter> {
  const reporter = new SpeakerStatusReporter({
    api,
    namespace: 'metallb-system',
    node: 'node-0',
    links: new SimLinks([]),
    excludeInterfaces: [],
    liveSpeakers: () => MEMBERS,
    reportsBgp: () => false,
    explainNotAnnounced: () => null,
    otherSender: () => null,
    waitUntilReachable: async () => {},
    waitUntilPlanned: async () => {},
    peers: { ...SAMPLE_PEER_STATS, node: 'node-0' },
    clock,
    log: createLog('none'),
  })
  reporter.observer.onConfigProblems([])
  await reporter.start(null)
  return reporter
}

test('SpeakerStatusReporter does not let a rate-limited ConfigurationState write delay or overwrite a later urgent one', async () => {
  const clock = new SimClock()
  const store = new StatusWriteRecorder(clock)
  /** The number of external hosts in each write. */
  const written: number[] = []
  const api: KubeApi = {
    request(request) {
      if (request.path.endsWith('/speaker-node-0/status')) {
        written.push(getNestedList(request.body, 'status', 'externalHosts').length)
      }
      return store.request(request)
    },
    stream: (request) => store.stream(request),
    close: () => {},
  }
  const reporter = await startReporter(api, clock)
  await clock.advance(61_000)
  written.length = 0

  reporter.state.setFindings([FINDING])
  await clock.advance(10)
  assert.equal(written.length, 0, 'the first write waits for the rate limit')
  reporter.state.setNetworkInfo(PROBED)
  await clock.advance(100)
  assert.equal(written.at(-1), 1, 'the urgent write is sent at once')
  const { length } = written
  await clock.advance(60_000)
  assert.deepEqual(written.slice(length), [], 'no older status follows it')

  reporter.state.setFindings([])
  await clock.advance(10)
  assert.equal(written.length, length, 'later writes are rate-limited again')
  await clock.advance(60_000)
  assert.deepEqual(written.slice(length), [1])
  await reporter.stop()
})

test('SpeakerStatusReporter ends the backoff of its watches when it is told that a link outage is over', async () => {
  const clock = new SimClock()
  const store = new StatusWriteRecorder(clock)
  let isReachable = true
  let answered = 0
  const connect = (request: KubeRequest) => {
    if (!isReachable) throw new KubeError({ code: 'unavailable', status: 0, retryAfterMs: null }, 'no route', request)
    if (request.path.endsWith('/servicel2statuses')) answered++
  }
  const api: KubeApi = {
    async request(request) {
      connect(request)
      return await store.request(request)
    },
    async *stream(request) {
      connect(request)
      yield* store.stream(request)
    },
    close() {},
  }
  const reporter = await startReporter(api, clock)

  isReachable = false
  reporter.refresh()
  await clock.advance(45_000)
  isReachable = true
  answered = 0

  reporter.refresh()
  await clock.advance(10)
  assert.ok(answered > 0)
  await reporter.stop()
})

test('SpeakerStatusReporter closes the parts that emit Events and statuses before its write queues', async (t) => {
  const clock = new SimClock()
  const store = new StatusWriteRecorder(clock)
  const api: KubeApi = {
    request: (request) => store.request(request),
    stream: (request) => store.stream(request),
    close() {},
  }
  const reporter = await startReporter(api, clock)
  await clock.advance(61_000)

  const producers = [
    BfdDownEventRecorder,
    BgpAnnouncementReporter,
    BgpSessionEventRecorder,
    NotAnnouncedReporter,
    ServiceStatusReconciler,
    SessionStateReconciler,
    StatusObjectCountLimiter,
  ]
  const closed: string[] = []
  for (const part of [...producers, StatusWriteQueue]) {
    t.mock.method(part.prototype, 'close', () => void closed.push(part.name))
  }
  await reporter.stop()

  const firstQueue = closed.indexOf('StatusWriteQueue')
  assert.deepEqual(new Set(closed.slice(0, firstQueue)), new Set(producers.map(({ name }) => name)))
  assert.deepEqual(closed.slice(firstQueue), ['StatusWriteQueue', 'StatusWriteQueue', 'StatusWriteQueue'])
})

test('SpeakerStatusReporter reports its stop at once, and waits only a second for a slow API server', async () => {
  const clock = new SimClock()
  const store = new StatusWriteRecorder(clock)
  const api: KubeApi = {
    request: (request) => store.request(request),
    stream: (request) => store.stream(request),
    close() {},
  }
  const reporter = await startReporter(api, clock)
  await clock.advance(61_000)
  await reporter.stop()

  const bodies: unknown[] = []
  api.request = ({ body }) => {
    bodies.push(body)
    return new Promise(() => {})
  }
  const reported = reporter.reportStop().then(() => 'done')
  await clock.advance(1000)

  assert.equal(await Promise.race([reported, Promise.resolve('waiting')]), 'done')
  assert.deepEqual(
    bodies.map((body) => parseConfigurationState(asRecord(body)).hasStopped),
    [true],
  )
})
