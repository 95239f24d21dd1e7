// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseIp } from '../../../net/ip.ts'
import {
  type MemberClusterStatus,
  parseGlobalServiceStatus,
  serializeGlobalServiceStatus,
} from './global-service-status-codec.ts'

const SINCE_MS = Date.parse('2026-01-02T03:04:05Z')
const IPS = ['192.0.2.1', '2001:db8::1'].flatMap((text) => parseIp(text) ?? [])
const STATUS: MemberClusterStatus = {
  report: {
    cluster: 'a',
    endpoints: 3,
    isDrained: false,
    rank: 1,
    isConnected: true,
    observedHealth: new Map([
      ['a', { health: 'up', sinceMs: SINCE_MS, reason: '' }],
      ['b', { health: 'down', sinceMs: SINCE_MS, reason: 'connection refused' }],
      ['c', { health: 'unknown', sinceMs: SINCE_MS, reason: '' }],
    ]),
  },
  serving: ['a', 'c'],
  message: 'clusters a and c serve the traffic',
  probeAt: ['10.1.0.11:30080', '[2001:db8::1]:30080'],
  addresses: new Map([
    ['a', IPS],
    ['b', []],
    ['c', []],
  ]),
  problems: new Map([['c', { code: 'clockSkew', message: 'the clock of cluster c is wrong' }]]),
}

test('parseGlobalServiceStatus round-trips a serialized status', () => {
  assert.deepEqual(parseGlobalServiceStatus(JSON.parse(JSON.stringify(serializeGlobalServiceStatus(STATUS)))), STATUS)
})

test('the GlobalService status contains no route preference rank for a cluster that has withdrawn its routes', () => {
  const status = serializeGlobalServiceStatus({ ...STATUS, report: { ...STATUS.report, rank: null } })
  assert.deepEqual([status['announces'], status['rank']], [false, null])
  assert.equal(parseGlobalServiceStatus(status)?.report.rank, null)
})

const EMPTY_REPORT = { endpoints: 0, isDrained: false, rank: null, isConnected: false, observedHealth: new Map() }

/**
 * Each case has a name, the status fields in addition to `cluster: b`, and the report fields that differ from
 * EMPTY_REPORT.
 */
const CASES: readonly Readonly<{ name: string; status: object; report: object }>[] = [
  { name: 'a status with only a cluster name', status: {}, report: {} },
  { name: 'a negative endpoint count', status: { endpoints: -1 }, report: {} },
  { name: 'a fractional endpoint count', status: { endpoints: 1.5 }, report: {} },
  { name: 'an endpoint count given as a string', status: { endpoints: '3' }, report: {} },
  { name: 'a rank without announces: true', status: { rank: 0 }, report: {} },
  { name: 'announces: true without a rank', status: { announces: true }, report: { rank: 0 } },
  { name: 'booleans given as strings', status: { drained: 'true', connected: 'yes' }, report: {} },
  { name: 'a members field that is not a list', status: { members: { cluster: 'a' } }, report: {} },
  {
    name: 'malformed and unnamed members',
    status: { members: [{ cluster: 'a', health: 'Fine', since: 'then' }, { health: 'Up' }, null, 7] },
    report: { observedHealth: new Map([['a', { health: 'unknown', sinceMs: 0, reason: '' }]]) },
  },
]

for (const { name, status, report } of CASES) {
  test(`parseGlobalServiceStatus falls back to defaults for ${name}`, () => {
    assert.deepEqual(parseGlobalServiceStatus({ cluster: 'b', ...status })?.report, {
      cluster: 'b',
      ...EMPTY_REPORT,
      ...report,
    })
  })
}

for (const status of [null, undefined, 'a', [], {}, { cluster: 7 }, { cluster: 'a b' }, { cluster: 'a'.repeat(64) }]) {
  test(`parseGlobalServiceStatus returns null for ${JSON.stringify(status)?.slice(0, 40)}`, () =>
    assert.equal(parseGlobalServiceStatus(status), null))
}

test('parseGlobalServiceStatus drops malformed probe addresses and keeps at most three', () => {
  const probeAt = ['localhost:80', '10.0.0.1', '10.0.0.1:80/x', 7, ...[1, 2, 3, 4].map((last) => `10.0.0.${last}:80`)]
  assert.deepEqual(parseGlobalServiceStatus({ cluster: 'b', probeAt })?.probeAt, [
    '10.0.0.1:80',
    '10.0.0.2:80',
    '10.0.0.3:80',
  ])
})

test('parseGlobalServiceStatus truncates an oversized status and removes line breaks', () => {
  const members = Array.from({ length: 1000 }, (_, index) => ({
    cluster: `c${index}`,
    code: 'clockSkew',
    message: 'x\n'.repeat(100_000),
  }))
  const status = parseGlobalServiceStatus({
    cluster: 'b',
    members,
    message: 'y'.repeat(1e6),
    traffic: 'z,'.repeat(1e5),
  })
  assert.ok(status)
  assert.ok(JSON.stringify([...status.problems, status.message, status.serving]).length < 60_000)
  assert.doesNotMatch(status.problems.get('c1')?.message ?? '', /\n/)
})
