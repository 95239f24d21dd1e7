// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { buildJournalEvent, HistoryStore } from '../../../test/framework/fake/history-cluster.ts'
import { buildHistory, buildIncident } from '../../../test/framework/fake/incidents.ts'
import {
  type AffectedService,
  encodeHistory,
  HISTORY_RETENTION_MS,
  type Incident,
} from '../../findings/incident-history.ts'
import { runToCompletion } from '../../lib/steps.ts'
import { boundHistory } from './bound-history.ts'
import type { RecoveryView } from './orphan-closer.ts'

const SETTLE_MS = 30_000

function createStore() {
  const clock = new SimClock()
  const store = new HistoryStore(clock)

  /** Publishes the journal of the node with this number. `null` stands for a report that the speaker has dropped. */
  const publish = (number: number, incidents: readonly unknown[], open: readonly string[] = []) => {
    const reports = incidents.flatMap((incident, index) => (incident ? { number: index + 1, incident } : []))
    const journal = { id: number.toString(16).padStart(8, '0'), count: incidents.length, open, reports }
    store.journals.onEvent(buildJournalEvent(`node-${number}`, JSON.stringify(journal)))
  }
  return { clock, store, publish, startMs: clock.wallMs() - 600_000 }
}

function buildMoves(count: number, prefix = 'web'): readonly AffectedService[] {
  return Array.from({ length: count }, (_, at) => ({
    name: `shop/${prefix}-${at}`,
    effect: 'moved',
    gapMilliseconds: at,
  }))
}

test('HistoryWriter merges the reports of 500 witnesses with different clocks into one incident', async () => {
  const { clock, store, publish, startMs } = createStore()
  for (let number = 0; number < 500; number++) {
    const services = buildMoves(10, `n${number}`)
    publish(number, [buildIncident({ id: 'death', startMs: startMs + number * 1000, durationMs: null, services })])
  }

  store.lead()
  await clock.advance(SETTLE_MS)

  const [incident, ...others] = store.read().incidents
  assert.deepEqual(
    [others, incident?.services.length, incident?.omittedServices, store.writeCount],
    [[], 1000, 4000, 1],
  )
  assert.equal(incident?.services.at(-1)?.gapMilliseconds, 8)
})

for (const witnessNumber of [1, 3]) {
  test(`HistoryWriter takes the duration from witness ${witnessNumber}, although the clock of node 2 is slow`, async () => {
    const { clock, store, publish, startMs } = createStore()
    const reports = new Map([
      [witnessNumber, buildIncident({ id: 'death', startMs, witness: 'a/1', services: [] })],
      [2, buildIncident({ id: 'death', startMs: startMs - 300_000, durationMs: null })],
    ])
    for (const number of [1, 2, 3]) publish(number, reports.has(number) ? [reports.get(number)] : [])

    store.lead()
    await clock.advance(SETTLE_MS)

    const durationsMs = store.read().incidents.map(({ start, end = '' }) => Date.parse(end) - Date.parse(start))
    assert.deepEqual(durationsMs, [60_000])
  })
}

test('HistoryWriter merges a report once, although the write fails, the leader changes and the journal returns', async () => {
  const { clock, store, publish, startMs } = createStore()
  const report = buildIncident({ startMs })
  store.isAvailable = false
  store.lead()
  publish(1, [report])
  store.journals.onEvent({ ...buildJournalEvent('node-1', undefined), type: 'deleted' })
  await clock.advance(SETTLE_MS)

  store.isAvailable = true
  await clock.advance(SETTLE_MS)
  const expected = [{ ...report, marksDeadNodePods: false }]
  assert.deepEqual(store.read().incidents, expected)

  store.lead()
  publish(1, [report])
  await clock.advance(SETTLE_MS)
  assert.deepEqual(store.read().incidents, expected)
})

test('HistoryWriter does not take a death for over because only its moves are reported', async () => {
  const { clock, store, publish, startMs } = createStore()
  publish(1, [buildIncident({ startMs, durationMs: null })])

  store.lead()
  await clock.advance(SETTLE_MS)

  assert.deepEqual(
    store.read().incidents.map(({ end }) => end),
    [undefined],
  )
})

