// SPDX-License-Identifier: Apache-2.0
/**
 * Contract tests that every `ObjectSource` and `StatusAndEventSink` must pass. Each implementation runs them from its own test
 * file, which defines how a user changes objects in that backend.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Problem } from '../../../src/lib/config-problem.ts'
import type {
  KubeObject,
  ObjectSource,
  ObjectWatchEvent,
  ObjectWatchListener,
  StatusAndEventSink,
} from '../../../src/lib/kube-object.ts'

/** Kubernetes object as a user writes it in a manifest. */
export type Manifest = Readonly<{
  apiVersion: string
  kind: string
  metadata: Readonly<Record<string, unknown>>
  [section: string]: unknown
}>

/** Store of Kubernetes objects behind the source under test. It starts empty. */
export interface ObjectBackend {
  /**
   * Opens the source and sink of the controller, the only writer. It may be called again once the previous one has
   * stopped.
   */
  openController(): ObjectSource & StatusAndEventSink
  openSpeaker(): ObjectSource
  apply(manifest: Manifest): Promise<void>
  delete(manifest: Manifest): Promise<void>
  close(): Promise<void>
}

/**
 * Timeout for every wait: enough for any source on a loaded machine, yet short enough for a failing test to end
 * promptly.
 */
const TIMEOUT_MS = 30_000

/** Records the events and problems that an object source delivers, and lets a test wait for them. */
export class RecordingObjectListener implements ObjectWatchListener {
  readonly events: ObjectWatchEvent[] = []
  readonly batches: (readonly ObjectWatchEvent[])[] = []
  problems: readonly Problem[] = []
  #waiters: (() => void)[] = []

  onEvents(events: readonly ObjectWatchEvent[]): void {
    this.batches.push(events)
    this.events.push(...events)
    this.#notify()
  }

  onProblems(problems: readonly Problem[]): void {
    this.problems = problems
    this.#notify()
  }

  /** Removes all recorded events and returns them as "type name" strings. */
  drainEvents(): string[] {
    return this.events.splice(0).map(({ type, object }) => `${type} ${object.metadata.name}`)
  }

  /** Resolves as soon as the condition holds. On timeout, fails with the events and problems recorded so far. */
  async waitUntil(description: string, condition: () => boolean): Promise<void> {
    const deadline = performance.now() + TIMEOUT_MS
    while (!condition()) {
      const leftMs = deadline - performance.now()
      assert(
        leftMs > 0,
        `timed out waiting until ${description}; received ${JSON.stringify({ events: this.events, problems: this.problems })}`,
      )
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, leftMs)
        this.#waiters.push(() => {
          clearTimeout(timer)
          resolve()
        })
      })
    }
  }

  /** Returns the last delivered version of an object, or undefined if it was deleted or never delivered. */
  getLatest(name: string): KubeObject | undefined {
    const event = this.events.findLast(({ object }) => object.metadata.name === name)
    return event?.type === 'applied' ? event.object : undefined
  }

  async waitForApplied(name: string): Promise<KubeObject> {
    await this.waitUntil(`${name} is applied`, () => this.getLatest(name) !== undefined)
    const object = this.getLatest(name)
    assert(object)
    return object
  }

  #notify(): void {
    for (const wake of this.#waiters.splice(0)) wake()
  }
}

export const buildServiceManifest = (name: string, spec: Readonly<Record<string, unknown>> = {}): Manifest => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name, namespace: 'default' },
  spec: { type: 'LoadBalancer', ...spec },
})

const buildPoolManifest = (name: string, addresses: readonly string[]): Manifest => ({
  apiVersion: 'metallb.io/v1beta1',
  kind: 'IPAddressPool',
  metadata: { name, namespace: 'metallb-system' },
  spec: { addresses },
})

/** Returns the value at a path in unstructured data, or undefined if the path does not exist. */
export function getNestedField(value: unknown, ...path: readonly (string | number)[]): unknown {
  return path.reduce<unknown>(
    (current, step) => (typeof current === 'object' && current !== null ? Reflect.get(current, step) : undefined),
    value,
  )
}

