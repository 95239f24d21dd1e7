// SPDX-License-Identifier: Apache-2.0
/** Builds the input of the fleet controller's publishers. */
import assert from 'node:assert/strict'
import type { GlobalServiceEvaluation } from '../../../src/features/fleet/policy/global-service-evaluation-types.ts'
import { parseIp } from '../../../src/net/ip.ts'

/** Returns the evaluation of `default/shop` in cluster `self` when it reaches no other cluster. */
export function buildEvaluation(self: string): GlobalServiceEvaluation {
  const report = {
    cluster: self,
    endpoints: 1,
    isDrained: false,
    rank: 0,
    isConnected: true,
    observedHealth: new Map(),
  }
  return {
    service: {
      namespace: 'default',
      name: 'shop',
      createdMs: 0,
      address: null,
      hostnames: ['shop.example.com'],
      ttlSeconds: 10,
      clusters: null,
      policy: 'all',
      weights: new Map(),
      healthCheck: null,
    },
    members: ['a', 'b'],
    decision: null,
    messageWithoutProbeErrors: '',
    isServed: true,
    standby: [],
    areTargetsGuessed: false,
    hasService: true,
    route: { announces: true, rank: 0 },
    status: { report, serving: [self], message: '', probeAt: [], addresses: new Map(), problems: new Map() },
    candidates: [],
    targets: [{ cluster: self, ips: [parseIp('192.0.2.1') ?? assert.fail()], weight: 1, isServing: true }],
    reports: new Map([[self, report]]),
  }
}
