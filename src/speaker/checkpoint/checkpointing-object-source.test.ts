// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, test } from 'node:test'
import { MemoryApiServer } from '../../../test/framework/fake/memory-api-server.ts'
import { waitTimerTicks } from '../../../test/framework/fake/timer-ticks.ts'
import { pollUntil, waitUntil } from '../../../test/framework/netns/poll.ts'
import { SERVICES } from '../../kube/api-resources.ts'
import { ObjectTrimmer } from '../../kube/trim-cached-objects.ts'
import { type Clock, systemClock } from '../../lib/clock.ts'
import { getObjectKey, type KubeObject, type ObjectSource } from '../../lib/kube-object.ts'
import { createLog } from '../../lib/log.ts'
import { MetricRegistry } from '../../lib/metric-registry.ts'
import { ServiceCache } from '../service-cache.ts'
import { CheckpointFile } from './checkpoint-file.ts'
import { CheckpointHealth } from './checkpoint-health.ts'
import { CheckpointingObjectSource, type CheckpointingObjectSourceOptions } from './checkpointing-object-source.ts'

const cleanUps: (() => unknown)[] = []
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).toReversed()) await cleanUp()
})

const makeService = (name: string, ip: string): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name, namespace: 'default', labels: {}, annotations: {} },
  spec: { type: 'LoadBalancer' },
  status: { loadBalancer: { ingress: [{ ip }] } },
})

/**
 * A clock that runs a thousand times faster than real time, because the tests wait for the source's multi-second
 * timers.
 */
const FAST_CLOCK: Clock = { ...systemClock, after: (delayMs, fire) => systemClock.after(delayMs / 1000, fire) }

function createTempPath(): string {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-remember-'))
  cleanUps.push(() => rmSync(directory, { recursive: true, force: true }))
  return join(directory, 'state')
}

/** Returns a source that delivers nothing until `unblock` is called, like an unresponsive API server. */
function createBlockedSource(api: MemoryApiServer): { source: ObjectSource; unblock: () => void } {
  const gate = Promise.withResolvers<void>()
  const source = api.createClient()
  const start: ObjectSource['start'] = async (listener) => {
    await gate.promise
    await source.start(listener)
  }
  return { source: { ...source, start }, unblock: gate.resolve }
}

type SourceOverrides = Partial<
  Pick<CheckpointingObjectSourceOptions, 'clock' | 'isApiUnavailable' | 'storesSecrets' | 'onWrite'>
>

function startSource(source: ObjectSource, path: string, overrides: SourceOverrides = {}) {
  const { clock = FAST_CLOCK, isApiUnavailable = () => false, storesSecrets = false } = overrides
  const lines: string[] = []
  const known = new Map<string, unknown>()
  const serviceCache = new ServiceCache({ classes: [] })
  let syncCount = 0
  const checkpointSource = new CheckpointingObjectSource(source, {
    checkpointFile: new CheckpointFile(path),
    storesSecrets,
    clock,
    log: createLog('info', (line) => lines.push(line)),
    onSynced: () => syncCount++,
    isApiUnavailable,
    ...(overrides.onWrite && { onWrite: overrides.onWrite }),
  })
  const started = checkpointSource.start({
    onEvents: (events) => {
      for (const event of events) {
        const { type, object } = event
        serviceCache.apply(event)
        if (type === 'applied') known.set(getObjectKey(object), object['status'])
        else known.delete(getObjectKey(object))
      }
    },
    onProblems: () => {},
  })
  let stopped: Promise<void> | undefined
  const stop = () => (stopped ??= checkpointSource.stop())
  cleanUps.push(stop) // The final writes must precede the removal of the directory.
  const refresh = () => checkpointSource.refresh()
  return { started, stop, known, serviceCache, refresh, countSyncs: () => syncCount, log: () => lines.join('') }
}

const listNames = (known: ReadonlyMap<string, unknown>) =>
  [...known.keys()].map((key) => key.split('/')[2] ?? '').toSorted((a, b) => (a < b ? -1 : 1))
const waitForWrites = () => waitTimerTicks(50)
const waitForDisk = (condition: () => boolean) => waitUntil(condition, String(condition), 60_000)
const readStored = (path: string) => JSON.stringify(new CheckpointFile(path).read().objects)