/** Converts a manifest to the object that a source delivers, for backends without files. */
export function toKubeObject({ metadata, ...rest }: Manifest): KubeObject {
  const { name, namespace, annotations, labels } = metadata
  return {
    ...rest,
    metadata: {
      name: String(name),
      namespace: typeof namespace === 'string' ? namespace : 'default',
      labels: toStringRecord(labels),
      annotations: toStringRecord(annotations),
    },
  }
}

function toStringRecord(map: unknown): Record<string, string> {
  return Object.fromEntries(Object.entries(map ?? {}).map(([key, value]) => [key, String(value)]))
}

const buildServiceRef = (name: string) => ({ kind: 'Service', namespace: 'default', name })
/** Returns a Service status as the API server stores it, including the defaulted ipMode. */
const buildStatus = (ip: string) => ({ loadBalancer: { ingress: [{ ip, ipMode: 'VIP' }] } })
const getIngress = (object: KubeObject): unknown => getNestedField(object, 'status', 'loadBalancer', 'ingress')
const POOL_ANNOTATION = 'metallb.io/ip-allocated-from-pool'

type ContractFixture = Readonly<{
  backend: ObjectBackend
  start(source: ObjectSource): Promise<RecordingObjectListener>
}>

/** Registers the contract tests for one object source. `createBackend` is called once per test. */
export function defineObjectSourceTests(name: string, createBackend: () => Promise<ObjectBackend>): void {
  for (const { title, run } of CASES) {
    test(`the source of Kubernetes objects (${name}) meets the contract: it ${title}`, async () => {
      const backend = await createBackend()
      const started: ObjectSource[] = []
      const start = async (source: ObjectSource): Promise<RecordingObjectListener> => {
        const recorder = new RecordingObjectListener()
        started.push(source)
        await source.start(recorder)
        return recorder
      }
      try {
        await run({ backend, start })
      } finally {
        for (const source of started) await source.stop()
        await backend.close()
      }
    })
  }
}

/** Changes an unrelated object and waits for its event, so that all earlier events have been delivered. */
async function waitForBarrier(backend: ObjectBackend, recorder: RecordingObjectListener): Promise<void> {
  const { metadata, ...rest } = buildServiceManifest('fence')
  await backend.apply({ ...rest, metadata: { ...metadata, annotations: { 'example.com/fence': `${Math.random()}` } } })
  await recorder.waitForApplied('fence')
}

