// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildClusterState,
  buildL2Advertisement,
  buildNode,
  buildPeer,
  buildReadyEndpoint,
  buildService,
  type ClusterStateFields,
} from '../../test/framework/builders/plan/cluster-state-fixture.ts'
import { parseIp } from '../net/ip.ts'
import { planBgp } from './bgp.ts'
import { groupEquivalentBgpNodes } from './equivalent-bgp-nodes.ts'
import { planL2 } from './l2.ts'
import { checkAnyNodeAnnounces } from './not-announced-reason.ts'
import type { ClusterState } from './planner-input.ts'

const ENDPOINTS = [buildReadyEndpoint('node-a')]
const SMALL = ['node-a', 'node-b', 'node-c']
const LARGE = [...SMALL, ...Array.from({ length: 30 }, (_, at) => `node-${at}`)]

/** The hash of 10.0.0.1 ranks node-c last, and it is that node's InternalIP. */
function buildState(names: readonly string[], fields: ClusterStateFields = {}): ClusterState {
  const addresses = [parseIp('10.0.0.1') ?? assert.fail()]
  const nodes = names.map((name) => buildNode(name, name === 'node-c' ? { addresses } : {}))
  const ads = { l2: [buildL2Advertisement(names)], bgp: [buildBgpAdvertisement(names)] }
  return buildClusterState({ nodes, ...ads, peers: [buildPeer('tor', names)] }, fields)
}

const CASES = [
  { name: 'only that node announces it', expected: ['node-c'] },
  { name: 'only that node announces it in a large cluster', names: LARGE, expected: ['node-c'] },
  {
    name: "only that node announces it as a Service's second address",
    service: buildService({ ips: ['2001:db8::1', '10.0.0.1'] }),
    expected: ['node-c'],
  },
  { name: 'that node keeps it while it is drained', fields: { drained: new Set(['node-c']) }, expected: ['node-c'] },
  { name: 'no other node takes it over', fields: { speakers: new Set(['node-a', 'node-b']) }, expected: [] },
  {
    name: 'the node with the Pod of a Local Service does not announce it',
    service: buildService({ externalTrafficPolicy: 'Local' }),
    expected: [],
  },
]
for (const { name, names = SMALL, service = buildService(), fields, expected } of CASES) {
  for (const plan of [planL2, planBgp]) {
    test(`${plan.name} with the InternalIP of a Node: ${name}`, () => {
      const clusterState = buildState(names, fields)
      const announces = (node: string) => plan(service, ENDPOINTS, { clusterState, node }).announce
      assert.deepEqual([...clusterState.speakers].filter(announces), expected)
    })
  }
}

test('checkAnyNodeAnnounces names the Node whose address a Service has', () => {
  const status = checkAnyNodeAnnounces(buildService({ externalTrafficPolicy: 'Local' }), ENDPOINTS, buildState(SMALL))
  assert.match(
    status?.message ?? '',
    /node-a may not announce the address of Node node-c.*node-c has no ready endpoint/,
  )
})

test('groupEquivalentBgpNodes sets a node apart whose address is in a pool', () => {
  assert.deepEqual(groupEquivalentBgpNodes(buildState(SMALL)), [['node-a', 'node-b'], ['node-c']])
})
