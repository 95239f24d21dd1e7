// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BgpSessionTimerCache } from './bgp-session-timer-cache.ts'

function buildObject(kind: string, name: string, status: object = {}) {
  return { apiVersion: 'v1', kind, metadata: { name, namespace: '', labels: {}, annotations: {} }, status }
}

test('BgpSessionTimerCache tracks changed and deleted sessions, and ignores those of lost nodes', () => {
  const cache = new BgpSessionTimerCache()
  const findCode = () => cache.findProblem(buildObject('Service', 'shop'), new Map())?.code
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
