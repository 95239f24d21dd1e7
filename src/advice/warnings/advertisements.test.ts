// SPDX-License-Identifier: Apache-2.0
import { type Case, testCases } from '../../../test/check/warnings.ts'
import { bgp, host, l2, node, peer, pool } from '../../../test/model/objects.ts'
import { collectProblems } from '../../programs/cli/check/collect.ts'

const a = pool('a', ['192.0.2.0/24'], {}, { tier: 'gold' })
const gold = { ipAddressPoolSelectors: [{ matchLabels: { tier: 'gold' } }] }
const silver = { ipAddressPoolSelectors: [{ matchLabels: { tier: 'silver' } }] }

const POOLS: readonly Case[] = [
  ['accepts an advertisement for all pools if a pool exists', [a, l2('l')], []],
  [
    'warns about an advertisement for all pools if no pool exists',
    [l2('l')],
    ['L2Advertisement/l metadata.name advertisesNoPool'],
  ],
  ['accepts a pool selector that matches a pool', [a, l2('l', gold)], []],
  [
    'warns about an L2Advertisement whose pool selector matches no pool',
    [a, l2('l', silver)],
    ['L2Advertisement/l spec.ipAddressPoolSelectors advertisesNoPool'],
  ],
  [
    'warns about a BGPAdvertisement whose pool selector matches no pool',
    [a, peer('p'), bgp('b', silver)],
    ['BGPAdvertisement/b spec.ipAddressPoolSelectors advertisesNoPool'],
  ],
  ['accepts an unmatched pool selector if a named pool exists', [a, l2('l', { ...silver, ipAddressPools: ['a'] })], []],
  [
    'reports an unknown pool name only once',
    [a, l2('l', { ipAddressPools: ['b'] })],
    ['L2Advertisement/l spec.ipAddressPools[0] unknownPool'],
  ],
  ['accepts two equivalent advertisements for one pool', [a, l2('l'), l2('m')], []],
]
testCases(collectProblems, ['advertisesNoPool', 'unknownPool'], { cases: POOLS })

const apart = [
  node('n1'),
  node('n2'),
  bgp('b', { nodeSelectors: [host('n1')] }),
  peer('p', { nodeSelectors: [host('n2')] }),
]
const PEERS: readonly Case[] = [
  ['accepts an advertisement to all peers if a BGPPeer exists', [a, bgp('b'), peer('p')], []],
  [
    'warns about an advertisement to all peers if no BGPPeer exists',
    [a, bgp('b')],
    ['BGPAdvertisement/b metadata.name reachesNoPeer'],
  ],
  ['accepts an advertisement to a named BGPPeer', [a, bgp('b', { peers: ['p'] }), peer('p')], []],
  [
    'reports an unknown peer name only once',
    [a, bgp('b', { peers: ['q'] }), peer('p')],
    ['BGPAdvertisement/b spec.peers[0] unknownPeer', 'BGPPeer/p metadata.name unusedPeer'],
  ],
  [
    'warns about an advertisement and a BGPPeer that select disjoint nodes',
    [a, ...apart],
    ['BGPAdvertisement/b metadata.name reachesNoPeer', 'BGPPeer/p metadata.name unusedPeer'],
  ],
  ['ignores disjoint node selectors if the input has no Nodes', [a, ...apart.slice(2)], []],
  [
    'warns about an advertisement whose nodes have no session with its named peer',
    [a, apart[0] ?? a, apart[1] ?? a, bgp('b', { peers: ['p'], nodeSelectors: [host('n1')] }), apart[3] ?? a],
    ['BGPAdvertisement/b spec.peers reachesNoPeer', 'BGPPeer/p metadata.name unusedPeer'],
  ],
  [
    'warns about a BGPPeer that no advertisement names',
    [a, bgp('b', { peers: ['p'] }), peer('p'), peer('q', { peerPort: 1179 })],
    ['BGPPeer/q metadata.name unusedPeer'],
  ],
  ['warns about a BGPPeer if no advertisement exists', [peer('p')], ['BGPPeer/p metadata.name unusedPeer']],
  [
    'reports only the selector of a BGPPeer that selects no Node',
    [a, node('n1'), bgp('b'), peer('p', { nodeSelectors: [host('n9')] })],
    ['BGPPeer/p spec.nodeSelectors[0].matchExpressions[0] unknownLabel'],
  ],
  ['does not report an invalid BGPPeer as missing', [a, bgp('b', { peers: ['p'] }), peer('p', { peerASN: 0 })], []],
]
testCases(collectProblems, ['reachesNoPeer', 'unusedPeer', 'unknownPeer', 'unknownLabel'], { cases: PEERS })
