// SPDX-License-Identifier: Apache-2.0
/** Tests the wording of the reasons for not announcing that name one object or several. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildClusterState,
  buildL2Advertisement,
  buildLabelSelector,
  buildNode,
  buildPeer,
  buildReadyEndpoint,
  buildService,
} from '../../test/framework/builders/plan/cluster-state-fixture.ts'
import { planBgp } from './bgp.ts'
import { planL2 } from './l2.ts'

const NODES = ['n1', 'n2', 'n3']
const nodes = NODES.map((name) => buildNode(name))
const ONLY_WEB = { serviceSelectors: [buildLabelSelector('app', 'web')] }
const WITH_ETH0 = { interfaces: new Map(NODES.map((name) => [name, new Set(['eth0'])])) }

const buildL2Ads = (names: readonly string[], node: string, fields: object = {}) =>
  names.map((name) => buildL2Advertisement([node], { name, ...fields }))

const LAYER2_CASES = [
  {
    name: 'one advertisement for another node',
    l2: buildL2Ads(['a'], 'n2'),
    expected: 'Node n1 does not match the nodeSelectors of L2Advertisement a.',
  },
  {
    name: 'two advertisements for another node',
    l2: buildL2Ads(['a', 'b'], 'n2'),
    expected: 'Node n1 does not match the nodeSelectors of L2Advertisements a and b.',
  },
  {
    name: 'one advertisement for other Services',
    l2: buildL2Ads(['a'], 'n1', ONLY_WEB),
    expected: 'default/web does not match the serviceSelectors of L2Advertisement a for pool a.',
  },
  {
    name: 'two advertisements for other Services',
    l2: buildL2Ads(['a', 'b'], 'n1', ONLY_WEB),
    expected: 'default/web does not match the serviceSelectors of L2Advertisements a and b for pool a.',
  },
  {
    name: 'one advertisement for one missing interface',
    l2: buildL2Ads(['a'], 'n1', { interfaces: ['eth1'] }),
    expected: 'L2Advertisement a requires interface eth1, but no node that could announce 10.0.0.1 has that interface.',
  },
  {
    name: 'two advertisements for two missing interfaces',
    l2: buildL2Ads(['a', 'b'], 'n1', { interfaces: ['eth1', 'eth2'] }),
    expected:
      'L2Advertisements a and b require one of the interfaces eth1 and eth2, but no node that could announce 10.0.0.1 has any of them.',
  },
  {
    name: 'one unselected node with Pods',
    l2: buildL2Ads(['a'], 'n1'),
    podNodes: ['n2'],
    expected:
      "No node can announce 10.0.0.1: n1 has no ready endpoint, which externalTrafficPolicy Local requires. The Service's Pods run on n2, but no L2Advertisement selects that node for the Service. Move the Pods, or extend the nodeSelectors of L2Advertisement a.",
  },
  {
    name: 'two unselected nodes with Pods',
    l2: buildL2Ads(['a'], 'n1'),
    podNodes: ['n2', 'n3'],
    expected:
      "No node can announce 10.0.0.1: n1 has no ready endpoint, which externalTrafficPolicy Local requires. The Service's Pods run on n2 and n3, but no L2Advertisement selects those nodes for the Service. Move the Pods, or extend the nodeSelectors of L2Advertisement a.",
  },
]
for (const { name, l2, podNodes = NODES, expected } of LAYER2_CASES) {
  test(`planL2 names ${name}`, () => {
    const service = buildService({ externalTrafficPolicy: 'Local' })
    const clusterState = buildClusterState({ nodes, l2 }, WITH_ETH0)

    const plan = planL2(service, podNodes.map(buildReadyEndpoint), { clusterState, node: 'n1' })

    assert.equal(!plan.announce && plan.message, expected)
  })
}

const buildBgpAds = (names: readonly string[], fields: object) =>
  names.map((name) => buildBgpAdvertisement(NODES, { name, ...fields }))

const BGP_CASES = [
  {
    name: 'one advertisement for other Services',
    bgp: buildBgpAds(['a'], ONLY_WEB),
    expected: 'default/web does not match the serviceSelectors of BGPAdvertisement a for pool a on node n1.',
  },
  {
    name: 'two advertisements for other Services',
    bgp: buildBgpAds(['a', 'b'], ONLY_WEB),
    expected: 'default/web does not match the serviceSelectors of BGPAdvertisements a and b for pool a on node n1.',
  },
  {
    name: 'one peer that the node lacks',
    bgp: buildBgpAds(['a'], { peers: new Set(['p']) }),
    expected: 'The BGPAdvertisements ask for peer p, but node n1 has sessions with tor.',
  },
  {
    name: 'two peers that the node lacks',
    bgp: buildBgpAds(['a'], { peers: new Set(['p', 'q']) }),
    expected: 'The BGPAdvertisements ask for peers p and q, but node n1 has sessions with tor.',
  },
]
for (const { name, bgp, expected } of BGP_CASES) {
  test(`planBgp names ${name}`, () => {
    const clusterState = buildClusterState({ nodes, bgp, peers: [buildPeer('tor', NODES)] })

    const plan = planBgp(buildService(), [buildReadyEndpoint('n1')], { clusterState, node: 'n1' })

    assert.equal(!plan.announce && plan.message, expected)
  })
}
