// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConnectionRecord } from '../../framework/connections/connections.ts'
import { exceedsThreshold } from '../report.ts'
import { buildOptInFigures, INGRESS_SERIES, type OptInEventResult } from './opt-in-figures.ts'
import type { Variant } from './variants.ts'

const RETURN_MS = 65_000
const HELD: ConnectionRecord = { series: 'echo', openedMs: -1000, closedMs: 9000, latencyMs: 1 }
const RESET: ConnectionRecord = { ...HELD, broken: { kind: 'reset', atMs: 500 } }
const INTACT = { connections: [HELD], sessions: [{ isBroken: false }], markedMs: [] }
const BROKEN = { connections: [HELD, RESET], sessions: [{ isBroken: true }], markedMs: [] }

function listMisses(result: OptInEventResult, variant: Variant): string[] {
  return buildOptInFigures(result, variant)
    .filter(exceedsThreshold)
    .map(({ name }) => name)
}

/** Returns 100 requests in the minute after `fromMs`, of which the first ones fail. */
function buildRequests(series: string, fromMs: number, failedCount: number): ConnectionRecord[] {
  return Array.from({ length: 100 }, (_, index) => {
    const openedMs = fromMs + index * 600
    return { series, openedMs, closedMs: openedMs + 1, latencyMs: index < failedCount ? null : 1 }
  })
}

/** Returns an outage in which each series loses these percentages of its requests. */
function buildOutage(outagePercent: number, returnPercent = 0): OptInEventResult {
  const connections = Object.values(INGRESS_SERIES).flatMap((series) =>
    buildRequests(series, 0, outagePercent).concat(buildRequests(series, RETURN_MS, returnPercent)),
  )

  return { event: 'power-loss', connections, sessions: [], markedMs: [2500], returnMs: RETURN_MS }
}

test('buildOptInFigures allows an outage 3 %, or 10 % if the address moves without the agent', () => {
  const both = ['address-stays, slow or failed', 'address-moves, slow or failed']

  assert.deepEqual(listMisses(buildOutage(3), 'opt-in'), [])
  assert.deepEqual(listMisses(buildOutage(4), 'opt-in'), both)
  assert.deepEqual(listMisses(buildOutage(10), 'no-agent-opt-in'), both.slice(0, 1))
  assert.deepEqual(listMisses(buildOutage(11), 'no-agent-opt-in'), both)
})

test('buildOptInFigures allows the return of a node 1 %', () => {
  assert.deepEqual(listMisses(buildOutage(0, 1), 'no-agent-opt-in'), [])
  assert.deepEqual(listMisses(buildOutage(0, 2), 'no-agent-opt-in'), [
    'address-stays, slow or failed after the return',
    'address-moves, slow or failed after the return',
  ])
})

test('buildOptInFigures fails a control that meets the bound or observes nothing', () => {
  assert.deepEqual(listMisses(buildOutage(25), 'defaults'), [])
  assert.equal(listMisses(buildOutage(3), 'defaults').length, 2)
  assert.equal(listMisses({ ...buildOutage(25), connections: [] }, 'no-agent').length, 2)

  assert.deepEqual(listMisses({ event: 'upgrade', ...BROKEN }, 'no-agent'), [])
  assert.equal(listMisses({ event: 'upgrade', ...INTACT }, 'no-agent').length, 2)
})

test('buildOptInFigures fails an upgrade that breaks a connection or a session, or that meets none', () => {
  const both = ['broken TCP connections', 'broken UDP sessions']

  for (const event of ['upgrade', 'graceful-upgrade']) {
    assert.deepEqual(listMisses({ event, ...INTACT }, 'no-agent-opt-in'), [])
    assert.deepEqual(listMisses({ event, ...BROKEN }, 'no-agent-opt-in'), both)
    assert.deepEqual(listMisses({ event, connections: [], sessions: [], markedMs: [] }, 'no-agent-opt-in'), both)
  }
})

test('buildOptInFigures allows a mark in a gap, but in no other event that the node survives', () => {
  const marked = { ...INTACT, markedMs: [2500] }

  assert.deepEqual(listMisses({ event: 'gap-4s', ...marked }, 'no-agent-opt-in'), [])
  assert.deepEqual(listMisses({ event: 'gap-4s', ...BROKEN }, 'no-agent-opt-in'), ['broken TCP connections'])
  for (const event of ['upgrade', 'api-stall', 'kill', 'partition']) {
    assert.deepEqual(listMisses({ event, ...marked }, 'no-agent-opt-in'), ['Pods marked'])
  }
})
