// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { computeNodeRates, MAX_SERVICES_PER_NODE, TrafficRateSum } from './rates.ts'
import type { ServiceTraffic, TrafficSnapshot } from './response.ts'

const ALL = { namespace: '', name: '' }

function buildTraffic(service: string, units: number): ServiceTraffic {
  const bytes = { bytesIn: 100 * units, bytesOut: 900 * units }
  return { service, ...bytes, packetsIn: 2 * units, packetsOut: 3 * units, connections: units }
}
const buildList = (units: Readonly<Record<string, number>>) =>
  Object.entries(units).map(([service, count]) => buildTraffic(service, count))
function buildSample(readAtMs: number, units: Readonly<Record<string, number>>, startedAtMs = 1): TrafficSnapshot {
  return { ok: true, startedAtMs, readAtMs, services: buildList(units) }
}

const FIRST = buildSample(1000, { 'a/web': 10, 'a/web-2': 10, 'ab/web': 10 })
const SECOND = buildSample(5000, { 'a/web': 14, 'a/web-2': 18, 'ab/web': 12 })
const RATE_CASES = [
  { name: 'divides by the time between the samples', rates: { 'a/web': 1, 'a/web-2': 2, 'ab/web': 0.5 } },
  { name: 'selects a namespace', selector: { namespace: 'a', name: '' }, rates: { 'a/web': 1, 'a/web-2': 2 } },
  { name: 'selects a Service', selector: { namespace: 'a', name: 'web' }, rates: { 'a/web': 1 } },
  { name: 'omits idle and deleted Services', second: buildSample(5000, { 'a/web': 10 }) },
  { name: 'counts a new Service from zero', second: buildSample(5000, { 'a/new': 8 }), rates: { 'a/new': 2 } },
  { name: 'counts a recreated Service from zero', second: buildSample(5000, { 'a/web': 4 }), rates: { 'a/web': 1 } },
  { name: 'does not subtract across a restart', second: buildSample(5000, { 'a/web': 99 }, 2), state: 'restarted' },
  { name: 'does not take a repeated sample for no traffic', second: FIRST, state: 'unreadable' },
  { name: 'reports a failed second sample', second: { ok: false, reason: 'no agent' } as const, state: 'unreadable' },
]
for (const { name, second = SECOND, selector = ALL, state = 'measured', rates = {} } of RATE_CASES) {
  test(`computeNodeRates ${name}`, () => {
    const result = computeNodeRates(FIRST, second, selector)
    assert.deepEqual([result.state, result.services], [state, buildList(rates)])
  })
}

test('computeNodeRates does not report an uncounted Service as idle, and ignores it in another namespace', () => {
  const second = { ...SECOND, incomplete: ['a/large'] }
  const { state, reason } = computeNodeRates(FIRST, second, ALL)
  assert.deepEqual([state, reason.includes('a/large')], ['partial', true])
  assert.equal(computeNodeRates(FIRST, second, { namespace: 'ab', name: '' }).state, 'measured')
})

test('computeNodeRates keeps the busiest Services in a response that a controller relays, and says so', () => {
  const names = Array.from({ length: MAX_SERVICES_PER_NODE + 1 }, (_, at) => `a/${at}`.padEnd(127, 'x'))
  const second = buildSample(3000, Object.fromEntries(names.map((name, at) => [name, 1e8 + at])))
  const result = computeNodeRates(buildSample(0, {}), second, ALL)
  assert.equal(result.state, 'partial')
  assert.deepEqual([result.services.length, result.services.at(-1)?.service], [MAX_SERVICES_PER_NODE, names[1]])
  assert.ok(JSON.stringify(result).length < 8 * 2 ** 20)
})

const buildResponse = (...services: readonly unknown[]) => ({ state: 'measured', reason: '', services })

test('TrafficRateSum sums nodes and batches, and keeps the busiest node', () => {
  const total = new TrafficRateSum()
  for (const batch of [{ n1: 1, n2: 4 }, { n3: 2 }]) {
    const sum = new TrafficRateSum()
    for (const [node, units] of Object.entries(batch)) sum.addNode(node, buildResponse(buildTraffic('a/web', units)))
    total.addBatch(Object.keys(batch), sum.read())
  }
  const expected = { ...buildTraffic('a/web', 7), nodeCount: 3, busiestNode: 'n2', busiestNodeBytes: 4000 }
  assert.deepEqual(total.read().services, [expected])
})

const WEB = buildTraffic('a/web', 1)
const INVALID_RESPONSES = [
  { name: 'no object', response: undefined },
  { name: 'an unknown state', response: { ...buildResponse(WEB), state: 'fine' } },
  { name: 'no list', response: { state: 'measured' } },
  { name: 'a negative rate', response: buildResponse(WEB, { ...WEB, bytesIn: -1 }) },
  { name: 'a rate that would overflow the sum', response: buildResponse({ ...WEB, bytesIn: 1e308 }) },
  { name: 'a missing rate', response: buildResponse({ service: 'a/web' }) },
  { name: 'a long name', response: buildResponse(buildTraffic('a'.repeat(300), 1)) },
  {
    name: 'too many Services',
    response: { state: 'measured', services: Array.from({ length: MAX_SERVICES_PER_NODE + 1 }, () => WEB) },
  },
]
for (const { name, response } of INVALID_RESPONSES) {
  test(`TrafficRateSum adds nothing of a speaker's response with ${name}, and reports the node`, () => {
    const sum = new TrafficRateSum()
    sum.addNode('n1', response)
    const nodes = [{ node: 'n1', state: 'noResponse', reason: 'the speaker sent an invalid response' }]
    assert.deepEqual(sum.read(), { nodes, services: [] })
  })
}

test("TrafficRateSum does not let one speaker's huge rates invalidate its batch", () => {
  const [batch, total] = [new TrafficRateSum(), new TrafficRateSum()]
  const huge = { ...WEB, bytesIn: Number.MAX_SAFE_INTEGER, bytesOut: Number.MAX_SAFE_INTEGER }
  batch.addNode('n1', buildResponse(huge, huge))
  batch.addNode('n2', buildResponse(WEB))
  total.addBatch(['n1', 'n2'], batch.read())
  assert.equal(total.read().nodes[1]?.state, 'measured')
})

test("TrafficRateSum does not take a node that is missing from a controller's response for idle", () => {
  const sum = new TrafficRateSum()
  sum.addBatch(['n1', 'n2'], { nodes: [{ node: 'n1', state: 'measured' }], services: [] })
  assert.equal(sum.read().nodes[1]?.state, 'noResponse')
})
