// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildClusterState,
  buildNode,
  changeClusterState,
} from '../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { createLog } from '../../lib/log.ts'
import { computeSessionId } from '../../plan/last-routes.ts'
import { AnnounceDecisionLog, type AnnounceProtocol } from '../announce-decision-log.ts'
import { DrainStatusTracker } from './drain-status.ts'

const NO_SUCCESSOR = 'still announces Services that no other node can take over'
const UNDRAINED = 'Layer 2 cannot be drained without a memberlist'

/**
 * Each case has a name, whether the memberlist is enabled, the Services that are still announced, and the end of the
 * expected message.
 */
const CASES: Readonly<{
  name: string
  hasMemberlist: boolean
  announced: Readonly<Partial<Record<AnnounceProtocol, readonly string[]>>>
  expected: string
}>[] = [
  { name: 'no remaining Services', hasMemberlist: true, announced: {}, expected: ' and announces nothing' },
  {
    name: 'remaining Services on both protocols',
    hasMemberlist: true,
    announced: { layer2: ['a/web'], bgp: ['a/db', 'a/web'] },
    expected: `, but ${NO_SUCCESSOR}: a/db and a/web`,
  },
  {
    name: 'remaining BGP Services without a memberlist',
    hasMemberlist: false,
    announced: { bgp: ['a/db'] },
    expected: `, but ${NO_SUCCESSOR}: a/db`,
  },
  {
    name: 'remaining Layer 2 Services without a memberlist',
    hasMemberlist: false,
    announced: { layer2: ['a/web'] },
    expected: `, but still announces a/web, because ${UNDRAINED}`,
  },
  {
    name: 'remaining Services on both protocols without a memberlist',
    hasMemberlist: false,
    announced: { layer2: ['a/web'], bgp: ['a/db'] },
    expected: `, but still announces a/web, because ${UNDRAINED}, and Services that no other node can take over: a/db`,
  },
]
for (const { name, hasMemberlist, announced, expected } of CASES) {
  test(`the speaker reports the drain status of a node with ${name}`, () => {
    const options = { node: 'n1', log: createLog('error', () => {}), membership: hasMemberlist ? {} : null }
    const decisions = {
      layer2: new AnnounceDecisionLog(options, 'layer2'),
      bgp: new AnnounceDecisionLog(options, 'bgp'),
    }
    for (const protocol of ['layer2', 'bgp'] as const) {
      for (const key of announced[protocol] ?? []) {
        decisions[protocol].record(key, { announce: true, ips: ['192.0.2.1'], peers: ['tor'] })
      }
    }
    const tracker = new DrainStatusTracker(options, decisions)
    const drained = buildClusterState({ nodes: [buildNode('n1')] }, { drained: new Set(['n1']) })

    const { layer2 = [], bgp = [] } = announced
    const remaining = layer2.length + bgp.length
    assert.deepEqual(tracker.update(drained)?.result, {
      message: `node n1 is drained${expected}`,
      status: {
        id: '',
        remaining,
        layer2Services: layer2,
        bgpServices: bgp,
        ...(bgp.length > 0 && { bgpPeers: ['tor'] }),
        memberlistDisabled: !hasMemberlist,
      },
    })

    assert.equal(tracker.update(drained), null)

    const undrained = buildClusterState({ nodes: [buildNode('n1')] }, { drained: new Set() })
    assert.deepEqual([tracker.update(undrained), tracker.update(undrained)], [{ result: null }, null])
  })
}

test('the drain status names the BGPPeers that still get routes, and follows their changes', () => {
  const options = { node: 'n1', log: createLog('error', () => {}), membership: {} }
  const bgp = new AnnounceDecisionLog(options, 'bgp')
  const tracker = new DrainStatusTracker(options, { layer2: new AnnounceDecisionLog(options, 'layer2'), bgp })
  const drained = buildClusterState({ nodes: [buildNode('n1')] }, { drained: new Set(['n1']) })

  bgp.record('a/db', { announce: true, ips: ['192.0.2.1'], peers: ['upstream'] })
  bgp.record('a/web', { announce: true, ips: ['192.0.2.2'], peers: ['upstream', 'inner'] })
  assert.deepEqual(tracker.update(drained)?.result?.status.bgpPeers, ['inner', 'upstream'])

  bgp.record('a/web', { announce: true, ips: ['192.0.2.2'], peers: ['upstream'] })
  assert.deepEqual(tracker.update(drained)?.result?.status.bgpPeers, ['upstream'])
})

test('the drain status does not count a Service whose only router is down, until that session is up', () => {
  const options = { node: 'n1', log: createLog('error', () => {}), membership: {} }
  const bgp = new AnnounceDecisionLog(options, 'bgp')
  const tracker = new DrainStatusTracker(options, { layer2: new AnnounceDecisionLog(options, 'layer2'), bgp })
  const drained = buildClusterState({ nodes: [buildNode('n1')] }, { drained: new Set(['n1']) })
  const liveBgpSessions = new Map([['n1', new Set([computeSessionId('inner', 'ipv4')])]])

  bgp.record('a/web', { announce: true, ips: ['192.0.2.1'], peers: ['outer'] })

  assert.equal(tracker.update(changeClusterState(drained, { liveBgpSessions }))?.result?.status.remaining, 0)
  assert.equal(tracker.update(drained)?.result?.status.remaining, 1)
})
