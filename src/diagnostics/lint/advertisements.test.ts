// SPDX-License-Identifier: Apache-2.0
import { runWarningCases, type WarningCase } from '../../../test/framework/builders/check/warning-fixture.ts'
import {
  buildBgpAdvertisement,
  buildHostnameSelector,
  buildL2Advertisement,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { collectProblems } from '../../cli/check/collect-problems.ts'

const a = buildPoolObject('a', ['192.0.2.0/24'], {}, { tier: 'gold' })
const gold = { ipAddressPoolSelectors: [{ matchLabels: { tier: 'gold' } }] }
const silver = { ipAddressPoolSelectors: [{ matchLabels: { tier: 'silver' } }] }

const POOLS: readonly WarningCase[] = [
  ['accepts an advertisement for all pools if a pool exists', [a, buildL2Advertisement('l')], []],
  [
    'warns about an advertisement for all pools if no pool exists',
    [buildL2Advertisement('l')],
    ['L2Advertisement/l metadata.name advertisesNoPool'],
  ],
  ['accepts a pool selector that matches a pool', [a, buildL2Advertisement('l', gold)], []],
  [
    'warns about an L2Advertisement whose pool selector matches no pool',
    [a, buildL2Advertisement('l', silver)],
    ['L2Advertisement/l spec.ipAddressPoolSelectors advertisesNoPool'],
  ],
  [
    'warns about a BGPAdvertisement whose pool selector matches no pool',
    [a, buildPeerObject('p'), buildBgpAdvertisement('b', silver)],
    ['BGPAdvertisement/b spec.ipAddressPoolSelectors advertisesNoPool'],
  ],
  [
    'accepts an unmatched pool selector if a named pool exists',
    [a, buildL2Advertisement('l', { ...silver, ipAddressPools: ['a'] })],
    [],
  ],
  [
    'reports an unknown pool name only once',
    [a, buildL2Advertisement('l', { ipAddressPools: ['b'] })],
    ['L2Advertisement/l spec.ipAddressPools[0] unknownPool'],
  ],
  ['accepts two equivalent advertisements for one pool', [a, buildL2Advertisement('l'), buildL2Advertisement('m')], []],
]
runWarningCases(collectProblems, ['advertisesNoPool', 'unknownPool'], { cases: POOLS })

const disjointNodes = [
  buildNodeObject('n1'),
  buildNodeObject('n2'),
  buildBgpAdvertisement('b', { nodeSelectors: [buildHostnameSelector('n1')] }),
  buildPeerObject('p', { nodeSelectors: [buildHostnameSelector('n2')] }),
]
const PEERS: readonly WarningCase[] = [
  [
    'accepts an advertisement to all peers if a BGPPeer exists',
    [a, buildBgpAdvertisement('b'), buildPeerObject('p')],
    [],
  ],
  [
    'warns about an advertisement to all peers if no BGPPeer exists',
    [a, buildBgpAdvertisement('b')],
    ['BGPAdvertisement/b metadata.name reachesNoPeer'],
  ],
  [
    'accepts an advertisement to a named BGPPeer',
    [a, buildBgpAdvertisement('b', { peers: ['p'] }), buildPeerObject('p')],
    [],
  ],
  [
    'reports an unknown peer name only once',
    [a, buildBgpAdvertisement('b', { peers: ['q'] }), buildPeerObject('p')],
    ['BGPAdvertisement/b spec.peers[0] unknownPeer', 'BGPPeer/p metadata.name unusedPeer'],
  ],
  [
    'warns about an advertisement and a BGPPeer that select disjoint nodes',
    [a, ...disjointNodes],
    ['BGPAdvertisement/b metadata.name reachesNoPeer', 'BGPPeer/p metadata.name unusedPeer'],
  ],
  ['ignores disjoint node selectors if the input has no Nodes', [a, ...disjointNodes.slice(2)], []],
  [
    'warns about an advertisement whose nodes have no session with its named peer',
    [
      a,
      disjointNodes[0] ?? a,
      disjointNodes[1] ?? a,
      buildBgpAdvertisement('b', { peers: ['p'], nodeSelectors: [buildHostnameSelector('n1')] }),
      disjointNodes[3] ?? a,
    ],
    ['BGPAdvertisement/b spec.peers reachesNoPeer', 'BGPPeer/p metadata.name unusedPeer'],
  ],
  [
    'warns about a BGPPeer that no advertisement names',
    [a, buildBgpAdvertisement('b', { peers: ['p'] }), buildPeerObject('p'), buildPeerObject('q', { peerPort: 1179 })],
    ['BGPPeer/q metadata.name unusedPeer'],
  ],
  ['warns about a BGPPeer if no advertisement exists', [buildPeerObject('p')], ['BGPPeer/p metadata.name unusedPeer']],
  [
    'reports only the selector of a BGPPeer that selects no Node',
    [
      a,
      buildNodeObject('n1'),
      buildBgpAdvertisement('b'),
      buildPeerObject('p', { nodeSelectors: [buildHostnameSelector('n9')] }),
    ],
    ['BGPPeer/p spec.nodeSelectors[0].matchExpressions[0] unknownLabel'],
  ],
  [
    'does not report an invalid BGPPeer as missing',
    [a, buildBgpAdvertisement('b', { peers: ['p'] }), buildPeerObject('p', { peerASN: 0 })],
    [],
  ],
]
runWarningCases(collectProblems, ['reachesNoPeer', 'unusedPeer', 'unknownPeer', 'unknownLabel'], { cases: PEERS })
