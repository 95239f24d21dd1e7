// SPDX-License-Identifier: Apache-2.0
/** Tests how the informer copes with API server failures, through the real Kubernetes client. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { SERVICES } from '../../../src/kube/api-resources.ts'
import { createKubeClient } from '../../../src/kube/client.ts'
import { createInformerSet, type KubeInformerSet, type WatchedResource } from '../../../src/kube/informer-set.ts'
import { ResourceVersionTracker } from '../../../src/kube/resource-versions.ts'
import type { Clock } from '../../../src/lib/clock.ts'
import { buildObjectKey } from '../../../src/lib/kube-object.ts'
import { createLog } from '../../../src/lib/log.ts'
import { FakeKubeServer, type InjectedApiError } from '../../framework/fake/kube-server.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { RecordingObjectListener } from './object-source-suite.ts'

/**
 * Clock that records each requested delay and fires it immediately. Otherwise time only moves when a test advances it.
 */
class RecordingClock implements Clock {
  readonly delays: number[] = []
  #nowMs = 0

  monotonicMs(): number {
    return this.#nowMs
  }

  wallMs(): number {
    return this.#nowMs
  }

  after(delayMs: number, fire: () => void) {
    this.delays.push(delayMs)
    this.#nowMs += delayMs
    const handle = setImmediate(fire)
    return { cancel: () => clearImmediate(handle) }
  }

  advance(ms: number): void {
    this.#nowMs += ms
  }
}

class InformerFixture {
  readonly server: FakeKubeServer
  readonly clock = new RecordingClock()
  readonly versions = new ResourceVersionTracker()
  readonly recorder = new RecordingObjectListener()
  readonly log: { level: string; msg: string; error?: string }[] = []
  readonly #cleanups: (() => void)[] = []

  constructor(server: FakeKubeServer) {
    this.server = server
  }

  createSource(overrides: Partial<WatchedResource> = {}): KubeInformerSet {
    const config = {
      server: new URL(this.server.url),
      ca: null,
      insecure: false,
      serverName: null,
      token: null,
      certificate: null,
      namespace: 'default',
    }
    const api = createKubeClient(config, { userAgent: 'test/1' })
    const source = createInformerSet({
      api,
      resources: [{ resource: SERVICES, ...overrides }],
      versions: this.versions,
      log: createLog('info', (line) => this.log.push(JSON.parse(line))),
      clock: this.clock,
      random: () => 0,
    })
    this.#cleanups.push(() => {
      void source.stop()
      api.close()
    })
    return source
  }

  /** Starts an informer, waits for its watch, and discards the events of the initial list. */
  async startSource(overrides: Partial<WatchedResource> = {}): Promise<KubeInformerSet> {
    const source = this.createSource(overrides)
    await source.start(this.recorder)
    await this.waitForWatch()
    this.recorder.drainEvents()
    return source
  }

  async waitForWatch(): Promise<void> {
    await this.waitUntil('a watch is open', () => this.server.watchCount > 0)
  }

  async waitUntil(what: string, condition: () => boolean): Promise<void> {
    await pollUntil(
      () => condition() || undefined,
      () => `timed out waiting until ${what}; last requests: ${this.server.requests.slice(-20).join(', ')}`,
      { timeoutMs: 30_000, intervalMs: 1 },
    )
  }

  /** Returns the sorted names of the objects that were delivered and not deleted since. */
  listKnownNames(): string[] {
    const names = new Set(this.recorder.events.map(({ object }) => object.metadata.name))
    return [...names].filter((name) => this.recorder.getLatest(name)).toSorted()
  }

  close(): void {
    for (const close of this.#cleanups) close()
    this.server.close()
  }
}

const failTimes = (count: number, failure: InjectedApiError): (() => InjectedApiError | null) => {
  let left = count
  return () => (left-- > 0 ? failure : null)
}
const LIST_ERROR_PREFIX = 'cannot list services: '

