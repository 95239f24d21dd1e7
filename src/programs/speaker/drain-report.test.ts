// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { node, world } from '../../../test/plan/sample-world.ts'
import { createLog } from '../../lib/log.ts'
import { Decisions, type Protocol } from './decisions.ts'
import { DrainReport } from './drain-report.ts'

const LAST = 'goes on announcing what no other node can'
const UNDRAINED = 'Layer 2 is not drained without a member list'

/**
 * Each case has a name, whether the memberlist is enabled, the Services that are still announced, and the end of the
 * expected message.
 */
const CASES: [string, boolean, Readonly<Partial<Record<Protocol, readonly string[]>>>, string][] = [
  ['no remaining Services', true, {}, ' and announces nothing'],
  [
    'remaining Services on both protocols',
    true,
    { layer2: ['a/web'], bgp: ['a/db', 'a/web'] },
    `, but ${LAST}: a/db and a/web`,
  ],
  ['remaining BGP Services without a memberlist', false, { bgp: ['a/db'] }, `, but ${LAST}: a/db`],
  [
    'remaining Layer 2 Services without a memberlist',
    false,
    { layer2: ['a/web'] },
    `, but goes on announcing a/web, as ${UNDRAINED}`,
  ],
  [
    'remaining Services on both protocols without a memberlist',
    false,
    { layer2: ['a/web'], bgp: ['a/db'] },
    `, but goes on announcing a/web, as ${UNDRAINED}, and what no other node can: a/db`,
  ],
]
for (const [name, hasRing, left, expected] of CASES) {
  test(`DrainStatusTracker reports a drained node with ${name}`, () => {
    const about = { node: 'n1', log: createLog('error', () => {}), membership: hasRing ? {} : null }
    const decisions = { layer2: new Decisions(about, 'layer2'), bgp: new Decisions(about, 'bgp') }
    for (const protocol of ['layer2', 'bgp'] as const)
      for (const key of left[protocol] ?? []) decisions[protocol].decided(key, { announce: true, ips: ['192.0.2.1'] })
    const report = new DrainReport(about, decisions)
    const there = world({ nodes: [node('n1')] }, { drained: new Set(['n1']) })
    const { layer2 = [], bgp = [] } = left
    const remaining = layer2.length + bgp.length
    assert.deepEqual(report.news(there)?.result, {
      message: `node n1 is drained${expected}`,
      status: { id: '', remaining, layer2Services: layer2, bgpServices: bgp, memberlistDisabled: !hasRing },
    })
    assert.equal(report.news(there), null)
    const back = world({ nodes: [node('n1')] }, { drained: new Set() })
    assert.deepEqual([report.news(back), report.news(back)], [{ result: null }, null])
  })
}
