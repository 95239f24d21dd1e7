// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { flushEventLoop } from '../../../test/framework/fake/clock.ts'
import {
  AnnouncementIndex,
  type AnnouncementIndexHooks,
  type SpeakerStatusWatch,
} from '../../cluster-state/announcement-index.ts'
import { MAX_CONDITION_WRITES_PER_SECOND } from '../../daemon/write-rate-limits.ts'
import type { ObjectStore } from '../../kube/reflector-store.ts'
import type { Clock } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { KubeObject, ObjectWatchEvent } from '../../lib/kube-object.ts'
import { createLog } from '../../lib/log.ts'
import type { NotAnnouncedStatus } from '../../plan/not-announced-reason.ts'
import {
  AnnouncedConditionReconciler,
  NOT_ANNOUNCED_GRACE_MS,
  NOT_ANNOUNCED_REASON_REFRESH_MS,
} from './announced-condition.ts'

class TestClock implements Clock {
  #nowMs = 0
  readonly #timers = new Set<{ atMs: number; fire: () => void }>()
  fired = 0
  monotonicMs = () => this.#nowMs
  wallMs = () => this.#nowMs
  after(delayMs: number, fire: () => void) {
    const timer = { atMs: this.#nowMs + delayMs, fire }
    this.#timers.add(timer)
    return { cancel: () => void this.#timers.delete(timer) }
  }
  async advance(ms: number): Promise<void> {
    this.#nowMs += ms
    for (const timer of this.#timers) {
      if (timer.atMs > this.#nowMs || !this.#timers.delete(timer)) continue
      this.fired++
      timer.fire()
    }
    await flushEventLoop()
  }
}

const buildStatus = (name: string, service: string, rest: Partial<KubeObject> = {}): KubeObject => ({
  apiVersion: 'metallb.io/v1beta1',
  kind: 'ServiceL2Status',
  metadata: {
    name,
    namespace: 'metallb-system',
    labels: { 'metallb.io/service-name': service, 'metallb.io/service-namespace': 'default', 'metallb.io/node': 'n' },
    annotations: {},
  },
  status: { node: 'n' },
  ...rest,
})
const toAppliedEvent = (object: KubeObject): ObjectWatchEvent => ({ type: 'applied', object })
const withoutLabels = ({ metadata, ...object }: KubeObject): KubeObject => ({
  ...object,
  metadata: { ...metadata, labels: {} },
})
const buildBgpStatusEvent = (peers: readonly string[]) =>
  toAppliedEvent(buildStatus('bgp-a', 'web', { kind: 'ServiceBGPStatus', status: { peers } }))
const WITH_ADDRESS = { hasAddress: true, condition: null }
const withCondition = (conditionStatus: 'True' | 'False') => ({
  hasAddress: true,
  condition: { status: conditionStatus, reason: '', message: '' },
})

/**
 * Simulates the status objects that speakers have written. A new watch receives the full list first, then the changes.
 */
class FakeSpeakers {
  readonly #statuses = new Map<string, KubeObject>()
  #stores: readonly ObjectStore[] = []
  #listed: Promise<void> = Promise.resolve()

  /** Blocks the initial list until the returned function is called. */
  blockList(): () => void {
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#listed = promise
    return resolve
  }

  startWatch(hooks: AnnouncementIndexHooks): SpeakerStatusWatch {
    const announcers = new AnnouncementIndex(hooks)
    this.#stores = [announcers.createStatusStore('layer2'), announcers.createStatusStore('bgp')]
    const listAll = async () => {
      await this.#listed
      for (const store of this.#stores) {
        const objects = [...this.#statuses.values()].filter((one) => this.#getStore(one) === store)
        Array.from(store.replace(objects.flatMap((one) => store.trim(one) ?? [])))
      }
    }
    return {
      isAnnounced: (service) => announcers.isAnnounced(service),
      getDownSessions: (service) => announcers.getDownSessions(service),
      getSessionCounts: () => announcers.getSessionCounts(),
      setLostNodes: (nodes) => announcers.setLostNodes(nodes),
      ready: listAll(),
      stop: () => (this.#stores = []),
    }
  }

  emit({ type, object }: ObjectWatchEvent): void {
    const store = this.#getStore(object)
    const trimmed = store?.trim(object)
    if (type === 'applied') this.#statuses.set(object.metadata.name, object)
    else this.#statuses.delete(object.metadata.name)
    if (trimmed) store?.[type === 'applied' ? 'apply' : 'delete'](trimmed)
  }

  #getStore({ kind }: KubeObject): ObjectStore | undefined {
    return this.#stores[kind === 'ServiceBGPStatus' ? 1 : 0]
  }
}

function createFixture() {
  const clock = new TestClock()
  const speakers = new FakeSpeakers()
  const written: string[] = []
  let failuresLeft = 0
  let lookups = 0
  let reason: NotAnnouncedStatus['reason'] | null = 'notOwner'
  const conditions = new AnnouncedConditionReconciler({
    clock,
    log: createLog('none'),
    startWatch: (hooks) => speakers.startWatch(hooks),
    diagnose: async () => {
      lookups++
      if (failuresLeft-- > 0) throw new OperationalError({ code: 'unavailable' }, 'away')
      return reason && { reason, message: 'no endpoint' }
    },
    write: (service, condition) => written.push(`${service} ${condition.status} ${condition.reason}`),
    onSessionsChanged: () => {},
  })
  const takeWrites = () => written.splice(0)
  const emit = (event: ObjectWatchEvent) => speakers.emit(event)
  const lead = async () => {
    conditions.startLeading()
    await clock.advance(0)
  }
  const setReason = (conditionStatus: typeof reason) => (reason = conditionStatus)
  return {
    clock,
    conditions,
    speakers,
    emit,
    lead,
    takeWrites,
    setReason,
    fail: (count: number) => (failuresLeft = count),
    countLookups: () => lookups,
  }
}

test("a Service's Announced condition is set to False once after 10 s without an announcement, and to True once when it resumes", async () => {
  const { clock, conditions, emit, lead, takeWrites } = createFixture()
  await lead()
  conditions.setService('default/web', WITH_ADDRESS)
  await clock.advance(NOT_ANNOUNCED_GRACE_MS - 1)
  assert.deepEqual(takeWrites(), [])
  await clock.advance(1)
  assert.deepEqual(takeWrites(), ['default/web False notOwner'])
  await clock.advance(10 * NOT_ANNOUNCED_GRACE_MS)
  emit(toAppliedEvent(buildStatus('l2-a', 'web')))
  await clock.advance(0)
  assert.deepEqual(takeWrites(), ['default/web True Announced'])
  conditions.setService('default/web', withCondition('True'))
  await clock.advance(10 * NOT_ANNOUNCED_GRACE_MS)
  assert.deepEqual(takeWrites(), [])
})

test('AnnouncedConditionReconciler does no write or lookup for a Service that is announced within 10 s', async () => {
  const { clock, conditions, emit, lead, takeWrites, countLookups } = createFixture()
  await lead()
  conditions.setService('default/web', WITH_ADDRESS)
  await clock.advance(5000)
  emit(toAppliedEvent(buildStatus('l2-a', 'web')))
  await clock.advance(100_000)
  assert.deepEqual([takeWrites(), countLookups()], [[], 0])
})

test("the Announced condition ignores a failover and becomes False only after the Service's last announcement status object is deleted", async () => {
  const { clock, conditions, emit, lead, takeWrites } = createFixture()
  await lead()
  conditions.setService('default/web', WITH_ADDRESS)
  for (const name of ['l2-a', 'l2-b', 'l2-b']) emit(toAppliedEvent(buildStatus(name, 'web')))
  emit({ type: 'deleted', object: withoutLabels(buildStatus('l2-a', 'web')) })
  await clock.advance(2 * NOT_ANNOUNCED_GRACE_MS)
  assert.deepEqual(takeWrites(), [])
  emit({ type: 'deleted', object: withoutLabels(buildStatus('l2-b', 'web')) })
  await clock.advance(NOT_ANNOUNCED_GRACE_MS)
  assert.deepEqual(takeWrites(), ['default/web False notOwner'])
})

test('AnnouncedConditionReconciler treats a ServiceBGPStatus as an announcement only while it lists peers', async () => {
  const { clock, conditions, emit, lead, takeWrites } = createFixture()
  await lead()
  conditions.setService('default/web', WITH_ADDRESS)
  emit(buildBgpStatusEvent(['tor']))
  await clock.advance(2 * NOT_ANNOUNCED_GRACE_MS)
  assert.deepEqual(takeWrites(), [])
  emit(buildBgpStatusEvent([]))
  await clock.advance(NOT_ANNOUNCED_GRACE_MS)
  assert.deepEqual(takeWrites(), ['default/web False notOwner'])
})

test('AnnouncedConditionReconciler ignores Services that have no address or were deleted', async () => {
  const { clock, conditions, lead, takeWrites } = createFixture()
  await lead()
  conditions.setService('default/web', WITH_ADDRESS)
  conditions.setService('default/web', { hasAddress: false, condition: null })
  conditions.setService('default/gone', WITH_ADDRESS)
  conditions.forget('default/gone')
  await clock.advance(2 * NOT_ANNOUNCED_GRACE_MS)
  assert.deepEqual(takeWrites(), [])
})

test('AnnouncedConditionReconciler writes only as the leader and restarts its grace period each time it becomes the leader', async () => {
  const { clock, conditions, lead, takeWrites } = createFixture()
  conditions.setService('default/web', WITH_ADDRESS)
  await clock.advance(10 * NOT_ANNOUNCED_GRACE_MS)
  assert.deepEqual(takeWrites(), [])
  await lead()
  await clock.advance(NOT_ANNOUNCED_GRACE_MS - 1000)
  conditions.stopLeading()
  await clock.advance(10 * NOT_ANNOUNCED_GRACE_MS)
  assert.deepEqual(takeWrites(), [])
  await lead()
  await clock.advance(NOT_ANNOUNCED_GRACE_MS)
  assert.deepEqual(takeWrites(), ['default/web False notOwner'])
})

test('AnnouncedConditionReconciler repeats the writes that were lost with the leader Lease when it becomes the leader again', async () => {
  const { clock, conditions, emit, lead, takeWrites } = createFixture()
  conditions.setService('default/web', WITH_ADDRESS)
  conditions.setService('default/back', withCondition('False'))
  emit(toAppliedEvent(buildStatus('l2-b', 'back')))
  for (let term = 0; term < 2; term++) {
    await lead()
    await clock.advance(NOT_ANNOUNCED_GRACE_MS)
    assert.deepEqual(takeWrites().toSorted(), ['default/back True Announced', 'default/web False notOwner'])
    conditions.stopLeading()
  }
})

test('AnnouncedConditionReconciler writes nothing before the speaker status objects have been listed', async () => {
  const { clock, conditions, speakers, lead, takeWrites } = createFixture()
  const unblock = speakers.blockList()
  await lead()
  conditions.setService('default/web', WITH_ADDRESS)
  await clock.advance(100 * NOT_ANNOUNCED_GRACE_MS)
  assert.deepEqual(takeWrites(), [])
  unblock()
  await clock.advance(0)
  await clock.advance(NOT_ANNOUNCED_GRACE_MS)
  assert.deepEqual(takeWrites(), ['default/web False notOwner'])
})

test('AnnouncedConditionReconciler retries a failed lookup of the reason why a Service is not announced', async () => {
  const { clock, conditions, lead, takeWrites, fail } = createFixture()
  await lead()
  conditions.setService('default/web', WITH_ADDRESS)
  fail(2)
  await clock.advance(NOT_ANNOUNCED_GRACE_MS)
  assert.deepEqual(takeWrites(), [])
  for (let round = 0; round < 3; round++) await clock.advance(NOT_ANNOUNCED_GRACE_MS)
  assert.deepEqual(takeWrites(), ['default/web False notOwner'])
})

test('the Announced condition is not written for a Service without an announcement status object until a reason is known', async () => {
  const { clock, conditions, lead, takeWrites, setReason } = createFixture()
  setReason(null)
  await lead()
  conditions.setService('default/web', WITH_ADDRESS)
  for (let minute = 0; minute < 60; minute++) await clock.advance(60_000)
  assert.deepEqual(takeWrites(), [])
  setReason('noEndpoints')
  conditions.onServiceChanged('default/web')
  await clock.advance(1000)
  assert.deepEqual(takeWrites(), ['default/web False noEndpoints'])
})

test('AnnouncedConditionReconciler refreshes the reason on a config change and periodically, and skips unchanged reasons', async () => {
  const { clock, conditions, lead, takeWrites, setReason, countLookups } = createFixture()
  await lead()
  conditions.setService('default/web', WITH_ADDRESS)
  await clock.advance(NOT_ANNOUNCED_GRACE_MS)
  assert.deepEqual(takeWrites(), ['default/web False notOwner'])
  setReason('noSession')
  for (const expected of [['default/web False noSession'], []]) {
    conditions.refreshReasons()
    await clock.advance(1000)
    assert.deepEqual(takeWrites(), expected)
  }
  setReason('notOwner')
  await clock.advance(NOT_ANNOUNCED_REASON_REFRESH_MS)
  assert.deepEqual([takeWrites(), countLookups()], [['default/web False notOwner'], 4])
})

test('the reason in the Announced condition is looked up again when a Service that other clusters serve changes', async () => {
  const { clock, conditions, lead, takeWrites, setReason } = createFixture()
  conditions.setService('default/web', WITH_ADDRESS)
  await lead()
  setReason('clusterWithdrawn')
  await clock.advance(NOT_ANNOUNCED_GRACE_MS)
  assert.deepEqual(takeWrites(), ['default/web False clusterWithdrawn'])
  const condition = { status: 'False', reason: 'clusterWithdrawn', message: '' } as const
  conditions.setService('default/web', { hasAddress: true, condition })
  setReason('noEndpoints')
  await clock.advance(NOT_ANNOUNCED_GRACE_MS + 1000)
  assert.deepEqual(takeWrites(), ['default/web False noEndpoints'])
})

test('AnnouncedConditionReconciler rate-limits writes for 2,000 Services after a router restart and drops obsolete ones', async () => {
  const { clock, conditions, emit, lead, takeWrites } = createFixture()
  await lead()
  const names = Array.from({ length: 2000 }, (_, index) => `web-${index}`)
  for (const name of names) conditions.setService(`default/${name}`, WITH_ADDRESS)

  let maxPerSecond = 0
  const pass = async (seconds: number) => {
    const all: string[] = []
    for (let second = 0; second < seconds; second++) {
      for (let part = 0; part < 20; part++) await clock.advance(50)
      const written = takeWrites()
      maxPerSecond = Math.max(maxPerSecond, written.length)
      all.push(...written)
    }
    return all
  }

  // No node announces the Services.
  const falseWrites = await pass(NOT_ANNOUNCED_GRACE_MS / 1000 + 30)
  assert.ok(falseWrites.length > 200 && falseWrites.every((line) => line.includes(' False ')), `${falseWrites.length}`)

  // All are announced before the backlog is written.
  for (const name of names) emit(toAppliedEvent(buildStatus(`l2-${name}`, name)))
  const trueWrites = await pass(60)
  assert.deepEqual(
    trueWrites.toSorted(),
    falseWrites.map((line) => line.replace('False notOwner', 'True Announced')).toSorted(),
  )

  assert.ok(maxPerSecond <= MAX_CONDITION_WRITES_PER_SECOND + 1, `${maxPerSecond} writes in one second`)
})

test('AnnouncedConditionReconciler batches the checks of Services that became unannounced in quick succession', async () => {
  const { clock, conditions, lead } = createFixture()
  await lead()
  for (let service = 0; service < 1000; service++) {
    conditions.setService(`default/${service}`, WITH_ADDRESS)
    await clock.advance(2)
  }
  for (let passedMs = 0; passedMs < NOT_ANNOUNCED_GRACE_MS; passedMs += 2) await clock.advance(2)
  assert(clock.fired < 20, `the timer fired ${clock.fired} times`)
})

test('AnnouncedConditionReconciler does not let many unannounced Services in one namespace delay the refresh in another', async () => {
  const { clock, conditions, setReason, lead, takeWrites } = createFixture()
  await lead()
  for (let at = 0; at < 500; at++) conditions.setService(`tenant/web-${at}`, WITH_ADDRESS)
  conditions.setService('default/web', WITH_ADDRESS)
  for (const reason of ['noEndpoints', 'noSession'] as const) {
    setReason(reason)
    for (let second = 0; second < NOT_ANNOUNCED_REASON_REFRESH_MS / 1000 + 5; second++) await clock.advance(1000)
    assert.ok(takeWrites().includes(`default/web False ${reason}`), reason)
  }
})

test('AnnouncedConditionReconciler gives a workload that leaves 0 replicas one grace period for its first Pods', async () => {
  const { clock, conditions, lead, takeWrites, setReason } = createFixture()
  await lead()
  setReason('scaledToZero')
  conditions.setService('default/web', WITH_ADDRESS)
  await clock.advance(NOT_ANNOUNCED_GRACE_MS)
  assert.deepEqual(takeWrites(), ['default/web False scaledToZero'])
  setReason('noEndpoints')
  await clock.advance(15_000)
  assert.deepEqual(takeWrites(), [])
  await clock.advance(NOT_ANNOUNCED_GRACE_MS)
  assert.deepEqual(takeWrites(), ['default/web False noEndpoints'])
})

for (const idleSeconds of [11, 26, 41, 100]) {
  test(`AnnouncedConditionReconciler reports within 30 s a scale-up that fails after ${idleSeconds} s at 0 replicas`, async () => {
    const { clock, conditions, lead, takeWrites, setReason } = createFixture()
    await lead()
    setReason('scaledToZero')
    conditions.setService('default/web', WITH_ADDRESS)
    for (let second = 0; second < idleSeconds; second++) await clock.advance(1000)
    setReason('noEndpoints')
    for (let second = 0; second < 27; second++) await clock.advance(1000)
    assert.deepEqual(takeWrites(), ['default/web False scaledToZero', 'default/web False noEndpoints'])
  })
}

test('AnnouncedConditionReconciler lists a Service as unconfirmed after 20 s without a status object or a reason', async () => {
  const { clock, conditions, lead, setReason } = createFixture()
  await lead()
  setReason(null)
  conditions.setService('default/web', WITH_ADDRESS)
  await clock.advance(19_000)
  assert.deepEqual(conditions.listUnconfirmed(), [])
  await clock.advance(2000)
  assert.deepEqual(conditions.listUnconfirmed(), ['default/web'])
  setReason('noEndpoints')
  await clock.advance(NOT_ANNOUNCED_REASON_REFRESH_MS)
  assert.deepEqual(conditions.listUnconfirmed(), [])
})

test('AnnouncedConditionReconciler lists a Service as unconfirmed that was scaled up but is never announced', async () => {
  const { clock, conditions, lead, setReason } = createFixture()
  await lead()
  setReason('scaledToZero')
  conditions.setService('default/web', WITH_ADDRESS)
  for (let second = 0; second < 60; second++) await clock.advance(1000)
  assert.deepEqual(conditions.listUnconfirmed(), [])
  setReason(null)
  for (let second = 0; second < 27; second++) await clock.advance(1000)
  assert.deepEqual(conditions.listUnconfirmed(), ['default/web'])
})

test('AnnouncedConditionReconciler allows for the write rate limit before it lists Services as unconfirmed', async () => {
  const { clock, conditions, lead, setReason } = createFixture()
  await lead()
  setReason(null)
  for (let at = 0; at < 800; at++) conditions.setService(`tenant/web-${at}`, WITH_ADDRESS)
  await clock.advance(45_000)
  assert.equal(conditions.listUnconfirmed().length, 0)
  await clock.advance(6000)
  assert.equal(conditions.listUnconfirmed().length, 800)
})