/** Simulates an etcd restore to the given resourceVersion, during which the API server is briefly down. */
async function restoreFromBackup(fixture: InformerFixture, version: number): Promise<void> {
  const { server } = fixture
  server.injectError = () => ({ status: 503 })
  server.endWatches({ cut: true })
  server.restore(version)
  const { length } = server.requests
  await fixture.waitUntil('the client has retried', () => server.requests.length > length + 1)
  server.injectError = () => null
}

const CASES: readonly Readonly<{ name: string; run: (fixture: InformerFixture) => Promise<void> }>[] = [
  {
    name: 'informer delivers a paginated list as one batch and watches from its resourceVersion',
    run: async (fixture) => {
      fixture.server.pageSize = 2
      for (const name of ['a', 'b', 'c', 'd', 'e']) fixture.server.apply(name)
      const { version } = fixture.server
      await fixture.createSource().start(fixture.recorder)
      assert.deepEqual(
        fixture.recorder.batches.map((batch) => batch.length),
        [5],
      )
      await fixture.waitForWatch()
      assert.deepEqual(fixture.server.requests, ['list', 'list+', 'list+', `watch ${version}`])
      fixture.server.apply('f')
      await fixture.recorder.waitForApplied('f')
    },
  },
  {
    name: 'informer restarts the list when the continue token expires, without duplicates',
    run: async (fixture) => {
      fixture.server.pageSize = 2
      for (const name of ['a', 'b', 'c']) fixture.server.apply(name)
      fixture.server.injectError = (what) => {
        if (what !== 'list+' || fixture.server.requests.length > 2) return null
        fixture.server.apply('d')
        fixture.server.compact()
        return null
      }
      await fixture.createSource().start(fixture.recorder)
      assert.deepEqual(fixture.recorder.drainEvents(), ['applied a', 'applied b', 'applied c', 'applied d'])
      assert.deepEqual(fixture.server.requests.slice(0, 4), ['list', 'list+', 'list', 'list+'])
    },
  },
  {
    name: 'informer resumes a watch that is cut at any byte without relisting',
    run: async (fixture) => {
      await fixture.startSource()
      fixture.server.cutAfterBytes = 250 // This spans one to four events and usually ends within a line.
      const names = Array.from({ length: 40 }, (_, index) => `ä-${index}`)
      for (const [index, name] of names.entries()) {
        fixture.server.apply(name, { spec: { type: 'x'.repeat(index) } })
        if (index % 5 === 4) await fixture.recorder.waitForApplied(name)
      }
      await fixture.recorder.waitForApplied('ä-39')
      assert.deepEqual(
        fixture.recorder.drainEvents(),
        names.map((name) => `applied ${name}`),
      )
      assert.equal(fixture.server.requests.filter((what) => what === 'list').length, 1)
    },
  },
  {
    name: 'informer relists after compaction and delivers only the differences',
    run: async (fixture) => {
      for (const name of ['stays', 'changes', 'goes']) fixture.server.apply(name)
      await fixture.startSource()
      fixture.server.injectError = () => ({ status: 503 })
      fixture.server.endWatches({ cut: true })
      fixture.server.apply('changes')
      fixture.server.delete('goes')
      fixture.server.apply('comes')
      fixture.server.compact()
      fixture.server.injectError = () => null
      await fixture.recorder.waitForApplied('comes')
      assert.deepEqual(fixture.recorder.drainEvents(), ['deleted goes', 'applied changes', 'applied comes'])
    },
  },
  {
    name: 'informer accepts lower resourceVersions after the API server is restored from a backup',
    run: async (fixture) => {
      for (const name of ['kept', 'lost', 'more']) fixture.server.apply(name)
      await fixture.startSource()
      await restoreFromBackup(fixture, 10)
      fixture.server.apply('kept')
      await fixture.recorder.waitUntil('the deletions are delivered', () => fixture.recorder.events.length >= 3)
      assert.deepEqual(fixture.recorder.drainEvents(), ['deleted lost', 'deleted more', 'applied kept'])
      await fixture.waitForWatch()
      fixture.server.apply('more')
      await fixture.recorder.waitForApplied('more')
    },
  },
  {
    name: 'informer detects a restore to a version between its list and its last watch event',
    run: async (fixture) => {
      fixture.server.apply('a')
      await fixture.startSource()
      const listed = fixture.server.version
      for (let change = 0; change < 5; change++) fixture.server.apply('a')
      await fixture.waitUntil('all events are delivered', () => fixture.recorder.events.length === 5)
      fixture.recorder.drainEvents()
      await restoreFromBackup(fixture, listed + 1)
      fixture.server.apply('a')
      await fixture.recorder.waitForApplied('a')
    },
  },
  {
    name: 'informer notices a restore during an outage although the server has passed its resourceVersion again',
    run: async (fixture) => {
      fixture.server.apply('lost')
      await fixture.startSource()

      fixture.server.injectError = failTimes(3, { status: 503 })
      fixture.server.endWatches({ cut: true })
      fixture.server.restore(fixture.server.version + 50)
      fixture.server.apply('new')
      await fixture.recorder.waitForApplied('new')

      assert.deepEqual(fixture.recorder.drainEvents(), ['deleted lost', 'applied new'])
    },
  },
  {
    name: 'informer resumes its watch without relisting after a lost connection and two failed requests',
    run: async (fixture) => {
      await fixture.startSource()

      fixture.server.injectError = failTimes(2, { status: 503 })
      fixture.server.endWatches({ cut: true })
      fixture.server.apply('a')
      await fixture.recorder.waitForApplied('a')

      assert.equal(fixture.server.requests.filter((what) => what === 'list').length, 1)
    },
  },
  {
    name: 'informer backs off between lists when every watch fails with 410 Gone',
    run: async (fixture) => {
      await fixture.startSource()
      fixture.server.injectError = (what) => (what.startsWith('watch') ? { status: 410 } : null)
      fixture.server.endWatches({ cut: true })
      await fixture.waitUntil('ten attempts were made', () => fixture.server.requests.length > 20)
      assert.deepEqual(
        fixture.clock.delays.slice(0, 6),
        [0, 0.5, 1, 2, 4, 8].map((s) => (s * 1000) / 2),
      )
      assert.equal(Math.max(...fixture.clock.delays), 15_000)
    },
  },
  {
    name: 'informer backs off exponentially when watches keep ending immediately',
    run: async (fixture) => {
      await fixture.startSource()
      for (let round = 0; round < 5; round++) {
        await fixture.waitForWatch()
        fixture.server.endWatches({ cut: false })
      }
      await fixture.waitUntil('pauses', () => fixture.clock.delays.length >= 5)
      assert.deepEqual(fixture.clock.delays.slice(0, 5), [0, 250, 500, 1000, 2000])
    },
  },
  {
    name: 'informer reopens a long-lived watch without backoff when the server ends it',
    run: async (fixture) => {
      await fixture.startSource()
      for (let round = 0; round < 5; round++) {
        await fixture.waitForWatch()
        fixture.server.apply(`seen-${round}`)
        await fixture.recorder.waitForApplied(`seen-${round}`) // Ensures that the client has seen the watch open.
        fixture.clock.advance(300_000)
        const before = fixture.server.requests.length
        fixture.server.endWatches({ cut: false })
        await fixture.waitUntil('another watch is requested', () => fixture.server.requests.length > before)
      }
      assert.deepEqual(fixture.clock.delays, [])
    },
  },
  {
    name: 'informer resumes a watch from the resourceVersion of a bookmark',
    run: async (fixture) => {
      await fixture.startSource()
      const bookmark = { type: 'BOOKMARK', object: { kind: 'Service', metadata: { resourceVersion: '4711' } } }
      fixture.server.write(`${JSON.stringify(bookmark)}\n`)
      await sleep(50)
      fixture.server.endWatches({ cut: true })
      await fixture.waitUntil('the watch resumes', () => fixture.server.requests.includes('watch 4711'))
      assert.deepEqual(fixture.recorder.drainEvents(), [])
    },
  },
  {
    name: 'informer backs off through thirty 500 responses without losing events',
    run: async (fixture) => {
      await fixture.startSource()
      fixture.server.injectError = failTimes(30, { status: 500 })
      fixture.server.endWatches({ cut: true })
      fixture.server.apply('a')
      await fixture.recorder.waitForApplied('a')
      assert.deepEqual(fixture.recorder.drainEvents(), ['applied a'])
      assert.equal(fixture.server.requests.filter((what) => what === 'list').length, 2, 'one relist after the outage')
      const waitedMs = fixture.clock.delays.reduce((sum, delay) => sum + delay, 0)
      assert(waitedMs > 300_000, `30 tries within ${waitedMs} ms`)
    },
  },
  ...[429, 403].map((status) => ({
    name: `informer resets the backoff of an outage when the API server returns and responds with ${status}`,
    run: async (fixture: InformerFixture) => {
      const responses = [...Array.from({ length: 8 }, () => 503), status, status]
      fixture.server.injectError = () => {
        const next = responses.shift()
        return next === undefined ? null : { status: next }
      }
      await fixture.createSource().start(fixture.recorder)
      assert.deepEqual(fixture.clock.delays.slice(-3), [15_000, 0, 250])
    },
  })),
  {
    name: 'informer honors Retry-After from the first failure',
    run: async (fixture) => {
      fixture.server.apply('a')
      fixture.server.injectError = failTimes(3, { status: 429, headers: { 'Retry-After': '7' } })
      await fixture.createSource().start(fixture.recorder)
      assert.deepEqual(fixture.clock.delays, [7000, 7000, 7000])
      assert.deepEqual(fixture.recorder.drainEvents(), ['applied a'])
    },
  },
  {
    name: 'informer logs a missing RBAC permission once, and start() waits until it is granted',
    run: async (fixture) => {
      fixture.server.apply('a')
      fixture.server.injectError = failTimes(5, { status: 403, message: 'User "x" cannot list resource "services"' })
      await fixture.createSource().start(fixture.recorder)
      const errors = fixture.log.filter(({ level }) => level === 'error')
      assert.equal(errors.length, 1)
      assert.match(
        errors[0]?.msg ?? '',
        /^cannot list services: the service account is missing an RBAC permission; check the ClusterRole/,
      )
      assert.match(errors[0]?.error ?? '', /User "x" cannot list resource "services"/)
      assert.deepEqual(fixture.recorder.drainEvents(), ['applied a'])
      assert(fixture.log.some(({ msg }) => msg === 'services can be read now'))
    },
  },
  {
    name: 'informer does not log an error for brief 403s from an API server that is starting',
    run: async (fixture) => {
      await fixture.startSource()
      fixture.server.injectError = failTimes(4, { status: 403 })
      fixture.server.endWatches({ cut: true })
      fixture.server.apply('a')
      await fixture.recorder.waitForApplied('a')
      assert.deepEqual(
        fixture.log.filter(({ level }) => level === 'error'),
        [],
      )
    },
  },
  {
    name: 'informer logs each time an RBAC permission is revoked and restored',
    run: async (fixture) => {
      await fixture.startSource()
      for (const name of ['a', 'b']) {
        fixture.server.injectError = failTimes(6, { status: 403 })
        fixture.server.endWatches({ cut: true })
        fixture.server.apply(name)
        await fixture.recorder.waitForApplied(name)
      }
      const messages = fixture.log.filter(({ msg }) => / services|services /.test(msg)).map(({ msg }) => msg)
      const [failure] = messages
      assert.match(failure ?? '', /^cannot watch services: the service account is missing an RBAC permission/)
      assert.deepEqual(messages, [failure, 'services can be read now', failure, 'services can be read now'])
    },
  },
  {
    name: 'informer names the watch verb when it may list but not watch',
    run: async (fixture) => {
      await fixture.startSource()
      fixture.server.injectError = (what) => (what.startsWith('watch') ? { status: 403 } : null)
      fixture.server.endWatches({ cut: true })
      await fixture.waitUntil('the error is logged', () =>
        fixture.log.some(({ msg }) => msg.startsWith('cannot watch services: ')),
      )
    },
  },
  {
    name: 'informer starts without an optional resource and picks it up once it is served',
    run: async (fixture) => {
      fixture.server.apply('a')
      let isInstalled = false
      fixture.server.injectError = () => (isInstalled ? null : { status: 404 })
      await fixture.createSource({ optional: true }).start(fixture.recorder)
      assert.deepEqual(fixture.recorder.batches, [[]])
      await fixture.waitUntil('the missing resource is logged', () =>
        fixture.log.some(({ msg }) => msg.startsWith(`${LIST_ERROR_PREFIX}the API server does not`)),
      )
      isInstalled = true
      await fixture.recorder.waitForApplied('a')
    },
  },
  {
    name: 'informer with optional: ifUndefined blocks start() on a 403 but not on a 404',
    run: async (fixture) => {
      let [status, isStarted] = [403, false]
      fixture.server.injectError = () => ({ status })
      const start = fixture.createSource({ optional: 'ifUndefined' }).start(fixture.recorder)
      const started = start.then(() => (isStarted = true))
      await fixture.waitUntil('the missing permission is logged', () =>
        fixture.log.some(({ msg }) => msg.includes('is missing an RBAC permission')),
      )
      assert.equal(isStarted, false)
      status = 404
      await started
    },
  },
  {
    name: 'informer filters on the client when the server rejects the field selector',
    run: async (fixture) => {
      fixture.server.apply('ours', { spec: { type: 'LoadBalancer' } })
      fixture.server.apply('other', { spec: { type: 'ClusterIP' } })
      fixture.server.injectError = (_, query) => (query.has('fieldSelector') ? { status: 400 } : null)
      await fixture.createSource({ fieldSelector: 'spec.type=LoadBalancer' }).start(fixture.recorder)
      assert.deepEqual(fixture.recorder.drainEvents(), ['applied ours'])
      await fixture.waitForWatch()
      fixture.server.apply('other', { spec: { type: 'LoadBalancer' } })
      fixture.server.apply('ours', { spec: { type: 'ClusterIP' } })
      fixture.server.apply('ours', { spec: { type: 'ClusterIP', more: 1 } })
      fixture.server.apply('fence', { spec: { type: 'LoadBalancer' } })
      await fixture.recorder.waitForApplied('fence')
      assert.deepEqual(fixture.recorder.drainEvents(), ['applied other', 'deleted ours', 'applied fence'])
    },
  },
  {
    name: "informer drops watch events that are older than this process's last write",
    run: async (fixture) => {
      fixture.server.apply('a')
      await fixture.startSource()
      fixture.versions.recordWrite(buildObjectKey('Service', 'default', 'a'), String(fixture.server.version + 2))
      fixture.server.apply('a', { spec: 'old' })
      fixture.server.apply('a', { spec: 'ours' })
      await fixture.recorder.waitForApplied('a')
      assert.deepEqual(
        fixture.recorder.events.map(({ object }) => object['spec']),
        ['ours'],
      )
    },
  },
  {
    name: 'informer refresh() recovers events from a silently dead watch without relisting',
    run: async (fixture) => {
      fixture.server.apply('a')
      const source = await fixture.startSource()
      await source.refresh()
      assert.deepEqual(fixture.recorder.drainEvents(), [])
      fixture.server.silenceWatches()
      fixture.server.delete('a')
      fixture.server.apply('b')
      await Promise.all([source.refresh(), source.refresh()])
      assert.deepEqual(fixture.listKnownNames(), ['b'])
      assert.deepEqual(
        fixture.server.requests.filter((what) => what.startsWith('list')),
        ['list'],
      )
    },
  },
  {
    name: 'informer refresh() with relist delivers the latest objects without relying on a watch',
    run: async (fixture) => {
      const source = await fixture.startSource()
      await fixture.waitForWatch()
      fixture.server.silenceWatches()
      fixture.server.apply('a')
      const requestsBefore = fixture.server.requests.length

      await source.refresh({ relist: true })

      assert.deepEqual(fixture.listKnownNames(), ['a'])
      assert.equal(fixture.server.requests[requestsBefore], 'list')
    },
  },
  {
    name: 'informer refresh() relists if its last resourceVersion has been compacted',
    run: async (fixture) => {
      fixture.server.apply('a')
      const source = await fixture.startSource()
      fixture.server.silenceWatches()
      fixture.server.delete('a')
      fixture.server.apply('b')
      fixture.server.compact()
      await source.refresh()
      assert.deepEqual(fixture.listKnownNames(), ['b'])
    },
  },
  {
    name: 'informer refresh() before start() resolves once the initial list is delivered',
    run: async (fixture) => {
      fixture.server.apply('a')
      const source = fixture.createSource()
      const refreshed = source.refresh().then(() => fixture.recorder.drainEvents())
      await source.start(fixture.recorder)
      assert.deepEqual(await refreshed, ['applied a'])
      await fixture.waitForWatch()
      assert.equal(fixture.server.requests.filter((what) => what === 'list').length, 1)
    },
  },
  {
    name: 'informer logs an API server outage once and its recovery once',
    run: async (fixture) => {
      const source = await fixture.startSource()
      assert.deepEqual(source.connection, { up: true })
      fixture.server.injectError = failTimes(12, { status: 503, message: 'etcd is away' })
      fixture.server.endWatches({ cut: true })
      fixture.server.apply('a')
      await fixture.recorder.waitForApplied('a')
      assert.deepEqual(source.connection, { up: true })
      const messages = fixture.log.filter(({ msg }) => msg.startsWith('the API server'))
      assert.deepEqual(
        messages.map(({ msg }) => msg),
        ['the API server is unreachable; continuing with the cached objects', 'the API server is reachable again'],
      )
      assert.match(messages[0]?.error ?? '', /etcd is away/)
    },
  },
  {
    name: 'informer notifies waiters only once the API server responds successfully',
    run: async (fixture) => {
      let notified = 0
      const [refuse, notifiedBefore] = [failTimes(4, { status: 503 }), new Array<number>()]
      fixture.server.injectError = () => {
        notifiedBefore.push(notified)
        return refuse()
      }
      const source = fixture.createSource()
      const waiting = source.waitForApiServer().then(() => notified++)
      await source.start(fixture.recorder)
      await waiting
      await source.waitForApiServer()
      assert.deepEqual(notifiedBefore.slice(0, 5), [0, 0, 0, 0, 0])
    },
  },
  {
    name: 'informer retries when the response is not a list',
    run: async (fixture) => {
      fixture.server.apply('a')
      fixture.server.injectError = failTimes(2, { status: 200 })
      await fixture.createSource().start(fixture.recorder)
      assert.deepEqual(fixture.recorder.drainEvents(), ['applied a'])
    },
  },
  {
    name: 'informer stop() ends a pending start() and all requests',
    run: async (fixture) => {
      fixture.server.injectError = () => ({ status: 503 })
      const source = fixture.createSource()
      const starting = source.start(fixture.recorder)
      await fixture.waitUntil('several attempts were made', () => fixture.server.requests.length > 3)
      await source.stop()
      await starting
      await source.refresh()
      const before = fixture.server.requests.length
      await sleep(50)
      assert(fixture.server.requests.length <= before + 1, 'at most one request was in flight')
      assert.deepEqual(fixture.recorder.batches, [])
    },
  },
]

for (const { name, run } of CASES) {
  test(name, async () => {
    const fixture = new InformerFixture(await FakeKubeServer.start(SERVICES))
    try {
      await run(fixture)
    } finally {
      fixture.close()
    }
  })
}
