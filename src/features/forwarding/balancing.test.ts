// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildClusterState,
  buildL2Advertisement,
  buildNode,
  buildPeer,
  buildPool,
  buildReadyEndpoint,
  buildService,
} from '../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { findBalancingTargets } from './balancing.ts'

const NODES = ['a', 'b']

for (const { name, advertisements } of [
  { name: 'Layer 2', advertisements: { l2: [buildL2Advertisement(NODES)] } },
  { name: 'BGP', advertisements: { bgp: [buildBgpAdvertisement(NODES)], peers: [buildPeer('tor', NODES)] } },
]) {
  test(`findBalancingTargets includes a node in its boot delay, with ${name}`, () => {
    const spec = { nodes: NODES.map((node) => buildNode(node)), pools: [buildPool('lan', '10.0.0.0/25')] }
    const state = buildClusterState({ ...spec, ...advertisements }, { bootDelays: new Map([['a', 0]]) })
    const service = buildService({ externalTrafficPolicy: 'Local' })

    assert.deepEqual(findBalancingTargets(service, NODES.map(buildReadyEndpoint), state), new Set(NODES))
  })
}
