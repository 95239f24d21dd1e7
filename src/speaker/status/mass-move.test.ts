// SPDX-License-Identifier: Apache-2.0
/** Tests the order of a speaker's writes after it has taken over many Layer 2 Services at once. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { SAMPLE_PEER_STATS } from '../../../test/framework/builders/speaker/bgp-peers-fixture.ts'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { SimLinks } from '../../../test/framework/fake/network-links.ts'
import { StatusWriteRecorder } from '../../../test/framework/fake/status-write-recorder.ts'
import { type KubeApi, KubeError, type KubeRequest } from '../../kube/api.ts'
import { createLog } from '../../lib/log.ts'
import { getNestedString } from '../../lib/unstructured.ts'
import { buildSkippedPlan } from '../../plan/skip-reason.ts'
import { SpeakerStatusReporter } from './status-reporter.ts'

/** Each of two speakers may write 40 times a second, so the writes for these moves take half a minute. */
const MOVES = 400
const MEMBERS = new Set(['node-0', 'node-1'])
const MOVE = { time: '2026-01-01T00:00:00.000Z', from: 'node-2', cause: 'speakerDied', message: 'it died' } as const
const UNAVAILABLE = new KubeError({ code: 'unavailable', status: 503, retryAfterMs: null }, 'etcd is down')
const ANNOUNCED = { announce: true, claims: [{ ip: '192.0.2.1', interfaces: 'all' }] } as const

const listServices = (buildKey: (index: number) => string) => Array.from({ length: MOVES }, (_, at) => buildKey(at))
const SHOP_SERVICES = listServices((index) => `shop/moved-${index}`)

async function startSpeaker(context: TestContext) {
  const clock = new SimClock()
  const store = new StatusWriteRecorder(clock)
  /** The Services whose status and whose Event were written, in order. `moves` has those whose Event names a move. */
  const written = { statuses: [] as string[], events: [] as string[], moves: [] as string[] }
  const faults = { failsEvents: false }

  const record = ({ path, body }: KubeRequest) => {
    const join = (...paths: string[][]) => paths.map((fields) => getNestedString(body, ...fields)).join('/')
    if (path.endsWith('/events')) {
      if (faults.failsEvents) throw UNAVAILABLE

      const service = join(['involvedObject', 'namespace'], ['involvedObject', 'name'])
      written.events.push(service)
      if (getNestedString(body, 'metadata', 'annotations', 'metallb.io/move') !== '') written.moves.push(service)
    } else if (/servicel2statuses.*status$/.test(path)) {
      written.statuses.push(join(['status', 'serviceNamespace'], ['status', 'serviceName']))
    }
  }
  const api: KubeApi = {
    async request(request) {
      record(request)
      return await store.request(request)
    },
    stream: (request) => store.stream(request),
    close() {},
  }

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
  await reporter.start(null)
  context.after(() => reporter.stop())

  const { observer } = reporter
  const unplanned = { uid: '', bgp: null, healthCheck: null }
  const announce = (keys: readonly string[]) => {
    for (const key of keys) observer.onPlanned({ ...unplanned, key, l2: ANNOUNCED })
  }
  const withdraw = (keys: readonly string[]) => {
    for (const key of keys) observer.onPlanned({ ...unplanned, key, l2: buildSkippedPlan('notOwner', 'outranked') })
  }
  const takeOver = (keys: readonly string[]) => {
    announce(keys)
    for (const key of keys) observer.onMoved?.(key, MOVE)
  }
  return { clock, store, written, faults, announce, withdraw, takeOver }
}

const BACKLOGS = [
  { name: 'in its own namespace', moved: SHOP_SERVICES },
  { name: 'in many other namespaces', moved: listServices((index) => `tenant-${index}/web`) },
]
for (const { name, moved } of BACKLOGS) {
  test(`the status and the Event of a first announcement pass a mass move ${name}`, async (context) => {
    const { clock, written, announce, takeOver } = await startSpeaker(context)
    takeOver(moved)
    await clock.advance(3000)

    announce(['shop/new'])
    await clock.advance(1500)
    assert.ok(written.statuses.includes('shop/new'))
    assert.ok(written.events.includes('shop/new'))
  })

  test(`the Events of a mass move ${name} follow all its statuses, within the rate limit`, async (context) => {
    const { clock, store, written, takeOver } = await startSpeaker(context)
    takeOver(moved)

    await clock.runUntil(() => written.events.length > 0, 60_000)
    const statusesBeforeFirstEvent = written.statuses.length
    await clock.advance(60_000)

    // A few statuses are still in progress when the first worker finds only Events left.
    assert.ok(statusesBeforeFirstEvent > MOVES - 8, `${statusesBeforeFirstEvent} statuses precede the first Event`)
    assert.deepEqual(written.events.toSorted(), moved.toSorted())
    assert.deepEqual(written.moves, written.events)
    assert.ok(store.maxWritesPerSecond <= 40)
  })
}

test("a tenant's first announcements leave half of the writes to the moves of others", async (context) => {
  const { clock, written, announce, takeOver } = await startSpeaker(context)
  takeOver(SHOP_SERVICES)
  announce(listServices((index) => `flood/new-${index}`))

  await clock.runUntil(() => written.statuses.length >= 200, 60_000)
  const moved = written.statuses.filter((service) => service.startsWith('shop/'))
  assert.ok(moved.length >= 95, `${moved.length} of 200 statuses are for moves`)
})

test("a tenant's mass move does not delay the Event of another tenant's move", async (context) => {
  const { clock, written, takeOver } = await startSpeaker(context)
  takeOver(SHOP_SERVICES)
  await clock.advance(3000)

  takeOver(['bank/db'])
  await clock.advance(2000)
  assert.ok(written.moves.includes('bank/db'))
})

test('the Event of a mass move is not written once the Service has moved on', async (context) => {
  const { clock, written, withdraw, takeOver } = await startSpeaker(context)
  takeOver(SHOP_SERVICES)
  await clock.runUntil(() => written.events.length > 0, 60_000)

  // A later Event would be the newest one, and would name the wrong node.
  withdraw(SHOP_SERVICES)
  const { length } = written.events
  await clock.advance(60_000)
  assert.equal(written.events.length, length)
})

test('failing Events of a mass move delay no status, and are retried', async (context) => {
  const { clock, written, faults, announce, takeOver } = await startSpeaker(context)
  faults.failsEvents = true
  takeOver(SHOP_SERVICES)
  await clock.advance(25_000)

  announce(['shop/new'])
  await clock.advance(1500)
  assert.equal(written.statuses.length, MOVES + 1)

  faults.failsEvents = false
  await clock.advance(60_000)
  assert.deepEqual(written.moves.toSorted(), SHOP_SERVICES.toSorted())
})