test('HistoryWriter counts the reports that are missing, invalid or from the far future', async () => {
  const { clock, store, publish, startMs } = createStore()
  publish(1, [null, { id: 7 }, buildIncident({ startMs: startMs + HISTORY_RETENTION_MS }), buildIncident({ startMs })])
  store.journals.onEvent(buildJournalEvent('node-2', '{"id":"__proto__","count":1'))

  store.lead()
  await clock.advance(SETTLE_MS)

  assert.deepEqual([store.read().incidents.length, store.read().dropped.unread], [1, 3])
})

test('HistoryWriter keeps what a damaged ConfigMap still has, and leaves a later format alone', async () => {
  const { clock, store, publish, startMs } = createStore()
  const data = encodeHistory(buildHistory([buildIncident({ startMs })]))
  store.data = { ...data, 'incidents.jsonl': `{"id"\n${data['incidents.jsonl']}` }
  store.lead()
  await clock.advance(SETTLE_MS)
  assert.deepEqual([store.read().incidents.length, store.read().dropped.unread], [1, 1])

  const later = { 'header.json': '{"version":2}' }
  store.data = later
  publish(1, [buildIncident({ startMs, node: 'node-2' })])
  await clock.advance(SETTLE_MS)

  assert.equal(store.data, later)
  assert.equal(store.logLines.filter((line) => line.includes('has format 2')).length, 1)
})

test('HistoryWriter drops an incident 30 days after its end, but not one that still lasts', async () => {
  const { clock, store } = createStore()
  const startMs = clock.wallMs() - HISTORY_RETENTION_MS
  const lasting = buildIncident({ startMs: startMs - 1, durationMs: null })
  store.data = encodeHistory(buildHistory([buildIncident({ startMs }), lasting]))

  store.lead()
  await clock.advance(SETTLE_MS)
  assert.equal(store.read().incidents.length, 2)

  await clock.advance(2 * SETTLE_MS)
  assert.deepEqual([store.read().incidents, store.read().dropped.until], [[lasting], null])
})

for (const { name, followed, isBack, expected } of [
  { name: 'leaves an incident to its witness', followed: ['w'], isBack: true, expected: [undefined, true] },
  { name: 'keeps an orphan open while it lasts', followed: [], isBack: false, expected: [undefined, true] },
  { name: 'ends an orphan that is over, without a gap', followed: [], isBack: true, expected: [true, undefined] },
]) {
  test(`HistoryWriter ${name}`, async () => {
    const { clock, store, publish, startMs } = createStore()
    const services = [{ name: 'shop/web', effect: 'unannounced', isDown: true }] as const
    publish(2, [buildIncident({ startMs, durationMs: null, witness: 'w', services })], followed)
    const nodes: RecoveryView['nodes'] = new Map([['node-1', Object()]])
    const getRecoveryView = () => ({
      nodes,
      followed: store.journals.listFollowed(() => true),
      hasLiveSpeaker: () => isBack,
      isOutageOver: () => isBack,
    })

    store.lead({ getRecoveryView })
    await clock.advance(3 * SETTLE_MS)

    const [incident] = store.read().incidents
    assert.deepEqual([incident?.isEndEstimated, incident?.services[0]?.isDown], expected)
    assert.equal(incident?.services[0]?.gapMilliseconds, undefined)
  })
}

function buildIncidents(count: number, kind: Incident['kind'], services: readonly AffectedService[]) {
  return Array.from({ length: count }, (_, at) =>
    buildIncident({ id: `${kind}-${at}`, kind, startMs: at * 1000, services }),
  )
}

test('boundHistory lets neither workloads nor rollouts nor long lists push out a failure, and counts what it drops', () => {
  const incidents = [
    ...buildIncidents(100, 'failure', buildMoves(1000)),
    ...buildIncidents(2000, 'planned', buildMoves(5)),
    ...buildIncidents(5000, 'workload', buildMoves(1)),
  ]

  const history = runToCompletion(boundHistory(buildHistory(incidents)))

  const { failure = [], planned = [], workload = [] } = Object.groupBy(history.incidents, ({ kind }) => kind)
  const { dropped } = history
  assert.ok(JSON.stringify(encodeHistory(history)).length < 700_000)
  assert.deepEqual(
    [failure.length, planned.length + dropped.planned, workload.length + dropped.workload],
    [100, 2000, 5000],
  )
  assert.deepEqual([failure[0]?.services.length, failure.at(-1)?.omittedServices], [1000, 1000])
  assert.equal(dropped.until, new Date((dropped.workload - 1) * 1000).toISOString())
})
