// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { conclude } from '../../fleet/outcome.ts'
import { parseGlobalService } from '../../fleet/parse-global-service.ts'
import { Metrics } from '../../lib/metrics.ts'
import { registerFleetMetrics } from './metrics.ts'

/** Returns the evaluation of a GlobalService whose Service is missing in cluster a. */
function outcome() {
  const metadata = { namespace: 'default', name: 'shop', labels: {}, annotations: {} }
  const read = parseGlobalService({
    apiVersion: 'fleet.metallb.io/v1alpha1',
    kind: 'GlobalService',
    metadata,
    spec: {},
  })
  assert.ok(read.ok)
  return conclude({
    service: read.service,
    self: 'a',
    members: ['a'],
    own: { member: null, endpoints: 0, isDrained: false },
    said: new Map(),
    problems: new Map(),
    sightings: new Map(),
    addresses: new Map(),
    isConnected: true,
    hasWitness: false,
    before: null,
    nowMs: 0,
  })
}

/** Each case has whether the replica is the leader, and the problem codes that it exports. */
const CASES: readonly (readonly [boolean, readonly string[]])[] = [
  [true, ['memberMissing', 'dnsUnreachable']],
  [false, ['dnsUnreachable']],
]
for (const [leads, expected] of CASES) {
  test(`metallb_fleet_problems on a replica that ${leads ? 'leads' : 'does not lead'} includes ${expected.join(' and ')}`, () => {
    const metrics = new Metrics()
    registerFleetMetrics(metrics, {
      leads: () => leads,
      fleet: { outcomes: new Map([['default/shop', outcome()]]) },
      states: { all: new Map() },
      pools: { problems: [] },
      publishers: [{ problemOf: () => ({ code: 'dnsUnreachable', message: 'the DNS server is down' }) }],
    })
    const found = [...metrics.render().matchAll(/^metallb_fleet_problems{code="(\w+)"} 1$/gm)].map(([, code]) => code)
    assert.deepEqual(found, expected)
  })
}
