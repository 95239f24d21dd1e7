// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Knowledge } from '../../kube/known.ts'
import type { Clock } from '../../lib/clock.ts'
import { Fault } from '../../lib/fault.ts'
import { createLog } from '../../lib/log.ts'
import type { KubeObject, ObjectEvent } from '../../lib/object.ts'
import type { Unannounced } from '../../plan/unannounced.ts'
import { CONDITIONS_PER_SECOND } from '../daemon/status-budget.ts'
import { AnnouncedConditions, REVIEW_MS, SILENCE_MS } from './announced.ts'
import { type AnnouncementWatch, type AnnouncerHooks, Announcers } from './announcers.ts'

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
  async pass(ms: number): Promise<void> {
    this.#nowMs += ms
    for (const timer of this.#timers) {
      if (timer.atMs > this.#nowMs || !this.#timers.delete(timer)) continue
      this.fired++
      timer.fire()
    }
    for (let turn = 0; turn < 5; turn++) await new Promise(setImmediate)
  }
}

const status = (name: string, service: string, rest: Partial<KubeObject> = {}): KubeObject => ({
  apiVersion: 'metallb.io/v1beta1',
  kind: 'ServiceL2Status',
  metadata: {
    name,
    namespace: 'metallb-system',
    labels: { 'metallb.io/service-name': service, 'metallb.io/service-namespace': 'default', 'metallb.io/node': 'n' },
    annotations: {},
  },
  ...rest,
})
const applied = (object: KubeObject): ObjectEvent => ({ type: 'applied', object })
const bare = ({ metadata, ...object }: KubeObject): KubeObject => ({ ...object, metadata: { ...metadata, labels: {} } })
const bgp = (peers: readonly string[]) =>
  applied(status('bgp-a', 'web', { kind: 'ServiceBGPStatus', status: { peers } }))
const HOLDS = { holds: true, condition: null }
const SAID = (word: 'True' | 'False') => ({ holds: true, condition: { status: word, reason: '', message: '' } })

/**
 * Simulates the status objects that speakers have written. A new watch receives the full list first, then the changes.
 */
class Speakers {
  readonly #statuses = new Map<string, KubeObject>()
  #stores: readonly Knowledge[] = []
  #listed: Promise<void> = Promise.resolve()

  /** Blocks the initial list until the returned function is called. */
  holdBack(): () => void {
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#listed = promise
    return resolve
  }

