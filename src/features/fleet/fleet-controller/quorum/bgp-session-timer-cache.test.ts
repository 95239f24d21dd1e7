// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BgpSessionTimerCache } from './bgp-session-timer-cache.ts'

function buildObject(kind: string, name: string, status: object = {}) {
  return { apiVersion: 'v1', kind, metadata: { name, namespace: '', labels: {}, annotations: {} }, status }
}

test('BgpSessionTimerCache tracks changed and deleted sessions, and ignores those of lost nodes', () => {
  const cache = new BgpSessionTimerCache()
  const findCode = () => cache.checkWithdrawal(buildObject('Service', 'shop'), new Map()).problem?.code
  const applySession = (node: string, holdTime: string, type: 'applied' | 'deleted' = 'applied') => {
    const status = { node, bgpPeer: 'tor', bgpStatus: 'Established', holdTime }
    cache.apply({ type, object: buildObject('BGPSessionState', node, status) })
    return findCode()
  }
  const applyNode = (name: string, status: string) => {
    cache.apply({ type: 'applied', object: buildObject('Node', name, { conditions: [{ type: 'Ready', status }] }) })
    return findCode()
  }
  assert.equal(findCode(), 'withdrawalUnknown')
  assert.equal(applySession('n1', '3s'), undefined)
  assert.equal(applySession('n2', '90s'), 'slowWithdrawal')
  assert.equal(applyNode('n2', 'Unknown'), undefined)
  assert.equal(applyNode('n2', 'True'), 'slowWithdrawal')
  assert.equal(applySession('n2', '90s', 'deleted'), undefined)
  assert.equal(applySession('n1', '90s'), 'slowWithdrawal')
})

for (const { name, sessions, expected } of [
  { name: 'is unknown without a session', sessions: [], expected: null },
  { name: 'is unknown while all sessions are down', sessions: [{ bgpStatus: 'Active' }], expected: null },
  { name: 'is unknown if a session has no timers', sessions: [{}, { holdTime: '' }], expected: null },
  { name: 'ignores a session that is down', sessions: [{}, { bgpStatus: 'Active' }], expected: 3000 },
  {
    name: 'is that of the slowest node',
    sessions: [{ holdTime: '9s' }, { holdTime: '90s' }, { holdTime: '30s' }],
    expected: 90_000,
  },
  {
    name: 'is that of the slowest peer',
    sessions: [{ holdTime: '9s' }, { holdTime: '90s', bgpPeer: 'wan' }],
    expected: 90_000,
  },
  { name: 'includes graceful restart', sessions: [{ gracefulRestartTime: '120s' }], expected: 123_000 },
  { name: 'includes a lost node', sessions: [{}, { node: 'lost', holdTime: '90s' }], expected: 90_000 },
]) {
  test(`BgpSessionTimerCache's withdrawal time ${name}`, () => {
    const cache = new BgpSessionTimerCache()
    cache.apply({
      type: 'applied',
      object: buildObject('Node', 'lost', { conditions: [{ type: 'Ready', status: 'Unknown' }] }),
    })
    for (const [index, fields] of sessions.entries()) {
      const status = { node: `n${index}`, bgpPeer: 'tor', bgpStatus: 'Established', holdTime: '3s', ...fields }
      cache.apply({ type: 'applied', object: buildObject('BGPSessionState', status.node, status) })
    }
    assert.equal(cache.checkWithdrawal(buildObject('Service', 'shop'), new Map()).withdrawalMs, expected)
  })
}
