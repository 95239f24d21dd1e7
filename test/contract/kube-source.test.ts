// SPDX-License-Identifier: Apache-2.0
/** Tests how the informer copes with API server failures, through the real Kubernetes client. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openClient } from '../../src/kube/client.ts'
import { SERVICES } from '../../src/kube/resource.ts'
import { type KubeSource, openSource, type WatchedResource } from '../../src/kube/source.ts'
import { Versions } from '../../src/kube/versions.ts'
import type { Clock } from '../../src/lib/clock.ts'
import { createLog } from '../../src/lib/log.ts'
import { keyOf } from '../../src/lib/object.ts'
import { KubeServer, type Refusal } from '../sim/kube-server.ts'
import { Recorder } from './object-source.ts'

/**
 * Clock that records each requested delay and fires it immediately. Otherwise time only moves when a test advances it.
 */
class NotingClock implements Clock {
  readonly pauses: number[] = []
  #nowMs = 0

  monotonicMs(): number {
    return this.#nowMs
  }

  wallMs(): number {
    return this.#nowMs
  }

  after(delayMs: number, fire: () => void) {
    this.pauses.push(delayMs)
    this.#nowMs += delayMs
    const handle = setImmediate(fire)
    return { cancel: () => clearImmediate(handle) }
  }

  pass(ms: number): void {
    this.#nowMs += ms
  }
}

class Scene {
  readonly server: KubeServer
  readonly clock = new NotingClock()
  readonly versions = new Versions()
  readonly recorder = new Recorder()
  readonly log: { level: string; msg: string; error?: string }[] = []
  readonly #closing: (() => void)[] = []

  constructor(server: KubeServer) {
    this.server = server
  }

  open(wanted: Partial<WatchedResource> = {}): KubeSource {
    const config = {
      server: new URL(this.server.url),
      authority: null,
      insecure: false,
      serverName: null,
      token: null,
      certificate: null,
      namespace: 'default',
    }
    const api = openClient(config, { userAgent: 'test/1' })
    const source = openSource({
      api,
      wanted: [{ resource: SERVICES, ...wanted }],
      versions: this.versions,
      log: createLog('info', (line) => this.log.push(JSON.parse(line))),
      clock: this.clock,
      random: () => 0,
    })
    this.#closing.push(() => {
      void source.stop()
      api.close()
    })
    return source
  }

  /** Starts an informer, waits for its watch, and discards the events of the initial list. */
  async started(wanted: Partial<WatchedResource> = {}): Promise<KubeSource> {
    const source = this.open(wanted)
    await source.start(this.recorder)
    await this.watching()
    this.recorder.take()
    return source
  }

  async watching(): Promise<void> {
    await this.until('a watch is open', () => this.server.watches > 0)
  }

  async until(what: string, holds: () => boolean): Promise<void> {
    for (const end = performance.now() + 5000; !holds(); ) {
      assert(
        performance.now() < end,
        `timed out waiting until ${what}; last requests: ${this.server.requests.slice(-20).join(', ')}`,
      )
      await new Promise((resolve) => setTimeout(resolve, 1))
    }
  }

  /** Returns the sorted names of the objects that were delivered and not deleted since. */
  told(): string[] {
    const names = new Set(this.recorder.events.map(({ object }) => object.metadata.name))
    return [...names].filter((name) => this.recorder.last(name)).toSorted()
  }

  close(): void {
    for (const close of this.#closing) close()
    this.server.close()
  }
}

const times = (count: number, refusal: Refusal): (() => Refusal | null) => {
  let left = count
  return () => (left-- > 0 ? refusal : null)
}
const METALLB = 'cannot list services: '

/** Simulates an etcd restore to the given resourceVersion, during which the API server is briefly down. */
async function restart(scene: Scene, version: number): Promise<void> {
  const { server } = scene
  server.refuse = () => ({ status: 503 })
  server.end({ cut: true })
  server.restore(version)
  const { length } = server.requests
  await scene.until('the client has retried', () => server.requests.length > length + 1)
  server.refuse = () => null
}