/** Runs a source with a responsive API server and stops it gracefully, leaving a checkpoint. */
async function runAndStop(path: string, ...objects: readonly KubeObject[]): Promise<void> {
  const api = new MemoryApiServer()
  api.apply(...objects)
  const running = startSource(api.createClient(), path)
  await running.started
  await running.stop()
}

test('a restarted speaker restores the watched objects from its checkpoint if the API server is unavailable', async () => {
  const path = createTempPath()
  await runAndStop(path, makeService('a', '192.0.2.1'), makeService('b', '192.0.2.2'))
  const { source } = createBlockedSource(new MemoryApiServer())
  const { started, known, log, countSyncs } = startSource(source, path, { isApiUnavailable: () => true })
  await started
  assert.deepEqual(listNames(known), ['a', 'b'])
  assert.deepEqual(known.get('Service/default/a'), { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] } })
  assert.match(log(), /announcing from the last known state until it does","details":{"ageSeconds":0}/)
  assert.equal(countSyncs(), 0)
})

test("the speaker's checkpoint preserves unknown metallb.io annotations and status fields, both live and after a restart", async () => {
  const path = createTempPath()
  const { metadata, ...web } = makeService('web', '192.0.2.1')
  const annotations = { 'metallb.io/made-up': 'x', 'example.com/other': 'y' }
  const status = { ...Object(web['status']), madeUp: 7 }
  // The cache transform has an allowlist of fields, so it is the only code that must be updated for a new field.
  const sent = new ObjectTrimmer(SERVICES).trim({ ...web, metadata: { ...metadata, annotations } })
  assert.ok(sent)
  const api: ObjectSource = {
    ...new MemoryApiServer().createClient(),
    start: async ({ onEvents }) => onEvents([{ type: 'applied', object: { ...sent, status } }]),
  }
  for (const source of [api, createBlockedSource(new MemoryApiServer()).source]) {
    const { started, stop, known, serviceCache } = startSource(source, path)
    await started
    assert.deepEqual(serviceCache.get('default/web')?.service.annotations, { 'metallb.io/made-up': 'x' })
    assert.deepEqual(known.get('Service/default/web'), status)
    if (source === api) await stop()
  }
})

