// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, test } from 'node:test'
import { MemoryObjects } from '../../../../test/sim/memory-objects.ts'
import { SERVICES } from '../../../kube/resource.ts'
import { Trimmer } from '../../../kube/trim.ts'
import { type Clock, systemClock } from '../../../lib/clock.ts'
import { createLog } from '../../../lib/log.ts'
import { Metrics } from '../../../lib/metrics.ts'
import { type KubeObject, keyOfObject, type ObjectSource } from '../../../lib/object.ts'
import { Catalog } from '../catalog.ts'
import { CheckpointHealth } from './checkpoint-health.ts'
import { LastState } from './last-state.ts'
import { type RememberingOptions, RememberingSource } from './remembering-source.ts'

const cleanUps: (() => unknown)[] = []
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).toReversed()) await cleanUp()
})

const service = (name: string, ip: string): KubeObject => ({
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
const FAST: Clock = { ...systemClock, after: (delayMs, fire) => systemClock.after(delayMs / 1000, fire) }

function place(): string {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-remember-'))
  cleanUps.push(() => rmSync(directory, { recursive: true, force: true }))
  return join(directory, 'state')
}

/** Returns a source that delivers nothing until `unblock` is called, like an unresponsive API server. */
function behindDoor(api: MemoryObjects): { source: ObjectSource; open: () => void } {
  const door = Promise.withResolvers<void>()
  const source = api.open()
  const start: ObjectSource['start'] = async (listener) => {
    await door.promise
    await source.start(listener)
  }
  return { source: { ...source, start }, open: door.resolve }
}

type Around = Partial<Pick<RememberingOptions, 'clock' | 'isAway' | 'storesSecrets' | 'onWrite'>>

function speak(source: ObjectSource, path: string, around: Around = {}) {
  const { clock = FAST, isAway = () => false, storesSecrets = false } = around
  const lines: string[] = []
  const known = new Map<string, unknown>()
  const catalog = new Catalog({ classes: [] })
  let freshCount = 0
  const remembering = new RememberingSource(source, {
    lastState: new LastState(path),
    storesSecrets,
    clock,
    log: createLog('info', (line) => lines.push(line)),
    onFresh: () => freshCount++,
    isAway,
    ...(around.onWrite && { onWrite: around.onWrite }),
  })
  const started = remembering.start({
    onEvents: (events) => {
      for (const event of events) {
        const { type, object } = event
        catalog.apply(event)
        if (type === 'applied') known.set(keyOfObject(object), object['status'])
        else known.delete(keyOfObject(object))
      }
    },
    onProblems: () => {},
  })
  let stopped: Promise<void> | undefined
  const stop = () => (stopped ??= remembering.stop())
  cleanUps.push(stop) // The final writes must precede the removal of the directory.
  const refresh = () => remembering.refresh()
  return { started, stop, known, catalog, refresh, fresh: () => freshCount, log: () => lines.join('') }
}

const names = (known: ReadonlyMap<string, unknown>) =>
  [...known.keys()].map((key) => key.split('/')[2] ?? '').toSorted((a, b) => (a < b ? -1 : 1))
const settled = () => new Promise((resolve) => setTimeout(resolve, 50))

/** Runs a source with a responsive API server and stops it gracefully, leaving a checkpoint. */
async function live(path: string, ...objects: readonly KubeObject[]): Promise<void> {
  const api = new MemoryObjects()
  api.apply(...objects)
  const life = speak(api.open(), path)
  await life.started
  await life.stop()
}

test("CheckpointSource restores the previous process's objects if the API server is unavailable", async () => {
  const path = place()
  await live(path, service('a', '192.0.2.1'), service('b', '192.0.2.2'))
  const { source } = behindDoor(new MemoryObjects())
  const { started, known, log, fresh } = speak(source, path, { isAway: () => true })
  await started
  assert.deepEqual(names(known), ['a', 'b'])
  assert.deepEqual(known.get('Service/default/a'), { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] } })
  assert.match(log(), /announcing from the last known state until it does","details":{"ageSeconds":0}/)
  assert.equal(fresh(), 0)
})

test('CheckpointSource preserves unknown metallb.io annotations and status fields, both live and after a restart', async () => {
  const path = place()
  const { metadata, ...web } = service('web', '192.0.2.1')
  const annotations = { 'metallb.io/made-up': 'x', 'example.com/other': 'y' }
  const status = { ...Object(web['status']), madeUp: 7 }
  // The cache transform has an allowlist of fields, so it is the only code that must be updated for a new field.
  const sent = new Trimmer(SERVICES).trim({ ...web, metadata: { ...metadata, annotations } })
  assert.ok(sent)
  const api: ObjectSource = {
    ...new MemoryObjects().open(),
    start: async ({ onEvents }) => onEvents([{ type: 'applied', object: { ...sent, status } }]),
  }
  for (const source of [api, behindDoor(new MemoryObjects()).source]) {
    const { started, stop, known, catalog } = speak(source, path)
    await started
    assert.deepEqual(catalog.get('default/web')?.service.annotations, { 'metallb.io/made-up': 'x' })
    assert.deepEqual(known.get('Service/default/web'), status)
    if (source === api) await stop()
  }
})

test('CheckpointSource applies additions, changes and deletions to the restored objects when the API server responds', async () => {
  const path = place()
  await live(path, service('a', '192.0.2.1'), service('b', '192.0.2.2'))
  const api = new MemoryObjects()
  api.apply(service('b', '192.0.2.9'), service('c', '192.0.2.3'))
  const { source, open } = behindDoor(api)
  const { started, known, log, fresh } = speak(source, path)
  await started
  open()
  await settled()
  assert.deepEqual(names(known), ['b', 'c'])
  assert.deepEqual(known.get('Service/default/b'), { loadBalancer: { ingress: [{ ip: '192.0.2.9' }] } })
  assert.match(log(), /its objects replace the last known state"/)
  assert.equal(fresh(), 1)
})

test('CheckpointSource ignores the checkpoint if the API server responds immediately', async () => {
  const path = place()
  await live(path, service('old', '192.0.2.1'))
  const api = new MemoryObjects()
  api.apply(service('new', '192.0.2.2'))
  const { started, known, log, stop } = speak(api.open(), path)
  await started
  assert.deepEqual([names(known), log()], [['new'], ''])
  await stop()
})

test('CheckpointSource checkpoints later changes and deletions without a graceful stop', async () => {
  const path = place()
  const api = new MemoryObjects()
  api.apply(service('a', '192.0.2.1'), service('b', '192.0.2.2'))
  const life = speak(api.open(), path)
  await life.started
  await settled()
  api.apply(service('b', '192.0.2.7'), service('c', '192.0.2.3'))
  api.delete('Service', 'default', 'a')
  await settled() // Simulates a kill at this point, without the final flush.
  const { started, known } = speak(behindDoor(new MemoryObjects()).source, path)
  await started
  assert.deepEqual(names(known), ['b', 'c'])
  assert.deepEqual(known.get('Service/default/b'), { loadBalancer: { ingress: [{ ip: '192.0.2.7' }] } })
  await life.stop()
})

test('CheckpointSource flushes pending changes when it stops', async () => {
  const path = place()
  const api = new MemoryObjects()
  api.apply(service('a', '192.0.2.1'))
  const life = speak(api.open(), path)
  await life.started
  await settled()
  api.apply(service('b', '192.0.2.2'))
  await life.stop()
  const { objects } = new LastState(path).read()
  assert.deepEqual(objects.map(keyOfObject), ['Service/default/a', 'Service/default/b'])
})

const USELESS: [string, (path: string) => void, RegExp][] = [
  ['is missing', () => {}, /and there is no last known state: nothing is announced until it does/],
  ['is corrupt', (path) => writeFileSync(path, 'x'.repeat(5000)), /the last known state is unusable \(cannot read /],
]
for (const [name, write, words] of USELESS) {
  test(`CheckpointSource logs a warning and waits for an unavailable API server if the checkpoint ${name}`, async () => {
    const path = place()
    write(path)
    const api = new MemoryObjects()
    api.apply(service('a', '192.0.2.1'))
    const { source, open } = behindDoor(api)
    const { started, known, log } = speak(source, path, { isAway: () => true })
    await settled()
    assert.match(log(), words)
    assert.deepEqual(names(known), [])
    open()
    await started
    assert.deepEqual(names(known), ['a'])
  })
}

test('CheckpointSource does not log a slow API server as unavailable', async () => {
  const api = new MemoryObjects()
  const { source, open } = behindDoor(api)
  const { started, log } = speak(source, place())
  await settled()
  assert.match(log(), /the API server has not said yet what there is and there is no last known state/)
  open()
  await started
})

test('CheckpointSource logs a warning and loses no change while the run directory is temporarily unwritable', async () => {
  const path = place()
  writeFileSync(path, '')
  const api = new MemoryObjects()
  api.apply(service('a', '192.0.2.1'))
  const { started, known, log, stop } = speak(api.open(), join(path, 'state'))
  await started
  await settled()
  api.apply(service('b', '192.0.2.2'))
  await settled()
  assert.deepEqual(names(known), ['a', 'b'])
  assert.match(log(), /cannot be stored; the next attempt is in 30 seconds.*ENOTDIR/)
  rmSync(path)
  mkdirSync(path)
  await settled()
  assert.equal(new LastState(join(path, 'state')).read().objects.length, 2)
  await stop()
})

test('CheckpointHealth reports a failing write as a metric and a finding, until a write succeeds', async () => {
  const path = place()
  writeFileSync(path, '')
  const [api, health, metrics] = [new MemoryObjects(), new CheckpointHealth(), new Metrics()]
  const told: string[] = []
  health.registerMetrics(metrics)
  health.onFindings((findings) => told.push(findings.map(({ code }) => code).join()))
  api.apply(service('a', '192.0.2.1'))
  const { started, stop } = speak(api.open(), join(path, 'state'), { onWrite: (error) => health.record(error) })
  await started
  await settled()
  assert.match(metrics.render(), /^metallb_speaker_checkpoint_failing 1$/m)
  rmSync(path)
  mkdirSync(path)
  await stop()
  assert.match(metrics.render(), /^metallb_speaker_checkpoint_failing 0$/m)
  assert.deepEqual(told, ['', 'checkpointFailed', ''])
})

test('CheckpointHealth names a namespace that exceeds its quota', async () => {
  const [api, health] = [new MemoryObjects(), new CheckpointHealth()]
  const messages: string[] = []
  health.onFindings((findings) => messages.push(...findings.map(({ message }) => message)))
  api.apply({ ...service('a', '192.0.2.1'), spec: { padding: 'x'.repeat(13 * 2 ** 20) } })
  const { started, stop, log } = speak(api.open(), place(), { onWrite: (...result) => health.record(...result) })
  await started
  await stop()
  for (const text of [messages.join(), log()]) assert.match(text, /namespace default exceed 12 MiB/)
})

test('CheckpointSource writes a Service deletion immediately and other changes within a second', async () => {
  const waits: number[] = []
  const clock: Clock = {
    ...FAST,
    after(delayMs) {
      waits.push(delayMs)
      return { cancel() {} }
    },
  }
  const source: ObjectSource = {
    ...new MemoryObjects().open(),
    start: async ({ onEvents }) => {
      for (const type of ['applied', 'deleted'] as const) onEvents([{ type, object: service('a', '192.0.2.1') }])
    },
  }
  const { started, stop } = speak(source, place(), { clock })
  await started
  assert.deepEqual(waits.slice(0, 2), [1000, 0])
  await stop()
})

test('CheckpointSource abandons the checkpoint and logs once after more than 20,000 unwritable changes', async () => {
  const path = place()
  writeFileSync(path, '')
  const api = new MemoryObjects()
  api.apply(...Array.from({ length: 20_001 }, (_, index) => service(`s${index}`, '192.0.2.1')))
  const { started, log, stop } = speak(api.open(), join(path, 'state'))
  await started
  await settled()
  api.apply(service('b', '192.0.2.2'))
  await settled()
  assert.equal(log().match(/a restart will need the API server/g)?.length, 1)
  await stop()
})

for (const [isAway, mostMs] of [
  [false, 5000],
  [true, 500],
] as const) {
  test(`CheckpointSource.refresh waits at most ${mostMs} ms if the API server ${isAway ? 'is known to be unavailable' : 'hangs'}`, async () => {
    const waits: number[] = []
    const clock: Clock = {
      ...FAST,
      after(delayMs, fire) {
        waits.push(delayMs)
        return FAST.after(delayMs, fire)
      },
    }
    const source: ObjectSource = { ...new MemoryObjects().open(), refresh: () => new Promise(() => {}) }
    const { started, refresh } = speak(source, place(), { clock, isAway: () => isAway })
    await started
    const refreshed = refresh()
    assert.equal(waits.at(-1), mostMs)
    await refreshed
  })
}

const peer = (spec: object): KubeObject => ({ ...service('peer', ''), kind: 'BGPPeer', spec })
const secret: KubeObject = { ...service('secret', ''), kind: 'Secret', data: { password: 'c2VjcmV0' } }
const ON_DISK: [string, KubeObject, boolean][] = [
  ['a BGPPeer without a password', peer({ myASN: 1 }), true],
  ['a BGPPeer with an empty password', peer({ password: '', passwordSecret: {} }), true],
  ['a BGPPeer with an inline password', peer({ password: 'secret' }), false],
  ['a BGPPeer with a passwordSecret', peer({ passwordSecret: { name: 's' } }), false],
  ['a Secret', secret, false],
]
for (const [name, object, isStored] of ON_DISK) {
  test(`the checkpoint stores ${name} on a memory-backed volume and ${isStored ? 'also' : 'not'} on disk`, async () => {
    for (const storesSecrets of [true, false]) {
      const path = place()
      const source: ObjectSource = {
        ...new MemoryObjects().open(),
        start: async ({ onEvents }) => {
          onEvents([{ type: 'applied', object: { ...object, spec: {} } }])
          onEvents([{ type: 'applied', object }])
        },
      }
      const { started, stop } = speak(source, path, { storesSecrets })
      await started
      await stop()
      assert.equal(new LastState(path).read().objects.length > 0, storesSecrets || isStored)
    }
  })
}
