// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildPeer } from '../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { buildPeerRow } from './tables.ts'

test("buildPeerRow shows the value of dynamicAddress, and counts a node's gateways once", () => {
  const peer = buildPeer('rack', ['a', 'b'], { address: null, dynamicAddress: 'IPv4DefaultGateway' })
  const session = { node: 'a', peer: 'rack', vrf: '', state: 'Established', bfd: 'N/A', message: '' } as const
  const sessions = ['192.0.2.1', '192.0.2.2'].map((router) => ({ ...session, router }))

  const { address, established, nodes } = buildPeerRow(peer, { sessions, hasNodes: true })

  assert.deepEqual({ address, established, nodes }, { address: 'IPv4DefaultGateway', established: 1, nodes: 2 })
})
