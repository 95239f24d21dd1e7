// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findViolations, REQUEST_INTERVAL_MS, type RoundRecord } from './oracle.ts'
import type { EventKind } from './schedule.ts'

const [IPV4, IPV6, OTHER] = ['192.0.2.1', '2001:db8::1', '192.0.2.2']

// These builders take times in seconds.
const buildEvent = (kind: EventKind, from: number, to: number) => ({ kind, fromMs: from * 1000, toMs: to * 1000 })
const buildSample = (at: number, ips: readonly string[], name = 'web', uid = name) => ({
  name,
  uid,
  ips,
  atMs: at * 1000,
})
const buildFailures = (from: number, to: number, { ip = IPV4, stepMs = REQUEST_INTERVAL_MS } = {}) =>
  Array.from({ length: Math.ceil(((to - from) * 1000) / stepMs) }, (_, index) => {
    return { ip, atMs: from * 1000 + index * stepMs, reason: 'timeout' }
  })

const ADD_NODE = buildEvent('add-node', 110, 120)
const REBOOT = buildEvent('reboot-node', 110, 120)

/** Each round lasts from 100 s to 200 s. The Service `web` has had IPV4 and IPV6 since before it. */
const CASES: readonly Readonly<{ name: string; round: Partial<RoundRecord>; expected: readonly string[] }>[] = [
  {
    name: 'allows an interruption of 2 s during a harmless event',
    round: { events: [ADD_NODE], failures: buildFailures(112, 114) },
    expected: [],
  },
  {
    name: 'reports a longer interruption during a harmless event',
    round: { events: [ADD_NODE], failures: buildFailures(112, 114.5) },
    expected: ['25 requests to web at 192.0.2.1 failed from 112.0 s to 114.5 s: timeout'],
  },
  {
    name: 'reports that one request in eight fails, as with a next hop that drops packets',
    round: { events: [ADD_NODE], failures: buildFailures(112, 116, { stepMs: 800 }) },
    expected: ['5 requests to web at 192.0.2.1 failed from 112.0 s to 115.3 s: timeout'],
  },
  {
    name: 'does not add up separate interruptions, or those of different addresses',
    round: {
      failures: [...buildFailures(112, 114), ...buildFailures(114, 116, { ip: IPV6 }), ...buildFailures(116, 118)],
    },
    expected: [],
  },
  { name: 'ignores the failures of earlier rounds', round: { failures: buildFailures(50, 90) }, expected: [] },
  {
    name: 'allows an interruption until 30 s after an event that is not harmless',
    round: { events: [REBOOT, ADD_NODE], failures: buildFailures(109, 150) },
    expected: [],
  },
  {
    name: 'reports an interruption that lasts longer, even while a harmless event continues',
    round: { events: [REBOOT, buildEvent('upgrade-chart', 110, 160)], failures: buildFailures(110, 151) },
    expected: ['410 requests to web at 192.0.2.1 failed from 110.0 s to 151.0 s: timeout'],
  },
  {
    name: 'reports an interruption that precedes the event',
    round: { events: [REBOOT], failures: buildFailures(105, 115) },
    expected: ['100 requests to web at 192.0.2.1 failed from 105.0 s to 115.0 s: timeout'],
  },
  {
    name: 'does not extend the 30 s by an outage of the API server',
    round: { events: [REBOOT, buildEvent('stop-api-server', 115, 130)], failures: buildFailures(110, 151) },
    expected: ['410 requests to web at 192.0.2.1 failed from 110.0 s to 151.0 s: timeout'],
  },
  {
    name: 'reports an interruption while only the API server is stopped',
    round: { events: [buildEvent('stop-api-server', 115, 130)], failures: buildFailures(120, 125) },
    expected: ['50 requests to web at 192.0.2.1 failed from 120.0 s to 125.0 s: timeout'],
  },
  {
    name: 'gives a new address, and no other, 30 s to answer',
    round: {
      samples: [buildSample(110, [OTHER], 'new')],
      failures: [...buildFailures(110, 140, { ip: OTHER }), ...buildFailures(110, 115)],
    },
    expected: ['50 requests to web at 192.0.2.1 failed from 110.0 s to 115.0 s: timeout'],
  },
  {
    name: 'reports an address that is released, even if it returns',
    round: { samples: [buildSample(110, []), buildSample(111, [IPV4, IPV6])], isValid: (ip) => ip === IPV4 },
    expected: ['web lost 192.0.2.1 at 110.0 s, and has no address'],
  },
  {
    name: 'allows an address to change that is in no pool any more',
    round: { samples: [buildSample(110, [IPV4, '2001:db8::2'])], isValid: (ip) => ip !== IPV6 },
    expected: [],
  },
  {
    name: 'allows a restored Service to wait for its status',
    round: { samples: [buildSample(110, [], 'web', 'restored'), buildSample(111, [IPV4, IPV6], 'web', 'restored')] },
    expected: [],
  },
  {
    name: 'reports a restored Service that gets another address',
    round: { samples: [buildSample(110, [], 'web', 'restored'), buildSample(111, [OTHER, IPV6], 'web', 'restored')] },
    expected: ['web lost 192.0.2.1 at 111.0 s, and has 192.0.2.2 and 2001:db8::1'],
  },
  {
    name: 'allows a new Service to be pending for 30 s',
    round: { samples: [buildSample(110, [], 'new'), buildSample(140, [OTHER], 'new')] },
    expected: [],
  },
  {
    name: 'reports a Service that is pending for longer, although the API server is slow',
    round: {
      events: [buildEvent('slow-api-server', 100, 141)],
      samples: [buildSample(110, [], 'new'), buildSample(141, [OTHER], 'new')],
    },
    expected: ['new had no address from 110.0 s to 141.0 s'],
  },
  {
    name: 'allows a Service to be pending until 30 s after an outage of the API server',
    round: {
      events: [buildEvent('stop-api-server', 111, 125)],
      samples: [buildSample(110, [], 'new'), buildSample(155, [OTHER], 'new')],
    },
    expected: [],
  },
  {
    name: 'reports a Service that was overdue before the outage, and never gets an address',
    round: { events: [buildEvent('stop-api-server', 170, 190)], samples: [buildSample(110, [], 'new')] },
    expected: ['new had no address from 110.0 s to 200.0 s'],
  },
]

for (const { name, round, expected } of CASES) {
  test(`findViolations ${name}`, () => {
    const samples = [buildSample(10, [IPV4, IPV6]), ...(round.samples ?? [])]
    const defaults = { fromMs: 100_000, toMs: 200_000, events: [], failures: [], isValid: () => true }
    assert.deepEqual(findViolations({ ...defaults, ...round, samples }), expected)
  })
}
