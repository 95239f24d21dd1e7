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
import {
  AGAIN_MS,
  AnnouncedConditions,
  decideAnnounced,
  lagOf,
  MUTE_MS,
  REVIEW_MS,
  SILENCE_MS,
  type Silent,
} from './announced.ts'
import { type AnnouncementWatch, type AnnouncerHooks, Announcers } from './announcers.ts'

const ROWS: [string, Silent, boolean | null, number | null][] = [
  ['announced all along', { announced: true, silentMs: null, said: null }, null, null],
  ['announced, and said so', { announced: true, silentMs: null, said: true }, null, null],
  ['announced after all', { announced: true, silentMs: null, said: false }, true, null],
  ['silent since a moment', { announced: false, silentMs: 0, said: null }, null, SILENCE_MS],
  ['silent for long', { announced: false, silentMs: SILENCE_MS, said: null }, false, null],
  ['silent again', { announced: false, silentMs: SILENCE_MS - 1, said: true }, null, 1],
  ['silent again for long', { announced: false, silentMs: SILENCE_MS + 1, said: true }, false, null],
  ['silent, and said so', { announced: false, silentMs: 0, said: false }, null, null],
]
for (const [name, silent, say, afterMs] of ROWS) {
  test(`a Service that is ${name}`, () => {
    assert.deepEqual(decideAnnounced(silent), { say, afterMs })
  })
}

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
/** Of one Service. */
const LAG_MS = lagOf({ nodes: 0, services: 1 }).longestMs
const HOLDS = { holds: true, condition: null }
const SAID = (word: 'True' | 'False') => ({ holds: true, condition: { status: word, reason: '', message: '' } })

/** The statuses that speakers have written. A new listener first gets all of them, then the changes. */
class Speakers {
  readonly #statuses = new Map<string, KubeObject>()
  #stores: readonly Knowledge[] = []
  #listed: Promise<void> = Promise.resolve()