test('the speaker applies additions, changes and deletions to the objects restored from its checkpoint when the API server responds', async () => {
  const path = createTempPath()
  await runAndStop(path, makeService('a', '192.0.2.1'), makeService('b', '192.0.2.2'))
  const api = new MemoryApiServer()
  api.apply(makeService('b', '192.0.2.9'), makeService('c', '192.0.2.3'))
  const { source, unblock } = createBlockedSource(api)
  const { started, known, log, countSyncs } = startSource(source, path)
  await started
  unblock()
  await waitForWrites()
  assert.deepEqual(listNames(known), ['b', 'c'])
  assert.deepEqual(known.get('Service/default/b'), { loadBalancer: { ingress: [{ ip: '192.0.2.9' }] } })
  assert.match(log(), /its objects replace the last known state"/)
  assert.equal(countSyncs(), 1)
})

test('a starting speaker ignores its on-disk checkpoint if the API server responds immediately', async () => {
  const path = createTempPath()
  await runAndStop(path, makeService('old', '192.0.2.1'))
  const api = new MemoryApiServer()
  api.apply(makeService('new', '192.0.2.2'))
  const { started, known, log, stop } = startSource(api.createClient(), path)
  await started
  assert.deepEqual([listNames(known), log()], [['new'], ''])
  await stop()
})

test("the speaker's checkpoint contains later changes and deletions even without a graceful stop", async () => {
  const path = createTempPath()
  const api = new MemoryApiServer()
  api.apply(makeService('a', '192.0.2.1'), makeService('b', '192.0.2.2'))
  const running = startSource(api.createClient(), path)
  await running.started
  await waitForWrites()
  api.apply(makeService('b', '192.0.2.7'), makeService('c', '192.0.2.3'))
  api.delete('Service', 'default', 'a')
  // Simulates a kill after these writes, without the final flush.
  await waitForDisk(() => /^(?!.*192\.0\.2\.1")(?=.*192\.0\.2\.7).*192\.0\.2\.3/.test(readStored(path)))
  const { started, known } = startSource(createBlockedSource(new MemoryApiServer()).source, path)
  await started
  assert.deepEqual(listNames(known), ['b', 'c'])
  assert.deepEqual(known.get('Service/default/b'), { loadBalancer: { ingress: [{ ip: '192.0.2.7' }] } })
  await running.stop()
})

test('the speaker flushes pending changes to its checkpoint when it stops', async () => {
  const path = createTempPath()
  const api = new MemoryApiServer()
  api.apply(makeService('a', '192.0.2.1'))
  const running = startSource(api.createClient(), path)
  await running.started
  await waitForWrites()
  api.apply(makeService('b', '192.0.2.2'))
  await running.stop()
  const { objects } = new CheckpointFile(path).read()
  assert.deepEqual(objects.map(getObjectKey), ['Service/default/a', 'Service/default/b'])
})

const UNUSABLE_CHECKPOINTS: Readonly<{ name: string; write: (path: string) => void; expectedLog: RegExp }>[] = [
  {
    name: 'is missing',
    write: () => {},
    expectedLog: /and there is no last known state: nothing is announced until it does/,
  },
  {
    name: 'is corrupt',
    write: (path) => writeFileSync(path, 'x'.repeat(5000)),
    expectedLog: /the last known state is unusable \(cannot read /,
  },
]
for (const { name, write, expectedLog } of UNUSABLE_CHECKPOINTS) {
  test(`a starting speaker logs a warning and waits for the unavailable API server if its on-disk checkpoint ${name}`, async () => {
    const path = createTempPath()
    write(path)
    const api = new MemoryApiServer()
    api.apply(makeService('a', '192.0.2.1'))
    const { source, unblock } = createBlockedSource(api)
    const { started, known, log } = startSource(source, path, { isApiUnavailable: () => true })
    await waitForWrites()
    assert.match(log(), expectedLog)
    assert.deepEqual(listNames(known), [])
    unblock()
    await started
    assert.deepEqual(listNames(known), ['a'])
  })
}

test("the speaker's checkpoint source does not log a slow API server as unavailable", async () => {
  const api = new MemoryApiServer()
  const { source, unblock } = createBlockedSource(api)
  const { started, log } = startSource(source, createTempPath())
  await waitForWrites()
  assert.match(log(), /the API server has not delivered its initial list yet and there is no last known state/)
  unblock()
  await started
})

test("the speaker's checkpoint logs a warning and loses no change while the run directory is temporarily unwritable", async () => {
  const path = createTempPath()
  writeFileSync(path, '')
  const api = new MemoryApiServer()
  api.apply(makeService('a', '192.0.2.1'))
  const { started, known, log, stop } = startSource(api.createClient(), join(path, 'state'))
  await started
  await waitForWrites()
  api.apply(makeService('b', '192.0.2.2'))
  await waitForDisk(() => known.size === 2 && log().includes('cannot be stored'))
  assert.deepEqual(listNames(known), ['a', 'b'])
  assert.match(log(), /cannot be stored; the next attempt is in 30 seconds.*ENOTDIR/)
  rmSync(path)
  mkdirSync(path)
  await waitForDisk(() => new CheckpointFile(join(path, 'state')).read().objects.length === 2)
  await stop()
})

test("a failing write of the speaker's checkpoint is reported as a metric and a diagnostic finding until a write succeeds", async () => {
  const path = createTempPath()
  writeFileSync(path, '')
  const [api, health, metrics] = [new MemoryApiServer(), new CheckpointHealth(), new MetricRegistry()]
  const reported: string[] = []
  health.registerMetrics(metrics)
  health.onFindings((findings) => reported.push(findings.map(({ code }) => code).join()))
  api.apply(makeService('a', '192.0.2.1'))
  const { started, stop } = startSource(api.createClient(), join(path, 'state'), {
    onWrite: (error) => health.record(error),
  })
  await started
  const readFailing = async () => /^metallb_speaker_checkpoint_failing 1$/m.exec(await metrics.render()) ?? undefined
  await pollUntil(readFailing, () => metrics.render(), 60_000)
  rmSync(path)
  mkdirSync(path)
  await stop()
  assert.match(await metrics.render(), /^metallb_speaker_checkpoint_failing 0$/m)
  assert.deepEqual(reported, ['', 'checkpointFailed', ''])
})

test("the health report of the speaker's on-disk checkpoint names a namespace that exceeds its storage quota", async () => {
  const [api, health] = [new MemoryApiServer(), new CheckpointHealth()]
  const messages: string[] = []
  health.onFindings((findings) => messages.push(...findings.map(({ message }) => message)))
  api.apply({ ...makeService('a', '192.0.2.1'), spec: { padding: 'x'.repeat(13 * 2 ** 20) } })
  const { started, stop, log } = startSource(api.createClient(), createTempPath(), {
    onWrite: (...result) => health.record(...result),
  })
  await started
  await stop()
  for (const text of [messages.join(), log()]) assert.match(text, /namespace default exceed 12 MiB/)
})

test('the speaker writes a Service deletion to its checkpoint immediately, and other changes within a second', async () => {
  const waits: number[] = []
  const clock: Clock = {
    ...FAST_CLOCK,
    after(delayMs) {
      waits.push(delayMs)
      return { cancel() {} }
    },
  }
  const source: ObjectSource = {
    ...new MemoryApiServer().createClient(),
    start: async ({ onEvents }) => {
      for (const type of ['applied', 'deleted'] as const) onEvents([{ type, object: makeService('a', '192.0.2.1') }])
    },
  }
  const { started, stop } = startSource(source, createTempPath(), { clock })
  await started
  assert.deepEqual(waits.slice(0, 2), [1000, 0])
  await stop()
})

test('the speaker abandons its on-disk checkpoint and logs once when more than 20,000 object changes cannot be written', async () => {
  const path = createTempPath()
  writeFileSync(path, '')
  const api = new MemoryApiServer()
  api.apply(...Array.from({ length: 20_001 }, (_, index) => makeService(`s${index}`, '192.0.2.1')))
  const { started, log, stop } = startSource(api.createClient(), join(path, 'state'))
  await started
  await waitForDisk(() => log().includes('a restart will need the API server'))
  api.apply(makeService('b', '192.0.2.2'))
  await waitForWrites()
  assert.equal(log().match(/a restart will need the API server/g)?.length, 1)
  await stop()
})

for (const { isApiUnavailable, timeoutMs } of [
  { isApiUnavailable: false, timeoutMs: 5000 },
  { isApiUnavailable: true, timeoutMs: 500 },
] as const) {
  test(`refreshing the speaker's watched objects waits at most ${timeoutMs} ms if the API server ${isApiUnavailable ? 'is known to be unavailable' : 'hangs'}`, async () => {
    const waits: number[] = []
    const clock: Clock = {
      ...FAST_CLOCK,
      after(delayMs, fire) {
        waits.push(delayMs)
        return FAST_CLOCK.after(delayMs, fire)
      },
    }
    const source: ObjectSource = { ...new MemoryApiServer().createClient(), refresh: () => new Promise(() => {}) }
    const { started, refresh } = startSource(source, createTempPath(), {
      clock,
      isApiUnavailable: () => isApiUnavailable,
    })
    await started
    const refreshed = refresh()
    assert.equal(waits.at(-1), timeoutMs)
    await refreshed
  })
}

const makePeer = (spec: object): KubeObject => ({ ...makeService('peer', ''), kind: 'BGPPeer', spec })
const secret: KubeObject = { ...makeService('secret', ''), kind: 'Secret', data: { password: 'c2VjcmV0' } }
const ON_DISK: Readonly<{ name: string; object: KubeObject; isStored: boolean }>[] = [
  { name: 'a BGPPeer without a password', object: makePeer({ myASN: 1 }), isStored: true },
  { name: 'a BGPPeer with an empty password', object: makePeer({ password: '', passwordSecret: {} }), isStored: true },
  { name: 'a BGPPeer with an inline password', object: makePeer({ password: 'secret' }), isStored: false },
  { name: 'a BGPPeer with a passwordSecret', object: makePeer({ passwordSecret: { name: 's' } }), isStored: false },
  { name: 'a Secret', object: secret, isStored: false },
]
for (const { name, object, isStored } of ON_DISK) {
  test(`the speaker's checkpoint stores ${name} on a memory-backed volume and ${isStored ? 'also' : 'not'} on disk`, async () => {
    for (const storesSecrets of [true, false]) {
      const path = createTempPath()
      const source: ObjectSource = {
        ...new MemoryApiServer().createClient(),
        start: async ({ onEvents }) => {
          onEvents([{ type: 'applied', object: { ...object, spec: {} } }])
          onEvents([{ type: 'applied', object }])
        },
      }
      const { started, stop } = startSource(source, path, { storesSecrets })
      await started
      await stop()
      assert.equal(new CheckpointFile(path).read().objects.length > 0, storesSecrets || isStored)
    }
  })
}
