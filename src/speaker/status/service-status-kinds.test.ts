// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildClusterState,
  buildLabelSelector,
  buildNode,
  buildPeer,
  buildReadyEndpoint,
  buildService,
} from '../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { type BgpPlan, type PeerRoute, planBgp } from '../../plan/bgp.ts'
import { buildBgpStatusContent } from './service-status-kinds.ts'

const makeRoute = (name: string): PeerRoute => ({
  peer: name,
  route: {
    prefix: { family: 'ipv4', first: 0xc000_0201n, prefixBits: 32 },
    localPref: null,
    communities: [],
    largeCommunities: [],
    med: null,
    prepend: [],
  },
})
const makePlan = (...peers: readonly string[]): BgpPlan => ({ announce: true, routes: peers.map(makeRoute) })

const ROWS: Readonly<{ name: string; bgpPlan: BgpPlan | null; peers: readonly string[] | null }>[] = [
  { name: 'no plan', bgpPlan: null, peers: null },
  { name: 'a plan that does not announce', bgpPlan: { announce: false, reason: 'noPeer', message: '' }, peers: null },
  { name: 'no routes', bgpPlan: makePlan(), peers: null },
  { name: 'one peer', bgpPlan: makePlan('tor'), peers: ['tor'] },
  { name: 'unsorted peers', bgpPlan: makePlan('tor-b', 'tor-a', 'spine'), peers: ['spine', 'tor-a', 'tor-b'] },
  { name: 'two prefixes for one peer', bgpPlan: makePlan('tor', 'tor'), peers: ['tor'] },
]
for (const { name, bgpPlan, peers } of ROWS) {
  test(`the peers listed in a ServiceBGPStatus are ${peers?.join() ?? 'null'} for ${name}`, () => {
    assert.deepEqual(buildBgpStatusContent(bgpPlan), peers && { peers })
  })
}

const makeAdvertisement = (name: string, app: string) => {
  return buildBgpAdvertisement(['a'], { peers: new Set([name]), serviceSelectors: [buildLabelSelector('app', app)] })
}

test("buildBgpStatusContent lists only a Service's own peers when two Services share an address", () => {
  const bgp = [makeAdvertisement('tor-a', 'x'), makeAdvertisement('tor-b', 'y')]
  const peers = [buildPeer('tor-a', ['a']), buildPeer('tor-b', ['a'])]
  const context = { clusterState: buildClusterState({ nodes: [buildNode('a')], bgp, peers }), node: 'a' }
  const buildContent = (app: string) => {
    return buildBgpStatusContent(
      planBgp(buildService({ labels: { app }, ips: ['10.0.0.1'] }), [buildReadyEndpoint('a')], context),
    )
  }
  assert.deepEqual([buildContent('x'), buildContent('y')], [{ peers: ['tor-a'] }, { peers: ['tor-b'] }])
})
