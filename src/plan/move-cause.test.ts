// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import {
  buildClusterState,
  buildL2Advertisement,
  buildNode,
  buildReadyEndpoint,
  buildService,
  type ClusterStateFields,
  changeClusterState,
} from '../../test/framework/builders/plan/cluster-state-fixture.ts'
import { explainTakeover, findWithdrawalCause, type LostElection, MOVE_CAUSES } from './move-cause.ts'

const NODES = [buildNode('old'), buildNode('new')]
const CLUSTER = buildClusterState({ nodes: NODES, l2: [buildL2Advertisement(['old', 'new'])] })
const CONTROL_PLANE = { lastResort: new Map([['old', { isNotReady: false, hasExcludeLabel: true }]]) }

const TAKEOVERS: readonly Readonly<{ name: string; state: ClusterStateFields; lost: LostElection; code: string }>[] = [
  { name: 'a drain', state: { drained: new Set(['old']) }, lost: {}, code: 'drained' },
  {
    name: 'a drain during its own hold-down',
    state: { drained: new Set(['old']) },
    lost: { code: 'failbackPending' },
    code: 'drained',
  },
  { name: 'a missing capability', state: { l2Disabled: new Set(['old']) }, lost: {}, code: 'interfaceUnusable' },
  { name: 'a new exclude label', state: CONTROL_PLANE, lost: {}, code: 'controlPlane' },
  { name: 'a stand-in by a control-plane node', state: CONTROL_PLANE, lost: { code: 'drained' }, code: 'failback' },
  {
    name: 'a changed node selector',
    state: buildClusterState({ nodes: NODES, l2: [buildL2Advertisement(['new'])] }),
    lost: {},
    code: 'notSelected',
  },
]
for (const { name, state, lost, code } of TAKEOVERS) {
  test(`explainTakeover returns ${code} after ${name}`, () => {
    const cached = { service: buildService({ ips: ['10.0.0.1'] }), endpoints: [buildReadyEndpoint('new')] }
    const takeover = {
      node: 'new',
      cached,
      clusterState: changeClusterState(CLUSTER, state),
      previousState: CLUSTER,
      lost,
    }

    assert.equal(explainTakeover(takeover, 'old').code, code)
  })
}

for (const [plan, cause] of [
  [{ reason: 'nodeLeaving', rankReason: { code: 'drained', phrase: '' } }, 'drained'],
  [{ reason: 'noLocalEndpoints' }, 'podMoved'],
  [{ reason: 'noPeer' }, 'configurationChanged'],
  [{}, 'configurationChanged'],
] as const) {
  test(`findWithdrawalCause returns ${cause} for ${JSON.stringify(plan)}`, () => {
    assert.equal(findWithdrawalCause(plan), cause)
  })
}

test('docs/reference/events.md describes exactly the causes of moves', () => {
  const page = readFileSync(new URL('../../docs/reference/events.md', import.meta.url), 'utf8')
  const [table = ''] = /^\| cause \|.*\n(?:\|.*\n)+/m.exec(page) ?? []

  assert.deepEqual(table.match(/(?<=^\| `)\w+/gm)?.toSorted(), MOVE_CAUSES.toSorted())
})