  hear(hooks: AnnouncerHooks): AnnouncementWatch {
    const announcers = new Announcers(hooks)
    this.#stores = [announcers.statuses('layer2'), announcers.statuses('bgp')]
    const tellAll = async () => {
      await this.#listed
      for (const known of this.#stores) {
        const objects = [...this.#statuses.values()].filter((one) => this.#storeOf(one) === known)
        void [...known.replace(objects.flatMap((one) => known.trim(one) ?? []))]
      }
    }
    return {
      has: (service) => announcers.has(service),
      sessionsDown: (service) => announcers.sessionsDown(service),
      sessionCounts: () => announcers.sessionCounts(),
      all: () => announcers.all(),
      lost: (nodes) => announcers.lost(nodes),
      ready: tellAll(),
      stop: () => (this.#stores = []),
    }
  }

  say({ type, object }: ObjectEvent): void {
    const known = this.#storeOf(object)
    const trimmed = known?.trim(object)
    if (type === 'applied') this.#statuses.set(object.metadata.name, object)
    else this.#statuses.delete(object.metadata.name)
    if (trimmed) known?.[type === 'applied' ? 'apply' : 'delete'](trimmed)
  }

  #storeOf({ kind }: KubeObject): Knowledge | undefined {
    return this.#stores[kind === 'ServiceBGPStatus' ? 1 : 0]
  }
}

function rig() {
  const clock = new TestClock()
  const speakers = new Speakers()
  const written: string[] = []
  let faults = 0
  let questions = 0
  let reason: Unannounced['reason'] | null = 'notOwner'
  const conditions = new AnnouncedConditions({
    clock,
    log: createLog('none'),
    hear: (hooks) => speakers.hear(hooks),
    diagnose: async () => {
      questions++
      if (faults-- > 0) throw new Fault({ code: 'unavailable' }, 'away')
      return reason && { reason, message: 'no endpoint' }
    },
    write: (service, condition) => written.push(`${service} ${condition.status} ${condition.reason}`),
    onSessions: () => {},
  })
  const take = () => written.splice(0)
  const say = (event: ObjectEvent) => speakers.say(event)
  const lead = async () => {
    conditions.lead()
    await clock.pass(0)
  }
  const answer = (word: typeof reason) => (reason = word)
  return {
    clock,
    conditions,
    speakers,
    say,
    lead,
    take,
    answer,
    fail: (count: number) => (faults = count),
    asked: () => questions,
  }
}

test('AnnouncedConditionReconciler writes False once after 10 s without an announcement, and True once when it returns', async () => {
  const { clock, conditions, say, lead, take } = rig()
  await lead()
  conditions.service('default/web', HOLDS)
  await clock.pass(SILENCE_MS - 1)
  assert.deepEqual(take(), [])
  await clock.pass(1)
  assert.deepEqual(take(), ['default/web False notOwner'])
  await clock.pass(10 * SILENCE_MS)
  say(applied(status('l2-a', 'web')))
  await clock.pass(0)
  assert.deepEqual(take(), ['default/web True Announced'])
  conditions.service('default/web', SAID('True'))
  await clock.pass(10 * SILENCE_MS)
  assert.deepEqual(take(), [])
})

test('AnnouncedConditionReconciler does no write or lookup for a Service that is announced within 10 s', async () => {
  const { clock, conditions, say, lead, take, asked } = rig()
  await lead()
  conditions.service('default/web', HOLDS)
  await clock.pass(5000)
  say(applied(status('l2-a', 'web')))
  await clock.pass(100_000)
  assert.deepEqual([take(), asked()], [[], 0])
})

test('AnnouncedConditionReconciler ignores a failover and writes False only after the last status object is deleted', async () => {
  const { clock, conditions, say, lead, take } = rig()
  await lead()
  conditions.service('default/web', HOLDS)
  for (const name of ['l2-a', 'l2-b', 'l2-b']) say(applied(status(name, 'web')))
  say({ type: 'deleted', object: bare(status('l2-a', 'web')) })
  await clock.pass(2 * SILENCE_MS)
  assert.deepEqual(take(), [])
  say({ type: 'deleted', object: bare(status('l2-b', 'web')) })
  await clock.pass(SILENCE_MS)
  assert.deepEqual(take(), ['default/web False notOwner'])
})

test('AnnouncedConditionReconciler treats a ServiceBGPStatus as an announcement only while it lists peers', async () => {
  const { clock, conditions, say, lead, take } = rig()
  await lead()
  conditions.service('default/web', HOLDS)
  say(bgp(['tor']))
  await clock.pass(2 * SILENCE_MS)
  assert.deepEqual(take(), [])
  say(bgp([]))
  await clock.pass(SILENCE_MS)
  assert.deepEqual(take(), ['default/web False notOwner'])
})

test('AnnouncedConditionReconciler ignores Services that have no address or were deleted', async () => {
  const { clock, conditions, lead, take } = rig()
  await lead()
  conditions.service('default/web', HOLDS)
  conditions.service('default/web', { holds: false, condition: null })
  conditions.service('default/gone', HOLDS)
  conditions.forget('default/gone')
  await clock.pass(2 * SILENCE_MS)
  assert.deepEqual(take(), [])
})

test('AnnouncedConditionReconciler writes only while leading and restarts the grace period in each term', async () => {
  const { clock, conditions, lead, take } = rig()
  conditions.service('default/web', HOLDS)
  await clock.pass(10 * SILENCE_MS)
  assert.deepEqual(take(), [])
  await lead()
  await clock.pass(SILENCE_MS - 1000)
  conditions.stopLeading()
  await clock.pass(10 * SILENCE_MS)
  assert.deepEqual(take(), [])
  await lead()
  await clock.pass(SILENCE_MS)
  assert.deepEqual(take(), ['default/web False notOwner'])
})

test('AnnouncedConditionReconciler repeats in the next term the writes that were lost with the Lease', async () => {
  const { clock, conditions, say, lead, take } = rig()
  conditions.service('default/web', HOLDS)
  conditions.service('default/back', SAID('False'))
  say(applied(status('l2-b', 'back')))
  for (let term = 0; term < 2; term++) {
    await lead()
    await clock.pass(SILENCE_MS)
    assert.deepEqual(take().toSorted(), ['default/back True Announced', 'default/web False notOwner'])
    conditions.stopLeading()
  }
})

test('AnnouncedConditionReconciler writes nothing before the speaker status objects have been listed', async () => {
  const { clock, conditions, speakers, lead, take } = rig()
  const heard = speakers.holdBack()
  await lead()
  conditions.service('default/web', HOLDS)
  await clock.pass(100 * SILENCE_MS)
  assert.deepEqual(take(), [])
  heard()
  await clock.pass(0)
  await clock.pass(SILENCE_MS)
  assert.deepEqual(take(), ['default/web False notOwner'])
})

test('AnnouncedConditionReconciler retries a failed reason lookup', async () => {
  const { clock, conditions, lead, take, fail } = rig()
  await lead()
  conditions.service('default/web', HOLDS)
  fail(2)
  await clock.pass(SILENCE_MS)
  assert.deepEqual(take(), [])
  for (let round = 0; round < 3; round++) await clock.pass(SILENCE_MS)
  assert.deepEqual(take(), ['default/web False notOwner'])
})

test('AnnouncedConditionReconciler writes nothing for a missing status object until a reason is known', async () => {
  const { clock, conditions, lead, take, answer } = rig()
  answer(null)
  await lead()
  conditions.service('default/web', HOLDS)
  for (let minute = 0; minute < 60; minute++) await clock.pass(60_000)
  assert.deepEqual(take(), [])
  answer('noEndpoints')
  conditions.changed('default/web')
  await clock.pass(1000)
  assert.deepEqual(take(), ['default/web False noEndpoints'])
})

test('AnnouncedConditionReconciler refreshes the reason on a config change and periodically, and skips unchanged reasons', async () => {
  const { clock, conditions, lead, take, answer, asked } = rig()
  await lead()
  conditions.service('default/web', HOLDS)
  await clock.pass(SILENCE_MS)
  assert.deepEqual(take(), ['default/web False notOwner'])
  answer('noSession')
  for (const expected of [['default/web False noSession'], []]) {
    conditions.reconsider()
    await clock.pass(1000)
    assert.deepEqual(take(), expected)
  }
  answer('notOwner')
  await clock.pass(REVIEW_MS)
  assert.deepEqual([take(), asked()], [['default/web False notOwner'], 4])
})

test('AnnouncedConditionReconciler looks up the reason again when a Service served by other clusters changes', async () => {
  const { clock, conditions, lead, take, answer } = rig()
  conditions.service('default/web', HOLDS)
  await lead()
  answer('clusterWithdrawn')
  await clock.pass(SILENCE_MS)
  assert.deepEqual(take(), ['default/web False clusterWithdrawn'])
  const condition = { status: 'False', reason: 'clusterWithdrawn', message: '' } as const
  conditions.service('default/web', { holds: true, condition })
  answer('noEndpoints')
  await clock.pass(SILENCE_MS + 1000)
  assert.deepEqual(take(), ['default/web False noEndpoints'])
})

test('AnnouncedConditionReconciler keeps the reason of a single-active Service on standby up to date', async () => {
  const { clock, conditions, answer, lead, take } = rig()
  await lead()
  conditions.service('default/web', { ...HOLDS, isStrict: true })
  for (const reason of ['noEndpoints', 'clusterWithdrawn', 'noSession'] as const) {
    answer(reason)
    await clock.pass(SILENCE_MS + 1000)
    assert.deepEqual(take(), [`default/web False ${reason}`])
  }
})

test('AnnouncedConditionReconciler rate-limits writes for 2,000 Services after a router restart and drops obsolete ones', async () => {
  const { clock, conditions, say, lead, take } = rig()
  await lead()
  const names = Array.from({ length: 2000 }, (_, index) => `web-${index}`)
  for (const name of names) conditions.service(`default/${name}`, HOLDS)
  let most = 0
  const pass = async (seconds: number) => {
    const all: string[] = []
    for (let second = 0; second < seconds; second++) {
      for (let part = 0; part < 20; part++) await clock.pass(50)
      const written = take()
      most = Math.max(most, written.length)
      all.push(...written)
    }
    return all
  }
  const silent = await pass(SILENCE_MS / 1000 + 30)
  assert.ok(silent.length > 200 && silent.every((line) => line.includes(' False ')), `${silent.length}`)
  for (const name of names) say(applied(status(`l2-${name}`, name)))
  const back = await pass(60)
  assert.deepEqual(back.toSorted(), silent.map((line) => line.replace('False notOwner', 'True Announced')).toSorted())
  assert.ok(most <= CONDITIONS_PER_SECOND + 1, `${most} writes in one second`)
})

test('AnnouncedConditionReconciler batches the checks of Services that became unannounced in quick succession', async () => {
  const { clock, conditions, lead } = rig()
  await lead()
  for (let service = 0; service < 1000; service++) {
    conditions.service(`default/${service}`, HOLDS)
    await clock.pass(2)
  }
  for (let passedMs = 0; passedMs < SILENCE_MS; passedMs += 2) await clock.pass(2)
  assert(clock.fired < 20, `the timer fired ${clock.fired} times`)
})

test('AnnouncedConditionReconciler does not let many unannounced Services in one namespace delay the refresh in another', async () => {
  const { clock, conditions, answer, lead, take } = rig()
  await lead()
  for (let at = 0; at < 500; at++) conditions.service(`tenant/web-${at}`, HOLDS)
  conditions.service('default/web', HOLDS)
  for (const reason of ['noEndpoints', 'noSession'] as const) {
    answer(reason)
    for (let second = 0; second < REVIEW_MS / 1000 + 5; second++) await clock.pass(1000)
    assert.ok(take().includes(`default/web False ${reason}`), reason)
  }
})