const CASES: readonly Readonly<{ title: string; run: (fixture: ContractFixture) => Promise<void> }>[] = [
  {
    title: 'delivers the initial objects as one batch before start() resolves',
    run: async ({ backend, start }) => {
      await backend.apply(buildServiceManifest('web'))
      await backend.apply(buildPoolManifest('a', ['192.0.2.0/24']))
      const { batches } = await start(backend.openSpeaker())
      assert.equal(batches.length, 1)
      assert.deepEqual(batches[0]?.map(({ type, object }) => `${type} ${object.kind}`).toSorted(), [
        'applied IPAddressPool',
        'applied Service',
      ])
    },
  },
  {
    title: 'delivers one empty batch if there are no objects',
    run: async ({ backend, start }) => assert.deepEqual((await start(backend.openSpeaker())).batches, [[]]),
  },
  {
    title: 'fills in the namespace, labels and annotations of each object',
    run: async ({ backend, start }) => {
      await backend.apply(buildServiceManifest('web'))
      const { metadata } = await (await start(backend.openSpeaker())).waitForApplied('web')
      assert.equal(metadata.namespace, 'default')
      assert.deepEqual([metadata.labels, metadata.annotations], [{}, {}])
    },
  },
  {
    title: 'applies the CRD defaults to metallb.io objects',
    run: async ({ backend, start }) => {
      await backend.apply(buildPoolManifest('a', ['192.0.2.0/24']))
      const object = await (await start(backend.openSpeaker())).waitForApplied('a')
      assert.deepEqual(object['spec'], { addresses: ['192.0.2.0/24'], autoAssign: true, avoidBuggyIPs: false })
    },
  },
  {
    title: 'delivers one event each for a creation, an update and a deletion',
    run: async ({ backend, start }) => {
      const recorder = await start(backend.openSpeaker())
      await backend.apply(buildServiceManifest('web'))
      await recorder.waitForApplied('web')
      assert.deepEqual(recorder.drainEvents(), ['applied web'])
      await backend.apply(buildServiceManifest('web', { externalTrafficPolicy: 'Local' }))
      const changed = await recorder.waitForApplied('web')
      assert.equal(getNestedField(changed, 'spec', 'type'), 'LoadBalancer')
      assert.equal(getNestedField(changed, 'spec', 'externalTrafficPolicy'), 'Local')
      assert.deepEqual(recorder.drainEvents(), ['applied web'])
      await backend.delete(buildServiceManifest('web'))
      await recorder.waitUntil('web is deleted', () => recorder.events.length > 0)
      assert.deepEqual(recorder.drainEvents(), ['deleted web'])
    },
  },
  {
    title: 'delivers no event for an object that is reapplied unchanged',
    run: async ({ backend, start }) => {
      await backend.apply(buildServiceManifest('web'))
      const recorder = await start(backend.openSpeaker())
      recorder.drainEvents()
      await backend.apply(buildServiceManifest('web'))
      await waitForBarrier(backend, recorder)
      assert.deepEqual(recorder.drainEvents(), ['applied fence'])
    },
  },
  {
    title: 'delivers a written status and annotation to other readers as one event',
    run: async ({ backend, start }) => {
      await backend.apply(buildServiceManifest('web'))
      const controller = backend.openController()
      await start(controller)
      const recorder = await start(backend.openSpeaker())
      const before = await recorder.waitForApplied('web')
      recorder.drainEvents()
      await controller.writeStatus({
        object: buildServiceRef('web'),
        status: buildStatus('192.0.2.1'),
        annotations: { [POOL_ANNOTATION]: 'a' },
      })
      const object = await recorder.waitForApplied('web')
      assert.deepEqual(object['status'], buildStatus('192.0.2.1'))
      assert.deepEqual(object.metadata.annotations, { [POOL_ANNOTATION]: 'a' })
      assert.deepEqual(object['spec'], before['spec'])
      await waitForBarrier(backend, recorder)
      assert.deepEqual(recorder.drainEvents(), ['applied web', 'applied fence'])
    },
  },
  {
    title: 'removes an annotation that is written as null, even one set by the user',
    run: async ({ backend, start }) => {
      const metadata = {
        name: 'web',
        namespace: 'default',
        annotations: { [POOL_ANNOTATION]: 'old', 'example.com/mine': 'yes' },
      }
      await backend.apply({ ...buildServiceManifest('web'), metadata })
      const controller = backend.openController()
      await start(controller)
      const recorder = await start(backend.openSpeaker())
      recorder.drainEvents()
      await controller.writeStatus({
        object: buildServiceRef('web'),
        status: {},
        annotations: { [POOL_ANNOTATION]: null },
      })
      assert.deepEqual((await recorder.waitForApplied('web')).metadata.annotations, { 'example.com/mine': 'yes' })
    },
  },
  {
    title: 'never shows the writer a status older than its write, and includes it in the next update',
    run: async ({ backend, start }) => {
      await backend.apply(buildServiceManifest('web'))
      const controller = backend.openController()
      const recorder = await start(controller)
      recorder.drainEvents()
      await controller.writeStatus({
        object: buildServiceRef('web'),
        status: buildStatus('192.0.2.1'),
        annotations: {},
      })
      await waitForBarrier(backend, recorder)
      const other = recorder.events.filter(({ object }) => object.metadata.name === 'web')
      for (const { object } of other) assert.deepEqual(object['status'], buildStatus('192.0.2.1'))
      recorder.drainEvents()
      await backend.apply(buildServiceManifest('web', { externalTrafficPolicy: 'Local' }))
      assert.deepEqual((await recorder.waitForApplied('web'))['status'], buildStatus('192.0.2.1'))
    },
  },
  {
    title: 'keeps a written status and annotation across a restart',
    run: async ({ backend, start }) => {
      await backend.apply(buildServiceManifest('web'))
      const controller = backend.openController()
      await start(controller)
      await controller.writeStatus({
        object: buildServiceRef('web'),
        status: buildStatus('192.0.2.1'),
        annotations: { [POOL_ANNOTATION]: 'a' },
      })
      await controller.stop()
      const object = await (await start(backend.openController())).waitForApplied('web')
      assert.deepEqual(
        [object['status'], object.metadata.annotations],
        [buildStatus('192.0.2.1'), { [POOL_ANNOTATION]: 'a' }],
      )
    },
  },
  {
    title: 'recreates a deleted object without its previous status and annotations',
    run: async ({ backend, start }) => {
      await backend.apply(buildServiceManifest('web'))
      const controller = backend.openController()
      const recorder = await start(controller)
      await controller.writeStatus({
        object: buildServiceRef('web'),
        status: buildStatus('192.0.2.1'),
        annotations: { [POOL_ANNOTATION]: 'a' },
      })
      await backend.delete(buildServiceManifest('web'))
      await recorder.waitUntil('web is deleted', () => recorder.getLatest('web') === undefined)
      await backend.apply(buildServiceManifest('web'))
      const object = await recorder.waitForApplied('web')
      assert.equal(getIngress(object), undefined)
      assert.deepEqual(object.metadata.annotations, {})
    },
  },
  {
    title: 'discards a status write for a deleted object',
    run: async ({ backend, start }) => {
      const controller = backend.openController()
      const recorder = await start(controller)
      await controller.writeStatus({
        object: buildServiceRef('gone'),
        status: buildStatus('192.0.2.1'),
        annotations: {},
      })
      await backend.apply(buildServiceManifest('gone'))
      assert.equal(getIngress(await recorder.waitForApplied('gone')), undefined)
    },
  },
  {
    title: 'still writes statuses and events after stop()',
    run: async ({ backend, start }) => {
      await backend.apply(buildServiceManifest('web'))
      const controller = backend.openController()
      await start(controller)
      await controller.stop()
      await controller.writeStatus({
        object: buildServiceRef('web'),
        status: buildStatus('192.0.2.1'),
        annotations: {},
      })
      await controller.writeEvent({
        object: buildServiceRef('web'),
        type: 'Normal',
        reason: 'IPAllocated',
        message: 'Assigned IP',
      })
      const object = await (await start(backend.openSpeaker())).waitForApplied('web')
      assert.deepEqual(object['status'], buildStatus('192.0.2.1'))
    },
  },
  {
    title: 'delivers all earlier changes before refresh() resolves',
    run: async ({ backend, start }) => {
      await backend.apply(buildServiceManifest('held'))
      await backend.apply(buildServiceManifest('old'))
      const controller = backend.openController()
      await start(controller)
      const speaker = backend.openSpeaker()
      const recorder = await start(speaker)
      await backend.apply(buildServiceManifest('new'))
      await backend.delete(buildServiceManifest('old'))
      await controller.writeStatus({
        object: buildServiceRef('held'),
        status: buildStatus('192.0.2.1'),
        annotations: {},
      })
      await speaker.refresh()
      assert.deepEqual(
        [recorder.getLatest('new')?.metadata.name, recorder.getLatest('old'), recorder.getLatest('held')?.['status']],
        ['new', undefined, buildStatus('192.0.2.1')],
      )
    },
  },
  {
    title: 'delivers no events after stop()',
    run: async ({ backend, start }) => {
      const stopped = backend.openSpeaker()
      const stoppedRecorder = await start(stopped)
      const recorder = await start(backend.openSpeaker())
      await stopped.stop()
      stoppedRecorder.drainEvents()
      await waitForBarrier(backend, recorder)
      assert.deepEqual(stoppedRecorder.drainEvents(), [])
    },
  },
  {
    title: 'keeps the last valid version of an invalid object and delivers other objects',
    run: async ({ backend, start }) => {
      await backend.apply(buildPoolManifest('a', ['192.0.2.0/24']))
      const recorder = await start(backend.openSpeaker())
      await backend.apply({ ...buildPoolManifest('a', []), spec: { addresses: 7 } }).catch(() => {})
      await backend.apply(buildServiceManifest('web'))
      await recorder.waitForApplied('web')
      assert.deepEqual(getNestedField(await recorder.waitForApplied('a'), 'spec', 'addresses'), ['192.0.2.0/24'])
    },
  },
]
