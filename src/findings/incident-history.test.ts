// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildHistory, buildIncident } from '../../test/framework/fake/incidents.ts'
import { countRecentNodeLosses, encodeHistory, parseHistory } from './incident-history.ts'

/** Version 1 as controllers have stored it. Never change this sample: every later release must read it whole. */
const FROZEN_SAMPLE = {
  'header.json':
    '{"version":1,"since":"2026-01-01T00:00:00.000Z","dropped":{"failure":1,"planned":2,"workload":3,"unread":4,"until":"2026-01-20T00:00:00.000Z"},"cursors":{"5f0c2a9e":7}}',
  'incidents.jsonl': [
    '{"id":"e","kind":"failure","cause":"allSpeakersDown","message":"no speaker was running on any node","start":"2026-01-31T13:00:00.000Z","startEstimate":"close","end":"2026-01-31T13:03:00.000Z","services":[{"name":"shop/web","effect":"unannounced"}]}\n',
    '{"id":"d","kind":"workload","cause":"noEndpoints","message":"none of its Pods was ready","start":"2026-01-31T12:00:00.000Z","count":3,"witness":"5f0c2a9e/4","services":[{"name":"shop/api","effect":"unannounced","since":"2026-01-31T12:30:00.000Z","isDown":true,"gapMilliseconds":9000}]}\n',
    '{"id":"c","kind":"failure","cause":"noSession","message":"no session","peer":"router","start":"2026-01-31T11:00:00.000Z","end":"2026-01-31T11:00:25.000Z","isEndEstimated":true,"omittedServices":12,"services":[]}\n',
    '{"id":"b","kind":"planned","cause":"drained","message":"b is drained","node":"b","start":"2026-01-31T10:00:00.000Z","end":"2026-01-31T10:10:00.000Z","services":[{"name":"shop/dns","effect":"rerouted"}]}\n',
    '{"id":"a","kind":"failure","cause":"speakerDied","message":"a stopped responding","node":"a","start":"2026-01-31T09:00:00.000Z","end":"2026-01-31T09:00:46.000Z","podsStayedMilliseconds":46000,"podsStayedThroughout":true,"marksDeadNodePods":false,"services":[{"name":"shop/web","effect":"moved","to":"b","gapMilliseconds":4780}]}\n',
  ].join(''),
}

function parse(data: Record<string, string>) {
  const parsed = parseHistory(data)
  assert.ok(parsed.ok)
  return parsed
}

test('parseHistory reads the frozen sample of version 1 whole', () => {
  const { history, damagedLines } = parse(FROZEN_SAMPLE)

  assert.equal(damagedLines, 0)
  assert.deepEqual(encodeHistory(history), FROZEN_SAMPLE)
})

test('parseHistory keeps the causes and fields that a later release has added', () => {
  const service = { name: 'a/b', effect: 'moved', zone: 'east' } as const
  const incident = { ...buildIncident({ cause: 'meteor', services: [service] }), rack: 7 }
  const history = buildHistory([incident])

  assert.deepEqual(parse(encodeHistory(history)).history, history)
})

test('parseHistory refuses a later format', () => {
  const parsed = parseHistory({ ...FROZEN_SAMPLE, 'header.json': '{"version":2}' })

  assert.ok(!parsed.ok)
  assert.match(parsed.message, /metallb-history has format 2/)
})

test('parseHistory counts damaged lines and reads the others', () => {
  const lines = FROZEN_SAMPLE['incidents.jsonl'].replace('"workload"', '"').replace('2026-01-31T11:00:00', 'noon')

  const { history, damagedLines } = parse({ 'header.json': '{', 'incidents.jsonl': lines.replaceAll('\n', '\r\n') })

  assert.equal(damagedLines, 3)
  assert.deepEqual(
    history.incidents.map(({ id }) => id),
    ['e', 'b', 'a'],
  )
})

test('countRecentNodeLosses counts only the deaths of the past hour', () => {
  const incidents = [
    buildIncident({ startMs: 0 }),
    buildIncident({ startMs: 1_000_000 }),
    buildIncident({ startMs: 2_000_000 }),
    buildIncident({ startMs: 2_000_000, node: 'node-2', cause: 'speakerStopped' }),
  ]

  assert.deepEqual(countRecentNodeLosses(incidents, 4_000_000), new Map([['node-1', 2]]))
})
