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
