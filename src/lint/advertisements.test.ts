// SPDX-License-Identifier: Apache-2.0
import { runWarningCases, type WarningCase } from '../../test/framework/builders/check/warning-fixture.ts'
import {
  buildBgpAdvertisement,
  buildHostnameSelector,
  buildL2Advertisement,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
} from '../../test/framework/builders/model/kube-objects.ts'
import { collectProblems } from '../cli/check/collect-problems.ts'

const a = buildPoolObject('a', ['192.0.2.0/24'], {}, { tier: 'gold' })
const gold = { ipAddressPoolSelectors: [{ matchLabels: { tier: 'gold' } }] }
const silver = { ipAddressPoolSelectors: [{ matchLabels: { tier: 'silver' } }] }

const POOLS: readonly WarningCase[] = [
  {
    name: 'accepts an advertisement for all pools if a pool exists',
    objects: [a, buildL2Advertisement('l')],
    expected: [],
  },
  {
    name: 'warns about an advertisement for all pools if no pool exists',
    objects: [buildL2Advertisement('l')],
    expected: ['L2Advertisement/l metadata.name advertisesNoPool'],
  },
  { name: 'accepts a pool selector that matches a pool', objects: [a, buildL2Advertisement('l', gold)], expected: [] },
  {
    name: 'warns about an L2Advertisement whose pool selector matches no pool',
    objects: [a, buildL2Advertisement('l', silver)],
    expected: ['L2Advertisement/l spec.ipAddressPoolSelectors advertisesNoPool'],
  },
  {
    name: 'warns about a BGPAdvertisement whose pool selector matches no pool',
    objects: [a, buildPeerObject('p'), buildBgpAdvertisement('b', silver)],
    expected: ['BGPAdvertisement/b spec.ipAddressPoolSelectors advertisesNoPool'],
  },
  {
    name: 'accepts an unmatched pool selector if a named pool exists',
    objects: [a, buildL2Advertisement('l', { ...silver, ipAddressPools: ['a'] })],
    expected: [],
  },
  {
    name: 'reports an unknown pool name only once',
    objects: [a, buildL2Advertisement('l', { ipAddressPools: ['b'] })],
    expected: ['L2Advertisement/l spec.ipAddressPools[0] unknownPool'],
  },
  {
    name: 'accepts two equivalent advertisements for one pool',
    objects: [a, buildL2Advertisement('l'), buildL2Advertisement('m')],
    expected: [],
  },
]
runWarningCases(collectProblems, ['advertisesNoPool', 'unknownPool'], { cases: POOLS })

const disjointNodes = [
  buildNodeObject('n1'),
  buildNodeObject('n2'),
  buildBgpAdvertisement('b', { nodeSelectors: [buildHostnameSelector('n1')] }),
  buildPeerObject('p', { nodeSelectors: [buildHostnameSelector('n2')] }),
]
const PEERS: readonly WarningCase[] = [
  {
    name: 'accepts an advertisement to all peers if a BGPPeer exists',
    objects: [a, buildBgpAdvertisement('b'), buildPeerObject('p')],
    expected: [],
  },
  {
    name: 'warns about an advertisement to all peers if no BGPPeer exists',
    objects: [a, buildBgpAdvertisement('b')],
    expected: ['BGPAdvertisement/b metadata.name reachesNoPeer'],
  },
  {
    name: 'accepts an advertisement to a named BGPPeer',
    objects: [a, buildBgpAdvertisement('b', { peers: ['p'] }), buildPeerObject('p')],
    expected: [],
  },
  {
    name: 'reports an unknown peer name only once',
    objects: [a, buildBgpAdvertisement('b', { peers: ['q'] }), buildPeerObject('p')],
    expected: ['BGPAdvertisement/b spec.peers[0] unknownPeer', 'BGPPeer/p metadata.name unusedPeer'],
  },
  {
    name: 'warns about an advertisement and a BGPPeer that select disjoint nodes',
    objects: [a, ...disjointNodes],
    expected: ['BGPAdvertisement/b metadata.name reachesNoPeer', 'BGPPeer/p metadata.name unusedPeer'],
  },
  {
    name: 'warns about contradictory node selectors even if the input has no Nodes',
    objects: [a, ...disjointNodes.slice(2)],
    expected: ['BGPAdvertisement/b metadata.name reachesNoPeer', 'BGPPeer/p metadata.name unusedPeer'],
  },
  {
    name: 'warns about an advertisement whose nodes have no session with its named peer',
    objects: [
      a,
      disjointNodes[0] ?? a,
      disjointNodes[1] ?? a,
      buildBgpAdvertisement('b', { peers: ['p'], nodeSelectors: [buildHostnameSelector('n1')] }),
      disjointNodes[3] ?? a,
    ],
    expected: ['BGPAdvertisement/b spec.peers reachesNoPeer', 'BGPPeer/p metadata.name unusedPeer'],
  },
  {
    name: 'warns about a BGPPeer that no advertisement names',
    objects: [
      a,
      buildBgpAdvertisement('b', { peers: ['p'] }),
      buildPeerObject('p'),
      buildPeerObject('q', { peerPort: 1179 }),
    ],
    expected: ['BGPPeer/q metadata.name unusedPeer'],
  },
  {
    name: 'warns about a BGPPeer if no advertisement exists',
    objects: [buildPeerObject('p')],
    expected: ['BGPPeer/p metadata.name unusedPeer'],
  },
  {
    name: 'reports only the selector of a BGPPeer that selects no Node',
    objects: [
      a,
      buildNodeObject('n1'),
      buildBgpAdvertisement('b'),
      buildPeerObject('p', { nodeSelectors: [buildHostnameSelector('n9')] }),
    ],
    expected: ['BGPPeer/p spec.nodeSelectors[0].matchExpressions[0] unknownLabel'],
  },
  {
    name: 'does not report an invalid BGPPeer as missing',
    objects: [a, buildBgpAdvertisement('b', { peers: ['p'] }), buildPeerObject('p', { peerASN: 0 })],
    expected: [],
  },
]
runWarningCases(collectProblems, ['reachesNoPeer', 'unusedPeer', 'unknownPeer', 'unknownLabel'], { cases: PEERS })