  /** Holds back the answer to a list until the returned function is called. */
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
      speaks: (nodes) => announcers.speaks(nodes),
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
  let shouldAnnounce: readonly string[] = []
  const conditions = new AnnouncedConditions({
    clock,
    log: createLog('none'),
    hear: (hooks) => speakers.hear(hooks),
    diagnose: async () => {
      questions++
      if (faults-- > 0) throw new Fault({ code: 'unavailable' }, 'away')
      return reason && { reason, message: 'no endpoint', nodes: shouldAnnounce }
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
  const answer = (word: typeof reason, nodes: typeof shouldAnnounce = []) => ([reason, shouldAnnounce] = [word, nodes])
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

test('nobody announces for ten seconds: False with the reason, once; then somebody does: True, once', async () => {
  const { clock, conditions, say, lead, take } = rig()
  await lead()
  conditions.service('default/web', HOLDS)
  await clock.pass(SILENCE_MS - 1)
  assert.deepEqual(take(), [])
  await clock.pass(1)
  assert.deepEqual(take(), ['default/web False notOwner'])
  conditions.service('default/web', SAID('False'))
  await clock.pass(10 * SILENCE_MS)
  say(applied(status('l2-a', 'web')))
  assert.deepEqual(take(), ['default/web True Announced'])
  conditions.service('default/web', SAID('True'))
  await clock.pass(10 * SILENCE_MS)
  assert.deepEqual(take(), [])
})

test('a Service that is announced within ten seconds costs no write and no question', async () => {
  const { clock, conditions, say, lead, take, asked } = rig()
  await lead()
  conditions.service('default/web', HOLDS)
  await clock.pass(5000)
  say(applied(status('l2-a', 'web')))
  await clock.pass(100_000)
  assert.deepEqual([take(), asked()], [[], 0])
})

test('a failover: two objects for a moment, then one, then none', async () => {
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

test('BGP counts while it has peers', async () => {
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

test('what has no address is not silent', async () => {
  const { clock, conditions, lead, take } = rig()
  await lead()
  conditions.service('default/web', HOLDS)
  conditions.service('default/web', { holds: false, condition: null })
  conditions.service('default/gone', HOLDS)
  conditions.forget('default/gone')
  await clock.pass(2 * SILENCE_MS)
  assert.deepEqual(take(), [])
})

test('only the leader says anything, and a new one waits its own ten seconds', async () => {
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

test('what was said and not written before the Lease was lost is said again by the next term', async () => {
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

test('before everything that speakers have to say was heard, nobody is silent', async () => {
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

test('a question that cannot be answered is asked again', async () => {
  const { clock, conditions, lead, take, fail } = rig()
  await lead()
  conditions.service('default/web', HOLDS)
  fail(2)
  await clock.pass(SILENCE_MS)
  assert.deepEqual(take(), [])
  for (let round = 0; round < 3; round++) await clock.pass(SILENCE_MS)
  assert.deepEqual(take(), ['default/web False notOwner'])
})

test('while speakers work off what they have to say, their silence about a Service is believed later', async () => {
  const { clock, conditions, say, lead, take, answer, asked } = rig()
  answer('speakerSilent')
  await lead()
  conditions.service('default/web', HOLDS)
  for (let seconds = 1; seconds < LAG_MS / 1000; seconds++) {
    say(applied(status(`l2-${seconds}`, `other-${seconds}`)))
    await clock.pass(1000)
  }
  assert.deepEqual(take(), [])
  assert.ok(asked() <= 6, `asked ${asked()} times`)
  await clock.pass(LAG_MS)
  assert.deepEqual(take(), ['default/web False speakerSilent'])
})

test('where no speaker says anything at all, ten seconds are enough', async () => {
  const { clock, conditions, lead, take, answer } = rig()
  answer('speakerSilent')
  await lead()
  conditions.service('default/web', HOLDS)
  await clock.pass(SILENCE_MS)
  assert.deepEqual(take(), ['default/web False speakerSilent'])
})

test('a speaker that only seems silent may say later what its node lacks: that is asked once more', async () => {
  for (const [word, later] of [
    ['notOwner', ['default/web False notOwner']],
    ['speakerSilent', []],
  ] as const) {
    const { clock, conditions, lead, take, answer, asked } = rig()
    answer('speakerSilent')
    await lead()
    conditions.service('default/web', HOLDS)
    await clock.pass(SILENCE_MS)
    assert.deepEqual(take(), ['default/web False speakerSilent'])
    answer(word)
    await clock.pass(AGAIN_MS - 2000)
    assert.equal(asked(), 1)
    for (let round = 0; round < 3; round++) await clock.pass(AGAIN_MS)
    assert.deepEqual([take(), asked()], [later, 2])
  }
})

test('the reason follows the configuration, and is looked up again after some minutes; the same one is not written twice', async () => {
  const { clock, conditions, lead, take, answer, asked } = rig()
  await lead()
  conditions.service('default/web', HOLDS)
  await clock.pass(SILENCE_MS)
  assert.deepEqual(take(), ['default/web False notOwner'])
  answer('noSession')
  conditions.reconsider()
  await clock.pass(SILENCE_MS - 1) // speakers may announce it now, and need a moment to say so
  assert.deepEqual([take(), asked()], [[], 1])
  await clock.pass(1001)
  assert.deepEqual(take(), ['default/web False noSession'])
  conditions.reconsider()
  await clock.pass(2 * SILENCE_MS)
  assert.deepEqual([take(), asked()], [[], 3])
  answer('notOwner')
  for (let passedMs = 0; passedMs < REVIEW_MS; passedMs += SILENCE_MS) await clock.pass(SILENCE_MS)
  await clock.pass(SILENCE_MS)
  assert.deepEqual([take(), asked()], [['default/web False notOwner'], 4])
})

test('a Service that other clusters served changes: whether a node should announce it now is looked up again', async () => {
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

test('a strict Service that stands by: its reason stays fresh, although no node begins to announce it', async () => {
  const { clock, conditions, answer, lead, take } = rig()
  await lead()
  conditions.service('default/web', { ...HOLDS, isStrict: true })
  for (const reason of ['noEndpoints', 'clusterWithdrawn', 'noSession'] as const) {
    answer(reason)
    await clock.pass(SILENCE_MS + 1000)
    assert.deepEqual(take(), [`default/web False ${reason}`])
  }
})

test('a router restarts: the conditions of 2,000 Services are written at a bounded rate, and only while they are true', async () => {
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
  assert.ok(most <= CONDITIONS_PER_SECOND + 1, `${most} in a second`)
})

test('once speakers may run, the next reason follows, although the configuration is the same', async () => {
  const { clock, conditions, lead, take, answer } = rig()
  answer('speakersForbidden')
  await lead()
  conditions.service('default/web', HOLDS)
  await clock.pass(SILENCE_MS)
  for (let round = 0; round < 5; round++) await clock.pass(AGAIN_MS)
  assert.deepEqual(take(), ['default/web False speakersForbidden'])
  answer('notOwner')
  for (let round = 0; round < 2; round++) await clock.pass(AGAIN_MS)
  assert.deepEqual(take(), ['default/web False notOwner'])
})

test('many at once are not asked about while speakers say one after the other', async () => {
  const { clock, conditions, say, lead, take, asked } = rig()
  await lead()
  const names = Array.from({ length: 100 }, (_, index) => `web-${index}`)
  for (const name of names) conditions.service(`default/${name}`, HOLDS)
  for (const name of names.slice(0, 90)) {
    await clock.pass(500)
    say(applied(status(`l2-${name}`, name)))
  }
  assert.deepEqual([take(), asked()], [[], 0])
  await clock.pass(LAG_MS)
  for (let turn = 0; turn < 10; turn++) await clock.pass(1000 / CONDITIONS_PER_SECOND)
  assert.equal(take().length, 10)
})

test('each look is at all that are silent, so those that fell silent one after the other share one', async () => {
  const { clock, conditions, lead } = rig()
  await lead()
  for (let service = 0; service < 1000; service++) {
    conditions.service(`default/${service}`, HOLDS)
    await clock.pass(2)
  }
  for (let passedMs = 0; passedMs < SILENCE_MS; passedMs += 2) await clock.pass(2)
  assert(clock.fired < 20, `${clock.fired} looks`)
})

test('while some speakers do not say what they announce, nothing is said, and one question serves all', async () => {
  const { clock, conditions, say, lead, take, answer, asked } = rig()
  const names = Array.from({ length: 1000 }, (_, index) => `web-${index}`)
  answer(null)
  await lead()
  for (const name of names) conditions.service(`default/${name}`, HOLDS)
  await clock.pass(SILENCE_MS)
  for (let minute = 0; minute < 10; minute++) await clock.pass(MUTE_MS)
  assert.deepEqual(take(), [])
  assert.ok(asked() <= 11 * 4, `asked ${asked()} times`) // by all workers at the same time
  answer('speakerSilent')
  say(applied(status('l2-a', 'web-0')))
  await clock.pass(MUTE_MS)
  for (let turn = 0; turn < 1200; turn++) await clock.pass(1000 / CONDITIONS_PER_SECOND)
  assert.equal(take().length, 999)
})

const LAGS: [string, Parameters<typeof lagOf>[0], readonly [pauseS: number, longestS: number]][] = [
  ['a few Services on three nodes', { nodes: 3, services: 5 }, [10, 61]],
  ['2,000 Services on three nodes', { nodes: 3, services: 2000 }, [10, 510]],
  ['10,000 Services on a thousand nodes', { nodes: 1000, services: 10_000 }, [63, 1310]],
]
for (const [name, size, expected] of LAGS) {
  test(`how far speakers may be behind: ${name}`, () => {
    const { pauseMs, longestMs } = lagOf(size)
    assert.deepEqual(
      [pauseMs, longestMs].map((ms) => Math.round(ms / 1000)),
      expected,
    )
  })
}

test('a thousand speakers take turns, and the one that reports a new Service has its turn late', async () => {
  const { clock, conditions, say, lead, take, answer } = rig()
  answer('speakerSilent', ['n'])
  conditions.lost(new Set(), 1000)
  await lead()
  conditions.service('default/web', HOLDS)
  for (let seconds = 0; seconds < 30; seconds++) await clock.pass(1000)
  assert.deepEqual(take(), [])
  say(applied(status('l2-a', 'web')))
  for (let seconds = 0; seconds < 300; seconds++) await clock.pass(1000)
  assert.deepEqual(take(), [])
})

test('one node reports each of many Services: that it does not is no proof, unless the others are silent, too', async () => {
  const { clock, conditions, say, lead, take, answer } = rig()
  answer('speakerSilent', ['m', 'n'])
  conditions.lost(new Set(), 1000)
  await lead()
  for (let other = 0; other < 10; other++) {
    conditions.service(`default/other-${other}`, HOLDS)
    say(applied(status(`l2-${other}`, `other-${other}`)))
  }
  conditions.service('default/web', HOLDS)
  for (let minute = 0; minute < 60; minute++) await clock.pass(60_000)
  assert.deepEqual(take(), [])
  conditions.lost(new Set(['n']), 1000)
  for (let minute = 0; minute < 200; minute++) await clock.pass(60_000)
  assert.equal(take().length, 11)
})

test('the sessions of the one node that reports a Service say nothing about those of the others', async () => {
  const clock = new TestClock()
  const down = { node: 'n', peer: 'tor', why: 'refused' }
  const heard: number[] = []
  const conditions = new AnnouncedConditions({
    clock,
    log: createLog('none'),
    hear: () => ({
      has: () => false,
      speaks: () => true,
      all: () => new Map(),
      sessionsDown: () => ({ all: [down], ofService: [down] }),
      sessionCounts: () => new Map(),
      lost: () => {},
      ready: Promise.resolve(),
      stop: () => {},
    }),
    diagnose: async (_, { ofService }) => {
      heard.push(ofService.length)
      throw new Fault({ code: 'unavailable' }, 'away')
    },
    write: () => {},
    onSessions: () => {},
  })
  conditions.lead()
  await clock.pass(0)
  conditions.service('default/web', HOLDS)
  for (const nodes of [3, 10_000]) {
    conditions.lost(new Set(), nodes)
    await clock.pass(SILENCE_MS)
  }
  assert.deepEqual([heard[0], heard.at(-1)], [1, 0])
})