const STORIES: readonly (readonly [string, (scene: Scene) => Promise<void>])[] = [
  [
    'informer delivers a paginated list as one batch and watches from its resourceVersion',
    async (scene) => {
      scene.server.pageSize = 2
      for (const name of ['a', 'b', 'c', 'd', 'e']) scene.server.apply(name)
      const { version } = scene.server
      await scene.open().start(scene.recorder)
      assert.deepEqual(
        scene.recorder.batches.map((batch) => batch.length),
        [5],
      )
      await scene.watching()
      assert.deepEqual(scene.server.requests, ['list', 'list+', 'list+', `watch ${version}`])
      scene.server.apply('f')
      await scene.recorder.applied('f')
    },
  ],
  [
    'informer restarts the list when the continue token expires, without duplicates',
    async (scene) => {
      scene.server.pageSize = 2
      for (const name of ['a', 'b', 'c']) scene.server.apply(name)
      scene.server.refuse = (what) => {
        if (what !== 'list+' || scene.server.requests.length > 2) return null
        scene.server.apply('d')
        scene.server.compact()
        return null
      }
      await scene.open().start(scene.recorder)
      assert.deepEqual(scene.recorder.take(), ['applied a', 'applied b', 'applied c', 'applied d'])
      assert.deepEqual(scene.server.requests.slice(0, 4), ['list', 'list+', 'list', 'list+'])
    },
  ],
  [
    'informer resumes a watch that is cut at any byte without relisting',
    async (scene) => {
      await scene.started()
      scene.server.cutAfterBytes = 250 // This spans one to four events and usually ends within a line.
      const names = Array.from({ length: 40 }, (_, index) => `ä-${index}`)
      for (const [index, name] of names.entries()) {
        scene.server.apply(name, { spec: { type: 'x'.repeat(index) } })
        if (index % 5 === 4) await scene.recorder.applied(name)
      }
      await scene.recorder.applied('ä-39')
      assert.deepEqual(
        scene.recorder.take(),
        names.map((name) => `applied ${name}`),
      )
      assert.equal(scene.server.requests.filter((what) => what === 'list').length, 1)
    },
  ],
  [
    'informer relists after compaction and delivers only the differences',
    async (scene) => {
      for (const name of ['stays', 'changes', 'goes']) scene.server.apply(name)
      await scene.started()
      scene.server.refuse = () => ({ status: 503 })
      scene.server.end({ cut: true })
      scene.server.apply('changes')
      scene.server.delete('goes')
      scene.server.apply('comes')
      scene.server.compact()
      scene.server.refuse = () => null
      await scene.recorder.applied('comes')
      assert.deepEqual(scene.recorder.take(), ['deleted goes', 'applied changes', 'applied comes'])
    },
  ],
  [
    'informer accepts lower resourceVersions after the API server is restored from a backup',
    async (scene) => {
      for (const name of ['kept', 'lost', 'more']) scene.server.apply(name)
      await scene.started()
      await restart(scene, 10)
      scene.server.apply('kept')
      await scene.recorder.until('the deletions are delivered', () => scene.recorder.events.length >= 3)
      assert.deepEqual(scene.recorder.take(), ['deleted lost', 'deleted more', 'applied kept'])
      await scene.watching()
      scene.server.apply('more')
      await scene.recorder.applied('more')
    },
  ],
  [
    'informer detects a restore to a version between its list and its last watch event',
    async (scene) => {
      scene.server.apply('a')
      await scene.started()
      const listed = scene.server.version
      for (let change = 0; change < 5; change++) scene.server.apply('a')
      await scene.until('all events are delivered', () => scene.recorder.events.length === 5)
      scene.recorder.take()
      await restart(scene, listed + 1)
      scene.server.apply('a')
      await scene.recorder.applied('a')
    },
  ],
  [
    'informer backs off between lists when every watch fails with 410 Gone',
    async (scene) => {
      await scene.started()
      scene.server.refuse = (what) => (what.startsWith('watch') ? { status: 410 } : null)
      scene.server.end({ cut: true })
      await scene.until('ten attempts were made', () => scene.server.requests.length > 20)
      assert.deepEqual(
        scene.clock.pauses.slice(0, 6),
        [0, 0.5, 1, 2, 4, 8].map((s) => (s * 1000) / 2),
      )
      assert.equal(Math.max(...scene.clock.pauses), 15_000)
    },
  ],
  [
    'informer backs off exponentially when watches keep ending immediately',
    async (scene) => {
      await scene.started()
      for (let round = 0; round < 5; round++) {
        await scene.watching()
        scene.server.end({ cut: false })
      }
      await scene.until('pauses', () => scene.clock.pauses.length >= 5)
      assert.deepEqual(scene.clock.pauses.slice(0, 5), [0, 250, 500, 1000, 2000])
    },
  ],
  [
    'informer reopens a long-lived watch without backoff when the server ends it',
    async (scene) => {
      await scene.started()
      for (let round = 0; round < 5; round++) {
        await scene.watching()
        scene.server.apply(`seen-${round}`)
        await scene.recorder.applied(`seen-${round}`) // Ensures that the client has seen the watch open.
        scene.clock.pass(300_000)
        const before = scene.server.requests.length
        scene.server.end({ cut: false })
        await scene.until('another watch is requested', () => scene.server.requests.length > before)
      }
      assert.deepEqual(scene.clock.pauses, [])
    },
  ],
  [
    'informer resumes a watch from the resourceVersion of a bookmark',
    async (scene) => {
      await scene.started()
      const bookmark = { type: 'BOOKMARK', object: { kind: 'Service', metadata: { resourceVersion: '4711' } } }
      scene.server.write(`${JSON.stringify(bookmark)}\n`)
      await new Promise((resolve) => setTimeout(resolve, 50))
      scene.server.end({ cut: true })
      await scene.until('the watch resumes', () => scene.server.requests.includes('watch 4711'))
      assert.deepEqual(scene.recorder.take(), [])
    },
  ],
  [
    'informer backs off through thirty 500 responses without losing events',
    async (scene) => {
      await scene.started()
      scene.server.refuse = times(30, { status: 500 })
      scene.server.end({ cut: true })
      scene.server.apply('a')
      await scene.recorder.applied('a')
      assert.deepEqual(scene.recorder.take(), ['applied a'])
      assert.equal(scene.server.requests.filter((what) => what === 'list').length, 1)
      const waitedMs = scene.clock.pauses.reduce((sum, pause) => sum + pause, 0)
      assert(waitedMs > 300_000, `30 tries within ${waitedMs} ms`)
    },
  ],
  [
    'informer honors Retry-After from the first failure',
    async (scene) => {
      scene.server.apply('a')
      scene.server.refuse = times(3, { status: 429, headers: { 'Retry-After': '7' } })
      await scene.open().start(scene.recorder)
      assert.deepEqual(scene.clock.pauses, [7000, 7000, 7000])
      assert.deepEqual(scene.recorder.take(), ['applied a'])
    },
  ],
  [
    'informer logs a missing RBAC permission once, and start() waits until it is granted',
    async (scene) => {
      scene.server.apply('a')
      scene.server.refuse = times(5, { status: 403, message: 'User "x" cannot list resource "services"' })
      await scene.open().start(scene.recorder)
      const refusals = scene.log.filter(({ level }) => level === 'error')
      assert.equal(refusals.length, 1)
      assert.match(
        refusals[0]?.msg ?? '',
        /^cannot list services: our service account lacks a right; check the ClusterRole/,
      )
      assert.match(refusals[0]?.error ?? '', /User "x" cannot list resource "services"/)
      assert.deepEqual(scene.recorder.take(), ['applied a'])
      assert(scene.log.some(({ msg }) => msg === 'services can be read now'))
    },
  ],
  [
    'informer does not log an error for brief 403s from an API server that is starting',
    async (scene) => {
      await scene.started()
      scene.server.refuse = times(4, { status: 403 })
      scene.server.end({ cut: true })
      scene.server.apply('a')
      await scene.recorder.applied('a')
      assert.deepEqual(
        scene.log.filter(({ level }) => level === 'error'),
        [],
      )
    },
  ],
  [
    'informer logs each time an RBAC permission is revoked and restored',
    async (scene) => {
      await scene.started()
      for (const name of ['a', 'b']) {
        scene.server.refuse = times(6, { status: 403 })
        scene.server.end({ cut: true })
        scene.server.apply(name)
        await scene.recorder.applied(name)
      }
      const said = scene.log.filter(({ msg }) => / services|services /.test(msg)).map(({ msg }) => msg)
      const [refusal] = said
      assert.match(refusal ?? '', /^cannot watch services: our service account lacks a right/)
      assert.deepEqual(said, [refusal, 'services can be read now', refusal, 'services can be read now'])
    },
  ],
  [
    'informer names the watch verb when it may list but not watch',
    async (scene) => {
      await scene.started()
      scene.server.refuse = (what) => (what.startsWith('watch') ? { status: 403 } : null)
      scene.server.end({ cut: true })
      await scene.until('the error is logged', () =>
        scene.log.some(({ msg }) => msg.startsWith('cannot watch services: ')),
      )
    },
  ],
  [
    'informer starts without an optional resource and picks it up once it is served',
    async (scene) => {
      scene.server.apply('a')
      let there = false
      scene.server.refuse = () => (there ? null : { status: 404 })
      await scene.open({ optional: true }).start(scene.recorder)
      assert.deepEqual(scene.recorder.batches, [[]])
      await scene.until('the missing resource is logged', () =>
        scene.log.some(({ msg }) => msg.startsWith(`${METALLB}the API server does not`)),
      )
      there = true
      await scene.recorder.applied('a')
    },
  ],
  [
    'informer with optional: ifUndefined blocks start() on a 403 but not on a 404',
    async (scene) => {
      let [status, isStarted] = [403, false]
      scene.server.refuse = () => ({ status })
      const start = scene.open({ optional: 'ifUndefined' }).start(scene.recorder)
      const started = start.then(() => (isStarted = true))
      await scene.until('the missing permission is logged', () =>
        scene.log.some(({ msg }) => msg.includes('lacks a right')),
      )
      assert.equal(isStarted, false)
      status = 404
      await started
    },
  ],
  [
    'informer filters on the client when the server rejects the field selector',
    async (scene) => {
      scene.server.apply('ours', { spec: { type: 'LoadBalancer' } })
      scene.server.apply('other', { spec: { type: 'ClusterIP' } })
      scene.server.refuse = (_, query) => (query.has('fieldSelector') ? { status: 400 } : null)
      await scene.open({ fieldSelector: 'spec.type=LoadBalancer' }).start(scene.recorder)
      assert.deepEqual(scene.recorder.take(), ['applied ours'])
      await scene.watching()
      scene.server.apply('other', { spec: { type: 'LoadBalancer' } })
      scene.server.apply('ours', { spec: { type: 'ClusterIP' } })
      scene.server.apply('ours', { spec: { type: 'ClusterIP', more: 1 } })
      scene.server.apply('fence', { spec: { type: 'LoadBalancer' } })
      await scene.recorder.applied('fence')
      assert.deepEqual(scene.recorder.take(), ['applied other', 'deleted ours', 'applied fence'])
    },
  ],
  [
    "informer drops watch events that are older than this process's last write",
    async (scene) => {
      scene.server.apply('a')
      await scene.started()
      scene.versions.wrote(keyOf('Service', 'default', 'a'), String(scene.server.version + 2))
      scene.server.apply('a', { spec: 'old' })
      scene.server.apply('a', { spec: 'ours' })
      await scene.recorder.applied('a')
      assert.deepEqual(
        scene.recorder.events.map(({ object }) => object['spec']),
        ['ours'],
      )
    },
  ],
  [
    'informer refresh() recovers events from a silently dead watch without relisting',
    async (scene) => {
      scene.server.apply('a')
      const source = await scene.started()
      await source.refresh()
      assert.deepEqual(scene.recorder.take(), [])
      scene.server.strand()
      scene.server.delete('a')
      scene.server.apply('b')
      await Promise.all([source.refresh(), source.refresh()])
      assert.deepEqual(scene.told(), ['b'])
      assert.deepEqual(
        scene.server.requests.filter((what) => what.startsWith('list')),
        ['list'],
      )
    },
  ],
  [
    'informer refresh() relists if its last resourceVersion has been compacted',
    async (scene) => {
      scene.server.apply('a')
      const source = await scene.started()
      scene.server.strand()
      scene.server.delete('a')
      scene.server.apply('b')
      scene.server.compact()
      await source.refresh()
      assert.deepEqual(scene.told(), ['b'])
    },
  ],
  [
    'informer refresh() before start() resolves once the initial list is delivered',
    async (scene) => {
      scene.server.apply('a')
      const source = scene.open()
      const refreshed = source.refresh().then(() => scene.recorder.take())
      await source.start(scene.recorder)
      assert.deepEqual(await refreshed, ['applied a'])
      await scene.watching()
      assert.equal(scene.server.requests.filter((what) => what === 'list').length, 1)
    },
  ],
  [
    'informer logs an API server outage once and its recovery once',
    async (scene) => {
      const source = await scene.started()
      assert.deepEqual(source.connection, { up: true })
      scene.server.refuse = times(12, { status: 503, message: 'etcd is away' })
      scene.server.end({ cut: true })
      scene.server.apply('a')
      await scene.recorder.applied('a')
      assert.deepEqual(source.connection, { up: true })
      const said = scene.log.filter(({ msg }) => msg.startsWith('the API server'))
      assert.deepEqual(
        said.map(({ msg }) => msg),
        ['the API server does not answer; what is known stays in use', 'the API server answers'],
      )
      assert.match(said[0]?.error ?? '', /etcd is away/)
    },
  ],
  [
    'informer notifies waiters only once the API server responds successfully',
    async (scene) => {
      let heard = 0
      const [refuse, heardBefore] = [times(4, { status: 503 }), new Array<number>()]
      scene.server.refuse = () => {
        heardBefore.push(heard)
        return refuse()
      }
      const source = scene.open()
      const waiting = source.answers().then(() => heard++)
      await source.start(scene.recorder)
      await waiting
      await source.answers()
      assert.deepEqual(heardBefore.slice(0, 5), [0, 0, 0, 0, 0])
    },
  ],
  [
    'informer retries when the response is not a list',
    async (scene) => {
      scene.server.apply('a')
      scene.server.refuse = times(2, { status: 200 })
      await scene.open().start(scene.recorder)
      assert.deepEqual(scene.recorder.take(), ['applied a'])
    },
  ],
  [
    'informer stop() ends a pending start() and all requests',
    async (scene) => {
      scene.server.refuse = () => ({ status: 503 })
      const source = scene.open()
      const starting = source.start(scene.recorder)
      await scene.until('several attempts were made', () => scene.server.requests.length > 3)
      await source.stop()
      await starting
      await source.refresh()
      const before = scene.server.requests.length
      await new Promise((resolve) => setTimeout(resolve, 50))
      assert(scene.server.requests.length <= before + 1, 'at most one request was in flight')
      assert.deepEqual(scene.recorder.batches, [])
    },
  ],
]

for (const [name, play] of STORIES) {
  test(name, async () => {
    const scene = new Scene(await KubeServer.start(SERVICES))
    try {
      await play(scene)
    } finally {
      scene.close()
    }
  })
}
