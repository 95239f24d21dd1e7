// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createLog } from '../lib/log.ts'
import { AnnounceDecisionLog } from './announce-decision-log.ts'

test('AnnounceDecisionLog logs a new announcement', () => {
  const lines: unknown[] = []
  const log = createLog('info', (line) => lines.push(JSON.parse(line)))
  const decisions = new AnnounceDecisionLog({ node: 'n1', log }, 'bgp')

  decisions.record('default/shop', { announce: true, ips: ['192.0.2.1'] })

  assert.partialDeepStrictEqual(lines, [
    { msg: 'announcing from node "n1" with protocol "bgp": 192.0.2.1', event: 'serviceAnnounced' },
  ])
})

test('AnnounceDecisionLog reports the cause of each withdrawal of routes, also if other routes stay', () => {
  const lines: unknown[] = []
  const causes: string[] = []
  const log = createLog('info', (line) => lines.push(JSON.parse(line)))
  const decisions = new AnnounceDecisionLog({ node: 'n1', log }, 'bgp', (cause) => causes.push(cause))
  const announced = { announce: true, ips: ['192.0.2.1'] } as const

  decisions.record('default/shop', { ...announced, peers: ['a'] })
  decisions.record('default/shop', { ...announced, peers: ['a', 'b'] })
  decisions.record('default/shop', { ...announced, peers: ['b'], rankReason: { code: 'drained', phrase: '' } })
  decisions.recordDeletion('default/shop')

  assert.deepEqual(causes, ['drained', 'serviceDeleted'])
  assert.partialDeepStrictEqual(lines, [
    { event: 'routesWithdrawn', cause: 'drained', ips: ['192.0.2.1'] },
    { event: 'serviceWithdrawn', cause: 'serviceDeleted' },
  ])
})
